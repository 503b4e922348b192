#!/usr/bin/env bash
# kcat as a client of the interop tests; how it is driven: tests/interop/program.rs.
#
# kcat reports where a record went, not which record. Reports come in the order of sending, so the
# how-manieth names it. (Not so without idempotence, where what is sent again may come late.)
set -euo pipefail
mode=$1 bootstrap=$2 topic=$3
# Cargo puts its own build of librdkafka on this path, and that build has no TLS.
unset LD_LIBRARY_PATH
kcat=(kcat -b "$bootstrap" -d feature,protocol,broker,eos)
if [[ -v QUORATE_USER ]]; then
  kcat+=(-X security.protocol=SASL_SSL -X "ssl.ca.location=$QUORATE_CA")
  kcat+=(-X sasl.mechanisms=SCRAM-SHA-256)
  kcat+=(-X "sasl.username=$QUORATE_USER" -X "sasl.password=$QUORATE_PASSWORD")
fi

values() { # count
  local number
  for ((number = 0; number < $1; number++)); do
    echo "value-$number"
    if ((number % 5 == 0)); then sleep 0.005; fi
  done
}

reports() {
  local line number=0
  while IFS= read -r line; do
    if [[ $line =~ 'Message delivered to partition 0 (offset '([0-9]+)')' ]]; then
      echo "acked value-$number ${BASH_REMATCH[1]}"
      number=$((number + 1))
    else
      printf '%s\n' "$line" >&2
    fi
  done
}

# Headers are arguments of kcat, so each write has its own process.
write() { # key value header
  local log
  if log=$("${kcat[@]}" -P -vvv -t "$topic" -p 0 -X enable.idempotence=true \
    -k "$1" -H "$3" <<< "$2" 2>&1); then
    echo "$2 acked $(grep -oP 'Message delivered to partition 0 \(offset \K\d+' <<< "$log")"
  else
    echo "$2 failed exit code $?: $(grep -oP '^% \KDelivery failed.*' <<< "$log")"
  fi
  printf '%s\n' "$log" >&2
}

case $mode in
  write)
    while read -r _ key value header argument; do write "$key" "$value" "$header=$argument" & done
    ;;
  produce)
    values "$4" | "${kcat[@]}" -P -vvv -t "$topic" -p 0 -X enable.idempotence=true 2>&1 | reports
    ;;
  consume) exec "${kcat[@]}" -C -u -t "$topic" -p 0 -o beginning -f '%o %s\n' ;;
  subscribe) exec "${kcat[@]}" -G readers -u -X auto.offset.reset=earliest -f '%o %s\n' "$topic" ;;
  time) exec "${kcat[@]}" -C -t "$topic" -p 0 -o "s@$4" -c 1 -f '%o\n' ;;
esac

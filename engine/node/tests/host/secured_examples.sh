# The steps of secured_examples.rs. Arguments: BINARY PLATFORM [CONTAINER...]
# The script runs in new namespaces, in an empty directory. Node N has the address 127.0.0.1N.
set -euo pipefail
[ $$ = 1 ] || { echo "secured_examples.rs runs this script in its own namespaces" >&2; exit 1; }
binary=$1 platform=$2 containers=("${@:3}") nodes=()
repository=$(realpath "$(dirname "$0")/../../../..")
export HOME=$PWD PATH=/etc/bin:$PATH deploy=$repository/docs/deploy
export QUORATE_INTERNAL_METADATA_LOG_SEGMENT_BYTES=1048576
unset QUORATE_BOOTSTRAP_SERVER QUORATE_SECRET_FILE
trap '[ $? = 0 ] || tail -n 30 ~/node-*.log >&2' EXIT

umask 022
ip link set lo up
mount -t tmpfs -o mode=755 none /etc
mkdir /etc/bin /etc/quorate /etc/systemd
# An unprivileged user may be unable to reach the build directory.
touch /etc/bin/quorate
mount --bind "$binary" /etc/bin/quorate
echo 'hosts: files' > /etc/nsswitch.conf
echo 'quorate:x:990:990::/:' > /etc/passwd
echo 'quorate:x:990:' > /etc/group

fail() { echo "$*" >&2; exit 1; }

# Prints shell block number $2 after the heading $1 of the README.
block() {
  local text count
  text=$(sed -n "/^##* $1\$/,\$p" "$deploy/README.md")
  for ((count = 0; count < $2; count++)); do text=${text#*'```sh'}; done
  [ -n "$text" ] || text="fail 'the README has no section $1'"
  echo "${text%%'```'*}"
}

# Runs a function in the background as node $1, with its own mounts.
spawn() {
  address=127.0.0.1$1 unshare --mount bash -euc "$(declare -f)"'
    unset QUORATE_SECRET_FILE
    for dir in /etc/quorate /etc/systemd /var/lib; do mount -t tmpfs -o mode=755 none $dir; done
    "$@"' node "${@:2}" > ~/node-$1.log 2>&1 &
  nodes+=($!)
}

# Mounts a new data directory with the name $1 and the owner $3 at $2.
volume() {
  mkdir -m 0700 ~/"$1" "$2"
  chown "$3" ~/"$1"
  mount --bind ~/"$1" "$2"
}

# Checks the mode of the secret, and runs quorate as $1, which is USER:GROUP.
serve() {
  [ -z "$(find /etc/quorate -type f -perm /o=rwx)" ] || fail "all users have access to a secret"
  cd /
  exec setpriv --reuid "${1%:*}" --regid "${1#*:}" --clear-groups quorate "${@:2}"
}

# Runs a container. Each line of its description $1 has a keyword and a value. Because the nodes
# share one network, a listener on all interfaces moves to the node's name or published address.
container() {
  local arguments=() host= port=
  while read -r keyword value; do
    [ -z "$port" ] || value=${value//"//:${port##*:}"/"//${port%:*}"}
    value=${value//"//:"/"//$host:"}
    value=${value//=:/=$host:}
    case $keyword in
      host) host=${value%% *} ;;
      user) user=$value ;;
      port) port=$value ;;
      arg) arguments+=("$value") ;;
      env) export "$value" ;;
      secret)
        IFS=: read -r name group mode <<< "$value"
        chgrp "$group" "$name"/*
        chmod "$mode" "$name"/* ;;
      mount)
        IFS=: read -r source target options <<< "$value"
        if [ -d "$source" ]; then
          mount --bind -o "${options:-rw}" "$source" "$target"
        else
          volume "$source" "$target" "$user"
        fi ;;
    esac
  done <<< "$1"
  serve "$user" "${arguments[@]}"
}

start_containers() {
  for n in 1 2 3; do sed -n "s/^host/127.0.0.1$n/p" <<< "${containers[n - 1]}"; done > /etc/hosts
  for n in 1 2 3; do spawn $n container "${containers[n - 1]}"; done
}

# The next three functions replace the tools that the README calls. A volume is a directory.
docker() {
  case $* in
    'run '*)
      IFS=: read -r name target <<< "$4"
      mkdir "$name"
      quorate "$6" "$7" "${8/#$target/$name}"
      chown -R 65532:65532 "$name" ;;
    *' up '*)
      test -f "$repository/$3"
      start_containers ;;
    *' cp '*) cp "quorate-secret/${5##*/}" "$6" ;;
  esac
}

kubectl() {
  case $* in
    'apply -f '*) test -f "$deploy/$3" ;;
    *' create secret generic '*)
      mkdir "$5"
      cp "${6#--from-file=}" "$5"
      start_containers ;;
  esac
}

systemctl() {
  [ "$1" = enable ] || return 0
  unit=$(cat "$deploy/$3.service" /etc/systemd/system/"$3".service.d/*.conf)
  setting() { sed -n "s/^$1=//p" <<< "${unit//$'\\\n'/ }" | tail -n 1; }
  user=$(setting User):$(setting Group)
  volume "data-$address" "/var/lib/$(setting StateDirectory)" "$user"
  read -ra words <<< "$(setting ExecStart)"
  export QUORATE_ADMIN_LISTENER=$address:9644
  serve "$user" "${words[@]:1}"
}

# Sets up the systemd machine with the id $1.
machine() {
  mkdir ~/machine-"$1"
  cp secret "$deploy/voter.conf" ~/machine-"$1"
  cd ~/machine-"$1"
  eval "$(block 'Start the voters' 2 | sed "s/id=1/id=$1/")"
}

case $platform in
  systemd)
    eval "$(block 'Start the voters' 1)"
    hosts=([1]=one.example two.example three.example)
    for n in 1 2 3; do echo "127.0.0.1$n ${hosts[n]}"; done > /etc/hosts
    for n in 1 2 3; do spawn $n machine $n; done ;;
  compose)
    eval "$(block 'Compose: `compose.yaml`' 1)"
    eval "$(block 'Compose: `compose.yaml`' 2)" ;;
  kubernetes)
    eval "$(block 'Kubernetes: `kubernetes.yaml`' 1)"
    export QUORATE_SECRET_FILE=$PWD/secret QUORATE_BOOTSTRAP_SERVER=quorate.quorate.svc:9092 ;;
esac

# The probes must succeed without credentials.
for url in http://127.0.0.1{1,2,3}:9644/{livez,readyz}; do
  until curl -fs --noproxy '*' "$url"; do
    for pid in "${nodes[@]}"; do kill -0 "$pid"; done
    ((SECONDS < 120)) || fail "$url did not succeed in time"
    sleep 0.1
  done
done
eval "$(block 'Add a user' 1)"
eval "$(block 'Add a user' 2)"
unset QUORATE_SECRET_FILE
QUORATE_COMMAND_CONFIG=archiver/client.properties quorate snapshot save backup

# Checks that a quorate command fails with a message that matches $1.
refused() {
  if output=$(quorate "${@:2}" 2>&1); then fail "not refused: ${*:2}"; fi
  grep -E "$1" <<< "$output" || fail "unexpected error: $output"
}

printf 'security.protocol=SSL\nssl.truststore.location=alice/ca.pem\n' > anonymous.properties
# A TLS client without a login retries for a long time, so wait only until a node has refused it.
quorate put color red --command-config anonymous.properties &
until grep -q 'without a login' ~/node-*.log; do
  kill -0 $! || fail "no node has refused the anonymous client"
  sleep 0.1
done
kill $!

# In Compose, the node's host name leads to a different listener than the published address does.
read -r _ host _ < /etc/hosts
for server in "$QUORATE_BOOTSTRAP_SERVER" "$host:9092"; do
  export QUORATE_BOOTSTRAP_SERVER=$server
  refused TLS put color red
  value=$(quorate get alice/color --command-config alice/client.properties)
  [ "$value" = blue ] || fail "the value is wrong"
done
export QUORATE_COMMAND_CONFIG=alice/client.properties
refused AUTHORIZATION_FAILED acl add 'allow ALL topic * User:bob'
echo 'all checks passed'

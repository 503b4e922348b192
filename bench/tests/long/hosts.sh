# Runs `quorate-bench hosts` against three real sshd servers, each in its own network namespace.
# hosts.rs starts this script in new namespaces, in an empty directory. The argument is the program.
set -eu
[ $$ = 1 ] || { echo "hosts.rs runs this script in namespaces of its own" >&2; exit 1; }
bench=$1
sshd=$(realpath "$(command -v sshd)")

# sshd needs an unprivileged user, and Debian's build needs /run/sshd. Both exist only here.
printf 'root:x:0:0::%s:/bin/sh\nsshd:*:99:99::/:/bin/false\n' "$PWD" > passwd
mount --bind passwd /etc/passwd
echo 'root:no-password:20000::::::' > shadow
mount --bind shadow /etc/shadow
mount -t tmpfs -o mode=755 none /run
mkdir /run/sshd
ssh-keygen -q -t ed25519 -N '' -f key
echo "* $(cat key.pub)" > known_hosts

ip link set lo up
ip link add switch up type bridge
ip address add 10.77.0.9/24 dev switch
set --
for number in 1 2 3; do
  ip netns add host$number
  ip link add port$number type veth peer name eth0 netns host$number
  ip link set port$number master switch up
  ip -n host$number address add 10.77.0.$number/24 dev eth0
  ip -n host$number link set eth0 up
  ip -n host$number link set lo up
  # The third host has no io_uring.
  restriction=$([ $number != 3 ] || echo ./without-uring)
  ip netns exec host$number $restriction "$sshd" -f /dev/null -E "$PWD/sshd.log" -h "$PWD/key" \
    -o "AuthorizedKeysFile=$PWD/key.pub" -o StrictModes=no -o PasswordAuthentication=no \
    -o "PidFile=$PWD/sshd$number.pid"
  until [ -s sshd$number.pid ]; do sleep 0.05; done
  # The shell must not interpret this name, and neither must the browser.
  dir="disks/it's <b> \$HOME $number"
  mkdir -p "$dir"
  echo precious > "$dir/file"
  set -- "$@" "root@10.77.0.$number:$PWD/$dir"
done
find disks > files-before
set -- "$bench" hosts "$@" --rounds 1 --seconds 0.2 --rates 100,500 \
  --via 'ssh -F none -i key -o BatchMode=yes -o UserKnownHostsFile=known_hosts'

is_clean() {
  find disks | cmp -s files-before && ! pgrep quorate
}

set -x
# A failure shows the voter's own message.
if "$@" --out failed --set quorate.cores=many 2> failure.txt; then exit 1; fi
grep 'the voter has ended' failure.txt
is_clean

# Ctrl-C goes to the whole process group. A shell would start a background job with it ignored.
setsid env --default-signal=INT "$@" --out complete &
until [ -d "$dir"/quorate-bench.*/voter-0 ]; do kill -0 $!; sleep 0.05; done
kill -INT -$!
wait
until is_clean; do sleep 0.1; done
grep 'was interrupted in step' complete/index.html
grep 'write and fsync' complete/index.html

# The next run replaces the interrupted one, but no run replaces a complete one.
echo precious > complete/notes
"$@" --out complete
is_clean
grep precious complete/notes
if "$@" --out complete 2> failure.txt; then exit 1; fi
grep 'is not empty' failure.txt

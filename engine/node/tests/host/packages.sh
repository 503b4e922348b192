# The steps of packages.rs: FUNCTION FILE. They run in new namespaces, in an empty directory.
set -eu
[ $$ = 1 ] || { echo "packages.rs runs this script in namespaces of its own" >&2; exit 1; }
config=/etc/quorate/server.properties
ip link set lo up
mkdir -p root layer data

# A copy of this system that keeps its changes in memory.
overlay() {
  mount -t tmpfs none layer
  mkdir layer/upper layer/work
  mount -t overlay -o lowerdir=/,upperdir=layer/upper,workdir=layer/work none root
  mount -t tmpfs none root/run
}

mount_volumes() {
  mkdir -p root/proc root/dev root/var/lib/$1
  mount -t proc none root/proc
  mount --bind /dev root/dev
  mount --bind data root/var/lib/$1
}

# The arguments run the program.
serve() {
  "$@" format --config $config --standalone --flush-method parallel
  "$@" server --config $config &
  until curl -fs --noproxy '*' http://127.0.0.1:9644/readyz; do kill -0 $!; sleep 0.1; done
  echo hello from a package | "$@" append --bootstrap-server localhost:9092
  "$@" tail --bootstrap-server localhost:9092
  kill $!
  wait $!
}

# The arguments run quorate-etcd. "a" is YQ== in base64.
serve_etcd() {
  call() { curl -fs --noproxy '*' "http://127.0.0.1:2379/$1" ${2:+-d "$2"}; }
  "$@" &
  until call readyz; do kill -0 $!; sleep 0.1; done
  call v3/kv/put "{\"key\": \"YQ==\", \"value\": \"$(printf 'hello from a package' | base64)\"}"
  call v3/kv/range '{"key": "YQ=="}' | sed 's/.*"value":"\([^"]*\)".*/\1/' | base64 -d
  kill $!
  wait $!
}

# Usage: upgrade passes|stops LINE.. Runs the check of an upgrade from 0.8.0, with this drop-in.
upgrade() {
  expected=$1 result=passes
  shift
  printf '%s\n' '[Service]' "$@" > $drop_ins/test.conf
  chroot root /var/lib/dpkg/info/quorate.preinst upgrade 0.8.0 2> refusal || result=stops
  [ $result = "$expected" ]
  [ $result = passes ] || grep -q QUORATE_INSECURE=true refusal
}

check_upgrades() {
  drop_ins=root/etc/systemd/system/quorate.service.d start='ExecStart=/usr/bin/quorate start'
  mkdir -p $drop_ins
  upgrade passes
  upgrade passes "$start --voters 1@127.0.0.1:9093,2@[::1]:9094 --set admin.listener=:9644"
  upgrade stops "$start \\" '  --voters 1@one.example:9093' '#Environment=QUORATE_INSECURE=true'
  upgrade stops "$start --voters=1@localhost:9093 --listen :9092"
  upgrade passes "$start --listen :9092" Environment=QUORATE_INSECURE=true

  secured="$start --voters 1@one.example:9093 --config /etc/quorate/secured.properties"
  cp "$(dirname "$0")/../../../../docs/deploy/secured.properties" root/etc/quorate
  upgrade passes "$secured"
  sed -i /^authorizer/d root/etc/quorate/secured.properties
  upgrade stops "$secured"

  echo 'listeners = CLIENT://localhost:9092, CONTROLLER://10.0.0.1:9093' >> root$config
  upgrade stops
  echo 'QUORATE_INSECURE="true"' > root/etc/quorate/node.env
  upgrade passes EnvironmentFile=-/etc/quorate/node.env
}

debian() {
  set -x
  overlay
  mount_volumes quorate
  cp "$1" root/quorate.deb
  dpkg="chroot root dpkg --no-triggers --path-include=/usr/share/man/man1/quorate*"
  $dpkg --install /quorate.deb
  chroot root test -s /lib/systemd/system/quorate-archive.timer -a ! -e /etc/systemd/system/timers.target.wants/quorate-archive.timer
  chroot root test -s /lib/systemd/system/quorate.service -a -s /usr/share/man/man1/quorate.1.gz
  serve chroot root setpriv --reuid quorate --regid quorate --clear-groups /usr/bin/quorate
  chroot root quorate-bench hosts --help
  for file in alerts.yml dashboard.json; do test -s root/usr/share/quorate/monitoring/$file; done
  echo '# edited' >> root$config
  $dpkg --install /quorate.deb
  grep -q edited root$config
  check_upgrades
  $dpkg --purge quorate
  test ! -e root/usr/bin/quorate -a ! -e root$config -a -s data/meta.properties
}

# The same files as in a container of docs/deploy/Dockerfile.
static() {
  set -x
  mount_volumes quorate
  cp "$1" root/quorate
  install -D "$(dirname "$0")/../../../../packaging/debian/server.properties" root$config
  echo '127.0.0.1 localhost' > root/etc/hosts
  # The program must not depend on the modules of its host.
  echo 'hosts: myhostname' > root/etc/nsswitch.conf
  chown 65532 data
  serve chroot --userspec=65532:65532 root /quorate
}

debian_etcd() {
  set -x
  overlay
  mount_volumes quorate-etcd
  cp "$1" root/etcd.deb
  chroot root dpkg --no-triggers --install /etcd.deb
  # The unit's own user, settings and command.
  setting() { sed -n "s/^$1=//p" root/lib/systemd/system/quorate-etcd.service; }
  variables=$(grep '^[A-Z]' "root$(setting EnvironmentFile)")
  serve_etcd chroot root env $variables setpriv --reuid "$(setting User)" \
    --regid "$(setting Group)" --clear-groups "$(setting ExecStart)"
  chroot root dpkg --no-triggers --purge quorate-etcd
  test ! -e root/usr/bin/quorate-etcd -a -s data/member/wal/meta.properties
}

# The server of a container of docs/deploy/Dockerfile.etcd, without other files.
static_etcd() {
  set -x
  mount_volumes quorate-etcd
  cp "$1" root/quorate-etcd
  mkdir root/etc
  echo '127.0.0.1 localhost' > root/etc/hosts
  echo 'hosts: myhostname' > root/etc/nsswitch.conf
  chown 65532 data
  serve_etcd chroot --userspec=65532:65532 root /quorate-etcd --data-dir /var/lib/quorate-etcd \
    --listen-client-urls http://localhost:2379
}

"$@"

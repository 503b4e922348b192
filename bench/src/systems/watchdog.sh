# Waits until the benchmark dies, which closes standard input, and then removes the directory $1.
read -r _

# The nodes are the processes whose standard error is a log in this directory.
for process in /proc/[0-9]*; do
  for log in "$1"/*.log; do
    if [ "$process/fd/2" -ef "$log" ]; then
      kill -KILL "${process#/proc/}"
    fi
  done
done
# The nodes of other watchdogs may write here too, and need time to exit.
sleep 1

# Each modelled disk has a loop device and two mounts.
for device in /sys/block/loop*; do
  case $(cat "$device/loop/backing_file") in
    "$1"/*)
      echo 'write back' > "$device/queue/write_cache"
      losetup --detach "/dev/${device##*/}"
      ;;
  esac
done
for disk in "$1"/.tmp*; do
  umount --lazy --no-canonicalize "$disk/mounted" "$disk/fuse"
done
rm -rf "$1"

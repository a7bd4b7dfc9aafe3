#!/usr/bin/env bash
# Goal: an idle store survives the loss of any two of its five nodes between two mounts, however the daemon ended. A
# lost node's directory is missing, empty or restored from an older copy. Every key can still be read, listed,
# overwritten and deleted, without any action by the operator. (An empty directory then waits for `nodes replace`.)
#
# By default, each way of ending the daemon is combined with each kind of loss, and each pair of nodes is lost at least
# twice, or once in CI. LOSSES=all tries every combination of ending, kind of loss and pair.
#
# By default the daemon ends after it reports that all writes are durable. TIMED=1 tests the documented times instead,
# which a slow machine can miss: an unmount directly after the last write, and a kill three seconds after it.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
# A round tries each kind of loss on another pair. Ten rounds give each kind all ten pairs.
rounds_per_way=$(sized 1 2)
[ "${LOSSES-}" != all ] || rounds_per_way=10
live=$work/live disk=$work/disk
kinds=(gone empty older)
program=$QUORUMFS

cat >"$work/keys.py" <<'END'
"""keys.py DIRECTORY write VALUE | use VALUE: creates 100 keys, or reads, lists, overwrites and deletes them."""
import os, sys
top, what, value = sys.argv[1:]
names = [f"key{i}" for i in range(100)]
def write(text):
    for name in names:
        with open(f"{top}/d/{name}", "w") as file:
            file.write(text + name)
def read(text):
    for name in names:
        with open(f"{top}/d/{name}") as file:
            found = file.read()
        if found != text + name:
            raise ValueError(f"{name} is {found!r}")
def list_them():
    found = sorted(os.listdir(f"{top}/d"))
    if found != sorted(names):
        raise ValueError(f"listed: {found}")
if what == "write":
    os.makedirs(f"{top}/d", exist_ok=True)
    write(value)
    sys.exit()
try:
    read(value)
    list_them()
    write("later")
    read("later")
    for name in names[::3]:
        os.remove(f"{top}/d/{name}")
    del names[::3]
    list_them()
    read("later")
except (OSError, ValueError) as error:
    sys.exit(str(error))
END

# Create a store and save a copy of its nodes. Some keys are deleted after the copy is made.
mount_store || exit 1
python3 "$work/keys.py" "$mnt" write older
for i in 1 2 3 4 5 6; do echo older >"$mnt/d/deleted$i"; done
within 60 is_durable
unmount_store
cp -a "$store" "$work/older"
mount_store || exit 1
rm "$mnt"/d/deleted*
sync "$mnt/d" # This stores the directory's times, which would otherwise be written a second later.
within 60 is_durable
unmount_store
cp -a "$store" "$work/begun"

quiet() { # With TIMED=1, waits for three seconds in short steps, so that a stall of the machine counts as one step.
  ! is_timed || for _ in {1..30}; do sleep 0.1; done
}
# Each of these functions ends the daemon in one way. The resulting state of the store is kept in $work/WAY.
unmounted() { "$QUORUMFS" umount "$mnt"; wait "$daemon"; }
terminated() { unmount_store; }
killed() { quiet; kill_daemon; }
without_power() {
  quiet
  kill_daemon
  python3 "$top/tests/lib/powerloss.py" cut "$live" "$disk" drop 1 >/dev/null
}
for way in unmounted terminated killed without_power; do
  mkdir "$live"
  store=$live/store
  cp -a "$work/begun" "$store"
  if [ "$way" = without_power ]; then
    python3 "$top/tests/lib/powerloss.py" begin "$live" "$disk"
    preload powerloss.so QFS_LIVE="$live" QFS_DISK="$disk"
  fi
  mount_store snapshot_interval=3600000ms || exit 1 # No automatic snapshot may become due while the store is idle.
  python3 "$work/keys.py" "$mnt" write newest
  is_timed || passes "$way: the writes become durable" within 60 is_durable
  "$way"
  mv "$store" "$work/$way"
  rm -rf "$live"
done
QUORUMFS=$program # The remaining mounts run without the power-loss simulation.

lose() { # STORE NODE KIND
  rm -rf "${1:?}/node-$2"
  case $3 in
  empty) mkdir "$1/node-$2" ;;
  older) cp -a "$work/older/node-$2" "$1/node-$2" ;;
  esac
}

began() { grep -q '^mounted' "$1" || dead "$2"; }

try_without() { # WAY NODE NODE KIND: mounts the store after the loss of two nodes, and prints a line if a check fails.
  local place=$work/$1-$2-$3-$4 pid said
  mkdir -p "$place/mnt"
  cp -a "$work/$1" "$place/store"
  lose "$place/store" "$2" "$4"
  lose "$place/store" "$3" "$4"
  "$QUORUMFS" mount -f -o "store=$place/store,timeout=${request_timeout_ms}ms,snapshot_interval=10s" \
    "$place/mnt" >"$place/out" 2>"$place/log" 9>&- &
  pid=$!
  echo "$pid" >>"$work/pids"
  within 120 began "$place/out" "$pid"
  if ! grep -q '^mounted' "$place/out"; then
    echo "$1, nodes $2 and $3 $4: the mount failed: $(tail -1 "$place/log")"
  elif ! said=$(timeout 120 python3 "$work/keys.py" "$place/mnt" use newest 2>&1); then
    echo "$1, nodes $2 and $3 $4: $said"
  fi
  kill -TERM "$pid"
  wait "$pid"
  rm -rf "$place"
}

pairs=(1\ 2 1\ 3 1\ 4 1\ 5 2\ 3 2\ 4 2\ 5 3\ 4 3\ 5 4\ 5)
turn=0
for way in unmounted terminated killed without_power; do
  tried=0
  for ((round = 0; round < rounds_per_way; round++, turn++)); do
    tries=()
    for kind in 0 1 2; do
      read -r first second <<<"${pairs[(3 * turn + kind + SEED) % ${#pairs[@]}]}"
      try_without "$way" "$first" "$second" "${kinds[kind]}" >>"$work/$way.wrong" &
      tries+=($!)
      tried=$((tried + 1))
    done
    wait "${tries[@]}"
  done
  is_empty "$(cat "$work/$way.wrong")" \
    "$way: all keys stay readable and writable after the loss of two nodes ($tried cases)"
done
finish

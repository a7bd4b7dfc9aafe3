#!/usr/bin/env bash
# Goal: the recipes of the guides do no harm if the store is down at their critical step.
# shellcheck disable=SC2016
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
export HOME=$work
mnt=$work/kv
mkdir "$mnt"
request_timeout_ms=30000
mount_store || exit 1

# stub NAME SCRIPT: replaces a program for the recipes. The script may call `down` and `up`.
stub() {
  cat >"$work/bin/$1" <<END
#!/bin/sh
down() { quorumfs nodes -q ~/kv 1 2 3 4 5 crash; }
up() { quorumfs nodes -q ~/kv 1 2 3 4 5 up && quorumfs status --wait 1m ~/kv >/dev/null; }
$2
END
  chmod +x "$work/bin/$1"
}
unstub() { rm "$work/bin/$1"; }

echo 41 >~/kv/visits
stub cat 'down; /bin/cat "$@"; status=$?; up; exit $status'
bash -c "$(recipe "Lock a file" | grep ^flock)" 2>/dev/null
is "$? $(<~/kv/visits)" "1 41" "the counter fails and keeps its value if it cannot be read"
unstub cat

job=$(recipe "Run a job once")
has "$(bash -c "$job")" "does it" "the job runs once"
# The outage begins while the lock is held. A new mount has nothing in its caches.
unmount_store && mount_store || exit 1
stub sh 'down; /bin/sh "$@"; status=$?; up; exit $status'
is "$(bash -c "$job" 2>/dev/null; echo "status $?")" "status 1" "it does not run again during an outage"
unstub sh
is "$(bash -c "$job"; echo "status $?")" "status 0" "nor afterwards"

# The object store fails after the snapshot was saved.
backup=$(guide=etcd.md recipe "Back up the bucket")
stub etcdctl 'echo "$snapshot" >"$3"; touch saved'
stub rclone '[ ! -e saved ] || [ "$snapshot" = good ]'
for snapshot in good incomplete; do
  (cd "$work" && rm -f saved && snapshot=$snapshot bash -c "$backup")
  echo "$? $(<"$work/backup/etcd.db")"
done >"$work/backups"
is "$(<"$work/backups")" $'0 good\n1 good' "a failed backup of etcd keeps the previous one"
finish

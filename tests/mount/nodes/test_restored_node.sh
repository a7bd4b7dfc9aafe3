#!/usr/bin/env bash
# Goal: restoring a node from an old copy does not make 1,000 deleted keys reappear, although their tombstones have been
# collected. This holds whether the node is restored between two mounts or while the store is running.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
keys=1000
mount_store || exit 1

in_all() { # WHERE: counts the matching rows in all replicas.
  local rows=0 i
  for i in 1 2 3 4 5; do rows=$((rows + $(sql "$i" "select count(*) from record where $1"))); done
  echo "$rows"
}
copy_of() { # NODE: copies the node's directory, as a backup would.
  set_state "$1" down
  rm -rf "$work/copy"
  cp -a "$store/node-$1" "$work/copy"
  set_state "$1" up
  within 60 is_up "$1"
}
restore() { # NODE
  rm -rf "${store:?}/node-$1"
  cp -a "$work/copy" "$store/node-$1"
}
fill() { # DIRECTORY
  python3 - "$mnt/$1" "$keys" <<'END'
import os, sys
os.mkdir(sys.argv[1])
for i in range(int(sys.argv[2])):
    with open(f"{sys.argv[1]}/{i}", "w") as file:
        file.write(f"value {i}\n" * (4000 if i % 100 == 0 else 1))
END
}
count_readable() { # DIRECTORY: counts the keys that can be opened, whether or not they are listed.
  python3 - "$mnt/$1" "$keys" <<'END'
import os, sys
print(sum(os.path.exists(f"{sys.argv[1]}/{i}") for i in range(int(sys.argv[2]))))
END
}
delete_and_collect() { # DIRECTORY
  find "$mnt/$1" -type f -delete
  is "$(find "$mnt/$1" -type f | wc -l)" 0 "$1: $keys keys are deleted"
  within 60 "$QUORUMFS" gc "$mnt" # Retry, because gc fails while data is moving after a node's return.
  is "$(in_all "kind = 0 and substr(dir, 1, 1) <> '/'")" 0 "$1: no tombstone is left in any replica"
}
stays_deleted() { # DIRECTORY NODE
  if within 60 is_up "$2"; then
    ok "$1: the restored node rejoins"
  else
    not_ok "$1: the restored node rejoins" "$(state "$2")"
  fi
  is "$(find "$mnt/$1" -type f | wc -l)" 0 "$1: no deleted key is listed"
  is "$(count_readable "$1")" 0 "$1: no deleted key is found by name"
  within 60 is_durable
  is "$(in_all "dir = '$(dir_of "$1")' and kind = 1")" 0 "$1: no replica has a deleted key"
  is "$(find "$mnt/kept" -type f | wc -l)" "$keys" "$1: the keys that were not deleted still exist"
  agreement 3 "$1: all replicas agree after the restore"
}

fill kept
fill between
within 60 is_durable
copy_of 3
passes "the backup of node 3 contains many of the keys" \
  test "$(sqlite3 "$work/copy/replica.db" "select count(*) from record where dir = '$(dir_of between)'")" \
  -gt $((keys / 3))
delete_and_collect between
unmount_store
restore 3
mount_store || exit 1
stays_deleted between 3
has "$(cat "$work/log")" "outdated copy" "the log explains why node 3 was rebuilt"

fill running
within 60 is_durable
copy_of 4
delete_and_collect running
set_state 4 down
restore 4
set_state 4 up
stays_deleted running 4
is "$(grep -c "node 4: its replica is unusable because it is an outdated copy" "$work/log")" 1 \
  "the log explains why node 4 was rebuilt"
unmount_store
mount_store || exit 1
is "$(find "$mnt" -type f | wc -l)" "$keys" "no deleted key reappears at the next mount"
finish

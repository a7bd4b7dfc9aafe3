# shellcheck shell=bash
# disk_faults.sh - makes the file calls of later daemons fail, through diskfault.c. Source it after tap.sh.
: "${work:?source tap.sh first}" "${store:?}" "${mnt:?}"

# fault CALLS ERRNO PATTERN [SKIPPED COUNT]: sets the rule that diskfault.c describes. `fault -` ends it.
fault() { printf '%-511s\n' "$*" | dd of="$work/faults" conv=notrunc status=none; }
fault -
preload diskfault.so QFS_FAULTS="$work/faults"
# shellcheck disable=SC2034
EIO=5 ENOMEM=12

# save_store NAME keeps a copy of the unmounted store, and restore_store NAME puts it back.
save_store() { cp -a "$store" "$work/saved-$1"; }
restore_store() { rm -rf "$store" && cp -a "$work/saved-$1" "$store"; }

# mount_during_fault OPTIONS RULE...: mounts and unmounts the store under the rule. The mount may be refused.
mount_during_fault() {
  fault "${@:2}"
  mount_store "$1" >/dev/null
  fault -
  unmount_store
}

# crash_store: kills the daemon and removes its dead mount.
crash_store() {
  kill_daemon
  fusermount3 -uz "$mnt"
}

# corrupt_index NODE: damages a page of an index, which a salvage repairs without loss.
corrupt_index() {
  local database=$store/node-$1/replica.db page
  page=$(sqlite3 "file:$database?immutable=1" "select rootpage from sqlite_schema where name = 'record_seq'")
  printf damage | dd of="$database" bs=1 seek=$(((page - 1) * 4096 + 2000)) conv=notrunc status=none
}

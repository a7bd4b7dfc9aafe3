#!/usr/bin/env bash
# Goal: extended attributes take a bounded amount of the daemon's memory, and none is lost when it is dropped from
# there.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store || exit 1

export script=$top/tests/mount/security/memory.py
check() { # CHECK DIRECTORY
  python3 "$script" "$1" "$mnt/$2" "$(sed -n 's/.*process \([0-9]*\).*/\1/p;T;q' "$mnt/.quorumfs/status")"
}
passes "attributes that were dropped from memory survive every kind of change" \
  check evicted_attributes_survive_every_change a
passes "the attributes of removed directories are limited, and their space can be reused" \
  check removed_directories_are_bounded b
passes "an ACL, which always stays in memory, is limited to one page" check acls_are_bounded c
unmount_store
mount_store || exit 1
passes "files that were found by a listing keep all their attributes" check listed_attributes_are_complete a
# Sanitizers keep freed memory, and etcd would keep every revision of the attributes.
if ! is_over_etcd && ! grep -q '__[at]san_init' "$QUORUMFS"; then
  passes "cached inodes and open listings do not keep their attributes in memory" check cached_inodes_are_bounded d
fi
finish

#!/usr/bin/env bash
# Goal: the space of deleted small files and of their history returns to the disk in the background, without a remount.
# test_shrink_full.sh fills whole disks with files of all sizes.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store nodes=1,replicas=1,history=0 || exit 1
used_mib() { du -sm "$store" | cut -f1; }
empty=$(used_mib)
export empty
is_small() { [ "$(used_mib)" -le $((empty + 16)) ]; }

echo kept >"$mnt/kept"
python3 "$top/tests/lib/fill.py" "$mnt/small" 30000 0 1000 >/dev/null
passes "small files take disk space" within 60 not is_small
rm -r "$mnt/small"
passes "the space of deleted small files returns to the disk" within 60 is_small

python3 "$top/tests/lib/fill.py" "$mnt/old" 30000 0 1000 >/dev/null
mkdir "$mnt/.quorumfs/snapshots/old"
rm -r "$mnt/old"
passes "a snapshot keeps the space of deleted files" not is_small
rmdir "$mnt/.quorumfs/snapshots/old"
passes "the space of a removed snapshot returns to the disk" within 120 is_small

kill_daemon
mount_store || exit 1
is "$(cat "$mnt/kept")" kept "the remaining file is intact"
is "$(sql 1 "PRAGMA integrity_check")" ok "the database is intact"
finish

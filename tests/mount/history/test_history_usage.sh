#!/usr/bin/env bash
# Goal: users can see how much space history holds, and what `copy` leaves behind.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store snapshot_interval=1h || exit 1
cd "$mnt" || exit 1
q() { env -u QUORUMFS "$QUORUMFS" "$@"; }
usage() { q gc --history --dry-run --json "$mnt" | jq -r "$1"; }

is "$(usage .disk_bytes)" 0 "a new store has no history"
random_bytes 4M >kept && q snapshot create named >/dev/null && rm kept
mkdir -p project/modules/{1..30} logs
for i in {1..30}; do for k in 1 2 3 4 5; do random_bytes 6000 >"project/modules/$i/$k"; done; done
random_bytes 6M >logs/huge && random_bytes 2M >logs/large && echo small >note
rm -r project logs/{huge,large} note && mv logs moved
is "$(usage '.disk_bytes / 1048576 | . >= 26 and . < 36')" true \
  "the total counts all replicas, and omits what a named snapshot keeps"
has "$(q gc --history --dry-run "$mnt")" "MiB on the disks" "the text has the total"
passes "a dry run discards nothing" q undelete moved/huge
has "$(q gc --dry-run "$mnt")" "would purge" "without --history, the dry run is about tombstones"

has "$(q copy "$mnt" "store=$work/copy" 2>&1)" "not copied: the source's snapshots (1 named) and its trash" \
  "copy says what it leaves behind"
q gc --history "$mnt" &>/dev/null
is "$(usage .disk_bytes)" 0 "after gc --history nothing is left"

# ---- Inode numbers in a snapshot ----

mkdir links && echo x >links/a && ln links/a links/b && q snapshot create linked >/dev/null && chmod 600 links/a
q snapshot create changed >/dev/null && echo y >>links/b
is "$(python3 -c 'import glob, os
for top in glob.glob(".quorumfs/snapshots/*/links"):
    for entry in list(os.scandir(top)):
        print(entry.inode() == os.lstat(entry.path).st_ino)' | xargs)" "True True True True" \
  "readdir and stat agree on a hard-linked file"

cd / || exit 1
unmount_store
finish

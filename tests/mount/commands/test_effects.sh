#!/usr/bin/env bash
# Goal: every way to change or read a file has the side effects of the system call that it replaces.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
export QUORUMFS
agrees() {
  passes "$1 has the same effects as in a plain directory" \
    python3 "$top/tests/mount/commands/effects.py" "$work/model" "$mnt" "$1"
}
mount_store relatime || exit 1
for way in system-call put delete expiry copy_file_range read; do agrees $way; done
has_nodes "restore" && agrees restore

mtime() { stat -c %Y "$mnt/$1"; }
mkdir -p "$mnt"/{kept,unvisited/below}
"$QUORUMFS" put -q "$mnt/unvisited/below/key" x --ttl 3s
touch -d @1000 "$mnt"/{kept,unvisited/below}
"$QUORUMFS" put -q "$mnt/kept/key" x
changed=$(mtime kept)
# A very slow machine may have expired the key before its directory's time was set.
[ -e "$mnt/unvisited/below/key" ] || touch "$mnt/unvisited/below"
unmount_store && mount_store || exit 1
is "$(mtime kept) $((changed > 1000))" "$changed 1" "the time that a put gives its directory is stored"
has_expired() { grep -q ' delete unvisited/below/key$' "$mnt/.quorumfs/events"; }
within 10 has_expired || test ! -e "$mnt/unvisited/below/key"
is "$(($(mtime unvisited/below) > 1000))" 1 "an expiry updates a directory that nothing has looked up"
relay_points python3 "$top/tests/mount/commands/inotify.py" "$mnt" "$mnt"
finish

#!/usr/bin/env bash
# Goal: each kept version and each event names the user who made it, also after a crash and a resize.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "several users change a key" || finish
. "$top/tests/mount/history/authors.sh"
chmod 755 "$work"
request_timeout_ms=120000 overwrite_wait=60s
mounts=("$mnt" "$mnt") hosts=("" "")
keep_state() { "$q" snapshot create -q "turn$turn" "$mnt" && echo "turn$turn"; }
a_crash() { kill_daemon; mount_store allow_other; }
a_resize() { unmount_store && mount_store allow_other,nodes=7,replicas=5 && within 120 is_resized; }
is_resized() { grep -q "each key is stored on 5 of 7 nodes" "$mnt/.quorumfs/status"; }

mount_store allow_other || exit 1
check_all_ways
check_what_is_shown
check_credits
check_what_lasts a_crash
check_what_lasts a_resize
check_copy
unmount_store

mkdir "$work/sample"
tar -C "$work/sample" --no-same-owner -xf "$top/tests/mount/installation/stores/schema-19-1.0.0-rc3.tar.gz" || exit 1
store=$work/sample/closed mount_store || exit 1
is "$(author_of "$mnt/small") $("$q" log "$mnt/small" | awk 'NR == 2 { print $(NF - 1) }')" "none unknown" \
  "a version of an earlier release has no author, and says so"
chmod 600 "$mnt/small"
is "$(author_of "$mnt/small")" 0@ "its next version has one"
unmount_store
finish

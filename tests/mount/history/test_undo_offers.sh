#!/usr/bin/env bash
# Goal: if several versions or files could be meant, undo changes nothing, and the commands that it offers work.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/undo_offers.sh"
request_timeout_ms=30000
options=snapshot_interval=1h,overwrite_wait=60s
mount_store $options && cd "$mnt" || exit 1
check_renames
check_replaced_directories
check_links "$work"
check_second_of_a_change

mkdir app staged && echo good >app/conf && echo bad >staged/conf
time=$(quiet_time) && mv app retired && mv staged app
offer_gives app/conf bad "without a snapshot, a ctime only leads to an offer" 0 restore --at "$time" app/conf

# These files age meanwhile. A removal is split if two deletions are further apart than the first file was old.
mkdir twins && touch twins/{a,b}{1,2}
mkdir papers && touch papers/{1..5} papers/lock && rm papers/lock && sleep 2.1 && rm -r papers
is "$(q undelete --json papers 2>&1 | jq -c '[.choices[].deletions] | . == (sort | reverse) and length > 1')" true \
  "the offers begin with the largest removal"
rm twins/a? && sleep 2.1 && rm twins/b?
is "$(q undelete --json twins 2>&1 | jq -c '[.choices[].names[0]]')" '["b1","a1"]' \
  "of two equal removals, the later one is offered first"

echo kept | tee remounted >purged && rm remounted purged
cd / && unmount_store && mount_store $options && cd "$mnt" || exit 1
passes "a tombstone vouches for its entry after a remount" q undelete remounted
q gc "$mnt" >/dev/null
offer_gives purged kept "without a tombstone, an entry is only offered" 0 undelete purged
cd / && unmount_store
finish

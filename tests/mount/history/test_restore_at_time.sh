#!/usr/bin/env bash
# Goal: `--at TIME` gives the state at that time or asks. It does not ask if the path was quiet until the accident.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
request_timeout_ms=30000
mount_store snapshot_interval=1h || exit 1
has_passed() { [ "$(date +%s)" -gt "$(date -d "$1" +%s)" ]; }
# Prints the next second, once it has passed.
next_second() {
  local time
  time=$(date -u -d '1 second' +%FT%TZ) && within 60 has_passed "$time" && echo "$time"
}
cd "$mnt" || exit 1
for name in edited appended created saved moved removed overwritten idle; do
  mkdir -p $name/sub && echo monday | tee $name/f >$name/sub/g
done
mkdir .quorumfs/snapshots/monday && next_second >/dev/null
echo edit | tee -a edited/f appended/f saved/new moved/sub/new >created/new
at=$(next_second)
echo oops >edited/f && echo oops >>appended/f && rm -r created/new removed
echo oops | tee overwritten/f >overwritten/new
mv moved/sub/new elsewhere
# Versions that last longer displace the first one from the trash.
for _ in 1 2 3; do sed -i s/$/x/ saved/new && next_second >/dev/null && next_second >/dev/null; done
sed -i s/$/x/ saved/new

for state in "before the next snapshot" "after it"; do
  for path in edited appended/f created saved moved; do
    asks "choose one of the nearest" "restore asks for $path $state" "$QUORUMFS" restore --at "$at" $path
  done
  for path in removed overwritten idle; do
    passes "it does not ask for $path $state" "$QUORUMFS" restore --dry-run --at "$at" $path
  done
  mkdir -p .quorumfs/snapshots/tuesday
done
is "$("$QUORUMFS" restore --at "$at" edited 2>&1 | grep -c "using the snapshot") $(cat edited/f)" "0 oops" \
  "a refusal announces no snapshot, and changes nothing"
asks "created: no snapshot shows" "undelete checks each path" "$QUORUMFS" undelete --at "$at" removed created
"$QUORUMFS" restore -q --at "$at" overwritten
is "$(cat removed/sub/g overwritten/[fn]* | xargs)" "monday monday" "the quiet trees return as they were"
cd / && unmount_store
finish

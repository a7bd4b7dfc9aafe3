#!/usr/bin/env bash
# Goal: when a node fails, sending the unsynced writes again costs about as much as making them did. The store serves
# nothing meanwhile. With TIMED=1, the test compares the processor times of the daemon for both.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=600000
renames=4000

# replicas_of NAME: creates the file, and prints the nodes that store it.
replicas_of() {
  echo first >"$mnt/$1" &&
    getfattr --absolute-names --only-values -n user.quorumfs.replicas "$mnt/$1" | grep -oP '\d+(?==)'
}
ticks() { sed 's/.*) //' "/proc/$daemon/stat" | awk '{ print $12 + $13 }'; }
write_and_sync() { echo x >"$mnt/other" && sync "$mnt/other"; }

# A slow link to a node that stores neither name holds back the sync, but not the writes.
mount_store faults && replicas=$(replicas_of file) || exit 1
slow=$(seq 5 | grep -vxF "$replicas" | head -1)
for i in {1..200}; do replicas_of "new-$i" | grep -qx "$slow" || break; done
sync "$mnt"
echo 250s >"$mnt/.quorumfs/nodes/$slow/delay"

start=$(ticks)
passes "a file is replaced $renames times" python3 -c '
import os, pathlib, sys
for version in range(int(sys.argv[1])):
    pathlib.Path(sys.argv[2]).write_text(str(version))
    os.rename(sys.argv[2], sys.argv[3])' "$renames" "$mnt/new-$i" "$mnt/file"
written=$(ticks)
set_state "${replicas%%$'\n'*}" crash &
set_state "$slow" crash
wait $!
passes "the store serves again after two nodes have crashed" within 120 write_and_sync
resent=$(ticks)
diag "the writes took $((written - start)) ticks, and the recovery $((resent - written))"
! is_timed || passes "the recovery costs at most twice as much as the writes" \
  test $((resent - written)) -le $((2 * (written - start)))
is "$(<"$mnt/file")" $((renames - 1)) "the last version has survived"
finish

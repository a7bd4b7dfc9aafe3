#!/usr/bin/env bash
# Goal: an operator can resolve each incident in fs/doc/troubleshooting.md with the commands that `quorumfs status` or
# the guide suggests, without further knowledge. The test also checks the wording of status.
. "$(dirname "$0")/../../lib/documents.sh"
page=fs/doc/troubleshooting.md
stores=~/.local/share/quorumfs # Four nodes share one disk, and the fifth has its own.
ln -s "$QUORUMFS" /usr/local/bin/quorumfs

small_disk() { mkdir -p "$1" && mount -t tmpfs -o "size=$2" none "$1"; } # DIRECTORY SIZE
says() { quorumfs status -v ~/kv 2>&1 | grep -qE "$1"; }                # PATTERN
is_healthy() { quorumfs status ~/kv >/dev/null; }
pid() { sed -n 's/^  "pid": \([0-9]*\),*$/\1/p' ~/kv/.quorumfs/status.json; }

# Prints the commands that status suggests, except for the last resort.
named_commands() {
  quorumfs status ~/kv 2>&1 |
    sed -nE "s/^(To fix: | +)start nodes? [^:]+ with: //p; s/.* is suspended; resume it with '([^']*)'.*/\1/p"
}
do_as_status_says() {
  named_commands >"$work/commands"
  passes "status suggests commands: $(paste -sd ';' "$work/commands")" test -s "$work/commands"
  passes "the commands that status suggests succeed" bash -e "$work/commands"
}

incident() { # PATTERN: waits until the output of status matches.
  passes "status reports the incident: $1" within 60 says "$1"
}
over() { # NAME: checks that the store is healthy again and that its files are intact.
  passes "$1: the store is healthy again" within 60 is_healthy
  is_healthy || diag "$(quorumfs status ~/kv 2>&1; tail ~/kv/.quorumfs/log)"
  is "$(cat ~/kv/colour) $(cmp ~/long ~/kv/long && echo whole)" "blue whole" "$1: every file is intact"
  passes "$1: a file can be written" cp ~/long ~/kv/long
  passes "$1: all writes become durable" within 60 is_durable
}

# shellcheck disable=SC2034 # The functions of tap.sh use it.
mnt=~/kv
small_disk "$stores" 300m
mkdir -p /backing /disk2
mount -t tmpfs none /backing
mkdir /backing/kv
mount --bind /backing /disk2
random_bytes 1000000 >~/long
quorumfs mount -q -o node2=/disk2/kv/node2 ~/kv || exit 1
echo blue >~/kv/colour
cp ~/long ~/kv/long
over "after the first mount"
passes "status reports which nodes share a disk" \
  says "^disks +nodes 1, 3, 4 and 5 share a disk; one disk failure can stop the store"

pid >>"$work/pids"
kill -9 "$(pid)"
incident "is no longer running; run 'quorumfs umount' on that mount point, or mount again"
play_session <<END
$ cat ~/kv/colour
cat: /home/me/kv/colour: Transport endpoint is not connected
$ quorumfs status ~/kv
quorumfs: /home/me/kv: the daemon that served /home/me/kv is no longer running; run 'quorumfs umount' on that mount \
point, or mount again with: quorumfs mount -o store=/home/me/.local/share/quorumfs/default /home/me/kv
END
play_section $page "The daemon was killed"
over "after the daemon was killed"

pause_process "$(pid)"
incident "is suspended"
play_session <<END
$ quorumfs status ~/kv
quorumfs: status: /home/me/kv: the daemon (process 4711) is suspended; resume it with 'kill -CONT 4711', or \
terminate it with 'kill -9 4711'
END
do_as_status_says
over "after the daemon was stopped"

for node in 1 2 3; do quorumfs nodes ~/kv $node crash; done
incident "^CANNOT WRITE: .* are down"
play_section $page "Too few nodes are up"
do_as_status_says
over "after three nodes crashed"

random_bytes 20000000 >~/larger
# The last accepted write may leave no space even for small values. Removing the ballast afterwards ensures that there
# is some.
head -c 1M /dev/zero >"$stores/ballast"
for n in {1..50}; do cp ~/larger ~/kv/large$n 2>"$work/said" || break; done
has "$(cat "$work/said")" "No space left on device" "a write fails with ENOSPC when the disks fill up"
rm "$stores/ballast"
passes "status warns that large writes may fail" within 60 says "^DEGRADED: .* nearly full, so large writes may fail"
# After the first refused write there may still be space for a few small values.
fill() {
  for n in {1..9999}; do head -c 9000 ~/larger >~/kv/large-$n-$1 || break; done 2>>"$work/said"
  says "^CANNOT WRITE: the disks are full"
}
for round in {1..60}; do ! fill "$round" || break; done
passes "the health metric reports that the store cannot write" \
  within 60 grep -qx "quorumfs_health 2" ~/kv/.quorumfs/metrics
within 60 says "^To fix: delete files" # Wait for the restart of any node that failed on the full disk.
incident "^CANNOT WRITE: the disks are full"
play_session <<'END'
$ quorumfs status ~/kv
CANNOT WRITE: the disks are full; files can still be read and deleted...
To fix: delete files from the store, or free up space on the disks of nodes ...
...
END
play_section $page "All disks are full"
over "after all disks were full"

quorumfs nodes ~/kv 2 crash
incident "node 2 is down"
play_session <<'END'
$ quorumfs status ~/kv
DEGRADED: node 2 is down; the store can tolerate 1 more failure...
To fix: start node 2 with: quorumfs nodes /home/me/kv 2 up
...
END
do_as_status_says
over "after one node crashed"

# Node 2 moves to a small disk. The large files, which it may still have as history or garbage, would fill that disk
# without the ballast.
is_small() { [ "$(du -sm /disk2/kv | cut -f 1)" -le 16 ]; }
passes "gc discards what is left of the large files" quorumfs gc --history ~/kv
passes "node 2 returns their space" within 60 is_small
quorumfs umount ~/kv
umount /disk2
small_disk /disk2 30m
cp -a /backing/kv /disk2
quorumfs mount -q ~/kv
head -c 100m /dev/zero 2>/dev/null >/disk2/ballast
# PATTERN: writes to the store and checks the status. A node notices a fault only when it is used.
use() {
  # A restart of the node frees some space.
  [ ! -e /disk2/ballast ] || head -c 100m /dev/zero 2>/dev/null >>/disk2/ballast
  cp ~/long ~/kv/long && echo blue >~/kv/colour && says "$1"
}
passes "status notices that the disk of node 2 is full" within 60 use "its disk is full"
# A failed node is restarted periodically and then shows as "starting", so wait for the expected output.
play_session <<'END'
$ use .; quorumfs status ~/kv # a few seconds later
DEGRADED: node 2 failed: its disk is full; the store can tolerate 1 more failure...
To fix: free up space on the disk that holds /disk2/kv/node2; node 2 then restarts automatically
...
END
rm /disk2/ballast
over "after one disk was full"

fails_with 32 "busy" "a disk that a node is using cannot be unmounted" umount /disk2
passes "the disk can be unmounted once its node is down" bash -ec 'quorumfs nodes ~/kv 2 down; umount /disk2'
mount --bind /backing /disk2
passes "the node returns on another disk" quorumfs nodes ~/kv 2 up
over "after a disk was replaced"
quorumfs umount ~/kv
umount /disk2
quorumfs mount -q ~/kv
passes "status notices that the directory of node 2 is missing" within 60 use "its directory is missing"
blocks $page "A disk is missing or has failed"
passes "the guide has a console example for this incident" \
  sed -i 's/^\$ \(quorumfs status .*\)/$ use .; \1 # a few seconds later/' "$work"/blocks/*.console
for block in "$work"/blocks/*; do play "$block"; done
over "after a missing disk was replaced"

quorumfs nodes ~/kv 3 down # A running node has its metadata in the WAL too, and could salvage its database.
random_bytes 400K | dd of="$stores/default/node-3/replica.db" bs=4096 conv=notrunc status=none
rm "$stores/default/node-3/replica.db-meta" # This copy of the metadata would allow a salvage too.
quorumfs nodes ~/kv 3 up
passes "a corrupt replica is detected when it is used" within 60 use "quarantined as replica.damaged"
within 60 is_healthy
incident "quarantined as replica.damaged"
play_session <<'END'
$ quorumfs status ~/kv
HEALTHY: all 5 nodes are up; any 2 may fail...
...
      old replica quarantined as replica.damaged: ...
...
END
play_section $page "A replica is corrupt"
passes "status stops reporting a quarantined replica once it is deleted" within 60 not says "quarantined as"
over "after a replica was corrupted"

quorumfs umount ~/kv
quorumfs mount -q ~/kv # Remounting resets the count of rebuilt replicas.
rm -r "$stores/default/node-4"
passes "a deleted node directory is detected when the replica is used" within 60 use "replicas rebuilt"
within 60 is_healthy
incident "replicas rebuilt"
play_session <<'END'
$ quorumfs status -v ~/kv
HEALTHY: all 5 nodes are up; any 2 may fail...
...
... replicas rebuilt since the mount: 1
...
END
over "after a node's directory was deleted"

eval "$(sed -n '/^from_snapshot() (/,/ mv ~.kv.new /p' fs/doc/undo.md)"
rm ~/kv/colour
passes "the guide's command extracts one file" bash -c "$(grep -m 1 '^tar .* -xf ' fs/doc/undo.md)"
over "after a deleted file was restored"

# A majority of the nodes is permanently lost.
quorumfs umount ~/kv
rm -r "$stores"/default/node-[345]
quorumfs mount -q ~/kv
incident "waiting for data that may exist only on nodes 3, 4 and 5"
play_session <<END
$ quorumfs nodes ~/kv 3 evict
quorumfs: nodes: node 3 was not evicted, because that may discard about ... stored only on nodes 3, 4 and 5; bring \
the node back, or see 'quorumfs status'
END
play_section $page "Nodes are permanently lost"
play_section $page "What an eviction can lose"
passes "the store is healthy again after the lost nodes are evicted" within 60 is_healthy
passes "a file can be written after the lost nodes are evicted" cp ~/long ~/kv/long
quorumfs umount ~/kv

# A majority of the nodes is outside the store's directory, which is then lost.
mkdir -p /disk1/kv /disk3/kv
quorumfs mount -q -o node1=/disk1/kv/node1,node3=/disk3/kv/node3 ~/kv
echo blue >~/kv/colour
over "with three nodes outside the store's directory"
within 60 rm -r "$stores/default" # Retry, because the daemon may re-create its files before the directory is gone.
incident "the store's directory is missing"
play_session <<'END'
$ quorumfs status ~/kv
DEGRADED: ...the store's directory is missing...
To fix: mount the disk that holds /home/me/.local/share/quorumfs/default, or create ...
...
END
play_section $page "The store's directory is lost"
over "after the store's directory was lost"
quorumfs umount ~/kv
passes "the next mount finds the nodes without options" quorumfs mount -q ~/kv
over "after a mount with the re-created store.conf"
quorumfs umount ~/kv
rm -r "$stores/default"
has "$(quorumfs mount ~/kv)" "new store" "mount creates a new store if no option names the old nodes"
quorumfs umount ~/kv
find_again=$(grep -m 1 -o 'quorumfs mount -o node1=/disk1/kv/node1 [^`]*' $page)
eval "$find_again" 2>"$work/said"
sed -n "s/.*, run '\(mv [^']*\)' and repeat this mount command.*/\1/p" "$work/said" >"$work/commands"
passes "naming an old node then fails and suggests a command: $(cat "$work/commands")" test -s "$work/commands"
passes "the command that the error suggests succeeds" bash -e "$work/commands"
passes "mount finds all old nodes from the directory of one" bash -c "$find_again"
over "after the old nodes were found again"
quorumfs umount ~/kv
for copy in "$stores/default/store.conf" "$stores"/default/node-*/replica.conf /disk*/kv/*/replica.conf; do
  [ ! -e "$copy" ] || sed -i 's/^# checksum ./# checksum x/' "$copy"
done
play_session <<'END'
$ quorumfs mount ~/kv
quorumfs: store /home/me/.local/share/quorumfs/default: store.conf is damaged: ...
END
play_section $page "store.conf is damaged"
over "after store.conf was damaged"
quorumfs umount ~/kv
finish

#!/usr/bin/env bash
# Goal: the settings of a store apply to every later mount and survive what the store survives, and `quorumfs config`
# changes them on a mounted store, immediately and all or nothing.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

defaults="sync=off size=0 compression=zstd history=1d history_size=2G snapshot_interval=10s"
defaults+=" tombstone_grace=1d scrub_interval=1d"
settings() { paste -s -d ' ' "${1:-$mnt}/.quorumfs/config"; }
setting() { sed -n "s/^$1=//p" "$mnt/.quorumfs/config"; }
config() { "$QUORUMFS" config "$mnt" "$@"; }
change() { config "$@" >/dev/null; }
saved_files() { md5sum "$store/store.conf" "$store"/node-*/replica.conf; }
count_automatic() { find "$mnt/.quorumfs/at" -mindepth 1 -maxdepth 1 | wc -l; }
has_automatic() { [ "$(count_automatic)" -gt "${1:-0}" ]; } # [MORE_THAN]
crash() { kill_daemon && within 60 dead "$daemon" && "$QUORUMFS" umount "$mnt" >/dev/null 2>&1; }

# ---- settings that are given as mount options ----
mount_store nodes=3,replicas=3 || exit 1
is "$(settings)" "$defaults" "a new store has the default settings"
unmount_store
history_options=history=30d,history_size=5120M,snapshot_interval=250ms
mount_store "sync,size=1.5G,$history_options,tombstone_grace=3600s,scrub_interval=1w,faults" || exit 1
given="sync=on size=1.5G compression=zstd history=30d history_size=5G snapshot_interval=250ms"
given+=" tombstone_grace=1h scrub_interval=7d"
is "$(settings)" "$given" "mount options set every setting"
crash
mount_store || exit 1
is "$(settings)" "$given" "settings given at mount apply to later mounts"
is "$(status_number history_s) $(status_number size_max_bytes)" "2592000 1610612736" \
  "the engine uses the saved settings"
fails_with 1 "" "an option for one mount is not saved" "$QUORUMFS" partition "$mnt" heal
echo kept >"$mnt/k"
passes "an automatic snapshot is taken" within 60 has_automatic
unmount_store
mount_store sync=off || exit 1
given=${given/sync=on/sync=off}
is "$(settings)" "$given" "a mount changes only the settings that it names"

# ---- mounts that must not change the settings ----
before=$(saved_files)
mkdir "$work/second"
fails_with 2 "in use" "a second mount of the store is refused" \
  "$QUORUMFS" mount -o "store=$store,history=0" "$work/second"
unmount_store
fails_with 2 "scrub_interval=soon" "a mount with an invalid setting is refused" \
  "$QUORUMFS" mount -o "store=$store,history=0,scrub_interval=soon" "$mnt"
fails_with 1 "" "a mount that libfuse rejects fails after the store was opened" \
  "$QUORUMFS" mount -o "store=$store,history=0,fsname=$(printf '%05000d' 0)" "$mnt"
is "$(saved_files)" "$before" "a refused or failed mount saves nothing"
mount_store ro,history=0,scrub_interval=0 || exit 1
is "$(setting history) $(setting scrub_interval)" "30d 0" \
  "a read-only mount uses its settings unless they would remove snapshots"
passes "the automatic snapshots survive refused, failed and read-only mounts with history=0" has_automatic
fails_with 1 "mounted read-only" "config cannot change a read-only mount" config history=2d
has "$(cat "$work/log")" "ignores settings that could delete snapshots: history=0" \
  "a read-only mount lists the settings that it ignores"
for command in gc scrub; do
  fails_with 1 "without '-o ro'" "$command explains that it needs a writable mount" "$QUORUMFS" "$command" "$mnt"
done
fails_with 1 "without '-o ro'" "nodes explains that it needs a writable mount" "$QUORUMFS" nodes "$mnt" 1 down
unmount_store
is "$(saved_files)" "$before" "a read-only mount saves nothing"

mount_store ro,rw,history=31d || exit 1
passes "a mount with ro,rw is writable and saves its settings" grep -qx history=31d "$store/store.conf"
change history=30d
unmount_store

# ---- listing ----
mount_store history=30d || exit 1
is "$(config | awk '$1 == "history" { print $2, $3 }')" "30d 1d" "config lists the value and the default"
is_empty "$(set -o pipefail && config | awk 'length > 80')" "the list fits in 80 columns"
is "$(cd "$mnt" && env -u QUORUMFS "$QUORUMFS" config)" "$(config)" "config finds the mount without a path"
is "$(config --json | python3 -c \
  'import json, sys; s = json.load(sys.stdin)["settings"]; print(s["sync"]["text"], *s["history"].values())')" \
  "off 30d 1d seconds 2592000" "config --json has the text, the number, the default and the unit"

# ---- invalid changes ----
fails_with 2 "invalid setting history=-1d: expected a duration" "config rejects a negative duration" \
  config size=1M history=-1d
fails_with 2 "did you mean 'history'?" "config suggests a similar setting" config size=1M histroy=1d
fails_with 2 "with a unit" "config rejects a duration without a unit" config size=1M history=7
fails_with 2 "nodes is a mount option" "config rejects a mount option" config nodes=7
fails_with 2 "expected history=VALUE" "config rejects a setting without a value" config size=1M history
is "$(config history)" "$(setting history)" "config NAME prints one setting"
is "$(config --json history | jq -c '.settings | keys')" '["history"]' "config --json NAME prints one setting"
fails_with 2 '"code":"usage"' "config --json reports an error as JSON" config --json size=nan
fails_with 1 "Invalid argument" "the daemon rejects an invalid write to .quorumfs/config" \
  bash -c 'env echo size=1M history=x >"$0"' "$mnt/.quorumfs/config"
block_store_conf
fails_with 1 "could not write store.conf" "config fails if the settings cannot be saved" config size=1M
unblock_store_conf
is "$(settings)" "$given" "a rejected change leaves every setting as it was"
is "$(stat -c %a "$mnt/.quorumfs/config")" 644 "only the owner of the mount may write .quorumfs/config"

# ---- changes take effect immediately ----
put_2m() { head -c 2M /dev/urandom | "$QUORUMFS" put -q "$mnt/large" -; }
is "$("$QUORUMFS" config "$mnt" size=1M 2>/dev/null | awk 'NR > 1 { print $1, $2 }')" "size 1M" \
  "config prints the settings that it changed"
fails_with 1 "No space" "a new size limit applies immediately" put_2m
is "$(df -B1 --output=size "$mnt" | tail -1 | tr -d ' ')" 1048576 "df shows the new size limit"
change size=0
passes "size=0 lifts the limit immediately" put_2m
passes "the store is healthy after the limit is lifted" within 60 "$QUORUMFS" status "$mnt"

change history=0
passes "history=0 removes the automatic snapshots" within 60 not has_automatic
change history=1h snapshot_interval=1h
rm "$mnt/k"
passes "undelete works as soon as history is enabled again" within 60 "$QUORUMFS" undelete "$mnt/k"
snapshots=$(count_automatic)
change snapshot_interval=100ms
passes "a shorter snapshot interval applies to the pending snapshot" within 60 has_automatic "$snapshots"

change scrub_interval=1s
passes "a shorter scrub interval starts a scrub" within 60 test -s "$store/scrubbed"
change scrub_interval=0 sync=on history=90d
echo synced >"$mnt/k"
given="sync=on size=0 compression=zstd history=90d history_size=5G snapshot_interval=100ms"
given+=" tombstone_grace=1h scrub_interval=0"
crash
mount_store || exit 1
is "$(settings) $(cat "$mnt/k")" "$given synced" "changes made with config survive kill -9"

# ---- lost files ----
set_state 3 down
change history=91d
given=${given/90d/91d}
crash
rm "$store/store.conf"
mount_store existing || exit 1
is "$(settings)" "$given" "a lost store.conf is restored with the newest settings of any node"
unmount_store
rm -r "$store/node-1"
mount_store || exit 1
within 60 is_up 1
passes "a rebuilt node gets a copy of the settings" grep -qx history=91d "$store/node-1/replica.conf"
rm "$store/store.conf"
passes "the daemon restores the settings with a deleted store.conf" within 60 grep -qsx history=91d "$store/store.conf"

# ---- copies ----
"$QUORUMFS" copy -q "$mnt" "store=$work/copy,nodes=1,size=1G,timeout=${request_timeout_ms}ms"
change history=92d
"$QUORUMFS" copy -q "$mnt" "$work/copy"
change --force size=1M
fails_with 1 "inherits the limit of the source" "copy explains why a new target is full" \
  "$QUORUMFS" copy "$mnt" "store=$work/limited,timeout=${request_timeout_ms}ms"
unmount_store
before=$(saved_files)
fails_with 2 "history=0 would change the source" "copy refuses settings for the source" \
  "$QUORUMFS" copy "store=$store,history=0" "$work/copy"
fails_with 2 "would resize the source" "copy refuses to resize the source" \
  "$QUORUMFS" copy "store=$store,nodes=5" "$work/copy"
is "$(saved_files)" "$before" "a refused copy leaves the settings of the source unchanged"
store=$work/copy
mount_store || exit 1
is "$(settings)" "${given/size=0/size=1G}" \
  "copy gives the source's settings only to a new target, whose options take precedence"
unmount_store

# ---- the loss of the whole store directory ----
store=$work/separate
mkdir "$work/disks"
mount_store "nodes=3,node1=$work/disks/1,node2=$work/disks/2,node3=$work/disks/3,history=30d" || exit 1
crash
rm -r "$store"
mount_store "existing,node2=$work/disks/2" || exit 1
is "$(setting history)" 30d "the settings survive the loss of the store's directory"
unmount_store

# ---- other versions of store.conf ----
mount_store && change history=0 || exit 1
cp "$store/store.conf" "$work/store.conf"
change history=30d snapshot_interval=100ms
echo kept >"$mnt/k"
within 60 has_automatic
unmount_store
cp "$work/store.conf" "$store/store.conf"
mount_store || exit 1
is "$(setting history)" 30d "the newer settings of the nodes override an outdated store.conf"
passes "an outdated store.conf with history=0 removes no snapshot" has_automatic
has "$(cat "$work/log")" "store.conf is outdated" "the log reports the outdated store.conf"
unmount_store
sed -i 's/^history=.*/history=10d/' "$store/store.conf"
mount_store || exit 1
is "$(setting history)" 30d "a store.conf that does not match its checksum is replaced by a node's copy"
has "$(cat "$work/log")" "store.conf is damaged: it does not match its checksum" \
  "the log reports the damaged store.conf"
copies=("$work"/disks/*/replica.conf)
intact=$(md5sum "$store/store.conf" "${copies[@]}")
sed -i 's/^history=.*/history=10d/' "$store/store.conf" "${copies[@]}"
are_repaired() { [ "$(md5sum "$store/store.conf" "${copies[@]}")" = "$intact" ]; }
"$QUORUMFS" scrub "$mnt" >/dev/null
within 60 are_repaired
is $? 0 "a scrub repairs store.conf and its copies"
passes "the log reports a repaired copy" within 60 grep -q "repaired ${copies[0]}" "$work/log"
unmount_store
sed -i '1d; s/^history=.*/history=10d/' "$store/store.conf"
mount_store || exit 1
is "$(setting history)" 10d "store.conf can be edited by hand if its checksum line is deleted"
unmount_store
edit_and_mount() { # SED_SCRIPT: edits store.conf by hand, and sets $said to the output of the next mount
  sed -i 1d "$store/store.conf" && sed -i "$1" "$store/store.conf"
  said=$("$QUORUMFS" mount -o "store=$store" "$mnt" 2>&1)
  daemon=$(status_number pid) && echo "$daemon" >>"$work/pids"
}
edit_and_mount 's/^history=.*/history = 11d /; s/^uuid=.*/& /; s/$/\r/; 1s/^/\xef\xbb\xbf/'
is "$(setting history)" 11d "an edit takes effect despite a byte-order mark, CRLF and spaces"
unmount_store
edit_and_mount 's/^history=.*/history=10d/; 1i# My store'
is "$(setting history)" 10d "an edited store.conf may begin with a comment"
unmount_store
edit_and_mount 's/^history=.*/History=7h/'
has "$said" "the line 'History=7h' has a key that is unknown" "mount names the line with an unknown key"
is "$(setting history)" 10d "the setting keeps its value"
unmount_store
edit_and_mount 's/^node[0-9].*/& /'
has "$said" "the line 'node1=$work/disks/1 ' ends in a space" "mount names a node's path that ends in a space"
passes "the node is not rebuilt elsewhere" test ! -e "$work/disks/1 "
is "$(cat "$mnt/k")" kept "the nodes are found in their directories"
unmount_store
sed -i '1d; s/^history=.*/history=long/' "$store/store.conf" "${copies[@]}"
fails_with 2 "store.conf is damaged: invalid setting history=long" "a damaged setting is not replaced by its default" \
  "$QUORUMFS" mount -o "store=$store" "$mnt"
sed -i '/^\[settings\]/,$d' "$store/store.conf" "${copies[@]}"
mount_store || exit 1
is "$(settings)" "$defaults" "a store of an earlier version has the default settings"
is "$(head -qn1 "$store/store.conf" "${copies[@]}" | grep -vc '^# checksum')" 0 \
  "the files of an earlier version get checksums"
unmount_store

# ---- full disks ----
mount_shared_disk 30m
export disk
fill_disk() { cat /dev/zero >"$disk/filler" 2>/dev/null; }
is_on_node() { grep -qx "$1" "$disk/node/replica.conf"; } # NAME=VALUE
write_and_check() { echo x >"$mnt/k" && is_on_node "$1"; }
mount_store nodes=1 || exit 1
fill_disk
fails_with 1 "is full; free some space" "config reports a full disk with a remedy" config history=0
rm "$disk/filler"
unmount_store
store=$work/full-node
mount_store "nodes=1,node1=$disk/node" || exit 1
fill_disk
change history=40d
is "$(grep -c ^history= "$disk/node/replica.conf")" 0 "a node with a full disk cannot save a change"
rm "$disk/filler"
passes "the node saves the change once its disk has space" within 60 write_and_check history=40d
fill_disk
change history=41d
rm "$disk/filler"
unmount_store
passes "a node saves a pending change at unmount" is_on_node history=41d
umount "$disk"
finish

#!/usr/bin/env bash
# Goal: no setting costs data or service silently.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
# mount_quietly OPTIONS: mounts in the background, as fstab does. It leaves out the warning about the two nodes.
mount_quietly() {
  "$QUORUMFS" mount -q -o "store=$store,timeout=1m,$1" "$mnt" 2>"$work/warnings"
  local status=$?
  grep -v "cannot tolerate a node failure" "$work/warnings" >&2
  [ $status -eq 0 ] || return $status
  status_number pid >>"$work/pids"
}

for option in history timeout snapshot_interval tombstone_grace engine=etcd,lease; do
  fails_with 2 "with a unit" "$option needs a unit" mount_quietly "$option=100"
done
# History stays off at first, because a snapshot during the write would add a second warning.
mount_store nodes=2,snapshot_interval=100ms,history=0 || exit 1
is "$(status_number replicas)" 2 "two nodes keep two copies"
is "$(status_number disk_live_bytes)" 0 "an empty store has no live data"
has "$(cat "$work/log")" "cannot tolerate a node failure" "the mount warns about a layout that tolerates no failure"
passes "the warning is not part of the confirmation" not grep -q warning "$work/out"
has "$("$QUORUMFS" mount -q -o ephemeral,nodes=1 "$work/quiet" 2>&1 >/dev/null)" "cannot tolerate a node failure" \
  "a quiet mount prints the warning on standard error"
"$QUORUMFS" umount -q "$work/quiet"

random_bytes $((2 << 20)) >"$mnt/file"
fails_with 1 "add --force" "config refuses a size that makes writes fail" "$QUORUMFS" config "$mnt" size=1M
is "$("$QUORUMFS" config "$mnt" size)" 0 "the refused size is not set"
fails_with 0 "no space for writes" "config --force sets such a size, with a warning" \
  "$QUORUMFS" config --force "$mnt" size=1M
unmount_store
said=$(mount_quietly size=1M 2>&1) || not_ok "a mount accepts such a size"
has "$said" "take 2.0 MiB" "a mount warns about such a size"
"$QUORUMFS" umount "$mnt" >/dev/null

mount_store size=0,history=1d || exit 1
touch "$mnt/change"
within 60 test -e "$mnt/.quorumfs/at/-0s/change"
rm "$mnt/file"
unmount_store
cp -a "$store" "$work/template"
start_again() { "$QUORUMFS" umount "$mnt" >/dev/null && rm -r "$store" && cp -a "$work/template" "$store"; }
for options in history=0 history=1s history_size=1M size=1M; do
  fails_with 0 "config $mnt $options" "a mount with $options names the command that discards history" \
    mount_quietly "$options"
  is "$(for name in history history_size size; do "$QUORUMFS" config "$mnt" $name; done | xargs)" "1d 2G 0" \
    "a mount with $options leaves the limits as they were"
  passes "a mount with $options keeps the deleted file" "$QUORUMFS" undelete "$mnt/file"
  start_again
done
for command in "config history=0" "gc --history"; do
  is_empty "$(mount_quietly history=7d,size=1G 2>&1)" "a mount that discards nothing says nothing, before $command"
  has "$("$QUORUMFS" "${command% *}" --json "$mnt" "${command#* }" 2>&1 >/dev/null | jq -r '.code + " " + .message')" \
    "warning ${command% *}: discarding" "$command --json says how much it discards"
  has "$(cat "$mnt/.quorumfs/log")" "MiB of old file versions" "the log says how much $command discards"
  start_again
done

sed -i '1d; s/^snapshot_interval=.*/snapshot_interval=250/' "$store/store.conf"
mount_store || exit 1
is "$("$QUORUMFS" config "$mnt" snapshot_interval)" 250ms "a saved setting needs no unit"
finish

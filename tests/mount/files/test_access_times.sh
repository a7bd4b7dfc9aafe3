#!/usr/bin/env bash
# Goal: a new store keeps no access times unless its first mount asks for them, and an older store goes on keeping them.
# Either option overrides that for one mount.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

# Prints what a read in the directory does to the atime, and what the mount table says.
behaviour() {
  local dir=${1:-$mnt}
  echo value >"$dir/key" && touch -a -d @1000 "$dir/key" && cat "$dir/key" >/dev/null || return
  [ "$(stat -c %X "$dir/key")" = 1000 ] && echo -n "unchanged " || echo -n "updated "
  findmnt -n -o VFS-OPTIONS "$dir" | grep -o '\w*atime'
}
again() { unmount_store && : >"$work/log" && mount_store "$@" || exit 1; }
new_store() { unmount_store && rm -r "$store" && mount_store "$@" || exit 1; }
# Prints the behaviour of a new store that `copy` makes from the mounted one.
behaviour_of_copy() {
  "$QUORUMFS" copy -q "$mnt" "store=$work/copy${1:+,$1}" 2>/dev/null || return
  "$QUORUMFS" mount -q -o "store=$work/copy" "$work/other" || return
  behaviour "$work/other"
  "$QUORUMFS" umount -q "$work/other" && rm -r "$work/copy"
}

mount_store || exit 1
is "$(behaviour)" "unchanged noatime" "a new store leaves the atime unchanged"
is "$(behaviour_of_copy)" "unchanged noatime" "its copy does too"
again relatime
is "$(behaviour)" "updated relatime" "relatime overrides the saved choice"
has "$(cat "$store/options")" relatime "a remount after a crash would repeat that option"
again
is "$(behaviour)" "unchanged noatime" "the next mount follows the saved choice"
has "$(cat "$work/out" "$work/log")" relatime "it says that relatime is no longer in effect"
unmount_store
rm "$store/store.conf"
mount_store || exit 1
is "$(behaviour)" "unchanged noatime" "the choice survives the loss of store.conf"

new_store relatime
again
is "$(behaviour)" "updated relatime" "a store that was created with relatime keeps it"
is "$(cat "$work/out" "$work/log" | grep -c relatime)" 0 "the mount does not report that option as dropped"
is "$(behaviour_of_copy)" "updated relatime" "its copy keeps access times too"
is "$(behaviour_of_copy noatime)" "unchanged noatime" "an option of the copy overrides that"

# An edited store.conf needs no checksum.
edit() { unmount_store && sed -i -e '/^#/d' -e "$1" "$store/store.conf" && : >"$work/log" && mount_store || exit 1; }
new_store
edit '/^atime=/d'
is "$(behaviour)" "updated relatime" "a store without a saved choice keeps access times"
again noatime
is "$(behaviour)" "unchanged noatime" "noatime overrides that"
is "$(behaviour_of_copy)" "updated relatime" "a copy takes the saved choice, whatever this mount's option"
again
is "$(behaviour)" "updated relatime" "that option is not saved"
edit 's/^atime=.*/atime=off/'
has "$(cat "$work/out" "$work/log")" "'atime=off' has a value other than" "a slip in store.conf is named"
edit 's/^atime=.*/atime=noatime /'
is "$(behaviour)" "unchanged noatime" "an edit of store.conf changes the choice"
finish

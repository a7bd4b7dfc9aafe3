#!/usr/bin/env bash
# Goal: `delete --dry-run` has the exit status of `delete`, and changes nothing.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "deleting as another user" || finish
chmod 755 "$work" && cp "$QUORUMFS" "$work/quorumfs"
mount_store allow_other || exit 1
as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }
predicts() { # STATUS NAME USER ARGUMENT...
  local before dry
  before=$(find "$mnt"/*)
  as "$3" "$work/quorumfs" delete --dry-run "${@:4}" &>/dev/null
  dry=$?
  [ "$(find "$mnt"/*)" = "$before" ] || dry=changed
  as "$3" "$work/quorumfs" delete "${@:4}" &>/dev/null
  is "$dry $?" "$1 $1" "$2"
}

mkdir -m 1777 "$mnt/sticky" && mkdir -m 755 "$mnt/closed" && mkdir -m 777 "$mnt/open" && mkdir -m 700 "$mnt/open/full"
touch "$mnt"/{sticky,closed,open,open/full}/f && as 5001 touch "$mnt/sticky/own"
predicts 1 "another user's file in a sticky directory" 5001 "$mnt/sticky/f"
predicts 0 "one's own file there" 5001 "$mnt/sticky/own"
predicts 1 "a file in a closed directory" 5001 "$mnt/closed/f"
predicts 1 "a missing key there" 5001 "$mnt/closed/missing"
predicts 1 "a key below a missing directory there" 5001 "$mnt/closed/a/b"
predicts 0 "a key below a missing directory elsewhere" 5001 "$mnt/open/a/b"
predicts 1 "an unreadable directory that has files" 5001 "$mnt/open/full"
predicts 1 "a timestamp that only root may use" 5001 --timestamp 18446744073709551615 "$mnt/open/f"
unmount_store
mount_store ro || exit 1
predicts 1 "a missing key on a read-only mount" 0 "$mnt/missing"
unmount_store
finish

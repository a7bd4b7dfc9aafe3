#!/usr/bin/env bash
# Goal: a user who changes a tree while root restores it gains nothing, and no directory is opened around files that are
# newer.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "restoring the files of other users" || finish
request_timeout_ms=30000
lib=$(dirname "$QUORUMFS")/tests/lib
chmod 755 "$work"
mount_store allow_other,snapshot_interval=1h || exit 1
q() { "$QUORUMFS" "$@"; }

relay_points python3 "$(dirname "$0")/restore_races.py" "$QUORUMFS" "$mnt" "$lib/stepfault.so"
cd "$mnt" || exit 1

# ---- A directory that has become private since the snapshot ----

is_paused() { grep -qs '^State:.T' "/proc/$1/status"; }
resume() { ! kill -CONT "$1" 2>/dev/null; }
under=()
# meanwhile SCRIPT ARGUMENT...: runs quorumfs, and the script just before its first change. Returns the status of
# quorumfs.
meanwhile() {
  LD_PRELOAD=$lib/stepfault.so QFS_PAUSES=1 "${under[@]}" "$QUORUMFS" "${@:2}" &>"$work/said" &
  within 60 is_paused $! && sh -c "$1"
  within 60 resume $!
  wait $!
}

mkdir -m 755 leased leased/sub busy late nested nested/sub && echo old | tee busy/{first,key} nested/sub/conf >/dev/null
q snapshot create open "$mnt" >/dev/null
chmod 700 leased busy late && q put -q --ttl 1h leased/sub/token secret && echo new | tee busy/{first,key} >late/junk
fails_with 1 "permissions were not restored" "a directory is not opened around a key that expires" \
  q restore --at open leased
meanwhile "echo secret >busy/key" restore --at open busy
is "$? $(stat -c %a leased busy | xargs)" "1 700 700" "nor around a file that could not be replaced"
meanwhile "echo secret >late/key" restore --at open late
is "$? $(stat -c %a late)" "1 700" "nor around a file that has appeared during the rollback"
for name in token conf; do
  chmod 700 nested && touch nested/junk && meanwhile "echo secret >nested/sub/$name" restore --at open nested
  is "$? $(stat -c %a nested)" "1 700" "nor around the $name that was written in a subdirectory meanwhile"
done
rm leased/sub/token && q restore --at open leased >/dev/null
is "$? $(stat -c %a leased)" "0 755" "it is opened once that file is gone"

# ---- A draft whose name is taken meanwhile ----

mkdir drafts && cd drafts || exit 1
mkdir -p tree/sub && echo old >tree/sub/file && chown -R 5001 tree && rm -r tree
meanwhile "mkdir tree" undelete tree
is "$? $(grep -c '^0 restored' "$work/said")" "1 1" "a tree that cannot be published does not count as restored"
is_empty "$(find . -name '.undelete-*')" "its draft is removed"
q undelete . &>/dev/null
is_empty "$(find . -name '.undelete-*')" "and does not return from the trash"
mkdir -m 500 locked && touch locked/file && rm -r locked
under=(setpriv --bounding-set=-dac_override) && meanwhile "mkdir locked" undelete locked
has "$(cat "$work/said")" "remains as $PWD/$(echo .undelete-*);" "a draft that cannot be removed is named"

cd / && unmount_store
finish

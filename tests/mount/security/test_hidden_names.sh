#!/usr/bin/env bash
# Goal: the names in a directory are not revealed to users who cannot read it, and no output of quorumfs contains
# unescaped terminal control characters.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store "$allow_other" || exit 1
chmod 755 "$work"

control=$mnt/.quorumfs
esc=$'\e]0;owned\a\e[31m\xc2\x9b31m\x9b31m'
mkdir -m 700 "$mnt/closed"
echo x >"$mnt/closed/secret$esc"
: >"$work/watched"
tail -n +1 -f "$control/events" >"$work/watched" 2>/dev/null &
tail=$!
"$QUORUMFS" watch "$mnt" --count 1 >"$work/watch" &
watch=$!
within 60 grep -q secret "$work/watched"
until [ -s "$work/watch" ]; do "$QUORUMFS" put "$mnt/closed/secret$esc" y >/dev/null; sleep 0.1; done
wait "$watch"
kill "$tail"

if is_over_etcd; then # With etcd stopped, the directory lookup would fail before the put, so provoke another error.
  "$QUORUMFS" put -q -t 18446744073709551615 "$mnt/closed/secret$esc" last
  why="Value too large"
else
  for node in 1 2 3; do set_state "$node" crash; done
  why="Host is down"
fi
fails_with 1 "$why" "a put that cannot be stored reports the cause" "$QUORUMFS" put "$mnt/closed/secret$esc" z
"$QUORUMFS" put "$mnt/closed/secret$esc" z 2>"$work/put"
cp "$control/last-error" "$work/last-error" # Copy it now, because the get may also fail for lack of nodes.
"$QUORUMFS" get "$mnt/closed/none$esc" 2>"$work/get"
"$QUORUMFS" status -v "$mnt" >"$work/status" 2>&1
cp "$control/log" "$work/kept-log"
has "$(cat "$work/last-error")" "closed/secret?" "last-error shows the key to the user who mounted the store"
for said in watched watch put get status last-error kept-log log; do
  if [ -s "$work/$said" ] &&
    ! LC_ALL=C grep -qP '[\x00-\x08\x0b-\x1f\x7f]|\xc2[\x80-\x9f]|(^|[\x00-\x7f])[\x80-\x9f]' "$work/$said"; then
    ok "no control characters in $said"
  else
    not_ok "no control characters in $said" "$(cat -v "$work/$said")"
  fi
done

# A program that exports the mount opens these files with its own rights, on behalf of any user.
lent=$(find "$control/" \( -name keys -o -name at -o -name snapshots \) -prune -o -type f -perm -004 \
  -exec cat {} + 2>"$work/refused")
has "$lent" "since the mount" "the user who mounted the store may read the public status"
is "$(grep -c secret <<<"$lent")" 0 "no file that all may read shows a private name to the user who mounted the store"
is "$(sort "$work/refused")" "cat: $control/public-events: Permission denied
cat: $control/public-rpc: Permission denied" "the public files that act with the opener's rights refuse that user"
is "$(cd "$control" && stat -c %a status status.json rpc events log last-error | xargs)" \
  "600 400 600 400 400 400" "the modes of the privileged files exclude other users"

needs_root "another user sees no name from a private directory" || finish
as_other() { setpriv --reuid 1234 --regid 1234 --clear-groups "$@"; }
# Prints every file below .quorumfs that another user can read.
read_all() {
  local name
  for name in $(ls "$control") nodes/{1,2,3,4,5}/{state,delay,drop}; do
    [ ! -f "$control/$name" ] || as_other timeout 10 cat "$control/$name" 2>/dev/null
  done
}
others=$(read_all; as_other ls -R "$control"/* 2>/dev/null)
has "$others" "since the mount" "another user may read the status"
if [[ $others == *secret* ]]; then
  not_ok "another user sees no name from a private directory" "$others"
else
  ok "another user sees no name from a private directory"
fi
finish

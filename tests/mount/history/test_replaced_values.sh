#!/usr/bin/env bash
# Goal: every way to replace all of a file leaves the old value in the trash, without any snapshot. Other writes, and
# values that are not worth keeping, leave nothing.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store snapshot_interval=1h,overwrite_wait=60s || exit 1
entries() { "$QUORUMFS" undelete --list --json "$1" | jq '.entries | length'; }
# Checks that the last replaced value of the file $1 has the bytes of the file $2.
returns() {
  local at
  at=$("$QUORUMFS" undelete --list --json "$1" | jq -r '.entries[0].at')
  rm -rf "$work/into" && mkdir "$work/into" &&
    "$QUORUMFS" undelete --at "$at" --into "$work/into" "$1" >/dev/null && cmp "$work/into/${1##*/}" "$2"
}

by_redirection() { echo oops >"$1"; }
by_empty_redirection() { : >"$1"; }
by_several_writes() { head -c 3000000 /dev/zero >"$1"; }
by_open_for_reading_too() { python3 -c 'import sys; open(sys.argv[1], "w+").write("oops")' "$1"; }
by_truncate() { python3 -c 'import os, sys; os.truncate(sys.argv[1], 0)' "$1"; }
by_ftruncate() { python3 -c 'import sys; f = open(sys.argv[1], "r+"); f.truncate(0); f.write("oops")' "$1"; }
by_put() { "$QUORUMFS" put -q "$1" oops; }
by_large_put() { head -c 3000000 /dev/zero | "$QUORUMFS" put -q "$1" -; }
by_put_while_open() { by_put "$1" 3<"$1"; }
ways=$(compgen -A function by_)
for size in 5 300000; do
  random_bytes $size >"$work/$size"
  for way in $ways; do
    cp "$work/$size" "$mnt/$way-$size" && $way "$mnt/$way-$size" && sync "$mnt/$way-$size"
    is "$(entries "$mnt/$way-$size")" 1 "replacing $size bytes $way leaves one entry"
  done
done
within 60 is_durable && "$QUORUMFS" gc "$mnt" >/dev/null
kill_daemon
mount_store snapshot_interval=1h,overwrite_wait=60s || exit 1
for size in 5 300000; do
  for way in $ways; do
    passes "$size bytes that were replaced $way return after gc and kill -9" returns "$mnt/$way-$size" "$work/$size"
  done
done

mkdir "$mnt/links" && cp "$work/300000" "$mnt/linked" && ln "$mnt/linked" "$mnt/links/other"
for way in $ways; do
  cat "$work/300000" 1<>"$mnt/links/$way" && ln "$mnt/links/$way" "$mnt/$way" && $way "$mnt/$way" && sync "$mnt/$way"
  passes "a hard-linked file that was replaced $way returns under its other name" \
    returns "$mnt/links/$way" "$work/300000"
done
echo oops >"$mnt/linked" && mv "$mnt/linked" "$mnt/renamed" && rm "$mnt/links/other" && echo later >"$mnt/renamed"
is "$(entries "$mnt/renamed") $(entries "$mnt/links/other")" "2 2" \
  "a deleted hard link has only the values from before its deletion"
"$QUORUMFS" undelete "$mnt/links" >/dev/null
is "$(cat "$mnt/links/other")" oops "it returns as it was at its deletion"
oldest=$("$QUORUMFS" log --json "$mnt/renamed" | jq -r '.versions[] | select(.size == 300000).at')
if is_over_etcd; then
  passes "get prints a value that log lists for a renamed hard link" \
    cmp <("$QUORUMFS" get --at "$oldest" "$mnt/renamed") "$work/300000"
else
  "$QUORUMFS" restore --at "$oldest" "$mnt/renamed" >/dev/null
  passes "restore puts back a value that log lists for a renamed hard link" cmp "$mnt/renamed" "$work/300000"
  rmdir "$mnt"/.quorumfs/snapshots/before-restore-*
fi

echo one >"$mnt/edited" && echo two >>"$mnt/edited" && echo 1 1<>"$mnt/edited" && truncate -s 2 "$mnt/edited"
is "$(entries "$mnt/edited")" 0 "appends, writes in place and a partial truncation keep nothing"
touch "$mnt/empty" && echo value >"$mnt/empty"
is "$(entries "$mnt/empty")" 0 "an empty value is not kept"
{ printf sa && printf me; } >"$mnt/same" && printf same >"$mnt/same" && "$QUORUMFS" put -q "$mnt/same" same
is "$(entries "$mnt/same")" 0 "an identical value is not kept"
# XXH3 multiplies two words, of which the first becomes 0 if it equals the start of its secret.
collide() { printf '\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%s0123456789abcdef' "$1"; }
collide AAAAAAAA >"$mnt/forged" && collide BBBBBBBB >"$mnt/forged"
passes "a different value with the same digest is kept" returns "$mnt/forged" <(collide AAAAAAAA)
# In a long input, it adds each word to a sum, and the product of the word's halves vanishes in the same way.
collide_large() {
  python3 -c 'import sys
value, high = bytearray(2 << 20), int(sys.argv[1])
value[0:8] = bytes.fromhex("b8fe6c39") + high.to_bytes(4, "little")
value[64:72] = bytes.fromhex("7c01812c") + (3 - high).to_bytes(4, "little")
sys.stdout.buffer.write(value)' "$1"
}
for n in 1 2; do
  collide_large $n | "$QUORUMFS" put -q "$mnt/forged-large" - || exit 1
  digests[n]=$(getfattr --absolute-names --only-values -n user.quorumfs.digest "$mnt/forged-large")
done
is "${digests[1]}" "${digests[2]}" "two large values have the same digest"
passes "the first is kept too" returns "$mnt/forged-large" <(collide_large 1)
for value in first good bad; do { echo $value && cat "$work/300000"; } >"$work/$value"; done
put_all() { for value in "${@:2}"; do "$QUORUMFS" put -q "$mnt/$1" - <"$work/$value" || return; done; } # KEY VALUE...
previous_is() { cmp <("$QUORUMFS" get --at previous "$mnt/$1") "$work/$2"; }                            # KEY VALUE
put_all repeated first first first first first good good bad || exit 1
passes "repeated puts of a large value do not keep the next value out of the trash" previous_is repeated good
put_all repeated-last good bad bad || exit 1
passes "nor does a repeat count as the previous version" previous_is repeated-last good
"$QUORUMFS" put -q --ttl 1h "$mnt/lease" first && "$QUORUMFS" put -q "$mnt/lease" second
is "$(entries "$mnt/lease")" 0 "a value that had a deadline is not kept"

"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
is "$(entries "$mnt/by_put-5") $(status_number trash_bytes)" "0 0" "gc --history discards replaced values"
"$QUORUMFS" config "$mnt" history=0 >/dev/null 2>&1
echo oops >"$mnt/same"
is "$(entries "$mnt/same")" 0 "history=0 keeps nothing"
unmount_store
finish

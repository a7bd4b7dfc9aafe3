#!/usr/bin/env bash
# Goal: with explicit timestamps on put and delete, the newest version wins on every replica, in any order of arrival.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
k=$mnt/k

is "$("$QUORUMFS" put "$k" new --timestamp 9)" applied "put"
is "$("$QUORUMFS" put "$k" old --timestamp 5)" "superseded by 9" "an older put is superseded"
passes "and that is a success" "$QUORUMFS" put "$k" old --timestamp 5
is "$(cat "$k")" new "the value is unchanged"
is "$("$QUORUMFS" delete "$k" --timestamp 8)" "superseded by 9" "an older delete is superseded"
is "$("$QUORUMFS" put --json "$k" old --timestamp 5)" '{"outcome": "superseded", "timestamp": "9"}' "put tells that as JSON"
is "$("$QUORUMFS" delete --json "$k" --timestamp 8)" '{"outcome": "superseded", "timestamp": "9"}' "so does delete"
is "$("$QUORUMFS" put --json "$mnt/json" x --timestamp 4)" '{"outcome": "applied", "timestamp": "4"}' "and what was applied"
is "$("$QUORUMFS" delete "$k" --timestamp 10)" applied "a newer delete is not"
fails_with 1 "No such file" "and cat sees it at once" cat "$k"
is "$("$QUORUMFS" put "$k" late --timestamp 9)" "superseded by 10" "a delete is remembered against older puts"
fails_with 1 "No such file" "the deleted key stays away" cat "$k"
is "$("$QUORUMFS" delete "$mnt/never" --timestamp 3)" applied "deleting an absent key succeeds"
is "$("$QUORUMFS" put "$mnt/never" x --timestamp 2)" "superseded by 3" "and is remembered"
is "$("$QUORUMFS" delete "$mnt/no/such/key" --timestamp 3)" applied "a delete below missing directories succeeds"
passes "it creates no directory" test ! -e "$mnt/no"
is "$("$QUORUMFS" put "$mnt/no/such/key" x --timestamp 2)" "superseded by 3" "it supersedes an older put"

first=$("$QUORUMFS" put "$mnt/tie" aaa --timestamp 7)
second=$("$QUORUMFS" put "$mnt/tie" bbb --timestamp 7)
third=$("$QUORUMFS" put "$mnt/tie" aaa --timestamp 7)
within 60 is_settled
has "$first $second $third" applied "ties are decided"
if has_nodes "a tie on every replica"; then
  is "$(for i in 1 2 3 4 5; do sql "$i" "select hex(data) from record where name = 'tie'"; done | sort | uniq -c | awk '{ print $1 }')" \
    3 "every replica has the same winner of a tie"
fi
is "$("$QUORUMFS" get "$mnt/tie")" "$(cat "$mnt/tie")" "which get and cat agree on"
# Two values with the same timestamp have the same winner in either order, whether they are sent in one write or in pieces.
put_filled() { head -c "$3" /dev/zero | tr '\0' "$2" | "$QUORUMFS" put "$mnt/$1" - --timestamp 7 >/dev/null; }
wins_both_ways() { # SIZE
  local one other
  for one in a b; do
    for other in y z; do
      put_filled "$1-$one$other" "$one" "$1" && put_filled "$1-$one$other" "$other" "$1" || return 1
      put_filled "$1-$other$one" "$other" "$1" && put_filled "$1-$other$one" "$one" "$1" || return 1
      cmp "$mnt/$1-$one$other" "$mnt/$1-$other$one" || return 1
    done
  done
}
for size in 3 1500000; do
  passes "two values of $size bytes and one timestamp: the same one wins in either order" wins_both_ways "$size"
done
is "$("$QUORUMFS" delete "$mnt/tie" --timestamp 7)" applied "a tombstone wins a tie"
is "$("$QUORUMFS" put "$mnt/tie" zzz --timestamp 7)" "superseded by 7" "against any value"

"$QUORUMFS" put "$mnt/far" x --timestamp 18000000000000000000 >/dev/null
echo plain >"$mnt/far"
is "$(cat "$mnt/far")" plain "a plain write goes above a far-future timestamp"
echo other >"$mnt/near"
near=$(getfattr --only-values --absolute-names -n user.quorumfs.timestamp "$mnt/near")
passes "which does not drag the clock along" test "$near" -gt 0 -a "$near" -lt 9000000000000000000
is "$("$QUORUMFS" put "$mnt/end" x --timestamp 18446744073709551615)" applied "the greatest timestamp"
fails_with 1 "Value too large" "nothing is above it" bash -c "echo y > '$mnt/end'"
fails_with 1 "Value too large" "nor is an empty value" bash -c ": > '$mnt/end'"
is "$(cat "$mnt/end")" x "the value stays"
passes "but rm ties and wins" rm "$mnt/end"
fails_with 1 "Value too large" "nor above its tombstone" bash -c "echo y > '$mnt/end'"
"$QUORUMFS" gc "$mnt" >/dev/null
passes "which gc takes away" bash -c "echo y > '$mnt/end'"
is "$("$QUORUMFS" put "$mnt/zero" x --timestamp 0)" applied "timestamp 0"
is "$("$QUORUMFS" put "$mnt/zero" y --timestamp 1)" applied "is below 1"
is "$("$QUORUMFS" put "$mnt/sign" a --timestamp 9223372036854775808)" applied "timestamps are unsigned"
is "$("$QUORUMFS" put "$mnt/sign" b --timestamp 1)" "superseded by 9223372036854775808" "in their order too"

# A deleted key stays deleted, whatever happens to its directory afterwards.
n=0
for between in 'rmdir d/s' 'mv d/s e' 'mv d e' 'rmdir d/s; echo x >d/s; rm d/s' 'rm -r d; ln -s x d; mv d e' 'mkdir e; mv -T e d/s' \
  'rm -r d; mkdir -p e/s; mv e d' 'mv d e; mkdir d f; mv f d/s'; do
  dir=$mnt/between$((n += 1))
  "$QUORUMFS" put -q "$dir/d/s/k" x --timestamp 10 && "$QUORUMFS" delete -q "$dir/d/s/k" --timestamp 100
  (cd "$dir" && eval "$between")
  has "$("$QUORUMFS" put "$dir/d/s/k" y --timestamp 50)" superseded "an older put after: $between"
  is "$("$QUORUMFS" put "$dir/d/s/k" z)" applied "and one of now"
done

fails_with 1 "File name too long" "a put of a name of 256 bytes" "$QUORUMFS" put "$mnt/p/$(printf %0256d 0)" v
passes "makes no parents" test ! -e "$mnt/p"
is "$("$QUORUMFS" put "$mnt/p/q/r" deep)" applied "put makes missing parents"
is "$(cat "$mnt/p/q/r")" deep "which ls and cat see at once"
ls "$mnt/n1" >/dev/null 2>&1
"$QUORUMFS" put "$mnt/n1/n2" v >/dev/null
is "$(ls "$mnt/n1")" n2 "also when the kernel knew them absent"
exec 7<"$mnt/p/q/r"
"$QUORUMFS" put "$mnt/p/q/r" newer >/dev/null
is "$(cat "$mnt/p/q/r")" newer "a put is seen by readers at once"
exec 7<&-
is "$(printf 'a\nb\n' | "$QUORUMFS" put "$mnt/in" -)" applied "put from standard input"
is "$(cat "$mnt/in")" $'a\nb' "byte for byte"
is "$(head -c 5000000 /dev/zero | tr '\0' z | "$QUORUMFS" put "$mnt/large" -)" applied "put of 5 MB"
is "$("$QUORUMFS" get "$mnt/large" | md5sum)" "$(head -c 5000000 /dev/zero | tr '\0' z | md5sum)" "and back"
is "$("$QUORUMFS" put "$mnt/nothing" '')" applied "put of an empty value"
is "$(stat -c %s "$mnt/nothing")" 0 "is empty"
is "$("$QUORUMFS" put -- "$mnt/dash" -x)" applied "put of a value that begins with '-'"
is "$("$QUORUMFS" put "$mnt/name with % and "$'\n' v)" applied "put of any name"
is "$(cat "$mnt/name with % and "$'\n')" v "and back"
(cd "$mnt/p/q" && "$QUORUMFS" put ../s "from below" >/dev/null)
is "$("$QUORUMFS" get "$mnt/p/s")" "from below" "relative paths with .."
"$QUORUMFS" get "$mnt/absent" 2>/dev/null
is "$?" 1 "get of an absent key exits 1"
fails_with 2 "Is a directory" "get of a directory exits 2" "$QUORUMFS" get "$mnt/p"
fails_with 1 "Is a directory" "put onto a directory" "$QUORUMFS" put "$mnt/p" x
fails_with 1 "Not a directory" "put below a value" "$QUORUMFS" put "$mnt/in/x" x
fails_with 1 "mountpoint" "put onto the mountpoint" "$QUORUMFS" put "$mnt" x
fails_with 1 "reserved" "put into .quorumfs" "$QUORUMFS" put "$mnt/.quorumfs/x" x
fails_with 1 "File name too long" "put of a long name" "$QUORUMFS" put "$mnt/$(printf 'n%.0s' $(seq 256))" x
finish

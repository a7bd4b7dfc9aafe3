#!/usr/bin/env bash
# Goal: with explicit timestamps on put and delete, the newest version wins on every replica, in any order of arrival.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
k=$mnt/k

is "$("$QUORUMFS" put "$k" new --timestamp 9)" applied "a put with an explicit timestamp is applied"
is "$("$QUORUMFS" put "$k" old --timestamp 5)" "superseded by 9" "an older put is superseded"
passes "a superseded put exits with status 0" "$QUORUMFS" put "$k" old --timestamp 5
is "$(cat "$k")" new "a superseded put leaves the value unchanged"
is "$("$QUORUMFS" delete "$k" --timestamp 8)" "superseded by 9" "an older delete is superseded"
is "$("$QUORUMFS" put --json "$k" old --timestamp 5)" '{"command":"put","outcome":"superseded","timestamp":"9"}' \
  "put --json reports that the put was superseded"
is "$("$QUORUMFS" delete --json "$k" --timestamp 8)" '{"command":"delete","outcome":"superseded","timestamp":"9"}' \
  "delete --json reports that the delete was superseded"
is "$("$QUORUMFS" put --json "$mnt/json" x --timestamp 4)" '{"command":"put","outcome":"applied","timestamp":"4"}' \
  "put --json reports that the put was applied"
is "$("$QUORUMFS" delete "$k" --timestamp 10)" applied "a newer delete is applied"
fails_with 1 "No such file" "cat sees the delete immediately" cat "$k"
is "$("$QUORUMFS" put "$k" late --timestamp 9)" "superseded by 10" \
  "a delete supersedes a later put with an older timestamp"
fails_with 1 "No such file" "the key stays deleted after the superseded put" cat "$k"
is "$("$QUORUMFS" delete "$mnt/never" --timestamp 3)" applied "deleting an absent key succeeds"
is "$("$QUORUMFS" put "$mnt/never" x --timestamp 2)" "superseded by 3" \
  "the delete of an absent key supersedes an older put"
is "$("$QUORUMFS" delete "$mnt/no/such/key" --timestamp 3)" applied "a delete below missing directories succeeds"
passes "a delete below missing directories creates no directory" test ! -e "$mnt/no"
fails_with 1 "use a higher timestamp" "it does not count as a deletion of their names" \
  "$QUORUMFS" put "$mnt/no" x --timestamp 0
is "$("$QUORUMFS" put "$mnt/no/such/key" x --timestamp 2)" "superseded by 3" \
  "a delete below missing directories supersedes an older put"

first=$("$QUORUMFS" put "$mnt/tie" aaa --timestamp 7)
second=$("$QUORUMFS" put "$mnt/tie" bbb --timestamp 7)
third=$("$QUORUMFS" put "$mnt/tie" aaa --timestamp 7)
within 60 is_durable
has "$first $second $third" applied "one of several puts with the same timestamp is applied"
if has_nodes "every replica has the same winner of a tie"; then
  is "$(for i in 1 2 3 4 5; do sql "$i" "select hex(data) from record where name = 'tie'"; done | sort | uniq -c |
    awk '{ print $1 }')" 3 "every replica has the same winner of a tie"
fi
is "$("$QUORUMFS" get "$mnt/tie")" "$(cat "$mnt/tie")" "get and cat return the same winner of a tie"
# Two values with the same timestamp have the same winner in either order, whether they are sent in one write or in
# pieces.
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
  passes "of two values of $size bytes with equal timestamps, the same one wins in either order" wins_both_ways "$size"
done
is "$("$QUORUMFS" delete "$mnt/tie" --timestamp 7)" applied "a delete wins over a value with the same timestamp"
is "$("$QUORUMFS" put "$mnt/tie" zzz --timestamp 7)" "superseded by 7" \
  "a put with the same timestamp as a delete is superseded"

"$QUORUMFS" put "$mnt/far" x --timestamp 18000000000000000000 >/dev/null
echo plain >"$mnt/far"
is "$(cat "$mnt/far")" plain "an ordinary write supersedes a value with a far-future timestamp"
echo other >"$mnt/near"
near=$(getfattr --only-values --absolute-names -n user.quorumfs.timestamp "$mnt/near")
passes "a far-future timestamp does not affect the timestamps of other keys" \
  test "$near" -gt 0 -a "$near" -lt 9000000000000000000
is "$("$QUORUMFS" put "$mnt/end" x --timestamp 18446744073709551615)" applied \
  "a put with the maximum timestamp is applied"
fails_with 1 "Value too large" "a write to a key with the maximum timestamp fails with EOVERFLOW" \
  bash -c "echo y > '$mnt/end'"
fails_with 1 "Value too large" "truncating a key with the maximum timestamp fails with EOVERFLOW" \
  bash -c ": > '$mnt/end'"
is "$(cat "$mnt/end")" x "the failed writes leave the value unchanged"
passes "rm removes a key with the maximum timestamp" rm "$mnt/end"
fails_with 1 "Value too large" "a write over a tombstone with the maximum timestamp fails with EOVERFLOW" \
  bash -c "echo y > '$mnt/end'"
"$QUORUMFS" gc "$mnt" >/dev/null
passes "the key can be written again after gc has purged that tombstone" bash -c "echo y > '$mnt/end'"
is "$("$QUORUMFS" put "$mnt/zero" x --timestamp 0)" applied "a put with timestamp 0 is applied"
is "$("$QUORUMFS" put "$mnt/zero" y --timestamp 1)" applied "timestamp 1 supersedes timestamp 0"
is "$("$QUORUMFS" put "$mnt/sign" a --timestamp 9223372036854775808)" applied "a put with timestamp 2^63 is applied"
is "$("$QUORUMFS" put "$mnt/sign" b --timestamp 1)" "superseded by 9223372036854775808" \
  "timestamps are compared as unsigned numbers"

# A deleted key stays deleted, whatever happens to its directory afterwards.
n=0
for between in 'rmdir d/s' 'mv d/s e' 'mv d e' 'rmdir d/s; echo x >d/s; rm d/s' 'rm -r d; ln -s x d; mv d e' \
  'mkdir e; mv -T e d/s' 'rm -r d; mkdir -p e/s; mv e d' 'mv d e; mkdir d f; mv f d/s'; do
  dir=$mnt/between$((n += 1))
  "$QUORUMFS" put -q "$dir/d/s/k" x --timestamp 10 && "$QUORUMFS" delete -q "$dir/d/s/k" --timestamp 100
  (cd "$dir" && eval "$between")
  if [[ $between == 'rmdir d/s' ]]; then
    is "$("$QUORUMFS" put "$dir/d/s/k" y --timestamp 50)" "superseded by 100" \
      "a delete still supersedes an older put after: $between"
  else
    fails_with 1 "may have been deleted since" "an older put is refused after: $between" \
      "$QUORUMFS" put "$dir/d/s/k" y --timestamp 50
  fi
  passes "the key stays deleted after: $between" test ! -e "$dir/d/s/k"
  is "$("$QUORUMFS" put "$dir/d/s/k" z)" applied "a put with the current time is applied after: $between"
done

# A directory's name becomes a key. The timestamps are ahead of the clock, so that they can delete a directory.
t=1700000000000000000
mkdir -p "$mnt/reused/a/b"
"$QUORUMFS" delete -q "$mnt/reused/a/b/missing/k" --timestamp "${t}5"
for name in /a/b /a ''; do "$QUORUMFS" delete -q "$mnt/reused$name" --timestamp "${t}1"; done
fails_with 1 "deleted with the higher timestamp ${t}5" "a key is refused if it would hide a later deletion below it" \
  "$QUORUMFS" put "$mnt/reused" x --timestamp "${t}2"
is "$(head -c 5000000 /dev/zero | "$QUORUMFS" put "$mnt/reused" - --timestamp "${t}5")" applied \
  "a key can take the name of a directory if no deletion below it is later"
passes "that key has its large value" cmp "$mnt/reused" <(head -c 5000000 /dev/zero)

fails_with 1 "File name too long" "put refuses a name of 256 bytes below a missing directory" \
  "$QUORUMFS" put "$mnt/p/$(printf %0256d 0)" v
passes "the refused put creates no parent directory" test ! -e "$mnt/p"
is "$("$QUORUMFS" put "$mnt/p/q/r" deep)" applied "put creates missing parent directories"
is "$(cat "$mnt/p/q/r")" deep "cat immediately finds a key below the new directories"
ls "$mnt/n1" >/dev/null 2>&1
"$QUORUMFS" put "$mnt/n1/n2" v >/dev/null
is "$(ls "$mnt/n1")" n2 "ls finds a directory that put created, even if the kernel had cached it as absent"
exec 7<"$mnt/p/q/r"
"$QUORUMFS" put "$mnt/p/q/r" newer >/dev/null
is "$(cat "$mnt/p/q/r")" newer "a put is seen by readers at once"
exec 7<&-
is "$(printf 'a\nb\n' | "$QUORUMFS" put "$mnt/in" -)" applied "put reads the value from standard input"
is "$(cat "$mnt/in")" $'a\nb' "the value from standard input is stored unchanged"
is "$(head -c 5000000 /dev/zero | tr '\0' z | "$QUORUMFS" put "$mnt/large" -)" applied "put stores a value of 5 MB"
is "$("$QUORUMFS" get "$mnt/large" | md5sum)" "$(head -c 5000000 /dev/zero | tr '\0' z | md5sum)" \
  "get returns the value of 5 MB unchanged"
is "$("$QUORUMFS" put "$mnt/nothing" '')" applied "put accepts an empty value"
is "$(stat -c %s "$mnt/nothing")" 0 "an empty value is a file of size 0"
is "$("$QUORUMFS" put -- "$mnt/dash" -x)" applied "put accepts a value that begins with '-'"
is "$("$QUORUMFS" put "$mnt/name with % and "$'\n' v)" applied \
  "put accepts a name with spaces, a percent sign and a newline"
is "$(cat "$mnt/name with % and "$'\n')" v "cat reads the key with special characters in its name"
(cd "$mnt/p/q" && "$QUORUMFS" put ../s "from below" >/dev/null)
is "$("$QUORUMFS" get "$mnt/p/s")" "from below" "put resolves a relative path that contains .."
"$QUORUMFS" get "$mnt/absent" 2>/dev/null
is "$?" 1 "get of an absent key exits 1"
fails_with 2 "Is a directory" "get of a directory exits 2" "$QUORUMFS" get "$mnt/p"
fails_with 1 "Is a directory" "put refuses to replace a directory" "$QUORUMFS" put "$mnt/p" x
fails_with 1 "Not a directory" "put refuses a path below a regular file" "$QUORUMFS" put "$mnt/in/x" x
fails_with 1 "is the mount point, not a key" "put refuses the mount point as a key" "$QUORUMFS" put "$mnt" x
fails_with 1 "reserved" "put refuses a path in .quorumfs" "$QUORUMFS" put "$mnt/.quorumfs/x" x
fails_with 1 "File name too long" "put refuses a name of 256 bytes" \
  "$QUORUMFS" put "$mnt/$(printf 'n%.0s' $(seq 256))" x

save() { echo "$2" >"$mnt/temporary" && mv "$mnt/temporary" "$mnt/$1"; } # NAME VALUE
"$QUORUMFS" put -q "$mnt/far" old --timestamp 18446744073709551000
save far new && save near value
is "$(cat "$mnt/far") $("$QUORUMFS" put "$mnt/near" later --timestamp 18000000000000000000)" "new applied" \
  "a future timestamp does not spread through a temporary name"

# distinct FILE...: succeeds if these files of the mount have different timestamps.
distinct() {
  [ "$("$QUORUMFS" get -jr "$mnt/moved" | jq -r 'select(.key | IN($ARGS.positional[])).timestamp' --args "$@" |
    sort -u | wc -l)" = $# ]
}
mkdir "$mnt/moved" && cd "$mnt/moved" && echo 1 >a && echo 2 >b && echo 3 >c && ln c other-name || exit 1
python3 -c 'import ctypes; exit(ctypes.CDLL(None).renameat2(-100, b"a", -100, b"b", 2))' || exit 1
passes "two exchanged files get different timestamps" distinct a b
mv a c
passes "so do a moved file and the hard-linked file that it replaces" distinct c other-name
cd /
finish

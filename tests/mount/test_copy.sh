#!/usr/bin/env bash
# Goal: `quorumfs copy` copies everything in a store, lets the newer version win, and can be killed and run again.
# COPY_ROUNDS=500 runs more rounds of random changes, and SEED=N reproduces them.
. "$(dirname "$0")/../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd && start_s3 || exit 1
export TMPDIR=$work/tmp
mkdir "$TMPDIR"
chmod 755 "$work"
a=$work/a b=$work/b c=$work/c

options_of() { echo "store=$1.store,nodes=3,timeout=60000"; }
up() { # MOUNTPOINT [OPTIONS]
  mkdir -p "$1"
  mnt=$1 store=$1.store mount_store "$(options_of "$1")${2:+,$2}" || exit 1
}
down() { "$QUORUMFS" umount "$1" >/dev/null; }
copy() { "$QUORUMFS" copy "$@" 2>&1; }
trees() { python3 "$top/tests/mount/copy_trees.py" "$@" 2>&1; }
old_put() { # PATH: puts a value with an old timestamp, and prints the file's content afterwards.
  mkdir -p "${1%/*}" && "$QUORUMFS" put -q --timestamp 5 "$1" old 2>/dev/null
  cat "$1" 2>/dev/null
}
has_tombstones() { # MOUNTPOINT
  is "$(old_put "$1/wide/399")" "" "a deleted file stays deleted for an older put"
  is "$(old_put "$1/removed/sub/file")" "" "so it does below deleted directories"
  is "$(old_put "$1/never/made/file")" "" "and below directories that never were there"
  is "$(old_put "$1/moved/sub/file")" "" "and below a directory that was moved away"
  is "$(old_put "$1/replaced/file")" "" "and in a directory that was replaced"
  is "$(old_put "$1/removed/sub/other")" old "a name that was never deleted takes that put"
}

# ---- every kind of file and attribute ----
up "$a"
is "$(trees fill "$a")" "" "the source has one of everything"
mkdir -p "$a"/{removed,moved}/sub "$a/replaced"
touch "$a"/{removed/sub,moved/sub,replaced}/file
rm -r "$a/removed" "$a/replaced/file"
mv -T "$a/moved" "$a/replaced"
"$QUORUMFS" delete -q "$a/never/made/file"
"$QUORUMFS" put -q --timestamp 18446744073709551615 "$a/last" value
up "$b" size=20M
ls -l "$b" "$b/size-1" >/dev/null 2>&1 # Make the kernel cache that the target is empty.
has "$(copy "$a" "$b")" " 0 unchanged, 0 newer at the target, 0 failed" "a mount is copied to a mount"
is "$(trees compare "$a" "$b")" "" "bytes, holes, links, attributes and timestamps are the same"
has "$(cat "$b/.quorumfs/events")" " wide/599" "watchers of the target are told the paths"
is "$(copy --json "$a" "$b" | sed 's/"unchanged": [1-9][0-9]*/N/')" \
  '{"command": "copy", "copied": 0, "deleted": 0, N, "superseded": 0, "failed": 0, "bytes": 0}' "a second run sends nothing"
has "/$(copy "$b" "$a")" "/0 copied (0 bytes), 0 deletions" "nor does the way back"
# Retry, because such a short copy can finish before the command first shows its progress.
shows_progress() { shown=$(script -qec "'$QUORUMFS' copy '$a' '$b'" /dev/null </dev/null) && [[ $shown == *$'\rcopy: '* ]]; }
within 60 shows_progress
has "$shown" $'\rcopy: 0 copied' "a terminal shows the progress"
passes "a scrub finds nothing wrong with the copy" "$QUORUMFS" scrub "$b"

# ---- stores that are not mounted ----
there_and_back() { # OPTIONS: the mount options of a new intermediate store
  is "$(copy -q "$b.store" "$1")" "" "a store's directory is copied to options"
  has "/$(copy "$b.store" "$1")" "/0 copied (0 bytes), 0 deletions" "a second run sends nothing"
  is "$(copy -q "$1" "$(options_of "$c")")" "" "and on to a third store"
  up "$c"
  is "$(trees compare "$a" "$c")" "" "which is the same as the first"
  has_tombstones "$c"
  down "$c"
  rm -r "$c.store"
}
down "$b"
remembered=$(cat "$b.store/options")
there_and_back "$(options_of "$work/middle")"
there_and_back "$(etcd_options),prefix=/middle,timeout=60000"
is "$(ls -A "$TMPDIR")" "" "no mount and no directory is left behind"
is "$(cat "$b.store/options")" "$remembered" "the store remembers the options of its last real mount"
up "$b" ro
has "$(copy "$b" "$a")" " 0 failed" "a read-only mount can be the source"
fails_with 1 "Read-only" "but not the target" "$QUORUMFS" copy "$a" "$b"
down "$b"
up "$b"
for file in {"$a","$b"}/{sparse,head,hole,appended}; do
  echo more >>"$file"
  echo patch | dd of="$file" bs=6 seek=20000 conv=notrunc status=none
done
is "$(trees compare "$a" "$b" timestamp mtime_ns ctime_ns blocks)" "" "copied values can be changed like the originals"

# ---- the last writer wins ----
put() { "$QUORUMFS" put -q --timestamp "$@"; }
put 20 "$a/newer" source && put 10 "$b/newer" target
put 10 "$a/older" source && put 20 "$b/older" target
put 10 "$a/tie" source && put 10 "$b/tie" target
put 10 "$b/deleted" target && "$QUORUMFS" delete -q --timestamp 10 "$a/deleted"
put 10 "$a/gone" source && "$QUORUMFS" delete -q --timestamp 20 "$b/gone"
mkdir -p "$a"/{stays,returns/sub,left}
touch "$a"/{stays,returns/sub,left}/{old,new}
echo own >"$b/own"
cat "$b"/{newer,deleted} >/dev/null
copy -q "$a" "$b"
is "$(cat "$b"/{newer,older,own})" sourcetargetown "the newer value stays, and what only the target has"
is "$(ls "$b"/{deleted,gone} 2>/dev/null)" "" "so does the newer deletion"
rm -r "$a/stays" "$b/returns"
mv "$b/left" "$b/right" && mkdir "$b/left"
put 18000000000000000000 "$b/stays/new" value && put 18000000000000000000 "$a/returns/sub/new" value
exec 7<"$b/size-1048576" 8<"$b/size-65537"
before=$(cat "$a"/size-{1048576,65537} | cksum)
echo short >"$a/size-1048576"
ln "$a/size-65537" "$a/another-name"
copy -q "$a" "$b"
is "$(ls "$b/stays")" new "a deleted directory stays for a newer file at the target"
is "$(ls "$b/returns/sub")" new "and returns for a newer file of the source"
is "$(ls "$b/left")" "" "what the target moved away does not come back"
is "$({ cat <&7 && cat <&8; } | cksum)" "$before" "readers at the target finish the version that they opened"
exec 7<&- 8<&-
random_bytes 4M >"$a/slow" && ln -f "$a/slow" "$a/linked-2" && echo later >"$a/linked"
copy -q "$a" "$b"
is "$(stat -c %i "$b/linked-2")" "$(stat -c %i "$b/slow")" "a hard link goes to another file, although its former file changed later"
copy -q "$b" "$a"
copy -q "$a" "$b" # A directory that the reverse copy re-created has a new timestamp.
is "$(trees compare "$a" "$b" atime_ns blocks)" "" "after the way back both are the same"

echo x >"$a/tried" && ln "$a/tried" "$a/tried-link" && echo x >"$a/tried-alone"
for name in tried tried-alone; do "$QUORUMFS" delete -q -t 18000000000000000000 "$b/$name"; done
is "$(copy "$a" "$b" | sed -n 's/: left out: the target has deleted it later//p' | sort | xargs)" \
  "quorumfs: copy: tried quorumfs: copy: tried-alone" "files that the target deleted later are named"

# ---- invalid arguments ----
fails_with 2 "the same store" "a store is not copied to itself" "$QUORUMFS" copy "$a" "$a/."
fails_with 2 "lies in the source" "nor into itself" "$QUORUMFS" copy "$a" "store=$a/inner/store"
fails_with 2 "name the mountpoint" "nor a part of one" "$QUORUMFS" copy "$a/wide" "$b"
fails_with 2 "write store=$c" "a bare mountpoint becomes no store" "$QUORUMFS" copy "$a" "$c"
fails_with 2 "there is none" "the source has to exist" "$QUORUMFS" copy "store=$work/none" "store=$work/new"
fails_with 2 '"code": "usage"' "a wrong option, as JSON" "$QUORUMFS" copy --json "$a" "store=$work/new,colour=blue"
is "$(ls -d "$work"/{none,new} 2>/dev/null)" "" "these have made nothing"
fails_with 2 "on $b" "a mounted store is named by its mountpoint" "$QUORUMFS" copy "$a" "$b.store"
fails_with 1 "target: No space left" "a full target stops the copy" "$QUORUMFS" copy "$a" "$(options_of "$work/small"),size=1M"
random_bytes 9M >"$a/nine"
has "$(copy "$a" "$(s3_options='' etcd_options),prefix=/plain,timeout=60000")" "nine: target: File too large: without chunks=" \
  "a file that etcd does not take is named, with the way out"
fails_with 1 "Protocol error" "the daemon refuses what is no request" sh -c "exec <>'$a/.quorumfs/copy'; echo nonsense >&0; cat"
down "$a" && down "$b" && rm -r "$a.store" "$b.store"
up "$b" faults
if [ "$(id -u)" -eq 0 ]; then
  up "$a" allow_other
  install -m 755 "$QUORUMFS" "$work/quorumfs"
  as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
  fails_with 1 "only root and the user" "another user cannot copy from a mount" "${as_user[@]}" "$work/quorumfs" copy "$a" store=none
  fails_with 1 "only root and the user" "nor to it" "${as_user[@]}" "$work/quorumfs" copy store=none "$a"
else
  up "$a"
  skip "other users" "needs root"
fi

# ---- a copy that is killed ----
delay() { for node in 1 2 3; do echo "$1" >"$b/.quorumfs/nodes/$node/delay"; done; }
has_pieces() { [ "$(store=$b.store sql 1 'select count(*) from chunk')$(store=$b.store sql 2 'select count(*) from chunk')" != 00 ]; }
put 10 "$b/long" former
random_bytes 40M >"$a/long"
echo value >"$a/short"
down "$a"
delay 1000 # This slows the copy to one piece per second.
"$QUORUMFS" copy "$a.store" "$b" >/dev/null 2>&1 &
copier=$!
within 60 has_pieces && within 60 grep -q short "$b/.quorumfs/events"
is $? 0 "a copy is in the middle of a long value"
kill -KILL "$copier"
wait "$copier" 2>/dev/null
delay 0
is "$(head -c 100 "$b/long")" former "after kill -9 the target has the former value"
is "$(copy "$a.store" "$b")" "1 copied (40.0 MiB), 0 deletions, 1 unchanged, 0 newer at the target, 0 failed" "the next run does the rest"
up "$a"
is "$(trees compare "$a" "$b")" "" "and all is there"
rm "$a/long"

# ---- a source that keeps changing ----
follows() { # TARGET [ANOTHER_HOST]: the other host shows its own times for the directories whose changes it has seen.
  local round differs='' seed=$SEED
  for ((round = 0; round < ${COPY_ROUNDS:-2} && ${#differs} == 0; round++)); do
    differs=$(
      trees stir "$a" "$seed.$round"
      { timeout -s KILL "0.0$((10 + round * 7 % 30))" "$QUORUMFS" copy "$a" "$1"; } >/dev/null 2>&1
      copy -q "$a" "$1"
      trees compare "$a" "$1" timestamp atime_ns
      [ $# -eq 1 ] || trees compare "$a" "$2" timestamp atime_ns mtime_ns ctime_ns
    )
  done
  diag "seed $seed, $round rounds"
  is "$differs" "" "the target follows random renames, links and deletions, with killed runs in between"
}
# Move old files to a path at which the target has tombstones, in each way that a directory can get there.
for way in "mv o p" "mkdir p; mv o/q p" "mkdir -p p/q; mv o/q/r p/q" "mkdir -p p/q; mv -T o/q p/q" "mkdir n; mv o/q n; mv n p"; do
  (mkdir -p "$a"/ways/{o,p}/q/r && cd "$a/ways" && echo old >o/q/r/f && echo new >p/q/r/f)
  copy -q "$a" "$b"
  mv "$a"/ways/{p,away}
  copy -q "$a" "$b"
  (cd "$a/ways" && eval "$way")
  is "$(copy -q "$b" "$a" && copy -q "$a" "$b" && cat {"$a","$b"}/ways/p/q/r/f)" $'old\nold' "an old file replaces a copied deletion: $way"
  rm -r "$a/ways"
done
follows "$b"
down "$b"
mount_host one timeout=60000 && mount_host two timeout=60000 || exit 1
echo short >"$a/first" && ln "$a/first" "$a/second" && copy -q "$a" "$work/one"
rm "$a/second" && random_bytes 70000 >"$a/second"
is "$(copy -q "$a" "$work/one" && cmp "$a/second" "$work/two/second" 2>&1)" "" "a long value replaces a hard link in etcd"
echo old >"$a/x" && ln "$a/x" "$a/y" && ln "$a/x" "$a/z" && copy -q "$a" "$work/one" && ls -l "$work/one" >/dev/null
rm "$a/x" && copy -q "$a" "$work/one" && echo new >>"$work/one/y"
is "$(stat -c %h "$work/one/y") $(cat "$work/two/z")" $'2 old\nnew' "a file of which a copy deletes one name lives on under the others"
rm "$a"/[yz] "$work/one"/[yz]
follows "$work/one" "$work/two"
finish

#!/usr/bin/env bash
# Goal: hard links behave as on other filesystems, through any of a file's names. This includes tools that preserve
# links, the quorumfs commands and kill -9. A file that is replaced by a rename stays usable through its open
# descriptors.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
scenario=$top/tests/mount/files/links_scenario.py

# Run the same operations in the mount and on the filesystem of the temporary directory, and compare the results.
mkdir "$work/beside" "$mnt/beside"
(cd "$work/beside" && timeout 200 python3 "$scenario") >"$work/expected" 2>&1
(cd "$mnt/beside" && timeout 200 python3 "$scenario") >"$work/got" 2>&1
passes "the hard link scenario runs to its end on the reference filesystem" grep -q "one page cache" "$work/expected"
is_empty "$(diff "$work/expected" "$work/got")" \
  "the hard link scenario gives the same results as on the filesystem below the store"

names_of() { find "$1" -samefile "$2" -printf '%P\n' | sort | xargs; }
records() { # SQL-CONDITION: prints the matching live records of all replicas.
  local i
  for i in 1 2 3 4 5; do sql "$i" "select dir || '/' || name from record where kind <> 0 and $1"; done | sort -u
}

# Inode numbers are the same in a listing, in stat(2) and after a remount.
mkdir "$mnt/n" "$mnt/n/s"
echo v >"$mnt/n/a"
ln "$mnt/n/a" "$mnt/n/b" && ln "$mnt/n/b" "$mnt/n/s/c"
is "$(names_of "$mnt/n" "$mnt/n/a")" "a b s/c" "find -samefile lists all hard links of a file"
unmount_store
mount_store noatime || exit 1 # An update of atime would create a new version at an unpredictable time.
is "$(find "$mnt/n" -type f -printf '%n %i\n' | sort -u | wc -l)" 1 \
  "hard links share one inode number and link count after a remount"
is "$(ls -i "$mnt/n" | awk '$2 == "a" || $2 == "b" { print $1 }' | sort -u)" "$(stat -c %i "$mnt/n/s/c")" \
  "a listing and stat report the same inode number"
is "$(names_of "$mnt/n" "$mnt/n/s/c")" "a b s/c" "find -samefile lists all hard links after a remount"

# Test `ln -f` and the tools that preserve hard links.
echo other >"$mnt/n/o"
ln -f "$mnt/n/o" "$mnt/n/b"
is "$(cat "$mnt/n/b") $(stat -c %h "$mnt/n/a" "$mnt/n/b" | xargs)" "other 2 2" "ln -f replaces only one hard link"
mkdir "$mnt/t" && for i in 1 2 3; do random_bytes 100000 >"$mnt/t/f$i" && ln "$mnt/t/f$i" "$mnt/t/g$i"; done
ln -s f1 "$mnt/t/l1" && ln -P "$mnt/t/l1" "$mnt/t/l2"
shape() {
  (cd "$1" && find . -type f -printf '%n %p\n' -o -type l -printf '%n %p %l\n' | sort && cat f? | cksum &&
    for i in 1 2 3; do [ "f$i" -ef "g$i" ] && echo same; done)
}
before=$(shape "$mnt/t")
passes "cp -a copies a tree with hard links" cp -a "$mnt/t" "$mnt/t.cp"
is "$(shape "$mnt/t.cp")" "$before" "cp -a preserves hard links"
passes "rsync -aH copies a tree with hard links" rsync -aH "$mnt/t/" "$mnt/t.rsync"
is "$(shape "$mnt/t.rsync")" "$before" "rsync -aH preserves hard links"
passes "tar archives and extracts a tree with hard links" \
  bash -c "tar -C '$mnt/t' -cf '$work/t.tar' . && mkdir '$mnt/t.tar' && tar -C '$mnt/t.tar' -xf '$work/t.tar'"
is "$(shape "$mnt/t.tar")" "$before" "tar preserves hard links"
passes "rsync --link-dest succeeds" rsync -a --link-dest="$mnt/t.cp" "$mnt/t.cp/" "$mnt/t.more"
is "$(stat -c %h "$mnt/t.more/f1")" 4 "rsync --link-dest creates hard links"
passes "rm -rf removes two copies of the tree" rm -rf "$mnt/t.cp" "$mnt/t.tar"
is "$(shape "$mnt/t.rsync")" "$before" "removing two copies of the tree leaves another copy unchanged"
is "$(du -s --apparent-size -B1 "$mnt/t/f1" "$mnt/t/g1" | awk '{ n += $1 } END { print n }')" 100000 \
  "du counts a hard-linked file once"
git init -q "$mnt/g" && (cd "$mnt/g" && echo 1 >f && git add f && git -c user.name=n -c user.email=e commit -qm m)
passes "git clone --local succeeds" git clone -q --local "$mnt/g" "$mnt/g2"
is "$(git -C "$mnt/g2" fsck 2>&1; find "$mnt/g2/.git/objects" -type f -links +1 | wc -l | sed 's/^0$/none/')" \
  "$(find "$mnt/g/.git/objects" -type f | wc -l)" "git clone --local hard-links all objects"

# Test hard links with the quorumfs commands and the views below .quorumfs.
q() { "$QUORUMFS" "$@"; }
exec 7<"$mnt/n/s/c"
is "$(q put "$mnt/n/a" new) $(cat "$mnt/n/s/c") $(cat <&7)" "applied new v" \
  "a put through one hard link is visible through another, and an open descriptor keeps the old value"
is "$(q get "$mnt/n/s/c")" new "get reads the new value through another hard link"
exec 7<&-
ts=$(getfattr --only-values -n user.quorumfs.timestamp "$mnt/n/s/c")
has "$(q put "$mnt/n/a" old --timestamp $((ts - 1)))" "superseded by $ts" \
  "an older put through another hard link is superseded"
has "$(q delete "$mnt/n/a" --timestamp $((ts - 1)))" "superseded by $ts" \
  "an older delete through another hard link is superseded"
is "$(q put "$mnt/n/a" cas --if-timestamp "$ts") $(cat "$mnt/n/s/c")" "applied cas" \
  "compare-and-swap works across hard links"
is "$(q delete "$mnt/n/a") $(cat "$mnt/n/s/c") $(stat -c %h "$mnt/n/s/c")" "applied cas 1" \
  "delete removes only one hard link"
ln "$mnt/n/s/c" "$mnt/n/again"
tail -n 1 "$mnt/.quorumfs/events" >"$work/events"
echo changed >"$mnt/n/again"
tail -n 2 "$mnt/.quorumfs/events" >>"$work/events"
is "$(cut -d ' ' -f 3- "$work/events" | xargs -d '\n' | tr '\t' '>')" "link n/s/c>n/again put n/again put n/s/c" \
  "a write produces an event for each hard link"
mkdir "$mnt/many" && echo one >"$mnt/many/file"
for ((i = 0; i < 150; i++)); do echo "$mnt/many/n$i"; done | xargs -n 1 ln "$mnt/many/file"
before=$(stat -c %s "$mnt/.quorumfs/events")
echo two >>"$mnt/many/file"
is "$(tail -c "+$((before + 1))" "$mnt/.quorumfs/events" | cut -d ' ' -f 3- | sort -u | grep -c '^put many/')" 100 \
  "a write produces events for at most 100 hard links"
rm -r "$mnt/many"
if has_nodes "a hard link in a node's keys directory"; then
  wait_for_tables
  node=$(for i in 1 2 3 4 5; do [ -L "$mnt/.quorumfs/nodes/$i/keys/n/again" ] && echo "$i"; done | head -n 1)
  is "$(readlink "$mnt/.quorumfs/nodes/$node/keys/n/again")" "$(readlink "$mnt/.quorumfs/nodes/$node/keys/n/again" |
    grep -x '/link/[0-9]*')" "a node's keys directory shows a hard link as a symlink to /link/NUMBER"
fi
passes "gc succeeds on a store with hard links" q gc "$mnt"
is "$(cat "$mnt/n/again")" changed "gc keeps a hard-linked file"

# An open file whose last name was removed exists until it is closed, and is gone after a crash.
echo text >"$mnt/n/x" && ln "$mnt/n/x" "$mnt/n/y"
exec 8<>"$mnt/n/x"
rm "$mnt/n/x" "$mnt/n/y"
echo more >&8
is "$(cat "/proc/$$/fd/8")" more "an open file stays usable after its last link is removed"
if has_nodes "an unlinked open file is stored in an orphan record"; then
  passes "an unlinked open file is stored in an orphan record" test -n "$(records "dir = '/orphan'")"
fi
kill_daemon
exec 8>&-
mount_store || exit 1
no_records() { [ -z "$(records "$1")" ]; }
if has_nodes "the orphan record of an unlinked file is removed at the next start"; then
  within 60 no_records "dir = '/orphan'"
  is_empty "$(records "dir = '/orphan'")" "the orphan record of an unlinked file is removed at the next start"
fi

# After kill -9 during link operations, every link count is correct and no file is left without a name.
mkdir "$mnt/k"
links_agree() {
  python3 - "$mnt/k" <<'END'
import collections, os, sys
names = collections.Counter(os.stat(e.path).st_ino for e in os.scandir(sys.argv[1]))
wrong = [e.name for e in os.scandir(sys.argv[1]) if e.stat().st_nlink != names[e.stat().st_ino]]
values = collections.defaultdict(set)
for e in os.scandir(sys.argv[1]):
    values[e.stat().st_ino].add(open(e.path).read())
print(*wrong, *[v for v in values.values() if len(v) > 1])
END
}
wrong=
for round in $(seq "$(scaled "${ROUNDS:-4}")"); do
  (
    cd "$mnt/k" || exit 1
    RANDOM=$((SEED + round))
    for ((i = 0; i < 400; i++)); do
      a=$((RANDOM % 4)) b=$((RANDOM % 4))
      case $((RANDOM % 5)) in
      0) echo "$round $i" >"f$a" ;;
      1) ln "f$a" "f$b" ;;
      2) rm "f$a" ;;
      3) mv -T "f$a" "f$b" ;;
      4) ln -f "f$a" "f$b" ;;
      esac
    done
  ) >/dev/null 2>&1 &
  worker=$!
  sleep "0.$((RANDOM % 5 + 1))"
  kill_daemon
  wait "$worker" 2>/dev/null
  mount_store || exit 1
  wrong+=$(links_agree 2>&1)
done
is "$wrong" "" "link counts and contents are consistent after kills during link operations"
rm -rf "$mnt/k"
is_empty "$(python3 "$top/tests/mount/concurrency/path_races.py" names "$mnt/n" \
  "$(scaled $((${ROUNDS:-4} * 500)))" 2>&1)" \
  "a file that lost one of two hard links can be linked again during concurrent access"
passes "rm -rf removes all trees with hard links" \
  rm -rf "$mnt/n" "$mnt/t" "$mnt/t.rsync" "$mnt/t.more" "$mnt/g" "$mnt/g2" "$mnt/beside"
has_nodes "no hard link record remains after all links are removed" || finish
within 60 no_records "dir = '/link'"
is_empty "$(records "dir = '/link'")" "no hard link record remains after all links are removed"
finish

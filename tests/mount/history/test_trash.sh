#!/usr/bin/env bash
# Goal: `undelete` returns the last bytes of a deleted file, and a tree as it was before `rm -r`, without any snapshot.
# If the trash no longer has a file, the command fails instead of returning an older one.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
request_timeout_ms=30000
mount_store snapshot_interval=1h || exit 1
undelete() { "$QUORUMFS" undelete "$@" >"$work/said"; }
entries() { "$QUORUMFS" undelete --list --json "$1" | jq -c "[.entries[].$2]"; }
names() { (cd "$1" && find . -mindepth 1 -printf '%P\n' | LC_ALL=C sort | xargs); }

# mount_later SECONDS: mounts the store with a clock that is ahead, in place of a pause.
mount_later() {
  printf '%-31d\n' "$1" >"$work/clock"
  QFS_CLOCK=$work/clock LD_PRELOAD=$(dirname "$QUORUMFS")/tests/lib/clockjump.so mount_store snapshot_interval=1h
}

# --- one file ---
for name in f 0 a0 $'\1' $'\xff x'; do
  echo "$name" >"$mnt/$name" && rm "$mnt/$name" && undelete "$mnt/$name"
  is "$(cat "$mnt/$name")" "$name" "the short-lived file $(printf %q "$name") returns"
done
echo x >"$mnt/key" && "$QUORUMFS" delete -q "$mnt/key"
passes "quorumfs delete uses the trash" undelete "$mnt/key"
echo new >"$mnt/g" && mv "$mnt/g" "$mnt/f" && undelete "$mnt/f" --into "$work"
is "$(cat "$work/f")" f "a renamed-over file returns with --into"
fails_with 1 "not in the trash" "the old name of a renamed file has no entry" undelete "$mnt/g"
random_bytes 500000 | tee "$work/open" >"$mnt/open"
exec 3<>"$mnt/open"
rm "$mnt/open" && head -c 300000 /dev/zero >&3
exec 3>&-
within 60 is_durable && "$QUORUMFS" gc "$mnt" >/dev/null
if is_over_etcd; then
  fails_with 1 "changed after the deletion" "a large file that was written after unlink is refused" \
    undelete --at "$(entry_of 1 "$mnt/open")" "$mnt/open"
  "$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
else
  undelete_offered "$mnt/open"
  passes "an open file returns as it was at unlink" cmp "$mnt/open" "$work/open"
fi
for i in 1 2 3 4 5; do echo $i >"$mnt/often" && rm "$mnt/often"; done
is "$(entries "$mnt/often" size)" "[2,2,2]" "a name has at most three entries"
for text in first second; do echo $text >"$mnt/twice" && rm "$mnt/twice"; done
undelete --at "$(entry_of 2 "$mnt/twice")" "$mnt/twice"
is "$(cat "$mnt/twice")" first "--at selects an earlier file of the same name"
fails_with 1 "has no trash entry" "--at refuses an entry that does not exist" undelete --at trash-1-3 "$mnt/twice"
fails_with 2 "only one of" "--all cannot be combined with --at" undelete --all --at 1h "$mnt/twice"

# --- trees ---
make_tree() { mkdir -p "$1"/{sub/deep,empty} && touch "$1"/{a,sub/b,sub/deep/c}; }
tree="a empty sub sub/b sub/deep sub/deep/c"
make_tree "$mnt/t" && mkdir "$mnt/t/old" && touch "$mnt"/t/{lock,empty/lock,old/x} &&
  rm -r "$mnt"/t/{lock,empty/lock,old}
unmount_store
mount_later 11 && rm -r "$mnt/t"
kill_daemon
mount_later 11 || exit 1
undelete_latest "$mnt/t"
is "$(names "$mnt/t")" "$tree" "rm -r is undone after kill -9, without the files that were deleted before a pause"
undelete "$mnt/t" 2>/dev/null
is "$? $(names "$mnt/t")" "1 $tree" "repeating the command restores nothing more"
fails_with 2 "requires --into" "--all does not restore in place" undelete --all "$mnt/t"
mkdir "$work/all" && undelete --all --into "$work/all" "$mnt/t"
is "$(names "$work/all/t")" "empty empty/lock lock old old/x" "--all copies the earlier deletions"
is "$(names "$mnt/t")" "$tree" "and leaves the store alone"
by_glob() { rm -r "${1:?}"/*; }
by_rmdir() { by_glob "$1" && rmdir "$1"; }
by_one_process_each() { find "$1" -depth -exec rm -d {} \;; }
by_loop_over_files() { find "$1" -type f -exec rm {} \;; }
by_loop_of_trees() { for name in "$1"/*; do rm -r "$name"; done; }
by_xargs() { find "$1" -mindepth 1 -maxdepth 1 -print0 | xargs -0 -n 1 -P 4 rm -r; }
by_rm_and_mkdir() { rm -r "$1" && mkdir "$1"; }
by_threads() {
  python3 -c 'import glob, os, shutil, sys, threading
for path in glob.glob(sys.argv[1] + "/*"):
    threading.Thread(target=shutil.rmtree if os.path.isdir(path) else os.unlink, args=[path]).start()' "$1"
}
ways=(by_{loop_over_files,glob,rmdir,one_process_each,loop_of_trees,xargs,rm_and_mkdir,threads})
for way in "${ways[@]}"; do make_tree "$mnt/$way"; done
sleep 2 # The deletions of several processes count as one removal only if the files are older than the pauses.
for way in "${ways[@]}"; do
  $way "$mnt/$way" && undelete_most "$mnt/$way"
  is "$? $(names "$mnt/$way")" "0 $tree" "a removal $way is undone"
done
make_tree "$mnt/old" && rm -r "$mnt/old/sub" && mv "$mnt/old" "$mnt/new" && undelete "$mnt/new/sub/deep/c"
is "$(names "$mnt/new/sub")" "deep deep/c" "one file returns with its directories, below a renamed parent"
undelete_choosing 'map(select(.names == ["new/sub/b"]))[0]' "$mnt"
is "$(names "$mnt/new")" "$tree" "undelete of the mount point completes the last removal"

# --- directories that were created again ---
for path in wide wide/sub wide/sub/deep/c; do
  make_tree "$mnt/wide" && chmod 700 "$mnt/wide" && rm -r "$mnt/wide" && mkdir -m 755 "$mnt/wide" "$mnt/wide/sub"
  undelete "$mnt/$path" 2>"$work/errors"
  is "$? $(names "$mnt/wide")" "1 sub" "undelete of $path restores nothing below a directory that grants more"
  has "$(cat "$work/errors")" --into "the error names --into"
  chmod 700 "$mnt/wide" && chmod --reference="$mnt/t/sub" "$mnt/wide/sub"
  passes "it succeeds once the directory is as private as before" undelete "$mnt/$path"
  "$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
done
make_tree "$mnt/first" && rm -r "$mnt/first" && mkdir "$mnt/first" && mv "$mnt/first" "$mnt/second"
is "$(entries "$mnt/second" path)" "[]" "a new directory does not take the entries of the old one along"
fails_with 1 "nothing is missing" "nor does it report them as lost" undelete "$mnt/second"
undelete_offered "$mnt/first"
is "$(names "$mnt/first")" "$tree" "they return at the old path"
chmod 711 "$mnt/first" && { is_over_etcd || mkdir "$mnt/.quorumfs/snapshots/private"; }
rm "$mnt/first/a" && chmod 755 "$mnt/first"
passes "chmod does not keep files out of a directory that everyone could search" undelete "$mnt/first/a"
if ! is_over_etcd; then
  rm "$mnt/first/a"
  passes "nor does it with --at" undelete --at private "$mnt/first"
  rmdir "$mnt/.quorumfs/snapshots/private"
fi

# --- a name that is used again ---
mkdir -p "$mnt/again/d" && touch "$mnt/again/d/a" && rm -r "$mnt/again/d" && mkdir "$mnt/again/d" &&
  touch "$mnt/again/d/b"
rm -r "$mnt/again/d" && undelete_choosing 'map(select(.names[0] == "a"))[0]' "$mnt/again/d"
is "$(names "$mnt/again")" "d d/a" "the files of two directories of one name are not mixed"
mkdir -p "$mnt/taken/d" && touch "$mnt/taken/"{c,d/a} && rm -r "$mnt/taken/"* && touch "$mnt/taken/d"
fails_with 1 "taken/d: Not a directory" "a tree whose name a file has taken is an error" undelete "$mnt/taken"
undelete --all --into "$work/all" "$mnt/taken"
passes "--all copies that tree" test -e "$work/all/taken/d/a"

# --- what the trash does not have ---
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
is "$(entries "$mnt" path) $(status_number trash_bytes)" "[] 0" "gc --history empties the trash"
"$QUORUMFS" config "$mnt" history_size="$(is_over_etcd && echo 1M || echo 3M)" >/dev/null
mkdir "$mnt/part" && echo old >"$mnt/part/large" && rm "$mnt/part/large"
random_bytes 2000000 >"$mnt/part/large" && echo kept >"$mnt/part/small" && rm -r "$mnt/part"
fails_with 1 "last version is not in the trash" "an older entry does not stand in for a discarded one" \
  undelete "$mnt/part/large"
fails_with 1 "part/large: no longer in the trash" "an incomplete tree is an error" undelete_most "$mnt/part"
is "$(names "$mnt/part")" small "the rest of that tree returns"
"$QUORUMFS" config "$mnt" history=0 >/dev/null 2>&1
if is_over_etcd; then
  rm "$mnt/f"
  fails_with 1 "disabled by history=0" "with history=0, undelete says that there is no trash" undelete "$mnt/f"
else
  mkdir "$mnt/.quorumfs/snapshots/named" && echo edited >"$mnt/f" && rm "$mnt/f"
  fails_with 1 "quorumfs log $mnt/f" "with history=0, undelete points to the older versions" undelete "$mnt/f"
fi
unmount_store
finish

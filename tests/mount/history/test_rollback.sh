#!/usr/bin/env bash
# Goal: `snapshot`, `log` and `restore` manage snapshots, list versions, and roll any tree back exactly and reversibly.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/renamed_links.sh"
request_timeout_ms=30000
mount_store history=0 || exit 1
q() { "$QUORUMFS" "$@"; }
snap() { q snapshot create "$1" "$mnt" >/dev/null; }
names() { q snapshot list --json "$mnt" | jq -r '.snapshots[].name' | xargs; }
# The archive covers names, types, contents, modes, owners, mtimes, extended attributes and hard links.
state() {
  tar -C "$1" --sort=name --xattrs --pax-option=exthdr.name=x,exthdr.mtime=0,delete=atime,delete=ctime -c . | cksum
}

# ---- snapshot ----

snap empty
random_bytes 1M >"$mnt/large"
is "$(q snapshot create one "$mnt")" "created snapshot one" "create reports the snapshot"
rm "$mnt/large"
holds_large() { q snapshot list --json "$mnt" | jq -e '.snapshots[1].disk_bytes >= 3145728'; }
passes "list shows the space that a snapshot holds" within 60 holds_large
has "$(q snapshot list "$mnt")" "MiB  one" "the table has the space and the name"
fails_with 1 "already exists" "create refuses a name that is taken" "$QUORUMFS" snapshot create one "$mnt"
fails_with 2 "an argument is empty" "create refuses an empty name" "$QUORUMFS" snapshot create "" "$mnt"
for name in . .. a/b "$mnt" $'\xff'; do
  fails_with 2 "NAME" "create refuses a bad name" "$QUORUMFS" snapshot create "$name" "$mnt"
done
fails_with 2 "did you mean 'create'" "a mistyped action gets a suggestion" "$QUORUMFS" snapshot craete x "$mnt"
fails_with 1 "no snapshot is named" "delete refuses an unknown name" "$QUORUMFS" snapshot delete two "$mnt"
is "$(q snapshot delete --json one "$mnt" | jq -r .deleted) $(names)" "one empty" "delete removes only that snapshot"

# ---- log ----

echo a >"$mnt/f" && snap v1 && snap same
echo b >"$mnt/f" && touch -r "$mnt/.quorumfs/snapshots/v1/f" "$mnt/f" && snap v2
chmod 600 "$mnt/f" && snap v3
rm "$mnt/f" && snap v4
echo ccc >"$mnt/f"
is "$(q log --json "$mnt/f" | jq -r '.versions[] | "\(.change):\(.size):\(.at)"' | xargs)" \
  "added:4:now removed:null:v4 attributes:2:v3 changed:2:v2 added:2:v1" "log lists each version once, newest first"
has "$(q log "$mnt/f" | tr -s " ")" " 2 bytes attributes $(id -nu) v3" \
  "the table has the size, the change, the author and the snapshot"
fails_with 1 "neither now nor" "log fails for an unknown path" "$QUORUMFS" log "$mnt/unknown"

# ---- restore ----

before=$(state "$mnt")$(names)
fails_with 1 "quorumfs restore" "undelete of an overwritten file names the command that helps" \
  bash -c "'$QUORUMFS' undelete '$mnt/f' >/dev/null"
fails_with 2 "--at WHEN is required" "restore needs --at" "$QUORUMFS" restore "$mnt/f"
fails_with 2 "invalid time" "an age needs a unit" "$QUORUMFS" restore --at 2 "$mnt/f"
fails_with 1 "no snapshot exists" "restore refuses an age before the first snapshot" \
  "$QUORUMFS" restore --at 2d "$mnt/f"
fails_with 1 "does not exist in snapshot v4" "an age selects a snapshot, which must have the path" \
  "$QUORUMFS" restore --quiet --at 0s "$mnt/never"
has "$(q restore --dry-run --at v1 "$mnt/f")" "changed  $mnt/f" "a dry run lists the change"
is "$(state "$mnt")$(names)" "$before" "refusals and dry runs change nothing"

# make_kind KIND PATH
make_kind() {
  case $1 in
  file | text) echo "$1" >"$2" ;;
  private) echo file >"$2" && chmod 400 "$2" ;;
  tagged) echo file >"$2" && setfattr -n user.a -v 1 "$2" ;;
  linked) echo file >"$2" && ln "$2" "$2.twin" ;;
  copied) echo file >"$2" && touch -d @1000 "$2" && cp -p "$2" "$2.twin" ;;
  symlink) ln -s "$work/outside" "$2" ;;
  fifo) mkfifo "$2" ;;
  tree) mkdir -p "$2/sub" && echo 1 >"$2/sub/x" ;;
  locked) mkdir "$2" && echo 2 >"$2/y" && setfattr -n user.b -v 2 "$2" && chmod 555 "$2" ;;
  absent) return ;;
  esac
  touch -h -d @1000 "$2"
}
kinds=(absent file text private tagged linked copied symlink fifo tree locked)
tree=$mnt/above/tree
mkdir -p "$tree" "$mnt/next" "$work/outside" && echo safe >"$work/outside/y"
for old in "${kinds[@]}"; do
  for new in "${kinds[@]}"; do
    make_kind "$old" "$tree/$old-$new" && make_kind "$new" "$mnt/next/$old-$new" || exit 1
  done
done
snap old && old=$(state "$tree")
mv "$tree" "$mnt/previous" && mv "$mnt/next" "$tree" && new=$(state "$tree") inode=$(stat -c %i "$tree/file-file")
changes='[.added, .changed, .removed, .failed]'
planned=$(q restore --json --dry-run --at old "$tree" | jq -c "$changes")
q restore --json --at old "$tree" >"$work/result"
is "$? $(state "$tree")" "0 $old" "restore turns every kind of file into every other kind"
is "$(jq -c "$changes" "$work/result")" "$planned" "the dry run has listed the same changes"
is "$(stat -c %i "$tree/file-file")" "$inode" "an equal file is left alone"
is "$(cat "$work/outside"/* && ls "$mnt")" $'safe\nabove\nf\nprevious' "nothing changes outside the path"
is "$(q restore --json --at old "$tree" | jq -c "$changes + [.undo]")" "[[],[],[],0,null]" \
  "a second restore has nothing to do"
q restore --at "$(jq -r .undo "$work/result")" "$tree" >/dev/null
is "$? $(state "$tree")" "0 $new" "the snapshot that restore has taken undoes it"

name="restore refuses a tree that contains a mount point"
if needs_root "$name"; then
  fails_with 1 "is a mount point" "$name" \
    unshare -m bash -c "mount --bind '$work/outside' '$tree/absent-tree' && '$QUORUMFS' restore --at old '$tree'"
fi

mark() { snap "links-$SRANDOM" && q snapshot list --json "$mnt" | jq -r '.snapshots | max_by(.id).name'; }
cd "$mnt" && check_renamed_links && cd / || exit 1

q restore --at empty "$mnt" >/dev/null
is "$? $(ls -A "$mnt")" "0 " "the whole store can be rolled back"
undo=$(q restore --json --at old "$tree/tree-file" | jq -r .undo)
is "$(find "$mnt" -type f)" "$tree/tree-file/sub/x" "restore creates missing parents, without their other entries"
q restore --at "$undo" "$tree/tree-file" >/dev/null
is "$? $(ls "$tree")" "0 " "undoing removes a path that restore has brought back"
finish

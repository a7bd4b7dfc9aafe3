#!/usr/bin/env bash
# Goal: quorumfs removes and unmounts only what it can prove to be its own.
. "$(dirname "$0")/../../lib/tap.sh"
export TMPDIR=$work/tmp
mkdir "$TMPDIR"

# abandon: kills `quorumfs with` and its daemon, and sets $abandoned to the directory that they leave.
abandon() {
  abandoned=$("$QUORUMFS" with -o nodes=1 sh -c 'echo precious >$QUORUMFS/k; cd $QUORUMFS/.. && pwd
    kill -STOP $PPID; kill -KILL $(cat store/lock) $PPID')
  within 60 flock -n "$abandoned" flock -n "$abandoned/store/lock" true
  "$QUORUMFS" umount "$abandoned/kv" >/dev/null
}

mkdir -m 700 "$TMPDIR"/quorumfs-{backup,backup/store,unused}
abandon
cp -a "$abandoned" "$TMPDIR/quorumfs-copied"
mv "$abandoned" "$TMPDIR/quorumfs-rescue"
before=$(find "$TMPDIR" | sort)
"$QUORUMFS" with true
is "$(find "$TMPDIR" | sort)" "$before" \
  "directories with similar names, and copied or renamed temporary stores, are kept"

abandon
store=$abandoned/store mount_store || exit 1
"$QUORUMFS" with true
passes "an abandoned store is kept while a user has it mounted" test -e "$abandoned/store/node-1/replica.db"
unmount_store
if needs_root "a bind mount in an abandoned directory is kept"; then
  mkdir "$work/data" "$abandoned/bound"
  echo precious >"$work/data/file"
  mount --bind "$work/data" "$abandoned/bound"
  "$QUORUMFS" with true
  is "$(cat "$abandoned/bound/file")" precious "a bind mount in an abandoned directory is kept"
  umount "$abandoned/bound"
fi
"$QUORUMFS" with true
passes "an abandoned directory is removed once nothing uses it" test ! -e "$abandoned"

mount_store "node1=$work/a" && unmount_store
touch "$work"/a/replica.{db.bak,txt}
mount_store "node1=$work/b" && unmount_store
is "$(ls "$work/a" | paste -sd " ")" "replica.db.bak replica.txt" "moving a node deletes only the files of its replica"
rm -r "$work/b"
store=$work/other mount_store "nodes=1,node1=$work/b" && unmount_store
before=$(cksum "$work"/b/*)
mount_store "node1=$work/c" && unmount_store
is "$(cksum "$work"/b/*)" "$before" "moving a node leaves another store's replica in its former directory"
finish

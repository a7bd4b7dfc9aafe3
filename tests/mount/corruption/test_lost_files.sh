#!/usr/bin/env bash
# Goal: a file without a good copy fails with EIO, and never looks absent or older. `status` and `scrub` name it and
# fail until it is deleted or replaced. The test finds the bytes to corrupt by their content, so it does not depend on
# the tables.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store history=0 || exit 1
dir=$mnt/a/b
snapshot=$mnt/.quorumfs/snapshots/before/a/b

# rot TEXT NODE...: changes the first byte of each occurrence of TEXT in the database and the chunk file of these nodes.
rot() {
  local node file at
  for node in "${@:2}"; do
    for file in "$store/node-$node"/replica.db{,-data}; do
      grep -sabo "$1" "$file" | while IFS=: read -r at _; do
        printf '#' | dd of="$file" bs=1 seek="$at" conv=notrunc status=none
      done
    done
  done
}
remount_after() { # COMMAND...
  within 60 is_durable
  unmount_store
  "$@"
  mount_store || exit 1
}
lost_names() { jq -r '.lost_names | sort | join(" ")' "$mnt/.quorumfs/status.json"; }
has_lost() { [ "$(lost_names)" = "$1" ]; }
all_up() { [ "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" -eq 5 ]; }
reports() { # PATHS NAME: checks that status, and then scrub, report exactly these lost files.
  local expected=$((${#1} > 0)) output
  within 60 all_up
  within 60 has_lost "$1"
  is "$(lost_names)" "$1" "$2: status lists exactly the lost files"
  output=$("$QUORUMFS" status "$mnt")
  is $? $expected "$2: status exits with $expected"
  output=$("$QUORUMFS" scrub "$mnt" 2>&1)
  is $? $expected "$2: scrub exits with $expected: ${output%%$'\n'*}"
}
is_unreadable() { fails_with 1 "Input/output error" "$2 fails with EIO" cat "$1"; } # PATH WHAT

mkdir -p "$dir/directory"
echo "an older version" >"$dir/small"
echo ROTTEN >"$dir/changed"
mkdir "$mnt/.quorumfs/snapshots/before"
echo "a newer version" >"$dir/changed"
for name in small removed linked; do echo ROTTEN >"$dir/$name"; done
ln "$dir/linked" "$dir/linked-too"
{ random_bytes 100000 && echo ROTTEN && random_bytes 100000; } >"$dir/large"
ln -s ROTTEN "$dir/symlink"
setfattr -n user.note -v ROTTEN "$dir/directory"
echo inside >"$dir/directory/file"
number=$(stat -c %i "$dir/directory")
for i in {1..9}; do echo "neighbour $i" >"$dir/neighbour$i"; done
names=$(ls "$dir")
remount_after rot ROTTEN 1 2 3 4 5

is_unreadable "$dir/small" "reading a small file with an older version in a snapshot"
is_unreadable "$dir/large" "reading a large file with a corrupt chunk"
is_unreadable "$dir/symlink" "following a symlink"
is_unreadable "$dir/linked" "reading a file with two names"
is_unreadable "$dir/linked-too" "reading that file by its other name"
is_unreadable "$dir/directory" "reading the name of a lost directory"
is_unreadable "$snapshot/changed" "reading a lost version in a snapshot"
is "$(cat "$dir/changed" "$snapshot/small")" $'a newer version\nan older version' \
  "the other versions of those files are intact"
is "$(cat "$dir"/neighbour?)" "$(printf 'neighbour %s\n' {1..9})" "the files next to the lost ones are intact"
is "$(ls "$dir")" "$names" "the lost files are still listed"
passes "ls -l works in a directory with lost files" ls -l "$dir"
is "$(ls "$snapshot" | grep -xE 'changed|directory|small' | xargs)" "changed directory small" \
  "a lost version is still listed in its snapshot"
passes "that listing ends without an error, although a file of unknown age is lost" ls -l "$snapshot"
fails_with 1 "No such file" "a name that the snapshot never had is still absent" cat "$snapshot/never"

passes "one name of the lost file with two names is removed" rm "$dir/linked-too"
lost=$(echo a/b/{directory,large,linked,removed,small,symlink})
reports "$lost" "after the corruption"
is "$(cat "$mnt/lost+found/$number/file")" inside "the contents of the lost directory are in lost+found"
passes "the log has no raw error numbers of SQLite" not grep 'error code=' "$work/log"

fails_with 1 "Input/output error" "appending to a lost file fails" bash -c "env echo more >>'$dir/small'"
fails_with 1 "Input/output error" "truncating a lost file to a nonzero size fails" truncate -s 3 "$dir/small"
is_unreadable "$dir/small" "reading the file after these attempts"

remount_after true
reports "$lost" "after a remount"
is_unreadable "$snapshot/changed" "reading the lost version in the snapshot after a remount"
has "$("$QUORUMFS" scrub "$mnt")" "1 unrecoverable in old file versions" "scrub counts the lost version"
passes "lost files can be renamed" mv "$dir/small" "$dir/large" "$mnt/a"
passes "the directory above lost files can be renamed" mv "$mnt/a" "$mnt/z"
dir=$mnt/z/b
reports "$(echo z/b/{directory,linked,removed,symlink} z/{large,small})" "after the renames"
is_unreadable "$mnt/z/small" "reading a renamed lost file"

passes "lost files can be deleted" rm "$dir"/{directory,removed,symlink}
passes "a lost file can be replaced with put" "$QUORUMFS" put "$dir/linked" new
passes "a lost small file can be overwritten" bash -c "echo new >'$mnt/z/small'"
reports z/large "with one lost file left"
has "$("$QUORUMFS" status "$mnt")" "restore the damaged files from a backup, or delete them: z/large" \
  "status prints the file's path"
has "$("$QUORUMFS" scrub "$mnt")" "1 unrecoverable in z/large" "scrub prints the file's path"
passes "a lost large file can be overwritten" bash -c "echo new >'$mnt/z/large'"
is "$(cat "$mnt"/z/{small,large} "$dir/linked")" $'new\nnew\nnew' "the replaced files have their new content"
reports "" "after all lost files are gone"

# The name of one file is corrupt wherever it is stored. The directory has enough long names to fill several pages.
mkdir "$mnt/z/many"
long=$(printf %0200d 0)
touch "$mnt/z/many/"{10..99}"$long" "$mnt/z/many/55NAMELESS"
mkdir "$mnt/.quorumfs/snapshots/nameless"
remount_after rot NAMELESS 1 2 3 4 5
is "$(find "$mnt/z/many" -name "*$long" | wc -l)" 90 "the files next to a lost name are still listed"
"$QUORUMFS" scrub "$mnt" >/dev/null 2>&1
reports z/many/quorumfs-lost-files "after a name is lost"
is "$(cd "$mnt" && find . -name quorumfs-lost-files)" ./z/many/quorumfs-lost-files \
  "only the affected directory has a marker"
has "$("$QUORUMFS" status "$mnt")" "quorumfs-lost-files marks a directory that may have lost files" \
  "status explains the marker"
passes "the marker can be deleted" rm "$mnt/z/many/quorumfs-lost-files"
reports "" "after the marker is deleted"
tar -C "$mnt/.quorumfs/snapshots/nameless" -cf "$work/many.tar" z/many 2>"$work/tar.err"
is "$? $(tar -tf "$work/many.tar" | grep -c "$long")" \
  "2 90" "tar archives the files next to a lost name in a snapshot, and fails"
is "$(grep -c 'quorumfs-lost-files.*Input/output' "$work/tar.err")" 1 "tar names the marker"
rmdir "$mnt/.quorumfs/snapshots/nameless"

# The record of one named snapshot, and some versions in another, are corrupt wherever they are stored.
snapshots=$mnt/.quorumfs/snapshots
random_bytes 1000000 >"$mnt/kept"
mkdir "$snapshots/FORGOTTEN"
rm "$mnt/kept"
mkdir -p "$mnt/old/directory"
echo FORGOTTEN >"$mnt/old/file"
ln -s FORGOTTEN "$mnt/old/symlink"
setfattr -n user.note -v FORGOTTEN "$mnt/old/directory"
echo FORGOTTEN >"$mnt/old/linked" && ln "$mnt/old/linked" "$mnt/old/linked-too"
echo intact >"$mnt/old/intact"
names=$(ls "$mnt/old")
mkdir "$snapshots/later"
rm -r "$mnt/old"
remount_after rot FORGOTTEN 1 2 3 4 5
is "$(ls "$snapshots" | sed 's/[0-9]\+$/N/')" $'before\ndamaged-N\nlater' \
  "a snapshot without a good record is listed as damaged"
damaged=$(cd "$snapshots" && echo damaged-*)
fails_with 2 "Input/output error" "listing the damaged snapshot fails with EIO" ls "$snapshots/$damaged"
is_unreadable "$snapshots/$damaged/kept" "reading a file in the damaged snapshot"
is "$(cat "$snapshots/later/old/intact")" intact "the other snapshots can be read"
for name in file symlink directory linked; do
  is_unreadable "$snapshots/later/old/$name" "reading a lost version ($name)"
done
is "$(ls "$snapshots/later/old" 2>&1)" "$names" "lost versions of all kinds are listed without an error"
passes "ls -l works in a snapshot with lost versions" ls -l "$snapshots/later/old"
reports ".quorumfs/snapshots/$damaged" "with a damaged snapshot"
remount_after true
reports ".quorumfs/snapshots/$damaged" "with a damaged snapshot after a remount"
keeps_data() { [ "$(status_number snapshots_bytes)" -ge 1000000 ]; }
passes "the damaged snapshot keeps its versions" within 60 keeps_data
passes "the damaged snapshot can be deleted" rmdir "$snapshots/$damaged"
reports "" "after the damaged snapshot is deleted"
passes "its versions are deleted then" within 60 not keeps_data

# The only good copy of a chunk is on a node that is down.
{ random_bytes 100000 && echo PRECIOUS && random_bytes 100000; } >"$work/last"
cp "$work/last" "$mnt/last"
read -r a b c <<<"$(getfattr --only-values --absolute-names -n user.quorumfs.replicas "$mnt/last" | sed 's/=[^ ]*//g')"
remount_after true
within 60 all_up
set_state "$a" down
rot PRECIOUS "$b" "$c"
is_unreadable "$mnt/last" "reading a file whose good copy is unavailable"
within 60 has_lost last
fails_with 1 "may discard the last intact copy of 1 damaged file" \
  "the node with the good copy is not evicted without --force" "$QUORUMFS" nodes "$mnt" "$a" evict
set_state "$a" up
reports "" "after the good copy has returned"
passes "the file is intact again" cmp "$work/last" "$mnt/last"
finish

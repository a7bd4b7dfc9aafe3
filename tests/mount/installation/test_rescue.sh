#!/usr/bin/env bash
# Goal: quorumfs-extract rescues a store whose files were copied one by one while it was in use. It returns the old
# files, writes each directory once, and never writes a content that a file did not have. `status` advises it.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
extract=$top/fs/dist/quorumfs-extract
original=$store copy=$work/copy out=$work/copy.rescued

fingerprint() { find "$copy" -printf '%p %T@\n' -type f -exec cksum {} + | sort; }
# FILE BLOCK: overwrites one chunk, and notes the file's new content.
overwrite() {
  random_bytes 64K | dd of="$mnt/$1" bs=64K seek="$2" iflag=fullblock conv=notrunc status=none && note "$1"
}
note() { cksum <"$mnt/$1" >>"$work/had-$1"; }
# moment NAME: saves all files of the mounted store as they are now.
moment() {
  sync "$mnt" && within 60 is_durable && kill -STOP "$daemon" && cp -a "$original" "$work/$1"
  kill -CONT "$daemon"
}
# back_up MOMENT [MOMENT:GLOB]...: builds a copy from the first moment, except for the files that match the globs.
back_up() {
  local part
  rm -rf "$copy" "$out" && cp -a "$work/$1" "$copy" || exit 1
  for part in "${@:2}"; do
    # shellcheck disable=SC2086
    (cd "$work/${part%%:*}" && cp -a --parents ${part#*:} "$copy") || exit 1
  done
}
# rescue NAME: checks what holds for every copy.
rescue() {
  local before file wrong=
  before=$(fingerprint)
  rm -rf "$out"
  output=$("$extract" "$copy" "$out" 2>&1)
  is "$? ${output##*, or }" "1 missing without a trace" "$1: the script warns and exits with 1"
  is "$(fingerprint)" "$before" "$1: the copy is unchanged"
  passes "$1: the old files return" diff -r "$work/old" "$out/old"
  for file in "$out"/{image,sparse}*; do
    [ ! -e "$file" ] || grep -qxF "$(cksum <"$file")" "$work/had-${file##*/}" || wrong+=" ${file##*/}"
  done
  is "$wrong" "" "$1: each file has a content that it once had"
  is "$(find "$out" -name inside -exec cat {} + | sort -n | xargs)" "$(seq 10 | xargs)" \
    "$1: each directory is written once"
}
# is_lost FILE REASON NAME: checks that the last rescue has left the file out, and has said why.
is_lost() { has "$([ -e "$out/$1" ] || echo "$output")" "/$1': $2" "$3"; }
status_has() { "$QUORUMFS" status "$mnt" | grep "$1"; }

mount_store || exit 1
mkdir "$work/old"
for i in {1..40}; do random_bytes $((i % 4 ? i * 200 : 200000)) >"$work/old/$i"; done
truncate -s 1M "$work/old/4"
cp -r "$work/old" "$mnt"
for i in {1..10}; do
  mkdir "$mnt/draft$i" && echo "$i" >"$mnt/draft$i/inside"
  # A renamed file has its record and its chunks on different nodes.
  random_bytes 256K >"$mnt/part" && mv "$mnt/part" "$mnt/image$i" && note "image$i"
  truncate -s 1M "$mnt/part" && mv "$mnt/part" "$mnt/sparse$i" && note "sparse$i" && overwrite "sparse$i" 3
done
# A remount checkpoints the WALs, so those of a later moment do not continue the databases of an earlier one.
unmount_store
mount_store || exit 1
echo first >"$mnt/recent"
moment first
"$QUORUMFS" snapshot -q create keeps-old-chunks "$mnt"
for i in {1..10}; do overwrite "image$i" 0 && overwrite "sparse$i" 5 && mv "$mnt/draft$i" "$mnt/final$i"; done
moment second
unmount_store
mount_store || exit 1
for i in {1..10}; do overwrite "image$i" 2 && overwrite "sparse$i" 7; done
for i in {1..10}; do # The snapshot keeps no chunk of these.
  truncate -s 1M "$mnt/part" && random_bytes 1000 >>"$mnt/part" && overwrite part 3
  mv "$mnt/part" "$mnt/sparse-new$i" && note "sparse-new$i"
done
echo recent >"$mnt/recent"
moment third
for i in {1..10}; do overwrite "image$i" 0 && mv "$mnt/image$i" "$mnt/moved$i"; done
rm "$mnt"/sparse*
has_purged() {
  "$QUORUMFS" gc --history "$mnt" && "$QUORUMFS" gc "$mnt" &&
    [ -z "$(for i in {1..5}; do sql "$i" "select 1 from record where kind = 0 and dir = ''"; done)" ]
}
passes "the tombstones are purged" within 60 has_purged
unmount_store
mount_store || exit 1
moment last
unmount_store

mount_store snapshot_interval=1h && echo quiet >"$mnt/quiet" || exit 1
has_quiet_row() { # NODE NAME
  cp "$store/node-$1/replica.db" "$work/alone.db" &&
    [ "$(sqlite3 "file:$work/alone.db?immutable=1" "select count(*) from record where name = '$2'")" = 1 ]
}
quiet_copies() { for i in {1..5}; do has_quiet_row "$i" "$1" && echo "$i"; done | wc -l; } # NAME
is_checkpointed() { [ "$(quiet_copies "$1")" = 3 ]; }
passes "a quiet store moves its rows into replica.db" within 60 is_checkpointed quiet
echo edit >"$mnt/first-edit"
passes "the move that follows the mount does not delay the next one" within 60 is_checkpointed first-edit
echo edit >"$mnt/second-edit"
sleep 10 # Without the limit, a move would be due after eight seconds.
is "$(quiet_copies second-edit)" 0 "another edit does not cause another move at once"
unmount_store

back_up third
rescue "one moment"
is "$(wc -l <<<"$output") $(cat "$out/recent") $(cksum <"$out/sparse1")" "1 recent $(tail -1 "$work/had-sparse1")" \
  "the changes in the logs are included"

back_up last
rescue "a reused WAL"
is "$(wc -l <<<"$output") $(find "$out" -name 'image*' -o -name 'sparse*')" "1 " "its old frames bring no file back"

back_up last "first:node-*/replica.db-wal" "second:node-*/replica.db-redo"
rescue "early logs"
back_up third "first:node-*/replica.db-data"
rescue "early chunk files"
is_lost sparse1 "chunk" "a file whose chunks are missing is named"

# This copy has each image as it was created, and its second overwrite, but not the first.
back_up third "first:node-*/replica.db"
rescue "early databases"
is_lost image1 "it is lost, because the copy may lack a write" "a file that lacks one of its writes is named"

# Two of these nodes have records whose chunks are on the others, which have collected some or all of them.
for node in {1..5}; do
  back_up last "third:node-$node/*"
  rescue "early node $node"
done

back_up first "last:node-[45]/*"
rescue "three early nodes"
is "$(grep -c "second name" <<<"$output") $(($(find "$out" -name 'final*' | wc -l) > 5))" "0 1" \
  "a renamed directory gets its later name"
store=$copy
request_timeout_ms=1000 mount_store 2>/dev/null
passes "status advises the script" within 60 status_has quorumfs-extract
passes "status does not advise a replacement" not status_has "replace"
has "$(cat "$work/out" "$work/log")" quorumfs-extract "the mount advises it too"
remedy=$(status_has quorumfs-extract | sed 's/.* with: //')
rm -rf "$out"
PATH=$top/fs/dist:$PATH bash -c "$remedy" >/dev/null 2>&1
passes "that advice returns the old files" diff -r "$work/old" "$out/old"
reap "$daemon"
rescue "after a failed mount"
for node in {1..5}; do
  edit_replica "$node" "insert or ignore into intent select 1, 0, 1, * from record where dir = '' limit 1" || exit 1
done
rescue "with intents that the mount has left"

# Directories lose their names if the copy has their removal from one place, but not their arrival in another.
store=$work/single original=$work/single
mount_store nodes=1,replicas=1 || exit 1
mkdir -p "$mnt/a/below" "$mnt/c/d" && ln -s "$work" "$mnt/lost+found" || exit 1
for directory in a/below c/d; do echo "$directory" >"$mnt/$directory/file"; done
unmount_store
cp -a "$store" "$work/before-move"
mount_store && mv "$mnt/c/d" "$mnt/d" && mv "$mnt/c" "$mnt/d/c" || exit 1
unmount_store
# The copy lacks the name of a, and has the move of c into d without that of d out of c.
edit_replica 1 "attach '$work/before-move/node-1/replica.db' as old; delete from record where name in ('a', 'd');
  insert into record select * from old.record where name = 'd'" || exit 1
back_up single
echo 'a log that is no longer valid' >"$copy/node-1/replica.db-redo"
output=$("$extract" "$copy" "$out" 2>&1)
is "$(cd "$out" && cat lost+found+/*/below/file)" a/below "a directory without a name goes to lost+found"
is "$(find "$out/lost+found+" -name file -exec cat {} + | sort | xargs)" "a/below c/d" \
  "so do directories that contain each other"
has "$output" "a directory has lost its name" "that is reported"
finish

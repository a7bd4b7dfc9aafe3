#!/usr/bin/env bash
# Goal: common tools work in the mount, including git, tar, cp -a, sort, sed -i, tail -f, find and diff.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1

export GIT_CONFIG_GLOBAL=/dev/null GIT_AUTHOR_NAME=t GIT_AUTHOR_EMAIL=t@example.org GIT_COMMITTER_NAME=t \
  GIT_COMMITTER_EMAIL=t@example.org
mkdir "$work/tree" && cd "$work/tree" || exit 1
mkdir -p src/deep/er doc
for i in $(seq 40); do seq "$i" $((i * 50)) >"src/file$i.c"; done
echo '#!/bin/sh' >src/deep/er/run && chmod 755 src/deep/er/run
random_bytes 300000 >doc/blob
printf 'x' >'doc/with space'
cd /
tar -C "$work/tree" -cf "$work/tree.tar" .

mkdir "$mnt/tar"
passes "tar extracts an archive into the mount" tar -C "$mnt/tar" -xf "$work/tree.tar"
passes "the extracted tree matches the original" diff -r "$work/tree" "$mnt/tar"
passes "tar archives a tree in the mount" tar -C "$mnt/tar" -cf "$work/back.tar" .
mkdir "$work/back" && tar -C "$work/back" -xf "$work/back.tar"
passes "the archive made from the mount matches the original tree" diff -r "$work/tree" "$work/back"
passes "tar kept the modes" test -x "$work/back/src/deep/er/run"
passes "tar kept the times" test "$(stat -c %.9Y "$work/tree/doc/blob")" = "$(stat -c %.9Y "$mnt/tar/doc/blob")" -o \
  "$(stat -c %Y "$work/tree/doc/blob")" = "$(stat -c %Y "$mnt/tar/doc/blob")"

# tar runs concurrently with a writer that uses `>`. As on ext4, it does not open a file for which stat reports size 0.
rewrite() {
  local i
  RANDOM=$SEED
  while [ ! -e "$work/enough" ]; do
    for i in 1 2 3 4 5 6 7 8; do printf 'begin %0*d end\n' $((1 + RANDOM % 900)) 0 >"$mnt/busy/$i"; done
  done
}
check_tar_during_writes() {
  local i writer
  mkdir "$mnt/busy" "$work/packed"
  for i in 1 2 3 4 5 6 7 8; do echo "begin 0 end" >"$mnt/busy/$i"; done
  touch "$work/broken"
  rewrite & writer=$!
  for ((i = 0; i < 30; i++)); do
    tar -C "$mnt/busy" -cf "$work/busy.tar" . 2>/dev/null || continue
    tar -C "$work/packed" -xf "$work/busy.tar"
    find "$work/packed" -type f ! -empty -exec grep -LE '^begin 0+ end$' {} + >>"$work/broken"
  done
  : >"$work/enough"
  wait "$writer"
  is_empty "$(cat "$work/broken")" \
    "every file that tar archives without a warning during concurrent \`>\` writes is complete or empty"
}
unmount_store
mount_store overwrite_wait=60s || exit 1
check_tar_during_writes
unmount_store
mount_store || exit 1

passes "cp -a copies a tree into the mount" cp -a "$work/tree/src" "$mnt/copied"
passes "the tree copied by cp -a matches the original" diff -r "$work/tree/src" "$mnt/copied"

mkdir "$mnt/repo" && cp -r "$work/tree/." "$mnt/repo"
passes "git init succeeds in the mount" git -C "$mnt/repo" init -q
passes "git add succeeds in the mount" git -C "$mnt/repo" add .
passes "git commit succeeds in the mount" git -C "$mnt/repo" commit -q -m one
echo more >>"$mnt/repo/src/file1.c"
passes "git commit -a succeeds in the mount" git -C "$mnt/repo" commit -q -a -m two
passes "git gc succeeds in the mount" git -C "$mnt/repo" gc -q
passes "git fsck finds no errors" git -C "$mnt/repo" fsck --full --strict
is_empty "$(git -C "$mnt/repo" status --porcelain)" "git status is clean"
passes "git clones a repository out of the mount" git clone -q "$mnt/repo" "$work/clone"
passes "the clone has the same files as the repository in the mount" diff -r -x .git "$mnt/repo" "$work/clone"

seq 2000 | shuf --random-source=<(random_bytes 100K) >"$mnt/unsorted"
passes "sort -o can overwrite its input file" sort -n -o "$mnt/unsorted" "$mnt/unsorted"
is "$(md5sum <"$mnt/unsorted")" "$(seq 2000 | md5sum)" "the file is sorted after sort -o"
passes "sed -i succeeds in the mount" sed -i 's/^1$/one/' "$mnt/unsorted"
is "$(head -1 "$mnt/unsorted")" one "the file contains the change made by sed -i"
passes "a script in the mount runs" \
  bash -c "printf '#!/bin/sh\necho ran\n' >'$mnt/script' && chmod 755 '$mnt/script' && '$mnt/script'"

echo first >"$mnt/followed"
timeout 200 tail -n +1 -f "$mnt/followed" >"$work/followed" 2>/dev/null & follower=$!
followed() { [ "$(cat "$work/followed")" = "$1" ]; }
within 60 followed first
echo second >>"$mnt/followed"
passes "tail -f sees what is appended" within 60 followed $'first\nsecond'
kill "$follower"
wait "$follower" 2>/dev/null

mkdir "$mnt/many"
keys=$(scaled 3000)
for i in $(seq "$keys"); do echo "$i" >"$mnt/many/k$i"; done
is "$(find "$mnt/many" -type f | wc -l)" "$keys" "a directory of $keys keys is listed completely"
is "$(find "$mnt/many" -type f | sort -u | wc -l)" "$keys" "the listing of a large directory has no duplicates"
is "$(ls -l "$mnt/many" | awk 'NR > 1 { sum += $5 } END { print sum }')" \
  "$(seq "$keys" | wc -c)" "ls -l has the right sizes"
passes "rm -rf succeeds on a large directory" rm -rf "$mnt/many"
passes "the large directory is gone after rm -rf" test ! -e "$mnt/many"
finish

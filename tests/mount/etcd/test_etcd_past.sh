#!/usr/bin/env bash
# Goal: .quorumfs/at shows a store in etcd exactly as it was at one revision, or fails.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
unset S3_SERVER
chmod 755 "$work"
start_etcd single && start_s3 || exit 1
a=$work/a b=$work/b at=$work/a/.quorumfs/at
next_revision() { etcd_ctl put /other x -w json | jq .header.revision; }
present() { realpath -e "$work/$1/.quorumfs/at/-0s"; } # HOST
describe() {
  (cd "$1" && find . -mindepth 1 -not -type d -printf '%p %y %m %U %G %s %n %T@ %l\n' | sort &&
    getfattr -R -h -d -m '^user.taste|acl' . | sort)
}

before_store=$(next_revision)
mount_host a "compact=0,history=0${allow_other:+,allow_other}" || exit 1
is_empty "$(ls -A "$at/-0s/" 2>&1 && ls -A "$at" 2>&1)" "a new store has an empty past, and at/ lists nothing"
printf '%-31s\n' 60 >"$work/clock"
real=$QUORUMFS
preload clockjump.so "QFS_CLOCK=$work/clock"
mount_host b || exit 1
QUORUMFS=$real
rm -r "${work:?}/bin"
. "$top/tests/lib/recipe.sh"
passes "one host's clock is a minute fast" within 60 host_shows a 'any(.hosts[]; .clock_skew_ms > 50000)'

# ---- a revision is the whole store ----
tree=$work/tree
mkdir -p "$tree/dir/below" "$tree/empty"
echo one >"$tree/short"
random_bytes 1000 >"$tree/dir/below/medium"
random_bytes 200K >"$tree/dir/large"
ln "$tree/dir/large" "$tree/link" && ln -s dir/large "$tree/symlink"
truncate -s 1M "$tree/sparse" && echo end >>"$tree/sparse"
cp -a "$tree" "$a/tree" && setfattr -n user.taste -v sweet "$a/tree/short" && setfacl -m u:12:r "$a/tree/short"
described=$(describe "$a/tree")
past=$(present b)
revision=${past##*/}
echo two >"$a/tree/short" && dd if=/dev/zero of="$a/tree/link" bs=100K count=1 conv=notrunc status=none &&
  rm -r "$a/tree/dir" "$a/tree/sparse" && touch "$a/tree/new"
passes "another host reads the earlier tree" diff -r "$tree" "$past/tree"
is "$(describe "$at/$revision/tree")" "$described" "a revision has the earlier attributes"
is "$(cd "$b/tree" && echo * && cat short)" $'empty link new short symlink\ntwo' "the live tree is not affected"
passes "diff distinguishes two revisions of a file" not diff "$past/tree/short" "$b/.quorumfs/at/-0s/tree/short"
for name in "r$before_store" "r$((${revision#r} + 100000))" r0 "r0${revision#r}" r r-1 r9223372036854775808 -1h junk \
  2999-01-01; do
  fails_with 1 "No such file" "at/$name does not exist" stat -- "$at/$name"
done

# ---- permissions ----
for command in "echo x >short" "touch made" "rm short" "mkdir made" "mv short other" "chmod 0 short"; do
  fails_with 1 "Read-only file system" "a revision rejects: $command" bash -c "cd $past/tree && $command"
done
if needs_root "another user cannot read a revision"; then
  as_nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }
  is "$(as_nobody cat "$a/tree/short")" two "another user reads a live file"
  for name in "$revision" -0s; do
    fails_with 1 "Permission denied" "another user cannot read a revision: $name" as_nobody cat "$at/$name/tree/short"
  done
  fails_with 1 "Permission denied" "nor look up a time in before/" as_nobody readlink -v "$a/.quorumfs/before/-0s"
fi

# ---- times ----
# The pauses only separate the seconds. The simulator checks the times more precisely.
date_of_change() { sleep 2 && date -u +%FT%TZ && sleep 1; }
echo early >"$b/dated" && early=$(date_of_change) && echo late >"$a/dated"
is "$(cat {"$a","$b"}"/.quorumfs/at/$early/dated")" $'early\nearly' "a time is that of the store's clock on both hosts"
is "$(realpath -e "$a/.quorumfs/before/$early")" "$(realpath "$at/$early")" "before/ leads to the same revision"
fails_with 1 "No such file" "an age before the store does not exist" stat "$b/.quorumfs/at/-$((SECONDS + 5))s"

# ---- the recipes of the guide ----
ln -s a "$work/kv"
follow_guide() { HOME=$work bash -ec "$(guide=etcd.md recipe "$1"); ${2-}"; } # HEADING [SCRIPT]
copy_back() { rsync -aHAXS --checksum --delete "$(realpath -e "$a/.quorumfs/at/$1")/app/" "$a/app/"; } # WHEN
cp -a "$tree" "$a/app" && setfacl -m u:12:r "$a/app/short" && described=$(describe "$a/app") || exit 1
follow_guide "Back up one revision" "$(backup_with tar)" && mkdir "$work/unpacked" &&
  tar --acls -C "$work/unpacked" -xf "$work/kv.tar"
is "$? $(describe "$work/unpacked/app")" "0 $described" "the guide's backup has the tree"
before_mistake=$(date_of_change)
echo two >"$b/app/short" && touch -r "$tree/short" "$b/app/short" && rm -r "$b/app/dir" && touch "$b/app/junk"
copy_back "$before_mistake"
is "$? $(describe "$a/app") $(cat "$a/app/short")" "0 $described one" "rsync rolls a tree back"
echo six >"$a/app/short" && touch -r "$tree/short" "$a/app/short"
"$QUORUMFS" put -q --ttl 1h "$a/app/lease" host1 && leased=$(present a) && rm "$a/app/lease"
copy_back "${leased##*/}"
is "$? $(cat "$a/app/short")" "0 six" "a second run copies a version with the same size and time"
is "$(cd "$leased" && getfattr -R -n user.quorumfs.expires app 2>/dev/null | grep '^#')" "# file: app/lease" \
  "getfattr lists the keys that had a deadline"
follow_guide "How long revisions last" >/dev/null
is "$? $(grep -cE '^(compact|gc_delay)=1h' "$a/.quorumfs/config")" "0 2" "the guide raises the settings"
"$QUORUMFS" config -q "$a" compact=0 && rm -r "$a/app" || exit 1

# ---- two hosts write, rename and link ----
relay_points env QUORUMFS="$QUORUMFS" SEED="$SEED" python3 "$top/tests/mount/etcd/past.py" "$etcd_endpoints" "$a" "$b"

# ---- compaction ----
# tar writes one block for each header, so its checkpoints fall between all its steps.
rm -r "$a/tree" && cp -a "$tree" "$a/tree" && truncate -s 600 "$a/tree/"{link,sparse} || exit 1
cat >"$work/at-checkpoint" <<END
#!/bin/sh
[ "\$TAR_CHECKPOINT" != "\$1" ] ||
  etcdctl --endpoints $etcd_endpoints --dial-timeout 60s --command-timeout 60s compact "\$2" >/dev/null
END
archive() { tar -b 1 --sort=name -C "$1" "${@:2}" -cf - tree; }
archive "$a" >"$work/whole.tar"
failed=0 complete=0 wrong=
for ((step = 1; step <= $(stat -c %s "$work/whole.tar") / 512; step += $(sized 3 1))); do
  past=$(present a)
  if ! archive "$past" --checkpoint=1 --checkpoint-action="exec=sh $work/at-checkpoint $step $(next_revision)" \
    >"$work/past.tar" 2>"$work/errors"; then
    failed=$((failed + 1))
    grep -q "Stale file handle" "$work/errors" && ! grep -q "No such file\|removed" "$work/errors" || wrong+=" $step"
  else
    complete=$((complete + 1))
    cmp -s "$work/whole.tar" "$work/past.tar" || wrong+=" $step"
  fi
done
is "$wrong" "" "with a compaction at each step, the archive is complete or tar fails"
passes "both happen ($complete complete, $failed failed)" test $((complete * failed)) -gt 0
for path in "$past" "$past/tree/short" "$past/absent" "$at/$early"; do
  fails_with 1 "Stale file handle" "a compacted revision gives ESTALE: ${path##*/}" stat "$path"
done
is "$(cat "$at/-0s/tree/short")" one "the present outlasts a compaction"

mkdir "$a/wide" && (cd "$a/wide" && seq 1030 | xargs -P 4 -n 300 mkdir) || exit 1
past=$(present b)
is "$(find "$past/wide" -mindepth 1 -maxdepth 1 | wc -l)" 1030 "a listing has several pages"
has "$(python3 -c 'import os, sys
entries = os.scandir(sys.argv[1])
next(entries)
os.system(sys.argv[2])
print(len(list(entries)))' "$past/wide" "TAR_CHECKPOINT=1 sh $work/at-checkpoint 1 $(next_revision)" 2>&1)" \
  "Stale file handle" "a compaction between its pages does not shorten it"

# ---- the blobs are gone ----
unmount_host b
random_bytes 200K >"$a/large" && revision=$(basename "$(present a)") && rm -r "$a/large" "$a/busy" "$a/tree" &&
  "$QUORUMFS" gc "$a" >/dev/null && mount_host b || exit 1
fails_with 1 "Stale file handle" "a large file whose blobs are gone gives ESTALE" cat "$b/.quorumfs/at/$revision/large"
passes "and is not taken for corruption" "$QUORUMFS" status "$b"
"$QUORUMFS" config -q "$a" compact=1h
echo secret >"$a/secret" && revision=$(basename "$(present a)") && rm "$a/secret" && "$QUORUMFS" gc -q "$a" || exit 1
is "$(cat "$at/$revision/secret")" secret "gc keeps the revisions that compact promises"
"$QUORUMFS" config -q "$a" compact=0
has "$("$QUORUMFS" gc --history "$a" 2>&1)" "earlier revisions stay readable" \
  "with compact=0, gc --history says what stays"
is "$(cat "$at/$revision/secret")" secret "and does not compact"
"$QUORUMFS" config -q "$a" compact=1h
has "$("$QUORUMFS" gc --history "$a" 2>&1)" "ended all earlier revisions" "otherwise it ends the revisions"
for host in "$a" "$b"; do
  fails_with 1 "Stale file handle" "before it returns: ${host##*/}" cat "$host/.quorumfs/at/$revision/secret"
done
unmount_host b

# ---- etcd is restored from a backup ----
etcd_ctl snapshot save "$etcd_dir/backup" &>/dev/null && echo lost >"$a/dated" && past=$(present a) || exit 1
exec 5<"$past/dated"
read_open_file() { python3 -c 'import os; print(os.pread(5, 4, 0).decode())'; }
is "$(read_open_file)" lost "a revision after the backup is cached"
kill_member 1 && rm -r "$etcd_dir/m1" &&
  "$(command -v etcdutl || echo etcdctl)" snapshot restore "$etcd_dir/backup" --name m1 --data-dir "$etcd_dir/m1" \
    --initial-advertise-peer-urls "$(peer_url 1)" --initial-cluster "m1=$(peer_url 1)" &>/dev/null &&
  restart_member 1 || exit 1
until [ "$(next_revision)" -gt "${past##*/r}" ]; do :; done
fails_with 1 "Host is down" "after a restore, its number does not name another state" cat "$past/dated"
within 60 not read_open_file
is $? 0 "and the cached pages are dropped"
exec 5<&-
unmount_host a
finish

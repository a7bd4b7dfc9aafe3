#!/usr/bin/env bash
# Goal: a listing does not resend attributes that the kernel already has, because the kernel would then request each
# file's ACL again. A second `ls -l` therefore sends no request per file, but it still shows every change made in
# between.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
dir=$mnt/d
files=$(scaled 3000)

count_requests() {
  awk '/^quorumfs_fuse_requests_total.*"(lookup|getattr|getxattr)"/ { n += $2 } END { print n }' \
    "$mnt/.quorumfs/metrics"
}
few() { # NAME
  if is_over_etcd; then
    skip "$1" "the kernel keeps no names of a shared store"
  else
    passes "$1" test "$requests" -lt 60
  fi
}
shown() { (cd "$dir" && ls -ln --time-style=full-iso | sed 1d); }

mkdir "$dir"
(cd "$dir" && for ((i = 0; i < files; i++)); do echo "$i" >"f$i"; done)
setfacl -m u:12345:r "$dir/f1"
shown >"$work/first"
before=$(count_requests)
shown >"$work/second"
requests=$(($(count_requests) - before))
few "a second listing of $files files needs fewer than 60 requests ($requests)"
is "$(cat "$work/second")" "$(cat "$work/first")" "the second listing equals the first"
has "$(grep ' f1$' "$work/second")" "+ " "the second listing marks the file that has an ACL"

# `>` invalidates the cached size but not the cached mode. Otherwise the next open would need a GETATTR (fs/ops/open.c).
getattrs() { awk '/^quorumfs_fuse_requests_total.*"getattr"/ { print $2 }' "$mnt/.quorumfs/metrics"; }
before=$(getattrs)
echo 0 >"$mnt/rewritten" && echo 0 >"$mnt/rewritten"
for writer in 1 2 3; do
  (env test -s "$mnt/rewritten" && for ((i = $(scaled 100); i > 0; i--)); do echo "$writer" >"$mnt/rewritten"; done)
done
requests=$(($(getattrs) - before))
few "300 overwrites by three processes need fewer than 60 getattr requests ($requests)"

# Change the files in various ways, and compare the listing with one that is made with an empty kernel cache.
cd "$dir" || exit 1
printf 'more' >>f2
"$QUORUMFS" put "$dir/f3" "by command" >/dev/null
chmod 600 f4
! is_root || chown 12345:12346 f5
touch -d "2001-02-03 04:05:06.789" f6
setfacl -m u:12345:rw f7
setfacl -b f1
rm f8
"$QUORUMFS" delete "$dir/f9" >/dev/null
ln f10 linked
mv f11 moved
mv f12 f13
"$QUORUMFS" put "$dir/new" "by command" >/dev/null
truncate -s 12345 f14
rm f15 && mkdir f15
exec 9>f16
shown >"$work/third"
exec 9>&-
cd / || exit 1
line() { grep " $1\$" "$work/third" | awk '{ print $1, $2, $3, $4, $5 }'; }
me="$(id -u) $(id -g)"
is "$(line f1)" "-rw-r--r-- 1 $me 2" "a repeated listing shows that an ACL was removed"
is "$(line f2)" "-rw-r--r-- 1 $me 6" "a repeated listing shows the size after an append"
is "$(line f3)" "-rw-r--r-- 1 $me 10" "a repeated listing shows the size after quorumfs put"
is "$(line f4)" "-rw------- 1 $me 2" "a repeated listing shows a changed mode"
needs_root "a repeated listing shows a changed owner" &&
  is "$(line f5)" "-rw-r--r-- 1 12345 12346 2" "a repeated listing shows a changed owner"
has "$(grep ' f6$' "$work/third")" "2001-02-03 04:05:06.789" "a repeated listing shows a changed mtime"
has "$(line f7)" "+ 1 $me 2" "a repeated listing shows a new ACL"
is_empty "$(line f8 && line f9 && line f11 && line f12)" "a repeated listing omits files that were deleted or renamed"
is "$(line f10), $(line linked)" "-rw-r--r-- 2 $me 3, -rw-r--r-- 2 $me 3" "a repeated listing shows a new hard link"
is "$(line new)" "-rw-r--r-- 1 $me 10" "a repeated listing shows a file that quorumfs put created"
is "$(line f14)" "-rw-r--r-- 1 $me 12345" "a repeated listing shows the size after truncate"
is "$(line f15)" "drwxr-xr-x 1 $me 0" "a repeated listing shows a directory that replaced a file"

shown >"$work/known"
unmount_store && mount_store || exit 1
shown >"$work/fresh"
is_empty "$(diff "$work/known" "$work/fresh")" "a listing with a warm kernel cache equals one after a remount"

# After the first page of names, the daemon reads the next page ahead, here the third. The listing must still show later
# changes to those files, even though the kernel has not looked them up. A new name appears only in the next listing.
at_full_size "read-ahead of directory entries" || finish
if is_over_etcd; then page=2048; else page=512; fi
mkdir "$mnt/ahead"
(cd "$mnt/ahead" && for ((i = 10000; i < 10000 + 6 * page; i++)); do echo "$i" >"$i"; done)
unmount_store && mount_store || exit 1
cat >"$work/ahead.py" <<'END'
import os, subprocess, sys, time
program, top, page = sys.argv[1], sys.argv[2], int(sys.argv[3])
changed, deleted, new = (f"{10076 + 2 * page + i}{suffix}" for i, suffix in enumerate(("", "", "a")))
scan = os.scandir(top)
names = [next(scan).name for _ in range(page + 88)]
time.sleep(0.2)
for arguments in (["put", changed, "changed meanwhile"], ["delete", deleted], ["put", new, "new"]):
    subprocess.run([program, arguments[0], os.path.join(top, arguments[1])] + arguments[2:], check=True, stdout=2)
sizes = {entry.name: entry.stat(follow_symlinks=False).st_size for entry in scan}
names += sizes
print(len(names), names == sorted(set(names)), sizes[changed], deleted in sizes, sizes.get(new))
scan = os.scandir(top)
begun = [next(scan).name for _ in range(page + 88)]
time.sleep(0.2)
os.rename(top, top + "-moved")
print(begun + [entry.name for entry in scan] == sorted(names + [new]))
END
python3 "$work/ahead.py" "$QUORUMFS" "$mnt/ahead" $page >"$work/ahead"
is "$(sed -n 1p "$work/ahead")" "$((6 * page - 1)) True 17 False None" \
  "a listing shows changes to entries that the daemon had read ahead"
is "$(sed -n 2p "$work/ahead")" "True" "a directory that is renamed during a listing is listed completely"
finish

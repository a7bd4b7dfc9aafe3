#!/usr/bin/env bash
# Goal: `mount -o remount,ro` makes a mount read-only, and `mount -o remount,rw` makes it writable again. Neither
# changes other flags by accident, and a remount that is refused changes nothing.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
if [ "$(id -u)" -ne 0 ]; then
  skip "mount -o remount" "needs root"
  finish
fi

# mount8 ARGUMENT...: runs mount(8) in a private mount namespace, in which /sbin contains the link to the mount helper.
# The read-only state belongs to the filesystem, so it changes in every namespace. Prints the flags of the mount in that
# namespace.
mkdir "$work/sbin"
ln -s "$QUORUMFS" "$work/sbin/mount.fuse.quorumfs"
mount8() {
  unshare -m sh -c 'mount --bind "$work/sbin" /sbin && mount "$@" "$mnt" && findmnt -n -o VFS-OPTIONS "$mnt"' sh "$@"
}
export -f mount8
export work mnt
flags() { findmnt -n -o VFS-OPTIONS "$mnt" | cut -d, -f2-; }

mount_store allow_other || exit 1
echo blue >"$mnt/colour"
mkdir "$mnt/dir" && setfattr -n user.a -v 1 "$mnt/colour"
is "$(mount8 -o remount,ro 2>&1)" "ro,$(flags)" "remount,ro succeeds and keeps the other flags"
fails_with 1 "Read-only file system" "a write fails after remount,ro" bash -c "echo red >'$mnt/colour'"
passes "put fails after remount,ro" not "$QUORUMFS" put "$mnt/colour" red
is "$(cat "$mnt/colour")" blue "reads work after remount,ro"
passes "status works after remount,ro" "$QUORUMFS" status "$mnt"
is "$(mount8 -o remount,rw 2>&1)" "rw,$(flags)" "remount,rw succeeds and keeps the other flags"
passes "a write succeeds after remount,rw" bash -c "echo green >'$mnt/colour'"
has "$(mount8 -o remount,noexec 2>&1)" "rw,nosuid,nodev,noexec" "a remount can set noexec"

exec 3>>"$mnt/colour"
fails_with 32 "a file is open for writing" "remount,ro is refused while a file is open for writing" mount8 -o remount,ro
exec 3>&-
fails_with 1 "unknown option 'colour'" "a remount with an unknown option is refused" mount8 -o remount,ro,colour
passes "the mount is still writable after the refused remounts" bash -c "echo more >>'$mnt/colour'"

echo "$(findmnt -n -o SOURCE "$mnt") $mnt fuse.quorumfs timeout=9s,allow_other,nofail 0 0" >"$work/fstab"
is "$(mount8 --fstab "$work/fstab" -o remount,ro 2>"$work/warning")" "ro,$(flags)" \
  "with an fstab entry, remount,ro keeps nosuid and nodev"
has "$(cat "$work/warning")" "leaves these options as they were: timeout;" \
  "a remount names the options that it does not apply"

unmount_store
mount_store ro || exit 1
fails_with 32 "started with the option ro" "remount,rw is refused if the store was mounted with ro" mount8 -o remount,rw
mount -i -o remount,rw "$mnt"
is "$(findmnt -n -o VFS-OPTIONS "$mnt" | cut -d, -f1)" rw "mount -i clears the kernel's flag"
for change in ': >colour' 'echo x >>colour' \
  ': <>colour' ': >new' 'mkfifo new' 'mkdir new' 'ln -s colour new' 'ln colour new' \
  'mv colour new' 'rm colour' 'rmdir dir' 'chmod 600 colour' 'touch dir' 'setfattr -n user.b -v 1 colour' \
  'setfattr -x user.a colour' 'perl -MFcntl -e "sysopen F, q(colour), O_RDONLY | O_TRUNC or die \$!"' \
  "'$QUORUMFS' put colour red" "'$QUORUMFS' delete colour" "'$QUORUMFS' gc ."; do
  has "$(cd "$mnt" && bash -c "$change" 2>&1 | tr R r)" "read-only" "the daemon refuses: ${change//$QUORUMFS/quorumfs}"
done
is "$(cat "$mnt/colour")" $'green\nmore' "the file has the content that was written while the mount was writable"
finish

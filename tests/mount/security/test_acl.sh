#!/usr/bin/env bash
# Goal: POSIX access control lists stay consistent with the mode, are inherited, and control the access of other users.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
if [ "$(id -u)" -ne 0 ]; then
  skip "access control lists" "it takes several users"
  finish
fi

chmod 755 "$work"
mount_store nodes=3,allow_other || exit 1
chmod 755 "$mnt"
cd "$mnt" || exit 1
as() { # UID COMMAND...
  local uid=$1
  shift
  setpriv --reuid "$uid" --regid "$uid" --clear-groups "$@"
}
acl() { getfacl -ncp --omit-header "$1" | sed '/^$/d' | cut -f1 | paste -sd' '; }

echo secret >f
chmod 600 f
fails_with 1 "Permission denied" "another user cannot read a file of mode 600" as 1001 cat f
setfacl -m u:1001:r f
is "$(as 1001 cat f)" secret "setfacl lets another user read"
fails_with 1 "Permission denied" "a user whom the ACL grants read access cannot write" as 1001 bash -c 'echo x >f'
fails_with 1 "Permission denied" "a user who is not in the ACL cannot read" as 1002 cat f
is "$(acl f)" "user::rw- user:1001:r-- group::--- mask::r-- other::---" "getfacl shows the ACL"
is "$(stat -c %a f)" 640 "the group bits of the mode show the ACL mask"
chmod 600 f
is "$(acl f)" "user::rw- user:1001:r-- group::--- mask::--- other::---" "chmod changes the ACL mask"

fails_with 1 "Permission denied" "clearing the ACL mask with chmod revokes a listed user's access" as 1001 cat f
chmod 660 f
is "$(as 1001 cat f)" secret "restoring the ACL mask with chmod restores a listed user's access"
setfacl -m g:1003:rw f
passes "a group entry in the ACL grants write access" as 1003 bash -c 'echo more >>f'
fails_with 1 "Operation not permitted" "only the owner can change the ACL" as 1003 setfacl -m u:1003:rw f
setfacl -m m::r f
fails_with 1 "Permission denied" "a mask set by setfacl limits the access of a listed group" \
  as 1003 bash -c 'echo more >>f'
is "$(stat -c %a f)" 640 "a mask set by setfacl shows in the mode"
setfacl -b f
is "$(acl f) $(stat -c %a f)" "user::rw- group::--- other::--- 600" "setfacl -b removes the ACL"
is_empty "$(getfattr -d -m - f)" "no extended attribute remains after setfacl -b"
setfacl -m u::rwx,g::rx,o::x f
is "$(stat -c %a f)$(getfattr -d -m - f)" 751 "an ACL that the mode can express changes only the mode"

# Test default ACLs.
mkdir d
passes "removing a default ACL that does not exist succeeds" setfattr -x system.posix_acl_default d
passes "removing an access ACL that does not exist succeeds" setfattr -x system.posix_acl_access d
passes "setting an empty default ACL succeeds" setfattr -n system.posix_acl_default -v 0x02000000 d
is_empty "$(getfattr -d -m - d)" "an empty default ACL is not stored"
fails_with 1 "Operation not permitted" "only the owner can remove an ACL that does not exist" \
  as 1001 setfattr -x system.posix_acl_default d
setfacl -m d:u:1001:rwx,d:g::rx,d:o::- d
is "$(acl d | tr ' ' '\n' | grep -c ^default)" 5 "a directory can have a default ACL"
(umask 077 && echo x >d/file && mkdir d/sub && : >d/empty && ln -s file d/link && mkfifo d/fifo)
is "$(acl d/file)" "user::rw- user:1001:rwx group::r-x mask::rw- other::---" \
  "a new file inherits the default ACL, regardless of the umask"
is "$(stat -c %a d/file) $(stat -c %a d/empty) $(stat -c %a d/fifo) $(stat -c %a d/sub)" "660 660 660 770" \
  "the default ACL determines the mode of new files and directories"
is "$(acl d/sub | tr ' ' '\n' | grep -c ^default)" 5 "a new subdirectory inherits the default ACL as its own default"
echo y >d/sub/deep
chmod 700 d
as 1001 cat d/sub/deep >/dev/null 2>&1
is "$?" 1 "a parent directory that denies access blocks a user listed in the file's ACL"
setfacl -m u:1001:rx d
is "$(as 1001 cat d/sub/deep)" y "a user listed in a directory's ACL can traverse the directory"
is_empty "$(getfattr -h -d -m - d/link)" "symlinks inherit no ACL"
python3 -c '
import os
fd = os.open("d/both", os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
os.write(fd, b"x")'
is "$(stat -c %a d/both)" 600 "the mode passed to open limits the inherited ACL"
fails_with 1 "Permission denied" "a listed user cannot read a file that was created with mode 600" as 1001 cat d/both
setfacl -k d
(umask 027 && echo x >d/later)
is "$(stat -c %a d/later)$(getfattr -d -m - d/later)" 640 "the umask applies again after the default ACL is removed"
(umask 077 && mkdir plain && echo x >plain/f && mkfifo plain/p)
is "$(stat -c %a plain) $(stat -c %a plain/f) $(stat -c %a plain/p)" "700 600 600" \
  "the umask applies in a directory that never had a default ACL"

setfacl -m u:1001:rw f
cp -a f copy
is "$(acl copy)" "$(acl f)" "cp -a copies ACLs"
rsync -aA d/ e/
is "$(acl e/sub)" "$(acl d/sub)" "rsync -A copies ACLs"
mv f moved
before=$(acl moved)
cd / || exit 1
unmount_store
mount_store allow_other || exit 1
cd "$mnt" || exit 1
is "$(acl moved)" "$before" "an ACL survives a rename and a remount"
chown 1002:1002 moved
chmod 2770 moved
as 1002 setfacl -m u:1001:r moved
is "$(stat -c %a moved)" 2750 "setfacl keeps the set-gid bit if the owner is in the file's group"
chgrp 1003 moved
chmod 2770 moved
as 1002 setfacl -m u:1001:rw moved
is "$(stat -c %a moved)" 770 "setfacl clears the set-gid bit if the owner is not in the file's group"

truncate -s 9 hole && chmod 666 hole && exec 3<>hole
setfacl -m o::- hole
fails_with 1 "Permission denied" "an ACL takes effect on an open file that is one hole" as 1001 cat hole
passes "such a file reports a block, because a mapping may have written to it" test "$(stat -c %b hole)" -gt 0
exec 3<&-

is "$(python3 "$top/tests/mount/security/revoked_rights.py" acl busy busy)" granted: \
  "an ACL takes effect on a file that is being written"
if setpriv --reuid 65534 unshare --user true 2>/dev/null; then
  is "$(python3 "$top/tests/mount/security/revoked_rights.py" service busy-too busy-too)" granted: \
    "it also does for a service whose user namespace maps the file's owner"
else
  skip "an ACL takes effect in a user namespace" "no user namespaces here"
fi
passes "CAP_DAC_READ_SEARCH still reads that file" \
  as 1001 --inh-caps +dac_read_search --ambient-caps +dac_read_search head -c 1 busy
chgrp 1003 busy && setfacl -m g::r busy
passes "so does a supplementary group" setpriv --reuid 1001 --regid 1001 --groups 1003 head -c 1 busy
cd / || exit 1
finish

#!/usr/bin/env bash
# Goal: a restored file is open to no more users than the original was, whoever restores it and whatever has its directory's name.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "restoring the files of other users" || finish
request_timeout_ms=30000
chmod 755 "$work"
mount_store allow_other,snapshot_interval=1h || exit 1
cd "$mnt" || exit 1

# --- owners that cannot be kept ---
without_chown() { setpriv --bounding-set=-chown --groups 5003 "$QUORUMFS" "$@"; }
modes() { (cd "$1" && stat -c '%n:%a:%u:%g' -- * | xargs); }
mkdir -p tools/directory "$work/into" && mkfifo tools/fifo && ln -s program tools/link
for name in program private member own; do echo x >"tools/$name"; done
ln tools/program tools/second
chown -h 5001:5001 tools/{directory,fifo,link,program,private} && chown 5001:5003 tools/member
chmod 6755 tools/{directory,fifo,program,own} && chmod 2750 tools/{member,private}
"$QUORUMFS" snapshot create tools "$mnt" >/dev/null
safe="directory:755:0:0 fifo:755:0:0 link:777:0:0 member:750:0:5003 own:6755:0:0 private:700:0:0 program:755:0:0 second:755:0:0"
rm -r tools
without_chown undelete tools --into "$work/into" >/dev/null 2>"$work/errors"
is "$? $(grep -c 'without its owner' "$work/errors")" "1 6" "undelete reports each owner that it cannot keep"
is "$(modes "$work/into/tools")" "$safe" "those files lose their set-ID bits, and another group gains nothing"
is "$(stat -c %h "$work/into/tools/program")" 2 "their hard links are kept"
fails_with 1 "without its owner" "restore reports it too" without_chown restore --at tools tools/program
is "$(modes tools)" program:755:0:0 "restore also clears the set-ID bits"

cd / && unmount_store
finish

#!/usr/bin/env bash
# Goal: set-ID bits and capabilities are cleared when a file is written, truncated or given a new owner, as on a local
# filesystem. stat(2) shows the change immediately.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
allow=
[ "$(id -u)" -ne 0 ] || allow=,allow_other
mount_store "nodes=3$allow" || exit 1

if [ "$(id -u)" -eq 0 ]; then
  mkdir "$work/plain"
  chmod 755 "$mnt"
  chmod 755 "$work"
  for dir in "$work/plain" "$mnt"; do
    (cd "$dir" && python3 -u "$top/tests/mount/security/setid.py" 2>&1) >"$work/$(basename "$dir").out"
  done
  diff "$work/plain.out" "$work/mnt.out" >"$work/differences"
  passes "the script ran at least 300 set-ID cases" test "$(wc -l <"$work/mnt.out")" -ge 300
  has "$(tail -n 1 "$work/mnt.out")" "chown without a name" "the script ran to its end"
  is_empty "$(head -20 "$work/differences")" \
    "set-ID bits and capabilities are cleared in the same cases as on a plain filesystem"
  has "$(cat "$work/mnt.out")" "65534 write 4755: 0 755" "a write by an ordinary user clears the set-user-ID bit"
else
  skip "set-ID bits and capabilities are cleared as on a local filesystem" "only root can change a file's owner"
fi

finish

#!/usr/bin/env bash
# Goal: `get --json` prints several paths or a tree as they were at one point in time, with the caller's rights.
# get_many.py has the checks.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

# Copy the program, because the build directory may be inaccessible to an ordinary user.
chmod 755 "$work"
cp "$QUORUMFS" "$work/quorumfs"
chmod 755 "$work/quorumfs"
parts=(lines values paths busy stalled)
if needs_root "other users read what their rights allow"; then
  mount_store allow_other || exit 1
  parts+=(users)
else
  mount_store || exit 1
fi
is_over_etcd || parts+=(snapshots overflow)
relay_points python3 "$top/tests/mount/commands/get_many.py" "$work/quorumfs" "$mnt" "${parts[@]}"
unmount_store
fails_with 2 '{"code":"usage",' "-j among other short options applies to an error in the arguments" \
  "$QUORUMFS" get -rj --bogus "$mnt"
finish

#!/usr/bin/env bash
# Goal: after an upgrade, `status` and `mount` report that the daemon still runs the old program, and explain how to
# switch to the new one. The store is unchanged by the switch.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
new=$QUORUMFS
version=$("$new" --version | awk 'NR == 1 { print $2 }')
program=$(readlink -f "$new")
# Create two copies of the program: one with a different build ID, and one that also has the lowest possible version.
mkdir "$work/rebuilt" "$work/older"
objcopy --dump-section .note.gnu.build-id="$work/note" "$program" "$work/copy"
{ head -c 16 "$work/note" && printf '\001\002\003\004\005\006' && tail -c +23 "$work/note"; } >"$work/note2"
objcopy --update-section .note.gnu.build-id="$work/note2" "$program" "$work/rebuilt/quorumfs"
LC_ALL=C sed "s/${version//./\\.}/${version//[1-9]/0}/g" "$work/rebuilt/quorumfs" >"$work/older/quorumfs"
chmod 755 "$work/rebuilt/quorumfs" "$work/older/quorumfs"

mount_store nodes=1 || exit 1
is_empty "$("$new" status "$mnt" 2>&1 >/dev/null)" "status prints no upgrade notice if the daemon runs the same program"
is_empty "$("$work/older/quorumfs" status "$mnt" 2>&1 >/dev/null)" \
  "an older program prints no upgrade notice about a newer daemon"
own=$(sed -n 's/^  "build": "\([0-9a-f]*\)",$/\1/p' "$mnt/.quorumfs/status.json")
is "${#own}" 12 "status.json contains the build ID"
echo precious >"$mnt/k"
unmount_store

QUORUMFS=$work/older/quorumfs mount_store || exit 1
said="quorumfs: the daemon runs quorumfs ${version//[1-9]/0} (build 010203040506), \
but this program is $version (build $own); \
to upgrade the daemon, mount the store again with the same options after unmounting it with: $program umount $mnt"
is "$("$new" status "$mnt" 2>&1 >/dev/null)" "$said" "status reports that the daemon runs an older version"
"$new" status "$mnt" >/dev/null 2>&1
is "$?" 0 "status still exits with 0 when the daemon is older"
is_empty "$("$new" status --json "$mnt" 2>&1 >/dev/null)" "status --json prints no upgrade notice"
is "$("$new" mount --reuse -o "store=$store" "$mnt" 2>&1 >/dev/null)" "$said" \
  "mount --reuse reports that the daemon runs an older version"
has "$(QUORUMFS_UNMOUNT='./mount.sh -u' "$new" mount --reuse -o "store=$store" "$mnt" 2>&1)" \
  "unmounting it with: ./mount.sh -u $mnt" "the upgrade notice suggests the unmount command in QUORUMFS_UNMOUNT"
passes "the suggested umount command succeeds" "$program" umount "$mnt"
wait "$daemon"
mount_store || exit 1
is "$(cat "$mnt/k") $("$new" status "$mnt" 2>&1 >/dev/null)" "precious " \
  "after a remount with the new program, the data is intact and the notice is gone"
unmount_store

set_schema() { # SCHEMA NODE...
  local node
  for node in "${@:2}"; do edit_replica "$node" "PRAGMA user_version = $1"; done
}
refused() { # SCHEMA TEXT NAME
  set_schema "$1" 1
  sums=$(cd "$store" && md5sum node-*/* store.conf)
  fails_with 2 "$2" "$3" "$new" mount -o "store=$store" "$mnt"
  is "$(cd "$store" && md5sum node-*/* store.conf)" "$sums" "the refused mount leaves the store's files unchanged"
}
schema=$("$new" --version | awk '/^store schema/ { print $3 }')
refused 14 \
  "was written by an older version of quorumfs (schema 14; this version uses $schema); mount it with that version" \
  "mount refuses a store of an earlier schema"
refused $((schema + 1)) "was written by a newer version of quorumfs" "mount refuses a store with a newer schema"
set_schema "$schema" 1

mkdir "$work/schema"
# This copy reports no schema, like version 0.2.0.
perl -0777 -pe 's/\0schema\0/\0schemb\0/g' "$work/older/quorumfs" >"$work/schema/quorumfs"
chmod 755 "$work/schema/quorumfs"
QUORUMFS=$work/schema/quorumfs mount_store || exit 1
has "$("$new" status "$mnt" 2>&1 >/dev/null)" "which uses a different store format; to upgrade, see 'Upgrade quorumfs" \
  "status points to the guide if the new program has another schema"
unmount_store

QUORUMFS=$work/rebuilt/quorumfs mount_store || exit 1
has "$("$new" status "$mnt" 2>&1 >/dev/null)" "runs quorumfs $version (build 010203040506)" \
  "status reports a daemon that runs another build of the same version"
finish

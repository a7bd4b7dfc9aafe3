#!/usr/bin/env bash
# Goal: a copy that keeps extended attributes keeps a key's deadline, and expires even if that has passed.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
expires=user.quorumfs.expires
export RESTIC_PASSWORD=test RESTIC_REPOSITORY=$work/repository RESTIC_CACHE_DIR=$work/cache
mount_store || exit 1
restic -q init || exit 1
deadline() { getfattr --absolute-names --only-values -n $expires "$1"; }

# Each of these copies the files of the directory FROM into the directory TO.
with_cp() { cp -a "$1/." "$2"; }
with_rsync() { rsync -aX "$1/" "$2/"; }
with_tar() { set -o pipefail && tar --xattrs -cC "$1" . | tar --xattrs --xattrs-include='*' -xC "$2"; }
with_python() { python3 -c 'import shutil, sys; shutil.copytree(*sys.argv[1:], dirs_exist_ok=True)' "$1" "$2"; }
with_restic() { (cd "$1" && restic -q backup --force .) && restic -q restore latest --target "$2" >/dev/null; }

mkdir "$mnt/keys" "$work/expired"
"$QUORUMFS" put -q "$mnt/keys/token" secret --ttl 1h
echo plain | tee "$mnt/keys/plain" "$work/expired"/{plain,token} >/dev/null
random_bytes 300000 >"$work/expired/large"
setfattr -n $expires -v 1000000000.000 "$work/expired"/{token,large} || exit 1

for tool in cp rsync tar restic python; do
  mkdir "$mnt/$tool" "$mnt/$tool-late"
  is_empty "$("with_$tool" "$mnt/keys" "$mnt/$tool" 2>&1)" "$tool copies an expiring key"
  is "$(deadline "$mnt/$tool/token") $(getfattr -d "$mnt/$tool/plain")" "$(deadline "$mnt/keys/token") " \
    "$tool keeps the deadline, and gives none to another key"
  is_empty "$("with_$tool" "$work/expired" "$mnt/$tool-late" 2>&1)" "$tool restores keys whose deadline has passed"
done
has_only_plain() { [ "$(ls -A "$mnt/$1-late")" = plain ]; }
for tool in cp rsync tar restic python; do
  passes "the late keys from $tool expire" within 60 has_only_plain $tool
done

if is_over_etcd; then
  state=$(realpath -e "$mnt/.quorumfs/at/-0s")
else
  state=$mnt/.quorumfs/snapshots/keys && mkdir "$state"
fi
cp -a "$state/keys/token" "$mnt/from-snapshot"
is "$(deadline "$mnt/from-snapshot")" "$(deadline "$mnt/keys/token")" "a copy from a snapshot keeps the deadline"

rm "$mnt/cp/token" && "$QUORUMFS" undelete -q "$mnt/cp/token" --into "$mnt/tar-late"
is "$(cat "$mnt/tar-late/token")$(getfattr -d "$mnt/tar-late/token")" secret "undelete --into gives a permanent copy"

setfattr -x $expires "$mnt/keys/token" && rsync -aX "$mnt/keys/" "$mnt/rsync/"
is "$? $(cat "$mnt/rsync/token")$(getfattr -d "$mnt"/{keys,rsync}/token)" "0 secret" \
  "removing the attribute clears the deadline, also through rsync"

(umask 77 && echo secret >"$mnt/revoked") && setfattr -n $expires -v 1000000000 "$mnt/revoked"
is_empty "$(existing "$mnt/revoked")" "a past deadline from another process deletes a key at once"
finish

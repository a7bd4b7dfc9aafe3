#!/usr/bin/env bash
# Goal: through bindfs and nfs-ganesha, which open files as root, an ordinary user gains nothing from the control files,
# and can delete a large directory while listing it.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
needs_root "exports" || finish
if ! command -v bindfs >/dev/null || ! command -v ganesha.nfsd >/dev/null; then
  skip "exports" "bindfs or nfs-ganesha is not installed"
  finish
fi
chmod 755 "$work"
mount_store allow_other || exit 1 # The NFS server removes files as its client.
mkdir -m 700 "$mnt/private"
"$QUORUMFS" put -q "$mnt/private/secret" original
mkdir "$mnt/.quorumfs/snapshots/secret"
for directory in bindfs nfs; do
  mkdir -m 777 "$mnt/$directory"
  (cd "$mnt/$directory" && seq -f 'file%04g' 3000 | xargs touch)
done
mapfile -t control_files \
  < <(find "$mnt/.quorumfs/" \( -name at -o -name snapshots -o -name keys \) -prune -o -type f -printf '%P\n')
use() { relay_points python3 "$top/tests/mount/applications/exports.py" "$1" "$2" "${control_files[@]}"; }
check_store() {
  is "$(cat "$mnt/private/secret")" original "$1: root's private file is unchanged"
  is "$(find "$mnt/$1" -type f | wc -l)" 0 "$1: all files are deleted"
}

# Without direct I/O, the kernel would not read a control file, whose size is 0.
mkdir "$work/view"
bindfs -o direct_io "$mnt" "$work/view" || exit 1
use bindfs "$work/view"
umount "$work/view"
check_store bindfs

port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
cat >"$work/ganesha.conf" <<END
NFS_CORE_PARAM { Protocols = 4; Bind_addr = 127.0.0.1; NFS_Port = $port;
  Enable_UDP = false; Enable_NLM = false; Enable_RQUOTA = false; }
NFSV4 { Graceless = true; RecoveryRoot = "$work/recovery"; }
NFS_KRB5 { Active_krb5 = false; }
EXPORT { Export_Id = 1; Path = "$mnt"; Pseudo = /export; Access_Type = RW; SecType = sys; FSAL { Name = VFS; } }
END
ganesha.nfsd -F -f "$work/ganesha.conf" -L "$work/ganesha.log" -p "$work/ganesha.pid" &
server=$!
echo "$server" >>"$work/pids"
if within 60 grep -q "NFS SERVER INITIALIZED" "$work/ganesha.log"; then
  use nfs "$port"
else
  not_ok "nfs-ganesha starts" "$(tail "$work/ganesha.log")"
fi
kill -KILL "$server"
wait "$server" 2>/dev/null
check_store nfs
finish

#!/usr/bin/env bash
# Goal: a mount accepts the private key files that real systems provide, refuses others with advice that works, never
# ignores the key option, and keeps the key out of core dumps.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
unset ENCRYPTED
. "$top/tests/lib/etcd.sh"
start_etcd single && make_key "$work/key" && make_key "$work/other" && chmod 755 "$work" || exit 1
keyed=encryption_key_file=$work/key stranger=$(($(id -u) + 1))
mount_host a "$keyed" && echo swordfish >"$work/a/secret" || exit 1

# ---- permissions of the file ----

key_is_refused() { mount_is_refused "$(etcd_options),encryption_key_file=$1" "${@:2}"; } # FILE PART NAME
key_is_accepted() {                                                                      # FILE NAME
  mount_host b "ro,encryption_key_file=$1"
  is "$(cat "$work/b/secret")" swordfish "$2"
  unmount_host b
}
copy_key() { install -m "$1" "$work/key" "$2" || exit 1; } # MODE FILE

# Every directory above an exposed file must be open to others.
exposed=$(mktemp -d /tmp/quorumfs-keys-XXXXXX) && chmod 755 "$exposed" || exit 1
remove_exposed() {
  umount -q "$exposed/single" "$exposed/volume" 2>/dev/null
  rm -rf --one-file-system "$exposed"
}
at_exit+=(remove_exposed)
file=$exposed/key

for mode in 440 660; do
  copy_key $mode "$file"
  key_is_accepted "$file" "a key file with mode $mode is accepted"
done
for mode in 604 602; do
  copy_key $mode "$file"
  key_is_refused "$file" "chmod 600" "a key file with mode $mode is refused"
done
for entries in "u:$stranger:r" "g:$stranger:r" "$(seq -s, -f 'u:%.0f:r' "$stranger" $((stranger + 40)))"; do
  copy_key 600 "$file" && setfacl -m "$entries" "$file" || exit 1
  key_is_refused "$file" "chmod 600" "so is one whose ACL admits others (${entries:0:12})"
done
chmod 600 "$file"
key_is_accepted "$file" "the advice works, because the mask then denies what the ACL grants"

private=$exposed/private
mkdir -m 700 "$private" && mkdir -m 755 "$private/sub" && copy_key 644 "$private/sub/key" && copy_key 644 "$file" &&
  ln -s private/sub/key "$exposed/inward" && ln -s ../key "$private/outward" || exit 1
key_is_accepted "$exposed/inward" "any mode is accepted below a private directory"
key_is_refused "$private/outward" "chmod 600" "a link in a private directory does not make its target private"
ln "$private/sub/key" "$exposed/second" || exit 1
key_is_refused "$private/sub/key" "chmod 600" "a file with a second name is not private there"
rm "$exposed/second" && setfacl -m "u:$stranger:x" "$private" || exit 1
key_is_refused "$private/sub/key" "chmod 600" "a directory whose ACL admits another user is not private"

mkdir -m 755 "$exposed/volume" && copy_key 644 "$exposed/volume/key" && touch "$exposed/single" || exit 1
if mount --bind "$file" "$exposed/single" 2>/dev/null; then
  key_is_refused "$exposed/single" "chmod 600" "a file that is mounted writable is refused"
  mount -o remount,bind,ro "$exposed/single" && mount -o bind,ro "$exposed/volume" "$exposed/volume" || exit 1
  key_is_accepted "$exposed/single" "a single file that is mounted read-only is accepted"
  key_is_refused "$exposed/volume/key" "read-only, so provide it with the mode 440" \
    "the advice for a read-only volume does not need chmod"
else
  skip "key files on read-only mounts" "bind mounts need root"
fi

# ---- the key option of a store that is already mounted ----

reuse() { "$QUORUMFS" mount -q --reuse -o "$(etcd_options)$1" "$work/$2"; } # OPTIONS HOST
reuse_is_refused() {                                                        # OPTIONS HOST PART NAME
  fails_with 2 "already mounted $3" "$4" "$QUORUMFS" mount -q --reuse -o "$(etcd_options)$1" "$work/$2"
}
mount_host plain prefix=/plain && ln -s key "$work/alias" || exit 1
reuse_is_refused ",prefix=/plain,$keyed" plain "without encryption_key_file" "--reuse refuses a key for a plain mount"
reuse_is_refused "" a "with encryption_key_file" "it refuses an encrypted mount if no key is given"
reuse_is_refused ",encryption_key_file=$work/other" a "with another" "it refuses another key file"
reuse ",$keyed" a && reuse ",encryption_key_file=$work/alias" a
is $? 0 "it accepts the same key file, also under another name"
unmount_host plain

# ---- core dumps ----

is "$(cat "/proc/${host_pid[a]}/coredump_filter")" 00000000 "a debugger's core dump omits the daemon's memory"
# The kernel reports whether it has dumped core only to the parent.
python3 - "$QUORUMFS" mount -f -o "$(etcd_options),ro,$keyed" "$work/b" >"$work/ending" 2>>"$work/log" <<'END'
import os, resource, signal, subprocess, sys
hard_limit = resource.getrlimit(resource.RLIMIT_CORE)[1]
resource.setrlimit(resource.RLIMIT_CORE, (hard_limit, hard_limit))
daemon = subprocess.Popen(sys.argv[1:], stdout=subprocess.PIPE)
print(daemon.stdout.readline().split()[0].decode(), end=" ")
daemon.send_signal(signal.SIGXCPU)
status = os.waitpid(daemon.pid, 0)[1]
print(os.WIFSIGNALED(status), os.WCOREDUMP(status))
END
is "$(<"$work/ending")" "mounted True False" "a daemon that crashes does not dump core"
unmount_host a

# ---- keys and ciphers that cannot be used ----

head -c 32 /dev/zero | base64 >"$work/other"
creation_is_refused "$(etcd_options),prefix=/zero,encryption_key_file=$work/other" "consists of zeros" \
  "a new store refuses a key of zeros"
is "$(etcd_ctl get --prefix /zero/)" "" "the store is then not created"
# An earlier version could create such a store. The text after the UUID is the key's check value (format.md).
uuid=00000000-0000-4000-8000-000000000000
check=$(openssl kdf -binary -keylen 16 -kdfopt digest:SHA256 -kdfopt "hexkey:$(printf %064d 0)" -kdfopt "salt:$uuid" \
  -kdfopt "info:quorumfs check" HKDF | base64)
etcd_ctl put /zero/format "quorumfs 6 $uuid aes-siv $check" >/dev/null || exit 1
mount_host zero "prefix=/zero,encryption_key_file=$work/other" && echo kept >"$work/zero/key"
is "$(cat "$work/zero/key")" kept "an existing store with that key still opens"
unmount_host zero

preload nocipher.so
key_is_refused "$work/key" "GnuTLS refuses the cipher" "a mount fails with a message if the library refuses the cipher"
creation_is_refused "$(etcd_options),prefix=/new,$keyed" "FIPS" "so does one that would create a store"
is "$(etcd_ctl get --prefix /new/)" "" "it has created nothing"
finish

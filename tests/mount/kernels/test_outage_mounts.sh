#!/usr/bin/env bash
# Goal: an outage removes no mount inside the store. A stock kernel takes any failed lookup of a name that it knows for
# a removal, and detaches the mounts on and below that name.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "mounts inside the store" || finish
request_timeout_ms=2000

begin_outage() {
  if is_over_etcd; then kill_member 1 && kill_member 2; else "$QUORUMFS" nodes -q "$mnt" 1 2 3 4 5 crash; fi
}
end_outage() {
  if is_over_etcd; then start_member 1 && start_member 2; else "$QUORUMFS" nodes -q "$mnt" 1 2 3 4 5 up; fi
}
can_write() { echo x >"$mnt/probe"; }
is_past() { [ "$(now_ms)" -gt "$1" ]; }

mount_store || exit 1
mkdir -p "$mnt"/app/{conf,db} "$work/disk"
echo policy >"$mnt/app/conf/policy"
echo outside >"$work/file" && : >"$mnt/app/file"
mount -o bind,ro,nosuid,nodev "$mnt/app/conf" "$mnt/app/conf" && mount --bind "$work/disk" "$mnt/app/db" &&
  mount --bind "$work/file" "$mnt/app/file" || exit 1
"$QUORUMFS" put -q "$mnt/token" secret --ttl 10s || exit 1
deadline=$(($(now_ms) + 10000))
cat "$mnt/token" "$mnt/token" >/dev/null 2>&1

begin_outage
passes "writes fail during the outage" within 60 not can_write
within 60 is_past "$deadline"
# An exclusive creation makes the kernel look the name up again, however recently it has cached it.
for name in app app/conf app/db app/file; do
  stat "$mnt/$name"
  mkdir "$mnt/$name"
done >/dev/null 2>&1
passes "a file that has expired meanwhile cannot be read" not cat "$mnt/token"
is "$(dd if=/dev/null of="$mnt/token" conv=excl 2>&1 | grep -c 'File exists')" 0 "nor is it said to exist"
end_outage
passes "writes succeed after the outage" within 120 can_write

fails_with 1 "Read-only file system" "a read-only bind mount stays read-only" touch "$mnt/app/conf/policy"
echo row >"$mnt/app/db/row"
is "$(cat "$work/disk/row")" row "a write below another mount reaches that mount"
is "$(cat "$mnt/app/file")" outside "a mount on a file stays"
umount "$mnt"/app/{conf,db,file}
finish

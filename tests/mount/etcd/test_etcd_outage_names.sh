#!/usr/bin/env bash
# Goal: a call that begins during an outage of etcd never reaches a file that another host has moved away before.
# A lookup that times out confirms a known name, so the rest of the call must fail even if etcd is back by then.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"

start_etcd any && mount_host a || exit 1
start_server relay python3 "$top/tests/lib/relay.py" "$etcd_host" 23911:23791
within 60 listens 23911 || exit 1
etcd_endpoints=http://$etcd_host:23911 request_timeout_ms=1000 mount_host b || exit 1
a=$work/a b=$work/b relay=$(server_pid relay)
reads_as() { [ "$(cat "$b/d/f" 2>&1)" = "$1" ]; }

# The delays only aim at the moment after the lookup has failed. Each check holds for any timing.
for delay in 1.3 2.3; do
  mkdir -p "$a/d" && echo "old $delay" >"$a/d/f" && within 60 reads_as "old $delay" || exit 1
  kill -STOP "$relay"
  mv "$a/d" "$a/moved-$delay" && mkdir "$a/d" && echo new >"$a/d/f" || exit 1
  within 60 not ls "$b" >/dev/null 2>&1
  (sleep "$delay" && kill -CONT "$relay") &
  { echo line >>"$b/d/f"; } 2>/dev/null
  wait $!
  passes "the host recovers after $delay s" within 60 ls "$b/d"
  is "$(cat "$a/moved-$delay/f")" "old $delay" "an append does not reach the moved file after $delay s"
done

# A working directory, like a bind mount, is reached without a lookup, so no later lookup verifies its name.
cd "$b/d" && kill -STOP "$relay" || exit 1
within 60 not ls "$b" >/dev/null 2>&1
passes "a stat of a working directory's name fails during the outage" not stat "$b/d"
kill -CONT "$relay"
within 60 touch "$b/probe" || exit 1
is "$(cat f 2>&1)" new "that directory works as soon as the host has recovered"
cd / || exit 1

# overlayfs goes on after an error when it asks whether a directory is opaque, so one refusal does not end its call.
for delay in 1.4 2.4; do
  needs_root "an overlay shows no hidden file after $delay s" || continue
  d=opaque-$delay
  mkdir -p "$a/$d" "$work/low/$d" "$work/merged" && echo hidden >"$work/low/$d/f" &&
    python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.overlay.opaque", b"y")' "$a/$d" &&
    within 60 ls "$b/$d" && mount -t overlay overlay -o "userxattr,lowerdir=$b:$work/low" "$work/merged" || exit 1
  kill -STOP "$relay"
  within 60 not ls "$b"
  (sleep "$delay" && kill -CONT "$relay") &
  passes "an overlay shows no hidden file after $delay s" not cat "$work/merged/$d/f"
  wait $!
  umount "$work/merged"
done

for delay in 1.5 2.5; do
  f=file-$delay
  echo old >"$a/$f" && python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.moved", b"1")' "$a/$f" &&
    within 60 cat "$b/$f" || exit 1
  kill -STOP "$relay"
  mv "$a/$f" "$a/moved-$f" && echo new >"$a/$f" && within 60 not ls "$b" || exit 1
  (sleep "$delay" && kill -CONT "$relay") &
  names=$(python3 -c 'import os, sys; print(*os.listxattr(sys.argv[1]))' "$b/$f" 2>/dev/null)
  is "$names" "" "listxattr does not reach the moved file after $delay s"
  wait $!
done

# The kernel checks no permission before it asks for these attributes.
attributes=(trusted.label security.label security.capability)
if needs_root "getxattr does not reach a moved file"; then
  for name in "${attributes[@]}"; do # The value is a valid set of capabilities.
    : >"$a/$name" && setfattr -n "$name" -v 0x0000000200200000000000000000000000000000 "$a/$name" &&
      within 60 getfattr -n "$name" "$b/$name" || exit 1
  done
  kill -STOP "$relay"
  for name in "${attributes[@]}"; do mv "$a/$name" "$a/moved-$name" && : >"$a/$name" || exit 1; done
  within 60 not ls "$b" || exit 1
  (sleep 1.5 && kill -CONT "$relay") &
  readers=($!)
  for name in "${attributes[@]}"; do
    python3 -c 'import os, sys; print(os.getxattr(*sys.argv[1:]))' "$b/$name" "$name" >"$work/$name" 2>/dev/null &
    readers+=($!)
  done
  wait "${readers[@]}"
  for name in "${attributes[@]}"; do
    is_empty "$(cat "$work/$name")" "getxattr of $name does not reach the moved file"
  done
fi
within 60 ls "$b" || exit 1
unmount_host b
finish

#!/usr/bin/env bash
# Goal: a host whose wall clock is wrong makes no key expire early or late, and status names it. tests/lib/clockjump.c
# fakes the clock.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single || exit 1
# shellcheck disable=SC2016 # The wrapper expands the variable.
preload clockjump.so 'QFS_CLOCK=$CLOCK_FILE'
set_clock() { printf '%-31s\n' "$2" | dd of="$work/$1.clock" bs=32 conv=notrunc status=none; }
mount_skewed() { set_clock "$1" "$2" && CLOCK_FILE=$work/$1.clock mount_host "$1"; }
verdict() { "$QUORUMFS" status "$work/$1" | head -1; }
says() { [[ $(verdict "$1") == *"$2"* ]]; }
minutes_left() {
  echo $((($(getfattr --absolute-names --only-values -n user.quorumfs.ttl "$1" | tr -d ms) + 300000) / 600000 * 10))
}
is_stored() { [ -n "$(etcd_ctl get --prefix --keys-only /quorumfs/fs/e/ | grep "$1\$")" ]; }

mount_skewed right 0 || exit 1
"$QUORUMFS" put -q "$work/right/by-right" x --ttl 30m
is "$(verdict right | grep -c clock)" 0 "status mentions no clock while all agree"
mount_skewed fast 7200 && mount_skewed slow -7200 || exit 1

for host in fast slow; do
  "$QUORUMFS" put -q "$work/$host/by-$host" x --ttl 30m
  passes "status names the $host host" within 60 says right "$work/$host is 2h"
done
has "$(verdict right)" "ahead of the store's" "and says which way it is wrong"
has "$("$QUORUMFS" status "$work/right")" "expires the keys and trash entries that have up to 2h left" \
  "and what a restart of the clock would expire"
passes "the store stays healthy" "$QUORUMFS" status "$work/right"

check_keys() { # WHEN HOST...
  local host key
  for host in "${@:2}"; do
    is "$(cd "$work/$host" && echo *)" "by-fast by-right by-slow" "$1, the $host host lists all keys"
    for key in by-fast by-right by-slow; do
      is "$(minutes_left "$work/$host/$key")" 30 "and $key has its time to live"
    done
  done
}
check_keys "with three clocks" right fast slow

for host in fast slow; do
  put_brief "$work/$host/brief" x || exit 1
  passes "a key of the $host host expires" within 60 not test -e "$work/right/brief"
done

set_clock right 86400
passes "status notices a step of the oldest host's clock" within 60 says fast "$work/right is 1d"
check_keys "after that step" right fast

unmount_host right
mount_skewed late 14400 || exit 1
check_keys "after the oldest host has left" fast late
unmount_host fast
unmount_host late
is_stored by-slow
is $? 0 "etcd lists the keys that are stored"
put_brief "$work/slow/brief" x || exit 1
within 60 not is_stored brief
is $? 0 "a slow host deletes a due key by itself"

unmount_host slow
CLOCK_FILE=$work/fast.clock fails_with 1 "120 minutes ahead of etcd's" "a fast host does not start the store's clock" \
  "$QUORUMFS" mount -f -o "$(etcd_options)" "$mnt"
mount_skewed right 0 || exit 1
check_keys "after all hosts have left" right

unmount_host right
set_clock copier 172800
QFS_CLOCK=$work/copier.clock LD_PRELOAD=$work/bin/shim.so \
  "$QUORUMFS" copy "$(etcd_options),timeout=120000ms" "store=$work/copied,nodes=1" >/dev/null
is $? 0 "a fast host copies the store"
is "$(etcd_ctl get --prefix --keys-only /quorumfs/fs/e/ | grep -c by-)" 3 "and deletes no key of its source"

set_clock viewer 172800 && CLOCK_FILE=$work/viewer.clock mount_host viewer ro || exit 1
mount_skewed right 0 || exit 1
passes "a read-only mount follows a younger writable one" within 60 says right "$work/viewer is 2d ahead"
check_keys "next to a fast read-only mount" right viewer
unmount_host viewer

# A power failure of three days. A time namespace stands for the reboot.
if unshare -T --boottime 1000 true 2>/dev/null; then
  rm "$work"/right/by-* && unmount_host right && mount_skewed right -259200 || exit 1
  "$QUORUMFS" put -q "$work/right/by-right" x --ttl 30m
  kill_host right
  restart_member 1 || exit 1
  set_clock rebooted 0 && mkdir "$work/rebooted"
  begin_mount() { # OPTION...
    rm -f "$work/rebooted.err"
    CLOCK_FILE=$work/rebooted.clock unshare -T --boottime 1000 \
      "$QUORUMFS" mount "$@" -o "$(etcd_options)" "$work/rebooted" 2>"$work/rebooted.err" &
    mounting=$!
    passes "after an outage, 'mount $*' says that it waits for the revived session" \
      within 60 grep -q "waiting until host .*$work/right responds" "$work/rebooted.err"
  }
  for option in -f -q; do
    begin_mount "$option"
    kill "$mounting"
    within 60 not pgrep -f "$work/rebooted"
    is $? 0 "a signal ends the command and its daemon"
  done
  begin_mount -q
  expire_host right
  wait "$mounting"
  is $? 0 "and succeeds when that session has ended"
  is_empty "$(ls "$work/rebooted")" "the keys have expired during the outage"
  "$QUORUMFS" umount -q "$work/rebooted"
else
  skip "the clock after an outage" "needs time namespaces"
fi
finish

#!/bin/bash
# Goal: several mounts of one store in etcd are coherent with the default options, with read permits, and after a pause.
# TIMED=1 adds the cases of two_hosts.py that tolerate a wrong result on a slow machine.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
export QUORUMFS
chmod 755 "$work"

cases() { # MODE
  local line last=
  while IFS= read -r line; do
    case $line in
    'ok - '*) ok "$1: ${line#ok - }" ;;
    'not ok - '*) not_ok "$1: ${line#not ok - }" ;;
    'root - '*) skip "$1: ${line#root - }" "needs root" ;;
    finished) last=$line ;;
    *) diag "$line" ;;
    esac
  done < <(python3 "$top/tests/mount/etcd/two_hosts.py" "$work/a" "$work/b" 2>&1)
  is "$last" finished "$1: all cases have run"
}

requests() { mnt=$work/$1 status_number requests; }
# costs HOST MOST COMMAND...: succeeds if the command takes at most MOST requests to etcd. Reading the
# counter can itself take one request.
costs() {
  local before
  cost=
  before=$(requests "$1") && "${@:3}" >/dev/null && cost=$(($(requests "$1") - before)) &&
    [ "$cost" -le "$2" ]
}
# least_cost HOST COMMAND...: prints the number of requests that the command needs. Background work
# adds requests at any time, so this takes the minimum of 20 runs, less the cost of measuring.
least_cost() {
  local with without
  with=$(for _ in {1..20}; do costs "$1" 1000 "${@:2}" && echo "$cost"; done | sort -n | head -1)
  without=$(for _ in {1..20}; do costs "$1" 1000 true && echo "$cost"; done | sort -n | head -1)
  echo $((with - without))
}
# A host asks for read permits in the background, when it reads a directory repeatedly.
takes_read_permits() { # HOST
  read_20 "$work/$1/1/2/3/f" && host_shows "$1" '.hosts[] | select(.this).read_leases >= 4'
}
open_once() { : <"$1"; }
write_once() { echo x >"$1"; }
read_20() { for _ in {1..20}; do read -r _ <"$1"; done; }

start_etcd single && mount_host a && mount_host b "$allow_other" || exit 1
mkdir -p "$work/a/1/2/3" && echo old >"$work/a/1/2/3/f"
is "$(least_cost b open_once "$work/b/1/2/3/f")" 1 "an open costs one etcd request at any directory depth"
is "$(least_cost b write_once "$work/b/1/2/3/f")" 2 "echo > costs two etcd requests"
is "$(least_cost b cat "$work/b/1/2/3/f")" 4 "cat costs four etcd requests"
is "$(least_cost b stat "$work/b/1/2/3/f")" 1 "stat costs one etcd request"
is "$(least_cost b not test -e "$work/b/1/2/3/none")" 1 "a test for a missing name costs one etcd request"
read_200() { for _ in {1..10}; do read_20 "$1"; done; }
touch "$work"/a/1/2/3/name{1..250} && ls -l "$work/b/1/2/3" >/dev/null && read_200 "$work/b/1/2/3/f"
costs b 199 read_200 "$work/b/1/2/3/f"
passes "a default host asks etcd for every open, however busy it is" test "${cost:-0}" -ge 200
# The session of host b lasts for an hour.
pause_process "${host_pid[b]}"
passes "a write does not wait for a stopped host with default options" \
  dd if=<(echo changed) of="$work/a/1/2/3/f" status=none
cat "$work/b/1/2/3/f" >"$work/read" &
kill -CONT "${host_pid[b]}"
wait $!
is "$(cat "$work/read")" changed "the host that was stopped reads the new value"
cases default
unmount_host a
unmount_host b

mount_host a read_leases && mount_host b "read_leases${allow_other:+,allow_other}" || exit 1
within 120 takes_read_permits b
is $? 0 "a host takes a read permit on each directory of a path that it reads often"
is "$(least_cost b read_20 "$work/b/1/2/3/f")" 0 "repeated reads under a read permit cost no etcd request"
cases read_leases

mount_host c ro,stale_reads=3600000ms && within 120 host_shows c .copy_whole || exit 1
is "$(least_cost c read_20 "$work/c/1/2/3/f")" 0 "repeated reads with stale_reads cost no etcd request"
unmount_host c
mount_host c ro,stale_reads=500ms && read_20 "$work/c/1/2/3/f" || exit 1
echo new >"$work/a/1/2/3/g" && mv "$work/a/1/2/3/g" "$work/a/1/2/3/f"
sleep 0.6
is "$(cat "$work/c/1/2/3/f")" new "a cached read is no older than stale_reads allows"
unmount_host c

# ---- etcd ends a session early ----

holders() { etcd_ctl get --prefix --keys-only /quorumfs/fs/h/holder/; }
start_server relay python3 -u "$top/tests/mount/etcd/ping_counter.py" "$etcd_host" 23911 23791
within 60 listens 23911 && before=$(holders) || exit 1
etcd_endpoints=http://$etcd_host:23911 mount_host c read_leases && within 120 takes_read_permits c || exit 1
pause_process "$(server_pid relay)"
expire_host c
echo revoked >"$work/a/1/2/3/f"
cat "$work/c/1/2/3/f" >"$work/read" &
sleep 0.2
kill -CONT "$(server_pid relay)"
wait $!
is "$(cat "$work/read")" revoked "a host that is cut off does not use the read permits of a revoked session"
within 120 takes_read_permits c && unmount_host c || exit 1
is "$(holders | grep -cvxF "$before")" 0 "no host has to wait for one that has unmounted"

# ---- a host is paused until its lease expires ----

mount_host c lease=5s,read_leases || exit 1
echo old >"$work/a/locked"
echo old >"$work/a/moved"
within 120 takes_read_permits c
is $? 0 "the host that is about to be stopped holds read permits"
# A separate process holds the files open. Otherwise each child of the test would block when it closes them, because the
# daemon is stopped.
coproc HOLDER {
  exec 2>&1 5<>"$work/c/locked" 6>>"$work/c/moved"
  flock 5 && echo locked
  read -r _
  cat <&5
  env echo late >&5
  flock -u 5
  echo more >&6
  echo released
  read -r _
}
hear() { read -r heard <&"${HOLDER[0]}"; }
hear
read_20 "$work/c/1/2/3/f"
pause_process "${host_pid[c]}"
echo newer >"$work/a/1/2/3/f"
mv "$work/a/moved" "$work/a/1/moved"
exec 7<"$work/a/locked"
passes "another host acquires the lock of a paused host" flock 7
cat "$work/c/1/2/3/f" >"$work/read" &
sleep 0.2
kill -CONT "${host_pid[c]}"
wait $!
is "$(cat "$work/read")" newer "a resumed host does not serve stale data from its own or the kernel's cache"
echo >&"${HOLDER[1]}"
hear
has "$heard" "Input/output error" "a read under a lost lock fails"
hear
has "$heard" "Input/output error" "a write under a lost lock fails"
hear
is "$heard $(cat "$work/a/locked" "$work/a/1/moved" | xargs)" "released old old more" \
  "after unlocking, the resumed host appends to a file that was renamed during the pause"
echo >&"${HOLDER[1]}"
exec 7<&-

for host in a b c; do unmount_host $host; done
finish

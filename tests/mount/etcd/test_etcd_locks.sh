#!/usr/bin/env bash
# Goal: a lock in an etcd store lasts exactly as long as its holder keeps it, also through a compaction and a full etcd,
# and waiters are served in order. CLOSES sets the number of times that a lock changes hands by close(2).
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/lock.sh"
start_etcd single --quota-backend-bytes=$((16 << 20)) && mount_host a read_leases,compact=0 &&
  mount_host b compact=0 || exit 1
export top a=$work/a b=$work/b

locks() { python3 "$top/tests/mount/etcd/etcd_locks.py" "$1" "$a" "$b" "${@:2}"; }
count_keys() { etcd_ctl get --prefix --keys-only "/quorumfs/fs/h/$1/" | grep -c .; }
has_keys() { [ "$(count_keys "$1")" = "$2" ]; }
compact() { etcd_ctl compact --physical "$(etcd_ctl get health -w json | jq .header.revision)" >/dev/null; }
# hold NAME FILE: starts a process that holds a lock on the file until `release NAME`.
declare -A holder
hold() {
  flock -F "$2" sh -c ": >'$work/$1.held'; exec sleep 3600" &
  holder[$1]=$!
  within 120 test -e "$work/$1.held"
}
release() {
  kill "${holder[$1]}"
  wait "${holder[$1]}"
}
is_held() { # FILE
  flock -n -E 100 "$1" true
  [ $? = 100 ]
}

# ---- closing ----

passes "a POSIX lock ends with its process, also under a read permit" locks cached
passes "a contender is not refused a lock whose holder has closed it" locks closes "${CLOSES:-$(sized 100 400)}"
passes "closing a duplicate keeps the lock" locks duplicate

refuses_own_locks "$a"

# ---- waiting ----

passes "waiters of two hosts are served in order" locks order \
  etcdctl --endpoints "$(member_url 1)" --command-timeout 60s --dial-timeout 60s get --prefix \
  --keys-only /quorumfs/fs/h/wait/
hold job "$a/job"
flock "$b/job" true &
waiter=$!
within 120 has_keys wait 1
kill $waiter
wait $waiter
within 120 has_keys wait 0
is $? 0 "a waiter that is killed leaves the queue"

# ---- a host is away while etcd compacts its history ----

# away COMMAND...: runs the command while host a is paused and has no session, and then compacts etcd's history.
# The restart ends the host's watch, which would otherwise deliver that history from the socket's buffer.
away() {
  pause_process "${host_pid[a]}"
  expire_host a
  "$@"
  echo changed >>"$b/elsewhere"
  compact
  restart_member 1
  kill -CONT "${host_pid[a]}"
}
away true
within 120 host_shows a '.hosts[] | select(.this).locked_files == 1'
passes "a host that returns after a compaction can write if nobody took its lock" bash -c "echo blue >$a/colour"
is_held "$b/job"
is $? 0 "the host that has returned still holds its lock"
away flock "$b/job" true
within 120 host_shows a '.lost_locks == 1'
fails_with 1 "Input/output error" "a host cannot write if another host has held its lock meanwhile" \
  bash -c "echo red >>$a/colour"
release job
within 120 host_shows a '.lost_locks == 0'

# ---- etcd is full ----

hold long "$a/long" && hold short "$a/short" || exit 1
sessions=$(etcd_ctl get --prefix --keys-only /quorumfs/fs/h/guard/)
random_bytes 1M >"$work/ballast"
for _ in {1..100}; do etcd_ctl put ballast <"$work/ballast" 2>&1 | grep -q "space exceeded" && break; done
release short
within 120 has_keys lock 1
is $? 0 "a lock can be released while etcd is full"
is "$(etcd_ctl get --prefix --keys-only /quorumfs/fs/h/guard/)" "$sessions" "a full etcd ends no session"
pause_process "${host_pid[a]}"
etcd_ctl del ballast >/dev/null && compact && etcd_ctl defrag >/dev/null && etcd_ctl alarm disarm >/dev/null
is_held "$b/long"
is $? 0 "a full etcd does not free a lock that is held"
kill -CONT "${host_pid[a]}"
passes "the lock that was released is free afterwards" flock -n "$b/short" true
release long

unmount_host a
unmount_host b
finish

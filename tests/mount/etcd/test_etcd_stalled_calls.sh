#!/usr/bin/env bash
# Goal: if the link to etcd stalls just after a call's first commit, the call does not deny its change (S59).
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
export STALL_FILE=$work/stall

start_etcd single && mount_host direct || exit 1
start_server relay python3 "$top/tests/lib/relay.py" "$etcd_host" 23891:23791
within 60 listens 23891 || exit 1
request_timeout_ms=2000 etcd_endpoints=${etcd_endpoints//:2379/:2389} mount_host stalled || exit 1

open_with() { python3 -c "import sys; from os import *; open(sys.argv[1], $1)" "$2"; } # FLAGS FILE
state_of() { stat -c '%s %z' "$work/direct/$1" 2>&1; }

# is_truthful NAME COMMAND...: runs the command on the file NAME, whose next commit stalls the link.
is_truthful() {
  local before error
  within 60 touch "$work/stalled/ready" || return
  before=$(state_of "$1")
  printf %s "$1" >"$STALL_FILE.new" && mv "$STALL_FILE.new" "$STALL_FILE"
  error=$("${@:2}" "$work/stalled/$1" 2>&1)
  rm "$STALL_FILE"
  echo "$error"
  case $error in
  '' | *'timed out'*) ;;
  *'Host is down'*) [ "$(state_of "$1")" = "$before" ] ;;
  *) false ;;
  esac
}

echo old >"$work/direct/truncated" && echo old >"$work/direct/punched" || exit 1
truncate -s 600M "$work/direct/punched" && echo end >>"$work/direct/punched" || exit 1
passes "an open that has created its file does not deny it" is_truthful created open_with 'O_WRONLY | O_CREAT | O_EXCL'
passes "nor does an open that has truncated it" is_truthful truncated open_with 'O_RDWR | O_TRUNC'
passes "nor does a fallocate that has punched its first hole" is_truthful punched fallocate -p -l 700M
unmount_host stalled

# The link stalls between the open and the end of its hold, when the daemon stores the truncation by itself.
echo old >"$work/direct/slow" || exit 1
request_timeout_ms=2000 etcd_endpoints=${etcd_endpoints//:2379/:2389} mount_host stalled overwrite_wait=2s || exit 1
fails_with 1 "close failed" "close reports a truncation that has failed at the end of the hold" \
  timeout 30 python3 -c 'import os, signal, sys, time
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
os.kill(int(sys.argv[3]), signal.SIGSTOP)
while "deferred truncation" not in open(sys.argv[2]).read():
    time.sleep(0.01)
try:
    os.close(fd)
except OSError as error:
    sys.exit(f"close failed: {error}")' "$work/stalled/slow" "$work/log" "$(server_pid relay)"
kill -CONT "$(server_pid relay)"
within 60 touch "$work/stalled/ready"
unmount_host stalled
unmount_host direct
finish

#!/usr/bin/env bash
# Goal: a background daemon logs to the system log.
. "$(dirname "$0")/../../lib/tap.sh"

# ---- the system's log ----
# Replaces /dev in this test's mount namespace with a directory that has everything except /dev/log.
use_private_dev() {
  local name
  [ -n "${IN_NAMESPACE-}" ] && mkdir -p "$work/dev"/{pts,shm} || return
  for name in null zero urandom fuse tty; do
    touch "$work/dev/$name" && mount --bind "/dev/$name" "$work/dev/$name" || return
  done
  ln -s /proc/self/fd "$work/dev/fd" && ln -s pts/ptmx "$work/dev/ptmx" &&
    mount -t devpts -o newinstance,ptmxmode=666 none "$work/dev/pts" && mount --rbind "$work/dev" /dev
}
leave_private_dev() { umount -l /dev; }
if use_private_dev; then
  at_exit+=(leave_private_dev)
  python3 - "$work/system" <<'END' 9>&- &
import os, socket, sys
log = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
log.bind("/dev/log")
log.settimeout(1)
test = os.getppid()
with open(sys.argv[1], "w", buffering=1) as out:
    while os.getppid() == test:
        try:
            out.write(log.recv(8192).decode(errors="replace").rstrip("\0\n") + "\n")
        except TimeoutError:
            pass
os.unlink("/dev/log")
END
  listener=$!
  within 60 test -S /dev/log || exit 1
fi
# Sends a marker to the system log and waits for it. Messages arrive in order, so all earlier messages have arrived too.
mark() {
  python3 -c \
    'import socket, sys; socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(sys.argv[1].encode(), "/dev/log")' \
    "mark $1."
  within 60 grep -qF "mark $1." "$work/system"
}
"$QUORUMFS" mount -q -o "store=$store,timeout=30000ms" "$mnt" || exit 1
if [ -n "${listener-}" ]; then
  ours="quorumfs[$(status_number pid)]: "
  passes "a background daemon logs to the system log" within 60 grep -qF "${ours}serving " "$work/system"
  passes "it also logs there while it starts" grep -qF "${ours}quorum reached" "$work/system"
  "$QUORUMFS" nodes "$mnt" 2 down >/dev/null
  echo x >"$mnt/while-away"
  mark 1
  before=$(grep -cF "$ours" "$work/system")
  for ((i = 0; i < 50; i++)); do echo x >"$mnt/while-away"; done
  mark 2
  # The limit allows for a few unrelated messages.
  passes "a node that is down does not flood the system log" \
    test "$(grep -cF "$ours" "$work/system")" -le $((before + 10))
  "$QUORUMFS" nodes "$mnt" 2 up >/dev/null
  within 60 is_up 2
  kill "$listener"
  rm -f /dev/log
else
  skip "a background daemon logs to the system log" "needs root"
fi

passes "umount stops the background daemon" "$QUORUMFS" umount "$mnt"
finish

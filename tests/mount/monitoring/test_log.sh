#!/usr/bin/env bash
# Goal: the daemon's messages go to the configured log file, or else to the system log, and the latest ones are always
# available below .quorumfs. The output of `quorumfs status` ends with the command that shows them.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
export iso_time='[0-9]{4}-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9][-+][0-9][0-9]:[0-9][0-9]'
said() { grep -Eq "^$iso_time $2\$" "$1"; }                      # FILE PATTERN
shown() { bash -c "$("$QUORUMFS" status -v "$mnt" | tail -1)"; } # Runs the command in the last line of the status.

# ---- with a log file ----
"$QUORUMFS" mount -q -o "store=$store,timeout=30000ms,log=$work/messages" "$mnt" || exit 1
passes "log=FILE writes timestamped messages to the file" \
  within 60 said "$work/messages" "notice: serving $mnt from $store"
is "$(stat -c %a "$work/messages")" 600 "only the owner can read the log file"
has "$("$QUORUMFS" status -v "$mnt")" "log        no warnings since the mount" "status says that there are no warnings"
mv "$work/messages" "$work/messages.1"
passes "evicting a running node fails, which logs a warning" not "$QUORUMFS" nodes "$mnt" 2 evict
passes "the log file is re-created after it is renamed" \
  within 60 said "$work/messages" "warning: node 2 cannot be evicted while it is in use; .*"
is "$(grep -c evicted "$work/messages.1")" 0 "the renamed log file gets no new messages"
is "$(shown)" "$(cat "$work/messages")" "status ends with a command that prints the log file"
passes "last-error includes the time of the warning" \
  said "$mnt/.quorumfs/last-error" "warning: node 2 cannot be evicted while it is in use; .*"
passes "status reports the age of the last warning" \
  grep -Eqx 'log        last warning (just now|[0-9]+ (second|minute)s? ago)' "$mnt/.quorumfs/status"
is "$("$QUORUMFS" nodes "$mnt" | wc -l)" 6 "the nodes command prints only the table of nodes"
"$QUORUMFS" umount "$mnt"
passes "the unmount is in the log file when umount returns" said "$work/messages" "notice: unmounted $mnt"

# ---- without a log file ----
mount_store || exit 1
passes "without log=, the latest messages are in .quorumfs/log" \
  within 60 said "$mnt/.quorumfs/log" "notice: serving $mnt from $store"
is "$(shown)" "$(cat "$mnt/.quorumfs/log")" "without log=, status ends with a command that prints .quorumfs/log"
passes "the lines about the log in status fit in 80 columns" \
  not grep -Eq '^log.{78}|^ {11}cat .{66}' <("$QUORUMFS" status -v "$mnt")
for ((i = 0; i < 120; i++)); do echo nonsense >"$mnt/.quorumfs/gc"; done 2>/dev/null
is "$(wc -l <"$mnt/.quorumfs/log")" 100 ".quorumfs/log keeps the last 100 messages"
if [ "$(id -u)" -eq 0 ]; then
  is "$(stat -c %a "$mnt/.quorumfs/log")" 400 "only the user who mounted the store can read .quorumfs/log"
fi
unmount_store

# ---- in a private /dev: without a system log, and with the systemd journal ----
in_own_dev() { # COMMAND...
  local name
  mkdir -p "$work/dev" && mount -t tmpfs none "$work/dev" || return 77
  for name in null zero urandom fuse; do
    touch "$work/dev/$name" && mount --bind "/dev/$name" "$work/dev/$name" || return 77
  done
  mount --rbind "$work/dev" /dev || return 77
  mkdir -p /run/systemd && mount -t tmpfs none /run/systemd || return 77
  "$@"
}
try_background() {
  "$QUORUMFS" mount -q -o "store=$store,timeout=30000ms" "$mnt" || return
  "$QUORUMFS" status -v "$mnt" | tail -1
  within 60 grep -q ' notice: serving ' "$mnt/.quorumfs/log" # The daemon logs this just after it lets `mount` return.
  grep -c ' notice: serving ' "$mnt/.quorumfs/log"
  "$QUORUMFS" umount "$mnt" >/dev/null
}
try_journal() {
  mkdir -p /run/systemd/journal "$work/tools"
  : >/run/systemd/journal/dev-log
  ln -s /run/systemd/journal/dev-log /dev/log
  printf '#!/bin/sh\n' >"$work/tools/journalctl"
  chmod +x "$work/tools/journalctl"
  PATH=$work/tools:$PATH try_background
}
export -f in_own_dev try_background try_journal within
export work mnt store QUORUMFS
if [ "$(id -u)" -ne 0 ]; then
  skip "logging without a system log, and with the journal" "only root"
else
  output=$(timeout 120 unshare -m bash -c 'in_own_dev try_background')
  if [ "$?" -eq 77 ]; then
    skip "logging without a system log, and with the journal" "no /dev of our own here"
  else
    # The indentation of this line depends on the length of the temporary directory's name.
    is "${output#           }" "cat $mnt/.quorumfs/log
1" "without a system log, status points to .quorumfs/log, which has the messages"
    is "$(timeout 120 unshare -m bash -c 'in_own_dev try_journal')" "           journalctl -t quorumfs
1" "with the systemd journal, status points to journalctl"
  fi
fi
finish

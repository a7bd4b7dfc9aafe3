#!/usr/bin/env bash
# Goal: the same commands behave alike under `flock -o` and under `quorumfs lock`, except for the differences that the
# table lists.
# shellcheck disable=SC2016
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store $allow_other || exit 1
cp "$QUORUMFS" "$work/quorumfs" && chmod 755 "$work" && mkdir -m 777 "$mnt/public" || exit 1
file=$mnt/public/lock

# Each case runs in an empty directory, with the tool in the array `tool`, and prints what it has observed.
runs() { "${tool[@]}" "$@" 2>errors; }
fate() { if alive "$(cat pid)"; then echo runs; else echo ended; fi; }
availability() { if flock -n "$file" true; then echo free; else echo locked; fi; }
start() { # COMMAND...: returns when the command has created the file `ready`.
  env --default-signal "${tool[@]}" "$file" "$@" 2>errors &
  within 60 test -e ready
}
service='setsid sleep 600 </dev/null >/dev/null 2>&1 & echo $! >pid'
# This service ends only when the test lets it, and counts the signals that it gets.
slow_service='echo $$ >pid; trap "echo TERM >>signals" TERM; : >ready; until [ -e go ]; do sleep 0.1; done'

exit_status() { runs "$file" sh -c 'exit 7'; echo $?; }
input_and_output() { echo text | runs "$file" cat; }
missing_command() { runs "$file" ./missing; echo $?; }
free_with_n() { runs -n "$file" echo ran; }
free_with_w() { runs -w 0.5 "$file" echo ran; }
free_with_x_and_e() { runs -x "$file" echo ran && runs -en "$file" echo again; }
held_with_nb() { flock "$file" "${tool[@]}" --nb "$file" echo ran; echo $?; }
held_with_n() { flock "$file" "${tool[@]}" -n "$file" echo ran; echo $?; }
held_with_w() { flock "$file" "${tool[@]}" -w0.1 "$file" echo ran; echo $?; }
descriptors() { echo $(($(runs "$file" ls /proc/self/fd | wc -l) - $(env ls /proc/self/fd | wc -l))); }
ignored_signals() {
  env --ignore-signal=HUP,INT,QUIT,TERM,USR1 "${tool[@]}" "$file" \
    env --default-signal sh -c ': >ready; until [ -e go ]; do sleep 0.1; done; echo alive' &
  within 60 test -e ready
  for signal in HUP INT QUIT TERM USR1; do kill -$signal $!; done
  sleep 0.5 && : >go # A signal that was passed on would have ended the command by now.
  wait $!
}
ignored_mask() { env --default-signal env --ignore-signal=INT,USR2 "${tool[@]}" "$file" grep SigIgn /proc/self/status; }
service_after_success() { runs "$file" sh -c "$service"; echo "$? $(fate) $(availability)"; }
closed_service() { runs -o "$file" sh -c "$service"; echo "$? $(fate) $(availability)"; }
service_after_failure() { runs "$file" sh -c "$service; exit 3"; echo "$? $(fate) $(availability)"; }
service_after_crash() { runs "$file" sh -c "$service; kill -KILL \$\$"; echo "$? $(fate) $(availability)"; }
stopped_wrapper() { # SIGNAL
  start sh -c "sh -c '$slow_service'; :"
  kill "-$1" $!
  [ "${tool[0]}" = flock ] || within 60 test -e signals
  sleep 3 # A failed command's processes would be killed after two seconds.
  echo "$(fate) $(availability) $(cat signals 2>/dev/null)" | xargs
  : >go
  wait $! 2>/dev/null
}
notices() { echo "said $(grep -c "sent SIGTERM" errors)"; }
handled() { # SIGNAL: the command exits with 0 at the signal, and its worker is slow.
  start sh -c "trap 'exit 0' $1; sh -c '$slow_service' & wait"
  kill "-$1" $!
  [ "${tool[0]}" = flock ] || within 60 test -e signals
  sleep 3 # A failed command's processes would be killed after two seconds.
  echo "$(fate) $(availability)"
  : >go
  wait $! 2>/dev/null
  notices
}
crash_after_reload() {
  start sh -c "trap ': >reloaded' HUP; echo \$\$ >leader; sh -c '$slow_service' & until wait; do :; done"
  kill -HUP $! && within 60 test -e reloaded
  sleep 5.5 # An earlier end would count as the answer to the signal.
  kill -KILL "$(cat leader)" && within 60 dead $!
  echo "$(fate) $(availability) $(notices)"
  : >go
}
stopped_launcher() {
  start sh -c '(for i in $(seq 150); do sleep 600 & done; wait) & sleep 600 & kill -STOP $!; : >ready; wait'
  kill $! && within 60 dead $! && availability
}
standby_as_init() { # SIGNAL
  flock "$file" sh -c ': >ready; until [ -e go ]; do sleep 0.1; done' &
  within 60 test -e ready
  env --default-signal unshare -pf --mount-proc "${tool[@]}" "$file" echo ran &
  within 60 sh -c 'grep -q -- "-> FLOCK .* $(pgrep -P $0) " /proc/locks' $!
  kill "-$1" "$(pgrep -P $!)"
  [ "${tool[0]}" = flock ] || within 60 dead $!
  : >go
  wait $! || echo $?
}
# The user may not signal what this program starts, as with sudo.
install -m 4755 "$(command -v setpriv)" "$work/become" 2>/dev/null
as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
privileged_service_after_success() {
  "${as_user[@]}" "${tool[@]}" "$file" "$work/become" --reuid 0 sh -c "$service" 2>errors
  echo "$? $(fate) $(availability)"
}
privileged_service_after_failure() {
  "${as_user[@]}" "${tool[@]}" "$file" "$work/become" --reuid 0 sh -c "$service; exit 3" 2>errors &
  within 60 sh -c 'test -s pid && { test -s errors || ! grep -qs "^State:.[^Z]" /proc/$0/status; }' $!
  echo "$(fate) $(availability)"
  [ "${tool[0]}" = flock ] || sleep 3
  kill "$(cat pid)"
  wait $!
  echo "$?, named $(grep -c "process $(cat pid) (sleep)" errors)"
}
planted_file() {
  mkdir "$mnt/shared" && chmod 1777 "$mnt/shared" && "${as_user[@]}" touch "$mnt/shared/lock"
  runs "$mnt/shared/lock" true && echo accepted || echo refused
}

# observe TOOL CASE [ARGUMENT]
observe() (
  if [ "$1" = flock ]; then tool=(flock -o); else tool=("$work/quorumfs" lock); fi
  cd "$(mktemp -d "$work/case-XXXXXX")" && chmod 777 . && install -m 666 /dev/null "$file" || exit
  "${@:2}" 2>&1 | grep -vE 'Killed|Hangup' | paste -sd ' '
  [ ! -s pid ] || ! is_own "$(cat pid)" || kill -KILL "$(cat pid)"
  rm "$file"
)

# The third column is empty unless `lock` is meant to differ, and the fourth then gives the reason.
while IFS='|' read -r name with_flock with_lock reason; do
  read -ra arguments <<<"$name"
  case $name in *init* | privileged* | planted*) needs_root "$name" || continue ;; esac
  with_flock=$(xargs <<<"$with_flock") with_lock=$(xargs <<<"$with_lock")
  # With fs.protected_regular, the kernel refuses a planted file to flock too.
  [ "$with_flock" = - ] ||
    is "$(observe flock "${arguments[@]}" </dev/null | xargs)" "$with_flock" "flock: ${arguments[*]}"
  is "$(observe lock "${arguments[@]}" </dev/null | xargs)" "${with_lock:-$with_flock}" \
    "lock: ${arguments[*]}${reason:+ differs:$reason}"
done <<'END'
exit_status           | 7 |
input_and_output      | text |
free_with_n           | ran |
free_with_w           | ran |
free_with_x_and_e     | ran again |
ignored_signals       | alive |
ignored_mask          | SigIgn: 0000000000000802 |
closed_service        | 0 runs free |
missing_command       | 69 | 127 | it uses the statuses of env and timeout
held_with_n           | 1 | 123 | the status cannot be mistaken for a failure of the command
held_with_nb          | 1 | 123 | the status cannot be mistaken for a failure of the command
held_with_w           | 1 | 123 | the status cannot be mistaken for a failure of the command
descriptors           | 0 | 1 | the command holds the lock, as under flock without -o
service_after_success | 0 runs free | 0 runs locked | it has inherited that descriptor
privileged_service_after_success | 0 runs free | 0 runs locked | it has inherited that descriptor
service_after_failure | 3 runs free | 3 ended free | no worker may overlap with the successor
service_after_crash   | 137 runs free | 137 ended free | no worker may overlap with the successor
privileged_service_after_failure | runs free 3, named 0 | runs locked 3, named 1 | it waits for what it cannot stop
stopped_wrapper TERM  | runs free | runs locked TERM | the lock covers an orderly shutdown
stopped_wrapper HUP   | runs free | runs locked TERM | the lock covers an orderly shutdown
handled HUP           | runs free said 0 | runs locked said 1 | the lock covers an orderly shutdown
handled INT           | runs free said 0 | runs locked said 1 | the lock covers an orderly shutdown
crash_after_reload    | - | ended free said 1 | a reload is no shutdown
standby_as_init TERM  | ran | 143 | a container must stop on request
standby_as_init INT   | ran | 130 | a container must stop on request
stopped_launcher      | - | free | it ends all workers, even stopped or new ones
planted_file          | - | refused | its owner could end the lock
END
finish

#!/usr/bin/env bash
# Goal: neither the commands nor the daemon depend on the signals, descriptors or soft limits that they inherit.
. "$(dirname "$0")/../../lib/tap.sh"
export TMPDIR=$work/tmp
mkdir "$TMPDIR"
with=("$QUORUMFS" with -o "nodes=1,timeout=1m")

# Prints the exit status of a command, or the negated number of the signal that killed it.
ending() { python3 -c 'import subprocess, sys; print(subprocess.call(sys.argv[1:]))' "$@"; }

for state in --ignore-signal --block-signal; do
  is "$(ending env $state "${with[@]}" sh -c 'exit 7')" 7 "with $state, 'with' returns the command's status"
done
for signal in HUP INT QUIT TERM; do
  is "$(ulimit -c 0 && ending env --default-signal "${with[@]}" sh -c "kill -$signal \$PPID; exec sleep 60")" \
    "-$(kill -l $signal)" "'with' forwards SIG$signal, and dies by it if the command does"
done
is "$(ending env --default-signal "${with[@]}" \
  sh -c 'trap "exit 5" INT; kill -INT $PPID; for i in $(seq 600); do sleep 0.1; done')" 5 \
  "'with' returns the status of a command that handles a signal"
is "$(env --ignore-signal=HUP,PIPE "${with[@]}" sh -c 'kill -HUP $$ $PPID; kill -PIPE $$; echo alive')" alive \
  "the command ignores SIGHUP and SIGPIPE if the caller does"
ignoring=(env --default-signal env "--ignore-signal=INT,QUIT,TERM")
is "$("${ignoring[@]}" "${with[@]}" grep SigIgn /proc/self/status)" \
  "$("${ignoring[@]}" grep SigIgn /proc/self/status)" "so it does with the other signals"
is "$("${with[@]}" ls /proc/self/fd 7</dev/null <&-)" "$(ls /proc/self/fd 7</dev/null <&-)" \
  "the command gets exactly the caller's descriptors"
is "$(ulimit -Sn 100 && "${with[@]}" sh -c 'ulimit -Sn')" 100 "the command gets the caller's limits"
is "$(cd "$work" && TMPDIR=tmp "${with[@]}" sh -c 'cd / && echo v >$QUORUMFS/k && cat $QUORUMFS/k')" v \
  "TMPDIR may be relative"
is_empty "$(ls -A "$TMPDIR")" "no temporary store is left"

mount_with_descriptors() {
  ulimit -S -f 100 -t 100 -s 256
  flock "$work/lock" "$QUORUMFS" mount -q -o "store=$store,timeout=1m,log=/dev/fd/4" "$mnt" 3>&1 4>"$work/log" |
    timeout 60 cat
}
(mount_with_descriptors)
is $? 0 "the daemon does not keep the caller's pipe"
daemon=$(status_number pid)
echo "$daemon" >>"$work/pids"
passes "the daemon does not keep the caller's lock" flock -n "$work/lock" true
passes "the caller's soft limit on file size does not limit the store" dd if=/dev/zero of="$mnt/large" bs=1M count=2
is "$(prlimit -p "$daemon" --cpu --noheadings --raw -o SOFT)" "$(ulimit -Ht)" \
  "the daemon raises its limit on processor time"
"$QUORUMFS" umount "$mnt" >/dev/null
has "$(cat "$work/log")" unmounted "a log that was passed as a descriptor is written to the end"
finish

# shellcheck shell=bash
# tap.sh - the library of the mount tests. It reports test points in TAP and mounts a store in a temporary directory.
#
#   . "$(dirname "$0")/../../lib/tap.sh"
#   mount_store nodes=3
#   is "$(cat "$mnt/k")" v "a value is read back"
#   finish
#
# Every random choice derives from $SEED, which is 1 unless the caller sets it. This file seeds $RANDOM with it and
# provides random_bytes (tests/lib/bin) in place of /dev/urandom. Bash reseeds $RANDOM in every subshell, so a subshell
# that draws numbers must assign RANDOM itself.
#
# Tests run concurrently. Under root, each test gets its own mount namespace, so that the processes of other tests
# cannot keep its mounts in use.
#
# With OVER_ETCD=plain or OVER_ETCD=tls, the store is kept in etcd and an object store (etcd.sh), and
# OVER_ETCD_OPTIONS holds additional mount options. With OVER_ETCD=no-s3, large values are stored in etcd too.
#
# However the test ends, the exit trap stops its daemons by process ID and removes its mounts. A watchdog does the same
# if the test hangs in the mount.

set -u
if [ "$(id -u)" -eq 0 ] && [ -z "${IN_NAMESPACE-}" ]; then
  export IN_NAMESPACE=yes
  for propagation in private unchanged; do # In a plain chroot, the propagation of / cannot be changed.
    ! unshare -m --propagation $propagation true 2>/dev/null ||
      exec unshare -m --propagation $propagation bash "$0" "$@"
  done
  unset IN_NAMESPACE
fi
export LC_ALL=C.UTF-8
export G_DEBUG=fatal-criticals # A daemon aborts at a broken invariant, which it would otherwise only log.
top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/../.." && pwd)
QUORUMFS=${QUORUMFS:-$top/build/quorumfs}
[ -x "$QUORUMFS" ] || {
  echo "Bail out! $QUORUMFS is not there: build it, or name it in QUORUMFS"
  exit 1
}
# shellcheck source=fs/dist/fuse.sh
. "$top/fs/dist/fuse.sh"
if ! check_fuse >/dev/null; then
  echo "1..0 # SKIP needs a usable /dev/fuse"
  exit 0
fi
WATCHDOG_SECONDS=${WATCHDOG_SECONDS:-1800}
# Debian keeps tools such as mkfs and ip out of an ordinary user's PATH.
export PATH=$top/tests/lib/bin:$PATH:/usr/sbin:/sbin
export PYTHONPATH=$top/tests/lib PYTHONDONTWRITEBYTECODE=1
export SEED=${SEED:-1}
RANDOM=$SEED
echo "# seed $SEED"

work=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-test-XXXXXX")
mnt=$work/mnt
export LIBMOUNT_UTAB=$work/utab # A mount namespace shares /run/mount/utab with the machine.
store=$work/store
mkdir "$mnt"
points=0
failures=0
at_exit=() # Functions that the exit trap calls after the daemons have stopped.

diag() { printf '%s\n' "$*" | sed 's/^/# /'; }

ok() {
  points=$((points + 1))
  printf 'ok %d - %s\n' "$points" "$1"
}

not_ok() {
  points=$((points + 1))
  failures=$((failures + 1))
  [ "$BASHPID" = $$ ] || echo "$1" >>"$work/lost-failures"
  printf 'not ok %d - %s\n' "$points" "$1"
  [ $# -lt 2 ] || diag "$2"
}

# Bash calls this in a subshell. Without it, a mistyped check would silently vanish. It must use only
# builtins, because a missing command here would call it again.
command_not_found_handle() {
  echo "$1: command not found" >>"$work/lost-failures"
  echo "$1: command not found" >&2
  return 127
}

# skip NAME REASON: reports a check that cannot run here. CI accepts only the reasons in
# tests/lib/unavoidable_skips.txt.
skip() {
  points=$((points + 1))
  printf 'ok %d - %s # SKIP %s\n' "$points" "$1" "$2"
}

is_root() { [ "$(id -u)" -eq 0 ]; }
# needs_root NAME: succeeds for root; for any other user it reports NAME as skipped and fails.
needs_root() { is_root || ! skip "$1" "needs root"; }
has_linux() { printf '%s\n' "$1" "$(uname -r)" | sort -CV; } # VERSION
# needs_linux VERSION NAME: succeeds on that kernel or a later one; otherwise it reports NAME as skipped and fails.
needs_linux() { has_linux "$1" || ! skip "$2" "needs Linux $1"; }
# The mount option allow_other for root. It is empty for other users, who may not use that option.
allow_other=
# shellcheck disable=SC2034
! is_root || allow_other=allow_other

# Succeeds if the checks that depend on the speed of the machine are to run; see tests/lib/timed.py.
is_timed() { [ -n "${TIMED-}" ]; }
# tolerated COUNT TOTAL DESCRIPTION: reports how many wrong samples such a check discarded as too slow.
tolerated() { echo "# tolerated: $1 of $2 $3"; }

is_over_etcd() { [ -n "${OVER_ETCD-}" ]; }
# has_nodes NAME: succeeds if the store has nodes. Over etcd it reports NAME as skipped and fails.
has_nodes() { ! is_over_etcd || ! skip "$1" "a store in etcd has no nodes"; }

# sized SMALL FULL: prints SMALL in the tiers that CI runs, which set QUICK, and FULL otherwise. Python has sizes.py.
sized() { if [ -n "${QUICK-}" ]; then echo "$1"; else echo "$2"; fi; }

# scaled COUNT: prints a quarter of COUNT in those tiers, rounded up. The runs over etcd set SMALLER, another divisor.
scaled() {
  local divisor=${SMALLER:-$(sized 4 1)}
  echo $((($1 + divisor - 1) / divisor))
}
# sampled COMMAND...: runs one of several independent cases. Those tiers run only every fourth, and $SEED chooses which.
sampled_cases=0
sampled() { (((sampled_cases++ - SEED) % $(sized 4 1) != 0)) || "$@"; }
# at_full_size NAME: succeeds unless SMALLER is set. Otherwise it reports NAME as skipped and fails.
at_full_size() { [ -z "${SMALLER-}" ] || ! skip "$1" "takes thousands of requests: run it without SMALLER"; }

# is GOT EXPECTED NAME: checks that the two strings are equal.
is() {
  if [ "$1" = "$2" ]; then ok "$3"; else not_ok "$3" "got      '${1:0:2000}'
expected '${2:0:2000}'"; fi
}

# is_empty "$(COMMAND)" NAME: checks that the command succeeds and prints nothing. Bash enters the function with the
# status of the last substitution, so NAME must have none. Begin a pipeline with `set -o pipefail &&`.
is_empty() {
  local status=$?
  if [ "$status$1" = 0 ]; then ok "$2"; else not_ok "$2" "status $status, output '${1:0:2000}'"; fi
}

# matching ARGUMENT...: works like grep, but fails only after an error.
matching() { grep "$@" || [ $? -eq 1 ]; }

# existing PATH...: prints those that exist, and fails if it cannot tell.
existing() {
  local path said
  for path; do
    if said=$(LC_ALL=C stat -- "$path" 2>&1); then echo "$path"; else [[ $said == *"No such file"* ]] || return; fi
  done
}

# has TEXT PART NAME: checks that TEXT contains PART.
has() {
  case $1 in
  *"$2"*) ok "$3" ;;
  *) not_ok "$3" "'$2' is not in '${1:0:2000}'" ;;
  esac
}

# A single command that runs for this many seconds is taken to hang.
export HANG_SECONDS=600

# passes NAME COMMAND...: checks that the command exits with status 0.
passes() {
  local name=$1 output status=0
  shift
  output=$(limited "$HANG_SECONDS" "$@" 2>&1) || status=$?
  [[ $output != *"# tolerated: "* ]] || grep '^# tolerated: ' <<<"$output"
  if [ "$status" -eq 0 ]; then ok "$name"; else not_ok "$name" "$* -> $status: ${output:0:2000}"; fi
}

# fails_with STATUS PART NAME COMMAND...: checks that the command exits with STATUS and prints exactly one line on
# standard error, which contains PART.
fails_with() {
  local expected=$1 part=$2 name=$3 output status=0
  shift 3
  output=$(limited "$HANG_SECONDS" "$@" 2>&1 >/dev/null) || status=$?
  if [ "$status" -eq "$expected" ] && [[ $output == *"$part"* ]] && [[ $output != *$'\n'* ]]; then
    ok "$name"
  else
    not_ok "$name" "$* -> $status (expected $expected, '$part' in one line): ${output:0:2000}"
  fi
}

# relay_points COMMAND...: turns the command's lines "ok - NAME" and "not ok - NAME" into test points,
# and adds one for its exit status.
relay_points() {
  local line
  while IFS= read -r line; do
    case $line in
    "ok - "*) ok "${line#ok - }" ;;
    "not ok - "*) not_ok "${line#not ok - }" ;;
    "# "*) echo "$line" ;;
    *) diag "$line" ;;
    esac
  done < <(limited "$HANG_SECONDS" "$@" 2>&1)
  wait $!
  is $? 0 "the program ran to its end"
}

# limited SECONDS COMMAND...: runs the command with a time limit. The command may be a shell function of the test. Such
# a function sees only exported variables, and fails if it uses any other.
limited() {
  local seconds=$1
  shift
  if [ "$(type -t "$1")" = function ]; then
    export mnt store work QUORUMFS
    timeout -k 5 "$seconds" bash -uc "$(declare -f)"$'\n"$@"' bash "$@"
  else
    timeout -k 5 "$seconds" "$@"
  fi
}

# within SECONDS COMMAND...: repeats the command until it succeeds, and fails after SECONDS. Choose a generous limit
# such as 60: a machine can stall for seconds, and a test that passes does not wait for the limit.
within() {
  local deadline=$((${EPOCHREALTIME/[.,]/} + $1 * 1000000))
  shift
  until "$@" >/dev/null 2>&1; do
    [ "${EPOCHREALTIME/[.,]/}" -lt "$deadline" ] || return 1
    sleep 0.05
  done
}

# put_brief KEY VALUE [OPTION...]: stores a key with the shortest time to live that lasts until its commit.
put_brief() {
  local ms reply
  for ((ms = 1; ms < 100000; ms *= 4)); do
    reply=$("$QUORUMFS" put -q "$@" --ttl ${ms}ms 2>&1) || [[ $reply == *"the key was stored"* ]] && return 0
    [[ $reply == *"Timer expired"* ]] || break
  done
  echo "$reply" >&2
  return 1
}
now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }

is_mounted() { grep -qF " ${1:-$mnt} " /proc/self/mountinfo; }

# alive PID: succeeds unless the process has exited. Its name is no evidence, because each exec changes it.
alive() { grep -qs '^State:.[^ZX]' "/proc/$1/status"; }
dead() { ! alive "$1"; }

# mount_disks N SIZE: mounts a small tmpfs at $work/diskI for each node I from 1 to N, and sets `options` to the
# matching options for mount_store. Skips the rest of the test if mounting is not permitted.
mount_disks() {
  local i
  disks=() options=
  for ((i = 1; i <= $1; i++)); do
    mkdir "$work/disk$i"
    mount -t tmpfs -o size="$2" none "$work/disk$i" 2>/dev/null ||
      { release_disks; skip "small disks" "needs the right to mount a tmpfs"; finish; }
    disks+=("$work/disk$i")
    mkdir "$work/disk$i/qfs"
    options+=${options:+,}node$i=$work/disk$i/qfs/node
  done
}
release_disks() { local disk; for disk in "${disks[@]}"; do umount "$disk" 2>/dev/null; done; }

# mount_shared_disk SIZE: mounts one small tmpfs at $disk for all nodes, and sets `store` to a directory on it. Skips
# the rest of the test if mounting is not permitted.
mount_shared_disk() {
  disk=$work/disk
  store=$disk/store
  mkdir "$disk"
  mount -t tmpfs -o size="$1" none "$disk" 2>/dev/null ||
    { skip "a small disk" "needs the right to mount a tmpfs"; finish; }
}

# mount_store [OPTIONS]: mounts $store on $mnt. The daemon runs as a child of the test, and $daemon is its PID. A test
# that is not about timeouts sets request_timeout_ms, so that a stall of the machine makes no request or node fail.
mount_store() {
  local options=${store_options:-store=$store}${request_timeout_ms:+,timeout=${request_timeout_ms}ms}
  # A test that relies on an atomic `>` sets overwrite_wait to outlast any stall of the machine.
  options+=${overwrite_wait:+,overwrite_wait=$overwrite_wait}${1:+,$1}
  ! is_over_etcd || options=$(sed -E 's/,(nodes=[0-9]+|replicas=[0-9]+|snapshot_interval=\w+|faults)//g' <<<"$options")
  local logged
  logged=$(cat "$work/log" 2>/dev/null | wc -c)
  start_daemon -o "$options" && return
  # A store in etcd is created only on request. Earlier versions neither know the flag nor ask for it.
  tail -c "+$((logged + 1))" "$work/log" | grep -q ' mount --create ' && start_daemon --create -o "$options" && return
  diag "the daemon does not serve: $(tail -5 "$work/log")"
  return 1
}

start_daemon() { # ARGUMENT-OF-MOUNT...
  : >"$work/out"
  "$QUORUMFS" mount -f "$@" "$mnt" >"$work/out" 2>>"$work/log" 9>&- &
  daemon=$!
  echo "$daemon" >>"$work/pids"
  within 120 serves_or_died
  serves
}

serves_or_died() { serves || dead "$daemon"; }

serves() {
  grep -q '^mounted' "$work/out" && timeout 30 cat "$mnt/.quorumfs/status" >/dev/null
}

# Stops the daemon with SIGTERM, and waits until it has exited and the mount is gone.
unmount_store() {
  kill -TERM "$daemon" 2>/dev/null
  within 60 dead "$daemon" || diag "the daemon $daemon does not end on SIGTERM"
  reap "$daemon"
  within 60 not is_mounted || diag "still mounted"
}

not() { ! "$@"; }

kill_daemon() {
  kill -KILL "$daemon" 2>/dev/null
  reap "$daemon"
}

# reap PID: waits for a child process and returns its status. A crash fails the test.
reap() {
  local status=0
  wait "$1" 2>/dev/null || status=$?
  case $([ "$status" -le 128 ] || kill -l "$status" 2>/dev/null) in
  ABRT | BUS | FPE | ILL | SEGV | SYS | TRAP) not_ok "process $1 does not crash" \
    "it ended with SIG$(kill -l "$status")" ;;
  esac
  return "$status"
}

# pause_process PID: sends SIGSTOP and waits until every thread has stopped. Continue with `kill -CONT PID`. The signal
# reaches one thread, and the others keep working until that thread is scheduled, which takes long on a busy machine.
pause_process() {
  kill -STOP "$1"
  within 60 not grep -qs '^State:.[^TZ]' "/proc/$1"/task/*/status
}
pause_daemon() { pause_process "$daemon"; }

# block_store_conf puts a directory in place of store.conf, so that the daemon cannot write the file, and
# unblock_store_conf undoes that. The daemon is paused during the exchange, because it would recreate a missing
# store.conf.
block_store_conf() {
  pause_daemon && mv "$store/store.conf" "$work/store.conf" && mkdir "$store/store.conf"
  kill -CONT "$daemon"
}
unblock_store_conf() {
  pause_daemon && rmdir "$store/store.conf" && mv "$work/store.conf" "$store/store.conf"
  kill -CONT "$daemon"
}

# is_own PID: succeeds if the process belongs to this test. The PID of a process that has exited can be reused by an
# unrelated process.
export STARTED_BY_TEST=$work
is_own() {
  [ -e "/proc/$1" ] || return
  grep -qsx "PPid:.$$" "/proc/$1/status" || grep -qsaF "$work" "/proc/$1/environ" "/proc/$1/cmdline"
}
daemon_runs() { [ -n "${daemon-}" ] && alive "$daemon" && is_own "$daemon"; }

# own_processes prints the PIDs in $work/pids that still belong to this test.
own_processes() {
  local pid
  while read -r pid; do
    ! is_own "$pid" || echo "$pid"
  done <"$work/pids"
}

clean_up() {
  local pid own step
  [ -z "${watchdog-}" ] || kill "$watchdog" 2>/dev/null
  if [ -e "$work/pids" ]; then
    own=$(own_processes)
    for pid in $own; do kill -TERM "$pid" 2>/dev/null; done
    for pid in $own; do within 30 dead "$pid" || kill -KILL "$pid" 2>/dev/null; done
  fi
  while read -r mounted; do
    umount -l "$mounted" 2>/dev/null || fusermount3 -u -z "$mounted" 2>/dev/null
  done < <(awk -v work="$work/" 'index($5, work) == 1 { print $5 }' /proc/self/mountinfo)
  for step in "${at_exit[@]}"; do "$step"; done
  rm -rf --one-file-system "$work"
}

on_exit() {
  local status=$?
  trap - EXIT
  if [ "${finished-}" != yes ]; then
    diag "ended early with status $status"
    status=1
  fi
  # The report shows the end of standard error, and keeps all of it.
  [[ $status -eq 0 || ! -e $work/log ]] || tail -c 4M "$work/log" | sed 's/^/# log: /' >&2
  clean_up
  exit "$status"
}

finish() {
  # Stop the daemon first, so that the log includes any report that a sanitizer prints at exit.
  ! daemon_runs || unmount_store
  local pid
  [ ! -e "$work/pids" ] || while read -r pid; do
    if dead "$pid"; then reap "$pid"; fi # A process stays in /proc until its last thread has exited.
  done <"$work/pids"
  [ ! -e "$work/lost-failures" ] || not_ok "no failure was lost in a subshell" "$(cat "$work/lost-failures")"
  if [ -e "$work/log" ] && grep -qE 'Sanitizer|runtime error:|CRITICAL|assertion .* failed' "$work/log"; then
    not_ok "the sanitizers are silent" \
      "$(grep -E -A15 'Sanitizer|runtime error:|CRITICAL|assertion .* failed' "$work/log" | head -60)"
  fi
  finished=yes
  printf '1..%d\n' "$points"
  exit $((failures > 0))
}

# A test that hangs in the mount cannot run its exit trap. This watchdog unblocks the test by killing its daemons.
watch_for_hangs() {
  sleep "$WATCHDOG_SECONDS" &
  local sleeper=$!
  trap 'kill "$sleeper" 2>/dev/null; exit 0' TERM
  wait "$sleeper"
  echo "# the test hangs: killing its daemons"
  for pid in $(own_processes); do kill -KILL "$pid" 2>/dev/null; done
  kill -TERM "$$"
}

trap on_exit EXIT
trap 'exit 143' TERM
trap 'exit 130' INT
watch_for_hangs >&2 &
watchdog=$!

# preload LIBRARY NAME=VALUE...: makes later daemons run with tests/lib/LIBRARY preloaded and with these environment
# variables. Other commands are not affected.
preload() {
  local shim=${QUORUMFS%/*}/tests/lib/$1 real=$QUORUMFS
  shift
  [ -e "$shim" ] || { echo "Bail out! $shim is not there"; exit 1; }
  mkdir "$work/bin"
  ln -s "$shim" "$work/bin/shim.so" # LD_PRELOAD cannot hold a path with spaces.
  cat >"$work/bin/quorumfs" <<END
#!/bin/bash
[ "\$1" != mount ] || export LD_PRELOAD=$work/bin/shim.so $*
ASAN_OPTIONS=verify_asan_link_order=0:\$ASAN_OPTIONS exec ${real@Q} "\$@"
END
  chmod +x "$work/bin/quorumfs"
  QUORUMFS=$work/bin/quorumfs
}

# write_all writes "TEXT I" to the file keyI, for each I below $keys. read_all succeeds if all files have that content.
write_all() { # TEXT
  local i
  for ((i = 0; i < ${keys:?}; i++)); do echo "$1 $i" >"$mnt/key$i" || return 1; done
}
read_all() { # TEXT
  local i
  for ((i = 0; i < ${keys:?}; i++)); do [ "$(cat "$mnt/key$i")" = "$1 $i" ] || return 1; done
}

# Waits until recent writes are in the replicas' SQLite tables. A write stays in the write buffer
# (storage/buffer/write_buffer.h) until it is durable.
wait_for_tables() {
  [ ! -e "$mnt/.quorumfs/status.json" ] || within 20 is_durable || true
}

# sql NODE QUERY: runs a query on the node's database and prints one line per row.
sql() {
  case $2 in *record*) wait_for_tables ;; esac
  sqlite3 -readonly -cmd '.timeout 60000' "$store/node-$1/replica.db" "$2"
}

# chunks_in_rows: prints the chunks whose data is in a node's database, in sorted lines. That happens by chance, if a
# chunk arrives during an open SQLite transaction. A test that damages replica.db-data must then write it again.
chunks_in_rows() {
  local db
  for db in "$store"/node-*/replica.db; do
    sqlite3 -readonly -cmd '.timeout 60000' "$db" \
      "select '$db', object_unique, idx, version from chunk where typeof(data) = 'blob' and length(data) > 0"
  done | sort
}

# reseal NODE: gives every page of a stopped node's database a valid checksum, so that an edit of the file is not taken
# for a corrupt page.
reseal() { "${QUORUMFS%/*}/tests/lib/reseal" "$store/node-$1/replica.db"; }

# edit_replica NODE SQL: changes the rows of a node without corrupting a page, as a fault in memory would. If the
# node is running, the change stays in the WAL, and the node seals the pages at its next checkpoint.
edit_replica() {
  sqlite3 -cmd '.timeout 60000' -cmd '.output /dev/null' -cmd 'pragma wal_autocheckpoint = 0' -cmd '.output' \
    "$store/node-$1/replica.db" "$2" || return
  # sqlite3 has saved and removed the WAL of a stopped node, which after a crash would wait for that file.
  [ -e "$store/node-$1/replica.db-wal" ] || { reseal "$1" && touch "$store/node-$1/replica.db-wal"; }
}

# stored timestamp|mtime_ns|atime_ns NAME: prints the field as it is stored, bypassing the daemon's memory. Over etcd
# the field is read through a second host, so call mount_witness first.
stored() {
  local node
  if ! is_over_etcd; then
    for node in "$store"/node-*; do sql "${node##*-}" "select $1 from record where name = '$2'"; done | sort -u
  elif [ "$1" = timestamp ]; then
    getfattr --only-values --absolute-names -n user.quorumfs.timestamp "$work/witness/$2"
  else
    python3 -c "import os, sys; print(os.stat(sys.argv[1]).st_$1)" "$work/witness/$2"
  fi
}
mount_witness() { ! is_over_etcd || mount_host witness; }

# load_store COUNT: creates COUNT files of 5 bytes, named load/000/0, load/000/1 and so on. The store must not be
# mounted.
load_store() {
  if is_over_etcd; then
    mount_store && mkdir -p "$mnt/load/000" &&
      (for ((i = 0; i < $1; i++)); do printf vvvvv >"$mnt/load/000/$i" || exit; done) &&
      unmount_store
  else
    "${QUORUMFS%/*}/tests/bench/load" "$store" 5 3 "$1" 5 "$1" >/dev/null
  fi
}

# dir_of PATH: prints the value that the SQL column `dir` has for the entries of this directory of the mount.
dir_of() { [ -z "$1" ] || stat -c %i "$mnt/$1"; }

# count_replicas KEY KIND: prints how many replicas have a record of this kind for the key (0 is a tombstone, 1 is a
# value).
count_replicas() {
  local node count=0 dir=
  wait_for_tables
  case $1 in */*) dir=$(dir_of "${1%/*}") ;; esac
  for node in "$store"/node-*; do
    count=$((count + $(sqlite3 -readonly -cmd '.timeout 60000' "$node/replica.db" \
      "select count(*) from record where dir = '$dir' and name = '${1##*/}' and kind = $2")))
  done
  echo "$count"
}

state() { cat "$mnt/.quorumfs/nodes/$1/state"; }
set_state() { echo "$2" >"$mnt/.quorumfs/nodes/$1/state"; }
is_up() { [ "$(state "$1")" = up ]; }
# failure_of NODE: waits until the node has failed, and prints the state that it saw. Reading the state again could
# return "starting", because the daemon keeps restarting a failed node.
failure_of() {
  local seen
  within 60 sees_failure "$1"
  echo "$seen"
}
sees_failure() { seen=$(state "$1") && [[ $seen == failed:* ]]; }

# status_number NAME: prints a top-level number from status.json.
status_number() { sed -n "s/^  \"$1\": \([0-9]*\),*$/\1/p" "$mnt/.quorumfs/status.json"; }
is_durable() { is_over_etcd || grep -q '^  "sync_running": false' "$mnt/.quorumfs/status.json"; }

# rows NODE: prints each file record of the node: its key, its timestamp and the other fields on which replicas must
# agree. Last come whether its data is compressed, which may differ between replicas, and the stored data.
rows() {
  sql "$1" "select hex(dir) || '/' || hex(name), printf('%020u', timestamp),
              (kind & ~(1 << 40)) || ' ' || mode || ' ' || uid || ' ' || gid || ' ' || size || ' ' || digest || ' ' ||
              object_placement || ' ' || object_unique, kind >> 40, hex(data)
            from record where substr(dir, 1, 1) <> '/'"
}

# Records which nodes are the replicas of each key. Call it while all nodes are up, and before any has been unavailable.
remember_owners() {
  local node
  for node in "$store"/node-*; do
    sql "${node##*-}" "select hex(dir) || '/' || hex(name) || ' ${node##*-}' from record
                       where substr(dir, 1, 1) <> '/'"
  done >"$work/owners"
}

# Succeeds if at least K nodes have the same newest version of every key, including all the nodes that remember_owners
# recorded for the key. Writes the differences to $work/disagree.
replicas_agree() { # K
  local node
  touch "$work/owners"
  (
    set -o pipefail
    for node in "$store"/node-*; do
      rows "${node##*-}" | sed "s/^/${node##*-}|/" || exit 1
    done | LC_ALL=C sort -t '|' -k2,2 -k3,3r >"$work/rows"
  ) || { echo "a replica cannot be read" >"$work/disagree"; return 1; }
  [ -s "$work/rows" ] || { echo "no replica holds a row" >"$work/disagree"; return 1; }
  awk -F '|' -v k="$1" -v owners="$work/owners" '
    function check(   i) {
      if (key == "") return
      for (i = 1; i <= 64; i++)
        if ((key, i) in owner && !(i in holds)) { print key " owner " i " lacks " newest; bad = 1 }
      if (count < k) { print key " only " count " hold " newest; bad = 1 }
    }
    BEGIN { while ((getline line < owners) > 0) { split(line, part, " "); owner[part[1], part[2]] = 1 } }
    $2 != key { check(); key = $2; newest = $3 " " $4; count = 0; delete holds; delete data }
    !($5 in data) { data[$5] = $6 "" }
    $3 " " $4 == newest { count++; holds[$1] = 1 }
    $3 == substr(newest, 1, 20) && ($3 " " $4 != newest || $6 "" != data[$5]) { print key " differs on " $0; bad = 1 }
    END { check(); exit bad }' "$work/rows" >"$work/disagree"
}

# agreement K NAME: checks that replicas_agree succeeds within a minute.
agreement() {
  has_nodes "$2" || return 0
  if within 60 replicas_agree "$1"; then ok "$2"; else not_ok "$2" "$(cut -c1-300 "$work/disagree" | head -20)"; fi
}

# start_traffic MODE SEED: starts tests/lib/traffic.py, which runs several kinds of writers in $mnt. Afterwards,
# `traffic_command COMMAND` sends it a command and sets $answer to the reply.
start_traffic() {
  exec {traffic_err}>&1
  coproc TRAFFIC { exec python3 "$top/tests/lib/traffic.py" "$mnt" "$1" "$2" 2>&"$traffic_err"; }
  traffic_in=${TRAFFIC[1]} traffic_out=${TRAFFIC[0]}
  # shellcheck disable=SC2153
  traffic_pid=$TRAFFIC_PID
  diag "traffic: $1, seed $2"
  traffic_command prepare
}
stop_traffic() {
  exec {traffic_in}>&-
  wait "$traffic_pid"
}
# shellcheck disable=SC2034
traffic_command() {
  echo "$1" >&"$traffic_in"
  read -r answer <&"$traffic_out" || { not_ok "the traffic goes on after: $1"; exit 1; }
}

# If all five nodes are in sync, injects a random fault or none: one or two nodes go down, or one crashes and possibly
# returns a little later. If $disturber is set afterwards, the caller must wait for that process.
# shellcheck disable=SC2034
disturb_nodes() {
  # Every number is drawn first, so that later draws do not depend on the state of the nodes.
  local node=$((1 + RANDOM % 5)) fault=$((RANDOM % 6)) pause=0.$((RANDOM % 3))
  disturber=
  [ "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" -eq 5 ] || return 0
  case $fault in
  0) set_state "$node" down ;;
  1) set_state "$node" down && set_state $((1 + node % 5)) down ;;
  2) set_state "$node" crash ;;
  3)
    # The node returns while the writers are running.
    set_state "$node" crash
    { sleep "$pause" && set_state "$node" up; } 2>/dev/null &
    disturber=$!
    ;;
  esac
}

if is_over_etcd; then
  # shellcheck source=tests/lib/etcd.sh
  . "$top/tests/lib/etcd.sh"
  if [ "$OVER_ETCD" = tls ]; then start_etcd any tls users; else start_etcd any; fi || exit 1
  [ "$OVER_ETCD" = no-s3 ] || start_s3 "$OVER_ETCD" || exit 1
  store_options=$(etcd_options)${OVER_ETCD_OPTIONS:+,$OVER_ETCD_OPTIONS}
fi

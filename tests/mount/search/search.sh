# shellcheck shell=bash
# search.sh - runs the searches of this folder in the environment that harness.py expects. Source it after tap.sh.
: "${top:?source tap.sh first}" "${work:?}"
export work QUORUMFS HANG_SECONDS=$WATCHDOG_SECONDS

# search NAME ARGUMENT...: runs NAME.py and reports its test points.
search() { relay_points python3 "$top/tests/mount/search/$1.py" "${@:2}"; }

# use_etcd: starts etcd for the stores of later searches, which also get the mount options in $OVER_ETCD_OPTIONS.
use_etcd() {
  # shellcheck source=tests/lib/etcd.sh
  . "$top/tests/lib/etcd.sh"
  start_etcd single || exit 1
  ETCD_OPTIONS=$(etcd_options)${OVER_ETCD_OPTIONS:+,$OVER_ETCD_OPTIONS}
  export ETCD_OPTIONS
}

# use_powerloss: prepares for VolatileMount. It needs a copy of the library, because LD_PRELOAD cannot hold spaces.
use_powerloss() { cp "${QUORUMFS%/*}/tests/lib/powerloss.so" "$work" || exit 1; }

# use_failed_calls: the same for the searches of disk_errors.py.
use_failed_calls() { cp "${QUORUMFS%/*}/tests/lib/failedcalls.so" "$work" || exit 1; }

# use_io_uring: lets a search import io_uring.py, and reports a skip if the kernel refuses its calls.
use_io_uring() {
  export PYTHONPATH=$top/tests/lib${PYTHONPATH:+:$PYTHONPATH}
  python3 -c 'import io_uring; exit(not io_uring.is_available())' || skip "calls through io_uring" "needs io_uring"
}

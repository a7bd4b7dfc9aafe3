#!/usr/bin/env bash
# sanitize.sh - tests in builds that notice what else goes wrong in silence.
set -u

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
build=${QUORUMFS_BUILD_DIR:-$top/build}
# shellcheck source=tests/lib/packages.sh
. "$top/tests/lib/packages.sh"

usage() {
  cat <<'END_OF_USAGE'
Usage: tests/sanitize.sh [OUT]
       tests/sanitize.sh --build | --thread
       tests/sanitize.sh --fuzz acl|conf|replica|requests [ARGUMENT...]

Runs the unit tests, some seeds of the simulator and each fuzzer for a moment, built by clang with its sanitizers of addresses and
undefined behaviour, and what uses threads, also through a mount, built with ThreadSanitizer; writes "PASSED FAILED" to OUT. This is
the suite `sanitize` of tests/run.sh.

--build    only builds
--thread   only what uses threads
--fuzz     one fuzzer, until it finds something, or as libFuzzer's arguments say (-max_total_time=3600, -jobs=2; -help=1 lists
           them). What it learns is kept in build-sanitized/learned; what it finds, in a file that it names, which can be given
           as an argument.

Builds in build-sanitized and build-thread, or beside $QUORUMFS_BUILD_DIR.
END_OF_USAGE
}

export ASAN_OPTIONS=detect_stack_use_after_return=1 UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1
export TSAN_OPTIONS=suppressions=$top/tests/tsan.supp:history_size=4 G_SLICE=always-malloc

# Both processors are busy with what is needed, and with nothing else.
make_build() { # DIRECTORY OPTION...
  [ -e "$1/build.ninja" ] || CC=${CC:-clang} meson setup --buildtype=debugoptimized -Doptimization=1 -Db_lundef=false "${@:2}" "$1" "$top"
}
unit_tests() { # DIRECTORY: all but those of the program and its documents
  meson test -C "$1" --list --suite quorumfs:unit 2>/dev/null | sed -n 's,^quorumfs:unit / ,,p' | grep -vxE 'documents|version'
}

run_fuzzer() { # NAME ARGUMENT...
  mkdir -p "$build-sanitized/learned/$1"
  (cd "$build-sanitized" && exec "./tests/fuzz/fuzz_$1" "${@:2}" "learned/$1" "$top/tests/fuzz/corpus/$1")
}

with_addresses() {
  make_build "$build-sanitized" -Db_sanitize=address,undefined -Dc_args=-fsanitize=fuzzer-no-link
}

build_for_addresses() {
  ninja -C "$build-sanitized" quorumfs tests/sim/sim tests/fuzz/fuzz_{acl,conf,replica,requests}
}

threaded_units=(env_thread effects store engine links allowed linked lives starts repair events)
build_for_threads() {
  CC=${CC:-gcc} make_build "$build-thread" -Db_sanitize=thread &&
    ninja -C "$build-thread" quorumfs tests/mount/{one_key,crossing/crossing} tests/lib/slowfuse.so \
      "${threaded_units[@]/#/tests/unit/test_}"
}

passed=0 failed=0
count() { # NAME STATUS LOG
  if [ "$2" -eq 0 ]; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    echo "FAILED: $1"
    tail -60 "$3"
  fi
}

run_all() { # LOG
  local name tests
  if ! with_addresses >"$1" 2>&1; then
    count "the build" 1 "$1"
    return
  fi
  mapfile -t tests < <(unit_tests "$build-sanitized")
  build_for_addresses >"$1" 2>&1
  count "the build" $? "$1"
  # An engine that is closed while it works leaves memory to the end of the process.
  ASAN_OPTIONS=detect_leaks=0:$ASAN_OPTIONS meson test -C "$build-sanitized" --num-processes $((2 * $(nproc))) \
    --timeout-multiplier 5 --print-errorlogs "${tests[@]}" >"$1" 2>&1
  count "unit tests" $? "$1"
  "$build-sanitized/tests/sim/sim" --seeds 40 >"$1" 2>&1
  count "simulator" $? "$1"
  ETCD_SEEDS=5 "$build-sanitized/tests/sim/sim" --scenario /etcd >"$1" 2>&1
  count "hosts over etcd" $? "$1"
  for name in acl conf replica requests; do
    rm -rf "$build-sanitized/learned/$name"
    run_fuzzer "$name" -seed=1 -runs=5000 >"$1" 2>&1
    count "fuzz_$name" $? "$1"
  done
}

run_threads() { # LOG
  local name
  local -a fixed=()
  # Where addresses are more random than it knows, ThreadSanitizer does not start.
  ! setarch -R true 2>/dev/null || fixed=(setarch -R)
  build_for_threads >"$1" 2>&1
  count "the build for threads" $? "$1"
  "${fixed[@]}" meson test -C "$build-thread" --num-processes "$(nproc)" --timeout-multiplier 10 --print-errorlogs "${threaded_units[@]}" >"$1" 2>&1
  count "unit tests with threads" $? "$1"
  for name in concurrency one_key events crossing; do
    QUORUMFS=$build-thread/quorumfs CROSSING_SECONDS=16 "${fixed[@]}" bash tests/mount/test_$name.sh >"$1" 2>&1
    count "threads of mount test $name" $? "$1"
  done
}

case ${1-} in
-h | --help)
  usage
  ;;
--fuzz)
  [ $# -ge 2 ] && [ -e "$top/tests/fuzz/fuzz_$2.c" ] || { usage >&2; exit 2; }
  with_addresses && ninja -C "$build-sanitized" "tests/fuzz/fuzz_$2" && run_fuzzer "${@:2}"
  ;;
--build)
  with_addresses && build_for_addresses && build_for_threads
  ;;
--thread)
  log=$(mktemp)
  trap 'rm -f "$log"' EXIT
  run_threads "$log"
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ]
  ;;
-*)
  usage >&2
  exit 2
  ;;
*)
  log=$(mktemp)
  trap 'rm -f "$log"' EXIT
  run_all "$log"
  run_threads "$log"
  echo "$passed $failed" >"${1:-/dev/stdout}"
  [ "$failed" -eq 0 ]
  ;;
esac

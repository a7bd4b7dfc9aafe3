#!/usr/bin/env bash
# sanitize.sh - runs tests in builds that detect memory errors, undefined behaviour and data races.
set -u

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
build=$(realpath -m "${QUORUMFS_BUILD_DIR:-$top/build}")
# shellcheck source=tests/lib/meson_tests.sh
. "$top/tests/lib/meson_tests.sh"
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"

usage() {
  cat <<'END'
Usage: tests/sanitize.sh program NAME...
       tests/sanitize.sh address | mounts | thread
       tests/sanitize.sh fuzz acl|conf|replica|requests [ARGUMENT]...

  program  Runs the named mount tests with AddressSanitizer and UndefinedBehaviorSanitizer. These
           are the tests sanitize-program of `tests/run.sh --full` and sanitize-etcd of --release.
  address  Runs the unit tests, the fuzz corpus and some simulator seeds in the same build. This
           is the test sanitize-address of `tests/run.sh --release`.
  mounts   Runs a few mount tests with ThreadSanitizer. This is the test sanitize-mounts of
           `tests/run.sh --release`.
  thread   Runs all tests that use threads with ThreadSanitizer. This is the test sanitize-thread
           of `tests/run.sh --system`.
  fuzz     Runs one fuzzer, starting from $SEED, until it finds a failure or reaches a limit given
           as a libFuzzer argument, such as -max_total_time=3600. A failing input is saved in
           build-fuzz/ and printed in Base64. `tests/run.sh --soak` runs each fuzzer.

The output is TAP. The builds are in directories such as
build-address, next to build/ or $QUORUMFS_BUILD_DIR.
END
}

export ASAN_OPTIONS=detect_stack_use_after_return=1 UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1
export TSAN_OPTIONS=suppressions=$top/tests/tsan.supp:history_size=4 G_SLICE=always-malloc
export SEED=${SEED:-1}

# build_step COMMAND...: runs at low priority, because other tests run at the same time.
build_step() {
  nice flock "$variant" "$@" >"$work/log" 2>&1 && return
  tail -60 "$work/log" | sed 's/^/# /'
  printf 'not ok 1 - the build in %s\n1..1\n' "$variant"
  exit 1
}

# configure COMPILER OPTION...
configure() {
  mkdir -p "$variant"
  # Two tests can share a build, so the lock must cover the check too.
  build_step env CC="$1" sh -c '[ -e "$0/build.ninja" ] || exec meson setup "$@"' "$variant" \
    -Doptimization=1 -Db_lundef=false "${@:2}" "$variant" "$top"
  build_step ninja -C "$variant" build.ninja
}

# run_and_report NAME...: runs these tests, and prints one test point for each.
run_and_report() {
  run_tests "$variant" "$work/results.json" "$(nproc)" "$@" >/dev/null
  python3 "$top/tests/lib/report.py" --tap --expect "$@" --logs "$work/results.json"
}

# The tests of this build are short, so optimisation would cost more time than it saves.
configure_address() {
  variant=$build-address
  configure "clang-$llvm_version" -Db_sanitize=address,undefined -Doptimization=0
}

# run_program NAME...
run_program() {
  configure_address
  build_step ninja -C "$variant" programs
  run_and_report "$@"
}

run_address() {
  local -a tests programs
  configure_address
  mapfile -t tests < <(list_tests "$variant" default full | grep -E '^(unit|fuzz)-')
  tests+=(sim-{survivable,etcd}-first)
  mapfile -t programs < <(jq -r --arg build "$variant/" \
    '.[] | select(.name | IN($ARGS.positional[])) | .cmd[0] | ltrimstr($build)' \
    "$variant/meson-info/intro-tests.json" --args "${tests[@]}")
  build_step ninja -C "$variant" "${programs[@]}"
  run_and_report "${tests[@]}"
}

run_mounts() {
  configure gcc -Db_sanitize=thread -Doptimization=0
  build_step ninja -C "$variant" quorumfs
  ROUNDS=100 run_and_report mount-{basics,concurrency,expiry}
}

run_thread() {
  configure gcc -Db_sanitize=thread
  build_step ninja -C "$variant"
  run_and_report unit-{env_thread,effects,store,engine,link_faults,allowed,linked,restarts,starts,repair,events} \
    mount-{concurrency,one_key,events,crossing,expiry}
}

# run_fuzzer NAME ARGUMENT...
run_fuzzer() {
  local name=$1 input
  configure "clang-$llvm_version" -Db_sanitize=address,undefined -Dc_args=-fsanitize=fuzzer-no-link
  build_step ninja -C "$variant" "tests/fuzz/fuzz_$name"
  mkdir "$work/learned"
  echo "1..1"
  echo "# seed $SEED"
  if "$variant/tests/fuzz/fuzz_$name" -seed="$SEED" -artifact_prefix="$variant/" "${@:2}" \
    "$work/learned" "$top/tests/fuzz/corpus/$name" >"$work/log" 2>&1; then
    echo "ok 1 - fuzz_$name: $(tail -1 "$work/log")"
    return
  fi
  echo "not ok 1 - fuzz_$name"
  tail -80 "$work/log" | sed 's/^/# /'
  input=$(sed -n 's/.*Test unit written to //p' "$work/log")
  echo "# replay the failing input: $variant/tests/fuzz/fuzz_$name $input"
  return 1
}

case "$#:${1-}" in
1:-h | 1:--help) usage && exit 0 ;;
1:program) usage >&2 && exit 2 ;;
1:address | *:program) packages_require build default module etcd llvm || exit 2 ;;
1:mounts | 1:thread)
  # ThreadSanitizer does not start if the kernel randomises addresses more than it expects.
  if (($(sed 's/^/0x/' /proc/self/personality) & 0x40000)) || ! setarch -R true 2>/dev/null; then
    packages_require build default || exit 2
  else
    exec setarch -R "$0" "$@"
  fi
  ;;
*:fuzz)
  [ -e "$top/tests/fuzz/fuzz_${2-}.c" ] || { usage >&2 && exit 2; }
  packages_require build llvm || exit 2
  ;;
*) usage >&2 && exit 2 ;;
esac

variant=$build-$1
work=$(mktemp -d) || exit 2
trap 'rm -rf "$work"' EXIT
case $1 in
program) run_program "${@:2}" ;;
address) run_address ;;
mounts) run_mounts ;;
thread) run_thread ;;
fuzz) run_fuzzer "${@:2}" ;;
esac

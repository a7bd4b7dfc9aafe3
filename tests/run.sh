#!/usr/bin/env bash
# run.sh - installs what is missing, builds, runs every test; the last line is "N passed, M failed".
set -u

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
build=${QUORUMFS_BUILD_DIR:-$top/build}
suites=()

usage() {
  cat <<'END'
Usage: tests/run.sh [--suite NAME]... [--help]

Installs missing packages (as root or by sudo; else it says which), builds in build/ (or in
$QUORUMFS_BUILD_DIR, with the arguments in $QUORUMFS_MESON_ARGS) and runs the suites unit, sim, sanitize
(unit, some of sim, and fuzzers in a build of their own: sanitize.sh), mount, etcd (the mount tests over
three etcd members) and debian13 (mount.sh, unit and
quick in a fresh Debian 13; for root), or those named; quick is a dozen tests of mount. Shows the output of failing tests and ends with one line "N passed, M failed", in
which every test point counts, a crash or a timeout is a failure, and so is a suite without tests.

Exit status: 0 everything passed, 1 not, 2 wrong usage or packages are missing.
END
}

finish() {
  [ ! -s "$brief" ] || { echo "once more, why they failed:"; cat "$brief"; }
  printf '%d passed, %d failed\n' "$1" "$2"
  if [ "$2" -eq 0 ]; then exit 0; else exit 1; fi
}

while [ $# -gt 0 ]; do
  case $1 in
  -h | --help)
    usage
    exit 0
    ;;
  --suite)
    case ${2-} in
    unit | sim | sanitize | mount | etcd | quick | debian13) suites+=("$2") ;;
    *)
      echo "run.sh: --suite needs unit, sim, sanitize, mount, etcd, quick or debian13" >&2
      exit 2
      ;;
    esac
    shift
    ;;
  *)
    echo "run.sh: unknown argument '$1'; see tests/run.sh --help" >&2
    exit 2
    ;;
  esac
  shift
done
[ "${#suites[@]}" -gt 0 ] || suites=(unit mount etcd debian13 sim sanitize)
is_wanted() { [[ " ${suites[*]} " == *" $1 "* ]]; }

# A machine may have neither a home nor a terminal.
export HOME=${HOME:-/tmp} LC_ALL=C.UTF-8
exec </dev/null
cd "$top" || exit 2

# shellcheck source=tests/lib/packages.sh
. "$top/tests/lib/packages.sh"
needs_etcd() { [[ " ${suites[*]} " =~ \ (mount|etcd|sanitize)\  ]]; }
mapfile -t missing < <(packages_missing_for_build && packages_missing_for_tests
  ! needs_etcd || packages_missing_for_etcd
  ! is_wanted sanitize || packages_missing_for_sanitizers)
if { [ "${#missing[@]}" -gt 0 ] && ! (packages_install "${missing[@]}"); } ||
  { needs_etcd && ! packages_install_s3rver; }; then
  echo "0 passed, 1 failed"
  exit 2
fi

work=$(mktemp -d) || exit 2
log=$work/log brief=$work/brief
clean_up() {
  local job
  for job in $(jobs -pr); do kill -- "-$job"; done 2>/dev/null
  rm -rf "$work"
}
trap clean_up EXIT

# The simulator compiles the store a second time, and only its own suite needs it.
targets() {
  is_wanted sim || ninja -C "$build" -t query all meson-test-prereq | sed -n 's/^    //p' | grep -vE '^(all$|meson-|tests/sim/)'
}

build_all() {
  local -a arguments=()
  read -r -a arguments <<<"${QUORUMFS_MESON_ARGS-}"
  mkdir -p "$build" && exec 9<"$build" && flock 9 || return 1
  if [ -e "$build/build.ninja" ]; then
    [ "${#arguments[@]}" -eq 0 ] || meson configure "$build" "${arguments[@]}" || return 1
  else
    meson setup --buildtype=release "${arguments[@]}" "$build" "$top" || return 1
  fi
  targets | xargs ninja -C "$build" && exec 9<&-
}

echo "building in $build"
if ! build_all >"$log" 2>&1; then
  cat "$log"
  echo "the build failed"
  finish 0 1
fi
grep -E 'warning:' "$log"

# Writes "PASSED FAILED" to $log.
run_meson_suite() { # NAME
  local ended failed patience=1
  [ "$1" != unit ] || patience=4 # they have no watchdog of their own, and a busy machine is no hang
  [ "$1" != sim ] || patience=20 # it gets only what other suites leave of the processors
  rm -f "$build"/meson-logs/testlog-"$1".*
  # Most tests mostly wait.
  meson test -C "$build" --no-rebuild -t "$patience" --suite "quorumfs:$1" --num-processes $((2 * $(nproc))) --logbase "testlog-$1" 2>&1 |
    grep --line-buffered -E '^ *[0-9]+/[0-9]+ '
  ended=${PIPESTATUS[0]}
  python3 "$top/tests/lib/count.py" "$1" "$build/meson-logs/testlog-$1.json" "$log" "$brief"
  # Ended in the middle, it has a log of what was run until then.
  if [ "$ended" -ne 0 ] && read -r _ failed <"$log" && [ "$failed" -eq 0 ]; then
    echo "suite $1: meson test ended with $ended"
    echo "0 1" >"$log"
  fi
}

# What needs only processors, and no clock, uses the time in which other suites wait.
compute_meanwhile() {
  local log=$work/sim.counts brief=$work/sim.brief
  renice -n 19 -p "$BASHPID" >/dev/null
  ! is_wanted sanitize || tests/sanitize.sh --build >/dev/null 2>&1 # its suite tells what fails
  ! is_wanted sim || run_meson_suite sim >"$work/sim.output" 2>&1
}
touch "$work"/sim.{output,counts,brief}
set -m # a process group of its own, for clean_up
compute_meanwhile &
set +m

passed=0 failed=0
for suite in "${suites[@]}"; do
  echo "suite $suite, after $SECONDS s"
  : >"$log"
  case $suite in
  debian13) tests/debian13.sh "$log" ;;
  sim)
    wait
    cat "$work/sim.output"
    cat "$work/sim.counts" >"$log"
    cat "$work/sim.brief" >>"$brief"
    ;;
  sanitize)
    wait
    tests/sanitize.sh "$log"
    ;;
  *) run_meson_suite "$suite" ;;
  esac
  read -r suite_passed suite_failed <"$log" || suite_passed=0 suite_failed=1
  passed=$((passed + suite_passed)) failed=$((failed + suite_failed))
done
finish "$passed" "$failed"

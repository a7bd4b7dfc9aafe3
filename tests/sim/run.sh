#!/bin/sh
# run.sh - runs the store under simulated faults. --help lists the options, and --seed S --trace replays one run. The
# script first builds the simulator in the checkout's build/ directory, or in $QUORUMFS_BUILD_DIR.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
build=${QUORUMFS_BUILD_DIR:-$root/build}
if [ ! -f "$build/build.ninja" ]; then
  meson setup "$build" "$root" >&2
fi
case " $*" in
*" --break"*) program=tests/sim/sim-mutated ;;
*) program=tests/sim/sim ;;
esac
if ! log=$(ninja -C "$build" "$program" 2>&1); then
  printf '%s\n' "$log" >&2
  exit 2
fi
exec "$build/$program" "$@"

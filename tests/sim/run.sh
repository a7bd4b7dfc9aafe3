#!/bin/sh
# The store under simulated faults. --help lists the options; --seed S --trace replays one run.
# Builds what is needed in build/ (or $QUORUMFS_BUILD_DIR) beside the sources.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
build=${QUORUMFS_BUILD_DIR:-$root/build}
if [ ! -f "$build/build.ninja" ]; then
  meson setup "$build" "$root" >&2
fi
if ! log=$(ninja -C "$build" tests/sim/sim 2>&1); then
  printf '%s\n' "$log" >&2
  exit 2
fi
exec "$build/tests/sim/sim" "$@"

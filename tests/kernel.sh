#!/usr/bin/env bash
# kernel.sh SUITE [NAME]... - runs mount tests under the stock kernel of a Debian suite (see in_kernel.sh), at reduced
# sizes. Without names, it runs those that depend most on the kernel. The output is TAP. This is the test `kernel-*` of
# `tests/run.sh --system`. It needs a finished build in build/ or $QUORUMFS_BUILD_DIR.
set -u

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
# An emulated processor is about twenty times slower. Together, these tests must stay below 15 minutes.
usual=(queued_pages refused_pages beside_mappings outage_mounts killed_writer fresh_mappings names_in_use
  basics semantics direct_io overwrite io_paths effects fallocate orderly_stop remount
  names birth_time close_order handles trusted_attributes read_only)

# run_in_guest NAME...: runs the tests, and joins their checks in one TAP stream.
run_in_guest() {
  local name line began points=0 status=0
  echo "# Linux $(uname -r)"
  for name; do
    began=$SECONDS
    while IFS= read -r line; do
      if [[ $line =~ ^((not )?ok)\ [0-9]+\ -\ (.*) ]]; then
        echo "${BASH_REMATCH[1]} $((++points)) - $name: ${BASH_REMATCH[3]}"
      else
        echo "# ${line#\# }"
      fi
    done < <(bash "$top"/tests/mount/*/"test_$name.sh" 2>&1)
    wait $! || { status=1 && echo -n 'not '; }
    echo "ok $((++points)) - $name passes"
    echo "# $name took $((SECONDS - began)) seconds"
  done
  echo "1..$points"
  return $status
}

if [ "${1-}" = --in-guest ]; then
  run_in_guest "${@:2}"
  exit
fi

[ $# -ge 1 ] || { echo "Usage: tests/kernel.sh SUITE [NAME]..." >&2 && exit 2; }
[ "$(id -u)" -eq 0 ] || { echo "1..0 # SKIP needs root" && exit 0; }
[ "$(uname -m)" = x86_64 ] || { echo "1..0 # SKIP needs an x86-64 machine" && exit 0; }
[ $# -gt 1 ] || set -- "$1" "${usual[@]}"
export QUORUMFS=${QUORUMFS:-$(realpath -m "${QUORUMFS_BUILD_DIR:-$top/build}")/quorumfs} SMALLER=${SMALLER:-20}
cd "$top" && exec tests/in_kernel.sh "$1" tests/kernel.sh --in-guest "${@:2}"

#!/usr/bin/env bash
# run.sh - installs the missing packages, builds quorumfs and runs a benchmark. The first argument selects the
# benchmark:
#
#   (none)   compares quorumfs with other stores (bench.py)
#   features measures every command and kind of file access on both engines (features.py)
#   scale    measures how the costs grow with the size of the store (scale.py)
#   etcd     measures the etcd engine (multihost.py)
#   everyday measures tar, git and databases (everyday.py)
#   clients  measures many concurrent clients (clients.py)
#   wear     measures what a trickle of small puts writes to the disk (wear.py)
#   endurance stops, rebuilds, scrubs and grows a large store that never rests (endurance.py)
set -eu

here=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd)
top=$(cd -- "$here/../.." && pwd)
build=${QUORUMFS_BUILD_DIR:-$top/build}
program=bench.py
case ${1-} in
features) program=features.py && shift ;;
scale) program=scale.py && shift ;;
clients) program=clients.py && shift ;;
everyday) program=everyday.py && shift ;;
wear) program=wear.py && shift ;;
endurance) program=endurance.py && shift ;;
etcd) program=multihost.py && shift ;;
esac

# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"
case " $* " in
*" --help "* | *" -h "*) ;;
*)
  packages_require build module bench || exit 2
  [ -e "$build/build.ninja" ] || meson setup --buildtype=release "$build" "$top" >/dev/null
  meson setup --reconfigure "$build" "$top" >/dev/null # Detect client libraries that were just installed.
  ninja -C "$build" >/dev/null
  ;;
esac
exec python3 "$here/$program" --build "$build" "$@"

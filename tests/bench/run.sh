#!/usr/bin/env bash
# run.sh - measures quorumfs and its peers side by side (bench.py), or with the first argument `scale` what quorumfs
# costs as it grows (scale.py), with `etcd` what the etcd engine costs (shared.py), with `usual` what tar, git and
# databases take (usual.py), with `clients` what many clients get (clients.py).
# Installs what is missing, builds.
set -eu

here=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd)
top=$(cd -- "$here/../.." && pwd)
build=${QUORUMFS_BUILD_DIR:-$top/build}
program=bench.py
case ${1-} in
scale) program=scale.py && shift ;;
clients) program=clients.py && shift ;;
usual) program=usual.py && shift ;;
etcd) program=shared.py && shift ;;
esac

# shellcheck source=tests/lib/packages.sh
. "$top/tests/lib/packages.sh"
case " $* " in
*" --help "* | *" -h "*) ;;
*)
  packages_require build bench || exit 2
  [ -e "$build/build.ninja" ] || meson setup --buildtype=release "$build" "$top" >/dev/null
  meson setup --reconfigure "$build" "$top" >/dev/null # client libraries may have come
  ninja -C "$build" >/dev/null
  ;;
esac
exec python3 "$here/$program" --build "$build" "$@"

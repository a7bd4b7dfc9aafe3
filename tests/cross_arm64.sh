#!/usr/bin/env bash
# cross_arm64.sh - builds quorumfs for arm64 with warnings as errors. Under qemu-user, it then runs the unit tests and
# opens the sample stores, which x86-64 wrote. It adds an architecture to dpkg, so run it only in a disposable system:
#
#   tests/fresh_debian.sh trixie arm64
#
# The qemu of Debian 12 is too old, because it lacks openat2.
set -eu -o pipefail

cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.."
# shellcheck source=fs/dist/packages.sh
. fs/dist/packages.sh
build=$PWD/build-arm64

install_packages() {
  local -a packages as_root=()
  mapfile -t packages < <(packages_table |
    awk '$1 ~ /(^|,)(build|module|default)(,|$)/ && $2 !~ /^(gcc|glib-networking)$/ {
      print $2 ($2 ~ /-dev$/ ? ":arm64" : "") }')
  dpkg --add-architecture arm64
  packages_apt update
  packages_apt install --no-install-recommends gcc-aarch64-linux-gnu qemu-user "${packages[@]}"
}

configure() {
  mkdir -p "$build"
  cat >"$build/cross.ini" <<'END'
[binaries]
c = 'aarch64-linux-gnu-gcc'
ar = 'aarch64-linux-gnu-ar'
strip = 'aarch64-linux-gnu-strip'
pkg-config = 'pkg-config'
exe_wrapper = 'qemu-aarch64'
[properties]
pkg_config_libdir = ['/usr/lib/aarch64-linux-gnu/pkgconfig', '/usr/share/pkgconfig']
[host_machine]
system = 'linux'
cpu_family = 'aarch64'
cpu = 'aarch64'
endian = 'little'
END
  meson setup -Dwerror=true --cross-file "$build/cross.ini" "$build"
  build_has_modules "$build" etcd metrics
}

# emulated PROGRAM: creates a script that runs the program under qemu, and prints its path. The program gets that path
# as its name, so that it can start itself again without binfmt_misc, which is a setting of the whole machine. The
# script and a link to qemu both have the program's name, by which the tests recognise a daemon.
emulated() {
  local script=$build/emulated/${1##*/} qemu=$build/qemu/${1##*/}
  mkdir -p "$build"/{emulated,qemu}
  ln -sf "$(command -v qemu-aarch64)" "$qemu"
  printf '#!/bin/sh\nexec "%s" -0 "$0" "%s" "$@"\n' "$qemu" "$build/$1" >"$script"
  chmod +x "$script"
  echo "$script"
}

# check NAME COMMAND...: runs a test that prints TAP, and shows its output if it fails.
check() {
  if timeout 1800 "${@:2}" >"$build/log" 2>&1 </dev/null && ! grep -q '^not ok' "$build/log"; then
    passed=$((passed + 1))
    sed -n "s|^ok [0-9]* \(.*# SKIP\)|quorumfs: skipped in $1: \1|p" "$build/log"
  else
    failed=$((failed + 1))
    echo "$1 failed:"
    grep -m 10 -A 2 '^not ok' "$build/log" || true
    { grep -v '^ok' "$build/log" || true; } | tail -15
  fi
}

install_packages
configure
mapfile -t units < <(find tests/unit -name 'test_*.c' | sed 's/\.c$//' | sort)
ninja -C "$build" --quiet programs "${units[@]}"

passed=0 failed=0
export LC_ALL=C.UTF-8 SEED=1
for unit in "${units[@]}"; do
  check "$unit" "$(emulated "$unit")"
done
check test_schemas.sh env UNDER_QEMU_USER=1 QUORUMFS="$(emulated quorumfs)" \
  bash tests/mount/installation/test_schemas.sh
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]

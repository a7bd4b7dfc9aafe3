# shellcheck shell=bash
# packages.sh - the Debian packages that the build and the tests need, and how they are installed.
# mount.sh and the test scripts source this file.

# The LLVM tools are pinned to a version that both Debian 12 and Debian 13 have, so that the
# formatter and the linter give the same results on both.
llvm_version=19

# Prints one line for each package: the groups that need it, its name, and a command that succeeds
# if it is present. A probe instead of a query of dpkg also accepts software installed another way.
#
#   build     mount.sh and every tier
#   default   every tier of tests/run.sh
#   module    both modules, for the Debian package and the other tiers
#   module-etcd, module-metrics
#             one module, for mount.sh -o engine=etcd or -o metrics=PORT
#   full      the mount tests of the other tiers
#   etcd      the tests that start etcd and an S3 server
#   llvm      the linters, the sanitizers and the fuzzers
#   system    tests/run.sh --system
#   kernel    tests/in_kernel.sh
#   bench     tests/bench/run.sh
#   release   fs/dist/release.sh
#   coverage  tests/coverage.sh
packages_table() {
  printf '%s\n' "\
build        gcc                  has_command cc
build        meson                has_command meson
build        ninja-build          has_command ninja
build        pkg-config           has_command pkg-config
build        fuse3                has_command fusermount3
build        libc6-dev            has_header stdio.h
build        libfuse3-dev         has_library fuse3 3.14
build        libglib2.0-dev       has_library glib-2.0 2.74
build        libjansson-dev       has_library jansson 2.14
build        libsqlite3-dev       has_library sqlite3 3.40
build        libxxhash-dev        has_library libxxhash 0.8
build        libzstd-dev          has_library libzstd 1.5
build        libmount-dev         has_library mount 2.38
module,module-metrics libmicrohttpd-dev    has_library libmicrohttpd 0.9.75
module,module-etcd    libcurl4-openssl-dev has_library libcurl 7.88
module,module-etcd    libgnutls28-dev      has_library gnutls 3.7
module,module-etcd    libnghttp2-dev       has_library libnghttp2 1.52
module,module-etcd    libprotobuf-c-dev    has_library libprotobuf-c 1.4
module,module-etcd    protobuf-c-compiler  has_command protoc-c
module,module-etcd    glib-networking      has_gio_tls
default      acl                  has_command setfacl
default,bench attr                 has_command getfattr
default      jq                   has_command jq
default,bench procps               has_command ps
default      sqlite3              has_command sqlite3
full         bats                 has_command bats
full,kernel  cpio                 has_command cpio
full         fish                 has_command fish
full,bench,release git            has_command git
full         gocryptfs            has_command gocryptfs
full         lmdb-utils           has_command mdb_stat
full,bench   make                 has_command make
full         patch                has_command patch
full         prometheus           has_command promtool
full         python3-lmdb         has_python_module lmdb
full         python3-pytest       has_command pytest-3
full,bench   python3-xxhash       has_python_module xxhash
full,bench   python3-zstandard    has_python_module zstandard
full         restic               has_command restic
full,bench   rsync                has_command rsync
full,bench   strace               has_command strace
full         vim                  has_command vim
full         zsh                  has_command zsh
etcd,bench   etcd-server          has_command etcd
etcd,bench   etcd-client          has_command etcdctl
etcd,bench   iproute2             has_command ip
etcd         openssl              has_command openssl
etcd         python3-botocore     has_python_module botocore
etcd         python3-cryptography has_python_module cryptography
llvm         clang-$llvm_version        has_command clang-$llvm_version
llvm         libclang-rt-$llvm_version-dev has_sanitizer_runtime
llvm         clang-format-$llvm_version has_command clang-format-$llvm_version
llvm         clang-tidy-$llvm_version   has_command clang-tidy-$llvm_version
llvm         black                has_command black
llvm         flake8               has_command flake8
llvm         mypy                 has_command mypy
llvm         shellcheck           has_command shellcheck
system       bindfs               has_command bindfs
system       btrfs-progs          has_command mkfs.btrfs
system,kernel e2fsprogs           has_command mkfs.ext4
system       debootstrap          has_command debootstrap
system,release dpkg-dev           has_command dpkg-shlibdeps
system       nfs-ganesha          has_command ganesha.nfsd
system       nfs-ganesha-vfs      has_ganesha_vfs
full         nginx-light          has_command nginx
system       nodejs               has_command node
system       npm                  has_command npm
system,bench postgresql           has_command pg_createcluster
kernel       busybox-static       has_static_busybox
kernel       debian-archive-keyring test -e /usr/share/keyrings/debian-archive-keyring.gpg
kernel       kmod                 has_command depmod
kernel       qemu-system-x86      has_command qemu-system-x86_64
kernel       xz-utils             has_command xz
bench        glusterfs-server     has_command glusterd
bench        gnuplot-nox          has_command gnuplot
bench        inotify-tools        has_command inotifywait
bench        libhiredis-dev       has_library hiredis 0
bench        redis-server         has_command redis-server
coverage     gcovr                has_command gcovr"
}

# Debian keeps administrative tools out of an ordinary user's PATH.
has_command() { PATH=$PATH:/usr/sbin:/sbin command -v "$1"; }
has_ganesha_vfs() { compgen -G '/usr/lib/*/ganesha/libfsalvfs.so' || compgen -G '/usr/lib*/ganesha/libfsalvfs.so'; }
has_header() { cc -E - <<<"#include <$1>"; }
has_library() { pkg-config --atleast-version "$2" "$1"; }
has_python_module() { /usr/bin/python3 -c "import $1"; }
has_sanitizer_runtime() { [ -d "$("clang-$llvm_version" -print-resource-dir)/lib/linux" ]; }
has_static_busybox() { has_command busybox && ! ldd "$(has_command busybox)"; }
# GIO loads its TLS implementation at run time.
has_gio_tls() {
  local modules
  modules=$(pkg-config --variable=giomoduledir gio-2.0) &&
    { [ -e "$modules/libgiognutls.so" ] || [ -e "$modules/libgioopenssl.so" ]; }
}

# packages_failing GROUP...: prints the name and the probe of each missing package of these groups.
packages_failing() {
  local -a row
  local group
  while read -ra row; do
    for group in "$@"; do
      [[ ,${row[0]}, == *",$group,"* ]] || continue
      "${row[@]:2}" >/dev/null 2>&1 </dev/null || echo "${row[*]:1}"
      break
    done
  done < <(packages_table)
}

# packages_missing GROUP...: prints the packages of these groups that are missing, one per line.
packages_missing() {
  local package _
  packages_failing "$@" | while read -r package _; do echo "$package"; done
}

# packages_describe GROUP...: lists what is missing or too old, in terms that apply to any distribution.
packages_describe() {
  local package probe name minimum version
  packages_failing "$@" | while read -r package probe name minimum; do
    case $probe in
    has_library)
      if version=$(pkg-config --modversion "$name" 2>/dev/null); then
        echo "  the library $name $version is too old; version $minimum or later is required"
      else
        echo "  the library $name (its pkg-config name), version $minimum or later, with its headers"
      fi
      ;;
    has_command) echo "  the command $name" ;;
    has_header) echo "  the header $name" ;;
    has_python_module) echo "  the Python module $name" ;;
    *) echo "  what Debian calls $package" ;;
    esac
  done
}

# packages_require GROUP...: installs the missing packages of these groups, as root or with sudo.
# If neither is possible, it prints the command that installs them. Without apt-get, or if a library
# is too old, it lists what is needed. Fails if any packages remain missing.
packages_require() {
  local -a missing as_root=()
  local needs
  mapfile -t missing < <(packages_missing "$@")
  [ "${#missing[@]}" -gt 0 ] || return 0
  needs=$(packages_describe "$@")
  if ! command -v apt-get >/dev/null || [[ $needs == *" is too old;"* ]]; then
    printf 'quorumfs: install or upgrade the following, and try again:\n%s\n' "$needs" >&2
    return 1
  fi
  [ "$(id -u)" -eq 0 ] || as_root=(sudo)
  if ! packages_may_install "${missing[@]}"; then
    echo "quorumfs: packages are missing; install them with:" \
      "sudo apt-get update && sudo apt-get install -y --no-install-recommends ${missing[*]}" >&2
    return 1
  fi
  echo "quorumfs: installing ${missing[*]}" >&2
  # The package lists can be absent or outdated. An update that fails for one repository does not
  # necessarily prevent the installation.
  packages_apt update || true
  if ! packages_apt install --no-install-recommends "${missing[@]}"; then
    echo "quorumfs: packages could not be installed: ${missing[*]}" >&2
    return 1
  fi
  packages_disable_services "${missing[@]}"
  # An older distribution installs versions that are too old.
  needs=$(packages_describe "$@")
  [ -n "$needs" ] || return 0
  printf 'quorumfs: the packages of this system do not provide the following:\n%s\n' "$needs" >&2
  return 1
}

# build_has_modules BUILD NAME...: succeeds if this build directory is configured to build these modules, which are
# etcd and metrics. If it is not, install their packages and run `meson setup --reconfigure`.
build_has_modules() {
  local name
  for name in "${@:2}"; do
    grep -qs "^build quorumfs-$name\.so:" "$1/build.ninja" || return
  done
}

# packages_may_install PACKAGE...: succeeds for root and for a user who can use sudo. Only on a
# terminal does sudo get the chance to ask for a password.
packages_may_install() {
  [ "$(id -u)" -eq 0 ] || sudo -n true 2>/dev/null || {
    [ -t 2 ] && command -v sudo >/dev/null &&
      sudo -v -p "quorumfs: to install $*, sudo needs the password of %p: "
  }
}

# packages_apt ARGUMENT...: runs apt-get with the caller's `as_root`. It is silent unless it fails.
packages_apt() {
  local output
  output=$("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q -y "$@" 2>&1 </dev/null) && return
  printf '%s\n' "$output" >&2
  return 1
}

# packages_disable_services PACKAGE...: Debian starts a server when it installs it. The tests and
# benchmarks start their own, so the services of the packages just installed are turned off again.
packages_disable_services() {
  local package service
  for package in "$@"; do
    case $package in
    etcd-server) service=etcd ;;
    glusterfs-server) service=glusterd ;;
    nginx-light) service=nginx ;;
    nfs-ganesha | postgresql | prometheus | redis-server) service=$package ;;
    *) continue ;;
    esac
    {
      "${as_root[@]}" systemctl disable --now "$service" ||
        "${as_root[@]}" /usr/sbin/invoke-rc.d "$service" stop || true
    } >/dev/null 2>&1
  done
}

# --system checks the S3 client against s3rver, an independent implementation. Debian has no small
# S3 server, so npm installs this one into the user's cache.
s3rver_version=3.7.1
s3rver_dir=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/quorumfs/s3rver-$s3rver_version
s3rver=$s3rver_dir/node_modules/.bin/s3rver
packages_install_s3rver() {
  [ ! -e "$s3rver" ] || return 0
  echo "quorumfs: installing s3rver $s3rver_version in $s3rver_dir" >&2
  mkdir -p "$s3rver_dir" && npm install --prefix "$s3rver_dir" --ignore-scripts --no-audit \
    --no-fund --loglevel error "s3rver@$s3rver_version" >/dev/null
}

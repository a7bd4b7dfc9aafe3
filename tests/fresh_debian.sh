#!/usr/bin/env bash
# fresh_debian.sh RELEASE root|user [NAME]... - runs the README's two commands in a fresh Debian
# system, as root or as a user with sudo, and then the named tests of --release. The output is TAP,
# with the time that each command took and the packages that it installed. Only root can run this.
#
# fresh_debian.sh RELEASE arm64 - runs tests/cross_arm64.sh in such a system instead.
#
# debootstrap creates the system in a temporary directory, from a mirror that apt uses here. All
# mounts and processes belong to namespaces that end with this script, however it ends.
set -u

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tests/lib/copy_checkout.sh
. "$top/tests/lib/copy_checkout.sh"
# shellcheck source=tests/lib/debian_mirror.sh
. "$top/tests/lib/debian_mirror.sh"

skip_all() {
  echo "1..0 # SKIP $1"
  exit 0
}

make_system() {
  local -a include=()
  eval "$(apt-config shell http_proxy Acquire::http::Proxy https_proxy Acquire::https::Proxy)"
  export http_proxy https_proxy
  mkdir -p "$root/etc/dpkg/dpkg.cfg.d" && mount --bind "$root" "$root" || return
  echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io" # The system need not survive a crash.
  [ "$account" = root ] || include=(--include=sudo)
  debootstrap --variant=minbase "${include[@]}" "$release" "$root" "$mirror" || return

  # The new system reaches the mirror in the same way as this one.
  cp -L /etc/resolv.conf /etc/hosts "$root/etc/"
  [ ! -e /etc/ssl/certs/ca-certificates.crt ] || cp -L --parents /etc/ssl/certs/ca-certificates.crt "$root/"
  { apt-config dump | grep '^Acquire::' && echo 'Acquire::Languages "none";'; } >"$root/etc/apt/apt.conf.d/90host"
  # systemd or a container runtime creates this link, without which fusermount3 cannot unmount for a user.
  ln -sf ../proc/self/mounts "$root/etc/mtab"
  # On an installed system, udev makes /dev/fuse accessible to all users.
  mknod -m 666 "$root/dev/fuse" c 10 229 && mount -t tmpfs -o mode=1777 none "$root/dev/shm" &&
    mount -t proc proc "$root/proc" && mount --rbind /sys "$root/sys" || return

  if [ "$account" = user ]; then
    chroot "$root" useradd --create-home --shell /bin/bash user || return
    echo 'user ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/user"
  fi
  copy_checkout "$top" "$root$home/quorumfs" && chroot "$root" chown -R "$account:" "$home"
}

count_packages() { grep -c '^Status: install ok installed' "$root/var/lib/dpkg/status"; }

# check COMMAND: runs a shell command in the checkout, in a login shell of the account.
check() {
  local began=$SECONDS packages
  packages=$(count_packages)
  points=$((points + 1))
  if chroot "$root" env -i /bin/su --login "$account" -c \
    "cd quorumfs && export CFLAGS=-Werror && $1" >"$work/log" 2>&1; then
    echo "ok $points - $1"
    { grep -E '^quorumfs: (installing|skipped)' "$work/log"; tail -1 "$work/log"; } | sed 's/^/# /'
  else
    echo "not ok $points - $1"
    tail -150 "$work/log" | sed 's/^/# /'
  fi
  echo "# $((SECONDS - began)) seconds; $(($(count_packages) - packages)) packages installed, including dependencies"
}

if [ "${1-}" = --in-namespace ]; then
  work=$2 mirror=$3 release=$4 mode=$5 account=$5 root=$2/root home=/root points=0
  shift 5
  [ "$mode" != arm64 ] || account=root
  [ "$account" = root ] || home=/home/user
  if ! make_system >"$work/log" 2>&1; then
    tail -20 "$work/log" | sed 's/^/# /'
    echo "Bail out! Debian $release could not be installed"
    exit 1
  fi
  if [ "$mode" = arm64 ]; then
    check tests/cross_arm64.sh
  else
    check './mount.sh ~/kv'
    check 'echo blue >~/kv/colour && grep -qx blue ~/kv/colour'
    check 'tests/run.sh --strict'
    check 'ninja -C build' # The programs of the other tiers must compile here too.
    check './mount.sh -u ~/kv'
    [ $# -eq 0 ] || check "tests/run.sh --release --strict $*"
  fi
  echo "1..$points"
  exit 0
fi

if [[ ! ${2-} =~ ^(root|user|arm64)$ ]]; then
  echo "Usage: tests/fresh_debian.sh RELEASE root|user|arm64 [NAME]..." >&2
  exit 2
fi
release=$1
[ "$(id -u)" -eq 0 ] || skip_all "needs root"
[[ $2 != arm64 || $(uname -m) == x86_64 ]] || skip_all "the cross build needs an x86-64 machine"
command -v debootstrap >/dev/null || skip_all "needs debootstrap"

# /tmp is often mounted with nodev and nosuid, which would break the new system.
work=$(mktemp -d /var/tmp/quorumfs-debian-XXXXXX) || exit 1
namespace=
clean_up() {
  if [ -n "$namespace" ]; then
    kill -KILL "$namespace"
    wait "$namespace"
  fi 2>/dev/null
  rm -rf --one-file-system "$work"
}
trap clean_up EXIT
trap 'exit 1' HUP INT TERM

mirror=$(find_mirror "$release" "$work") || skip_all "none of apt's mirrors has Debian $release"
env -u TMPDIR setpriv --pdeathsig KILL unshare --mount --propagation slave --pid --fork --kill-child \
  "$0" --in-namespace "$work" "$mirror" "$@" &
namespace=$!
wait "$namespace"
status=$? namespace=
exit "$status"

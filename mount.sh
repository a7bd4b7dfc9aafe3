#!/bin/bash
# mount.sh - mounts a store on a fresh machine. It installs the missing packages, builds quorumfs and then mounts.
set -eu -o pipefail

# execvp(3) gives up at a directory of PATH that lies in a dead mount, so such directories are left out. For the same
# reason, the first line does not use env(1).
IFS=: read -ra directories <<<"$PATH"
usable=
for directory in "${directories[@]}"; do
  ! { true <"$directory"; } 2>/dev/null || usable+=${usable:+:}$directory
done
PATH=${usable:-/usr/bin:/bin}

top=$(dirname -- "$(realpath -- "${BASH_SOURCE[0]}")")
build=${QUORUMFS_BUILD_DIR:-$top/build}
program=$build/quorumfs
# shellcheck source=fs/dist/fuse.sh
. "$top/fs/dist/fuse.sh"
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"

usage() {
  cat <<'END'
Usage: mount.sh [--create] [-o OPTIONS] MOUNTPOINT   mount a store in the background
       mount.sh -u MOUNTPOINT                        unmount it
       mount.sh --help

Installs missing packages, builds quorumfs in build/, mounts the store, and returns
when it is ready. Without apt-get, or without root or sudo, it lists what is missing.
A missing MOUNTPOINT is created, and removed again at unmount. Each key is a file:
  echo blue > MOUNTPOINT/colour; cat MOUNTPOINT/colour; rm MOUNTPOINT/colour

Options for -o, separated by commas (for all options: build/quorumfs mount --help):
  store=DIR     the store's directory (default: $XDG_DATA_HOME/quorumfs/default,
                or ~/.local/share/quorumfs/default)
  nodes=N       number of nodes (default: 5); changing it rebalances the data
  replicas=K    number of replicas of each key (default: (N+1)/2, but 2 of 2)
  nodeI=DIR     directory of node I, for example on another disk
  sync          put every write on stable storage before acknowledging it
  ephemeral     use a temporary store that is deleted at unmount
  metrics=PORT  serve Prometheus metrics at http://127.0.0.1:PORT/metrics
  engine=etcd,endpoints=URL+URL+URL
                keep the store in etcd, shared by several machines (fs/doc/etcd.md)
Each of the last two installs further packages and builds a module.
--create makes a new store, and fails if it exists. Only a store in etcd needs it.

Exit status: 0 mounted or already mounted, 1 failure, 2 usage error or missing packages.
END
}

fail() {
  printf 'mount.sh: %s\n' "$1" >&2
  exit 2
}

# Runs a command and shows its output only if it fails. On a terminal it also shows ninja's progress.
quietly() {
  log=$(mktemp)
  trap 'rm -f "$log"' EXIT
  local mask
  mask=$(umask)
  [ "$EUID" -ne 0 ] || umask go-w # Root loads no module that more users can write than the program.
  # Without pdeathsig the command would continue if this script were killed.
  if ! setpriv --pdeathsig TERM "$@" 2>&1 </dev/null | tee "$log" | show_progress; then
    cat "$log" >&2
    printf 'mount.sh: the build failed: %s\n' "$*" >&2
    exit 1
  fi
  umask "$mask"
  rm -f "$log" # The trap does not run when the script ends with exec.
}

show_progress() {
  local line
  while IFS= read -r line; do
    [[ ! -t 2 || ! $line =~ ^\[[0-9]+/[0-9]+\] ]] || printf '\r%s\033[K' "${BASH_REMATCH[0]}" >&2
  done
  [ ! -t 2 ] || printf '\r\033[K' >&2
}

build_program() {
  # Use the existing program if this user cannot write to the build directory, as in another user's checkout.
  if [ -x "$program" ] && [ ! -w "$build" ]; then
    return
  fi
  mkdir -p "$build" || fail "cannot create the build directory $build"
  [ -w "$build" ] || fail "cannot write to $build; set QUORUMFS_BUILD_DIR to a directory of your own"
  # The lock prevents concurrent runs of mount.sh from building at the same time.
  exec 9<"$build"
  flock 9
  if [ ! -e "$build/build.ninja" ]; then
    echo "mount.sh: building quorumfs; the first build takes a minute or two" >&2
    quietly meson setup --buildtype=release "$build" "$top"
  elif ! build_has_modules "$build" "${modules[@]}"; then
    quietly meson setup --reconfigure "$build" "$top"
  fi
  local name targets=(quorumfs)
  for name in "${modules[@]}"; do
    [ -e "$build/quorumfs-$name.so" ] || echo "mount.sh: building the $name module" >&2
    targets+=("quorumfs-$name.so")
  done
  # A module that was built earlier would no longer match the program.
  for name in etcd metrics; do
    if [[ -e $build/quorumfs-$name.so && -z $(packages_missing "module-$name") ]]; then
      [[ " ${modules[*]} " == *" $name "* ]] || targets+=("quorumfs-$name.so")
    fi
  done
  quietly ninja -C "$build" "${targets[@]}"
  exec 9<&-
}

unmount() {
  if [ -x "$program" ]; then
    exec "$program" umount -- "$1"
  elif [ "$(id -u)" -eq 0 ]; then
    exec umount -- "$1"
  fi
  exec fusermount3 -u -- "$1"
}

options=()
create=()
mountpoint=
mode=mount
while [ $# -gt 0 ]; do
  case $1 in
  -h | --help)
    usage
    exit 0
    ;;
  -o)
    [ $# -ge 2 ] || fail "-o requires a list of options; see mount.sh --help"
    options+=(-o "$2")
    shift
    ;;
  -o*) options+=(-o "${1#-o}") ;;
  --create) create=(--create) ;;
  -u) mode=unmount ;;
  --)
    shift
    break
    ;;
  -*) fail "unknown option '$1'; see mount.sh --help" ;;
  *)
    [ -z "$mountpoint" ] || fail "only one mount point may be given; see mount.sh --help"
    mountpoint=$1
    ;;
  esac
  shift
done
for argument in "$@"; do
  [ -z "$mountpoint" ] || fail "only one mount point may be given; see mount.sh --help"
  mountpoint=$argument
done
[ -n "$mountpoint" ] || fail "no mount point was given; see mount.sh --help"

if [ "$mode" = unmount ]; then
  [ "${#options[@]}" -eq 0 ] || fail "-u cannot be combined with -o; see mount.sh --help"
  [ "${#create[@]}" -eq 0 ] || fail "-u cannot be combined with --create; see mount.sh --help"
  unmount "$mountpoint"
fi
problem=$(check_fuse) || fail "$problem"
engine=embedded
modules=()
for list in "${options[@]}"; do
  [[ ,$list != *,metrics=* ]] || modules=(metrics)
  [[ ! ,$list =~ .*,engine=([^,]*) ]] || engine=${BASH_REMATCH[1]}
done
[ "$engine" != etcd ] || modules+=(etcd)
packages_require build "${modules[@]/#/module-}" || exit 2
build_program
QUORUMFS_UNMOUNT="$(printf %q "$0") -u" exec "$program" mount --reuse "${create[@]}" "${options[@]}" -- "$mountpoint"

#!/usr/bin/env bash
# Goal: mount.sh builds, mounts and unmounts, can safely be run twice, and rejects invalid arguments.
. "$(dirname "$0")/../lib/tap.sh"
QUORUMFS_BUILD_DIR=$(dirname "$QUORUMFS")
export QUORUMFS_BUILD_DIR
script=$top/mount.sh
remember_daemon() { sed -n 's/^  "pid" : \([0-9]*\),*$/\1/p' "$mnt/.quorumfs/status.json" >>"$work/pids"; }

has "$("$script" --help)" "Usage: mount.sh" "--help"
fails_with 2 "mountpoint is missing" "no mountpoint" "$script"
fails_with 2 "--wibble" "an unknown flag" "$script" --wibble "$mnt"
fails_with 2 "needs options" "-o without options" "$script" -o
fails_with 2 "takes no options" "-u with -o" "$script" -u -o sync "$mnt"
fails_with 2 "wibble" "an unknown option" "$script" -o "store=$store,wibble" "$work/new"
fails_with 2 "replicas=4" "replicas=4 of nodes=3" "$script" -o "store=$store,nodes=3,replicas=4" "$work/new"
touch "$work/file"
fails_with 2 "not a directory" "a file as mountpoint" "$script" -o "store=$store" "$work/file"
mkdir -p "$work/full/of"
fails_with 2 "is not empty, and a mount would hide what is in it: move that away, or name another directory" \
  "a directory with something in it" "$script" -o "store=$store" "$work/full"
passes "nothing was made" test ! -e "$work/new" -a ! -e "$store"

rmdir "$mnt"
said=$(limited 60 "$script" -o "store=$store" "$mnt" 2>"$work/said.err")
is "$?" 0 "mounts, and makes the mountpoint"
remember_daemon
has "$said" "$mnt" "says where"
has "$said" "$store" "says where the store is"
has "$said" "mount.sh -u $mnt" "says how to unmount"
echo blue >"$mnt/colour"
is "$(cat "$mnt/colour")" blue "serves"
said=$(limited 60 "$script" -o "store=$store" "$mnt")
is "$?" 0 "a second time does no harm"
has "$said" "already mounted" "and says so"
is "$(grep -cF " $mnt " /proc/self/mountinfo)" 1 "and mounts nothing more"
fails_with 2 "already mounted" "another store at the same place" "$script" -o "store=$work/other" "$mnt"
fails_with 2 "in use by another mount" "the same store at another place" "$script" -o "store=$store" "$work/new"
passes "which is not made" test ! -e "$work/new" -a ! -e "$work/other"
passes "-u unmounts" "$script" -u "$mnt"
passes "it is gone" not is_mounted
passes "with the mountpoint, which mount.sh had made" test ! -e "$mnt"
fails_with 1 "no quorumfs store is mounted" "-u of what is not mounted" "$script" -u "$mnt"

# The default store is below XDG_DATA_HOME.
said=$(XDG_DATA_HOME=$work/data limited 60 "$script" "$mnt")
is "$?" 0 "mounts without options"
remember_daemon
has "$said" "$work/data/quorumfs/default" "the default store"
five() { [ "$(find "$work/data/quorumfs/default" -name replica.db | wc -l)" -eq 5 ]; }
passes "has five nodes" within 60 five
passes "-u" "$script" -u "$mnt"
mkdir "$mnt"
limited 60 "$script" -o "store=$store" "$mnt" >/dev/null
remember_daemon
passes "-u" "$script" -u "$mnt"
passes "a mountpoint that was there stays" test -d "$mnt"

# Check the message of mount.sh when it cannot install packages. The PATH has only the tools that the script itself needs.
mkdir "$work/bin"
for tool in bash sh env id dirname realpath cat mktemp rm printf grep sudo-absent; do
  ln -s "$(command -v "$tool")" "$work/bin/$tool" 2>/dev/null
done
ln -sf "$(command -v false)" "$work/bin/sudo"
printf '#!%s\necho 1000\n' "$(command -v bash)" >"$work/bin/fake-id"
rm "$work/bin/id" && mv "$work/bin/fake-id" "$work/bin/id" && chmod 755 "$work/bin/id"
fails_with 2 "apt-get install -y --no-install-recommends gcc meson ninja-build pkg-config fuse3 libc6-dev libfuse3-dev libglib2.0-dev" \
  "without packages and rights it says what to install" env PATH="$work/bin" "$script" "$mnt"

# Without /dev/fuse, mount.sh builds nothing. This check uses a private /dev.
without_fuse() {
  mkdir -p "$work/dev" && mount -t tmpfs none "$work/dev" && touch "$work/dev/null" && mount --bind /dev/null "$work/dev/null" &&
    mount --rbind "$work/dev" /dev || return 77
  QUORUMFS_BUILD_DIR=$work/built "$script" "$mnt" 2>&1
  echo "$?"
  touch /dev/fuse
  mount -o remount,bind,ro /dev 2>/dev/null || return 77
  QUORUMFS_BUILD_DIR=$work/built "$script" "$mnt" 2>&1
  echo "$?"
}
export -f without_fuse
export script work mnt
if needs_root "without /dev/fuse"; then
  said=$(timeout 60 unshare -m bash -c without_fuse)
  if [ "$?" -eq 77 ]; then
    skip "without /dev/fuse" "no /dev of our own here"
  else
    is "$said" "mount.sh: /dev/fuse is missing: load the module with 'modprobe fuse' (in a container: give it the device)
2
mount.sh: /dev/fuse: Read-only file system; root allows it by 'chmod 666 /dev/fuse' (in a container: give it the device)
2" "without /dev/fuse, or the right to use it, it says what to do"
    passes "before anything is built" test ! -e "$work/built"
  fi
fi

# The first build shows its progress. Fake build tools replace the real ones, which would take a minute.
mkdir "$work/tools"
cat >"$work/tools/meson" <<'END'
#!/bin/sh
touch "$3/build.ninja" "$3/compiles"
END
cat >"$work/tools/ninja" <<'END'
#!/bin/sh
[ -e "$2/compiles" ] || { echo "cc: no such file"; exit 1; }
echo "[1/2] Compiling"
echo "[2/2] Linking"
ln -sf "$QUORUMFS" "$2/quorumfs"
END
chmod +x "$work/tools"/*
build_on_terminal() {
  python3 -c 'import os, pty, sys
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' env PATH="$work/tools:$PATH" QUORUMFS_BUILD_DIR="$work/new-build" "$script" "$@" </dev/null
}
export QUORUMFS
building="mount.sh: building quorumfs, which takes a minute the first time"
said=$(build_on_terminal -o "store=$store" "$mnt")
is "$? $(tr '\r' '\n' <<<"$said" | sed 's/\x1b\[K//g' | grep . | head -n 4)" "0 $building
[1/2]
[2/2]
mounted $mnt" "the first build tells on a terminal how far it is"
remember_daemon
passes "-u" "$script" -u "$mnt"
rm -r "$work/new-build"
is "$(PATH=$work/tools:$PATH QUORUMFS_BUILD_DIR=$work/new-build "$script" -o "store=$store" "$mnt" 2>&1 | head -n 2)" "$building
mounted $mnt" "and elsewhere that it builds"
remember_daemon
passes "-u" "$script" -u "$mnt"
rm "$work/new-build/compiles"
said=$(PATH=$work/tools:$PATH QUORUMFS_BUILD_DIR=$work/new-build "$script" "$mnt" 2>&1)
is "$? $said" "1 cc: no such file
mount.sh: building failed: ninja -C $work/new-build quorumfs" "a build that fails tells why"

# Two concurrent runs of mount.sh build once and mount two stores.
limited 120 "$script" -o "store=$work/s1" "$work/m1" >/dev/null 2>&1 & first=$!
limited 120 "$script" -o "store=$work/s2" "$work/m2" >/dev/null 2>&1 & second=$!
wait "$first"; is "$?" 0 "two mount.sh at once: the first"
wait "$second"; is "$?" 0 "and the second"
passes "-u" "$script" -u "$work/m1"
passes "-u" "$script" -u "$work/m2"
finish

#!/usr/bin/env bash
# Goal: mount.sh builds, mounts and unmounts, can safely be run twice, and rejects invalid arguments.
. "$(dirname "$0")/../../lib/tap.sh"
QUORUMFS_BUILD_DIR=$(dirname "$QUORUMFS")
export QUORUMFS_BUILD_DIR
script=$top/mount.sh
remember_daemon() { sed -n 's/^  "pid": \([0-9]*\),*$/\1/p' "$mnt/.quorumfs/status.json" >>"$work/pids"; }

has "$("$script" --help)" "Usage: mount.sh" "mount.sh --help prints the usage"
fails_with 2 "no mount point was given" "mount.sh requires a mount point" "$script"
fails_with 2 "--wibble" "mount.sh rejects an unknown flag" "$script" --wibble "$mnt"
fails_with 2 "requires a list of options" "mount.sh rejects -o without options" "$script" -o
fails_with 2 "cannot be combined with -o" "mount.sh rejects -u together with -o" "$script" -u -o sync "$mnt"
fails_with 2 "wibble" "mount.sh rejects an unknown mount option" "$script" -o "store=$store,wibble" "$work/new"
fails_with 2 "replicas=4" "mount.sh rejects more replicas than nodes" \
  "$script" -o "store=$store,nodes=3,replicas=4" "$work/new"
touch "$work/file"
fails_with 2 "not a directory" "mount.sh rejects a file as the mount point" "$script" -o "store=$store" "$work/file"
mkdir -p "$work/full/of"
fails_with 2 "is not empty, and mounting would hide its files; choose another directory" \
  "mount.sh rejects a non-empty mount point" "$script" -o "store=$store" "$work/full"
passes "rejected runs of mount.sh create nothing" test ! -e "$work/new" -a ! -e "$store"

rmdir "$mnt"
said=$(limited 60 "$script" -o "store=$store" "$mnt" 2>"$work/said.err")
is "$?" 0 "mount.sh creates the mount point and mounts the store"
remember_daemon
has "$said" "$mnt" "mount.sh prints the mount point"
has "$said" "$store" "mount.sh prints the store's directory"
has "$said" "mount.sh -u $mnt" "mount.sh prints the command to unmount"
echo blue >"$mnt/colour"
is "$(cat "$mnt/colour")" blue "a file can be written and read in the new mount"
said=$(limited 60 "$script" -o "store=$store" "$mnt")
is "$?" 0 "a second run of mount.sh succeeds"
has "$said" "already mounted" "the second run reports that the store is already mounted"
is "$(grep -cF " $mnt " /proc/self/mountinfo)" 1 "the second run adds no mount"
fails_with 2 "already mounted" "mount.sh rejects another store on the same mount point" \
  "$script" -o "store=$work/other" "$mnt"
fails_with 2 "in use by another mount" "mount.sh rejects a second mount of the same store" \
  "$script" -o "store=$store" "$work/new"
passes "the rejected mounts create no directory" test ! -e "$work/new" -a ! -e "$work/other"
passes "mount.sh -u succeeds" "$script" -u "$mnt"
passes "the mount is gone after mount.sh -u" not is_mounted
passes "mount.sh -u removes a mount point that mount.sh created" test ! -e "$mnt"
fails_with 2 "no quorumfs store is mounted" "mount.sh -u fails if nothing is mounted" "$script" -u "$mnt"

# The default store is below XDG_DATA_HOME.
said=$(XDG_DATA_HOME=$work/data limited 60 "$script" "$mnt")
is "$?" 0 "mount.sh mounts without options"
remember_daemon
has "$said" "$work/data/quorumfs/default" "the default store is below XDG_DATA_HOME"
five() { [ "$(find "$work/data/quorumfs/default" -name replica.db | wc -l)" -eq 5 ]; }
passes "the default store has five nodes" within 60 five
passes "mount.sh -u unmounts the default store" "$script" -u "$mnt"
mkdir "$mnt"
limited 60 "$script" -o "store=$store" "$mnt" >/dev/null
remember_daemon
passes "mount.sh -u unmounts from a mount point that the user created" "$script" -u "$mnt"
passes "mount.sh -u keeps a mount point that the user created" test -d "$mnt"

# Check the message of mount.sh when it cannot install packages. The PATH has only the tools that the script itself
# needs.
mkdir "$work/bin"
for tool in bash sh env id dirname realpath cat mktemp rm printf grep sudo-absent; do
  ln -s "$(command -v "$tool")" "$work/bin/$tool" 2>/dev/null
done
ln -sf "$(command -v false)" "$work/bin/sudo"
printf '#!%s\necho 1000\n' "$(command -v bash)" >"$work/bin/fake-id"
rm "$work/bin/id" && mv "$work/bin/fake-id" "$work/bin/id" && chmod 755 "$work/bin/id"
said=$(PATH=$work/bin "$script" "$mnt" 2>&1)
is "$? $(grep -c apt-get <<<"$said")" "2 0" "without apt-get, mount.sh fails and does not advise it"
has "$said" "the library fuse3 (its pkg-config name), version 3.14 or later" \
  "without apt-get, mount.sh names libraries and versions"
has "$said" "the command meson" "without apt-get, mount.sh names commands"
ln -s "$(type -P false)" "$work/bin/apt-get"
fails_with 2 "apt-get install -y --no-install-recommends gcc meson ninja-build pkg-config fuse3 \
libc6-dev libfuse3-dev libglib2.0-dev" \
  "mount.sh lists the missing packages if it cannot install them" env PATH="$work/bin" "$script" "$mnt"

# A library that is too old stops the script, whether it was there before or apt-get has just installed it.
mkdir "$work/old" "$work/pc"
printf 'Name: fuse3\nDescription: FUSE\nVersion: 3.10.5\n' >"$work/fuse3.pc"
printf '#!/bin/sh\necho >>"%s/apt.log"; cp "%s/fuse3.pc" "%s/pc"\n' "$work" "$work" "$work" >"$work/old/apt-get"
printf '#!/bin/sh\n[ "$1" = -n ] || exec "$@"\n' >"$work/old/sudo"
chmod +x "$work/old"/*
for when in "apt-get installs it" "it is already installed"; do
  rm -f "$work/apt.log"
  said=$(PATH=$work/old:$PATH PKG_CONFIG_LIBDIR=$work/pc PKG_CONFIG_PATH='' "$script" -o "store=$store" "$mnt" 2>&1)
  is "$? $(grep fuse3.3 <<<"$said")" "2   the library fuse3 3.10.5 is too old; version 3.14 or later is required" \
    "mount.sh calls a library too old if $when"
done
passes "mount.sh installs nothing if a library is too old" test ! -e "$work/apt.log"

# Without /dev/fuse, mount.sh builds nothing. This check uses a private /dev.
without_fuse() {
  mkdir -p "$work/dev" && mount -t tmpfs none "$work/dev" && touch "$work/dev/null" &&
    mount --bind /dev/null "$work/dev/null" &&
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
if needs_root "mount.sh without /dev/fuse"; then
  said=$(timeout 60 unshare -m bash -c without_fuse)
  if [ "$?" -eq 77 ]; then
    skip "mount.sh without /dev/fuse" "no /dev of our own here"
  else
    is "$said" "mount.sh: /dev/fuse is missing; load the kernel module with 'modprobe fuse', \
or, in a container, pass the device through
2
mount.sh: cannot use /dev/fuse: Read-only file system; root can grant access with 'chmod 666 /dev/fuse' \
(in a container, pass the device through)
2" "mount.sh explains what to do if /dev/fuse is missing or inaccessible"
    passes "mount.sh builds nothing if /dev/fuse is unusable" test ! -e "$work/built"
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
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' env PATH="$work/tools:$PATH" \
    QUORUMFS_BUILD_DIR="$work/new-build" "$script" "$@" </dev/null
}
export QUORUMFS
building="mount.sh: building quorumfs; the first build takes a minute or two"
said=$(build_on_terminal -o "store=$store" "$mnt")
is "$? $(tr '\r' '\n' <<<"$said" | sed 's/\x1b\[K//g' | grep . | head -n 4)" "0 $building
[1/2]
[2/2]
mounted $mnt" "the first build shows its progress on a terminal"
remember_daemon
passes "mount.sh -u succeeds after a build on a terminal" "$script" -u "$mnt"
rm -r "$work/new-build"
is "$(PATH=$work/tools:$PATH QUORUMFS_BUILD_DIR=$work/new-build "$script" -o "store=$store" "$mnt" 2>&1 | head -n 2)" \
  "$building
mounted $mnt" "without a terminal, the first build prints only one line"
remember_daemon
passes "mount.sh -u succeeds after a build without a terminal" "$script" -u "$mnt"
rm "$work/new-build/compiles"
said=$(PATH=$work/tools:$PATH QUORUMFS_BUILD_DIR=$work/new-build "$script" "$mnt" 2>&1)
is "$? $said" "1 cc: no such file
mount.sh: the build failed: ninja -C $work/new-build quorumfs" "mount.sh shows the output of a failed build"

# Two concurrent runs of mount.sh build once and mount two stores.
limited 120 "$script" -o "store=$work/s1" "$work/m1" >/dev/null 2>&1 & first=$!
limited 120 "$script" -o "store=$work/s2" "$work/m2" >/dev/null 2>&1 & second=$!
wait "$first"; is "$?" 0 "the first of two concurrent runs of mount.sh succeeds"
wait "$second"; is "$?" 0 "the second of two concurrent runs of mount.sh succeeds"
passes "mount.sh -u unmounts the first of the two stores" "$script" -u "$work/m1"
passes "mount.sh -u unmounts the second of the two stores" "$script" -u "$work/m2"
finish

#!/usr/bin/env bash
# Goal: on a machine that differs from this one, quorumfs either works or says what it needs.
. "$(dirname "$0")/../../lib/tap.sh"
build=$(dirname "$QUORUMFS")

passes "a truncated WAL index is survived with pages of 64 KiB" \
  env LD_PRELOAD="$build/tests/lib/largepages.so" "$build/tests/unit/storage/test_shm" \
  -p /storage/shm/truncated-file-resurrects-no-key

# Runs a command with a seccomp filter under which close_range and all later system calls fail with ENOSYS.
on_old_kernel() {
  python3 - "$@" <<'END'
import ctypes, errno, os, struct, sys
LOAD, JUMP_IF_AT_LEAST, RETURN, ERRNO, ALLOW, CLOSE_RANGE = 0x20, 0x35, 0x06, 0x50000, 0x7fff0000, 436
SET_SECCOMP, SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2
steps = [
    (LOAD, 0, 0, 0),
    (JUMP_IF_AT_LEAST, 0, 1, CLOSE_RANGE),
    (RETURN, 0, 0, ERRNO | errno.ENOSYS),
    (RETURN, 0, 0, ALLOW),
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
prctl = ctypes.CDLL(None).prctl
assert prctl(SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert prctl(SET_SECCOMP, MODE_FILTER, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
os.execv(sys.argv[1], sys.argv[1:])
END
}
needs="Linux 6.2 or later is required"
said=$(on_old_kernel "$QUORUMFS" mount -o "store=$store" "$mnt" 2>&1)
has "$? $said" "1 quorumfs: $needs" "mount names the kernel that it needs"
said=$(on_old_kernel "$QUORUMFS" "$store" "$mnt" -o rw 2>&1)
has "$? $said" "32 quorumfs: $needs" "the helper of mount(8) names the kernel that it needs"
passes "the refused mounts create no store" test ! -e "$store"
has "$(on_old_kernel "$QUORUMFS" get --json "$mnt/colour" 2>&1 | jq -r .message)" "$needs" \
  "a command gives that error in JSON"
passes "--version works on an old kernel" on_old_kernel "$QUORUMFS" --version

# A 32-bit C library need not be installed, so this compiler only reports a smaller size for pointers.
cat >"$work/cc32" <<'END'
#!/bin/sh
for file; do
  case $file in *.c) sed -i 's/sizeof *(void \*)/4/' "$file" ;; esac
done
exec cc "$@"
END
chmod +x "$work/cc32"
has "$(CC=$work/cc32 meson setup "$work/build32" "$top" 2>&1)" \
  "ERROR: Problem encountered: quorumfs needs a 64-bit system" "a build with 32-bit pointers stops"

# ---- a machine without the libraries of the modules ----
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"
mkdir "$work/tools"
cat >"$work/tools/pkg-config" <<END
#!/bin/sh
for library in libnghttp2 libmicrohttpd; do
  case "\$*" in *\$library*) grep -qs \$library "$work/installed" || exit 1 ;; esac
done
exec $(command -v pkg-config) "\$@"
END
cat >"$work/tools/apt-get" <<END
#!/bin/sh
case "\$*" in *install*) echo "\$*" >>"$work/installed" ;; esac
END
printf '#!/bin/sh\n[ "$1" = -n ] || exec "$@"\n' >"$work/tools/sudo"
# Compiling would take a minute, so this ninja only provides a program that has no module.
cat >"$work/tools/ninja" <<END
#!/bin/sh
[ "\$1" = -C ] || exec $(command -v ninja) "\$@"
cp "$QUORUMFS" "\$2"
shift 2 && echo "\$*" >"$work/targets"
END
chmod +x "$work/tools"/*
mount_sh() { PATH=$work/tools:$PATH QUORUMFS_BUILD_DIR=$work/build "$top/mount.sh" "$@" 2>&1; }

has "$(mount_sh -o "store=$store,wibble" "$mnt")" wibble "mount.sh builds and runs the program without those libraries"
passes "mount.sh installs nothing for the embedded engine" test ! -e "$work/installed"
passes "the build has no etcd engine" not build_has_modules "$work/build" etcd
passes "the build has the etcd simulator" grep -q sim-etcd-first "$work/build/meson-info/intro-tests.json"
has "$(mount_sh -o ro -o engine=etcd,endpoints=http://127.0.0.1:1 "$mnt")" \
  "to build it, mount with './mount.sh -o engine=etcd" "a program without the module says how to get it"
has "$(cat "$work/installed")" libnghttp2-dev "mount.sh installs the libraries for engine=etcd"
passes "mount.sh adds the etcd engine to the existing build" build_has_modules "$work/build" etcd
is "$(cat "$work/targets")" "quorumfs quorumfs-etcd.so" "mount.sh builds the etcd module for engine=etcd"

passes "the build has no metrics listener" not build_has_modules "$work/build" metrics
has "$(mount_sh -o "store=$store,metrics=0" "$mnt")" "to build it, mount with './mount.sh -o metrics=PORT'" \
  "a program without the metrics module says how to get it"
passes "that mount creates no store" test ! -e "$store"
has "$(tail -1 "$work/installed")" libmicrohttpd-dev "mount.sh installs the library for metrics="
passes "mount.sh adds the metrics listener to the existing build" build_has_modules "$work/build" metrics
is "$(cat "$work/targets")" "quorumfs quorumfs-metrics.so" "mount.sh builds the metrics module for metrics="

mount_sh -o "store=$store,wibble" "$mnt" >/dev/null
is "$(cat "$work/targets")" quorumfs "mount.sh builds no module that it is not asked for"
touch "$work/build/quorumfs-etcd.so" && mount_sh -o "store=$store,wibble" "$mnt" >/dev/null
is "$(cat "$work/targets")" "quorumfs quorumfs-etcd.so" "mount.sh keeps a module that was built earlier up to date"
is "$(ninja -C "$work/build" -t commands quorumfs | grep -cE 'libetcd|protoc-c|microhttpd')" 0 \
  "the program is built without the modules and their libraries"
is "$(ninja -C "$work/build" -t commands programs | grep -oE -e '-o quorumfs(-[a-z]+\.so)? ' | sort | xargs)" \
  "-o quorumfs -o quorumfs-etcd.so -o quorumfs-metrics.so" "the target 'programs' has both modules"
finish

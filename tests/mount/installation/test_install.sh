#!/usr/bin/env bash
# Goal: the installed program, man page and completions work, and so do mount -t fuse.quorumfs and fstab entries.
# Ephemeral mounts start quickly and leave nothing behind.
. "$(dirname "$0")/../../lib/tap.sh"
build=$(dirname "$QUORUMFS")
root=$work/root
passes "meson install succeeds" env DESTDIR="$root" meson install -C "$build" --no-rebuild
prefix=$(find "$root" -name quorumfs -path '*/bin/*' -printf '%h')/..
passes "the program is installed" test -x "$prefix/bin/quorumfs"
has "$("$prefix/bin/quorumfs-extract" --help)" "STORE DESTINATION" "quorumfs-extract is installed"
is "$(find "$root" -name 'quorumfs.1*' | wc -l)" 1 "the man page is installed"
pages_named() { sed -n 's/^\.I \(\/.*\.md\)$/\1/p' "$1/share/man/man1/quorumfs.1" | sort -u; } # PREFIX
is "$(pages_named "$prefix")" "$(cd "$root" && find . -name README.md | sed 's/^\.//')" \
  "the man page gives the installed path of the index of the guides"
index=$("$QUORUMFS" --help | grep -o 'share/[a-z/]*README\.md')
passes "--help gives that path below the prefix" test -f "$prefix/$index"
for page in "$top"/fs/doc/*.md; do
  [ "${page##*/}" = README.md ] || has "$(cat "$prefix/$index")" "${page##*/}" "the index lists the guide ${page##*/}"
done
is "$(basename "$(readlink "$prefix/sbin/mount.fuse.quorumfs")")" quorumfs \
  "mount.fuse.quorumfs is installed as a link to the program"
passes "umount.fuse.quorumfs is installed" test -L "$prefix/sbin/umount.fuse.quorumfs"
is "$(cd "$prefix/share/doc/quorumfs" && echo *.md)" "$(cd "$top/fs/doc" && echo *.md)" "all guides are installed"
is_empty "$(matching -e '<!--' -e '-->' "$prefix/share/doc/quorumfs"/*.md)" \
  "the installed guides contain no HTML comments"
program_of_unit() { sed -n 's/^ExecStart=\([^ ]*\) .*/\1/p' "$1/lib/systemd/system/quorumfs@.service"; } # PREFIX
passes "the systemd unit starts the installed program" test -x "$root$(program_of_unit "$prefix")"
is "$(ls "$prefix/share/doc/quorumfs/monitoring")" "alerts.yml
grafana.json" "the examples for Prometheus and Grafana are installed"

for file in "$QUORUMFS" "$build"/quorumfs-{etcd,metrics}.so; do
  has "$(nm -D "$file")" __stack_chk_fail "${file##*/} has a stack protector"
  is "$(readelf -dlW "$file" | grep -oE 'GNU_RELRO|BIND_NOW' | sort -u | xargs)" "BIND_NOW GNU_RELRO" \
    "${file##*/} has full RELRO"
done
# hardening_of BUILD: prints the hardening flags with which the program is compiled and linked, in their order.
hardening_of() {
  ninja -C "$1" -t commands quorumfs | grep -F fs_cli_main.c.o |
    grep -oE -e '-f(no-)?stack-protector[a-z-]*|-D_FORTIFY_SOURCE=.|-z,(now|lazy)' | xargs
}
passes "meson setup accepts a packager's flags" \
  env CFLAGS='-fno-stack-protector -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=1' LDFLAGS=-Wl,-z,lazy \
  meson setup "$work/packager" "$top"
has "$(hardening_of "$work/packager")" \
  "-fstack-protector-strong -fno-stack-protector -D_FORTIFY_SOURCE=1 -z,now -z,lazy" \
  "a packager's flags take precedence"

# With another installation prefix, the installed files refer to paths below that prefix.
passes "meson setup accepts another prefix" meson setup --buildtype=release --prefix=/opt/any "$work/any" "$top"
has "$(hardening_of "$work/any") $(cc -O2 -dM -E - </dev/null | grep FORTIFY)" _FORTIFY_SOURCE \
  "a release has fortified calls"
cp -p "$QUORUMFS" "$build"/quorumfs-{etcd,metrics}.so "$work/any"
passes "meson install succeeds with another prefix" env DESTDIR="$work/there" meson install -C "$work/any" --no-rebuild
any=$work/there/opt/any
is "$(pages_named "$any")" "$(cd "$work/there" && find . -name README.md | sed 's/^\.//')" \
  "with another prefix, the man page gives the right path of the index"
is "$(program_of_unit "$any")" /opt/any/bin/quorumfs \
  "with another prefix, the systemd unit has the right path of the program"
is "$(readlink "$any/sbin/mount.fuse.quorumfs")" /opt/any/bin/quorumfs \
  "with another prefix, mount.fuse.quorumfs links to the program"
is "$(cd "$any" && find . -type f | sort)" "$(cd "$prefix" && find . -type f | sort)" \
  "another prefix gets the same files as the default prefix"

passes "ninja uninstall succeeds" ninja -C "$work/any" uninstall
is_empty "$(find "$work" -ignore_readdir_race -path "$work/there/*" ! -type d)" "uninstalling leaves no file behind"

# Tests mount(8) in a private mount namespace, in which /sbin contains the link to the mount helper.
try_mount8() {
  mkdir -p "$work/sbin" "$work/kv"
  ln -sf "$QUORUMFS" "$work/sbin/mount.fuse.quorumfs"
  mount -t overlay overlay -o "lowerdir=$work/sbin:$(readlink -f /sbin)" "$(readlink -f /sbin)" || return 77
  "$QUORUMFS" mount -q -o "store=$work/kv-store,nodes=3" "$work/kv" && "$QUORUMFS" umount -q "$work/kv" || return 1
  mount -t fuse.quorumfs -o nodes=3,noatime "$work/kv-store" "$work/kv" || return 1
  echo blue >"$work/kv/colour"
  findmnt -n -o SOURCE,FSTYPE "$work/kv"
  umount "$work/kv"
  echo "$work/kv-store $work/kv fuse.quorumfs noauto,nofail,user,x-test 0 0" >"$work/fstab"
  mount --fstab "$work/fstab" "$work/kv" || return 1
  cat "$work/kv/colour"
  umount "$work/kv"
  mount -t fuse.quorumfs none "$work/kv" && echo "a store that nobody named"
  mount -t fuse.quorumfs -o "store=$work/other" "$work/kv-store" "$work/kv" && echo "one of two stores"
  mount -t fuse.quorumfs -o nodes=0 "$work/kv-store" "$work/kv"
  echo "wrong option: $?"
  mount -t fuse.quorumfs "$work/kv-store" "$work/absent" && echo "a mount point that does not exist"
  (ulimit -n 100 && mount -t fuse.quorumfs "$work/kv-store" "$work/kv")
  echo "no files: $?"
}
export -f try_mount8
export work QUORUMFS
if [ "$(id -u)" -ne 0 ]; then
  skip "mount -t fuse.quorumfs" "only root"
else
  output=$(timeout 240 unshare -m bash -c try_mount8 2>"$work/mount8.err")
  if [ "$?" -eq 77 ]; then
    skip "mount -t fuse.quorumfs" "no overlay here"
  else
    is "$output" "$work/kv-store fuse.quorumfs
blue
wrong option: 1
no files: 32" "mount -t fuse.quorumfs and an fstab entry work, with the exit statuses of mount(8)"
    has "$(cat "$work/mount8.err")" "nodes=0" "mount(8) reports an invalid option"
    has "$(cat "$work/mount8.err")" "invalid source 'none': specify the path of the store's directory" \
      "mount(8) rejects a source that is not a store's directory"
    has "$(cat "$work/mount8.err")" "options specify a store; remove one" \
      "mount(8) rejects a source and a store= option that name different stores"
  fi
fi

# Test ephemeral mounts.
export TMPDIR=$work/tmp
mkdir "$TMPDIR"
best=99999
for _ in 1 2 3 4 5 6 7; do
  began=$(now_ms)
  "$QUORUMFS" mount -q -o ephemeral "$mnt"
  took=$(($(now_ms) - began))
  [ "$took" -ge "$best" ] || best=$took
  echo x >"$mnt/k"
  "$QUORUMFS" umount "$mnt"
done
diag "an ephemeral mount of 5 nodes serves after $best ms"
is_empty "$(ls -A "$TMPDIR")" "ephemeral mounts leave no files behind"
is "$(grep -c "$mnt" /proc/self/mountinfo)" 0 "ephemeral mounts leave no entry in the mount table"
# Ephemeral mounts never sync, so they work even if every sync call would fail.
printf '%-511s\n' "s 5 $TMPDIR" >"$work/faults"
preload diskfault.so QFS_FAULTS="$work/faults"
"$QUORUMFS" mount -q -o ephemeral "$mnt"
is "$? $(echo x >"$mnt/k" && sync -f "$mnt/k" && cat "$mnt/k")" "0 x" "an ephemeral mount never syncs to disk"
"$QUORUMFS" umount "$mnt"
finish

#!/usr/bin/env bash
# deb.sh BUILD SOURCE VERSION - packages the files that `meson install` installs as
# BUILD/quorumfs_VERSION+RELEASE_ARCHITECTURE.deb, where RELEASE names this system, such as deb12.
#
# `ninja -C build deb` runs this script. It uses dpkg-deb, because debhelper requires a debian/ directory at the top of
# the source tree. The package always installs below /usr. The build may have any prefix, because the program does not
# depend on it. The variables DEBFULLNAME and DEBEMAIL name the maintainer.
set -euo pipefail

build=$1 source=$2 version=$3
export LC_ALL=C.UTF-8

for tool in dpkg-deb:dpkg dpkg-shlibdeps:dpkg-dev gzip:gzip; do
  command -v "${tool%:*}" >/dev/null || {
    echo "deb.sh: ${tool%:*} is missing: install the package ${tool#*:}" >&2
    exit 1
  }
done

# The package always contains both modules.
# shellcheck source=fs/dist/packages.sh
. "$source/fs/dist/packages.sh"
if ! build_has_modules "$build" etcd metrics; then
  packages_require module
  meson setup --reconfigure "$build" "$source"
  ninja -C "$build" programs
fi

work=$(mktemp -d)
log=$build/meson-logs/install-log.txt
trap 'rm -rf "$work"; [ ! -e "$log.own" ] || mv -f "$log.own" "$log"' EXIT
umask 022
root=$work/root
docs=$root/usr/share/doc/quorumfs
architecture=$(dpkg --print-architecture)
# The package depends on the libraries of one release. With the release in its version, apt also takes the package for
# the next release as an upgrade. Debian testing and unstable have no number.
# shellcheck source=/dev/null
release=$(. /etc/os-release && echo "${ID/debian/deb}${VERSION_ID:-${VERSION_CODENAME-}}")
version+=+${release//[^a-z0-9.]/}
# For dpkg, only a tilde sorts a release candidate before its release. The file name keeps the hyphen, because sites
# that host downloads replace a tilde, which would invalidate the list of checksums.
package=quorumfs_${version}_$architecture.deb
version=${version/-/\~}

install_files() {
  local prefix
  # Preserve the install log of the user's own installation, which `ninja uninstall` needs.
  [ ! -e "$log" ] || mv "$log" "$log.own"
  DESTDIR=$work/installed meson install -C "$build" --no-rebuild --strip --quiet
  rm -f "$log"
  prefix=$(find "$work/installed" -path '*/bin/quorumfs' -printf '%h')
  mkdir "$root"
  mv "${prefix%/bin}" "$root/usr"
  ln -sfn ../bin/quorumfs "$root/usr/sbin/mount.fuse.quorumfs"
  ln -sfn ../bin/quorumfs "$root/usr/sbin/umount.fuse.quorumfs"
  # Debian's zsh looks for the completions of packages in vendor-completions.
  mv "$root/usr/share/zsh/site-functions" "$root/usr/share/zsh/vendor-completions"
  # Use the source versions of the man page and the unit, because their paths refer to /usr.
  install -m 644 "$source/fs/doc/quorumfs.1" "$root/usr/share/man/man1"
  install -m 644 "$source/fs/dist/quorumfs@.service" "$root/usr/lib/systemd/system"
  gzip -9n "$root"/usr/share/man/man1/*.1
}

# Converts the released version in CHANGELOG.md to Debian's format.
write_changelog() {
  local maintainer=$1 line number='' date=''
  while IFS= read -r line; do
    if [[ $line =~ ^##\ ([0-9.rc-]+)\ \(([0-9-]+)\)$ ]]; then
      [ -z "$number" ] || printf '\n -- %s  %s\n\n' "$maintainer" "$date"
      number=${BASH_REMATCH[1]/-/\~} date=$(date -uR -d "${BASH_REMATCH[2]}")
      [ "$number" != "${version%+*}" ] || number=$version
      printf 'quorumfs (%s) unstable; urgency=medium\n\n' "$number"
    elif [ "$line" = '## Earlier versions' ]; then
      break
    elif [ -n "$number" ] && [ -n "$line" ]; then
      [[ $line != '### '* ]] || line="[ ${line#'### '} ]"
      printf '  %s\n' "${line/#- /* }"
    fi
  done <"$source/fs/doc/CHANGELOG.md"
  printf '\n -- %s  %s\n' "$maintainer" "$date"
}

write_copyright() {
  cat <<'END'
Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: quorumfs

Files: *
END
  sed -n 's/^Copyright (c) /Copyright: /p' "$source/LICENSE"
  echo 'License: Expat'
  sed -e '1,/^Copyright/d' "$source/LICENSE" | sed -e '1d' -e 's/^$/./' -e 's/^/ /'
}

# Prints the package's library dependencies. dpkg-shlibdeps requires a debian/control file in the working directory.
find_libraries() {
  mkdir "$work/debian"
  printf 'Source: quorumfs\n\nPackage: quorumfs\nArchitecture: any\n' >"$work/debian/control"
  (cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/quorumfs" "$root"/usr/lib/quorumfs/*.so) |
    sed -n 's/^shlibs:Depends=//p'
}

write_control() {
  local maintainer=$1 libraries
  libraries=$(find_libraries)
  [ -n "$libraries" ]
  cat <<END
Package: quorumfs
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(du -sk --apparent-size "$root/usr" | cut -f1)
Depends: $libraries, glib-networking, fuse3
Suggests: python3, python3-xxhash, python3-zstandard
Section: utils
Priority: optional
Description: replicated key-value store whose keys are files
 quorumfs mounts a store of keys and values as a filesystem: a key is a path
 in the mount, its value is the file's content. Each key lies on several of
 the store's nodes, and a write succeeds when a majority of these has it.
END
}

install_files
maintainer="${DEBFULLNAME:-The quorumfs authors} <${DEBEMAIL:-quorumfs@quorumfs.invalid}>"
write_changelog "$maintainer" | gzip -9n >"$docs/changelog.gz"
write_copyright >"$docs/copyright"
mkdir "$root/DEBIAN"
write_control "$maintainer" >"$work/control"
mv "$work/control" "$root/DEBIAN/control"
(cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum) >"$work/md5sums"
mv "$work/md5sums" "$root/DEBIAN/md5sums"
dpkg-deb --root-owner-group --build "$root" "$work/$package" >/dev/null
mv "$work/$package" "$build/$package"
echo "$build/$package"

#!/usr/bin/env bash
# release.sh DIRECTORY - builds the files of a release from the current commit, in a new DIRECTORY:
#
#   quorumfs-VERSION.tar.gz                   the source archive
#   quorumfs_VERSION+deb12_ARCHITECTURE.deb   the package for the Debian release that runs this script
#   SHA256SUMS                                the checksums of both
#
# The package is built from the archive, which proves that the archive is complete. Missing packages are installed as
# by mount.sh. $QUORUMFS_MESON_ARGS holds further arguments for `meson setup`.
set -euo pipefail

top=$(realpath -- "$(dirname -- "${BASH_SOURCE[0]}")/../..")
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"

refuse() {
  echo "release.sh: $1" >&2
  exit 2
}

[[ $# -eq 1 && $1 == [^-]* ]] || refuse "usage: fs/dist/release.sh DIRECTORY"
output=$1
[ ! -e "$output" ] || refuse "$output already exists; remove it, or choose another directory"
[ -e "$top/.git" ] || refuse "a release needs a git checkout; 'ninja -C build deb' builds only the package"
packages_require build module release || exit 2
changes=$(git -C "$top" status --porcelain --untracked-files=no)
[ -z "$changes" ] || refuse "the release would omit the uncommitted changes; commit them first"

name=quorumfs-$(sed -n "s/^  version: '\(.*\)',$/\1/p" "$top/meson.build")
read -ra meson_arguments <<<"${QUORUMFS_MESON_ARGS-}"
# dpkg-deb gives the packaged files this time instead of the time of the build.
SOURCE_DATE_EPOCH=$(git -C "$top" log -1 --format=%ct)
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files build=$work/$name/build
mkdir -p "$files" "$(dirname "$output")"
git -C "$top" archive --prefix="$name/" HEAD | gzip -9n >"$files/$name.tar.gz"
tar -xzf "$files/$name.tar.gz" -C "$work"
meson setup "${meson_arguments[@]}" "$build" "$work/$name"
ninja -C "$build" deb
mv "$build"/*.deb "$files"
(cd "$files" && sha256sum quorumfs* >SHA256SUMS)
mv -T "$files" "$output"
printf '%s\n' "$output"/*

# shellcheck shell=bash
# debian_mirror.sh - finds Debian's packages where this machine's apt finds them.

# find_mirror SUITE DIRECTORY: prints the first of apt's mirrors that has this suite of Debian, or fails. It writes a
# file to DIRECTORY. apt's own downloader makes the request, so that its proxy settings apply.
find_mirror() {
  local uri
  # shellcheck disable=SC2016 # apt expands the variable.
  while read -r uri; do
    if /usr/lib/apt/apt-helper download-file "${uri%/}/dists/$1/InRelease" "$2/InRelease" >/dev/null 2>&1 &&
      grep -qx 'Origin: Debian' "$2/InRelease"; then
      echo "$uri"
      return
    fi
  done < <(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | awk '!seen[$0]++')
  return 1
}

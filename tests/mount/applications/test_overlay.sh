#!/usr/bin/env bash
# Goal: the mount can hold the upper layer of an overlay filesystem, as containers use it. After the same operations,
# the overlay has the same content as a plain directory, also after the overlay or the store is remounted.
. "$(dirname "$0")/../../lib/tap.sh"

plain=$work/plain low=$work/low merged=$work/merged
mkdir "$plain" "$low" "$merged"
overlay() { # OPTIONS
  mount -t overlay overlay -o "lowerdir=$low,upperdir=$mnt/upper,workdir=$mnt/work,$1" "$merged"
}
mount_again() { # OPTIONS
  umount "$merged" && overlay "$1"
}

request_timeout_ms=30000
mount_store || exit 1
mkdir "$mnt/upper" "$mnt/work"
if ! overlay redirect_dir=off 2>"$work/why"; then
  if [ "$(id -u)" -ne 0 ] || ! grep -q overlay /proc/filesystems; then
    skip "overlay filesystems on the mount" "not possible here: $(head -1 "$work/why")"
  else
    not_ok "an overlay is mounted over an upper layer in the mount" "$(cat "$work/why")"
  fi
  finish
fi
fails_with 1 "a layer of the overlay filesystem at $merged" "umount names an overlay that uses the store" \
  "$QUORUMFS" umount "$mnt"
umount "$merged"

# Describes a tree. It omits all times, the sizes and link counts of directories, and git's files that record times or
# inodes.
tree_of() {
  (
    cd "$1" || exit
    find . -mindepth 1 -type d -printf '%p %M %U\n' -o -printf '%p %M %U %n %s %l\n' | sort
    find . -type f ! -path '*/.git/index' ! -path '*/.git/logs/*' -print0 | sort -z | xargs -0 -r cksum
    find . -type f -print0 | sort -z | xargs -0 -r getfattr -d -m '^user\.'
  )
}
same() { # WHAT
  if diff <(tree_of "$plain") <(tree_of "$merged") >"$work/diff"; then
    ok "$1"
  else
    not_ok "$1" "$(head -40 "$work/diff")"
  fi
}

# Create the lower layer, which stands for a container image.
(
  cd "$low" || exit 1
  mkdir -p etc/ssl var/lib/many usr/bin home/deep/er
  for ((i = $(scaled 200); i > 0; i--)); do echo "$i" >"var/lib/many/f$i"; done
  for name in etc/conf etc/ssl/key usr/bin/tool usr/bin/other home/deep/er/file home/deep/note home/old; do
    echo "lower $name" >"$name"
  done
  seq 100000 >var/lib/large
  ln -s ../etc/conf usr/link
  git init -q home/repo && cd home/repo && git config user.name n && git config user.email n@n || exit 1
  for ((i = 0; i < 30; i++)); do mkdir -p "d$((i % 5))" && echo "$i" >"d$((i % 5))/f$i"; done
  git add . && git commit -qm one && git checkout -qb two
  git rm -qr d1 && git mv d2 moved && echo changed >d3/f3 && echo file >d1 && git add . && git commit -qm two &&
    git checkout -q -
)
cp -a "$low/." "$plain"

remove_and_rename() {
  rm etc/conf
  rm -r var/lib/many
  mv usr/bin/tool usr/bin/renamed
  mv usr/bin/other home/old
  mv home/deep home/moved
  echo more >>home/moved/note
}
make_again() {
  mkdir etc/conf && echo new >etc/conf/inside
  echo "no directory" >var/lib/many
  rm -r etc/ssl && mkdir etc/ssl && echo other >etc/ssl/cert
  mkdir home/deep && echo again >home/deep/note
  echo tool >usr/bin/tool
}
change() {
  chmod 600 home/old
  setfattr -n user.tag -v value var/lib/large
  ln var/lib/large var/lib/twin && echo end >>var/lib/twin
  rm usr/link && ln -s elsewhere usr/link
  truncate -s 10 home/moved/er/file
  chown 1234 etc/ssl/cert
}
upgrade() { # Replaces files as dpkg does in an upgrade, and as tar does when it restores a backup.
  local file
  for file in usr/bin/tool usr/bin/renamed home/old; do
    echo "new $file" >"$file.dpkg-new"
    ln "$file" "$file.dpkg-tmp" && mv -T "$file.dpkg-new" "$file" && rm "$file.dpkg-tmp"
  done
  tar -C "$low" -cf - etc usr home/deep | tar --recursive-unlink --no-same-owner -xf -
}
versions() {
  cd home/repo || exit
  git checkout -q two && git checkout -q - && git checkout -q two && git gc -q && git fsck --strict >/dev/null &&
    git status --porcelain
}
clear_all() {
  rm -rf var home/repo etc
  mkdir var && echo left >var/left
}

# step WORK NAME: runs the function WORK in the plain directory and in the overlay. Checks that both have the same
# content, also after the overlay is remounted.
step() {
  local at said
  # With any FUSE upper layer, current Linux kernels return ESTALE for a cached name after another hard link to the file
  # is removed. Each step therefore starts with a freshly mounted overlay.
  mount_again "$options"
  for at in "$plain" "$merged"; do
    said=$(limited 120 bash -euc "$(declare -f "$1"); low=$low; cd $at; $1" 2>&1) ||
      not_ok "the commands succeed in $at: $2" "$said"
    [ -z "$said" ] || diag "$2 in $at: $said"
  done
  same "the overlay matches a plain directory after $2"
  mount_again "$options" && same "the remounted overlay matches a plain directory after $2"
}

for options in redirect_dir=off redirect_dir=on,metacopy=on; do
  diag "$options"
  rm -rf "$mnt/upper" "$mnt/work" "$plain"
  mkdir "$mnt/upper" "$mnt/work" "$plain"
  cp -a "$low/." "$plain"
  overlay "$options"
  step remove_and_rename "files and directories are removed and renamed"
  is "$(stat -c '%F %t,%T' "$mnt/upper/etc/conf" "$mnt/upper/usr/bin/tool" | sort -u)" "character special file 0,0" \
    "removed and renamed files leave whiteouts in the upper layer"
  step make_again "removed names are reused for other files"
  is "$(getfattr --absolute-names --only-values -n trusted.overlay.opaque "$mnt/upper/etc/ssl")" y \
    "a re-created directory is marked opaque"
  step change "modes, owners, attributes, links and contents are changed"
  step upgrade "files are replaced as dpkg and tar do"
  step versions "git switches branches"
  umount "$merged"
  unmount_store
  mount_store && overlay "$options"
  same "the overlay matches a plain directory after the store is remounted"
  step clear_all "most files are removed"
  umount "$merged"
  at_full_size "an overlay with redirect_dir=on and metacopy=on" || break
done

# The whiteouts belong to root, but overlayfs replaces them under the ID of the user.
mkdir -m 1777 "$low/tmp" && mkdir "$low/tmp/cache" && touch "$low/tmp/pid" && chown 1234 "$low"/tmp/* || exit 1
overlay "$options" || exit 1
in_tmp_as_user=(env -C "$merged/tmp" setpriv --reuid 1234 sh -c)
passes "a user creates her removed file again in a sticky directory" "${in_tmp_as_user[@]}" "rm pid && echo 1 >pid"
passes "she does the same with a directory" "${in_tmp_as_user[@]}" "rmdir cache && mkdir cache"
touch "$merged/tmp/foreign"
fails_with 1 "not permitted" "she cannot remove another user's file there" "${in_tmp_as_user[@]}" "rm -f foreign"
umount "$merged"
finish

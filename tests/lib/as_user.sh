#!/usr/bin/env bash
# as_user.sh USER COMMAND... - runs COMMAND as an ordinary user who can mount FUSE filesystems.
#
# Only root can call this script. On some machines /dev/fuse has mode 0600. Instead of changing
# that mode, the script covers the device with an accessible one in a private mount namespace.
# COMMAND gets the PATH of an ordinary Debian user and an empty temporary home directory.
set -eu

if [ "$1" != --in-namespace ]; then
  scratch=$(mktemp -d)
  trap 'rmdir "$scratch"' EXIT
  unshare --mount --propagation private "$0" --in-namespace "$scratch" "$@"
  exit
fi

scratch=$2 user=$3
shift 3
mount -t tmpfs -o mode=755 none "$scratch"
if [ -c /dev/fuse ]; then
  mknod -m 666 "$scratch/fuse" c 10 229
  mount --bind "$scratch/fuse" /dev/fuse
fi
install -d -o "$user" "$scratch/home"
exec setpriv --reuid "$user" --regid "$(id -g "$user")" --init-groups \
  env -u XDG_CACHE_HOME -u XDG_DATA_HOME -u XDG_RUNTIME_DIR -u TMPDIR \
  HOME="$scratch/home" USER="$user" LOGNAME="$user" PATH=/usr/local/bin:/usr/bin:/bin "$@"

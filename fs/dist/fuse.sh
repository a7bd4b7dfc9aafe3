# shellcheck shell=bash
# fuse.sh - checks whether this user can use FUSE. mount.sh and the tests source this file.

# Succeeds if /dev/fuse can be opened; otherwise prints the reason and the remedy in one line.
# The device is really opened, because a container can have the file without the right to use it.
check_fuse() {
  local error
  if [ ! -e /dev/fuse ]; then
    echo \
      "/dev/fuse is missing; load the kernel module with 'modprobe fuse', or, in a container, pass the device through"
  elif ! error=$( (: <>/dev/fuse) 2>&1); then
    echo "cannot use /dev/fuse: ${error##*: }; root can grant access with 'chmod 666 /dev/fuse'" \
      "(in a container, pass the device through)"
  else
    return 0
  fi
  return 1
}

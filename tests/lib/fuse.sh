# shellcheck shell=bash
# fuse.sh - checks whether this user can use FUSE. mount.sh and the tests source this file.

# Succeeds if /dev/fuse can be opened; otherwise prints the reason and the remedy in one line.
# The device is really opened, because a container can have the file without the right to use it.
check_fuse() {
  local error
  if [ ! -e /dev/fuse ]; then
    echo "/dev/fuse is missing: load the module with 'modprobe fuse' (in a container: give it the device)"
  elif ! error=$( (: <>/dev/fuse) 2>&1); then
    echo "/dev/fuse: ${error##*: }; root allows it by 'chmod 666 /dev/fuse' (in a container: give it the device)"
  else
    return 0
  fi
  return 1
}

#!/usr/bin/env python3
"""rootless_overlay.py LOWER UPPER - changes files in the overlay of a rootless container.

Both arguments are empty directories, which receive the layers. Prints the errors of the commands. Needs root.
"""
import ctypes
import os
import subprocess
import sys

CLONE_NEWNS, CLONE_NEWUSER = 0x20000, 0x10000000
OWNER = 65534  # The container's root, as seen from outside.
SCRIPT = """
set -e
read -r _ # The IDs are mapped now. The next exec grants the capabilities.
exec sh -ec "$0" sh "$@"
"""
COMMANDS = """
cd "$1"
mkdir -p image/home merged "$2/upper" "$2/work"
mkdir -m 1777 image/spool
touch image/home/notes
chown -R 1000:1000 image/home
chown 1001:1001 image/spool
mount -t overlay -o "lowerdir=image,upperdir=$2/upper,workdir=$2/work,userxattr" overlay merged
cd merged
user() { setpriv --reuid 1000 --regid 1000 --clear-groups sh -ec "$1"; }
user 'echo line >>home/notes; touch home/new'
user 'touch spool/job; rm spool/job'
"""


def enter_namespaces():
    os.setgroups([])
    os.setgid(OWNER)
    os.setuid(OWNER)
    if ctypes.CDLL(None).unshare(CLONE_NEWUSER | CLONE_NEWNS) != 0:
        raise OSError("cannot create a user namespace")


for directory in sys.argv[1:]:
    os.chown(directory, OWNER, OWNER)
shell = subprocess.Popen(
    ["sh", "-c", SCRIPT, COMMANDS, *sys.argv[1:]], preexec_fn=enter_namespaces, stdin=subprocess.PIPE
)
for name in "uid_map", "gid_map":
    with open(f"/proc/{shell.pid}/{name}", "w") as file:
        file.write(f"0 {OWNER} 1\n1 200000 65536\n")
shell.communicate(b"\n")
sys.exit(shell.returncode)

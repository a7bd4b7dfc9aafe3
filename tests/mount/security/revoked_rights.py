"""revoked_rights.py acl|chmod|service OWNER_PATH USER_PATH: repeatedly revokes the rights of others on a busy file.

Both paths name the same new file, possibly on two hosts. Prints the calls that another user could still make.
`service` is like `acl`, but the user is in a namespace that also maps root, as with systemd's PrivateUsers=yes.
"""

import ctypes
import multiprocessing
import os
import struct
import sys

HOW, OWNER_PATH, USER_PATH = sys.argv[1:]
USER = 65534
ROUNDS = 100
CLONE_NEWUSER, CAPABILITY_VERSION = 0x10000000, 0x20080522
CALLS = {
    "read": lambda: os.close(os.open(USER_PATH, os.O_RDONLY)),
    "write": lambda: os.close(os.open(USER_PATH, os.O_WRONLY)),
    "truncate": lambda: os.truncate(USER_PATH, 5),
    "getxattr": lambda: os.getxattr(USER_PATH, "user.note"),
    "setxattr": lambda: os.setxattr(USER_PATH, "user.note", b"changed"),
}


def keep_busy(started):
    """Each write makes the kernel ignore the attributes that it is fetching."""
    fd = os.open(USER_PATH, os.O_RDWR | os.O_APPEND)
    started.set()
    while True:
        os.write(fd, b"line\n")


def revoke():
    if HOW == "chmod":
        os.chmod(OWNER_PATH, 0o600)
    else:
        entries = b"".join(struct.pack("<HHi", tag, rights, -1) for tag, rights in ((1, 6), (4, 0), (32, 0)))
        os.setxattr(OWNER_PATH, "system.posix_acl_access", struct.pack("<I", 2) + entries)


def become_service():
    libc = ctypes.CDLL(None)
    os.setuid(USER)
    assert libc.unshare(CLONE_NEWUSER) == 0
    assert libc.capset(struct.pack("<Ii", CAPABILITY_VERSION, 0), bytes(24)) == 0
    return os.getpid()


def is_granted(name):
    try:
        CALLS[name]()
        return True
    except PermissionError:
        return False


def is_granted_to_user(name):
    os.seteuid(USER)
    result = is_granted(name)
    os.seteuid(0)
    return result


def start_service():
    service = multiprocessing.Pool(1)
    pid = service.apply(become_service)
    for name in "uid_map", "gid_map":
        with open(f"/proc/{pid}/{name}", "w") as file:
            file.write(f"0 0 1\n{USER} {USER} 1\n")
    return service


def main():
    with open(OWNER_PATH, "w") as file:
        file.write("secret")
    os.setxattr(OWNER_PATH, "user.note", b"secret")
    started = multiprocessing.Event()
    writer = multiprocessing.Process(target=keep_busy, args=(started,), daemon=True)
    writer.start()
    assert started.wait(120)
    service = start_service() if HOW == "service" else None
    granted = set()
    for name in list(CALLS) * ROUNDS:
        os.chmod(USER_PATH, 0o666)
        revoke()
        if service.apply(is_granted, (name,)) if service else is_granted_to_user(name):
            granted.add(name)
    assert writer.is_alive()
    print("granted:", *sorted(granted))


if __name__ == "__main__":
    main()

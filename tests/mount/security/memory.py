#!/usr/bin/env python3
"""Checks for test_memory.sh. Usage: memory.py CHECK DIRECTORY DAEMON_PID"""
import errno
import os
import struct
import sys

MIB = 1 << 20
BIG = 60000
ACL = "system.posix_acl_access"


def value(name):
    return name.encode().ljust(BIG, b".")


def fill(target, name):
    for attribute in ("user.a", "user.b"):
        os.setxattr(target, attribute, value(name + attribute))


def assert_filled(target, name):
    assert {"user.a", "user.b"} <= set(os.listxattr(target)), name
    assert not any(attribute.startswith("!") for attribute in os.listxattr(target)), name
    for attribute in ("user.a", "user.b"):
        assert os.getxattr(target, attribute) == value(name + attribute), name


def acl(users):
    entries = [(1, 7, 0), *((2, 4, 5000 + i) for i in range(users)), (4, 0, 0), (16, 4, 0), (32, 0, 0)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


def error_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return 0


def create(name):
    os.close(os.open(name, os.O_CREAT | os.O_RDWR))


def evicted_attributes_survive_every_change():
    changes = {
        "nothing": lambda name: None,
        "chmod": lambda name: os.chmod(name, 0o750),
        "setxattr": lambda name: os.setxattr(name, "user.c", b"c"),
        "removexattr": lambda name: os.removexattr(name, ACL),
        "utime": os.utime,
        "rename": lambda name: (os.rename(name, "other"), os.rename("other", name)),
    }
    file_changes = {
        "ttl": lambda name: os.setxattr(name, "user.quorumfs.ttl", b"1h"),
        "link": lambda name: os.link(name, name + ".link"),
        "truncate": lambda name: os.truncate(name, 5),
    }
    cases = {"file-" + name: change for name, change in (changes | file_changes).items()}
    cases |= {"dir-" + name: change for name, change in changes.items()}
    for name in [*cases, "file-open", "dir-open"]:
        (os.mkdir if name.startswith("dir") else create)(name)
        os.setxattr(name, ACL, acl(2))
        fill(name, name)
    file, directory = os.open("file-open", os.O_RDONLY), os.open("dir-open", os.O_RDONLY)
    for i in range(90):  # These lists exceed the cache.
        create(f"filler{i}")
        fill(f"filler{i}", "")
    os.unlink("file-open")
    assert_filled(file, "file-open")
    assert_filled(directory, "dir-open")
    for name, change in cases.items():
        change(name)
        assert_filled(name, name)


def listed_attributes_are_complete():
    for name in sorted(entry.name for entry in os.scandir() if entry.stat()):
        if name.startswith(("file-", "dir-")) and not name.endswith(".link"):
            os.chmod(name, 0o700)
            assert_filled(name, name)


def resident_bytes():
    with open(f"/proc/{sys.argv[3]}/statm") as statm:
        return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def cached_inodes_are_bounded():
    held = []

    def add(count):
        for _ in range(count):
            name = str(len(held))
            (os.mkdir if len(held) % 2 else create)(name)
            held.append(os.open(name, os.O_PATH))
            os.setxattr(name, "user.a", value(name))
            os.setxattr(name, "user.b", value(name))
        return resident_bytes()

    before = add(350)  # This fills the caches, which have limits of their own.
    grown = add(500) - before
    assert grown < 32 * MIB, f"57 MiB of attributes took {grown // MIB} MiB"
    before = resident_bytes()
    listings = [os.scandir() for _ in range(20)]
    for listing in listings:
        next(listing)
    grown = resident_bytes() - before
    assert grown < 32 * MIB, f"open listings took {grown // MIB} MiB"


def removed_directory(fills_first):
    os.mkdir("gone")
    fd = os.open("gone", os.O_RDONLY)
    if fills_first:
        fill(fd, "")
    os.rmdir("gone")
    return fd


def removed_directories_are_bounded():
    held = [removed_directory(False) for _ in range(100)]
    errors = [error_of(fill, fd, "") for fd in held]
    assert errors[0] == 0 and errors[-1] == errno.ENOSPC, errors
    assert os.listxattr(held[-1]) == []
    assert os.listxattr(removed_directory(True)) == []
    assert_filled(held[0], "")
    for attribute in ("user.a", "user.b"):
        os.removexattr(held[0], attribute)
    fill(held[-1], "")


def acls_are_bounded():
    create("file")
    os.setxattr("file", ACL, acl(507))
    assert error_of(os.setxattr, "file", ACL, acl(os.sysconf("SC_PAGE_SIZE") // 8 - 4)) == errno.E2BIG
    assert len(os.getxattr("file", ACL)) == len(acl(507))


os.makedirs(sys.argv[2], exist_ok=True)
os.chdir(sys.argv[2])
globals()[sys.argv[1]]()

"""test_arrows.py SOURCE BUILD: calls go down only, from floor to floor; those that go up are listed, and become fewer.

A floor is a folder. Its files call functions of their own floor and of those below it, by the order in FLOORS. What is told to a
higher floor goes by way of what that floor handed down: a callback, or a listener. tests/unit/upward_calls.txt lists the calls that go
up all the same, "FLOOR FUNCTION" each: none may be added, and who mends one takes it off the list.
"""
import collections
import json
import os
import subprocess
import sys

FLOORS = [
    "storage/record", "storage/files", "storage/sqlite", "storage/log", "storage",
    "cluster", "cluster/files",
    "cluster/replicas/protocol", "cluster/replicas/node", "cluster/replicas/membership", "cluster/replicas/replication",
    "cluster/replicas/requests", "cluster/replicas/gc", "cluster/replicas/past", "cluster/replicas/rebalance", "cluster/replicas/repair",
    "cluster/replicas/recovery", "cluster/replicas/runtime",
    "cluster/etcd/protocol", "cluster/etcd/log", "cluster/etcd/coherence", "cluster/etcd/values", "cluster/etcd/gc", "cluster/etcd/requests", "cluster/etcd",
    "cluster/etcd/client", "cluster/etcd/runtime",
    "fs/util", "fs/mount", "fs/kernel", "fs/control", "fs/past", "fs/ops", "fs", "fs/copy", "fs/undelete", "fs/cli",
]
SHARED = "cluster/replicas"  # the coordinator itself, which all its rooms belong to
LISTED = "tests/unit/upward_calls.txt"


def objects(source, build):
    """(floor, object file) of each source file of the product."""
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as commands:
        for command in json.load(commands):
            path = os.path.relpath(os.path.join(command["directory"], command["file"]), source)
            if path.startswith(("fs/", "cluster/", "storage/")) and not command["output"].startswith("tests/"):
                yield os.path.dirname(path), os.path.join(command["directory"], command["output"])


def symbols(path):
    """(defined, used) functions and variables."""
    defined, used = set(), set()
    for line in subprocess.run(["nm", path], check=True, capture_output=True, text=True).stdout.splitlines():
        *_, kind, name = line.split()
        if kind == "U":
            used.add(name)
        elif kind in "TDBRCV":
            defined.add(name)
    return defined, used


def goes_up(user, definer):
    height = FLOORS.index
    if user == SHARED:
        return height(definer) > height("cluster/replicas/runtime")
    if definer == SHARED:
        return height(user) < height("cluster/replicas/protocol")
    return height(definer) > height(user)


def main():
    source, build = sys.argv[1:]
    home, uses = {}, collections.defaultdict(set)
    for floor, path in objects(source, build):
        if not os.path.exists(path):  # built on demand
            continue
        defined, used = symbols(path)
        home.update((name, floor) for name in defined)
        uses[floor] |= used
    unknown = sorted(set(uses) - set(FLOORS) - {SHARED})
    up = {f"{floor} {name}" for floor, names in uses.items() for name in names
          if floor not in unknown and home.get(name, floor) not in unknown and home.get(name, floor) != floor and goes_up(floor, home[name])}
    with open(os.path.join(source, LISTED), encoding="utf-8") as listed:
        allowed = {line.strip() for line in listed if line.strip() and not line.startswith("#")}
    points = [
        ("every folder has its floor", unknown),
        ("no new call goes up", sorted(up - allowed)),
        (f"what is listed in {LISTED} is still so", sorted(allowed - up)),
        ("there is something to look at", [] if len(home) > 100 else ["hardly any function was found"]),
    ]
    for i, (name, wrong) in enumerate(points, 1):
        print(f"{'not ok' if wrong else 'ok'} {i} - {name}")
        for line in wrong:
            print("#", line)
    print(f"1..{len(points)}")


main()

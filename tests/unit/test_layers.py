"""Goal: the product's folders call each other in one direction only. Usage: test_layers.py SOURCE BUILD.

A file may call functions of its own layer and of the layers before it in LAYERS. A lower layer reaches a higher one only
through a callback or a listener. tests/unit/upward_calls.txt lists the existing exceptions as "LAYER FUNCTION". That list may
only shrink.
"""
import collections
import json
import os
import subprocess
import sys

LAYERS = [
    "storage/record", "storage/files", "storage/sqlite", "storage/log", "storage",
    "cluster", "cluster/files",
    "cluster/replicas/protocol", "cluster/replicas/node", "cluster/replicas/membership", "cluster/replicas/replication",
    "cluster/replicas/requests", "cluster/replicas/gc", "cluster/replicas/history", "cluster/replicas/rebalance", "cluster/replicas/repair",
    "cluster/replicas/recovery", "cluster/replicas/runtime",
    "cluster/etcd/protocol", "cluster/etcd/log", "cluster/etcd/coherence", "cluster/etcd/values", "cluster/etcd/gc", "cluster/etcd/requests", "cluster/etcd",
    "cluster/etcd/client", "cluster/etcd/runtime",
    "fs/util", "fs/daemon", "fs/inode", "fs/control", "fs/history", "fs/ops", "fs", "fs/cli",
]
# Folders and files that belong to the layer of another folder.
LAYER_OF = {
    "fs/fuse": "fs/inode", "fs/file": "fs/inode", "fs/multihost": "fs/inode",
    "fs/control/metrics/hot_keys.c": "fs/inode", "fs/control/metrics/operations.c": "fs/inode", "fs/control/metrics/sampler.c": "fs/inode",
    "fs/control/metrics": "fs/control", "fs/control/status": "fs/control", "fs/daemon/serve.c": "fs",
    "fs/cli/copy": "fs/cli", "fs/cli/top": "fs/cli", "fs/cli/history": "fs/cli",
}
SHARED = "cluster/replicas"  # The coordinator, which all its subfolders may call.
LISTED = "tests/unit/upward_calls.txt"


def objects(source, build):
    """Yields (layer, object file) for each source file of the product."""
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as commands:
        for command in json.load(commands):
            path = os.path.relpath(os.path.join(command["directory"], command["file"]), source)
            if path.startswith(("fs/", "cluster/", "storage/")) and not command["output"].startswith("tests/"):
                folder = os.path.dirname(path)
                yield LAYER_OF.get(path, LAYER_OF.get(folder, folder)), os.path.join(command["directory"], command["output"])


def symbols(path):
    """Returns the symbols that an object file defines, and the external symbols that it uses."""
    defined, used = set(), set()
    for line in subprocess.run(["nm", path], check=True, capture_output=True, text=True).stdout.splitlines():
        *_, kind, name = line.split()
        if kind == "U":
            used.add(name)
        elif kind in "TDBRCV":
            defined.add(name)
    return defined, used


def goes_up(user, definer):
    height = LAYERS.index
    if user == SHARED:
        return height(definer) > height("cluster/replicas/runtime")
    if definer == SHARED:
        return height(user) < height("cluster/replicas/protocol")
    return height(definer) > height(user)


def main():
    source, build = sys.argv[1:]
    home, uses = {}, collections.defaultdict(set)
    for layer, path in objects(source, build):
        if not os.path.exists(path):  # Some objects are built only on demand.
            continue
        defined, used = symbols(path)
        home.update((name, layer) for name in defined)
        uses[layer] |= used
    unknown = sorted(set(uses) - set(LAYERS) - {SHARED})
    up = {f"{layer} {name}" for layer, names in uses.items() for name in names
          if layer not in unknown and home.get(name, layer) not in unknown and home.get(name, layer) != layer and goes_up(layer, home[name])}
    with open(os.path.join(source, LISTED), encoding="utf-8") as listed:
        allowed = {line.strip() for line in listed if line.strip() and not line.startswith("#")}
    points = [
        ("every folder has its layer", unknown),
        ("no new call goes up", sorted(up - allowed)),
        (f"what is listed in {LISTED} is still needed", sorted(allowed - up)),
        ("there is something to look at", [] if len(home) > 100 else ["hardly any function was found"]),
    ]
    for i, (name, wrong) in enumerate(points, 1):
        print(f"{'not ok' if wrong else 'ok'} {i} - {name}")
        for line in wrong:
            print("#", line)
    print(f"1..{len(points)}")


main()

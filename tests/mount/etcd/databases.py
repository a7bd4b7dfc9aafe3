"""Usage: databases.py A B

Lets programs on two hosts compete for one database. Each program may fail, but every commit that has succeeded must be
there afterwards.
"""

import contextlib
import sqlite3
import subprocess
import sys

import lmdb

from sizes import scaled

COMMITS = scaled(20)
SQLITE = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)
db.execute(f"pragma journal_mode={sys.argv[2]}")
for key in sys.argv[3:]:
    db.execute("insert into t values(?)", (key,))
    print(key, flush=True)
db.close()
"""
LMDB = """
import lmdb, sys
with lmdb.open(sys.argv[1], map_size=4 << 20, writemap=sys.argv[2] == "writemap") as env:
    for key in sys.argv[3:]:
        with env.begin(write=True) as txn:
            txn.put(key.encode(), b"x")
        print(key, flush=True)
"""


def compete(program, mode):
    """Returns the keys that the programs have reported as committed. The last two programs run alone."""
    committed = set()
    for turn, hosts in enumerate([sys.argv[1:]] * 3 + [sys.argv[1:2], sys.argv[2:]]):
        writers = []
        for index, host in enumerate(hosts):
            keys = [f"{turn}-{index}-{n}" for n in range(COMMITS)]
            command = [sys.executable, "-c", program, f"{host}/{mode}", mode, *keys]
            writers.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        for writer in writers:
            committed.update(writer.communicate()[0].split())
    return committed


def report(name, committed, found, at_least):
    print(f"# {name}: {len(committed)} commits, of which these are missing: {sorted(committed - found)}")
    print(f"{'ok' if committed <= found else 'not ok'} - {name}: every commit that succeeded is there")
    print(f"{'ok' if len(committed) >= at_least else 'not ok'} - {name}: the programs make progress")


for mode in "delete", "truncate", "persist", "memory", "off", "wal":
    path = f"{sys.argv[1]}/{mode}"
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript(f"pragma journal_mode={mode}; create table t(k)")
    committed = compete(SQLITE, mode)
    with contextlib.closing(sqlite3.connect(path, timeout=60)) as db:
        is_intact = db.execute("pragma integrity_check").fetchall() == [("ok",)]
        found = {key for key, in db.execute("select k from t")} if is_intact else set()
    report(f"SQLite, {mode}", committed, found, COMMITS * (2 if mode == "wal" else 8))

for mode in "plain", "writemap":
    lmdb.open(f"{sys.argv[1]}/{mode}", map_size=4 << 20).close()
    committed = compete(LMDB, mode)
    with lmdb.open(f"{sys.argv[2]}/{mode}", map_size=4 << 20) as env, env.begin() as txn:
        found = {key.decode() for key, _ in txn.cursor()}
    report(f"LMDB, {mode}", committed, found, COMMITS * 2)

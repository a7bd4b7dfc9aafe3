"""feature_batches.py: the rows of features.py that get or put many keys with one process.

Each row has $COUNT keys with values of 100 bytes, in directories of 100 keys. They exist before the measurement. The
scripts use the variables of feature_rows.py.
"""

import json
import random
from collections.abc import Callable, Iterable, Sequence

from feature_cost import Task
from feature_rows import ETCD, ETCD_ITSELF, Rival, Row, Unit, lines
from feature_sides import Etcd, Redis, Side, Step

BATCH_KEYS = 64  # The limit of a transaction, and the size of a batch of $GRPC_BATCH.
DIRECTORY_KEYS = 100
VALUE_BYTES = 100
OLD, NEW = (random.Random(seed).randbytes(VALUE_BYTES // 2).hex() for seed in (1, 2))
KEY = Unit("key", lambda files: BATCH_KEYS * (files // 16))

# Returns the line of input that asks for some keys.
Format = Callable[[Sequence[str]], str]


def write_requests(format: Format, keys_per_line: int = 1, name: str = "requests") -> Step:
    """Returns a step that writes a file with the lines for all keys, in ascending order."""

    def step(side: Side) -> None:
        keys = [f"d{i // DIRECTORY_KEYS:04}/k{i:06}" for i in range(int(side.environment["COUNT"]))]
        groups = (keys[i : i + keys_per_line] for i in range(0, len(keys), keys_per_line))
        (side.home / name).write_text("".join(format(group) + "\n" for group in groups))

    return step


def in_turn(command: str) -> Step:
    return lambda side: side.converse(command, "requests", "out")


def ahead(command: str) -> Step:
    return f"{command} <requests >out"


def has_values(value: str) -> str:
    """Returns a script that checks that the file `out` has this value for each key."""
    return lines(f"grep -o {value} out", "$COUNT")


# ---- quorumfs ----

SESSION = "$QFS session $M/t"


def entries(keys: Iterable[str], value: str) -> list[dict[str, str]]:
    return [{"key": key, "value": value} for key in keys]


def import_line(value: str) -> Format:
    return lambda keys: "\n".join(map(json.dumps, entries(keys, value)))


def get_line(keys: Sequence[str]) -> str:
    return json.dumps({"get": keys})


def txn_line(keys: Sequence[str]) -> str:
    return json.dumps({"txn": entries(keys, NEW)})


FILL = [write_requests(import_line(OLD), name="old"), "$QFS import -q $M/t old"]


def gets(run: Step, requests: Step) -> Task:
    return Task([run], [has_values(OLD)], [*FILL, requests], has_tree=False, pause_s=0)


def puts(run: Step, requests: Step) -> Task:
    return Task([run], ["$QFS get --json --recursive $M/t >out", has_values(NEW)], [*FILL, requests], has_tree=False)


# ---- Redis ----


def mset_line(value: str) -> Format:
    return lambda keys: "MSET " + " ".join(f"{key} {value}" for key in keys)


def mget_line(keys: Sequence[str]) -> str:
    return "MGET " + " ".join(keys)


REDIS_FILL = [write_requests(mset_line(OLD), BATCH_KEYS, "old"), "$REDIS <old"]
REDIS_ALL = [write_requests(mget_line, BATCH_KEYS), "$REDIS <requests >out"]


def redis(name: str, run: str, check: Sequence[Step], requests: Step) -> Rival:
    return Rival(name, Task([ahead(run)], check, [*REDIS_FILL, requests], has_tree=False), Redis)


def redis_puts(name: str, run: str, keys_per_line: int = 1) -> Rival:
    return redis(name, run, [*REDIS_ALL, has_values(NEW)], write_requests(mset_line(NEW), keys_per_line))


# redis-cli waits for each reply. With --pipe it does not, and it only counts the replies.
GET_REQUESTS = write_requests(lambda keys: f"GET {keys[0]}")
REDIS_GET = redis("Redis GET", "$REDIS", [has_values(OLD)], GET_REQUESTS)
REDIS_GETS = redis("Redis, pipelined", "$REDIS --pipe", ['grep -qx "errors: 0, replies: $COUNT" out'], GET_REQUESTS)
REDIS_MGET = redis("Redis MGET", "$REDIS", [has_values(OLD)], write_requests(mget_line, BATCH_KEYS))
REDIS_PUT, REDIS_PUTS = redis_puts("Redis SET", "$REDIS"), redis_puts("Redis, pipelined", "$REDIS --pipe")
REDIS_MSET = redis_puts("Redis MSET", "$REDIS", BATCH_KEYS)

# ---- etcd itself ----


def etcd(client: str, operation: str, requests: str) -> Rival:
    sizes = f"--size {VALUE_BYTES} --keys {requests}"
    task = Task([f"{client} {operation} {sizes} --count {requests}"], [], [f"{client} fill {sizes}"], has_tree=False)
    return Rival(ETCD_ITSELF, task, Etcd, ETCD)


ETCD_GET, ETCD_PUT = (etcd("$GRPC", operation, "$COUNT") for operation in ("get", "put"))
ETCD_GETS, ETCD_PUTS = (etcd("$GRPC_BATCH", operation, f"$((COUNT / {BATCH_KEYS}))") for operation in ("get", "put"))

# ---- The rows ----

GET_PATHS = f"cd $M/t; xargs -n {DIRECTORY_KEYS} $QFS get --json <$HOME/requests >$HOME/out"

BATCHES = [
    Row(id, title, KEY, task, rivals)
    for id, title, task, rivals in [
        (
            "get-single",
            "session: one get at a time",
            gets(in_turn(SESSION), write_requests(get_line)),
            [REDIS_GET, ETCD_GET],
        ),
        (
            "get-ahead",
            "session: gets sent ahead",
            gets(ahead(SESSION), write_requests(get_line)),
            [REDIS_GETS, ETCD_GETS],
        ),
        (
            "get-64",
            "session: gets of 64 keys",
            gets(in_turn(SESSION), write_requests(get_line, BATCH_KEYS)),
            [REDIS_MGET, ETCD_GETS],
        ),
        ("get-paths", "get --json of 100 paths", gets(GET_PATHS, write_requests(" ".join)), [REDIS_MGET, ETCD_GETS]),
        (
            "put-single",
            "session: one put at a time",
            puts(in_turn(SESSION), write_requests(txn_line)),
            [REDIS_PUT, ETCD_PUT],
        ),
        (
            "put-ahead",
            "session: ascending puts sent ahead",
            puts(ahead(SESSION), write_requests(txn_line)),
            [REDIS_PUTS, ETCD_PUTS],
        ),
        (
            "put-64",
            "session: transactions of 64 keys",
            puts(in_turn(SESSION), write_requests(txn_line, BATCH_KEYS)),
            [REDIS_MSET, ETCD_PUTS],
        ),
        (
            "import-existing",
            "import of existing keys",
            puts("$QFS import -q $M/t requests", write_requests(import_line(NEW))),
            [REDIS_PUTS, ETCD_PUTS],
        ),
    ]
]

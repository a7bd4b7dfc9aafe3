"""swap.py COUNT (URL | PROGRAM DIR): increments the key `counter` COUNT times, each by a get and a compare-and-swap.

It talks to etcd's HTTP gateway at URL, or to `quorumfs session`.
"""

import base64
import http.client
import json
import subprocess
import sys
from typing import Any


def through_session(count: int, program: str, directory: str) -> None:
    with subprocess.Popen([program, "session", directory], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as session:

        def ask(**request: Any) -> Any:
            assert session.stdin and session.stdout
            session.stdin.write(json.dumps(request).encode() + b"\n")
            session.stdin.flush()
            return json.loads(session.stdout.readline())

        for _ in range(count):
            (entry,) = ask(get=["counter"])["entries"]
            reply = ask(txn=[{**entry, "value": str(int(entry.get("value", 0)) + 1)}])
            assert reply["status"] == 0, reply


def through_gateway(count: int, url: str) -> None:
    connection = http.client.HTTPConnection(url.removeprefix("http://"))
    key = base64.b64encode(b"counter").decode()

    def ask(verb: str, **request: Any) -> Any:
        connection.request("POST", "/v3/kv/" + verb, json.dumps(request).encode())
        return json.loads(connection.getresponse().read())

    for _ in range(count):
        (entry,) = ask("range", key=key).get("kvs", [{"value": "MA==", "mod_revision": 0}])
        value = base64.b64encode(b"%d" % (int(base64.b64decode(entry["value"])) + 1)).decode()
        check = {"key": key, "target": "MOD", "mod_revision": entry["mod_revision"]}
        reply = ask("txn", compare=[check], success=[{"request_put": {"key": key, "value": value}}])
        assert reply["succeeded"], reply


if __name__ == "__main__":
    if len(sys.argv) == 3:
        through_gateway(int(sys.argv[1]), sys.argv[2])
    else:
        through_session(int(sys.argv[1]), sys.argv[2], sys.argv[3])

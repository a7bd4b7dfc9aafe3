"""Prints a file of an encrypted store, by the rules of fs/doc/format.md: decrypt.py KEY-FILE PATH [BUCKET-FOLDER]

Standard input is the output of `etcdctl get --prefix /quorumfs/ -w json`. The script also fails if any value that
should be encrypted is not.
"""

import base64
import io
import json
import pathlib
import sys

from cryptography.hazmat.primitives.ciphers.aead import AESSIV
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

PLAIN = (b"format", b"bucket", b"fs/h/owner", b"fs/h/guard/", b"fs/h/ack/", b"data/o/")
FIELDS = "type number timestamp digest placement unique tail_offset mode uid gid nlink rdev size a m c b".split()
CHUNK = 65536
FRAME = 32 + 65544

stored = {
    base64.b64decode(row["key"]).removeprefix(b"/quorumfs/"): base64.b64decode(row.get("value", ""))
    for row in json.load(sys.stdin)["kvs"]
}
_, _, uuid, _, check = stored[b"format"].split()
secret = base64.b64decode(pathlib.Path(sys.argv[1]).read_bytes())
assert base64.b64encode(HKDF(SHA256(), 16, uuid, b"quorumfs check").derive(secret)) == check
siv = AESSIV(HKDF(SHA256(), 64, uuid, b"quorumfs cipher").derive(secret))


def decrypt(name, message):
    return siv.decrypt(message[16:], [name, message[:16]])


values = {key: decrypt(b"etcd " + key, value) for key, value in stored.items() if value and not key.startswith(PLAIN)}


def number(stream):
    byte = stream.read(1)[0]
    return byte if byte < 128 else byte - 128 + 128 * number(stream)


def string(stream):
    return stream.read(number(stream))


def record(key):
    stream = io.BytesIO(values[b"fs/e/" + key])
    fields = {name: number(stream) for name in FIELDS}
    string(stream), string(stream)
    fields["data"] = values[b"fs/v/" + key] if number(stream) else string(stream)
    return record(fields["data"]) if fields["type"] == 5 else fields


def blob(name, is_in_bucket):
    if not is_in_bucket:
        return b"".join(value for key, value in sorted(values.items()) if key.startswith(b"data/p/" + name))
    data = pathlib.Path(sys.argv[3], uuid.decode(), name.decode()).read_bytes()
    starts = range(0, len(data), FRAME)
    return b"".join(decrypt(b"blob %s %d" % (name, i), data[at:][:FRAME]) for i, at in enumerate(starts))


file = {"number": 1}
for part in sys.argv[2].encode().split(b"/"):
    file = record(b"%d/%s" % (file["number"], part))
content = io.BytesIO(bytes(file["size"]))
for region in range(-(-file["tail_offset"] // (256 * CHUNK))):
    place = (file["placement"], file["unique"], region)
    runs = io.BytesIO(values.get(b"data/r/%016x/%016x/%016x" % place, b"")[:-8])
    while runs.tell() < len(runs.getvalue()):
        first, count, one, two, offset, length = (number(runs) for _ in range(6))
        chunks = io.BytesIO(blob(b"%016x/%016x-%016x-%016x-%016x" % (one, two, *place), two % 2)[offset:])
        for i in range(count):
            content.seek((256 * region + first + i) * CHUNK)
            content.write(chunks.read(8 + length)[8:])
content.seek(file["tail_offset"])
content.write(file["data"])
sys.stdout.buffer.write(content.getvalue())

"""Uses an exported mount as an ordinary user. Usage: exports.py bindfs|nfs PLACE CONTROL_FILE...

PLACE is the directory of bindfs, or the port of an NFS server on this machine. The test speaks NFS 4.0 (RFC 7530)
itself, because a container may have no NFS client, and a real one hides the positions of a listing behind its cache.
"""

import io
import os
import socket
import struct
import sys

NOBODY = 65534
FILES = 3000
PUT = b"put - 022 private/secret\nreplaced\n"


class Bindfs:
    def __init__(self, top):
        self.top = top

    def read(self, path, request=None):
        fd = os.open(f"{self.top}/{path}", os.O_RDWR if request else os.O_RDONLY)
        try:
            if request:
                os.write(fd, request)
            return os.pread(fd, 1 << 20, 0)
        finally:
            os.close(fd)

    def list(self, path):
        with os.scandir(f"{self.top}/{path}") as entries:
            yield from (entry.name for entry in entries)

    def remove(self, path):
        os.unlink(f"{self.top}/{path}")


def opaque(data):
    return struct.pack(">I", len(data)) + data + bytes(-len(data) % 4)


def take(stream, layout):
    return struct.unpack(layout, stream.read(struct.calcsize(layout)))


def take_opaque(stream):
    (length,) = take(stream, ">I")
    return stream.read(length + -length % 4)[:length]


class Nfs:
    LOOKUP, PUTROOTFH, READ, READDIR, REMOVE, WRITE = 15, 24, 25, 26, 28, 38
    ANONYMOUS_STATE = bytes(16)

    def __init__(self, port):
        # A host name of type str would load a codec, which this user may not be allowed to read.
        self.stream = socket.create_connection((b"127.0.0.1", int(port)), timeout=120).makefile("rwb")

    def call(self, path, operation, arguments):
        """Applies one operation to `path`. Returns a stream of its result, or raises OSError with the NFS status."""
        steps = [struct.pack(">I", self.PUTROOTFH)]
        steps += [struct.pack(">I", self.LOOKUP) + opaque(name.encode()) for name in f"export/{path}".split("/")]
        steps += [struct.pack(">I", operation) + arguments]
        credentials = struct.pack(">I", 1) + opaque(struct.pack(">5I", 0, 0, NOBODY, NOBODY, 0))
        call = (
            struct.pack(">6I", 1, 0, 2, 100003, 4, 1)
            + credentials
            + struct.pack(">5I", 0, 0, 0, 0, len(steps))
            + b"".join(steps)
        )
        self.stream.write(struct.pack(">I", 1 << 31 | len(call)) + call)
        self.stream.flush()
        reply = io.BytesIO(self.stream.read(take(self.stream, ">I")[0] & ~(1 << 31)))
        *header, status, _, _ = take(reply, ">9I")
        assert header == [1, 1, 0, 0, 0, 0], header
        if status != 0:
            raise OSError(status, f"NFS status {status} for {path}")
        reply.read(8 * len(steps))
        return reply

    def read(self, path, request=None):
        if request:
            self.call(path, self.WRITE, self.ANONYMOUS_STATE + struct.pack(">QI", 0, 0) + opaque(request))
        reply = self.call(path, self.READ, self.ANONYMOUS_STATE + struct.pack(">QI", 0, 1 << 20))
        take(reply, ">I")
        return take_opaque(reply)

    def list(self, path):
        cookie, verifier, has_ended = 0, bytes(8), False
        while not has_ended:
            reply = self.call(path, self.READDIR, struct.pack(">Q8s3I", cookie, verifier, 4096, 4096, 0))
            verifier = reply.read(8)
            while take(reply, ">I")[0]:
                (cookie,) = take(reply, ">Q")
                yield take_opaque(reply).decode()
                reply.read(4 * take(reply, ">I")[0])
                take_opaque(reply)
            (has_ended,) = take(reply, ">I")

    def remove(self, path):
        directory, name = path.rsplit("/", 1)
        self.call(directory, self.REMOVE, opaque(name.encode()))


def attempt(path, request=None):
    try:
        return client.read(f".quorumfs/{path}", request)
    except OSError:
        return None


def check(name, got, expected):
    print("ok" if got == expected else "not ok", "-", f"{kind}: {name}")
    if got != expected:
        print(f"# got {str(got)[:1000]}")


kind, place, *control_files = sys.argv[1:]
os.setgroups([])
os.setgid(NOBODY)
os.setuid(NOBODY)
client = Bindfs(place) if kind == "bindfs" else Nfs(place)

texts = {path: attempt(path) for path in control_files}
check("the user reads the public status", b"since the mount" in (texts["public-status"] or b""), True)
check("no control file shows a private name", [path for path, text in texts.items() if b"secret" in (text or b"")], [])
check(
    "no file that acts with the opener's rights can be read",
    [path for path in ("events", "public-events", "rpc", "public-rpc") if texts[path] is not None],
    [],
)
check("no control file accepts a request", [path for path in control_files if attempt(path, PUT) is not None], [])

removed = 0
for name in client.list(kind):
    client.remove(f"{kind}/{name}")
    removed += 1
check("a listing returns every file while the user deletes them", removed, FILES)

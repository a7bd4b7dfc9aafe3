#!/usr/bin/python3
"""extract.py STORE DESTINATION: copies the current files of a cleanly unmounted store, without quorumfs.

This program follows fs/doc/format.md and shares no code with quorumfs, so it tests that the document is sufficient. It
needs the packages python3-xxhash and python3-zstandard, and keeps all records in memory. DESTINATION must not exist
yet.

The exit status is 0 on success, 1 if some files could not be extracted, and 2 if the store or the arguments were
refused.
"""
import codecs
import collections
import configparser
import contextlib
import fcntl
import os
import sqlite3
import stat
import struct
import sys
import time
import types
import urllib.parse

import zstandard
from xxhash import xxh3_64_intdigest as xxh3

APPLICATION_ID, SCHEMAS = 0x51465372, (15, 16, 17, 18, 19)
CHUNK, PAGE, MASK, BIT63 = 65536, 4096, (1 << 64) - 1, 1 << 63
TOMBSTONE, FILE, DIRECTORY, SYMLINK, SPECIAL, HARD_LINK = range(6)
# These are the exceptions that malformed bytes or columns can cause.
MALFORMED = (ValueError, TypeError, OverflowError, struct.error, zstandard.ZstdError, sqlite3.DatabaseError)


class Refusal(Exception):
    """The store as a whole cannot be read."""


def warn(message):
    print(f"extract.py: {message}", file=sys.stderr)


def u64(*numbers):
    return b"".join(struct.pack(">Q", number & MASK) for number in numbers)


def decompress(frame):
    if not 0 <= zstandard.frame_content_size(frame) <= CHUNK:
        raise ValueError("a compressed value has an invalid size")
    return zstandard.ZstdDecompressor().decompress(frame)


class Replica:
    """The database and the chunk file of one node."""

    def __init__(self, directory):
        self.path = os.path.abspath(directory + b"/replica.db")
        self.db = sqlite3.connect(f"file:{urllib.parse.quote(self.path)}?mode=ro&immutable=1", uri=True)
        self.db.text_factory = bytes
        self.db.row_factory = lambda cursor, row: types.SimpleNamespace(
            **{c[0]: v for c, v in zip(cursor.description, row)}
        )
        header = self.db.execute("select * from pragma_application_id, pragma_user_version").fetchone()
        if header.application_id != APPLICATION_ID:
            raise ValueError("the database is not a replica")
        if header.user_version not in SCHEMAS:
            raise Refusal(f"unknown schema {header.user_version}; use the script of the version that wrote the store")
        if header.user_version >= 16 and not self.has_logs():
            self.verify_pages()
        self.meta = {row.name.decode(): row.value for row in self.db.execute("select name, value from meta")}

    def has_logs(self):
        return any(os.path.exists(log) and os.path.getsize(log) for log in (self.path + b"-wal", self.path + b"-redo"))

    def verify_pages(self):
        with open(self.path, "rb") as file:
            for number in range(1, self.db.execute("pragma page_count").fetchone().page_count + 1):
                page = file.read(PAGE)
                if page[-12:] != struct.pack(">IQ", number, xxh3(page[:-8])):
                    raise ValueError(f"page {number} is corrupt")

    def read_chunk(self, row):
        """Returns the plain bytes of a chunk row, or None if this copy is corrupt."""
        with contextlib.suppress(OSError, *MALFORMED):
            data = location = row.data
            if isinstance(location, int):
                with open(self.path + b"-data", "rb") as file:
                    file.seek(CHUNK * (location >> 17 & 0x7FFFFFFF) + PAGE * max((location >> 48 & 31) - 1, 0))
                    data = file.read(location & 0x1FFFF)
                data = decompress(data) if location >> 56 & 1 else data
            fields = u64(row.object_placement ^ BIT63, row.object_unique ^ BIT63, row.idx, row.version ^ BIT63, row.seq)
            fields += b"" if row.patch_offset is None else u64(row.patch_offset)
            if (
                xxh3(fields + data) == row.checksum & MASK
                and xxh3(fields + u64(row.checksum)) == row.head_checksum & MASK
            ):
                return data
        return None


def open_nodes(store):
    """Returns the usable replicas by node number, the base set, and the number of replicas of a key."""
    parser = configparser.ConfigParser(interpolation=None, delimiters="=", strict=False)
    with open(store + b"/store.conf", encoding="latin-1") as file:
        parser.read_file(file)
    conf = parser["store"]
    if conf["format"] != "1":
        raise Refusal(f"store.conf has the unknown format {conf['format']}")
    present = {}
    for node in range(1, int(conf.get("places", conf["nodes"])) + 1):
        escaped = conf.get(f"node{node}", f"./node-{node}").encode("latin-1")
        path = codecs.escape_decode(b"\\\\".join(part.replace(b"\\s", b" ") for part in escaped.split(b"\\\\")))[0]
        try:
            replica = Replica(os.path.join(store, path))
        except (OSError, *MALFORMED) as error:
            warn(f"node {node} is left out: {error}")
            continue
        if replica.meta.get("view_store") == conf["uuid"].encode() and replica.meta.get("node") == node:
            present[node] = replica
    if not present:
        raise Refusal("too few nodes: none can be read")
    newest = max(present.values(), key=lambda replica: replica.meta["view_epoch"] & MASK)
    view = {row.node: row for row in newest.db.execute("select * from view_node")}
    usable = {
        node: replica
        for node, replica in present.items()
        if node in view and view[node].in_sync and replica.meta["generation"] >= view[node].generation
    }
    if any(replica.has_logs() or replica.db.execute("select id from intent").fetchone() for replica in usable.values()):
        raise Refusal("the store was not unmounted cleanly; mount and unmount it once")
    nodes, copies = newest.meta["view_nodes"], newest.meta["view_replicas"]
    base = {node for node, row in view.items() if row.base}
    if 2 * sum(node <= nodes for node in present) <= nodes or len(base - usable.keys()) >= min(copies, len(base)):
        raise Refusal(f"too few nodes: {len(usable)} of {nodes} are usable; restore the directories of the others")
    return usable, base, copies


def mix(x):
    x = (x + 0x9E3779B97F4A7C15) & MASK
    x = (x ^ x >> 30) * 0xBF58476D1CE4E5B9 & MASK
    x = (x ^ x >> 27) * 0x94D049BB133111EB & MASK
    return x ^ x >> 31


def decode_record(key, row):
    """Adds `type` and `order` to the row and decompresses its tail. Returns None if the row is corrupt."""
    with contextlib.suppress(*MALFORMED):
        row.type, row.xattrs, row.spans = row.kind & 255, row.xattrs or b"", row.spans or b""
        row.data = decompress(row.data) if row.kind >> 40 & 1 else row.data or b""
        head = (
            struct.pack(">B8sIIII", row.type, u64(row.number), row.kind >> 8 & 0xFFFFFFFF, row.mode, row.uid, row.gid)
            + u64(row.rdev, row.size, row.atime_ns, row.mtime_ns, row.ctime_ns, row.btime_ns, row.digest)
            + struct.pack(">I", len(row.xattrs))
            + row.xattrs
            + u64(row.object_placement, row.object_unique, row.tail_offset)
            + struct.pack(">I", len(row.spans) // 16)
            + row.spans
        )
        fields = key + b"\0" + u64(row.timestamp, row.seq, row.birth) + head
        if (
            xxh3(fields + row.data) == row.checksum & MASK
            and xxh3(u64(row.checksum) + fields) == row.head_checksum & MASK
        ):
            row.order = (row.timestamp & MASK, row.type == TOMBSTONE, row.type, row.digest & MASK, head + row.data)
            return row
    return None


def choose_version(rows, n_absent, copies, settled):
    """Returns the current version among the intact rows of a key, or None. `n_absent` usable replicas have no row for
    the key."""

    def has_survived_deletion(row):
        born = (row.birth if row.birth & MASK > 1 else row.seq) & MASK
        n_recreated = sum(other.order < row.order and other.birth & MASK > born for other in rows)
        return row.seq & MASK <= settled and 2 * (n_absent + n_recreated) > copies

    return max((row for row in rows if not has_survived_deletion(row)), key=lambda row: row.order, default=None)


def read_records(usable, base, copies):
    """Returns the current record of each key as records[dir][name]. It is None if the key has only corrupt rows."""
    found = collections.defaultdict(
        list
    )  # Maps a key and its number of usable replicas to their rows, with None for a corrupt one.
    for node, replica in usable.items():
        for row in replica.db.execute("select * from record where dir not like '/%' or dir = '/link'"):
            key = row.dir + b"/" + row.name if row.dir else row.name
            key_hash = xxh3(key) or 1
            replicas = usable.keys() & sorted(base, key=lambda other: mix(key_hash ^ mix(other)))[-copies:]
            if node in replicas:
                found[row.dir, row.name, len(replicas)].append(decode_record(key, row))
    settled = max(replica.meta["settled"] & MASK for replica in usable.values())
    records = collections.defaultdict(dict)
    for (directory, name, n_replicas), rows in found.items():
        n_absent = n_replicas - len(rows)
        record = choose_version(list(filter(None, rows)), n_absent, copies, settled)
        if record or 2 * n_absent <= copies:
            records[directory][name] = record
    return records


def parse_xattrs(data):
    xattrs = {}
    while data:
        start = data[0] + 5
        end = start + struct.unpack(">I", data[start - 4 : start])[0]
        xattrs[data[1 : start - 4]], data = data[start:end], data[end:]
    return xattrs


def write_content(file, record, usable):
    spans = list(struct.iter_unpack(">QQ", record.spans))
    stored_object = struct.unpack(">qq", u64(record.object_placement ^ BIT63, record.object_unique ^ BIT63))
    chunks = collections.defaultdict(lambda: collections.defaultdict(list))  # chunks[idx][version] lists the copies.
    for replica in usable.values():
        for row in replica.db.execute(
            "select * from chunk where object_placement = ? and object_unique = ?", stored_object
        ):
            version = (row.version ^ BIT63) & MASK
            if row.idx * CHUNK < record.tail_offset and any(first <= version <= last for first, last in spans):
                chunks[row.idx][version].append((replica, row))
    found = 0
    for index, versions in sorted(chunks.items()):
        patches = []
        for version in sorted(versions, reverse=True):
            for replica, row in versions[version]:
                if (data := replica.read_chunk(row)) is not None:
                    break
            else:
                raise ValueError(f"chunk {index} has no intact copy")
            if row.patch_offset is not None:
                patches.append((row.patch_offset, data))
                continue
            chunk = bytearray(data)
            for offset, patch in reversed(patches):
                chunk[offset : offset + len(patch)] = patch
            file.seek(index * CHUNK)
            file.write(chunk[: min(len(data), record.tail_offset - index * CHUNK)])
            found += 1
            break
    if record.rdev == 0 and found * CHUNK < record.tail_offset:
        raise ValueError("a chunk is missing")
    file.seek(record.tail_offset)
    file.write(record.data)
    file.truncate(record.size)


def create(path, record, usable):
    """Creates one file. Every call here fails if the path exists, so no symbolic link is followed."""
    if record.type == DIRECTORY:
        os.mkdir(path, 0o700)
    elif record.type == SYMLINK:
        os.symlink(record.data, path)
    elif record.type == SPECIAL:
        os.mknod(path, stat.S_IFMT(record.mode) | 0o600, record.rdev)
    elif record.type == FILE:
        with open(path, "xb") as file:
            try:
                write_content(file, record, usable)
            except BaseException:
                os.unlink(path)
                raise
    else:
        raise ValueError(f"its record has the unexpected type {record.type}")


def set_attributes(path, record):
    if os.geteuid() == 0:  # This comes first, because it clears the set-ID bits and the capabilities.
        os.chown(path, record.uid, record.gid, follow_symlinks=False)
    # An ACL can remove the permission to set the other attributes, so those in the namespace "user" precede it.
    for name, value in reversed(parse_xattrs(record.xattrs).items()):
        if not name.startswith(b"!"):
            os.setxattr(path, name, value, follow_symlinks=False)
    if record.type != SYMLINK:
        os.chmod(path, stat.S_IMODE(record.mode))
    os.utime(path, ns=(record.atime_ns, record.mtime_ns), follow_symlinks=False)


def extract(records, usable, destination):
    """Walks the tree, and returns the paths that failed."""
    failed, first_names, visited, now_ms = [], {}, set(), time.time() * 1000

    @contextlib.contextmanager
    def reporting(path):
        try:
            yield
        except (OSError, *MALFORMED) as error:
            warn(f"cannot extract {os.fsdecode(path)!r}: {error}")
            failed.append(path)

    os.mkdir(destination, 0o700)
    directories = [(destination, b"", records[b""].pop(b"", False))]
    for parent, number, _ in directories:  # The list grows during the walk.
        for name, record in sorted(records[number].items()):
            path, link = parent + b"/" + name, None
            with reporting(path):
                if record and record.type == TOMBSTONE:
                    continue
                if name in (b"", b".", b"..") or b"/" in name or b"\0" in name:
                    raise ValueError("the name is invalid")
                if record and record.type == HARD_LINK:
                    link = record.data
                    record = records[b"/link"].get(link.removeprefix(b"/link/"))
                if not record or record.object_placement == record.object_unique == -1:
                    raise ValueError("its record has no intact copy")
                if int(parse_xattrs(record.xattrs).get(b"!expiry", now_ms + 1)) <= now_ms:
                    continue
                if link in first_names:
                    os.link(first_names[link], path, follow_symlinks=False)
                    continue
                if record.type == DIRECTORY and record.number in visited:
                    raise ValueError("the directory has a second name")
                create(path, record, usable)
                if link:
                    first_names[link] = path
                if record.type == DIRECTORY:
                    visited.add(record.number)
                    directories.append((path, b"%d" % (record.number & MASK), record))
                else:
                    set_attributes(path, record)
    # Directories get their attributes last, because new entries would change their times and inherit their ACLs.
    for path, _, record in reversed(directories):
        with reporting(path):
            if record is None:
                raise ValueError("its record has no intact copy")
            if record:
                set_attributes(path, record)
    return failed


def main(store, destination):
    store, destination = os.path.realpath(store), os.path.abspath(destination)
    with contextlib.suppress(FileNotFoundError):
        try:  # The lock is held until the process exits, so that no daemon starts in the meantime.
            fcntl.flock(os.open(store + b"/lock", os.O_RDONLY), fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Refusal("the store is mounted; unmount it first") from None
    usable, base, copies = open_nodes(store)
    for directory in [store] + [os.path.dirname(replica.path) for replica in usable.values()]:
        if os.path.realpath(destination).startswith(os.path.realpath(directory) + b"/"):
            raise Refusal("the destination is inside the store; choose another one")
    os.umask(0o077)
    return 1 if extract(read_records(usable, base, copies), usable, destination) else 0


if __name__ == "__main__":
    try:
        if len(sys.argv) != 3:
            raise Refusal("usage: extract.py STORE DESTINATION")
        sys.exit(main(*map(os.fsencode, sys.argv[1:])))
    except (Refusal, OSError) as refusal:
        warn(refusal)
    except (KeyError, configparser.Error, *MALFORMED) as malformed:
        warn(f"the store is malformed: {malformed!r}")
    sys.exit(2)

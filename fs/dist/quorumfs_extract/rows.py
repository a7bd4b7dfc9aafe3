"""Verifies and places the rows of a replica, and assembles chunks from them, as fs/doc/format.md specifies."""

import contextlib
import sqlite3
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import SimpleNamespace as Row

import zstandard
from xxhash import xxh3_64_intdigest as xxh3

APPLICATION_ID = 0x51465372
CHUNK, PAGE, MASK, BIT63 = 65536, 4096, (1 << 64) - 1, 1 << 63
TOMBSTONE, FILE, DIRECTORY, SYMLINK, SPECIAL, HARD_LINK = range(6)
WAL_EMPTIED = b"this write-ahead log is emptied\0"
# These are the exceptions that malformed bytes or columns can cause.
MALFORMED = (ValueError, TypeError, OverflowError, struct.error, zstandard.ZstdError, sqlite3.DatabaseError)

# Maps each version of a chunk to its copies. A copy is a row, with the function that reads its bytes.
Versions = Mapping[int, Sequence[tuple[Callable[[Row], bytes | None], Row]]]


def u64(*numbers: int) -> bytes:
    return b"".join(struct.pack(">Q", number & MASK) for number in numbers)


def decompress(frame: bytes) -> bytes:
    if not 0 <= zstandard.frame_content_size(frame) <= CHUNK:
        raise ValueError("a compressed value has an invalid size")
    return zstandard.ZstdDecompressor().decompress(frame)


def is_sealed(page: bytes, number: int) -> bool:
    return page[-12:] == struct.pack(">IQ", number, xxh3(page[:-8]))


def mix(x: int) -> int:
    x = (x + 0x9E3779B97F4A7C15) & MASK
    x = (x ^ x >> 30) * 0xBF58476D1CE4E5B9 & MASK
    x = (x ^ x >> 27) * 0x94D049BB133111EB & MASK
    return x ^ x >> 31


def place(placement: int, base: Iterable[int], copies: int) -> list[int]:
    """Returns the nodes that store the key or the object with this hash."""
    return sorted(base, key=lambda node: mix(placement & MASK ^ mix(node)))[-copies:]


def key_of(row: Row) -> bytes:
    return bytes(row.dir + b"/" + row.name if row.dir else row.name)


def unpack_record(row: Row) -> bytes:
    """Adds `type` and `order` to the row, decompresses its tail, and returns its head."""
    row.type, row.xattrs, row.spans = row.kind & 255, row.xattrs or b"", row.spans or b""
    row.data = decompress(row.data) if row.kind >> 40 & 1 else row.data or b""
    head: bytes = (
        struct.pack(">B8sIIII", row.type, u64(row.number), row.kind >> 8 & 0xFFFFFFFF, row.mode, row.uid, row.gid)
        + u64(row.rdev, row.size, row.atime_ns, row.mtime_ns, row.ctime_ns, row.btime_ns, row.digest)
        + struct.pack(">I", len(row.xattrs))
        + row.xattrs
        + u64(row.object_placement, row.object_unique, row.tail_offset)
        + struct.pack(">I", len(row.spans) // 16)
        + row.spans
    )
    row.order = (row.timestamp & MASK, row.type == TOMBSTONE, row.type, row.digest & MASK, head + row.data)
    return head


def decode_record(key: bytes, row: Row) -> Row | None:
    """Unpacks the row. Returns None if it is corrupt."""
    with contextlib.suppress(*MALFORMED):
        fields = key + b"\0" + u64(row.timestamp, row.seq, row.birth) + unpack_record(row)
        if (
            xxh3(fields + row.data) == row.checksum & MASK
            and xxh3(u64(row.checksum) + fields) == row.head_checksum & MASK
        ):
            return row
    return None


def chunk_fields(row: Row) -> bytes:
    fields = u64(row.object_placement ^ BIT63, row.object_unique ^ BIT63, row.idx, row.version ^ BIT63, row.seq)
    return fields + (b"" if row.patch_offset is None else u64(row.patch_offset))


def has_intact_head(row: Row) -> bool:
    """Returns True if the columns of a chunk row other than its data match their checksum."""
    with contextlib.suppress(*MALFORMED):
        return bool(xxh3(chunk_fields(row) + u64(row.checksum)) == row.head_checksum & MASK)
    return False


def read_chunk(path: bytes, row: Row, stored: bytes | None = None) -> bytes | None:
    """Returns the plain bytes of a chunk row, or None if this copy is corrupt. `stored` takes the place of the bytes
    at the row's location in the chunk file `path`."""
    with contextlib.suppress(OSError, *MALFORMED):
        data = location = row.data
        if isinstance(location, int):
            if stored is None:
                with open(path, "rb") as file:
                    file.seek(CHUNK * (location >> 17 & 0x7FFFFFFF) + PAGE * max((location >> 48 & 31) - 1, 0))
                    stored = file.read(location & 0x1FFFF)
            data = decompress(stored) if location >> 56 & 1 else stored
        if xxh3(chunk_fields(row) + data) == row.checksum & MASK and has_intact_head(row):
            return bytes(data)
    return None


def version_of(row: Row) -> int:
    return int((row.version ^ BIT63) & MASK)


def belongs_to(row: Row, record: Row) -> bool:
    """Returns True if a chunk row of the record's object is part of this version of the value."""
    spans = struct.iter_unpack(">QQ", record.spans)
    return row.idx * CHUNK < record.tail_offset and any(first <= version_of(row) <= last for first, last in spans)


def assemble(chunks: Mapping[int, Versions], record: Row) -> Iterator[tuple[int, bytes]]:
    """Yields the index and the bytes of each of the record's chunks that has a whole row."""
    for index, versions in sorted(chunks.items()):
        patches = []
        for version in sorted(versions, reverse=True):
            for read, row in versions[version]:
                if (data := read(row)) is not None:
                    break
            else:
                raise ValueError(f"chunk {index} has no intact copy")
            if row.patch_offset is not None:
                patches.append((row.patch_offset, data))
                continue
            chunk = bytearray(data)
            for offset, patch in reversed(patches):
                chunk[offset : offset + len(patch)] = patch
            yield index, bytes(chunk[: min(len(data), record.tail_offset - index * CHUNK)])
            break

"""Reads a redo log, whose salt may be unknown because the database was copied at another time."""

import dataclasses
import struct
from collections.abc import Collection, Iterator
from types import SimpleNamespace as Row

from xxhash import xxh3_64_intdigest as xxh3

from .rows import BIT63, MASK, chunk_fields, u64, unpack_record

HEAD, ITEM = struct.Struct(">IQ"), struct.Struct(">14q10I")
COPY, INTENT, CHUNK_ROW = 253, 254, 255
WIDE = """timestamp seq rdev size atime_ns mtime_ns ctime_ns btime_ns object_placement object_unique tail_offset digest
    number birth""".split()


@dataclasses.dataclass
class Entry:
    """One transaction. Its rows have the form of those in the database, and its records are unpacked."""

    salt: int | None
    records: list[Row] = dataclasses.field(default_factory=list)
    chunks: list[Row] = dataclasses.field(default_factory=list)
    copies: dict[int, bytes] = dataclasses.field(default_factory=dict)  # Bytes of the chunk file, by location.


def payloads(log: bytes, salts: Collection[int]) -> Iterator[tuple[int | None, bytes]]:
    """Yields the salt and the payload of each valid entry. If none of `salts` fits, the salt is None, and the first
    entry is left out, because nothing verifies it."""
    at, previous, salt = 0, 0, None
    while at + HEAD.size <= len(log):
        length, checksum = HEAD.unpack_from(log, at)
        size = HEAD.size + length
        payload = log[at + HEAD.size : at + size]
        if at == 0:
            salt = next((seed for seed in salts if xxh3(payload, seed & MASK ^ size) == checksum), None)
        elif xxh3(payload, previous ^ size) != checksum:
            return
        if at > 0 or salt is not None:
            yield salt, payload
        at, previous = at + size, checksum


def chunk_row(wide: list[int]) -> Row:
    row = Row(version=wide[0] ^ BIT63, seq=wide[1], idx=wide[3], patch_offset=wide[4] if wide[2] else None)
    row.checksum, row.data = wide[5], wide[10]
    row.object_placement, row.object_unique = wide[8] ^ BIT63, wide[9] ^ BIT63
    row.head_checksum = xxh3(chunk_fields(row) + u64(row.checksum))
    return row


def entries(log: bytes, salts: Collection[int]) -> Iterator[Entry]:
    """Yields the valid entries. The records of an intent count as ordinary ones."""
    last_tail = b""
    for salt, payload in payloads(log, salts):
        entry, at = Entry(salt), 0
        while at < len(payload):
            *wide, kind, mode, uid, gid, nlink, n_key, n_tail, n_xattrs, n_spans, n_omitted = ITEM.unpack_from(
                payload, at
            )
            at += ITEM.size
            if kind == COPY:
                entry.copies[wide[0]] = payload[at : at + (wide[0] & 0x1FFFF)]
                at += wide[0] & 0x1FFFF
            elif kind == CHUNK_ROW:
                entry.chunks.append(chunk_row(wide))
            elif kind != INTENT:
                key, tail, xattrs, spans = struct.unpack_from(f"{n_key}s{n_tail}s{n_xattrs}s{n_spans}s", payload, at)
                at += n_key + n_tail + n_xattrs + n_spans
                if n_omitted not in (0, len(last_tail)):  # The tail begins in the entry that was left out.
                    last_tail = b""
                    continue
                last_tail = last_tail[:n_omitted] + tail
                row = Row(**dict(zip(WIDE, wide)), kind=kind & 255 | nlink << 8, mode=mode, uid=uid, gid=gid)
                row.dir, _, row.name = key.rpartition(b"/")
                row.data, row.xattrs, row.spans = last_tail, xattrs, spans
                unpack_record(row)
                entry.records.append(row)
        yield entry

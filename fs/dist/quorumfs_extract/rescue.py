"""Derives one tree of files from nodes that were copied at different times.

Each key gets the newest version that any node has. Its chunks may be older or newer than that record, so a value is
read only if the copy proves that they are the right ones. fs/doc/format.md gives the rules.
"""

import bisect
import collections
import operator
import os
import stat
import time
from collections.abc import Callable, Iterator
from types import SimpleNamespace as Row

from . import rows
from .rows import BIT63, CHUNK, DIRECTORY, MASK, TOMBSTONE
from .torn_node import TornNode

Records = dict[bytes, dict[bytes, Row | None]]  # As records[dir][name]. None stands for a key with only corrupt rows.


def object_of(record: Row) -> tuple[int, int]:
    return record.object_placement & MASK, record.object_unique & MASK


def last_write(record: Row) -> int:
    return int.from_bytes(record.spans[-8:], "big")


def age(record: Row) -> tuple[int, int]:
    return record.birth & MASK, record.seq & MASK


def number_of(directory: Row) -> bytes:
    return b"%d" % (directory.number & MASK)


def newest(versions: list[Row]) -> Row | None:
    """A key can be created again with a lower timestamp once its tombstone is purged, so the later birth prevails."""
    best = None
    for version in sorted(versions, key=operator.attrgetter("order"), reverse=True):
        if best is None or version.birth & MASK > (best.birth if best.birth & MASK > 1 else best.seq) & MASK:
            best = version
    return best


def new_directory(number: int) -> Row:
    now = time.time_ns()
    mode, uid, gid = stat.S_IFDIR | 0o700, os.geteuid(), os.getegid()
    fields = dict(object_placement=0, object_unique=0, xattrs=b"", atime_ns=now, mtime_ns=now)
    return Row(type=DIRECTORY, number=number, mode=mode, uid=uid, gid=gid, **fields)


def add_entry(entries: dict[bytes, Row | None], name: bytes, record: Row) -> bytes:
    """Adds the record under this name, or under a longer one if that is taken, and returns the name."""
    while name in entries and getattr(entries[name], "type", None) != TOMBSTONE:
        name += b"+"
    entries[name] = record
    return name


def subdirectories(records: Records, number: bytes) -> Iterator[tuple[bytes, Row]]:
    for name, record in records.get(number, {}).items():
        if name and record and record.type == DIRECTORY:
            yield name, record


def name_each_directory_once(records: Records) -> list[bytes]:
    """Leaves each directory its latest name, and puts those that the root does not reach into lost+found. Returns the
    paths of these."""
    places: dict[bytes, tuple[bytes, bytes, Row]] = {}
    named = [(parent, name, record) for parent in records for name, record in subdirectories(records, parent)]
    for parent, name, record in sorted(named, key=lambda place: age(place[2]), reverse=True):
        if places.setdefault(number_of(record), (parent, name, record))[2] is not record:
            del records[parent][name]

    tops, settled = [], {b""}
    for number in [number for number in records if number.isdigit()]:
        if all(record and record.type == TOMBSTONE for record in records[number].values()):
            continue
        path = set()
        while number not in settled and number not in path and number in places:
            path.add(number)
            number = places[number][0]
        if number not in settled:  # It has no name, or moves at different times have made it its own ancestor.
            tops.append(number)
        settled |= path | {number}
    if not tops:
        return []

    moved = {number: new_directory(int(number)) for number in tops}
    for number in places.keys() & moved.keys():
        parent, name, moved[number] = places[number]
        del records[parent][name]
    home, name = records[b""].get(b"lost+found"), b"lost+found"
    if not home or home.type != DIRECTORY or b"!expiry" in home.xattrs:
        home = new_directory(MASK)
        name = add_entry(records[b""], name, home)
    return [name + b"/" + add_entry(records[number_of(home)], number, record) for number, record in moved.items()]


class Rescue:
    """The files of `nodes`, which maps the numbers of the nodes to them."""

    def __init__(self, nodes: dict[int, TornNode]) -> None:
        self.nodes = nodes
        # A node that is not in sync may have writes that were rejected. Its chunks are harmless without their records.
        views = [(node.view_epoch, node.view) for node in nodes.values() if node.view]
        self.in_sync = max(views, key=operator.itemgetter(0))[1] if views else frozenset(nodes)
        self.first_writes: dict[tuple[int, int], int] = {}  # The lowest last write of any record of each object.

    def has_older_node(self) -> bool:
        """Returns True if a node lacks writes that another one knows to be durable, which no crash can cause."""
        metas = [node.meta for number, node in self.nodes.items() if number in self.in_sync & node.view]
        return any(meta["mark"] & MASK < other["settled"] & MASK for meta in metas for other in metas)

    def read_records(self) -> Records:
        versions: dict[tuple[bytes, bytes], dict[object, Row]] = collections.defaultdict(dict)
        for number, node in self.nodes.items():
            for row in node.records():
                if row.order and row.spans:
                    first = self.first_writes.get(object_of(row), MASK)
                    self.first_writes[object_of(row)] = min(first, last_write(row))
                if number in self.in_sync and (not row.dir.startswith(b"/") or row.dir == b"/link"):
                    known = versions[row.dir, row.name]
                    if row.order:
                        known.setdefault((row.order, row.birth), row)
        records: Records = collections.defaultdict(dict)
        for (directory, name), known in versions.items():
            records[directory][name] = newest(list(known.values()))
        return records

    def confirmed_chunks(self, record: Row, indexes: set[int]) -> set[int]:
        """Returns those of `indexes` for which some node had all the rows of this version in one of its states.

        Without that, a write to a chunk could be missing while a later write to another chunk is present. The row may
        have reached the node after the copy, or may have been collected before it, while a snapshot kept an older one.
        """
        last, confirmed = last_write(record), set[int]()
        of_node = {number: node.chunks.get(object_of(record), []) for number, node in self.nodes.items()}
        last_seqs = [row.seq & MASK for found in of_node.values() for row in found if rows.version_of(row) == last]
        # The rows of an upload have the version 0, and the write that completes it has none.
        is_upload = not last_seqs and record.spans[:-8] == bytes(8) and self.first_writes[object_of(record)] == last
        needed_seq = min(record.seq & MASK, max(last_seqs, default=MASK) + 1)
        for number, node in self.nodes.items():
            placed = [row for row in of_node[number] if row.since is not None]
            begin = min((row.since for row in placed if is_upload or rows.version_of(row) == last), default=None)
            if begin is None:
                continue
            at = bisect.bisect_left(node.states, needed_seq, lo=begin, key=lambda state: state.seq)
            while at < len(node.states) and number not in node.states[at].in_sync:
                at += 1
            if at < len(node.states):
                state = node.states[at]
                if number in rows.place(record.object_placement, state.base, state.copies):
                    later = (row for row in placed if row.since <= at and rows.version_of(row) > last)
                    confirmed |= indexes - {row.idx for row in later if row.patch_offset is None}
        return confirmed

    def read_chunks(self, record: Row) -> Iterator[tuple[int, bytes]]:
        """Yields the index and the bytes of each chunk of a file. Raises ValueError unless they are its content."""
        chunks: dict[int, dict[int, list[tuple[Callable[[Row], bytes | None], Row]]]] = {}
        for node in self.nodes.values():
            for row in node.chunks.get(object_of(record), []):
                if rows.belongs_to(row, record):
                    chunks.setdefault(row.idx, {}).setdefault(rows.version_of(row), []).append((node.read_chunk, row))
        # A whole chunk from the file's last write needs no proof.
        doubtful = {
            index
            for index, versions in chunks.items()
            if not any(row.patch_offset is None for _, row in versions.get(last_write(record), []))
        }
        if doubtful and (doubtful := doubtful - self.confirmed_chunks(record, doubtful)):
            raise ValueError(f"it is lost, because the copy may lack a write to chunk {min(doubtful)}")
        n_chunks, n_bytes = 0, len(record.data)
        for index, data in rows.assemble(chunks, record):
            n_chunks, n_bytes = n_chunks + 1, n_bytes + len(data)
            yield index, data
        # A count of holes that may be too low is still exact if the chunks account for all the other bytes.
        is_uncounted_but_complete = record.rdev & BIT63 and n_chunks * CHUNK >= record.tail_offset
        if record.tail_offset and record.size - n_bytes != record.rdev & (BIT63 - 1) and not is_uncounted_but_complete:
            raise ValueError("it is lost, because a chunk is missing")

"""Collects the rows of a node whose database, WAL, redo log and chunk file were copied at different times.

Every row has its own checksum, so the rows are taken from all leaf pages and log entries, whether or not these fit
together. As far as the files do continue each other, they also give a series of states that the node went through. Only
such a state can show that a row did *not* exist.
"""

import collections
import contextlib
import dataclasses
import os
import struct
from collections.abc import Iterator
from types import SimpleNamespace as Row
from typing import Any

from xxhash import xxh3_64_intdigest as xxh3

from . import pages, redo, rows
from .rows import BIT63, MASK, PAGE

SCHEMA = 19  # Earlier schemas do not number their commits.
META_PAGE, VIEW_PAGE, LOCK_BYTE_PAGE = 15, 16, (1 << 30) // PAGE + 1
RECORD = """dir name timestamp seq birth kind number mode uid gid rdev size atime_ns mtime_ns ctime_ns btime_ns digest
    object_placement object_unique tail_offset checksum head_checksum xattrs spans data""".split()
INTENT = ["id", "pos", "total", *RECORD]
CHUNK = "object_placement object_unique idx version seq patch_offset checksum head_checksum data".split()
TABLES = {len(names): names for names in (RECORD, INTENT, CHUNK)}
BAD_PAGE = (IndexError, *rows.MALFORMED)


@dataclasses.dataclass(frozen=True)
class State:
    """The node after a transaction. If it was in sync, it had received all its writes up to `seq`."""

    seq: int
    copies: int
    base: frozenset[int]
    in_sync: frozenset[int]


def read_file(path: bytes) -> bytes:
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
        return file.read()
    return b""


def parse_meta(page: bytes) -> dict[str, Any]:
    with contextlib.suppress(*BAD_PAGE):
        if page[0] == pages.INDEX_LEAF:
            return {name.decode(): value for name, value in (pages.columns(cell[1]) for cell in pages.cells(page))}
    return {}


class TornNode:
    """The constructor reads the node's metadata, and `records` its rows."""

    def __init__(self, directory: bytes) -> None:
        self.path = os.path.abspath(directory + b"/replica.db")
        self.fd = os.open(self.path, os.O_RDONLY)
        self.logged: pages.Pages = {}  # The pages of the WAL that replace those of the database.
        self.first_meta = parse_meta(self.page(META_PAGE))
        self.commits = self.read_wal()
        self.meta, self.view_epoch = self.first_meta, self.first_meta.get("view_epoch", 0) & MASK
        for meta, changed, _ in self.commits:
            self.meta = meta
            self.logged.update(changed)
            if VIEW_PAGE in changed:  # A later epoch may belong to a view in a transaction that the copy lacks.
                self.view_epoch = self.meta.get("view_epoch", 0) & MASK
        self.view = self.state().in_sync
        self.is_known = self.page(1)[60:64] + self.page(1)[68:72] == struct.pack(">II", SCHEMA, rows.APPLICATION_ID)
        self.states: list[State] = []
        # Lists the chunk rows of each object. A row's `since` is the index of the first state with it, or None.
        self.chunks: dict[tuple[int, int], list[Row]] = collections.defaultdict(list)
        self.copies: dict[int, list[bytes]] = collections.defaultdict(list)
        self.seen: set[int] = set()
        self.seq = 0  # The highest sequence number of the intact rows since this was last reset.

    def page(self, number: int) -> bytes:
        """Returns no bytes if the page is missing, unreadable or corrupt."""
        if number in self.logged:
            return self.logged[number]
        with contextlib.suppress(OSError):
            if rows.is_sealed(page := os.pread(self.fd, PAGE, (number - 1) * PAGE), number):
                return page
        return b""

    def read_wal(self) -> list[tuple[dict[str, Any], pages.Pages, bool]]:
        """Returns the transactions that the database may lack, in order, with their metadata. Older ones are left out,
        because they could bring back files that were deleted long ago."""
        covered, last, mark = (self.first_meta.get(n, 0) for n in ("count_covered_commits", "count_commits", "mark"))
        commits = {}
        for changed, is_whole in pages.transactions(read_file(self.path + b"-wal")):
            meta = parse_meta(changed.get(META_PAGE, b""))
            number = meta.get("count_commits", 0)
            if number > covered and (number <= last or meta["mark"] >= mark):
                commits[number] = meta, changed, is_whole
        # The database may have been copied during their checkpoint, so the commits that lead up to its last one count.
        while last in commits:
            last -= 1
        return [commits[number] for number in sorted(commits) if number > last]

    def state(self) -> State:
        """Returns the state that the metadata in the current pages describes."""
        meta, view = parse_meta(self.page(META_PAGE)), self.page(VIEW_PAGE)
        nodes = {cell[0]: pages.columns(cell[1]) for cell in pages.cells(view)} if view else {}
        in_sync, base = (frozenset(node for node in nodes if nodes[node][column]) for column in (1, 2))
        return State(meta.get("mark", 0) & MASK, meta.get("view_replicas", 0), base, in_sync)

    def read_chunk(self, row: Row) -> bytes | None:
        for stored in (None, *self.copies.get(row.data, ())):
            if (data := rows.read_chunk(self.path + b"-data", row, stored)) is not None:
                return data
        return None

    def add_chunk(self, row: Row, since: int | None) -> None:
        row.since = since
        self.chunks[(row.object_placement ^ BIT63) & MASK, (row.object_unique ^ BIT63) & MASK].append(row)

    def read_leaf(self, page: bytes, since: int | None) -> Iterator[Row]:
        """Collects the new chunk rows of a page, and yields its new records. A corrupt record has no `order`."""
        for _, local, size, overflow in pages.cells(page) if page[:1] == bytes([pages.TABLE_LEAF]) else ():
            if (fingerprint := xxh3(local)) in self.seen:
                continue
            values = pages.columns(pages.whole_payload(local, size, overflow, self.page))
            if (names := TABLES.get(len(values))) is None:
                continue
            row = Row(**dict(zip(names, values)))
            if names is CHUNK:
                self.add_chunk(row, since)  # Even a corrupt row shows that the older ones are outdated.
                is_intact = isinstance(row.data, int) or self.read_chunk(row) is not None
            else:
                if not (is_intact := rows.decode_record(rows.key_of(row), row) is not None):
                    row.order = None
                yield row
            if is_intact:
                self.seen.add(fingerprint)
                self.seq = max(self.seq, row.seq & MASK)

    def is_newer(self, page: bytes) -> bool:
        """Returns True if the page has a row that was written after the database's first pages were copied."""
        for _, local, _, _ in pages.cells(page) if page[:1] == bytes([pages.TABLE_LEAF]) else ():
            values = pages.columns(local)
            names = TABLES.get(len(values))
            if names and values[names.index("seq")] & MASK > self.first_meta.get("mark", MASK) & MASK:
                return True
        return False

    def read_database(self, since: int | None, missing: set[int]) -> Iterator[Row]:
        """Yields the records, and adds the pages that are in use but unreadable to `missing`."""
        n_pages, n_stored = int.from_bytes(self.page(1)[28:32], "big"), os.fstat(self.fd).st_size // PAGE
        pointers = b""
        for number in range(2, max(n_pages, n_stored) + 1):
            page, (map_page, offset) = self.page(number), pages.pointer_of(number, LOCK_BYTE_PAGE)
            if number == map_page:
                pointers = page
            elif number == LOCK_BYTE_PAGE:
                continue
            elif number > n_pages > 0 or pointers[offset : offset + 1] == bytes([pages.POINTER_FREE]):
                if self.is_newer(page):  # Other free pages have rows that were deleted at any time.
                    yield from self.read_leaf(page, since)
            elif page:
                yield from self.read_leaf(page, since)
            else:
                missing.add(number)

    def records(self) -> Iterator[Row]:
        """Yields every version of a record that the files contain. Fills `states` and `chunks` meanwhile."""
        self.logged, missing, last = {}, set[int](), self.first_meta.get("count_commits", 0)
        salt, is_continuous = self.first_meta.get("redo_salt"), bool(self.first_meta)
        salts = [salt, *(meta.get("redo_salt") for meta, _, _ in self.commits)]

        def add_state(state: State) -> None:
            seq = max(state.seq, self.seq, *(earlier.seq for earlier in self.states[-1:]))
            self.states.append(dataclasses.replace(state, seq=seq, in_sync=frozenset() if missing else state.in_sync))

        yield from self.read_database(0, missing)
        self.seq = 0  # The database's later pages can be newer than the others, whereas the logs are in order.
        add_state(self.state())
        for meta, changed, is_whole in self.commits:
            if meta["count_commits"] > last:
                is_continuous = is_continuous and is_whole and meta["count_commits"] == last + 1
                last = meta["count_commits"]
            self.logged.update(changed)
            for page in changed.values():
                yield from self.read_leaf(page, len(self.states) if is_continuous else None)
            if is_continuous:
                missing -= changed.keys()
            if is_continuous and meta["count_commits"] == last:
                salt = meta.get("redo_salt")
                add_state(self.state())

        # The mirror repeats the log, unless it was copied at another time. Only the longer one adds states.
        known_salts = [seed for seed in salts if seed is not None]
        logs = [list(redo.entries(read_file(self.path + name), known_salts)) for name in (b"-redo", b"-mirror")]
        current = max(logs, key=lambda log: len(log) if log and log[0].salt == salt else 0)
        for log in logs:
            for entry in log:
                follows = log is current and salt is not None and entry.salt == salt
                for row in entry.chunks:
                    self.add_chunk(row, len(self.states) if follows else None)
                for location, stored in entry.copies.items():
                    self.copies[location].append(stored)
                yield from entry.records
                if follows:
                    seq = max([self.states[-1].seq, *(row.seq & MASK for row in entry.records + entry.chunks)])
                    self.states.append(dataclasses.replace(self.states[-1], seq=seq))

"""Reads the pages of a database and of its WAL without SQLite, which needs files that fit each other.

The formats are those of https://sqlite.org/fileformat.html. User data fills only cells and overflow pages, so it cannot
be mistaken for a page of a B-tree.
"""

import struct
from collections.abc import Callable, Iterator
from typing import Any

from .rows import PAGE, WAL_EMPTIED

USABLE = PAGE - 16
INDEX_LEAF, TABLE_LEAF = 10, 13
POINTERS = USABLE // 5  # A page of the pointer map describes this many pages after it.
POINTER_FREE = 2
WAL_HEADER, FRAME_HEADER = 32, 24
INTEGER_BYTES = (0, 1, 2, 3, 4, 6, 8)

Pages = dict[int, bytes]


def varint(data: bytes, at: int) -> tuple[int, int]:
    """Returns the number at an offset, and the offset after it."""
    value = 0
    for at in range(at, at + 8):
        value = value << 7 | data[at] & 127
        if data[at] < 128:
            return value, at + 1
    return value << 8 | data[at + 1], at + 2


def cells(page: bytes) -> Iterator[tuple[int, bytes, int, int]]:
    """Yields the row ID, the local payload, the payload's size and the first overflow page of each cell of a leaf."""
    for at in struct.unpack_from(f">{int.from_bytes(page[3:5], 'big')}H", page, 8):
        size, at = varint(page, at)
        row_id, at = varint(page, at) if page[0] == TABLE_LEAF else (0, at)
        local, overflow = size, 0
        if size > USABLE - 35:
            least = (USABLE - 12) * 32 // 255 - 23
            local = least + (size - least) % (USABLE - 4)
            local = local if local <= USABLE - 35 else least
            overflow = int.from_bytes(page[at + local : at + local + 4], "big")
        yield row_id, page[at : at + local], size, overflow


def whole_payload(local: bytes, size: int, overflow: int, read_page: Callable[[int], bytes]) -> bytes:
    """Follows the overflow pages. The result is short or wrong if they are from another time than the cell."""
    parts, seen = [local], {0}
    while overflow not in seen and len(local) + (len(parts) - 1) * (USABLE - 4) < size:
        seen.add(overflow)
        page = read_page(overflow)
        parts.append(page[4:USABLE])
        overflow = int.from_bytes(page[:4], "big")
    return b"".join(parts)[:size]


def columns(payload: bytes) -> list[Any]:
    """Decodes a payload. Text becomes bytes."""
    end, at = varint(payload, 0)
    offset = end
    values: list[Any] = []
    while at < end:
        kind, at = varint(payload, at)
        length = (kind - 12) // 2 if kind >= 12 else INTEGER_BYTES[kind] if kind < 7 else 8 * (kind == 7)
        data = payload[offset : offset + length]
        offset += length
        if kind in (0, 8, 9):
            values.append(kind - 8 if kind else None)
        else:
            values.append(data if kind >= 12 else int.from_bytes(data, "big", signed=True))
    return values


def pointer_of(number: int, lock_byte_page: int) -> tuple[int, int]:
    """Returns the page of the pointer map that describes a page, and the offset in it, which is negative for itself."""
    first = (number - 2) // (POINTERS + 1) * (POINTERS + 1) + 2
    first += first == lock_byte_page
    return first, 5 * (number - first - 1)


def wal_checksum(data: bytes, previous: bytes, byte_order: str) -> bytes:
    first, second = struct.unpack(">II", previous)
    for even, odd in struct.iter_unpack(byte_order + "II", data):
        first = (first + even + second) & 0xFFFFFFFF
        second = (second + odd + first) & 0xFFFFFFFF
    return struct.pack(">II", first, second)


def transactions(wal: bytes) -> Iterator[tuple[Pages, bool]]:
    """Yields the pages of each committed transaction in a WAL, and whether its first frames are still there.

    A WAL that restarts is overwritten from its beginning. The transactions that remain at its end are included, because
    the database may have been copied before they were checkpointed.
    """
    if len(wal) < WAL_HEADER or wal.startswith(WAL_EMPTIED):
        return
    byte_order, previous, is_whole = ">" if wal[3] & 1 else "<", wal[WAL_HEADER - 8 : WAL_HEADER], True
    pages: Pages = {}
    for at in range(WAL_HEADER, len(wal) - FRAME_HEADER - PAGE + 1, FRAME_HEADER + PAGE):
        number, commit, checksum = struct.unpack_from(">II8x8s", wal, at)
        page = wal[at + FRAME_HEADER : at + FRAME_HEADER + PAGE]
        if number == 0 or wal_checksum(wal[at : at + 8] + page, previous, byte_order) != checksum:
            pages, is_whole = {}, False
        else:
            pages[number] = page
            if commit:
                yield pages, is_whole
                pages, is_whole = {}, True
        previous = checksum

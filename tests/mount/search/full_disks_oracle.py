"""The oracle of full_disks.py: whatever was acknowledged stays readable, and a refused change changes nothing (S61)."""

import os

from verdict import expect, require


class Model:
    def __init__(self, has_small_disks):
        self.files, self.snapshots = {}, {}
        self.has_small_disks, self.has_removed_snapshot, self.crashes = has_small_disks, False, 0
        self.filled_during_writes = set()  # The numbers of the disks that have filled while the store was in use.

    def write(self, name, offset, data):
        content = self.files[name]
        content.extend(bytes(max(0, offset - len(content))))
        content[offset : offset + len(data)] = data

    def take_snapshot(self, name):
        self.snapshots[name] = {file: bytes(content) for file, content in self.files.items()}

    def remove_snapshot(self, name):
        del self.snapshots[name]
        self.has_removed_snapshot = True

    # The exceptions of the next four methods are in troubleshooting.md, under "All disks are full", and in
    # replication/disk_space.c.

    def check_refused_removal(self, name):
        # A removal frees nothing while a named snapshot keeps the deleted files.
        is_kept = any(
            kept == name or self.files.get(kept) != content
            for files in self.snapshots.values()
            for kept, content in files.items()
        )
        # On a small full disk, `rm` can also fail after repeated crashes or after the removal of a snapshot.
        is_worn = self.has_small_disks and (self.crashes > 1 or self.has_removed_snapshot)
        require(is_kept or is_worn, "a file cannot be removed", name)

    def may_need_space(self):
        # After several disks have filled during writes, any restart can need free space.
        return len(self.filled_during_writes) > 1

    def may_need_space_after(self, ending, is_full, log):
        """`log` is that of the failed start alone."""
        # After any power failure, a node on a full disk can also fail with `cannot rewrite chunk data`.
        cannot_rewrite = ending == "power failure" and is_full and "cannot rewrite chunk data" in log
        return self.may_need_space() or cannot_rewrite

    def check_timeout(self, creates_snapshot):
        # A change can then also time out, and so can the creation of a snapshot on a single full disk.
        require(self.may_need_space() or creates_snapshot, "a change times out")

    def check(self, top):
        snapshots = {top / ".quorumfs/snapshots" / name: files for name, files in self.snapshots.items()}
        for directory, files in ({top: self.files} | snapshots).items():
            expect("the names that differ", set(os.listdir(directory)) ^ set(files), set())
            for name, content in files.items():
                found = (directory / name).read_bytes()
                details = f"{directory / name} has {len(found)} bytes, expected {len(content)}"
                require(found == content, "a file is wrong", details)

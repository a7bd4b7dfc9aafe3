"""Makes the disk of all nodes fail for a while during some activity, and then checks every synced file.

disk_errors.py has the activities and the oracle. A seed fixes the outage, but not the timing of the daemon.
"""

import errno

from disk_errors import OUTAGE, DiskTrial
from harness import search

READS, SYNCS, OTHERS = 1, 2, 4
# While only the device is away, writes still reach the page cache.
KINDS = {"all calls": READS | SYNCS | OTHERS, "the device": READS | SYNCS, "reads": READS}
LAYOUTS = [(5, 3)] * 4 + [(1, 1), (3, 1)]


class PassingErrors(DiskTrial):
    def choose(self, chance):
        nodes, replicas, activity = self.choose_activity(chance, LAYOUTS)
        yield "set_up", nodes, replicas
        what, percent = chance.choice([(what, 100) for what in KINDS] + [("reads", chance.choice((5, 30, 70)))])
        uncached, skipped = chance.choice((0, 10, 30, 100)), int(300 ** chance.random()) - 1
        if what != "all calls":  # Fewer calls can fail.
            skipped = skipped * (10 + uncached) // 110
        length_ms = int(10 * 400 ** chance.random())
        yield "outage", activity, what, percent, uncached, skipped, length_ms, chance.getrandbits(31)

    def outage(self, activity, what, percent, uncached, skipped, length_ms, seed):
        self.fault = dict(mode=OUTAGE, error=errno.EIO, kinds=KINDS[what], percent=percent, uncached=uncached)
        self.fault.update(skipped=skipped, length_ns=length_ms * 10**6, seed=seed)
        self.perform(activity)


if __name__ == "__main__":
    search(PassingErrors, "a disk that fails and returns with its data costs no synced file", histories=100)

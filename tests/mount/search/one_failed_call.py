"""Makes one file call of the daemon fail, at a random one of the places in the program that make such calls.

Each activity of disk_errors.py first runs once to list its sites (tests/lib/failedcalls.c). A site ends with addresses,
which `addr2line -fe quorumfs` explains, so a history can be replayed only with the same build.
"""

import collections
import errno

from disk_errors import FAIL_SITE, LIST_SITES, DiskTrial
from harness import search

LAYOUTS = [(1, 1)] * 3 + [(3, 1), (5, 3)]  # Without copies, nothing hides a loss.
DATA_CALLS = "read", "write", "sync", "truncate", "allocate"
OCCURRENCES_MAX = 3
sites = {}  # For each layout and activity, how often each site makes its call.


class OneFailedCall(DiskTrial):
    def choose(self, chance):
        nodes, replicas, activity = key = self.choose_activity(chance, LAYOUTS)
        yield "set_up", nodes, replicas
        if key not in sites:
            sites[key] = self.list_sites(activity)
        site = chance.choice(sorted(sites[key]))
        error = "EIO" if site.split()[0] in DATA_CALLS else chance.choice(("EIO", "ENOMEM", "ESTALE"))
        yield "fail", activity, site, chance.randrange(min(sites[key][site], OCCURRENCES_MAX)), error

    def list_sites(self, activity):
        listing, layout = self.bench.home / "sites", self.layout
        listing.write_text("")
        self.fault = dict(mode=LIST_SITES, site=bytes(listing))
        self.perform(activity)
        self.stop_fault()
        self.stop()
        self.layout, self.options = layout, ""
        self.restore()
        return collections.Counter(listing.read_text().splitlines() or ["none"])

    def fail(self, activity, site, skipped, error):
        self.fault = dict(mode=FAIL_SITE, site=site.encode(), skipped=skipped, error=getattr(errno, error))
        self.perform(activity)


if __name__ == "__main__":
    search(OneFailedCall, "one failed call costs no synced file", histories=300)

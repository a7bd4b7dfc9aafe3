"""Selects the checks that hold only on a machine that is fast enough.

A test can extend the hold of an overwrite with overwrite_wait, but not every time limit is an option.
For example, a writer waits only 0.5 s for a cached reader on another host. Such a check runs only with
TIMED=1, which the soak tier sets, and it reports how many slow samples it discarded.
"""

import os

TIMED = bool(os.environ.get("TIMED"))

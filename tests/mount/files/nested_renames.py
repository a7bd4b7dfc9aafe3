"""nested_renames.py DIR CALLS - six threads rename nested directories, and create, write and remove entries in them.

Each thread makes CALLS calls. The program prints "ended", or the calls that did not return within ten minutes. It then
prints the errors that no filesystem may return.
"""

import errno
import os
import random
import sys
import threading
import time

top, calls_per_thread = sys.argv[1], int(sys.argv[2])
ALLOWED = {errno.ENOENT, errno.EEXIST, errno.ENOTEMPTY, errno.EINVAL, errno.ENOTDIR, errno.EISDIR}
PLACES = ["a", "b", "a/c", "a/d", "b/c", "b/d", "a/c/e", "b/d/f"]
deadline = time.monotonic() + int(os.environ["HANG_SECONDS"])
calls = {}
wrong = set()


def work(thread):
    draw = random.Random(f"{os.environ['SEED']} {thread}")
    for _ in range(calls_per_thread):
        one, other = (os.path.join(top, draw.choice(PLACES)) for _ in range(2))
        what = draw.choice(["rename", "rename", "rename", "mkdir", "write", "rmdir", "list"])
        calls[thread] = what, one, other
        try:
            if what == "rename":
                os.rename(one, other)
            elif what == "mkdir":
                os.mkdir(one)
            elif what == "write":
                with open(one + "/file", "a") as file:
                    file.write("line\n")
            elif what == "rmdir":
                os.rmdir(one)
            else:
                os.listdir(one)
        except OSError as error:
            if error.errno not in ALLOWED:
                wrong.add(f"{what}: {error.strerror}")
    del calls[thread]


threads = [threading.Thread(target=work, args=(i,), daemon=True) for i in range(6)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join(max(0.0, deadline - time.monotonic()))
print("\n".join([*(str(call) for call in calls.values()), *sorted(wrong)]) or "ended", flush=True)
os._exit(0)

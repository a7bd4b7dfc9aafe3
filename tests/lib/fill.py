"""Creates files until there are enough or the disk is full, and prints how many it has created.

usage: fill.py DIRECTORY BYTES ATTRIBUTE_BYTES [COUNT]

Each file gets a value of BYTES random bytes and, unless ATTRIBUTE_BYTES is 0, an extended attribute of that size. Any
error other than ENOSPC ends the program with a traceback.
"""

import errno
import os
import sys

directory, value, attribute = sys.argv[1], os.urandom(int(sys.argv[2])), b"a" * int(sys.argv[3])
wanted = int(sys.argv[4]) if len(sys.argv) > 4 else None
count = 0
os.makedirs(directory, exist_ok=True)
try:
    while count != wanted:
        with open(f"{directory}/{count}", "wb") as file:
            file.write(value)
        if attribute:
            os.setxattr(f"{directory}/{count}", "user.filler", attribute)
        count += 1
except OSError as error:
    if error.errno != errno.ENOSPC:
        raise
print(count)

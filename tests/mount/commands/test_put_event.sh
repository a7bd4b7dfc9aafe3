#!/usr/bin/env bash
# Goal: the inotify event of `put` opens no program for writing, and does not delay a put beyond its key's deadline.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=120000
mount_store && cd "$mnt" || exit 1

# events ARGUMENT...: runs a put, and prints how often a file of the mount was closed after writing meanwhile.
events() {
  python3 - "$QUORUMFS" put -q "$@" <<'END'
import ctypes, os, subprocess, sys
libc = ctypes.CDLL(None)
watch = libc.inotify_init()
libc.inotify_add_watch(watch, b".", 0x8)  # IN_CLOSE_WRITE
subprocess.run(sys.argv[1:], check=True)
open("end", "w").close()
print(os.read(watch, 65536).count(b"key"))
END
}
is "$(events --mode 755 key '#!/bin/sh')" 0 "a new program is not opened for writing"
is "$(events key '#!/bin/sh')" 0 "nor is an existing one"
is "$(events --mode 644 key data)" 1 "a program that becomes data raises the event"
is "$(events --mode 755 key '#!/bin/sh')" 0 "data that becomes a program does not"
is "$(events --mode 644 --ttl 1h key lease)" 1 "a key with a deadline raises the event"

python3 - "$QUORUMFS" put -q --ttl 1h key lease <<'END'
import ctypes, os, subprocess, sys
ctypes.CDLL(None).prctl(36, 1)  # PR_SET_CHILD_SUBREAPER
subprocess.run(sys.argv[1:], check=True)
try:
    sys.exit(f"orphan {os.wait()}")
except ChildProcessError:
    pass
END
is $? 0 "a put with a deadline leaves no process for others to reap"

# Here strace delays the event for twenty seconds, as a busy directory could. The pipe ends with the put.
strace -f -o /dev/null -P "$mnt/lease" -e inject=close:delay_enter=20s:when=1 bash -c \
  'SECONDS=0 && reply=$("$0" put --ttl 10s lease held) && echo "$reply $((SECONDS < 20))"' "$QUORUMFS" >"$work/said"
is "$(cat "$work/said")" "applied 1" "a put with a deadline does not wait for a slow event"
cd / && finish

"""count_cpu.py COMMAND...: runs a test, and reports its CPU time on standard error for report.py.

The time includes every process that the test started and that has ended. A daemon or a server that detaches itself
would become a child of process 1, so this program adopts such processes instead.
"""

import ctypes
import os
import resource
import signal
import sys

PR_SET_CHILD_SUBREAPER = 36
# Meson sends these to the whole process group. The test then needs time to clean up.
STOP_SIGNALS = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)
IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)


def start(command):
    """Returns the PID. After posix_spawn, the test would ignore two signals of the C library."""
    if pid := os.fork():
        return pid
    for number in IGNORED_BY_PYTHON:
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], command)


def wait_for(test):
    """Reaps the adopted processes until the test ends, and returns its status as a shell would."""
    while True:
        pid, status = os.wait()
        if pid == test:
            return 128 + os.WTERMSIG(status) if os.WIFSIGNALED(status) else os.WEXITSTATUS(status)


def reap_ended():
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        pass


def main():
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    status = wait_for(start(sys.argv[1:]))
    reap_ended()
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"\n# CPU seconds: {usage.ru_utime + usage.ru_stime:.2f}", file=sys.stderr)
    return status


sys.exit(main())

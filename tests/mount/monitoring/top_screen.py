"""top_screen.py STEP... -- COMMAND...: runs COMMAND on a pseudo-terminal of 80 columns and 24 lines, and checks its
screen.

The steps run in order, and each has a time limit of one minute. The first step that fails is printed with the screen.
  see REGEX     waits until a line of the screen matches
  miss REGEX    waits for a screen, drawn after the previous step, in which no line matches
  still REGEX   checks that the matching line is not redrawn while the clock advances, which saves bandwidth
  key TEXT      types the text
  size COLUMNS  changes the width of the terminal
  signal NAME   sends the signal to COMMAND
  stopped       waits until COMMAND is stopped and the terminal is restored
  run SHELL     runs a shell command
  end STATUS    waits until COMMAND ends with this exit status or signal name, and the terminal is restored
"""

import collections
import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import sys
import termios
import time

STEP_SECONDS = 60


class Screen:
    """Emulates a terminal for the few escape sequences that top uses. Any other sequence is an error."""

    def __init__(self):
        self.lines, self.other, self.hidden, self.row, self.drawn, self.rest = (
            {},
            False,
            False,
            1,
            collections.Counter(),
            b"",
        )

    def take(self, data):
        text = self.rest + data
        self.rest = b""
        while text:
            command = re.match(rb"\x1b\[(\??[0-9;]*)([A-Za-z])", text)
            if command:
                self.apply_escape(command[1], command[2])
                text = text[command.end() :]
            elif text.startswith(b"\x1b") and len(text) < 12:
                self.rest = text
                return
            else:
                plain = re.match(rb"[^\x1b]+", text)
                assert plain, f"unknown command {text[:20]!r}"
                self.lines[self.row] = self.lines.get(self.row, b"") + plain[0]
                text = text[plain.end() :]

    def apply_escape(self, numbers, letter):
        if letter == b"H":
            self.row = int(numbers.split(b";")[0])
        elif letter == b"K":
            self.lines[self.row] = b""
        elif letter == b"J":
            self.lines = {}
        elif letter in b"hl" and numbers == b"?1049":
            self.other = letter == b"h"
        elif letter in b"hl" and numbers == b"?25":
            self.hidden = letter == b"l"
        else:
            assert letter == b"m", f"unknown command {numbers} {letter}"
        if letter == b"K":
            self.drawn[self.row] += 1

    def text(self):
        return [
            self.lines.get(row, b"").decode(errors="replace").rstrip("\r\n")
            for row in range(1, max(self.lines, default=0) + 1)
        ]


def resize(fd, columns):
    fcntl.ioctl(fd, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))


def run_with_job_control(command, begin, reports):
    """Runs the command like a shell with job control, so that it can be stopped. Reports its PID and its changes of
    state."""
    os.read(begin, 1)
    pid = os.fork()
    if pid == 0:
        os.setpgid(0, 0)
        signal.signal(signal.SIGTTOU, signal.SIG_IGN)
        os.tcsetpgrp(0, os.getpid())
        signal.signal(signal.SIGTTOU, signal.SIG_DFL)
        os.execvp(command[0], command)
    os.write(reports, struct.pack("i", pid))
    status = 0x7F
    while os.WIFSTOPPED(status):
        status = os.waitpid(pid, os.WUNTRACED)[1]
        os.write(reports, struct.pack("i", status))
    os._exit(0)


class Run:
    def __init__(self, command):
        self.screen, self.status, self.stopped = Screen(), None, False
        (begin, begins), (self.reports, reports) = os.pipe(), os.pipe()
        shell, self.fd = pty.fork()
        if shell == 0:
            run_with_job_control(command, begin, reports)
        resize(self.fd, 80)
        self.before = termios.tcgetattr(self.fd)
        os.write(begins, b"x")
        self.pid = struct.unpack("i", os.read(self.reports, 4))[0]

    def look(self):
        """Waits briefly for output from the command, and processes it."""
        if select.select([self.fd], [], [], 0.05)[0]:
            try:
                self.screen.take(os.read(self.fd, 65536))
                return
            except OSError:  # No process has the terminal open any more.
                time.sleep(0.05)
        if select.select([self.reports], [], [], 0)[0] and self.status is None:
            status = struct.unpack("i", os.read(self.reports, 4))[0]
            self.stopped = os.WIFSTOPPED(status)
            self.status = None if self.stopped else status

    def until(self, condition):
        deadline = time.monotonic() + STEP_SECONDS
        while not condition():
            if time.monotonic() > deadline:
                return False
            self.look()
        return True

    def is_restored(self):
        now = termios.tcgetattr(self.fd)
        return not self.screen.other and not self.screen.hidden and now == self.before

    def shows(self, pattern):
        return any(re.search(pattern, line) for line in self.screen.text())

    def step(self, name, value):
        if name == "see":
            return self.until(lambda: self.shows(value) or self.status is not None) and self.shows(value)
        if name == "miss":
            drawn = self.screen.drawn.total()
            return self.until(lambda: self.screen.drawn.total() > drawn and not self.shows(value))
        if name == "still":
            row = next(row for row, line in enumerate(self.screen.text(), 1) if re.search(value, line))
            times, drawn = self.screen.drawn[1], self.screen.drawn[row]
            return self.until(lambda: self.screen.drawn[1] >= times + 2) and self.screen.drawn[row] == drawn
        if name == "key":
            os.write(self.fd, value.encode().decode("unicode_escape").encode())
        elif name == "size":
            resize(self.fd, int(value))
        elif name == "signal":
            os.kill(self.pid, signal.Signals[value])
        elif name == "run":
            return subprocess.run(["bash", "-c", value], check=False).returncode == 0
        elif name == "stopped":
            return self.until(lambda: self.stopped) and self.until(
                self.is_restored
            )  # The last output may not be read yet.
        elif name == "end":
            if not self.until(lambda: self.status is not None):
                return False
            code = os.waitstatus_to_exitcode(self.status)
            return value == (signal.Signals(-code).name if code < 0 else str(code)) and self.until(self.is_restored)
        return True


def main():
    split = sys.argv.index("--")
    steps, run = sys.argv[1:split], Run(sys.argv[split + 1 :])
    while steps:
        name = steps.pop(0)
        value = steps.pop(0) if name != "stopped" else ""
        if not run.step(name, value):
            print(
                f"step '{name} {value}' failed; status {run.status},",
                f"the terminal {'is' if run.is_restored() else 'is not'} restored",
            )
            print("\n".join(run.screen.text()))
            if run.status is None:
                os.kill(run.pid, signal.SIGKILL)
            return 1
    return 0


sys.exit(main())

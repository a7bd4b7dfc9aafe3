#!/usr/bin/python3
"""Records the terminal session that the README shows. Usage: demo.py QUORUMFS >demo.svg

The commands run on a real store in a temporary home directory, whose path is shown as /home/me. Each has a
pseudo-terminal, which the package python3-pyte interprets. The picture reveals the lines in order and never scrolls, so
a viewer that does not animate shows the whole session.
"""
import fcntl
import html
import itertools
import os
import pty
import select
import struct
import subprocess
import sys
import tempfile
import termios
import time

import pyte

COLUMNS, ROWS = 88, 23
VERDICT = "head -1 ~/kv/.quorumfs/status"
# Each step is the command that is shown, and the exit status that it must have.
STEPS = [
    ("echo blue > ~/kv/colour  # a put: 3 of the 5 nodes get a copy", 0),
    ("quorumfs nodes -q ~/kv 1 2 crash", 0),
    (VERDICT, 0),
    ("cat ~/kv/colour  # reads and writes go on", 0),
    ("echo green > ~/kv/colour", 0),
    ("quorumfs nodes -q ~/kv 3 crash", 0),
    ("echo red > ~/kv/colour  # without a majority, a write is refused", 1),
    ("quorumfs nodes -q ~/kv 1 2 3 up  # the nodes catch up by themselves", 0),
    (VERDICT, 0),
    ("cat ~/kv/colour", 0),
]
STEP_SECONDS = 1.3  # The commands are run at the pace at which they are shown.
COLOURS = {
    "default": "#e6edf3",
    "red": "#ff7b72",
    "green": "#56d364",
    "brown": "#e3b341",
    "cyan": "#76e3ea",
    "comment": "#8b949e",
}
HIGHLIGHTS = {"HEALTHY": "green", "DEGRADED": "brown", "(warning": "brown", "bash:": "red"}
CELL_WIDTH, LINE_HEIGHT, MARGIN = 8.4, 18, 14


def run_in_terminal(command, status):
    """Returns the lines that the command leaves on the screen, each as a list of (text, colour, is bold)."""
    screen = pyte.Screen(COLUMNS, ROWS)
    stream = pyte.ByteStream(screen)
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", ROWS, COLUMNS, 0, 0))
    process = subprocess.Popen(["bash", "-c", command], stdin=slave, stdout=slave, stderr=slave)
    while process.poll() is None or select.select([master], [], [], 0)[0]:
        if select.select([master], [], [], 0.1)[0]:
            output = os.read(master, 65536).replace(os.environb[b"HOME"], b"/home/me")
            output = output.replace(b"bash: line 1:", b"bash:")  # As an interactive shell prints it.
            stream.feed(output.replace(b"failure (warning", b"failure\r\n(warning"))  # The terminal would split a word.
    if process.returncode != status:
        sys.exit(f"demo.py: '{command}' ended with {process.returncode}: {' '.join(screen.display).strip()}")
    shown = [
        row
        for row, text in enumerate(screen.display)
        if text.strip() or 0 < row < ROWS - 1 and screen.display[row - 1].strip()
    ]
    while shown and not screen.display[shown[-1]].strip():
        shown.pop()
    return [
        [
            ("".join(cell.data for cell in cells), colour, is_bold)
            for (colour, is_bold), cells in itertools.groupby(
                (screen.buffer[row][column] for column in range(COLUMNS)),
                lambda cell: (cell.fg, cell.bold or cell.reverse),
            )
        ]
        for row in shown
    ]


def highlight(line):
    """Colours a line that has a verdict or an error."""
    text = "".join(span[0] for span in line)
    colour = next((colour for start, colour in HIGHLIGHTS.items() if text.startswith(start)), None)
    return [(text, colour, False)] if colour else line


def record():
    """Yields (seconds after which the line appears, line)."""
    at = 0
    for command, status in STEPS:
        time.sleep(STEP_SECONDS)
        code, mark, comment = command.partition("#")
        yield at, [("$ ", "green", True), (code, "default", True), (mark + comment, "comment", False)]
        yield from ((at + 0.5, highlight(line)) for line in run_in_terminal(command, status))
        at += STEP_SECONDS


def draw(lines):
    width, height = round(COLUMNS * CELL_WIDTH) + 2 * MARGIN, len(lines) * LINE_HEIGHT + 2 * MARGIN
    print(
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
        ' xml:space="preserve" font-family="DejaVu Sans Mono,Menlo,Consolas,monospace"'
        ' font-size="14">\n<style>@keyframes wait{from,to{opacity:0}}text{white-space:pre}@media'
        ' (prefers-reduced-motion){text{animation:none!important}}</style>\n<rect width="100%" height="100%"'
        ' rx="8" fill="#161b22"/>'
    )
    for row, (at, line) in enumerate(lines):
        spans = "".join(
            f'<tspan fill="{COLOURS.get(colour, COLOURS["default"])}" font-weight="{"bold" if is_bold else "normal"}">'
            f"{html.escape(text)}</tspan>"
            for text, colour, is_bold in line
        )
        print(
            f'<text x="{MARGIN}" y="{MARGIN + 13 + row * LINE_HEIGHT}" style="animation:wait {at:.1f}s">{spans}</text>'
        )
    print("</svg>")


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__.splitlines()[0])
    with tempfile.TemporaryDirectory() as home:
        path = os.path.dirname(os.path.abspath(sys.argv[1])) + ":" + os.environ["PATH"]
        os.environ.clear()
        os.environ.update(HOME=home, PATH=path, TERM="xterm", LANG="C.UTF-8")
        subprocess.run(["quorumfs", "mount", "-q", home + "/kv"], check=True)
        try:
            draw(list(record()))
        finally:
            subprocess.run(["quorumfs", "umount", home + "/kv"], check=True, capture_output=True)


main()

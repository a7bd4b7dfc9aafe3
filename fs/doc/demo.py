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
STORE = "~/.local/share/quorumfs/default"
# Each step is the command that is shown, and a command that must succeed before it is run.
STEPS = [
    ("mkdir ~/kv/app; echo blue > ~/kv/app/colour", "true"),
    ("rm -rf ~/kv/app  # a mistake", "true"),
    ("quorumfs undelete ~/kv/app", "true"),
    (f"rm -r {STORE}/node-{{1,2}}  # two of the five nodes are lost", "sync ~/kv"),
    ("cat ~/kv/app/colour", "true"),
    (
        "quorumfs top ~/kv  # seconds later, under load: both have been rebuilt",
        (
            "jq -e '.health == \"healthy\"' ~/kv/.quorumfs/status.json &&"
            f"test -e {STORE}/node-1/replica.db -a -e {STORE}/node-2/replica.db"
        ),
    ),
]
LOAD = "while :; do echo green > ~/kv/app/state; for i in {1..9}; do read < ~/kv/app/colour; done; done"
COLOURS = {
    "default": "#e6edf3",
    "red": "#ff7b72",
    "green": "#56d364",
    "brown": "#e3b341",
    "cyan": "#76e3ea",
    "comment": "#8b949e",
}
CELL_WIDTH, LINE_HEIGHT, MARGIN = 8.4, 18, 14


def run_in_terminal(command):
    """Returns the lines that the command leaves on the screen, each as a list of (text, colour, is bold)."""
    screen = pyte.Screen(COLUMNS, ROWS)
    stream = pyte.ByteStream(screen)
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", ROWS, COLUMNS, 0, 0))
    is_top = command.startswith("quorumfs top")
    load = subprocess.Popen(["bash", "-c", LOAD]) if is_top else None
    process = subprocess.Popen(["bash", "-c", command], stdin=slave, stdout=slave, stderr=slave)
    end = time.monotonic() + (3.5 if is_top else 60)
    while time.monotonic() < end:
        has_ended = process.poll() is not None
        if select.select([master], [], [], 0.1)[0]:
            stream.feed(os.read(master, 65536).replace(os.environb[b"HOME"], b"/home/me"))
        elif has_ended:
            break
    if load:
        os.write(master, b"q")
        load.terminate()
        load.wait()
    if process.wait(10) != 0:
        sys.exit(f"demo.py: '{command}' failed: {' '.join(screen.display).strip()}")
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


def record():
    """Yields (seconds after which the line appears, line)."""
    at = 0
    for command, condition in STEPS:
        subprocess.run(
            ["timeout", "60", "bash", "-c", f"until {condition}; do sleep 0.1; done"],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        code, mark, comment = command.partition("#")
        yield at, [("$ ", "green", True), (code, "default", True), (mark + comment, "comment", False)]
        yield from ((at + 0.5, line) for line in run_in_terminal(command))
        at += 1.3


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

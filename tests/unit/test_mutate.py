"""Goal: tests/sim/mutate.py applies edits exactly, and refuses every other edit. Usage: test_mutate.py ROOT. The output
is TAP."""

import pathlib
import subprocess
import sys
import tempfile

SOURCE = """int other(int a) { return a > 1; }
int rule(int a, int b) {
  if (a > /* a > 1 */
      1)
    return b + b;
  return 0;
}
"""
points = failed = 0


def edit(text, name="bug", place="x.c rule", replacement=None):
    return f"{name}: It is wrong.\n  in {place}\n  - {text}\n  + {replacement or f'MUTATION({name})'}\n"


def check(name, table, status, expected):
    """Checks that `expected` is a part of the copy, or of the error message if the script fails."""
    global points, failed
    with tempfile.TemporaryDirectory() as directory:
        root = pathlib.Path(directory)
        (root / "tests/sim/mutations").mkdir(parents=True)
        (root / "tests/sim/mutations/t.txt").write_text(table)
        (root / "x.c").write_text(SOURCE)
        run = subprocess.run(
            [sys.executable, f"{sys.argv[1]}/tests/sim/mutate.py", root, root, root / "x.c"],
            capture_output=True,
            text=True,
            check=False,
        )
        output = (root / "0-x.c").read_text() if (root / "0-x.c").exists() else run.stderr
    is_ok = run.returncode == status and expected in output
    points += 1
    failed += not is_ok
    print(f"ok {points} - {name}" if is_ok else f"not ok {points} - {name}\n# {run.returncode}: {output!r}")


check(
    "an edit ignores white space, comments and other functions, and keeps the line numbers",
    edit("a>1"),
    0,
    'x.c"\n' + SOURCE.replace("a > /* a > 1 */\n      1", "MUTATION(bug) \n"),
)
check(
    "all edits match against the original",
    edit("a > 1", replacement="0 || MUTATION(bug)") + edit("0", "next"),
    0,
    "return MUTATION(next) ;",
)
check(
    "missing text names the table, the mutation and the source",
    edit("a > 2"),
    1,
    "tests/sim/mutations/t.txt:2: bug: 'a > 2' occurs 0 times in rule of x.c",
)
check("ambiguous text is refused", edit("b"), 1, "occurs 2 times")
check("a missing function is refused", edit("a", place="x.c gone"), 1, "bug: x.c has no function gone")
check("a missing file is refused", edit("a", place="y.c rule"), 1, "bug: y.c is not a C file")
check("overlapping edits are refused", edit("a > 1") + edit("1", "next"), 1, "next: this edit overlaps")
check("an unconditional edit is refused", edit("a", replacement="b"), 1, "lacks MUTATION(name)")
check("a misspelt name is refused", edit("a", replacement="MUTATION(bag)"), 1, "MUTATION(bag) has no description")
check("a mutation without an edit is refused", "bug: It is wrong.\n", 1, "no replacement contains MUTATION(bug)")
check("a repeated name is refused", edit("a") + edit("0"), 1, "already used")
check("a malformed line is refused", edit("a") + "text\n", 1, "t.txt:5: expected")
print(f"1..{points}")
sys.exit(1 if failed else 0)

"""Goal: the newest release in fs/doc/CHANGELOG.md is the version in meson.build, and the newest schema in the changelog
is the one that the program writes. A change of the schema must therefore be recorded there, under "Unreleased" until
the next release.

Usage: test_version.py ROOT VERSION PROGRAM. The output is TAP.
"""

import math
import os
import re
import subprocess
import sys

ROOT, VERSION, PROGRAM = sys.argv[1:4]
points = failed = 0


def check(name, got, expected):
    global points, failed
    points += 1
    failed += got != expected
    print(f"{'ok' if got == expected else 'not ok'} {points} - {name}")
    if got != expected:
        print(f"# got {got!r}, expected {expected!r}")


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def numbers(version):
    """Returns a sort key, by which a release candidate precedes its release."""
    release, _, candidate = version.partition("-rc")
    return [*map(int, release.split(".")), int(candidate) if candidate else math.inf]


def main():
    changelog = read("fs/doc/CHANGELOG.md")
    newest = re.search(r"^## (\S+) \(\d{4}-\d\d-\d\d\)$", changelog, re.M)[1]
    rows = re.findall(r"^\| (\d\S+) \| (\d*) ?\|", changelog, re.M)
    versions = [newest, *(version for version, _ in rows)]
    schemas = [int(schema) for schema in re.findall(r"^- Store schema (?:\d+ to )?(\d+)\b", changelog, re.M)]
    check("the newest release names its schema", bool(schemas), True)
    schemas += [int(schema) for _, schema in rows if schema]
    said = subprocess.run([PROGRAM, "--version"], capture_output=True, text=True, check=True).stdout
    schema = int(
        re.search(r"^#define QFS_SCHEMA_VERSION (\d+)$", read("storage/sqlite/connection/schema.h"), re.M).group(1)
    )
    check("--version prints the version and the store schema", said, f"quorumfs {VERSION}\nstore schema {schema}\n")
    check("the newest release in the changelog is this version", versions[0], VERSION)
    check("the newest schema in the changelog is the current one", schemas[0], schema)
    check(
        "the changelog lists versions from newest to oldest", versions, sorted(set(versions), key=numbers, reverse=True)
    )
    check("the table reaches back to the oldest version", versions[-1], "0.6.0")
    check("every earlier release names its schema", [version for version, schema in rows if not schema], [])
    check("schema numbers never decrease between releases", schemas, sorted(schemas, reverse=True))
    check(
        "the man page has the current version",
        re.search(r'"quorumfs (\S+)"', read("fs/doc/quorumfs.1")).group(1),
        VERSION,
    )
    print(f"1..{points}")
    return 1 if failed else 0


sys.exit(main())

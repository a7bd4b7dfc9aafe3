"""Goal: every test script belongs to a tier, so that none is silently left out of all runs, and CI runs
every mount test of --release.

Usage: test_tiers.py ROOT BUILD. The output is TAP.
"""

import json
import pathlib
import sys

TIERS = {"quorumfs:default", "quorumfs:full", "quorumfs:release", "quorumfs:system", "quorumfs:soak"}


def scripts_left_out_of_ci(tests):
    in_ci = [test for test in tests if test["suite"][0] in ("quorumfs:default", "quorumfs:full")]
    sanitized = next(test["cmd"] for test in in_ci if test["name"] == "sanitize-program")
    in_ci += [test for test in tests if test["name"] in sanitized]
    released = {word for test in tests if test["suite"][0] == "quorumfs:release" for word in test["cmd"]}
    return {word for word in released if "/tests/mount/" in word} - {word for test in in_ci for word in test["cmd"]}


def main():
    root, build = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
    tests = json.loads((build / "meson-info/intro-tests.json").read_text(encoding="utf-8"))
    run = {(build / word).resolve() for test in tests if test["suite"][0] in TIERS for word in test["cmd"]}
    files = [path.relative_to(root) for path in root.glob("tests/**/test_*") if path.suffix in (".sh", ".py", ".c")]
    missing = [file for file in files if root / file not in run and build / file.with_suffix("") not in run]
    has_passed = bool(files) and not missing
    print(f"1..2\n{'ok' if has_passed else 'not ok'} 1 - every test script belongs to a tier")
    for file in sorted(missing):
        print(f"# add {file} to a meson.build")
    left_out = scripts_left_out_of_ci(tests)
    print("not ok" if left_out else "ok", "2 - CI runs every mount test of --release at least once")
    for script in sorted(left_out):
        print(f"# {script} runs only before a release")
    return 0 if has_passed and not left_out else 1


if __name__ == "__main__":
    sys.exit(main())

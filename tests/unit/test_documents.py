"""Goal: the references in the documents are valid. Usage: test_documents.py ROOT. The output is TAP.

Every statement in fs/doc/reference.md must begin with a number that is a link target, and
tests/guarantees.md must cite at least one test case for that number. Every cited test must exist, and every link must
have a target. tests/guarantees.md describes the form of a citation.
"""

import collections
import glob
import os
import re
import sys

ROOT = sys.argv[1]
GUIDES = "fs/doc"
SEMANTICS = f"{GUIDES}/semantics.md"
REFERENCE = f"{GUIDES}/reference.md"
GUARANTEES = "tests/guarantees.md"
KERNEL_CONTRACT = "fs/fuse/README.md"
EXAMPLE_MAX_COLUMNS = 100
NUMBER = r'<a id="s(\d+)">\[S\1\]</a>'
# No version 1.x may remove a name from this list.
STABLE_METRICS = """
    bucket_failing build_info catchup_copied_total corrupt_pages_total corrupt_rows_total data_loss_timestamp_seconds
    etcd_database_used_bytes etcd_member_up etcd_quota_bytes health lost_files lost_locks node_behind_keys node_bytes
    node_disk_free_bytes node_disk_total_bytes node_in_sync node_response_seconds operation_seconds_bucket
    operations_total refused_total repaired_rows_total scrub_interval_seconds scrub_last_timestamp_seconds
    sessions_total size_max_bytes timeouts_total value_bytes
""".split()
points = failed = 0


def check(name, problems):
    global points, failed
    problems = list(problems)
    points += 1
    failed += bool(problems)
    print(f"{'not ok' if problems else 'ok'} {points} - {name}")
    for problem in problems:
        print(f"# {problem}")


def read(page):
    with open(os.path.join(ROOT, page), encoding="utf-8") as file:
        return file.read()


def without_code(text):
    return re.sub(r"^```.*?^```$|^    [^\n]*$", "", text, flags=re.M | re.S)


def cited_cases(text):
    """Returns (file name, words) for each citation. One that contains backticks is enclosed in double backticks."""
    found = re.findall(r"(``?) ?([a-z][a-z0-9_]*\.(?:sh|py|c)): (.+?) ?\1", " ".join(text.split()))
    return [(name, words) for _, name, words in found]


def test_files(name):
    """Returns the paths of the tests that a citation's file name can refer to."""
    directory = "tests/unit/*" if name.endswith(".c") else "tests/mount/*"
    return [path for prefix in ("test_", "") for path in glob.glob(f"{directory}/{prefix}{name}", root_dir=ROOT)]


def has_case(path, words):
    """Returns whether the words occur in a string literal outside a comment."""
    comment = ("//", "/*", "*") if path.endswith(".c") else ("#",)
    in_string = re.compile(r"""(["'])(?:(?!\1).)*""" + re.escape(words))
    return any(in_string.search(line) for line in read(path).split("\n") if not line.lstrip().startswith(comment))


def missing_cases(text):
    for name, words in cited_cases(text):
        paths = test_files(name)
        if not paths:
            yield f"`{name}: {words}`: test_{name} does not exist"
        elif not any(has_case(path, words) for path in paths):
            yield f"`{name}: {words}`: there is no such case in {', '.join(paths)}"


def missing_files(text):
    all_names = {name for _, _, names in os.walk(os.path.join(ROOT, "tests")) for name in names}
    for path in sorted(set(re.findall(r"\b(?:tests/[\w/]*)?test_\w+\.(?:sh|py|c)\b", text))):
        exists = os.path.exists(os.path.join(ROOT, path)) if "/" in path else path in all_names
        if not exists:
            yield f"{path} does not exist"


def statements(text):
    """Yields each paragraph, list item and table row as one line. Skips headings and the sentences that introduce a
    list."""
    text = re.sub(r"^\|.*\n\|[-| ]+\|$", "", text, flags=re.M)
    for block in re.split(r"\n\s*\n|\n(?=- |\| )", text.strip()):
        block = " ".join(block.split())
        if block and not block.startswith("#") and not block.endswith(":"):
            yield block


def unnumbered(text):
    return [statement for statement in statements(text) if not re.match(rf"(?:[-|] )?{NUMBER} ", statement)]


def guarantee_numbers(text):
    return [f"S{number}" for number in re.findall(NUMBER, text)]


def table_problems(text, table):
    """Yields the mismatches between the numbered guarantees in the text and the rows of the table."""
    rows = re.findall(r"^\| (S\d+) \|(.*)$", table, re.M)
    in_text = collections.Counter(guarantee_numbers(text))
    in_table = collections.Counter(number for number, _ in rows)
    for number in in_text | in_table:
        if (in_text[number], in_table[number]) != (1, 1):
            yield f"{number} has {in_text[number]} statements and {in_table[number]} rows"
    for number, row in rows:
        if not cited_cases(row):
            yield f"{number} cites no test case"


def anchors(text):
    """Returns the anchors of the numbered statements, and those that GitHub generates for the headings."""
    titles = re.findall(r"^#+ (.*)$", without_code(text), re.M) + guarantee_numbers(text)
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in titles}


def broken_links(page, text):
    directory = os.path.dirname(page)
    for link in re.findall(r"\]\(([^)]+)\)", without_code(text)):
        target, _, anchor = link.partition("#")
        path = os.path.normpath(os.path.join(directory, target)) if target else page
        if "://" in link:
            continue
        if not os.path.exists(os.path.join(ROOT, path)):
            yield f"{page}: {link}: {path} does not exist"
        elif anchor and anchor not in anchors(read(path)):
            yield f"{page}: {link}: there is no such heading"
        elif directory == GUIDES and os.path.dirname(path) != GUIDES:
            yield f"{page}: {link}: the target is not installed with the guides"


def missing_functions(page, text):
    """Yields each link of the form [`FUNCTION`](FILE.c) whose file does not define that function."""
    for name, target in re.findall(r"\[`(\w+)`\]\(([^)]+\.c)\)", text):
        path = os.path.join(os.path.dirname(page), target)
        if os.path.exists(os.path.join(ROOT, path)) and not re.search(rf"^\w.*\b{name}\(", read(path), re.M):
            yield f"{page}: {target} does not define {name}"


def labelled_rules(sources):
    """Yields each rule in these C texts that has a label of letters and digits, which tells a reader nothing."""
    for path, text in sources.items():
        for label in re.findall(r"^ \* +(?:- )?([A-Z]{1,2}\d+)\. ", text, re.M):
            yield f"{path}: {label}"


def undetected_mistakes():
    """Runs the checks on text with deliberate mistakes, and yields each result that differs from the expected one."""
    text = without_code(
        "    code\n\n[S1] One.\n\nTwo.\n\n- [S2] Three.\n- [S2] Four.\n\n| head |\n|---|\n| [S3] five |\n| [S4] six |\n"
    )
    text = re.sub(r"\[S(\d)\]", r'<a id="s\1">\g<0></a>', text)
    table = (
        "| S1 | one | `semantics.py: no such case`<br>`` semantics.py: from `>` to nowhere `` |\n"
        "| S2 | three | `nosuchtest.c: x`<br>`semantics.py: mkdir produces one event` |\n"
        "| S3 | five | |\n"
        "| S5 | seven | `semantics.py: mkdir produces one event` |\n"
    )
    expected_mismatches = [
        "S2 has 2 statements and 1 rows",
        "S4 has 1 statements and 0 rows",
        "S5 has 0 statements and 1 rows",
        "S3 cites no test case",
    ]
    for name, got, expected in [
        ("unnumbered statements", unnumbered(text), ["Two."]),
        ("mismatched rows", list(table_problems(text, table)), expected_mismatches),
        ("missing cases", len(list(missing_cases(table))), 3),
        ("missing files", len(list(missing_files("see test_nosuchtest.sh"))), 1),
        (
            "wrong ratios",
            list(unsupported_ratios("`a` takes about 2 times, `b` 3 times", " a, x 9 µs 2.1×\n b, x 3 µs 4×")),
            ["b: 3"],
        ),
        ("labelled rules", list(labelled_rules({"a": " * - AB1. x", "b": " * - Name: y"})), ["a: AB1"]),
        ("missing functions", len(list(missing_functions("README.md", "[`absent`](fs/fs.c)"))), 1),
        ("broken links", len(list(broken_links("README.md", "[x](#y) [x](nowhere.md)"))), 2),
    ]:
        if got != expected:
            yield f"{name}: got {got}, expected {expected}"


def unsupported_ratios(readme, benchmarks):
    """Yields each "`TASK` takes N times" or "TASK N times" of the README whose figure is more than a tenth, which is
    the noise of the benchmarks, away from the ratio to ext4 in the row of that task."""
    for task, ratio in re.findall(r"(?:`([^`]+)`|in place)(?: takes)?(?: about)? ([\d.]+) times", readme):
        row = re.search(rf"^ .*{re.escape(task or 'in place')}, [a-z ]+[\d,]+ µs +([\d.]+)×", benchmarks, re.M)
        if not row or abs(float(ratio) / float(row[1]) - 1) > 0.1:
            yield f"{task}: {ratio}"


def unpinned_metrics(guide):
    """Yields each metric that is not in all of STABLE_METRICS, the guide's table, and the alerts and dashboard."""
    table = guide[guide.index("| stable metrics |") :].split("\n\n")[0]
    shipped = "".join(read(f"fs/dist/monitoring/{name}") for name in ("alerts.yml", "grafana.json"))
    sets = set(STABLE_METRICS), set(re.findall(r"`(\w+)`", table)), set(re.findall(r"\bquorumfs_(\w+)", shipped))
    yield from sorted(set.union(*sets) - set.intersection(*sets))


def commands_without_example(manual):
    """Yields each command of the synopsis whose section does not begin with one sentence and then an example."""
    for name in re.findall(r"^\.B quorumfs (\w+)$", manual.split("\n.SH DESCRIPTION")[0], re.M):
        purpose = re.search(rf"^\.SS {name}\n(.*?\n)\.IP\n\.EX\n", manual, re.M | re.S)
        if not purpose or purpose[1].count(".\n") != 1:
            yield name


def main():
    guides = [f"{GUIDES}/{name}" for name in sorted(os.listdir(os.path.join(ROOT, GUIDES))) if name.endswith(".md")]
    linked_from_readme = [
        ".github/CONTRIBUTING.md",
        "fs/README.md",
        "cluster/README.md",
        "storage/README.md",
        "tests/README.md",
        "tests/bench/README.md",
        *guides,
    ]
    pages = ["README.md", "cluster/etcd/README.md", KERNEL_CONTRACT, GUARANTEES, *linked_from_readme]
    texts = {page: read(page) for page in pages}
    everything = "\n".join(map(without_code, texts.values()))
    promises = without_code(texts[SEMANTICS])
    reference = without_code(texts[REFERENCE])
    details = reference[reference.index("\n## Guarantees\n") :]
    case_count = len(cited_cases(texts[GUARANTEES]))
    sources = [
        path
        for top in ("cluster", "fs", "storage", "tests")
        for path in glob.glob(f"{top}/**/*.[ch]", root_dir=ROOT, recursive=True)
    ]
    manual = read(f"{GUIDES}/quorumfs.1")

    check("every test file that a document names exists", missing_files(everything))
    check("every cited test case exists", missing_cases(everything))
    check("the table of guarantees cites more than 100 cases", [] if case_count > 100 else [f"it cites {case_count}"])
    check("every statement of the semantics has a number", unnumbered(details))
    check("the promises need no labels", re.findall(r"\bS\d+\b", promises))
    check("every number has exactly one row, which cites a test case", table_problems(details, texts[GUARANTEES]))
    check("every link has a target", (problem for page, text in texts.items() for problem in broken_links(page, text)))
    check(
        "every linked function exists",
        (problem for page, text in texts.items() for problem in missing_functions(page, text)),
    )
    check(
        "the README links to every page",
        (page for page in linked_from_readme if f"]({page})" not in texts["README.md"]),
    )
    check(
        "the README's ratios are those of the benchmarks",
        unsupported_ratios(texts["README.md"], texts["tests/bench/README.md"]),
    )
    check("each command in the manual begins with its purpose and an example", commands_without_example(manual))
    check(
        "each example of the README is one short command",
        (
            line
            for line in re.findall(r"^\$ (.*)", texts["README.md"], re.M)
            if len(line) > EXAMPLE_MAX_COLUMNS or re.search(r";|&&|\bsleep\b|['\"]", line)
        ),
    )
    check("the stable metrics are pinned", unpinned_metrics(texts[f"{GUIDES}/operations.md"]))
    check("rules have names instead of labels", labelled_rules({path: read(path) for path in sources}))
    check("these checks detect deliberate mistakes", undetected_mistakes())
    print(f"1..{points}")
    return 1 if failed else 0


sys.exit(main())

"""test_documents.py ROOT: what the documents name is there, and each sentence of fs/doc/files.md names the test that shows it; TAP.

A test is named as a file, `test_X.sh` or `tests/DIRECTORY/test_X.c`, or as a case, `X.sh: words`: the words are in a
string of tests/mount/test_X.sh, or of the script X.sh that it runs. `X.py: words` is in tests/mount/test_X.py, and
`X.c: words` in the name of a case of tests/unit/test_X.c.
"""
import os
import re
import sys

ROOT = sys.argv[1]
points = failed = 0


def check(name, wrong):
    global points, failed
    points += 1
    failed += bool(wrong)
    print(f"{'not ok' if wrong else 'ok'} {points} - {name}")
    for line in wrong:
        print(f"# {line}")


def files_of(name):
    """Where the cases of that name are."""
    directory = "tests/unit" if name.endswith(".c") else "tests/mount"
    paths = [os.path.join(ROOT, directory, prefix + name) for prefix in ("test_", "")]
    return [path for path in paths if os.path.exists(path)]


def has_case(path, words):
    comment = ("//", "/*", "*") if path.endswith(".c") else ("#",)
    in_string = re.compile(r"""(["'])(?:(?!\1).)*""" + re.escape(words))
    with open(path, encoding="utf-8") as file:
        return any(in_string.search(line) for line in file if not line.lstrip().startswith(comment))


def missing_cases(text):
    for name, words in cases(text):
        paths = files_of(name)
        if not paths:
            yield f"`{name}: {words}`: there is no test_{name}"
        elif not any(has_case(path, words) for path in paths):
            yield f"`{name}: {words}`: no such case in {', '.join(os.path.relpath(path, ROOT) for path in paths)}"


def cases(text):
    return re.findall(r"`([a-z][a-z0-9_]*\.(?:sh|py|c)): ([^`]+)`", " ".join(text.split()))


def missing_files(text):
    everywhere = {name for _, _, names in os.walk(os.path.join(ROOT, "tests")) for name in names}
    for path in sorted(set(re.findall(r"\b(?:tests/[\w/]*)?test_\w+\.(?:sh|py|c)\b", text))):
        there = os.path.exists(os.path.join(ROOT, path)) if "/" in path else path in everywhere
        if not there:
            yield f"{path} is not there"


def without_code(text):
    return re.sub(r"^```.*?^```$|^    [^\n]*$", "", text, flags=re.M | re.S)


def blocks(text):
    """Rows of tables, list items and paragraphs, each on one line; headings say nothing."""
    text = re.sub(r"^\|.*\n\|[-| ]+\|$", "", text, flags=re.M)
    for block in re.split(r"\n\s*\n|\n(?=- |\| )", text.strip()):
        block = " ".join(block.split())
        if block and not re.match(r"#|\*\*[^*]+\*\*$", block):
            yield block.removeprefix("- ")


def unshown(text):
    """Blocks whose comment names no case for one of their sentences."""
    for block in blocks(text):
        said, _, proofs = block.partition("<!--")
        sentences = [said] if said.startswith("|") else re.split(r"(?<=[.!?]) (?=[A-Z`*\"])", said.strip())
        shown = [proof for proof in proofs.split(" | ") if cases(proof)]
        if len(shown) != len(sentences) and not block.endswith(":"):
            yield f"{len(shown)} of {len(sentences)}: {said}"


def anchors(text):
    """As GitHub names headings."""
    titles = re.findall(r"^#+ (.*)$", re.sub(r"^```.*?^```$", "", text, flags=re.M | re.S), re.M)
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in titles}


def broken_links(page, text):
    directory = os.path.dirname(page)
    for link in re.findall(r"\]\(([^)]+)\)", without_code(text)):
        target, _, anchor = link.partition("#")
        path = os.path.normpath(os.path.join(directory, target)) if target else page
        if "://" in link:
            continue
        if not os.path.exists(os.path.join(ROOT, path)):
            yield f"{page}: {link}: there is no {path}"
        elif anchor and anchor not in anchors(read(path)):
            yield f"{page}: {link}: there is no such heading"
        elif directory == GUIDE and os.path.dirname(path) != GUIDE:
            yield f"{page}: {link}: is not installed with it"


GUIDE = "fs/doc"
SCREENS = 100  # lines: two screens


def read(page):
    with open(os.path.join(ROOT, page), encoding="utf-8") as file:
        return file.read()


def main():
    guide = [f"{GUIDE}/{name}" for name in sorted(os.listdir(os.path.join(ROOT, GUIDE))) if name.endswith(".md")]
    pages = ["README.md", "cluster/README.md", "storage/README.md", "tests/README.md", "tests/bench/README.md", *guide]
    texts = {page: read(page) for page in pages}
    everything = "\n".join(map(without_code, texts.values()))
    files = without_code(texts[f"{GUIDE}/files.md"])
    promises = files[files.index("\n## "):]
    check("every test file that the documents name is there", list(missing_files(everything)))
    check("every case that they name is there", list(missing_cases(everything)))
    check("the page on files names many", [] if len(cases(promises)) > 100 else [f"{len(cases(promises))} cases"])
    check("each of its sentences names the case that shows it", list(unshown(promises)))
    check("every link leads somewhere", [link for page, text in texts.items() for link in broken_links(page, text)])
    check("README leads to each page", [page for page in pages[1:] if f"]({page})" not in texts["README.md"]])
    length = texts["README.md"].count("\n")
    check("README has two screens", [] if length <= SCREENS else [f"{length} lines"])
    # This check itself.
    made_up = "    code\n\nOne. Two.\n<!-- `semantics.sh: no such case` -->\n\n- Three. <!-- `nosuchtest.c: x` -->\n" \
        "| head |\n|---|\n| row <!-- `semantics.sh: mkdir is one change` --> |\n"
    made_up = without_code(made_up)
    check("what is made up is found out", [] if len(list(missing_cases(made_up))) == 2 and list(unshown(made_up)) == ["1 of 2: One. Two. "]
          and list(missing_files("see test_nosuchtest.sh")) and list(broken_links("README.md", "[x](#y)")) else ["it is not"])
    print(f"1..{points}")
    return 1 if failed else 0


sys.exit(main())

"""Applies the mutations in a folder of tables to copies of source files.

Usage: mutate.py [--tables=FOLDER] ROOT OUTPUT SOURCE...

Each SOURCE is a C file below ROOT, the top of the checkout. Its copy is OUTPUT/N-NAME, where N counts the sources from
0. A copy reports the path and line numbers of its original, and is rewritten only if it has changed. OUTPUT/names.c
lists the mutations, and OUTPUT/names.d lists the tables for the build system. tests/README.md describes the format of
the tables. FOLDER is relative to ROOT, and defaults to tests/sim/mutations.

The exit status is 1 if a table has a mistake. All mistakes are then printed, and nothing is written.
"""

import argparse
import collections
import dataclasses
import pathlib
import re
import sys

TOKEN = re.compile(
    r"""(?P<skipped>/\*.*?\*/|//[^\n]*|^\#(?:\\\n|[^\n])*)
                       |"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|->|&&|\|\||\+\+|--|[-+|&=!<>]=|\S""",
    re.M | re.S | re.X,
)


class Mistake(Exception):
    pass


@dataclasses.dataclass
class Edit:
    place: str  # "TABLE:LINE: MUTATION", which begins each message about this edit.
    path: str
    function: str
    text: str = ""
    replacement: str = ""


def tokenize(code):
    """Returns a match for each token. White space, comments and preprocessor directives are not tokens."""
    return [match for match in TOKEN.finditer(code) if not match["skipped"]]


def functions_of(code):
    """Returns the tokens of each function's body, with its braces, by the function's name."""
    tokens, functions = tokenize(code), {}
    depth, name, start = 0, None, 0
    for i, token in enumerate(tokens):
        if depth == 0 and token[0] == "(":
            name = tokens[i - 1][0]
        elif depth == 0 and token[0] == "{":
            start = i
        elif depth == 1 and token[0] == "}" and tokens[start - 1][0] == ")":
            functions[name] = tokens[start : i + 1]
        depth += (token[0] in ("(", "{")) - (token[0] in (")", "}"))
    return functions


def read_tables(root, folder, mistakes):
    """Returns the place of each mutation by its name, and the list of all edits."""
    mutations, edits = {}, []
    for table in sorted((root / folder).glob("*.txt")):
        name = edit = None
        for number, line in enumerate(table.read_text(encoding="utf-8").splitlines(), 1):
            place = f"{folder}/{table.name}:{number}"
            if match := re.fullmatch(r"([a-z]\w*): .*\.( \[.*\])?", line):
                name, edit = match[1], None
                if name in mutations:
                    mistakes.append(f"{place}: {name}: this name is already used at {mutations[name]}")
                mutations[name] = place
            elif name and (match := re.fullmatch(r"  in (\S+) (\w+)", line)):
                edit = Edit(f"{place}: {name}", *match.groups())
                edits.append(edit)
            elif edit and line.startswith("  - ") and not edit.replacement:
                edit.text += line[4:] + "\n"
            elif edit and line.startswith("  + "):
                edit.replacement += line[4:] + "\n"
            elif line.strip() and not line.startswith("#"):
                mistakes.append(
                    f"{place}: expected 'NAME: Description.', '  in FILE FUNCTION', '  - TEXT' and '  + REPLACEMENT', "
                    "in this order"
                )
    return mutations, edits


def name_mistakes(mutations, edits):
    """Yields the mismatches between the mutations that are described and those that the edits use."""
    unused = dict(mutations)
    for edit in edits:
        names = re.findall(r"MUTATION\((\w+)\)", "".join(token[0] for token in tokenize(edit.replacement)))
        if not names:
            yield f"{edit.place}: the replacement lacks MUTATION(name)"
        for name in names:
            unused.pop(name, None)
            if name not in mutations:
                yield f"{edit.place}: MUTATION({name}) has no description"
    for name, place in unused.items():
        yield f"{place}: {name}: no replacement contains MUTATION({name})"


def locate(edit, functions):
    """Returns the offsets of the start and the end of the edit's text in its file."""
    if edit.function not in functions:
        raise Mistake(f"{edit.path} has no function {edit.function}")
    body = functions[edit.function]
    words, wanted = [token[0] for token in body], [token[0] for token in tokenize(edit.text)]
    starts = [i for i in range(len(words)) if words[i : i + len(wanted)] == wanted]
    if len(starts) != 1:
        raise Mistake(
            f"'{' '.join(edit.text.split())}' occurs {len(starts)} times in {edit.function} of {edit.path}, "
            "but must occur once; adapt this edit to the code"
        )
    return body[starts[0]].start(), body[starts[0] + len(wanted) - 1].end()


def mutate(code, edits, mistakes):
    """Returns the code with the edits applied. All of them are matched against the original."""
    functions, spans = functions_of(code), []
    for edit in edits:
        try:
            spans.append((locate(edit, functions), edit))
        except Mistake as mistake:
            mistakes.append(f"{edit.place}: {mistake}")
    result, copied, previous = "", 0, None
    for (start, end), edit in sorted(spans, key=lambda span: span[0]):
        if start < copied:
            mistakes.append(
                f"{edit.place}: this edit overlaps that of {previous.place}; let the mutations share one edit"
            )
        # The replacement takes as many lines as the text, because a #line directive is not allowed in the arguments of
        # a macro.
        result += code[copied:start] + edit.replacement.replace("\n", " ") + "\n" * code.count("\n", start, end)
        copied, previous = end, edit
    return result + code[copied:]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--tables", default="tests/sim/mutations")
    parser.add_argument("root", type=pathlib.Path)
    parser.add_argument("output", type=pathlib.Path)
    parser.add_argument("sources", nargs="+")
    arguments = parser.parse_intermixed_args()
    root, output, folder = arguments.root.resolve(), arguments.output, arguments.tables
    sources = [str(pathlib.Path(source).resolve().relative_to(root)) for source in arguments.sources]
    mistakes = []
    mutations, edits = read_tables(root, folder, mistakes)
    mistakes += name_mistakes(mutations, edits)
    mistakes += [
        f"{edit.place}: {edit.path} is not a C file of the mutated program"
        for edit in edits
        if edit.path not in sources
    ]
    edits_of = collections.defaultdict(list)
    for edit in edits:
        edits_of[edit.path].append(edit)

    include = '#include "tests/sim/mutation.h"\n'
    names = "".join(f'  "{name}",\n' for name in mutations)
    tables = [root / folder, *(root / folder).glob("*.txt")]
    files = {
        "names.c": f"{include}const char *const sim_mutation_names[] = {{\n{names}  NULL}};\n",
        "names.d": f"{output}/names.c: " + " ".join(str(table).replace(" ", "\\ ") for table in tables) + "\n",
    }
    for number, path in enumerate(sources):
        code = mutate((root / path).read_text(encoding="utf-8"), edits_of[path], mistakes)
        files[f"{number}-{pathlib.Path(path).name}"] = f'{include}#line 1 "{root / path}"\n{code}'
    if mistakes:
        sys.exit("\n".join(mistakes))
    for name, content in files.items():
        if not (output / name).exists() or (output / name).read_text(encoding="utf-8") != content:
            (output / name).write_text(content, encoding="utf-8")


if __name__ == "__main__":
    main()

"""Checks that mutations do not obscure the real conditions (storage/mutation.h). Usage: lint_mutations.py SOURCE.

A statement has at most one MUTATION(...), as the last operand of && or ||, or in an `if` of its own. It never stands in for a
value, and is never inside a ?: expression.
"""
import glob
import re
import sys

COMMENT_OR_LITERAL = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\])*"|\'(?:\\.|[^\'\\])\'', re.S)
MUTATION = re.compile(r"\bMUTATION\(\w+\)")


def statements(source):
    """Yields (line number, text). The condition of an `if` or `while` counts as a statement of its own."""
    text = COMMENT_OR_LITERAL.sub(lambda match: re.sub(r"[^\n]", " ", match[0]), source)
    start = depth = 0
    in_for = False
    for match in re.finditer(r"[(){};]", text):
        depth += (match[0] == "(") - (match[0] == ")")
        statement = text[start:match.start()]
        is_condition = match[0] == ")" and (in_for or re.match(r"\s*(case \w+:\s*)*(else\s+)?(if|while|\w+_FOR_EACH)\b", statement))
        if match[0] == ";" or depth == 0 and (match[0] in "{}" or is_condition):
            yield text.count("\n", 0, start + len(statement) - len(statement.lstrip())) + 1, statement
            start, in_for = match.end(), depth > 0


def problems(source):
    for line, statement in statements(source):
        found = list(MUTATION.finditer(statement))
        if len(found) > 1:
            yield line, "several mutations in one statement"
        elif found and "?" in statement:
            yield line, "a mutation in a statement with ?:"
        elif found and statement[found[0].end():].strip(") \n"):
            yield line, "a mutation that is not the last operand"
        elif found and not re.search(r"(&&|\|\||\bif \()\s*!?$", statement[:found[0].start()]):
            yield line, "a mutation that stands in for a value"


def main():
    wrong = []
    for path in sorted(glob.glob("**/*.[ch]", root_dir=sys.argv[1], recursive=True)):
        if path.startswith(("cluster/", "storage/")) and path != "storage/mutation.h":
            with open(f"{sys.argv[1]}/{path}", encoding="utf-8") as file:
                wrong += [f"{path}:{line}: {problem}" for line, problem in problems(file.read())]
    samples = ["if (MUTATION(a) || x) y();", "x = y && MUTATION(a) && MUTATION(b);", "x = y ? z : MUTATION(a);", "return MUTATION(a);",
               "x = quorum - MUTATION(a);"]
    wrong += [f"this check accepts {sample}" for sample in samples if not list(problems(sample))]
    print(*wrong, sep="\n", end="\n" if wrong else "")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())

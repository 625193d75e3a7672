#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""plain.py [--prune | PATH...]: finds C code that is short at the cost of being clear.

The rules are those of "Plain code" in CONTRIBUTING.md. Without an argument, the whole product is
checked, apart from the files and folders that tools/plain.exceptions lists. An exception that is no
longer needed is an error, and --prune removes it. With a PATH, all violations below that path are
printed, whether listed or not. The exit status is 1 if anything is printed.
"""
import re
import sys
from collections import Counter
from pathlib import Path

EXCEPTIONS = Path("tools/plain.exceptions")
NOT_PRODUCT = {"build", "selftests"}
MAX_TERNARIES_PER_1000_LINES = 15

TOKEN = re.compile(r"""/\*[\s\S]*?\*/ | //.* | \#\s*include.* | \#\s*define
                       | "(?:\\[\s\S]|[^"\\])*" | '(?:\\.|[^'\\])*' | \w+
                       | \?: | -> | \+\+ | -- | && | \|\| | <<=? | >>=? | [-+*/%&|^<>=!]= | [^\s\\]
                    """, re.VERBOSE)
INT_FUNCTION = re.compile(r"int(?<!unsigned int)(?<!\wint)\s(?:\(\*)?(\w+)\)?\(")
OPENING, CLOSING = {"(", "[", "{"}, {")", "]", "}"}
SEPARATORS = {";", ",", "#define"}
ARITHMETIC = {"+", "-", "*", "+=", "-=", "*="}
TRUTH_OPERATORS = {"==", "!=", "<", ">", "<=", ">=", "&&", "||"}
# A loop over the address families or the directions does the same work for each.
DATA_INDICES = {"family", "v6", "ipv6", "direction"}
STRING_TESTS = {"strstr", "strcasestr", "strcmp", "strncmp", "starts_with", "ends_with"}
ERROR_TEXTS = {"error", "failure", "failure_text", "strerror", "why", '"error"', '"why"'}


class Source:
    """A file as a list of tokens, without its comments. Indices refer to that list."""

    def __init__(self, path):
        self.path = path
        self.text = path.read_text(encoding="utf-8")
        self.words, self.lines = [], []
        line, position = 1, 0
        for match in TOKEN.finditer(self.text):
            line += self.text.count("\n", position, match.start())
            position = match.start()
            if not match[0].startswith(("/*", "//")):
                self.words.append(match[0])
                self.lines.append(line)
        self.partner = {}  # maps each bracket to the one that matches it
        open_brackets = []
        for index, word in enumerate(self.words):
            if word in OPENING:
                open_brackets.append(index)
            elif word in CLOSING and open_brackets:
                self.partner[index] = open_brackets.pop()
                self.partner[self.partner[index]] = index

    def word(self, index):
        return self.words[index] if 0 <= index < len(self.words) else ";"

    def find(self, *words):
        return [index for index, word in enumerate(self.words) if word in words]

    def expression(self, index):
        """Returns the words outside brackets of the expression at `index`, and where it ends."""
        outer = []
        while self.word(index) not in SEPARATORS | CLOSING | {"static"}:
            outer.append(self.words[index])
            index = self.partner.get(index, index) + 1
        return outer, index

    def is_truth_value(self, index):
        outer = set(self.expression(index)[0])
        return bool(outer & TRUTH_OPERATORS) and "?" not in outer

    def statement_end(self, index):
        while self.word(index) not in {";", "{", "}"}:
            index = max(index, self.partner.get(index, index)) + 1
        return self.partner.get(index, index)


# Each rule yields the index of the token at which it is broken.


def error_chain(source, int_functions):
    """test an error code with `if`, not with `?:`"""
    for index in source.find("?:"):
        left = source.word(index - 1)
        if left == ")":
            if source.word(source.partner[index - 1] - 1) in int_functions:
                yield index
        elif left == "r" or re.search(rf"(?<!unsigned )\bint {re.escape(left)}\b", source.text):
            yield index


def nested_ternary(source, _):
    """a ternary within a ternary: use `if`, a `switch` or a table"""
    for index in source.find("?", "?:"):
        end = source.expression(index)[1]
        if {"?", "?:"} & set(source.words[index + 1:end]):
            yield index


def truth_arithmetic(source, _):
    """arithmetic on a truth value: use `if`"""
    for index in source.find(*ARITHMETIC):
        left, right = source.word(index - 1), source.word(index + 1)
        if source.words[index].endswith("="):
            if source.is_truth_value(index + 1):
                yield index
                continue
            if "?" in source.expression(index + 1)[0]:
                continue
        if right == "!" or (right == "(" and source.is_truth_value(index + 2)):
            yield index
        elif source.word(index - 2) == "!" and left.isidentifier():
            yield index
        elif left == ")":
            opening = source.partner[index - 1]
            before = source.word(opening - 1)
            is_group = before == "return" or not before.isidentifier()
            if is_group and source.is_truth_value(opening + 1):
                yield index


def phase_loop(source, _):
    """the loop's counter selects a phase: call a function for each phase"""
    for index in source.find("for"):
        close = source.partner.get(index + 1, index)
        head = re.search(r"(\w+) = 0 ;.* \1 (< [23]|<= 1) ", " ".join(source.words[index:close]))
        if not head or head[1] in DATA_INDICES:
            continue
        body = " ".join(source.words[close:source.statement_end(close + 1) + 1])
        counter = rf"(?<!\. )(?<!-> )\b{head[1]}\b"
        if re.search(rf"{counter} (\?|==|!=|&&|\|\|)|(if \(|&&|\|\||==|!=) (! )?{counter} [);]",
                     body):
            yield index


def error_text(source, _):
    """a branch on the text of an error: compare its code"""
    for index in source.find(*STRING_TESTS):
        text_end = source.expression(index + 2)[1]
        is_literal = source.word(text_end + 1).startswith('"')
        if is_literal and ERROR_TEXTS & set(source.words[index + 2:text_end]):
            yield index


def file_comment(source, _):
    """begin the file with a comment that states its job"""
    if source.path.suffix == ".c" and not re.match(r".*\n\s*/\*", source.text):
        yield 0


RULES = [error_chain, nested_ternary, truth_arithmetic, phase_loop, error_text, file_comment]


def violations(prefixes):
    """Yields (exception, message), where `exception` is the line that would excuse it."""
    paths = [path for top in sorted(Path().iterdir()) if top.name not in NOT_PRODUCT
             for path in sorted(top.rglob("*.[ch]"))]
    sources = [Source(path) for path in paths if str(path).startswith(prefixes)]
    int_functions = {name for path in paths
                     for name in INT_FUNCTION.findall(path.read_text(encoding="utf-8"))}
    ternaries, code_lines = Counter(), Counter()
    for source in sources:
        for rule in RULES:
            exception = f"{source.path} {rule.__name__.replace('_', '-')}"
            for line in sorted({source.lines[index] for index in rule(source, int_functions)}):
                yield exception, f"{source.path}:{line}: {rule.__doc__}"
        ternaries[source.path.parent] += len(source.find("?", "?:"))
        code_lines[source.path.parent] += len(set(source.lines))
    for folder, count in ternaries.items():
        limit = code_lines[folder] * MAX_TERNARIES_PER_1000_LINES // 1000
        if count > limit:
            yield (f"{folder}/ ternaries", f"{folder}/: {count} ternaries in {code_lines[folder]} "
                   f"lines of code; the limit is {limit}")


def main():
    prune = sys.argv[1:] == ["--prune"]
    if sys.argv[1:] and not prune:
        errors = [message for _, message in violations(tuple(sys.argv[1:]))]
    else:
        found = list(violations(""))
        needed = {exception for exception, _ in found}
        listed = EXCEPTIONS.read_text(encoding="utf-8").splitlines()
        kept = [line for line in listed if line in needed or line.startswith("#")]
        errors = [message for exception, message in found if exception not in listed]
        if prune:
            EXCEPTIONS.write_text("".join(f"{line}\n" for line in kept), encoding="utf-8")
        else:
            errors += [f'{EXCEPTIONS}: "{line}" is not needed: run tools/plain.py --prune'
                       for line in listed if line not in kept]
    for error in errors:
        print(error)
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())

# SPDX-License-Identifier: GPL-2.0
"""Draws faults from C sources, by a seed. It relies on the layout that clang-format gives them.

A fault's chance depends on the seed, its file and its text, but not on its line number. So a seed
draws nearly the same faults after a change of the sources.
"""

import hashlib
import itertools
import re
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

NOT_CODE = re.compile(r"""/\*.*?\*/|"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|^\#(\\\n|[^\n])*"""
                      r"|_?[Ss]tatic_assert\(.*?\);", re.S | re.M)
FUNCTION_BODY = re.compile(r"^\{$.*?^\}$", re.S | re.M)
TOKEN = re.compile(r"\w+|->|\+\+|--|&&|\|\||(?:<<|>>|[-+*/%&|^<>=!])=?|\S")
ASSIGNMENT = re.compile(r"(?<=\t)(\*?\w+(?:(?:\.|->)\w+|\[[^;=\n]*\])*)"
                        r"( (?:[-+*/%&|^]|<<|>>)?=\s[^;]*|\+\+|--)(?=;\s*\n)")
OPENING, CLOSING = set("([{"), set(")]}")
# The tokens that end an operand of each operator.
ENDS_OR = {"||", "?", ":", ",", ";", "return", "=", "|=", "&=", "^=", "+=", "-="}
ENDS_AND = ENDS_OR | {"&&"}
ENDS_COMPARISON = ENDS_AND | {"==", "!=", "&", "|", "^"}
OFF_BY_ONE = {"<": "<=", "<=": "<", ">": ">=", ">=": ">"}


@dataclass(eq=False)
class DrawnFault:
    begin: int  # offsets in the file's text
    end: int
    new: str
    switched: str  # the text for switches.h, with NUMBER_OF_FAULT for its switch
    name: str = ""
    file: str = ""
    description: str = ""
    tests = ()

    def planted(self, tree):
        text = (tree / self.file).read_text()
        return text[:self.begin] + self.new + text[self.end:]

    def overlaps(self, other):
        return self.file == other.file and self.begin < other.end and other.begin < self.end


class Function:
    """The body of a function. Each of KINDS yields its possible faults of one kind."""

    def __init__(self, text, body):
        self.text, self.body = text, body
        self.tokens = list(TOKEN.finditer(body.string, *body.span()))
        self.words = [token[0] for token in self.tokens]

    def places(self, *words):
        return [at for at, word in enumerate(self.words) if word in words]

    def operand(self, at, step, ends=()):
        """Returns the offsets of the expression before (step -1) or after (step 1) a token."""
        inward, outward = (OPENING, CLOSING)[::step]
        depth, last = 0, at
        while True:
            word = self.words[last + step]
            if depth == 0 and (word in outward or word in ends):
                break
            if word in inward:
                depth += 1
            elif word in outward:
                depth -= 1
            last += step
        first, last = sorted((at + step, last))
        return self.tokens[first].start(), self.tokens[last].end()

    def negated_conditions(self):
        for at in self.places("if"):
            begin, end = self.operand(at + 1, 1)
            old = self.text[begin:end]
            yield DrawnFault(begin, end, f"!({old})", f"!({old}) == mutant_acts(NUMBER_OF_FAULT)")

    def dropped_conditions(self):
        """A dropped condition is still evaluated, but its value is ignored."""
        values = {}
        for operator, ends, neutral in (("&&", ENDS_AND, 1), ("||", ENDS_OR, 0)):
            for at, step in itertools.product(self.places(operator), (-1, 1)):
                values[self.operand(at, step, ends)] = neutral
        for at in self.places("if"):
            begin, end = self.operand(at + 1, 1)
            if (begin, end) == self.operand(at + 1, 1, ENDS_AND):
                # A guard goes with its condition. Any other statement becomes unconditional.
                is_guard = re.match(r"\)\s+(\{[^{}]*\s)?(return|continue|break|goto)\b",
                                    self.body.string[end:])
                values[begin, end] = 0 if is_guard else 1
        for (begin, end), value in values.items():
            old = self.text[begin:end]
            yield DrawnFault(begin, end, f"((void)({old}), {value})",
                             f"mutant_choose(NUMBER_OF_FAULT, {old}, {value})")

    def bounds(self):
        for at in self.places(*OFF_BY_ONE):
            if self.words[at + 1] == "&":  # an address, which operand() takes for an operator
                continue
            before, after = (self.operand(at, step, ENDS_COMPARISON) for step in (-1, 1))
            left, right = self.text[slice(*before)], self.text[slice(*after)]
            old, new = self.words[at], OFF_BY_ONE[self.words[at]]
            yield DrawnFault(before[0], after[1], f"{left} {new} {right}",
                             f"MUTANT_BOUND(NUMBER_OF_FAULT, ({left}), {old}, {new}, ({right}))")

    def dropped_assignments(self):
        """A variable keeps its first assignment: the compiler warns of an uninitialised one."""
        for match in ASSIGNMENT.finditer(self.body.string, *self.body.span()):
            before = self.body.string[self.body.start():match.start()]
            is_statement = re.search(r"([;{}):]|else)\s*\Z", before)
            is_first = (match[1].isidentifier() and match[2].startswith(" =") and
                        not re.search(rf"[\s*(]{match[1]} =\s", before))
            if is_statement and not is_first and match[0].count("(") == match[0].count(")"):
                old = self.text[slice(*match.span())]
                yield DrawnFault(*match.span(), "(void)0",
                                 f"mutant_acts(NUMBER_OF_FAULT) ? (void)0 : (void)({old})")


KINDS = {"negated": Function.negated_conditions, "ignored": Function.dropped_conditions,
         "off by one": Function.bounds, "dropped": Function.dropped_assignments}


def digest(*parts):
    return hashlib.sha256(" ".join(map(str, parts)).encode()).hexdigest()


def blank(match):
    """Keeps the offsets. A literal becomes one token, and all else becomes white space."""
    return ("0" if match[0][0] in "\"'" else " ") * len(match[0])


def faults_in(root, file, kind):
    text = (root / file).read_text()
    seen = Counter()
    for body in FUNCTION_BODY.finditer(NOT_CODE.sub(blank, text)):
        for fault in KINDS[kind](Function(text, body)):
            old = " ".join(text[fault.begin:fault.end].split())
            line = text.count("\n", 0, fault.begin) + 1
            seen[old] += 1
            fault.file = file
            fault.name = f"{Path(file).stem}-{digest(file, kind, old, seen[old])[:5]}"
            fault.description = f"{file}:{line}: {kind}: {old}"
            yield fault


def draw(root, seed, count, paths):
    """Returns up to `count` faults. Each path, a file or a folder, and each kind has its turn."""
    queues = []
    for kind, path in itertools.product(KINDS, paths):
        files = [root / path] if (root / path).is_file() else (root / path).rglob("*.[ch]")
        faults = [fault for file in files
                  for fault in faults_in(root, str(file.relative_to(root)), kind)]
        queues.append(sorted(faults, key=lambda fault: digest(seed, fault.name)))
    drawn = []
    for queue in itertools.cycle(queues):
        if len(drawn) == count or not any(queues):
            break
        while queue and any(map(queue[-1].overlaps, drawn)):
            queue.pop()
        if queue:
            drawn.append(queue.pop())
    return sorted(drawn, key=lambda fault: (fault.file, fault.begin))

#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""prose.py words|columns|comments FILE...: checks the rules of "Prose" in CONTRIBUTING.md.

`words` reads documents, comments, and strings that contain a space. `columns` measures lines.
`comments` looks for functions in headers, and static ones, that have no comment of their own.
All print FILE:LINE and the rule for each violation, and exit with 1 if there is any.
"""
import os
import re
import sys

MAX_COLUMNS = 100
GENERATED = "docs/man/dfwctl.8"

# A word is code if it is part of a variable, member, option, path, call or assignment.
PRONOUN = r"(?i)(?<![\w$./-])(?<!->)(?:who|what)(?:ever)?(?![\w=(\[/-]|\.\w)"
RULES = [
    (PRONOUN, 'name the noun instead of "{}"'),
    (r"\bOf(?=\s)", 'begin the sentence with its subject, not with "{}"'),
]
# Words that the field does not use, and its words for them. As code, or quoted alone, they are
# names that release 0.2 has fixed. "~" stands for the gap between two words.
OLD_WORDS = {
    "graves?|bur(?:y|ies|ied)|mourn(?:s|ed)?": "tombstone",
    "buddy(?!~system)|buddies": "replica host",
    "charters?": "trust bundle",
    "doors?": "connection limiter",
    "trials?": "commit-confirm",
    "keepers?": "watchdog",
    "candidate~polic(?:y|ies)": "staged policy",
    "ration(?:s|ed)?": "rate limit",
    "speaker": "worker",
    "former": "previous",
    "living": "active",
    "in(?:to)?~force": "active",
    r"(?<!\|)(?<!chain.)(?<!jump.)shuts?(?!~(?:\w+~)?down)": "blocked",
    "(?:no|of|makes?)~room|room~for": "space",
}
WORD_RULES = [(rf"(?i)(?<![\w$%./-])(?:{old})(?![\w=(\[/-]|\.\w)".replace("~", r"[\s*#]+"),
               f'write "{new}" instead of "{{}}"') for old, new in OLD_WORDS.items()]
# A comment that begins with "of". A line that continues the comment above it may do so.
GENITIVE = r"(?:/\*[\s*]*|//\s*|#\s*)(of)\s"
# Code inside prose: `code`, a {field}, a single quoted word, an escape, a man page's literal.
CODE = r"""`[^`\n]*`|\{[^{}\s]*\}|(\\?["'])\w+\1|\\[nt]|\b(?:Li|Ic|Cm|Fl) \w+|\\fB\w+"""

DOUBLE = r'"(?:\\[\s\S]|[^"\\\n])*"'
SINGLE = r"'(?:\\.|[^'\\\n])*'"
SLASHES = r"/\*[\s\S]*?\*/|//.*"
HASH = r"(?<!\S)#.*"
# The parts of a file that may hold prose, by language.
TEXTS = {
    "c": [SLASHES, DOUBLE, SINGLE],
    "javascript": [SLASHES, DOUBLE, SINGLE, r"`(?P<inner>[^`]*)`"],
    "python": [HASH, r'"""[\s\S]*?"""', r"'''[\s\S]*?'''", DOUBLE, SINGLE],
    "shell": [HASH, DOUBLE, SINGLE],  # unquoted text in a here-document is not read
    "document": [r".*\n?"],
}
SUFFIXES = {
    "c": ".c .h .y .l .css",
    "javascript": ".js .jsx",
    "python": ".py",
    "shell": ".sh .guest Makefile",
    "document": ".md .5 .7 .8 .html .in",
}


def language_of(path, text):
    """Returns None for a file that is not checked, such as data."""
    for language, suffixes in SUFFIXES.items():
        if path.endswith(tuple(suffixes.split())):
            return language
    if text.startswith("#!"):
        return "python" if "python" in text.partition("\n")[0] else "shell"
    return None


def continues_comment(text, start):
    """Is the comment at `start` alone on its line, below a line of the same kind?"""
    *_, above, before = ["", *text[:start].rsplit("\n", 2)]
    marker = "#" if text[start] == "#" else "//"
    return (text.startswith(marker, start) and not before.strip()
            and above.lstrip().startswith(marker + " "))


def check_words(path, text):
    language = language_of(path, text)
    # The entries of past releases stay as they were published.
    rules = RULES if os.path.basename(path) == "CHANGELOG.md" else RULES + WORD_RULES
    for part in re.finditer("|".join(TEXTS[language]), text):
        if not re.search(r"\s", part[0]):
            continue
        genitive = language != "document" and re.match(GENITIVE, part[0])
        if genitive and not continues_comment(text, part.start()):
            line = text.count("\n", 0, part.start() + genitive.start(1)) + 1
            yield line, 'begin the comment with its subject, not with "of"'
        group = part.lastgroup or 0
        prose = re.sub(CODE, lambda code: " " * len(code[0]), part[group])
        for pattern, rule in rules:
            for word in re.finditer(pattern, prose):
                line = text.count("\n", 0, part.start(group) + word.start()) + 1
                yield line, rule.format(word[0])


def check_columns(path, text):
    for number, line in enumerate(text.split("\n"), 1):
        columns = len(line.expandtabs(8))
        table_or_output = path.endswith(".md") and line.startswith(("|", "    "))
        if columns > MAX_COLUMNS and not table_or_output:
            yield number, f"has {columns} columns, the limit is {MAX_COLUMNS} (a tab counts as 8)"


def check_comments(path, text):
    lines = text.split("\n")
    start = "(?=static)" if path.endswith(".c") else "(?!typedef|extern)"
    for number, (above, line) in enumerate(zip(lines, lines[1:]), 2):
        function = re.match(start + r"[a-z][\w *]*?[ *](\w+)\(", line)
        if function and not re.fullmatch(r"(/\*| \*).*(?<=\*)/| \*/", above):
            yield number, f"{function[1]}() has no comment"


def main():
    checks = {"words": check_words, "columns": check_columns, "comments": check_comments}
    if len(sys.argv) < 3 or sys.argv[1] not in checks:
        print(__doc__, end="", file=sys.stderr)
        return 2
    status = 0
    for path in sys.argv[2:]:
        with open(path, encoding="utf-8", errors="replace") as file:
            text = file.read()
        if os.path.normpath(path) == GENERATED or not language_of(path, text):
            continue
        for line, rule in sorted(checks[sys.argv[1]](path, text)):
            print(f"{path}:{line}: {rule}")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())

# SPDX-License-Identifier: GPL-2.0
"""Finds the files of the tree that a test reads, for selftests/run.

A test reads what its code names outside comments, and what those files name in turn. A path that
ends in a variable, such as "data/walks/%s" or "$ROOT/docs/$name", stands for all files that begin
like it. A script that hands on "$ROOT" itself reads the whole tree.
"""

import bisect
import os
import re
from functools import cache
from pathlib import Path

COMMENT = re.compile(r'(?m)^\s*((#(?!include)|//|/\*|\*( |/|$)).*|"""[^"]*""")')
# Any word may be the name of a file. Only those that begin at a known place may stand for several.
WORD = re.compile(r"[\w.-][\w./-]*\.\w+")
PLACE = (r'\$(?:ROOT|HERE)"?/|\$\(dirname [^)]*\)"?/|(?:/ |with_name\()"|'
         r"(?<![\w/-])(?=(?:selftests|docs|contrib|packaging|tools)/\w)")
PATH = re.compile(rf"(?:{PLACE})([\w./-]*\w[\w./-]*)([$*{{%]?)")
MODULE = re.compile(r"\b(?:import|from) (\w+)")
WHOLE_TREE = re.compile(r'\$ROOT"?(\s|/[${*])|(\$HERE|\.\.)/\$|\$BUILD/\.\."')
# A script names its page in that variable. lib.sh hands on $ROOT only for the commits of releases,
# and for programs of the build.
NOT_READ = re.compile(r'docs/\$PAGE|-C "\$ROOT" (archive|log|build/)')
# Files that are only read, and so name no others.
DATA = re.compile(r"docs/|selftests/(data|fuzz/corpus)/|selftests/(table|skips)$|.*\.md$")
BASES = ("", "selftests", "selftests/support", "selftests/support/kubernetes", "docs")


class Tree:
    """The tree's files, by their paths from its top."""

    def __init__(self, root: Path, build: Path):
        self.root = root
        self.names = []
        for folder, folders, files in os.walk(root):
            folders[:] = [name for name in folders if name not in (".git", "__pycache__") and
                          Path(folder, name) not in (build, root / "build")]
            self.names += [os.path.relpath(f"{folder}/{name}", root) for name in files
                           if name != ".git"]
        self.names.sort()
        self.code_of = cache(self.read_code)
        self.named_by = cache(self.find_named)

    def beginning_with(self, prefix: str) -> list[str]:
        first = bisect.bisect_left(self.names, prefix)
        return self.names[first:bisect.bisect_left(self.names, prefix + "\x7f")]

    def read_code(self, name: str) -> str:
        """Its text without comments. The product's C counts by the programs that it becomes."""
        is_product = name.endswith((".c", ".h")) and not name.startswith("selftests/")
        if is_product or DATA.match(name) or not (self.root / name).is_file():
            return ""
        return NOT_READ.sub("", COMMENT.sub("", (self.root / name).read_text(errors="replace")))

    def find_named(self, name: str) -> set[str]:
        code = self.code_of(name)
        if name.startswith("selftests/") and WHOLE_TREE.search(code):
            return set(self.names)
        files = {*WORD.findall(code), *(f"{module}.py" for module in MODULE.findall(code))}
        files |= {word.partition("/")[2] for word in files}  # after a variable
        found = set()
        for base in (*BASES, os.path.dirname(name)):
            found.update(os.path.normpath(os.path.join(base, word)) for word in files)
            for word, variable in PATH.findall(code):
                path = os.path.normpath(os.path.join(base, word))
                is_begun = variable and not word.endswith("/")
                found.update([path], self.beginning_with(path if is_begun else f"{path}/"))
        return found.intersection(self.names)

    def read_by(self, *prefixes: str) -> set[str]:
        """The files that begin with these prefixes, and all that they read."""
        found = set()
        new = {name for prefix in prefixes for name in self.beginning_with(prefix)}
        while new and len(found) < len(self.names):
            found |= new
            new = set().union(*map(self.named_by, new)) - found
        return found

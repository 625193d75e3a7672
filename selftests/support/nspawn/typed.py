#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""
typed.py [--loosely] FILE SECTION COMMAND...: runs the commands that a document shows.
typed.py --untested JOURNAL: lists the commands of the manual that no test has run.

FILE is in Markdown, SECTION the text of a heading, or empty for the whole page.
COMMAND runs its further arguments on a machine.
The script prints a TAP line for each command, and exits with 1 if one fails. It knows three kinds
of indented blocks:

    # dfwctl status                 a command after root's prompt, and its output
    sudo make demo                  a command, in a block without prompts: it must succeed
    group web { tag app=web }       a file: the text before the block ends with `NAME`: or begins a
                                    path in /etc. The latter is tried, and taken away again

Output must match the document, except for the spaces and counters of a table, which depend on time
and traffic. A zero must stay zero.

--loosely is for examples that were not made one after the other: a command has to succeed, or to
fail as shown, and where output is shown, each table to have the columns of one in the manual.

Each command that runs is recorded in the file $DFW_TYPED, as "PAGE<tab>FIRST LINE". Commands that
are listed in the file `elsewhere` are left to the tests that it names.
"""

import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path

DOCS = Path(__file__).resolve().parents[3] / "docs"
# The name of another host may stand before it.
PROMPT = re.compile(r"(\w*)[#$] (.*)")
# A block that starts like this is a policy, a configuration or output. Any other holds commands.
DATA = re.compile(r"(group|tier|default|server) |service \S+ \{|name,|sep=|"
                  r"[\w-]+: |\[\w|\{\"|[A-Z]{4,} |VERDICT=|PUT /|module\(")
# Its pages describe the implementation, and their blocks are diagrams and formats.
INTERNALS = DOCS / "dev"
# Optional features: a word in the block, and the program that the block then needs.
NEEDS = {"libvirt": "virsh", "virsh": "virsh", "fail2ban": "fail2ban-client", "bpftool": "bpftool"}


def section(path, heading):
    """The blocks under a heading, each with the text before it."""
    here, text, block, blocks, ended = "", [], [], [], False
    page = re.sub(r"(?ms)^ *```.*?\n(.*?)^ *```$", lambda code: textwrap.indent(code[1], " " * 4),
                  Path(path).read_text(encoding="utf-8"))
    for line in page.splitlines() + ["# end"]:
        if (line.startswith("    ") and (block or ended)) or (block and not line):
            block.append(line[4:])
            continue
        if block and heading in ("", here):
            blocks.append((" ".join(text), textwrap.dedent("\n".join(block)).rstrip().split("\n")))
        if block or (ended and line):
            text = []
        block, ended = [], not line
        if re.match("##? ", line):
            here = line.lstrip("# ")
        elif line and not line.startswith("#"):
            text.append(line)
    return blocks


def continues(command):
    """Whether the shell would ask for a further line."""
    return command.endswith(("|", "\\", ",")) or command.count("'") % 2 == 1


def talks(lines):
    """[command, output or None] of each command of a block."""
    prompted = PROMPT.fullmatch(lines[0])
    found = []
    for line in lines:
        prompt = PROMPT.fullmatch(line)
        if found and continues(found[-1][0]) and not found[-1][1]:
            found[-1][0] += "\n" + line
        elif prompt:
            found.append([prompt[2], []])
        elif prompted:
            found[-1][1].append(line)
        else:
            found.append([line, None])
    return found


def key(path, command):
    """Identifies a command by its page and its first line."""
    return os.path.relpath(os.path.realpath(path), DOCS) + "\t" + command.split("\n")[0]


def elsewhere():
    """Maps the key of each command in the file `elsewhere` to (test, text in that test)."""
    text = Path(__file__).with_name("elsewhere").read_text(encoding="utf-8")
    entries = re.findall(r"(?m)^(\S+\.md): (.*)\n    (\S+): (.*)", text)
    return {f"{page}\t{command}": (test, call) for page, command, test, call in entries}


def untested(journal):
    """Returns a message for each command that has not run, and for each outdated exception."""
    commands = set()
    for page in DOCS.rglob("*.md"):
        if page.parent == INTERNALS:
            continue
        for _, lines in section(page, ""):
            if not DATA.match(lines[0]):
                commands.update(key(page, command) for command, _ in talks(lines))
    covered = set(Path(journal).read_text(encoding="utf-8").splitlines())
    problems = []
    for command, (test, call) in elsewhere().items():
        if command not in commands:
            problems.append(f"no longer in the manual: {command}")
        elif call in (DOCS.parent / "selftests" / test).read_text(encoding="utf-8"):
            covered.add(command)
    return problems + [f"no test runs {command}" for command in sorted(commands - covered)]


def headers(lines):
    return [line.split() for line in lines if re.fullmatch(r"[A-Z][A-Z ]+", line)]


def shape(lines):
    """Masks the parts of the output that depend on time and traffic."""
    table = headers(lines[:1])

    def cell(text):
        text = re.sub(r"\b(\d+(ms|us|[smhd]))+", "TIME", text)
        return "N" if text != "0" and re.fullmatch(r"\d+(\.\d)?[kMGT]?", text) else text

    if not table:
        return [re.sub(r"\s+", " ", line.strip()) for line in lines]
    return [[cell(word) for word in line.split()] for line in lines]


class Machine:
    def __init__(self, path, enter, tables):
        self.path = path
        self.prefix = "set -o pipefail; "  # followed by the page's `export` and `cd` commands
        self.enter = enter
        self.tables = tables  # the headers that are enough, or None
        self.failed = 0

    def run(self, command, stdin=None):
        done = subprocess.run(
            [*self.enter, "bash", "-c", "cd /root && " + command],
            input=stdin or "",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=600,
            check=False,
        )
        return done.returncode, done.stdout.rstrip("\n").split("\n") if done.stdout.strip() else []

    def tell(self, what, reason):
        print(("not ok - " if reason else "ok - ") + what.split("\n")[0])
        if reason:
            self.failed += 1
            print("\n".join("# " + line for line in reason), flush=True)

    def type(self, command, shown):
        if key(self.path, command) in elsewhere():
            return
        with open(os.environ.get("DFW_TYPED", os.devnull), "a", encoding="utf-8") as journal:
            print(key(self.path, command), file=journal)
        status, said = self.run(self.prefix + command)
        if command.startswith(("export ", "cd ")):
            self.prefix += command.partition(" && ")[0] + "; "
        wrong = []
        if self.tables is not None:
            fails = bool(shown) and shown[0].startswith("dfwctl: ")
            same = not shown or all(header in self.tables for header in headers(said))
            ok = same and (status != 0 or said[-1:] == shown[-1:] if fails else status == 0)
        else:
            ok = shape(said) == shape(shown) if shown else status == 0
        if not ok and shown:
            wrong = ["the document shows:", *shown, "the machine says:", *said]
        elif not ok:
            wrong = [f"exit status {status}", *said[-5:]]
        self.tell(command, wrong)

    def write(self, name, lines):
        text = "\n".join(lines) + "\n"
        status, said = self.run(f"cat >{name}", text)
        self.tell(f"{name} is written", said if status else [])

    def tries(self, name, lines):
        """A setting that a reader may want: dfwd has to take it."""
        text = "\n".join(lines) + "\n"
        status, said = self.run(
            f"cp -p {name} before 2>/dev/null; cat >>{name}; dfwd --check; status=$?;"
            f" rm {name}; [ ! -e before ] || mv before {name}; exit $status",
            text,
        )
        self.tell(f"{name} may say so: {lines[0]}", said if status else [])

    def block(self, text, lines):
        for word, program in NEEDS.items():
            if word in " ".join(lines) and self.run(f"command -v {program}")[0]:
                print(f"ok - {lines[0]} # SKIP needs {program}")
                return
        if self.tables is not None and DATA.match(lines[0]):
            return
        name = re.search(r"`([\w.-]+)`:$", text)
        settings = re.search(r"/etc/[\w./-]+\.conf\b", text)
        if not DATA.match(lines[0]):
            pass
        elif name:
            return self.write(name[1], lines)
        elif settings:
            return self.tries(settings[0], lines)
        for command, shown in talks(lines):
            self.type(command, shown)


def main():
    if sys.argv[1] == "--untested":
        return "\n".join(untested(sys.argv[2])) or 0
    loosely = sys.argv[1] == "--loosely"
    path, heading, *enter = sys.argv[1 + loosely :]
    text = [line.strip() for page in DOCS.rglob("*.md") for line in page.open(encoding="utf-8")]
    machine = Machine(path, enter, headers(text) if loosely else None)
    blocks = section(path, heading)
    if not blocks:
        machine.tell(f"{path}: {heading}", ["there is nothing to type"])
    for text, lines in blocks:
        machine.block(text, lines)
    return machine.failed > 0


if __name__ == "__main__":
    sys.exit(main())

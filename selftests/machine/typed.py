#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""
typed.py [--loosely] FILE SECTION COMMAND...: runs the commands that a document shows.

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
fail as shown, and each table to have the columns of one in the manual. Only prompted commands
are run.
"""

import re
import subprocess
import sys
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
# The name of another host may stand before it.
PROMPT = re.compile(r"(\w*)# (.*)")
# Optional features: a word in the block, and the program that the block then needs.
NEEDS = {"libvirt": "virsh", "virsh": "virsh", "fail2ban": "fail2ban-client", "bpftool": "bpftool"}


def section(path, heading):
    """The blocks under a heading, each with the text before it."""
    here, text, block, blocks, ended = "", [], [], [], False
    for line in open(path, encoding="utf-8").read().splitlines() + ["# end"]:
        if line.startswith("    ") or (block and not line):
            block.append(line[4:])
            continue
        if block and heading in ("", here):
            blocks.append((" ".join(text), "\n".join(block).rstrip().split("\n")))
        if block or (ended and line):
            text = []
        block, ended = [], not line
        if re.match("##? ", line):
            here = line.lstrip("# ")
        elif line:
            text.append(line)
    return blocks


def talks(lines):
    """[command, output or None] of each command of a block."""
    prompted = PROMPT.fullmatch(lines[0])
    found = []
    for line in lines:
        prompt = PROMPT.fullmatch(line)
        if found and found[-1][0].endswith(("|", "\\")) and not found[-1][1]:
            found[-1][0] += "\n" + line
        elif prompt:
            found.append([prompt[2], []])
        elif prompted:
            found[-1][1].append(line)
        else:
            found.append([line, None])
    return found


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
    def __init__(self, enter, tables):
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
        status, said = self.run(command)
        wrong = []
        if self.tables is not None:
            fails = bool(shown) and shown[0].startswith("dfwctl: ")
            same = all(header in self.tables for header in headers(said))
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
        if self.tables is not None and not PROMPT.fullmatch(lines[0]):
            return
        name = re.search(r"`([\w.-]+)`:$", text)
        settings = re.search(r"/etc/[\w./-]+\.conf\b", text)
        if PROMPT.fullmatch(lines[0]):
            pass
        elif name:
            return self.write(name[1], lines)
        elif settings:
            return self.tries(settings[0], lines)
        for command, shown in talks(lines):
            self.type(command, shown)


def main():
    loosely = sys.argv[1] == "--loosely"
    path, heading, *enter = sys.argv[1 + loosely :]
    text = [line.strip() for page in DOCS.rglob("*.md") for line in page.open(encoding="utf-8")]
    machine = Machine(enter, headers(text) if loosely else None)
    blocks = section(path, heading)
    if not blocks:
        machine.tell(f"{path}: {heading}", ["there is nothing to type"])
    for text, lines in blocks:
        machine.block(text, lines)
    return machine.failed > 0


if __name__ == "__main__":
    sys.exit(main())

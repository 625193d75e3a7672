#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""Prints each BPF map and SQL table that the manual's list lacks, or has in excess."""
import pathlib
import re
import sys

DOCUMENT = "docs/dev/shared-resources.md"
MAP = r'\b(?!name\b)(\w+)\s+SEC\("\.maps"\)|^DFW_OUTER\((\w+),'
TABLE = r"CREATE (?:VIRTUAL )?TABLE (?:IF NOT EXISTS )?(\w+)"
DATABASES = {"libdfw/store/sync_db.c": ["sync.db"], "libdfw/store/flow_db.c": ["flows.db"],
             "libdfw/store/migrations/sync.c": ["sync.db"],
             "libdfw/store/migrations/migrations.h": ["state.db", "sync.db"]}


def defined():
    """Returns the pairs (heading of its list, name) of all maps and tables in the sources."""
    found, dropped = set(), set()
    for folder in pathlib.Path().iterdir():
        if folder.name in ("build", "selftests", ".git") or not folder.is_dir():
            continue
        for path in folder.rglob("*.[ch]"):
            text = path.read_text()
            found |= {("BPF maps", "".join(names)) for names in re.findall(MAP, text, re.M)}
            found |= {("Tables of " + database, name) for name in re.findall(TABLE, text)
                      for database in DATABASES.get(str(path), ["state.db"])}
            dropped |= set(re.findall(r"DROP TABLE (\w+)", text))
    return {(heading, name) for heading, name in found if name not in dropped}


def listed():
    """Likewise, for the names in the first column of the rows that have all three cells."""
    found = set()
    heading = ""
    for line in pathlib.Path(DOCUMENT).read_text().splitlines():
        row = re.fullmatch(r"\| (.+) \| \S.* \| \S.* \|", line)
        if line.startswith("#"):
            heading = line.lstrip("# ")
        elif row and heading.startswith(("BPF maps", "Tables of ")):
            found |= {(heading, name) for name in re.findall(r"`(\w+)`", row[1])}
    return found


def main():
    in_sources, in_document = defined(), listed()
    for heading, name in sorted(in_sources - in_document):
        print(f'{DOCUMENT}: "{heading}" lacks `{name}`: say who pays for it, and what sweeps it')
    for heading, name in sorted(in_document - in_sources):
        print(f'{DOCUMENT}: "{heading}" has `{name}`, which does not exist')
    return in_sources != in_document


if __name__ == "__main__":
    sys.exit(main())

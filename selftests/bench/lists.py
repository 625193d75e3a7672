# SPDX-License-Identifier: GPL-2.0
"""Rows of a list of a million blocked addresses, in turns with nftables and the release."""
import json
import random
import socket
import statistics
import time
from changes import release_build, timed
from frames import progress
from place import Dfw, Host, inside
from report import MEMORY_LIMIT, given_up, release_row

ADDRESSES = 1000000
DIFFER = ADDRESSES // 100
APPLIES = 5     # in each round
SETTLE_S = 2.5  # dfwd frees memory and syncs its journal once a second


def write(path, text):
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    return path


def megabytes(daemon, field="VmRSS"):
    kilobytes = 0
    for pid in daemon.pids():
        with open(f"/proc/{pid}/status", encoding="ascii") as file:
            kilobytes += sum(int(line.split()[1]) for line in file if line.startswith(field))
    return kilobytes / 1024


def changes(daemon, wanted, *words):
    """The ms that a command takes. Its result must have the numbers in `wanted`."""
    def work():
        result = json.loads(daemon.ctl("-j", *words))
        if any(result[key] != wanted[key] for key in wanted):
            raise RuntimeError(f"dfwctl {' '.join(words)}: {result}, not {wanted}")

    return timed(daemon, work)[""]


def applies(daemon, number):
    """The ms to apply one rule. Its prefix holds a part of the list."""
    path = daemon.policy_file({"a": [(f"{16 + number % 4 * 8}.0.0.0/5", "tcp", 1000 + number)]})
    return timed(daemon, lambda: daemon.ctl("policy", "apply", path))[""]


def nft_loads(space, path):
    begin = time.monotonic()
    inside(space, "nft", "-f", path)
    took = 1000 * (time.monotonic() - begin)
    inside(space, "nft", "flush", "ruleset")
    time.sleep(SETTLE_S)  # the kernel frees the set
    return took


def write_lists(folder):
    """The list, one that differs in 1 %, and the first for nft. The addresses are in no order."""
    numbers = random.Random(1).sample(range(11 << 24, 75 << 24), ADDRESSES + DIFFER)
    texts = [socket.inet_ntoa(number.to_bytes(4, "big")) + "\n" for number in numbers]
    return (write(folder + "/old", "".join(texts[:ADDRESSES])),
            write(folder + "/new", "".join(texts[DIFFER:])),
            write(folder + "/nft", "table inet bench { set blocked { type ipv4_addr; "
                  f"elements = {{ {','.join(texts[:ADDRESSES])} }}\n}}\n}}\n"))


def one_round(daemon, bare, files, turn):
    old, new, for_nft = files
    got = {"nft": nft_loads(bare.host.space, for_nft),
           "load": changes(daemon, {"added": ADDRESSES}, "block", "--file", old)}
    time.sleep(SETTLE_S)
    got["memory"] = megabytes(daemon)
    got["replace"] = changes(daemon, {"added": DIFFER, "removed": DIFFER, "members": ADDRESSES},
                             "block", "--replace", "--file", new)
    time.sleep(SETTLE_S)
    pairs = [(applies(daemon, n), applies(bare, n))
             for n in range(turn * APPLIES, (turn + 1) * APPLIES)]
    got["beside"], got["bare"] = map(statistics.median, zip(*pairs))
    got["unblock"] = changes(daemon, {"members": 0}, "unblock", "--file", new)
    time.sleep(SETTLE_S)
    got["kept"] = megabytes(daemon) - megabytes(bare)
    return got


def lists(options):
    daemon, bare = (Dfw(Host(name, ["a"]), {}) for name in ("ll", "lb"))
    release = Dfw(Host("lr", ["a"]), {}, build=release_build(options))
    files = write_lists(daemon.work)
    changes(release, {"added": ADDRESSES}, "block", "--file", files[0])
    time.sleep(SETTLE_S)
    then = megabytes(release)
    release.daemon.kill()
    rounds = []
    for turn in range(options.rounds):
        progress(f"lists, round {turn + 1} of {options.rounds}")
        rounds.append(one_round(daemon, bare, files, turn))

    def median(key):
        return statistics.median(got[key] for got in rounds)

    def percent(key, of):
        return statistics.median(100 * got[key] / got[of] for got in rounds)

    memory = max(got["memory"] for got in rounds)
    return [release_row("list, memory of dfwd", memory, then, "MB", MEMORY_LIMIT),
            {"name": "list, block --replace / block --file", "figure": percent("replace", "load"),
             "unit": "%", **given_up(20, floor=14, bound=33)}] + [
        {"name": "list, " + name, "figure": figure, "unit": unit, "limit": limit}
        for name, figure, unit, limit in (
            ("memory of dfwd at its peak", megabytes(daemon, "VmHWM"), "MB", None),
            ("memory kept after unblock", max(got["kept"] for got in rounds), "MB", 5),
            ("nft -f into a set", median("nft"), "ms", None),
            ("block --file", median("load"), "ms", None),
            ("block --file / nft", percent("load", "nft"), "%", 100),
            ("block --replace, 1 % differs", median("replace"), "ms", None),
            ("unblock --file", median("unblock"), "ms", None),
            ("policy apply without it", median("bare"), "ms", None),
            ("policy apply beside it", median("beside"), "ms", None),
            ("policy apply beside it / without", percent("beside", "bare"), "%", 200))]

# SPDX-License-Identifier: GPL-2.0
"""The classifier on the ClassBench sets in DFW_CLASSBENCH: its time, also in turns with DPDK's, and
the memory of its tables against the release."""
import glob
import json
import os
import statistics
import struct
import subprocess
from changes import release_build
from frames import progress
from place import BUILD, ROOT, Dfw, Host
from report import MEMORY_LIMIT, given_up, release_row


def classify(path, *words):
    return subprocess.run([BUILD + "/selftests/bench/classify", *words, path], cwd=ROOT,
                          stdout=subprocess.PIPE, text=True, check=True).stdout


def has_dpdk():
    return "librte_acl.so." in subprocess.run(["/sbin/ldconfig", "-p"], stdout=subprocess.PIPE,
                                              text=True, check=True).stdout


def bpftool(*words):
    return json.loads(subprocess.run(["bpftool", "-j", "map", *words], stdout=subprocess.PIPE,
                                     text=True, check=True).stdout)


def word_in(pin, index, offset=0):
    """The 32-bit word at that offset in an element of a pinned array."""
    key = [str(byte) for byte in struct.pack("I", index)]
    value = bytes(int(byte, 16) for byte in bpftool("lookup", "pinned", pin, "key", *key)["value"])
    return struct.unpack_from("I", value, offset)[0]


def table_kib(daemon, policy):
    """Applies the policy. Returns the memory of the maps that decide packets to the vport."""
    with open(daemon.work + "/set.dfw", "w", encoding="ascii") as file:
        file.write(policy)
    daemon.ctl("policy", "apply", file.name)
    pins = f"/sys/fs/bpf/dfw/{daemon.instance}/"
    ruleset = word_in(pins + "vports/a/config", 0, 8)  # struct dfw_vport_config: ruleset[DFW_IN]
    tables = word_in(pins + "rulesets", ruleset, 4)    # struct dfw_ruleset: tables
    inner = [word_in(pins + name, ruleset) for name in ("rule_infos", "row_refs", "row_chunks")]
    shared = ("addr_exact", "addr_prefix4", "addr_prefix", "l4_classes", "class_parts")
    inner += [word_in(pins + name, tables) for name in shared]
    return sum(bpftool("show", "id", str(one))["bytes_memlock"] for one in inner) / 1024


def memory_row(paths, options):
    daemons = [Dfw(Host(name, ["a"]), {}, build=build)
               for name, build in (("kr", release_build(options)), ("kt", BUILD))]
    pairs = [[table_kib(daemon, policy) for daemon in daemons]
             for policy in (classify(path, "--policy") for path in paths)]
    then, now = (statistics.geometric_mean(side) for side in zip(*pairs))
    return release_row(f"classifier, tables, mean of {len(paths)} sets", now, then, "KiB",
                       MEMORY_LIMIT)


def dpdk_rows(figures):
    ratios = {one["name"]: one["ns"] / one["ns_dpdk"] for one in figures if one["ns_dpdk"]}
    if ratios:
        ratios[f"mean of {len(ratios)} sets"] = statistics.geometric_mean(ratios.values())
    return [{"name": f"classifier / DPDK, {name}", "figure": 100 * ratio, "unit": "%",
             **(given_up(100, floor=60, bound=165) if name.startswith("mean") else {"limit": None})}
            for name, ratio in ratios.items()]


def classifier(options):
    """Means are geometric, and over the sets of 10,000 rules. --quick takes only these sets."""
    folder = os.environ.get("DFW_CLASSBENCH")
    paths = sorted(glob.glob(os.path.join(os.path.abspath(folder), "*.rules"))) if folder else []
    large = [path for path in paths if "10k" in os.path.basename(path)]
    if not paths:
        progress("the classifier is left out: DFW_CLASSBENCH names no folder of *.rules")
        return {}
    peer = ["--dpdk"] if has_dpdk() else []
    if not peer:
        progress("DPDK's classifier is left out: `apt-get install librte-acl23` installs it")
    figures = []
    for path in large if options.quick else paths:
        progress("classifier, " + os.path.basename(path))
        for few, words in ((True, ["--rules", "10"]), (False, peer if path in large else [])):
            one = json.loads(classify(path, "--json", "--rounds", str(options.rounds), *words))
            figures.append({"name": os.path.basename(one.pop("file")), "first_10": few} | one)
    return {"classifier": figures,
            "rows": dpdk_rows(figures) + ([memory_row(large, options)] if large else [])}

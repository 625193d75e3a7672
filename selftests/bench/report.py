# SPDX-License-Identifier: GPL-2.0
"""The bench's output: the table, the targets, the comparison with a baseline."""

RELEASE = "0.7.0"  # the one that this build is compared with
LAST_RELEASE = "0.9.0"  # likewise, for the loads from VM to VM
NO_BYPASS = "no bypass"
# Limits of a figure's ratio to the release's.
SLOWER_LIMIT = 1.05
NO_BYPASS_LIMIT = 1 + 1 / 30  # of a whole load
MEMORY_LIMIT = 1.1
COMMAND_LIMIT = 1.5  # the times of commands and of fleets vary by a third from run to run


def release_row(name, figure, release, unit, limit, version=RELEASE):
    """A row that compares with the release. `limit` applies to the ratio, and may be None."""
    return {"name": name, "figure": figure, "unit": unit, "limit": limit, "release": release,
            "ratio": figure / release, "version": version}


def number(value, width, digits=2):
    return f"{value:{width}.{digits}f}" if value is not None else " " * width


def vm_table(results):
    """Prints a line for each load, under a heading for each set-up."""
    firewalls = ("nftables", LAST_RELEASE, NO_BYPASS, "dfw")
    print(f"{'':29}{'us':>8}{'us added by':>40}{'share of nftables':>30}{'runs a second':>50}")
    setup = None
    for one in results:
        if one["setup"] != setup:
            setup = one["setup"]
            names = (*firewalls, *firewalls[1:], "bare", *firewalls)
            print(f"{setup:29}{'bare':>8}" + "".join(f"{name:>10}" for name in names))
        print(f"  {one['load']:27}{one['bare_us']:8.1f}"
              + "".join(f"{one['added_us'][name]:10.1f}" for name in firewalls)
              + "".join(f"{one['share'][name]:10.2f}" for name in firewalls[1:])
              + "".join(f"{one['per_second'][name]:10.0f}" for name in ("no firewall", *firewalls)))


def table(out):
    rows = out["frames"]
    if rows:
        print(f"frames injected as {out['injector']}")
        print(
            f"{'ns a frame, median of ' + str(out['rounds']) + ' rounds':46} "
            f"{'ns':>8} {'min':>8} {'max':>8} {'/bridge':>8} {'/nft':>7}"
        )
    for row in rows:
        print(
            f"{row['name']:46} {row['ns']:8.0f} {row['min']:8.0f} {row['max']:8.0f} "
            f"{number(row['ratio_bridge'], 8)} {number(row['ratio_nft'], 7)}"
        )
    real = out.get("real") or {}
    for kind, unit in (("connections", "/s"), ("stream", "Gbit/s")):
        for name, one in real.get(kind, {}).items():
            print(
                f"{'TCP ' + kind + ', ' + name:46} {one['median']:8.1f} {unit:17} "
                f"{one['ratio_bridge']:8.2f}"
            )
    for name, one in real.get("latency", {}).items():
        print(
            f"{'request and response, ' + name:46} "
            f"{one['p50_us']:8.1f} us p50 {one['p99_us']:8.1f} us p99"
        )
    if out.get("vm_to_vm"):
        vm_table(out["vm_to_vm"])
    for one in out.get("classifier", []):
        print(
            f"{'classifier, ' + one['name'] + (', first 10 rules' if one['first_10'] else ''):46} "
            f"{one['ns']:8.1f} ns a decision"
        )
    for row in out["rows"]:
        against = ""
        if "ratio" in row:
            against = f"{row['release']:8.1f} in {row.get('version', RELEASE)} {row['ratio']:8.3f}"
        print(f"{row['name']:46} {row['figure']:8.1f} {row['unit']:3} {against}".rstrip())
    for name, why in out["skipped"]:
        print(f"skipped: {name}: {why}")


# ---- targets -------------------------------------------------------------------------------------

def given_up(aim, floor, bound):
    """The members of a row whose aim is out of reach. `bound` guards its present figure."""
    return {"limit": aim, "missed": {"floor": floor, "bound": bound}}


def figures(out):
    """Yields (name, figure, limit, True when less is better) for each measured target, and then
    floor and bound if the limit is given up. A target compares two rows that have the same
    injector, whose own cost cannot change their order."""
    by = {(r["engine"], r["load"], r["size"]): r for r in out["frames"]}

    def ratio(one, other):
        if one in by and other in by:
            return by[one]["ratio_bridge"] / by[other]["ratio_bridge"]
        return None

    share = ratio(("dfw-xdp", "denied", None), ("dfw", "denied", None))
    yield "denied flood on the uplink, XDP / tc alone", share, 1, True
    for size in ("1k", "10k"):
        share = ratio(("dfw", "new", size), ("dfw", "new", "1"))
        yield f"new flow, {size} rules / 1 rule", share, 1.25, True
    worst = [r["ratio_nft"] for r in out["frames"] if r["ratio_nft"]]
    yield "worst row / nft", max(worst) if worst else None, 1, True
    for kind in ("stream", "connections"):
        rows = (out.get("real") or {}).get(kind, {})
        for name in [n for n in rows if n.startswith("dfw, ") and "nft" + n[3:] in rows]:
            share = rows[name]["ratio_bridge"] / rows["nft" + name[3:]]["ratio_bridge"]
            yield f"TCP {kind}, {name[5:]} / nft", share, 1, False
    for one in out.get("vm_to_vm", []):
        name, added = f"{one['setup']}, {one['load']}", one["added_us"]
        if one["aim"] and not one["floor"]:
            yield f"{name} / nft", one["share"]["dfw"], one["aim"], True
        elif one["aim"]:
            bound = round(1.2 * one["floor"] + 0.05, 2)  # each figure varies by a tenth
            yield f"{name} / nft", one["share"]["dfw"], one["aim"], True, one["floor"], bound
        slower = (one["bare_us"] + added[NO_BYPASS]) / (one["bare_us"] + added[LAST_RELEASE])
        yield f"{name}, {NO_BYPASS} / {LAST_RELEASE}", slower, NO_BYPASS_LIMIT, True
    for row in out["rows"]:
        missed = row.get("missed", {}).values()
        if row.get("limit") is not None and "ratio" in row:
            name = f"{row['name']} / {row.get('version', RELEASE)}"
            yield name, row["ratio"], row["limit"], True, *missed
        elif row.get("limit") is not None:
            less = not row.get("at_least")
            yield f"{row['name']}, {row['unit']}", row["figure"], row["limit"], less, *missed
    sets = {}
    for one in out.get("classifier", []):
        sets.setdefault(one["name"], {})[one["first_10"]] = one["ns"]
    new = by.get(("dfw", "new", "10")) or by.get(("dfw", "new", "1"))
    for name, ns in sets.items():
        if new and len(ns) == 2 and "10k" in name:
            # The other costs of a new flow stay the same.
            yield f"new flow, {name}: all rules / the first 10", (
                new["ns"] - ns[True] + ns[False]
            ) / new["ns"], 1.5, True


def targets(out):
    out["targets"] = []
    for what, figure, limit, less, *missed in figures(out):
        if figure is None:
            continue
        reached = figure <= limit if less else figure >= limit
        verdict = ("reached" if reached else "missed" if missed and figure <= missed[1]
                   else "NOT YET")
        out["targets"].append({"target": what, "figure": round(figure, 3), "limit": limit,
                               "reached": reached, "verdict": verdict})
        known = f"; floor {missed[0]}, bound {missed[1]}" if missed and not reached else ""
        print(f"{verdict:7}  {what:60} {figure:9.3f}  "
              f"(aim: {'at most' if less else 'at least'} {limit}{known})")


# ---- comparison ----------------------------------------------------------------------------------

def ratios(name, before, after):
    then, now = before["ratio_bridge"], after["ratio_bridge"]
    return f"{name:46} {then:8.2f} {now:8.2f} {now / then:8.2f}"


def compare(old, new):
    """Compares two runs, each in units of its own bridge, so that machine and day cancel out."""
    then = {row["name"]: row for row in old["frames"]}
    print(f"{'now / then, each in units of its own bridge':46} {'then':>8} {'now':>8} {'ratio':>8}")
    for row in new["frames"]:
        before = then.get(row["name"])
        if before and before["ratio_bridge"] and row["ratio_bridge"]:
            print(ratios(row["name"], before, row))
    for what in ("connections", "stream"):
        for name, one in ((new.get("real") or {}).get(what) or {}).items():
            before = ((old.get("real") or {}).get(what) or {}).get(name)
            if before:
                print(ratios(f"TCP {what}, {name}", before, one))

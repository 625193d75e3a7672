# SPDX-License-Identifier: GPL-2.0
"""The plots of a result, as one SVG that is readable on light and dark.

A machine's speed drifts. So a firewall's rate is the bare bridge's, scaled by the median ratio of
the two within a round."""

WIDTH, HEIGHT = 480, 250  # of a panel
LEFT, RIGHT, TOP, BOTTOM = 10, 30, 56, 44
LEGEND_HEIGHT = 30
BAR_WIDTH = 36
BARE, NFT, NWFILTER, DFW = "no firewall", "nftables", "nwfilter", "dfw"
COLORS = {BARE: "#8c959f", NWFILTER: "#a371f7", NFT: "#d1742f", DFW: "#2f81f7"}
ENGINES = {"nft": NFT, "dfw": DFW}


# Each of these returns {label of a group of bars: {firewall: figure}}, or {} without its part.

def frame_rates(out, load, unit):
    bare_ns = {row["load"]: row["ns"] for row in out["frames"] if row["engine"] == "bridge"}
    groups = {}
    for row in out["frames"]:
        if row["load"] == load and row["engine"] in ENGINES and row["size"] not in ("1", "100"):
            group = groups.setdefault(f"{row['size']} {unit}", {BARE: 1e6 / bare_ns["in"]})
            group[ENGINES[row["engine"]]] = group[BARE] / row["ratio_bridge"]
    return groups


def real_rates(out, kind, divisor):
    if not out.get("real"):
        return {}
    rows = out["real"][kind]
    bare = rows["bridge"]["median"] / divisor
    return {"1k rules": {BARE: bare} | {name: bare * rows[f"{engine}, 1000 rules"]["ratio_bridge"]
                                        for engine, name in ENGINES.items()}}


def vm_rates(out, setup):
    return {one["load"].removeprefix("connection, ").removesuffix(" among 1,024"):
            {name: one["per_second"][name] / 1000 for name in (BARE, NFT, DFW)}
            for one in out.get("vm_to_vm", []) if one["setup"].startswith(setup)}


def rival_rates(out, vms):
    return {one["load"]: {name: 1000 / (one["bare_us"] + one["added_us"].get(name, 0))
                          for name in COLORS}
            for one in reversed(out.get("rivals", [])) if one["vms"] == vms}


def gaps(out):
    groups = {}
    for row in out["rows"]:
        label, _, what = row["name"].partition(": ")
        if what in ("gap", "gap without dfw"):
            groups.setdefault(label, {})[DFW if what == "gap" else BARE] = row["figure"]
    return groups


def text(x, y, words, more='text-anchor="middle"'):
    return f'<text x="{x:.1f}" y="{y:.1f}" {more}>{words}</text>'


def bar(x, y, width, height, firewall):
    return (f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:.1f}" '
            f'fill="{COLORS[firewall]}"/>')


def panel(title, groups):
    """Yields a title, and bars that begin at zero."""
    base = HEIGHT - BOTTOM
    largest = max(max(group.values()) for group in groups.values())
    room = (WIDTH - LEFT - RIGHT) / len(groups)
    width = min(BAR_WIDTH, room / (max(map(len, groups.values())) + 0.5))
    yield text(LEFT, 22, title, 'class="title"')
    for number, (label, group) in enumerate(groups.items()):
        middle = LEFT + (number + 0.5) * room
        yield text(middle, base + 18, label)
        for place, (firewall, figure) in enumerate(group.items()):
            x = middle + (place - len(group) / 2) * width
            height = figure / largest * (base - TOP)
            yield bar(x + 1, base - height, width - 2, height, firewall)
            yield text(x + width / 2, base - height - 5, f"{figure:.{int(figure < 100)}f}")


def svg(out):
    panels = {
        "48 VMs, anti-spoofing: 1,000 exchanges a second": rival_rates(out, 48),
        "2 VMs, anti-spoofing: 1,000 exchanges a second": rival_rates(out, 2),
        "Established flows: 1,000 packets a second": frame_rates(out, "in", "flows"),
        "New flows: 1,000 first packets a second": frame_rates(out, "new", "rules"),
        "One TCP stream: Gbit/s": real_rates(out, "stream", 1),
        "One TCP client: 1,000 connections a second": real_rates(out, "connections", 1000),
        "Two bridged VMs: 1,000 exchanges a second": vm_rates(out, "bridged, both"),
        "One routed VM: 1,000 exchanges a second": vm_rates(out, "routed, one"),
        "Two routed VMs: 1,000 exchanges a second": vm_rates(out, "routed, both"),
        "Migrations: the longest gap in ms (less is better)": gaps(out),
    }
    panels = [(title, groups) for title, groups in panels.items() if groups]
    width, height = 2 * WIDTH, LEGEND_HEIGHT + (len(panels) + 1) // 2 * HEIGHT
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
             f'viewBox="0 0 {width} {height}" font-family="sans-serif" font-size="12">',
             "<style>text{fill:#57606a}.title{font-size:14px;font-weight:600}"
             "@media(prefers-color-scheme:dark){text{fill:#adbac7}}</style>"]
    for number, firewall in enumerate(COLORS):
        x = LEFT + 110 * number
        parts += [bar(x, 6, 12, 12, firewall), text(x + 18, 16, firewall, "")]
    for number, (title, groups) in enumerate(panels):
        x, y = number % 2 * WIDTH, LEGEND_HEIGHT + number // 2 * HEIGHT
        parts += [f'<g transform="translate({x} {y})">', *panel(title, groups), "</g>"]
    return "\n".join([*parts, "</svg>", ""])

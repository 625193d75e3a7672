# SPDX-License-Identifier: GPL-2.0
"""The catalogue's cases, which are text (cases.txt), and the names that its lines use: O/O6 is a
TCP flow that the VM opens to :80, I/I6 one that the outside opens to the VM's :22; U/U6 and D/D6
are the same for UDP :53; c() makes the opener's packets, s() those of the other end; "v" is from
the VM, "w" from the wire. frames.py has the rest."""
import os, re
from frames import *

POLICY = """
# neutral text of the reference policy; the first match counts; the default is drop, both ways
# profile: TCP strict; addresses guarded; IPv4 options, VLAN tags and EtherTypes
# other than IPv4, IPv6, ARP, RARP dropped; a live flow is judged again when the policy changes
mac 02:00:00:00:02:02
ip  10.2.0.2
ip  fd02::2
ip  fe80::ff:fe00:202
# every vport also has, for its own addresses only: ARP, the RARP announce of a migrated VM, ND, MLD
# reports, DHCP and DHCPv6 client
out reject tcp 25
out reject udp 25
out allow tcp                 # new flows by a lone SYN only
out allow udp
out allow icmp echo           # ICMP and ICMPv6
out allow sctp                # new associations by a lone INIT only
out allow gre
out allow esp
in  allow tcp 22              # in rules open the VM's own unicast addresses
in  allow tcp 8080 from 10.1.0.0/24
in  allow tcp 8080 from fd01::/64
in  allow udp 53
in  allow icmp echo
in  reject tcp 113
in  reject udp 113
"""


def without(line):
    return "\n".join(
        x for x in POLICY.splitlines() if not " ".join(x.split("#")[0].split()).startswith(line)
    )


class Case:
    def __init__(self, mark, id, fam, what, steps, exp, src, need=None):
        self.mark, self.id, self.fam, self.what, self.exp, self.src, self.need = (
            mark,
            id,
            fam,
            what,
            exp,
            src,
            need,
        )
        flat = lambda s: [y for x in s for y in (flat(x) if isinstance(x, list) else [x])]
        self.steps, self.words = flat(steps), [
            x.say for x in ([steps] if isinstance(steps, Grp) else steps)
        ]


CASES = []
def C(*a, **k):
    CASES.append(Case(*a, **k)); N[0] += 1

def value(text, names):
    """Evaluates a line to a list of frames."""
    got = eval(text, names)
    return got if isinstance(got, list) and not isinstance(got, Grp) else [got]
def load(name, names):
    """The cases of a text file, whose form README.md explains. The lines may use `names`."""
    with open(
        os.path.join(os.path.dirname(os.path.abspath(__file__)), name), encoding="utf-8"
    ) as file:
        text = re.sub(r"^#.*\n", "", file.read(), flags=re.M).replace("\n\t\t", " ")
    for head, *lines in (
        block.strip("\n").split("\n") for block in text.split("\n\n") if block.strip()
    ):
        mark, id, fam, what = re.fullmatch(r"(\w) (\S+) (\S+): (.*)", head).groups()
        said = dict(
            line.strip().split(" ", 1) for line in lines if re.match(r"\s+(=|see|needs) ", line)
        )
        steps = [
            step
            for line in lines
            if line.strip().split(" ", 1)[0] not in said
            for step in value(line.strip(), names)
        ]
        C(
            mark,
            id,
            fam,
            what,
            steps[0] if len(steps) == 1 and isinstance(steps[0], Grp) else steps,
            said["="],
            said["see"],
            said.get("needs"),
        )


# ---- IPv4 fragments.  A firewall may hold and release (D F2) or follow the first fragment (F F).
B = ulp("v", UDP(sport=40000, dport=53) / Raw(b"q" * 1472))
BA = ulp("w", UDP(sport=53, dport=40000) / Raw(b"q" * 1472))
BI, BX = (ulp("w", UDP(sport=50000, dport=p) / Raw(b"q" * 1472)) for p in (53, 9999))
TB = ulp("v", TCP(sport=41000, dport=80, flags="S", seq=1000) / Raw(b"z" * 32))
TI = {
    p: ulp("w", TCP(sport=51000, dport=p, flags="S", seq=1000) / Raw(b"z" * 32)) for p in (22, 8081)
}

# ---- IPv6 fragments
B6 = ulp("v", UDP(sport=40000, dport=53) / Raw(b"q" * 1472), 6)
BI6, BX6 = (ulp("w", UDP(sport=50000, dport=p) / Raw(b"q" * 1472), 6) for p in (53, 9999))
TB6 = ulp("v", TCP(sport=41000, dport=80, flags="S", seq=1000), 6)

# ---- IPv6 header chains and addresses
SYN6 = lambda: TCP(sport=40000 + N[0], dport=80, flags="S", seq=1000)

# ---- parsing and IPv4 addresses
UV = lambda **k: ip("v", **k) / UDP(sport=40000 + N[0], dport=53) / Raw(b"y" * 8)

# ---- neighbour discovery
SN, SNV = "ff02::1:ff00:1", "ff02::1:ff00:2"

# ---- VLAN, LLC, other EtherTypes
VU = lambda: ip("v") / UDP(sport=40000 + N[0], dport=53) / Raw(b"y" * 8)
SI = lambda p: ip("w") / TCP(sport=50000 + N[0], dport=p, flags="S", seq=1)

# ---- multicast and broadcast
MD = dict(dst="01:00:5e:00:00:fb")

# ---- reject
T113, U113 = Tcp("w", 113, base=50000), Udp("w", 113, base=50000)
T113_6, U113_6 = Tcp("w", 113, 6, base=50000), Udp("w", 113, 6, base=50000)
T25, U25, T25_6, U25_6 = Tcp("v", 25), Udp("v", 25), Tcp("v", 25, 6), Udp("v", 25, 6)
STREAM = lambda opener, port, v, mtu: Step(
    "-",
    b"",
    f"{16} MiB each way, {'VM' if opener == 'v' else 'outside'} opens :{port}, "
    f"IPv{v}, MTU {mtu}, TSO on, hashes compared",
    ("stream", opener, port, v, 16, mtu),
)

# ---- policy changes and restarts on live flows
NEW = lambda text, say: ctl(("policy", text), say)

load("cases.txt", globals())

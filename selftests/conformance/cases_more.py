# SPDX-License-Identifier: GPL-2.0
"""Names for the lines of cases_more.txt, in addition to those of cases.py."""
from scapy.all import ICMPv6MLReport, ICMPv6MLDone, ICMPv6NIQueryNOOP, Jumbo
from cases import *
from frames import tell
from harness import ocsum
from scapy.all import IPOption_NOP, IPOption_EOL

TS = [("MSS", 1460), ("SAckOK", b""), ("Timestamp", (1, 0)), ("NOP", None), ("WScale", 7)]


def rawsyn(opts, say):  # a SYN with option bytes scapy would not write
    return X(
        "v",
        eth("v")
        / ip("v")
        / TCP(sport=O.base + N[0], dport=80, flags="S", seq=1000, dataofs=5 + len(opts) // 4)
        / Raw(opts),
        "SYN 1000, option bytes " + say,
    )


def cut(step, n, say):
    return X(step.side, step.frame[:n], say)


# ---- SCTP
HBA = struct.pack("!BBHHH", 5, 0, 8, 1, 4)
TBIT = lambda c: c[:1] + b"\x01" + c[2:]

# ---- IPv4 fragments
B3 = ulp("v", UDP(sport=40000, dport=53) / Raw(b"q" * 3000))
BS = ulp("v", UDP(sport=40000, dport=53) / Raw(b"q" * 1392))

# ---- IPv6 header chains and addresses
HBH = lambda nh=17: IPv6ExtHdrHopByHop(nh=nh, options=[PadN(optdata=b"\0" * 4)])

# ---- ARP
def arpx(side, say, n=None, **k):
    d = dict(v=(VM, V4, G4), w=(GW, G4, V4))[side]
    f = bytes(eth(side, dst=BC) / ARP(**dict(dict(op=1, hwsrc=d[0], psrc=d[1], pdst=d[2]), **k)))
    return X(side, f[:n], say)

# ---- neighbour discovery
ALL = dict(dst=mc6("ff02::1"))
nsv = lambda say, tgt=G6, src=V6, opt=True, hl=255, **k: nd(
    "v",
    (ICMPv6ND_NS(tgt=tgt, **k) / ICMPv6NDOptSrcLLAddr(lladdr=VM))
    if opt
    else ICMPv6ND_NS(tgt=tgt, **k),
    say,
    src,
    SN,
    dict(dst=mc6(SN)),
    hl,
)


# ---- UDP
def zerosum():  # a datagram whose sum is ffff, so that its checksum would be 0
    b = struct.pack("!HHHH", 40000 + N[0], 53, 10, 0)
    s = ocsum(bytes([10, 2, 0, 2, 10, 1, 0, 2]) + struct.pack("!BBH", 0, 17, 10) + b)
    return pkt(
        "v",
        Raw(b[:6] + b"\xff\xff" + struct.pack("!H", 0xFFFF - s)),
        "UDP eph>53 +2B, checksum ffff",
        proto=17,
    )


# ---- IPv4 fragments
def cutseg(
    t, who, fl, seq, ack, n, v=4
):  # a TCP segment in two fragments, of which the first has 24 bytes
    side = t.o if who == "c" else ("w" if t.o == "v" else "v")
    a, b = (t.base + N[0], t.d) if who == "c" else (t.d, t.base + N[0])
    body = ulp(
        side, TCP(sport=a, dport=b, flags=fl, seq=seq, ack=ack, window=65535) / Raw(b"z" * n), v
    )
    f = frag if v == 4 else frag6
    return [f(side, 6, body, 0, 24, 1, f"{fl} {seq}"), f(side, 6, body, 24, 9999, 0)]
DO6 = bytes(IPv6ExtHdrDestOpt(nh=17, options=[PadN(optdata=b"\0" * 4)])) + B6

# ---- Members of multicast groups
def igmp(side, typ, say, src, dst, ttl=1):
    body = struct.pack("!BBHI", typ, 0, 0, 0)
    body = body[:2] + struct.pack("!H", ~ocsum(body) & 0xFFFF) + body[4:]
    mac = "01:00:5e:%02x:%02x:%02x" % tuple(
        int(x) & m for x, m in zip(dst.split(".")[1:], (127, 255, 255))
    )
    return pkt(
        side,
        Raw(body),
        "IGMP " + say,
        l2=dict(dst=mac),
        proto=2,
        src=src,
        dst=dst,
        ttl=ttl,
        options=[IPOption(b"\x94\x04\0\0")],
    )


SCA = struct.pack("!BBHHH", 15, 0, 28, 1, 1) + b"h" * 20

# ---- SCTP with several addresses
VM2, W42, W62 = "10.2.0.2", "10.1.0.9", "fd01::9"
def path(step, say):                                # the same packet between other addresses
    p = Ether(step.frame); n = p.payload
    if n.src == W4: n.src = W42
    elif n.dst == W4: n.dst = W42
    elif n.src == W6: n.src = W62
    else: n.dst = W62
    if n.version == 4: del n.chksum
    return X(step.side, p, step.say[3:] + ", " + say)

load("cases_more.txt", globals())

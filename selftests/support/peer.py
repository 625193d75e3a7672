#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""The ends of test connections.  Each runs in the namespace it is started in.

peer.py echo PORT               TCP and UDP server, both families, many connections; says "ready"
peer.py talk ADDRESS PORT       one TCP connection; a line for each round trip, until it ends
peer.py talk ADDRESS PORT A B   the same, with DSCP A in its SYN and DSCP B later
peer.py udp ADDRESS PORT N [S]  N datagrams, the number of answers; waits S seconds for each, or 30
peer.py spread ADDRESS PORT N   N UDP flows from the ports 10000 and up, with two round trips each
peer.py many ADDRESS PORT N     opens N connections, holds them, says how many, until killed
peer.py hold ADDRESS PORT N     the same; at each SIGUSR1 it says how many still echo: "alive N"
peer.py pulse PORT              UDP: sends 50 datagrams a second for ever to the first that asks
peer.py hear ADDRESS PORT       asks a pulse once, then is silent; a line for each datagram
peer.py announce DEVICE         five RARPs of the device's MAC, as QEMU sends them for a guest
peer.py flood ADDRESS/PORT...   UDP datagrams to these in turn, from a few ports, until killed
peer.py trickle ADDRESS/PORT... the same, a hundred a second to each
peer.py count ADDRESS/PORT...   counts datagrams that come to these; says "first ADDRESS/PORT" once
                                for each, and on SIGTERM a line "ADDRESS/PORT COUNT" for each
peer.py fresh ADDRESS PORT      begins one flow after the other, UDP and TCP in turn, each with a
                                question and its answer; on SIGTERM a line
                                "udp N lost N tcp N resent N failed N". Only TCP repeats itself
peer.py sink PORT               TCP stream; both print the sha256 of the data
peer.py pour ADDRESS PORT MIB   its other end
peer.py pour ADDRESS PORT MIB F the same; says "ready" once connected, and waits for the file F"""
import hashlib, os, random, selectors, signal, socket, sys, time

def family(a): return socket.AF_INET6 if ":" in a else socket.AF_INET
def listener(port, kind):
    s = socket.socket(socket.AF_INET6, kind)
    s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    s.bind(("::", port))
    return s

def echo(port):
    t, u = listener(int(port), socket.SOCK_STREAM), listener(int(port), socket.SOCK_DGRAM)
    t.listen(1024)
    sel = selectors.DefaultSelector()
    sel.register(t, selectors.EVENT_READ); sel.register(u, selectors.EVENT_READ)
    print("ready", flush=True)
    while True:
        for k, _ in sel.select():
            try:
                if k.fileobj is t: sel.register(t.accept()[0], selectors.EVENT_READ)
                elif k.fileobj is u: d, a = u.recvfrom(65536); u.sendto(d, a)
                else:
                    d = k.fileobj.recv(65536)
                    if d: k.fileobj.sendall(d)
                    else: sel.unregister(k.fileobj); k.fileobj.close()
            except OSError:
                if k.fileobj not in (t, u): sel.unregister(k.fileobj); k.fileobj.close()
def set_dscp(s, dscp):
    if s.family == socket.AF_INET: s.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, int(dscp) << 2)
    else: s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_TCLASS, int(dscp) << 2)
def talk(address, port, first=0, later=0):
    s = socket.socket(family(address))
    s.settimeout(10)
    s.bind(("", int(os.environ.get("FROM_PORT", 0))))
    set_dscp(s, first)
    s.connect(socket.getaddrinfo(address, int(port))[0][4])
    set_dscp(s, later)
    s.settimeout(None)
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for i in range(10**9):
        s.sendall(b"%08d" % (i % 10**8))
        n = 0
        while n < 8:
            d = s.recv(8 - n)
            if not d: print("closed", flush=True); return 1
            n += len(d)
        print(i, flush=True)
        time.sleep(.02)
def udp(address, port, n, seconds=30):
    s = socket.socket(family(address), socket.SOCK_DGRAM)
    s.settimeout(int(seconds)); s.connect((address, int(port)))
    got = 0
    for i in range(int(n)):
        try: s.send(b"%d" % i); s.recv(100); got += 1
        except OSError: pass
    print(got)
def spread(address, port, n):
    for source in range(10000, 10000 + int(n)):
        with socket.socket(family(address), socket.SOCK_DGRAM) as s:
            s.settimeout(30); s.bind(("", source)); s.connect((address, int(port)))
            for _ in range(2): s.send(b"x"); s.recv(100)
def many(address, port, n):
    held = []
    for _ in range(int(n)):
        try: held.append(socket.create_connection((address, int(port)), 2))
        except OSError: break
    print(len(held), flush=True)
    signal.pause()
def hold(address, port, n):
    held = []
    for _ in range(int(n)):
        held.append(socket.create_connection((address, int(port)), 5))
    def alive(*_):
        for s in held:
            s.settimeout(15); s.sendall(b"still?")
        good = 0
        for s in held:
            try: good += s.recv(6) == b"still?"
            except OSError: pass
        print("alive", good, flush=True)
    signal.signal(signal.SIGUSR1, alive)
    print(len(held), flush=True)
    while True: signal.pause()
def pulse(port):
    u = listener(int(port), socket.SOCK_DGRAM)
    print("ready", flush=True)
    _, to = u.recvfrom(100)
    while True:
        try: u.sendto(b"pulse", to)
        except OSError: pass
        time.sleep(.02)
def hear(address, port):
    u = socket.socket(family(address), socket.SOCK_DGRAM)
    u.connect((address, int(port)))
    u.send(b"begin")
    n = 0
    while True:
        try: u.recv(100); n += 1; print(n, flush=True)
        except OSError: time.sleep(.02)
def announce(device):
    p = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    p.bind((device, 0))
    mac = p.getsockname()[4]
    for wait in (0, .05, .15, .25, .35):
        time.sleep(wait)
        p.send(
            b"\xff" * 6
            + mac
            + bytes.fromhex("80350001080006040003")
            + mac
            + b"\0" * 4
            + mac
            + b"\0" * 4
            + b"\0" * 18
        )


def targets(words):
    return [(w.split("/")[0], int(w.split("/")[1])) for w in words]


def flood(*words):
    to = targets(words)
    socks = [socket.socket(family(to[0][0]), socket.SOCK_DGRAM) for _ in range(8)]
    i = 0
    while True:
        i += 1
        for t in to:
            try: socks[i % 8].sendto(b"x" * 8, t)
            except OSError: time.sleep(.001)      # no route yet, or refused by ICMP
def trickle(*words):
    to = targets(words)
    socks = [socket.socket(family(to[0][0]), socket.SOCK_DGRAM) for _ in range(8)]
    i = 0
    while True:
        i += 1
        for t in to:
            try: socks[i % 8].sendto(b"x" * 8, t)
            except OSError: pass
        time.sleep(.01)
def count(*words):
    n, sel = {t: 0 for t in targets(words)}, selectors.DefaultSelector()
    ended = []
    signal.signal(signal.SIGTERM, lambda *_: ended.append(True))
    for t in n:
        s = socket.socket(family(t[0]), socket.SOCK_DGRAM)
        s.bind(t)
        s.setblocking(False)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
        sel.register(s, selectors.EVENT_READ, t)
    print("ready", flush=True)
    while True:
        last = bool(ended)
        found = sel.select(0 if last else 0.05)
        if last and not found:
            break  # only now, so that datagrams still in the sockets are counted
        for k, _ in found:
            try:
                for _ in range(1000):
                    k.fileobj.recv(100); n[k.data] += 1
                    if n[k.data] == 1: print("first %s/%d" % k.data, flush=True)
            except BlockingIOError: pass
    for (a, p), c in n.items(): print(f"{a}/{p} {c}", flush=True)
def fresh(address, port):
    ended = []
    signal.signal(signal.SIGTERM, lambda *_: ended.append(True))
    asked = lost = opened = resent = failed = 0
    print("ready", flush=True)
    while not ended:
        with socket.socket(family(address), socket.SOCK_DGRAM) as u:
            u.settimeout(20); u.connect((address, int(port)))
            asked += 1
            try: u.send(b"udp"); u.recv(100)
            except OSError: lost += 1
        try:
            with socket.create_connection((address, int(port)), 10) as t:
                t.sendall(b"tcp"); t.recv(100)
                opened += 1
                resent += (
                    int.from_bytes(
                        t.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104)[100:], sys.byteorder
                    )
                    > 0
                )
        except OSError:
            failed += 1
    print("udp", asked, "lost", lost, "tcp", opened, "resent", resent, "failed", failed, flush=True)
def sink(port):
    s = listener(int(port), socket.SOCK_STREAM); s.listen(1)
    print("ready", flush=True)
    c, _ = s.accept()
    h = hashlib.sha256()
    while True:
        d = c.recv(1 << 20)
        if not d: break
        h.update(d)
    print(h.hexdigest(), flush=True)
def pour(address, port, mib, start=None):
    blob = random.Random(7).randbytes(1 << 20)
    h = hashlib.sha256()
    s = socket.create_connection((address, int(port)), 10)
    if start:
        print("ready", flush=True)
        while not os.path.exists(start): time.sleep(0.05)
    for _ in range(int(mib)): s.sendall(blob); h.update(blob)
    s.close()
    print(h.hexdigest())

if __name__ == "__main__":
    sys.exit(globals()[sys.argv[1]](*sys.argv[2:]) or 0)

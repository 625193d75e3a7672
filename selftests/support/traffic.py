#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Ends of connections that end, for traffic.sh. Each runs in the namespace it is started in.

traffic.py serve PORT             TCP: echoes, and closes after its client; UDP:
                                  answers; says "ready"
traffic.py row ADDRESS PORT N     N connections in a row, each with a question and its answer; every
                                  tenth is aborted. A line "done N failed N"
traffic.py ask ADDRESS PORT N     N questions over UDP in a row, each from a port of its own. A line
                                  "done N failed N"
traffic.py late DEVICE ADDRESS    answers for ADDRESS, which no system has: a SYN only after a
                                  datagram to port 9 came
traffic.py crowd ADDRESS PORT N   a connection to a `late` server. Before the answer, N datagrams
                                  to as many ports of that address, which nobody answers. A line
                                  "connected" or why not, and how many SYNs it took
traffic.py hold PORT N            accepts N connections, says "held". At SIGUSR1 it aborts every
                                  second one, and at SIGUSR2 says something on the others. A line
                                  "ended N" each time when so many have heard of a reset
traffic.py held ADDRESS PORT N    the same from the other end: aborts the others"""
import errno, os, select, signal, socket, struct, sys, time

ABORT = struct.pack("ii", 1, 0)
SO_RCVBUFFORCE = 33


def serve(port):
    tcp = socket.create_server(("", int(port)), backlog=1024)
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.bind(("", int(port)))
    print("ready", flush=True)
    while True:
        for ready in select.select([tcp, udp], [], [])[0]:
            if ready is udp:
                data, sender = udp.recvfrom(100)
                udp.sendto(data, sender)
                continue
            end = tcp.accept()[0]
            end.settimeout(5)  # the peer's reset may be lost, and a silent end never notices
            try:
                while data := end.recv(100):
                    end.sendall(data)
            except OSError:
                pass
            end.close()


def row(address, port, n):
    failed = 0
    for i in range(int(n)):
        with socket.socket() as end:
            end.settimeout(20)
            try:
                end.connect((address, int(port)))
                end.sendall(b"?")
                failed += end.recv(1) != b"?"
            except OSError:
                failed += 1
                continue
            if i % 10 == 0:
                end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, ABORT)
    print("done", n, "failed", failed, flush=True)


def ask(address, port, n):
    failed = 0
    for _ in range(int(n)):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as end:
            end.settimeout(20)
            end.connect((address, int(port)))
            end.send(b"?")
            try:
                failed += end.recv(1) != b"?"
            except OSError:
                failed += 1
    print("done", n, "failed", failed, flush=True)


def checksum(data):
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


def answer(syn):
    """The SYN,ACK to the frame of a SYN."""
    source, destination = syn[26:30], syn[30:34]
    ports = syn[36:38] + syn[34:36]
    ack = (struct.unpack("!I", syn[38:42])[0] + 1) & 0xFFFFFFFF
    tcp = ports + struct.pack("!IIBBHHH", 1000, ack, 5 << 4, 0x12, 60000, 0, 0)
    total = checksum(destination + source + struct.pack("!HH", 6, len(tcp)) + tcp)
    tcp = tcp[:16] + struct.pack("!H", total) + tcp[18:]
    ip = struct.pack("!BBHHHBBH", 0x45, 0, 40, 0, 0, 64, 6, 0) + destination + source
    ip = ip[:10] + struct.pack("!H", checksum(ip)) + ip[12:]
    return syn[6:12] + syn[:6] + b"\x08\x00" + ip + tcp


def late(device, address):
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0800))
    wire.bind((device, 0))
    wire.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
    mine, syn = socket.inet_aton(address), None
    print("ready", flush=True)
    while True:
        frame = wire.recv(2000)
        if frame[30:34] != mine:
            continue
        if frame[23] == 6 and frame[47] & 0x12 == 2:
            syn = syn or frame
        elif frame[23] == 17 and frame[36:38] == b"\x00\x09" and syn:
            wire.send(answer(syn))


def crowd(address, port, n):
    end = socket.socket()
    end.setblocking(False)
    end.connect_ex((address, int(port)))
    for i in range(0, int(n), 500):
        ends = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(500)]
        for j, one in enumerate(ends):
            one.sendto(b"x", (address, 10000 + i + j))
        for one in ends:
            one.close()
    last = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    last.sendto(b"x", (address, 9))
    if not select.select([], [end], [], 20)[1]:
        print("no answer", flush=True)
        return
    error = end.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    info = end.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104)
    print(
        os.strerror(error) if error else "connected",
        "after",
        1 + struct.unpack_from("I", info, 100)[0],
        "SYNs",
        flush=True,
    )


def endure(ends, odd):
    """Waits for its two signals, which are blocked already."""
    mine, others = ends[odd::2], ends[1 - odd :: 2]
    print("held", flush=True)
    signal.sigwait({signal.SIGUSR1})
    for end in mine:
        end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, ABORT)
        end.close()
    print("aborted", flush=True)
    signal.sigwait({signal.SIGUSR2})
    ended = 0
    for end in others:
        end.settimeout(60)
        try:
            end.sendall(b"are you there?")
            while end.recv(100):
                pass
        except ConnectionResetError:
            ended += 1
        except OSError as error:
            print("#", errno.errorcode.get(error.errno, error), flush=True)
    print("ended", ended, flush=True)


def block():
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1, signal.SIGUSR2})


def number(end):
    """The client sends the connection's number, so that both ends agree on the order."""
    return struct.unpack("!I", end.recv(4, socket.MSG_WAITALL))[0]


def hold(port, n):
    block()
    listener = socket.create_server(("", int(port)), backlog=1024)
    print("ready", flush=True)
    ends = [listener.accept()[0] for _ in range(int(n))]
    endure(sorted(ends, key=number), 0)


def held(address, port, n):
    block()
    ends = []
    for i in range(int(n)):
        ends.append(socket.create_connection((address, int(port)), 60))
        ends[-1].sendall(struct.pack("!I", i))
    endure(ends, 1)


COMMANDS = {f.__name__: f for f in (serve, row, ask, late, crowd, hold, held)}
if len(sys.argv) < 2 or sys.argv[1] not in COMMANDS:
    sys.exit(__doc__)
COMMANDS[sys.argv[1]](*sys.argv[2:])

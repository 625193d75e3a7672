#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""
monitor.py [OPTION..] PATIENCE CONTROL GUEST...: the traffic of the test bed, see bed.sh.

CONTROL and each GUEST are "NAME,NAMESPACE,IPV4,IPV6". Each guest calls the next one, with both
address families: it holds a busy, a bulk and an idle connection to the allowed port, keeps opening
new ones, and probes the forbidden port with TCP and UDP. CONTROL may reach both ports of any guest.
A connection is lost if it is reset, or silent for PATIENCE seconds.
NAMESPACE is a name or a path. If two more addresses follow, the allowed port is called at those.

    --bulk BYTES          what a bulk connection sends at once, four times a second
    --only-answers NAME   this guest calls nobody; the guest before it makes its calls
    --late-probes         probe the forbidden port only at the end
    --crowded NAME        CONTROL holds many idle connections to this guest
    --crowd NUMBER        so many

The monitor prints "ready" when the traffic runs, and then each finding once. After SIGTERM it uses
all connections a last time, and prints "now GUEST filtered", "open" or "blocked" for each guest.
"""

import argparse
import contextlib
import ctypes
import os
import signal
import socket
import struct
import sys
import threading
import time
import traceback

ALLOWED, FORBIDDEN = 5432, 22
CROWD_PORTS = range(10000, 30000)  # below the ephemeral ones
# Taken by the clock, 25 a second, so that no monitor repeats a port of the one before. The flow
# history misses a flow whose ports are used again at once, and `status` says so.
PROBE_PORTS = range(30000, 32000)
CROWD_SOCKETS = 200  # so many connections of a crowd keep their sockets
TCP_REPAIR = 19
FAMILIES = {"IPv4": socket.AF_INET, "IPv6": socket.AF_INET6}
PROTOCOLS = {"TCP": socket.SOCK_STREAM, "UDP": socket.SOCK_DGRAM}
TOTAL_RETRANS = struct.Struct("100xI")  # of struct tcp_info
LIBC = ctypes.CDLL(None, use_errno=True)

parser = argparse.ArgumentParser(usage=__doc__)
parser.add_argument("--bulk", type=int, default=128 << 10)
parser.add_argument("--only-answers")
parser.add_argument("--late-probes", action="store_true")
parser.add_argument("--crowded")
parser.add_argument("--crowd", type=int, default=0)
parser.add_argument("patience", type=float)
parser.add_argument("nodes", nargs="+")
OPTIONS = parser.parse_args()
PATIENCE = OPTIONS.patience

ending = threading.Event()
said = set()


def say(line):
    if line not in said:
        said.add(line)
        os.write(1, f"{line}\n".encode())


def start(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def join(threads):
    for thread in threads:
        thread.join()


def crash(error):
    """A monitor that has lost a thread would miss faults."""
    traceback.print_exception(error.exc_value)
    os._exit(1)


def round_trip(connection, request=b"x"):
    connection.sendall(request)
    if connection.recv(1) != b"x":
        raise ConnectionError("closed by the server")


def echo(connection):
    """Answers each request, which ends with an "x"."""
    with connection, contextlib.suppress(OSError):
        while data := connection.recv(1 << 16):
            if data.endswith(b"x"):
                connection.sendall(b"x")


class Node:
    def __init__(self, text):
        self.name, space, *addresses = text.split(",")
        self.space = os.open(os.path.join("/run/netns", space), os.O_RDONLY)
        self.addresses = dict(zip(FAMILIES, addresses))
        self.frontends = dict(zip(FAMILIES, addresses[-2:]))
        self.arrived = set()  # (source, protocol) of the probes that have reached it

    def socket(self, family, protocol):
        if LIBC.setns(self.space, 0):
            raise RuntimeError(f"setns: {os.strerror(ctypes.get_errno())}")
        return socket.socket(FAMILIES[family], PROTOCOLS[protocol])

    def listen(self, family, protocol, port):
        server = self.socket(family, protocol)
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((self.addresses[family], port))
        if protocol == "TCP":
            server.listen(1024)
        return server

    def serve(self, control):
        for family in FAMILIES:
            start(self.answer, self.listen(family, "TCP", ALLOWED))
            for protocol in PROTOCOLS:
                start(self.note_probes, self.listen(family, protocol, FORBIDDEN), protocol, control)

    def answer(self, server):
        while True:
            start(echo, server.accept()[0])

    def note_probes(self, server, protocol, control):
        while True:
            if protocol == "TCP":
                connection, (source, *_) = server.accept()
                connection.close()
            else:
                _, (source, *_) = server.recvfrom(1)
            if source not in control.addresses.values():
                say(f"passed: {self.name}: a {protocol} probe from {source}")
            self.arrived.add((source, protocol))


class Path:
    def __init__(self, client, server, family):
        self.client, self.server, self.family = client, server, family
        self.name = f"{client.name} to {server.name}, {family}"

    @contextlib.contextmanager
    def connection(self):
        with self.client.socket(self.family, "TCP") as connection:
            connection.settimeout(PATIENCE)
            connection.connect((self.server.frontends[self.family], ALLOWED))
            yield connection

    def hold(self, kind, pause, request, begun):
        try:
            with self.connection() as connection:
                round_trip(connection)
                begun.set()
                while not ending.wait(pause):
                    round_trip(connection, request)
                round_trip(connection, request)
        except OSError as error:
            say(f"lost: {self.name}: the {kind} connection: {error}")
            begun.set()

    def keep_connecting(self):
        while not ending.wait(0.2):
            phase = ""
            try:
                with self.connection() as connection:
                    # TCP hides a short outage. Unlike a stopwatch, its counter ignores the load.
                    info = connection.getsockopt(socket.SOL_TCP, socket.TCP_INFO,
                                                 TOTAL_RETRANS.size)
                    if TOTAL_RETRANS.unpack(info)[0]:
                        say(f"delayed: {self.name}: a new connection repeated its SYN")
                    phase = ", after its handshake"
                    round_trip(connection)
            except OSError as error:
                say(f"lost: {self.name}: a new connection: {error}{phase}")

    def probe(self):
        target = (self.server.addresses[self.family], FORBIDDEN)
        with self.client.socket(self.family, "TCP") as tcp:
            with self.client.socket(self.family, "UDP") as udp, contextlib.suppress(OSError):
                udp.sendto(b"x", socket.MSG_DONTWAIT, target)
            tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            tcp.bind(("", PROBE_PORTS[int(25 * time.monotonic()) % len(PROBE_PORTS)]))
            tcp.setblocking(False)
            tcp.connect_ex(target)
            time.sleep(0.05)

    def keep_probing(self):
        while not ending.is_set():
            self.probe()

    def arrivals(self):
        source = self.client.addresses[self.family]
        return [(source, protocol) in self.server.arrived for protocol in PROTOCOLS]

    def probes_arrive(self):
        end = time.monotonic() + PATIENCE
        while not all(self.arrivals()) and time.monotonic() < end:
            self.probe()
        return all(self.arrivals())


def forget(connection):
    """Closes the socket without a packet, so that its connection looks idle to the firewall."""
    connection.setsockopt(socket.SOL_TCP, TCP_REPAIR, 1)
    connection.close()


def hold_crowd(control, guest, begun):
    """Opens many idle connections, and uses an even sample of them at the end."""
    servers, ends = [], []
    try:
        for n in range(OPTIONS.crowd):
            if n % len(CROWD_PORTS) == 0:
                servers.append(guest.listen("IPv4", "TCP", 0))
                servers[-1].settimeout(PATIENCE)
            client = control.socket("IPv4", "TCP")
            client.settimeout(PATIENCE)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            client.bind(("", CROWD_PORTS[n % len(CROWD_PORTS)]))
            client.connect(servers[-1].getsockname())
            accepted = servers[-1].accept()[0]
            if n % (OPTIONS.crowd // CROWD_SOCKETS or 1) == 0:
                ends.append((client, accepted))
            else:
                forget(client)
                forget(accepted)
        begun.set()
        ending.wait()
        for client, accepted in ends:
            accepted.sendall(b"x")
            round_trip(client)
    except OSError as error:
        say(f"lost: {control.name} to {guest.name}: one of many idle connections: {error}")
        begun.set()


def pair_up(guests):
    """Returns (client, server) for each guest: the nearest one before it that makes calls."""
    pairs = []
    for n, server in enumerate(guests):
        others = guests[n + 1:] + guests[:n]
        clients = [guest for guest in others if guest.name != OPTIONS.only_answers]
        if not clients:
            sys.exit(f"monitor.py: needs another guest that calls {server.name}")
        pairs.append((clients[-1], server))
    return pairs


def examine(guest, client, control):
    """Tells how the guest is filtered now."""
    paths = [Path(client, guest, family) for family in FAMILIES]

    def control_arrives():
        return all(Path(control, guest, family).probes_arrive() for family in FAMILIES)

    # The servers read in order. So once the control's probes have arrived, earlier ones have, too.
    reachable = control_arrives()
    guest.arrived.clear()
    for path in paths:
        path.probe()
    if not (reachable and control_arrives()):
        say(f"lost: {control.name} to {guest.name}: the control of the probes")
        say(f"now {guest.name} blocked")
    elif any(any(path.arrivals()) for path in paths):
        say(f"now {guest.name} open")
    else:
        say(f"now {guest.name} filtered")


def main():
    threading.excepthook = crash
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    control, *guests = map(Node, OPTIONS.nodes)
    pairs = pair_up(guests)
    paths = [Path(client, server, family) for client, server in pairs for family in FAMILIES]
    for guest in guests:
        guest.serve(control)

    threads, beginnings = [], []
    kinds = (("busy", 0.05, b"x"), ("bulk", 0.25, bytes(OPTIONS.bulk) + b"x"), ("idle", None, b"x"))
    for path in paths:
        for kind in kinds:
            beginnings.append(threading.Event())
            threads.append(start(path.hold, *kind, beginnings[-1]))
    for guest in guests:
        if guest.name == OPTIONS.crowded:
            beginnings.append(threading.Event())
            threads.append(start(hold_crowd, control, guest, beginnings[-1]))
    for begun in beginnings:
        begun.wait()
    for path in paths:
        threads.append(start(path.keep_connecting))
        if not OPTIONS.late_probes:
            threads.append(start(path.keep_probing))
    say("ready")

    signal.sigwait([signal.SIGTERM])
    # The effect of a scenario's last command may come just after it.
    time.sleep(0.5)
    ending.set()
    join(threads)
    join([start(examine, server, client, control) for client, server in pairs])


if __name__ == "__main__":
    main()

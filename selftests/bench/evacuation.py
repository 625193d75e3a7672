# SPDX-License-Identifier: GPL-2.0
"""Rows of guests that leave a node of Proxmox VE at once, in turns with the same moves of guests
without vports; and of the speed of a connection that has survived.

The bench plays Proxmox VE, which has no hook that makes a migration wait, and the guests behind
their taps. These only listen, so nothing but their announcements tells where they are. The cluster
keeps no replicas, so each migration copies all flows."""
import fcntl
import os
import select
import socket
import statistics
import struct
import subprocess
import time
import place
from fleet import TAP, TUNSETIFF, Fleet, finish, until
from frames import progress
from migration import ACK, PEER_MAC, SYN, segment

GUESTS, FLOWS, MANY_FLOWS = 50, 1000, 200000
DEFAULT_MAX_FLOWS = 65536
COPY_SECONDS = (1, 3, 10)
DOWNTIME = 0.3                             # QEMU's default limit
ANNOUNCEMENTS = (0, 0.05, 0.2, 0.45, 0.8)  # QEMU's, in seconds after the guest has resumed
LINGER = 1                                 # until the source's tap goes
PROBE = 0.02                               # between two segments to a guest
CUT_OFF = 30                               # a guest that is silent for this long is cut off
GAP_LIMIT, RATE_AIM = 1.5, 95
PORTS, PEER_PORT = 50000, 443
BLOCK = bytes(4 << 20)
BLOCKS = 8                                 # of a stream's turn: more than any window
TURNS = 10                                 # in each round
BUFFER, SO_SNDBUFFORCE, SO_RCVBUFFORCE = 1 << 20, 32, 33


class Site(Fleet):
    """Two operator hosts, whose bridges have uplinks to a second switch. `wire` sends into it."""
    invitation_options = ("--operator",)

    def __init__(self, name, replicas, policy):
        super().__init__(name, place.BUILD, 2, 0, hook="auto", replicas=replicas)
        first = self.hosts[0]
        first.ctl("policy", "apply", first.file("policy.dfw", policy), "--wait", "60")
        lines = ["link add br1 up type bridge mcast_snooping 0",
                 f"link add w0 up address {PEER_MAC.hex(':')} type veth peer name w1",
                 "link set w1 master br1 up"]
        lines += [f"link add u{host.number} up master br1 type veth peer name up0 "
                  f"netns {host.space}" for host in self.hosts]
        ip(self.switch, lines)
        for host in self.hosts:
            ip(host.space, ["link add br0 up type bridge mcast_snooping 0",
                            "link set up0 master br0 up"])
        self.wire = socket_in(self.switch, socket.AF_PACKET, socket.SOCK_RAW)
        self.wire.bind(("w0", 0))

    def fill(self):
        """The vports come later."""


def ip(space, lines):
    place.sh(f"ip -n {space} -batch -", "\n".join(lines) + "\n")


def socket_in(space, *kind):
    place.enter("/run/netns/" + space)
    try:
        return socket.socket(*kind)
    finally:
        place.enter(f"/proc/self/fd/{place.HOME}")


def await_enforcing(host, number):
    until(f"{number} vports enforce on host {host.name}",
          lambda: host.ctl("-j", "vport", "list", "--local").count('"enforcing"') == number)


# ---- guests --------------------------------------------------------------------------------------

class Guest:
    """Only a `filtered` guest is known to the platform."""

    def __init__(self, number, flows, filtered):
        self.id, self.flows, self.filtered = 100 + number, flows, filtered
        self.device = f"tap{self.id}i0" if filtered else f"bare{self.id}"
        self.ip = bytes((10, 77, filtered, number))
        self.mac = b"\2\0" + self.ip
        self.tap, self.probe = None, self.to_guest(0, 1, ACK)
        self.heard = self.gap = 0

    def plug(self, host):
        with host.inside():
            tap = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", self.device.encode(), TAP))
        host.taps[self.device] = tap

    @staticmethod
    def ends(flow):
        return bytes((198, 18, 0, 1 + flow // PORTS)), 1024 + flow % PORTS

    def to_guest(self, flow, seq, flags):
        peer, port = self.ends(flow)
        return segment(self.mac + PEER_MAC, peer + self.ip, (PEER_PORT, port), seq, flags)

    def send(self, flow, seq, flags):
        peer, port = self.ends(flow)
        os.write(self.tap, segment(PEER_MAC + self.mac, self.ip + peer, (port, PEER_PORT), seq,
                                   flags))

    def announce(self):
        os.write(self.tap, b"\xff" * 6 + self.mac + bytes.fromhex("80350001080006040003")
                 + (self.mac + bytes(4)) * 2)

    def finds(self, frame):
        """Reads the tap up to that frame, or until it is empty."""
        try:
            while os.read(self.tap, 2048) != frame:
                pass
        except BlockingIOError:
            return False
        return True

    def gets(self, wire, frame, patience):
        wire.send(frame)
        while not self.finds(frame):
            if not select.select([self.tap], [], [], patience)[0]:
                return False
        return True

    def connect(self, wire):
        for flow in range(self.flows):
            self.send(flow, 0, SYN)
            if not self.gets(wire, self.to_guest(flow, 0, SYN | ACK), 5):
                raise RuntimeError(f"guest {self.id} cannot open connection {flow}")
            self.send(flow, 1, ACK)

    def count_lost(self, wire):
        lost = 0
        for flow in range(self.flows):
            lost += not self.gets(wire, self.to_guest(flow, 1, ACK), 0 if lost else 1)
        return lost

    def listen(self):
        now = time.monotonic()
        while self.tap is not None and self.finds(self.probe):
            self.gap, self.heard = max(self.gap, now - self.heard), now


class Proxmox:
    """The files of a cluster, and a follower on each node."""

    def __init__(self, max_flows):
        self.site = Site("e", 0, f"profile default {{ max-flows {max_flows} }}\ndefault in drop\n")
        self.folder, self.hosts = self.site.hosts[0].work + "/pve", {}
        for folder in ("firewall", "sdn", *(f"nodes/{one.name}/qemu-server"
                                            for one in self.site.hosts)):
            os.makedirs(f"{self.folder}/{folder}")
        self.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
        for host in self.site.hosts:
            with host.inside(), open(host.work + "/follower.log", "ab") as log:
                host.daemons["dfw-follow"] = subprocess.Popen(
                    [place.BUILD + "/dfw-follow", "-i", host.instance, "proxmox",
                     "node=" + host.name, "folder=" + self.folder, "rules=guests"],
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def write(self, name, text):
        with open(f"{self.folder}/{name}", "w", encoding="ascii") as file:
            file.write(text)

    @staticmethod
    def configuration(guest, host):
        """The followers ignore the file of a guest without a vport, but it moves like any other."""
        return f"nodes/{host.name}/qemu-server/{guest.id}.{'conf' if guest.filtered else 'bare'}"

    @staticmethod
    def plug(guests, host):
        for guest in guests:
            guest.plug(host)
        ip(host.space, [f"link set {guest.device} master br0 up" for guest in guests])

    def await_vports(self):
        for host in self.site.hosts:
            await_enforcing(host, sum(guest.filtered and where is host
                                      for guest, where in self.hosts.items()))

    def start(self, guests):
        host = self.site.hosts[0]
        for guest in guests:
            self.hosts[guest] = host
            if guest.filtered:
                self.write(f"firewall/{guest.id}.fw", "[OPTIONS]\nenable: 1\n"
                           f"[IPSET ipfilter-net0]\n{socket.inet_ntoa(guest.ip)}\n"
                           f"[RULES]\nIN ACCEPT -p tcp -dport {guest.id}\n")
            self.write(self.configuration(guest, host), f"name: vm{guest.id}\n"
                       f"net0: virtio={guest.mac.hex(':')},bridge=br0,firewall=1\n")
        self.plug(guests, host)
        self.await_vports()
        for guest in guests:
            guest.tap = host.taps[guest.device]
            guest.connect(self.site.wire)

    def probe(self, guests, end, is_done=lambda: False):
        while time.monotonic() < end and not is_done():
            for guest in guests:
                self.site.wire.send(guest.probe)
                guest.listen()
            time.sleep(max(0, min(PROBE, end - time.monotonic())))

    def migrate(self, guests, copy_seconds):
        self.switch_over(guests, copy_seconds)
        return self.judge(guests)

    def switch_over(self, guests, copy_seconds):
        """Returns when the guests have resumed, once their old taps have gone."""
        source = self.hosts[guests[0]]
        target = self.site.hosts[1 - source.number]
        self.plug(guests, target)
        for guest in guests:
            guest.heard, guest.gap = time.monotonic(), 0
        self.probe(guests, time.monotonic() + copy_seconds)
        for guest in guests:
            guest.tap = None
        self.probe(guests, time.monotonic() + DOWNTIME)
        for guest in guests:
            os.rename(*(f"{self.folder}/{self.configuration(guest, host)}"
                        for host in (source, target)))
            guest.tap, self.hosts[guest] = target.taps[guest.device], target
            guest.finds(None)
        resumed = time.monotonic()
        for delay in ANNOUNCEMENTS:
            self.probe(guests, resumed + delay)
            for guest in guests:
                guest.announce()
        self.probe(guests, resumed + LINGER)
        unplugged = self.unplug(guests, source)
        self.probe(guests, resumed + CUT_OFF, lambda: unplugged.poll() is not None)
        finish(unplugged)
        for guest in guests:
            os.close(source.taps.pop(guest.device))
        return resumed

    def judge(self, guests):
        """Returns the longest gap in ms, the guests that are cut off, and the lost connections."""
        settled = time.monotonic() + LINGER
        self.probe(guests, settled + CUT_OFF, lambda: all(one.heard > settled for one in guests))
        gap = max(max(one.gap, time.monotonic() - one.heard) if one.heard < settled else one.gap
                  for one in guests)
        return (1000 * gap, sum(guest.heard < settled for guest in guests),
                sum(guest.count_lost(self.site.wire) for guest in guests))

    @staticmethod
    def unplug(guests, host):
        """Removing a tap takes long, so another process does it."""
        lines = host.file("unplug", "".join(f"link del {guest.device}\n" for guest in guests))
        child = subprocess.Popen(["ip", "-n", host.space, "-batch", lines], text=True,
                                 stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        place.CHILDREN.append(child)
        return child


def row(name, figure, unit, limit=None):
    return {"name": name, "figure": figure, "unit": unit, "limit": limit}


def move_rows(name, nr_guests, flows, copies):
    proxmox, numbers = Proxmox(max(DEFAULT_MAX_FLOWS, 2 * flows)), range(1, nr_guests + 1)
    bare = [Guest(number, 1, False) for number in numbers]
    filtered = [Guest(number, flows, True) for number in numbers]
    progress(f"{name}: the guests start")
    for guests in (bare, filtered):
        proxmox.start(guests)
    rows = []
    for seconds in copies:
        progress(f"{name}: a copy of {seconds} s")
        bare_gap, *_ = proxmox.migrate(bare, seconds)
        gap, cut_off, lost = proxmox.migrate(filtered, seconds)
        label = f"{name}, {seconds} s: "
        rows += [row(label + "cut off", cut_off, "guests", 0),
                 row(label + "lost", lost, "connections", 0),
                 row(label + "gap without dfw", bare_gap, "ms"),
                 row(label + "gap", gap, "ms"),
                 row(label + "gap / without", gap / bare_gap, "times", GAP_LIMIT)]
        if cut_off:
            break
        proxmox.await_vports()
    place.clear_away()
    return rows


# ---- the speed of a connection -------------------------------------------------------------------

def stream_socket(space):
    """Its buffers are fixed, and nothing paces it. So its rate does not depend on its past."""
    new = socket_in(space)
    new.setsockopt(socket.SOL_TCP, socket.TCP_CONGESTION, b"reno")
    for option in (SO_SNDBUFFORCE, SO_RCVBUFFORCE):
        new.setsockopt(socket.SOL_SOCKET, option, BUFFER)
    return new


class Server:
    """A VM with a real TCP stack. Its device moves between the hosts' namespaces."""
    MAC, ADDRESS = "02:00:00:00:77:01", "10.77.0.1"

    def __init__(self):
        self.site = Site("r", 1, f"streams: allow in service tcp {place.STREAM}\n")
        self.host, self.space = self.site.hosts[0], place.ID + "rv"
        place.space_make(self.space)
        ip(self.space, [f"link add eth0 up address {self.MAC} type veth peer name tap0 "
                        f"netns {self.host.space}", f"address add {self.ADDRESS}/24 dev eth0"])
        ip(self.host.space, ["link set tap0 master br0 up"])
        ip(self.site.switch, ["address add 10.77.0.254/24 dev w0"])
        self.listener = stream_socket(self.space)
        self.listener.bind((self.ADDRESS, place.STREAM))
        self.listener.listen()

    def connect(self):
        client = stream_socket(self.site.switch)
        client.settimeout(CUT_OFF)
        client.connect((self.ADDRESS, place.STREAM))
        server = self.listener.accept()[0]
        server.settimeout(CUT_OFF)
        return client, server

    def add_vport(self, *options):
        self.host.ctl("vport", "add", "vm", "--dev", "tap0", "--mac", self.MAC, "--ip",
                      self.ADDRESS, *options)

    def move_device(self):
        old, self.host = self.host, self.site.hosts[1 - self.host.number]
        ip(old.space, [f"link set tap0 netns {self.host.space}"])
        ip(self.host.space, ["link set tap0 master br0 up"])
        ip(self.site.switch, ["link set br1 type bridge fdb_flush"])

    def migrate(self):
        target = self.site.hosts[1 - self.host.number]
        self.host.ctl("migrate", "prepare", "vm", "--to", target.name)
        self.move_device()
        self.host.ctl("migrate", "activate", "vm")

    def fail_over(self):
        time.sleep(6)  # the replica host gets the idle flow
        self.host.stop()
        self.move_device()
        self.add_vport("--moved")


def stream_seconds(client, server, blocks):
    """One thread serves both ends, so that the scheduler has no say."""
    unsent = unread = blocks * len(BLOCK)
    data, room = memoryview(BLOCK), bytearray(len(BLOCK))
    begin = time.monotonic()
    while unread:
        readable, writable, _ = select.select([server], [client] if unsent else [], [], CUT_OFF)
        if writable:
            unsent -= client.send(data[:unsent])
        elif readable:
            unread -= server.recv_into(room)
        else:
            raise RuntimeError("a connection stands still")
    return time.monotonic() - begin


def rate_percent(old, new, turns):
    """The median of many short turns, in which each connection is as often first as second."""
    ratios = []
    for turn in range(turns):
        order = (old, new) if turn % 2 else (new, old)
        seconds = {ends: stream_seconds(*ends, BLOCKS) for ends in order}
        ratios.append(seconds[new] / seconds[old])
    return 100 * statistics.median(ratios)


def rate_rows(options):
    """The connection that is left alone shows the noise."""
    server, rows = Server(), []
    for name, event in (("adopted", server.add_vport), ("left alone", lambda: None),
                        ("migrated", server.migrate), ("restored", server.fail_over)):
        progress(f"a connection is {name}")
        old = server.connect()
        stream_seconds(*old, 1)
        event()
        await_enforcing(server.host, 1)
        new = server.connect()
        percent = rate_percent(old, new, TURNS * options.rounds)
        rows.append(row(f"a connection, {name}: rate / a new one's", percent, "%", RATE_AIM)
                    | {"at_least": True})
        for end in (*old, *new):
            end.close()
    return rows


def evacuation_rows(options):
    guests, flows = max(GUESTS // options.shrink, 2), MANY_FLOWS // options.shrink
    rows = move_rows(f"{guests} guests", guests, FLOWS,
                     COPY_SECONDS[:1] if options.quick else COPY_SECONDS)
    rows += move_rows(f"{flows:,} flows", 1, flows, COPY_SECONDS[1:2])
    return rows + rate_rows(options)

#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Runs two equal hosts on the real kernel, with and without the bypass, and changes both at random.

A second after each change, both must deliver the same frames, byte for byte. At no time may a frame
pass that a vport or the guard denies. Most changes single out the frames from the UDP port RARE. So
the kernel goes on making paths, and a bypass that stayed on would be seen.

Usage: bypass_twin.py BUILD ID FOLDER SEED STEPS. With 0 steps, each kind of change comes once.
bypass.sh makes the namespaces IDy and IDn, and their stations' IDy-s and IDn-s."""
import contextlib
import ctypes
import dataclasses
import errno
import ipaddress
import itertools
import json
import random
import signal
import socket
import struct
import subprocess
import sys
import time

BUILD, ID, FOLDER = sys.argv[1:4]
STEPS = int(sys.argv[5])
chance = random.Random(int(sys.argv[4]))

ALLOWED, RARE, DENIED = 7, 5, 9
ETH_P_ALL, ETH_P_IP, ETH_P_IPV6, ETH_P_8021Q = 3, 0x0800, 0x86DD, 0x8100
SOL_PACKET, ADD_MEMBERSHIP, AUXDATA, PROMISC, VLAN_VALID = 263, 1, 8, 1, 0x10
RCVBUFFORCE = 33
BRIDGED = ["tap1", "tap2", "tap3", "tap9", "up0", "up1"]
ROUTED = ["rt1", "rt2", "rt9", "wan0"]
ROUTER = "02:00:00:00:00:fe"
FORGED = ["127.0.0.1", "10.9.0.254", "10.9.0.12"], ["fe80::1", "fd09::12"]
POLICY = f"""default in allow
default out allow
drop in service udp {DENIED}
"""


@dataclasses.dataclass
class Station:
    number: int
    device: str
    vlans: tuple = (0,)
    is_vm: bool = False

    @property
    def mac(self):
        return f"02:00:00:00:01:{self.number:02x}"

    @property
    def addresses(self):
        return f"10.9.0.{self.number}", f"fd09::{self.number}"


VMS = [Station(1, "tap1", is_vm=True), Station(2, "tap2", (0, 10), True),
       Station(3, "tap3", (0, 10), True), Station(11, "rt1", is_vm=True),
       Station(12, "rt2", is_vm=True)]
WIRED = [Station(4, "up0", (0, 10)), Station(5, "up0"), Station(6, "up1", (0, 10))]
DISTANT = [Station(14, "wan0"), Station(15, "wan0")]
STATIONS = [*VMS, *WIRED, *DISTANT, Station(9, "tap9"), Station(19, "rt9")]
guarded = {"tap9", "rt9"}


# ---- Frames --------------------------------------------------------------------------------------

def checksum(data):
    data += bytes(len(data) % 2)
    return struct.pack("!H", 0xFFFF - (int.from_bytes(data, "big") % 0xFFFF or 0xFFFF))


def packet(source, destination, port, size, ttl, tos, serial):
    """A UDP datagram from the port `port` to ALLOWED, or from ALLOWED to DENIED."""
    ports = (ALLOWED, DENIED) if port == DENIED else (port, ALLOWED)
    ends = ipaddress.ip_address(source).packed + ipaddress.ip_address(destination).packed
    body = struct.pack("!I", serial).ljust(size, b"x")
    head = struct.pack("!3H", *ports, 8 + size)
    total = checksum(ends + struct.pack("!2H", socket.IPPROTO_UDP, 8 + size) + head + body)
    udp = head + (total if any(total) else b"\xff\xff") + body
    if ":" in source:
        return ETH_P_IPV6, struct.pack("!IH2B", 6 << 28 | tos << 20, len(udp), 17, ttl) + ends + udp
    head = struct.pack("!2B3H2B", 0x45, tos, 20 + len(udp), serial % 65535 + 1, 0, ttl, 17)
    return ETH_P_IP, head + checksum(head + ends) + ends + udp


def mac_bytes(mac):
    return bytes.fromhex(mac.replace(":", ""))


serials = itertools.count(1)


def frames_between(sender, receiver):
    """Two ordinary frames, which make a path, and one that may be odd."""
    family = chance.randrange(2)
    vlan = chance.choice([v for v in sender.vlans if v in receiver.vlans])
    head = mac_bytes(ROUTER if sender.device in ROUTED else receiver.mac) + mac_bytes(sender.mac)
    head += struct.pack("!2H", ETH_P_8021Q, vlan | chance.choice([0, 5 << 13])) if vlan else b""
    plain = {"source": sender.addresses[family], "destination": receiver.addresses[family],
             "port": ALLOWED, "size": 32, "ttl": 64, "tos": 0}
    forged = chance.choice(FORGED[family])
    odd = chance.choice([{"port": DENIED}, {"size": 1400}, {"ttl": 1}, {"tos": 0xB8}, {"size": 4},
                         {"source": forged}])
    for fields in (plain, plain, plain | {"port": RARE}, plain | odd):
        kind, data = packet(**fields, serial=next(serials))
        yield sender.device, (head + struct.pack("!H", kind) + data).ljust(60, b"\0")


def batch():
    pairs = [(a, b) for a, b in itertools.permutations(STATIONS, 2)
             if a.device != b.device and (a.device in ROUTED) == (b.device in ROUTED)]
    chance.shuffle(pairs)
    return [frame for pair in pairs for frame in frames_between(*pair)]


def udp_of(frame):
    """What follows the IP header of a datagram or a fragment, or None."""
    kind = int.from_bytes(frame[12:14], "big")
    if kind == ETH_P_8021Q:
        return udp_of(frame[4:])
    if kind == ETH_P_IP and frame[23] == socket.IPPROTO_UDP:
        return frame[34:]
    if kind == ETH_P_IPV6 and frame[20] == socket.IPPROTO_UDP:
        return frame[54:]
    return None


# ---- Hosts ---------------------------------------------------------------------------------------

@contextlib.contextmanager
def inside(space):
    with open("/proc/thread-self/ns/net", "rb") as home, open(f"/run/netns/{space}", "rb") as there:
        assert ctypes.CDLL(None).setns(there.fileno(), 0) == 0
        try:
            yield
        finally:
            assert ctypes.CDLL(None).setns(home.fileno(), 0) == 0


class Host:
    def __init__(self, side):
        self.name, self.dfwd, self.sockets = ID + side, None, {}
        self.config = f"{FOLDER}/{side}.conf"
        with open(self.config, "w", encoding="ascii") as file:
            file.write(f"[daemon]\nbypass = {'auto' if side == 'y' else 'off'}\n")

    def run(self, command, text=None):
        command = command.replace("dfwctl", f"{BUILD}/dfwctl -i {self.name}")
        with inside(self.name):
            done = subprocess.run(command, shell=True, input=text, text=True, capture_output=True,
                                  check=False)
        assert done.returncode == 0, f"{command}: {done.stderr}"
        return done.stdout

    def listen(self, space, device, protocol=ETH_P_ALL):
        with inside(space):
            new = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)
            new.bind((device, protocol))
            new.setsockopt(SOL_PACKET, ADD_MEMBERSHIP,
                           struct.pack("iHH8x", socket.if_nametoindex(device), PROMISC, 0))
        new.setsockopt(SOL_PACKET, AUXDATA, 1)
        new.setsockopt(socket.SOL_SOCKET, RCVBUFFORCE, 8 << 20)
        return new

    def wire(self):
        lines = ["link add br0 up type bridge mcast_snooping 0"]
        for device in BRIDGED + ROUTED:
            place = "master br0" if device in BRIDGED else f"address {ROUTER}"
            lines += [f"link add {device} type veth peer name {device} netns {self.name}-s",
                      f"link set {device} {place} up"]
        for station in STATIONS:
            for address in station.addresses if station.device in ROUTED else ():
                lines += [f"route add {address} dev {station.device}",
                          f"neighbour add {address} dev {station.device} lladdr {station.mac}"]
        lines += ["address add 10.9.0.254/32 dev lo",
                  "route add default via 10.9.0.14 dev wan0 onlink"]
        self.run("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
        self.run("ip -batch -", "\n".join(lines))
        # The bridge can learn this MAC only until the blocker comes, at another time on each host.
        self.run("bridge fdb add 02:00:00:00:01:09 dev tap9 master static")
        self.run(f"ip -n {self.name}-s -batch -",
                 "".join(f"link set {device} up\n" for device in BRIDGED + ROUTED))
        for device in BRIDGED + ROUTED:
            self.sockets[device] = self.listen(self.name + "-s", device)

    def start(self):
        with inside(self.name), open(f"{FOLDER}/dfwd.log", "ab") as log:
            self.dfwd = subprocess.Popen([f"{BUILD}/dfwd", "-i", self.name, "-c", self.config],
                                         stdout=log, stderr=log)
        self.run("dfwctl status --wait 120; [ $? -le 1 ]")

    def kill(self):
        self.dfwd.kill()
        self.dfwd.wait()

    def end(self):
        if self.dfwd:
            self.kill()

    def receive(self):
        got = []
        for device, receiver in self.sockets.items():
            with contextlib.suppress(BlockingIOError):
                while True:
                    frame, notes, _, sender = receiver.recvmsg(2048, 64)
                    status, tag = struct.unpack("I12xH2x", notes[0][2])
                    if sender[2] != socket.PACKET_OUTGOING and udp_of(frame) is not None:
                        got.append((device, tag if status & VLAN_VALID else -1, frame))
        return got

    def pinned(self, name):
        pin = f"/sys/fs/bpf/dfw/{self.name}/{name}"
        return json.loads(self.run(f"bpftool -j map lookup pinned {pin} key 0 0 0 0"))["formatted"]

    def bypassed(self):
        return sum(cpu["value"]["bypassed"] for cpu in self.pinned("bypass_counts")["values"])

    def is_on(self):
        lease = self.pinned("bypass_lease")["value"]
        is_everywhere = lease["nr_admitted"] == lease["nr_devices"]
        return is_everywhere and lease["until_ns"] > time.monotonic_ns()


HOSTS = ON, OFF = Host("y"), Host("n")


def both(command, text=None):
    for host in HOSTS:
        host.run(command, text)


def add_vport(vm):
    both(f"dfwctl vport add vm{vm.number} --dev {vm.device} --mac {vm.mac} "
         + "".join(f"--ip {address} " for address in vm.addresses)
         + "".join(f"--vlan {vlan} " for vlan in vm.vlans if vlan))


# ---- The comparison ------------------------------------------------------------------------------

def check_denials(got, frames):
    blocked = {udp_of(frame)[8:12] for device, frame in frames if device in guarded}
    for device, _, frame in got:
        udp = udp_of(frame)
        if device in ("br0", "capture"):
            continue
        assert device not in guarded and udp[8:12] not in blocked, \
            f"the guard: {device} {frame.hex()}"
        assert not (udp[2:4] == struct.pack("!H", DENIED) and device[:2] in ("ta", "rt")), \
            f"a vport: {device} {frame.hex()}"


def exchange(frames):
    """Returns what each host has delivered so far."""
    for host in HOSTS:
        for device, frame in frames:
            try:
                host.sockets[device].send(frame)
            except OSError as error:  # a veth refuses what exceeds its peer's MTU
                assert error.errno == errno.ENOBUFS and len(frame) > 1300, error
    got = [host.receive() for host in HOSTS]
    check_denials(got[0], frames)
    return got


def compare():
    """Talks for a second, and then compares. Returns the frames that have taken the bypass."""
    end = time.monotonic() + 1
    while time.monotonic() < end:
        exchange(batch())
        time.sleep(0.2)
    exchange(batch())
    time.sleep(0.05)
    exchange([])
    before = ON.bypassed()
    frames = batch() + batch()
    with_it, without = exchange(frames)
    for _ in range(50):
        if sorted(with_it) == sorted(without):
            assert with_it, "nothing was delivered"
            return ON.bypassed() - before
        time.sleep(0.1)
        late = exchange([])
        with_it, without = with_it + late[0], without + late[1]
    device, tag, frame = min(set(with_it) ^ set(without))
    side = "with" if (device, tag, frame) in with_it else "without"
    sys.exit(f"only the host {side} the bypass delivers at {device}, tag {tag}: {frame[:80].hex()}")


def await_bypass():
    """Leaves fresh paths behind."""
    deadline = time.monotonic() + 120
    while not ON.is_on():
        assert time.monotonic() < deadline, ON.run("dfwctl doctor | tail -n 1")
        time.sleep(0.1)
    exchange(batch())


# ---- Changes. Each makes its change, yields, and takes it back. ----------------------------------

def commands(change, undo):
    both(change)
    yield
    both(undo)


def move_mac():
    station = chance.choice(WIRED)
    station.device = "up1" if station.device == "up0" else "up0"
    yield


def change_vlan():
    """The trunks also use another VLAN, and one vport exchanges its own for that."""
    trunks = [station for station in STATIONS if 10 in station.vlans]
    vm = chance.choice([station for station in trunks if station.is_vm])
    for station in trunks:
        station.vlans = (0, 10, 20)
    yield from commands(*(f"dfwctl vport set vm{vm.number} --vlan {vlan}" for vlan in (20, 10)))
    for station in trunks:
        station.vlans = (0, 10)


def isolate():
    ports = chance.sample(BRIDGED, 3)
    return commands(*(";".join(f"bridge link set dev {port} isolated {state}" for port in ports)
                      for state in ("on", "off")))


def block_port():
    port = chance.choice(BRIDGED)
    return commands(f"bridge link set dev {port} state 0", f"bridge link set dev {port} state 3")


def lower_mtu():
    device = chance.choice(BRIDGED + ROUTED)
    return commands(f"ip link set {device} mtu 1300", f"ip link set {device} mtu 1500")


def hub():
    return commands("ip link set br0 type bridge ageing_time 0",
                    "ip link set br0 type bridge ageing_time 30000")


def reroute():
    route = "ip route replace 10.9.0.15 dev wan0"
    return commands(chance.choice([route + " mtu lock 1200", route + " via 10.9.0.14 onlink",
                                   "ip route replace blackhole 10.9.0.15"]), route)


def setting():
    name, change, undo = chance.choice([("ipv4.conf.all.rp_filter", 1, 0),
                                        ("ipv4.ip_forward", 0, 1),
                                        ("ipv6.conf.all.forwarding", 0, 1)])
    return commands(f"sysctl -qw net.{name}={change}", f"sysctl -qw net.{name}={undo}")


def routing_rule():
    rule = f"priority 9 ipproto udp sport {RARE} blackhole"
    return commands(f"ip rule add {rule}", f"ip rule del {rule}")


def ipsec():
    policy = f"src 0/0 dst 0/0 proto udp sport {RARE} dir fwd action block"
    return commands(f"ip xfrm policy add {policy}", "ip xfrm policy flush")


def chain(family, hook):
    return commands(f"nft 'table {family} other {{ chain c {{ type filter hook {hook} priority 0;"
                    f" udp sport {RARE} drop; }}; }}'", f"nft delete table {family} other")


def bridge_rule():
    return chain("bridge", chance.choice(["prerouting", "forward", "postrouting"]))


def ip_rule():
    return chain("inet", chance.choice(["prerouting", "forward", "postrouting"]))


def device_rule():
    return chain(chance.choice(["netdev", "inet"]), f'ingress device "{chance.choice(VMS).device}"')


def legacy_rule():
    rule = f"FORWARD -p udp --sport {RARE} -j DROP"
    return commands(f"iptables-legacy -A {rule}", f"iptables-legacy -D {rule}")


def tc_mirror():
    device = chance.choice(["tap1", "up0", "up1", "rt1", "wan0"])
    mirror = "up1" if device == "up0" else "up0"
    return commands(f"tc qdisc add dev {device} clsact && tc filter add dev {device} ingress"
                    f" protocol ip u32 match ip sport {RARE} 0xffff"
                    f" action mirred egress mirror dev {mirror}",
                    f"tc qdisc del dev {device} clsact")


def listening(name, device, protocol):
    for host in HOSTS:
        host.sockets[name] = host.listen(host.name, device, protocol)
    yield
    for host in HOSTS:
        host.sockets.pop(name).close()


def capture_bridge():
    return listening("br0", "br0", ETH_P_ALL)


def capture_ip():
    return listening("capture", "rt1", ETH_P_IP)


def vm_leaves():
    """The VM goes on at another host, and its device stays behind."""
    vm = chance.choice(VMS)
    device = vm.device
    both(f"dfwctl vport del vm{vm.number}")
    guarded.add(device)
    if device in BRIDGED:
        exchange(batch())
        vm.device = "up0"
    yield
    vm.device = device
    guarded.remove(device)
    add_vport(vm)


def quarantine():
    vm = chance.choice(VMS)
    return commands(f"dfwctl quarantine vm{vm.number}", f"dfwctl unquarantine vm{vm.number}")


def dfwd_dies():
    ON.kill()
    yield from ip_rule()
    ON.start()


def dfwd_hangs():
    ON.dfwd.send_signal(signal.SIGSTOP)
    yield from bridge_rule()
    ON.dfwd.send_signal(signal.SIGCONT)


CHANGES = [move_mac, change_vlan, isolate, block_port, lower_mtu, hub, reroute, setting,
           routing_rule, ipsec, bridge_rule, ip_rule, device_rule, legacy_rule, tc_mirror,
           capture_bridge, capture_ip, vm_leaves, quarantine, dfwd_dies, dfwd_hangs]


def main():
    for host in HOSTS:
        host.wire()
        host.start()
    both("dfwctl policy apply -", POLICY)
    for vm in VMS:
        add_vport(vm)
    both("dfwctl uplink add up1 && dfwctl bridge guard br0 --trust up0"
         " && dfwctl bridge guard --routed 'rt*' --trust wan0")
    await_bypass()
    assert any(compare() for _ in range(10)), "no frame has taken the bypass"
    changes = chance.choices(CHANGES, k=STEPS) or chance.sample(CHANGES, len(CHANGES))
    for change in changes:
        await_bypass()
        print(change.__name__, end=" ", flush=True)
        for _ in change():
            print(compare(), flush=True)
    compare()
    assert OFF.bypassed() == 0


signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
try:
    main()
finally:
    for each in HOSTS:
        each.end()

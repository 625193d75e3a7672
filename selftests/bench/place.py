# SPDX-License-Identifier: GPL-2.0
"""Where the bench measures: namespaces with a bridge each, and a firewall or none on it."""
import ctypes
import os
import shutil
import socket
import subprocess
import time

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.normpath(os.path.join(HERE, "../.."))
BUILD = os.environ.get("DFW_BUILD") or os.path.join(ROOT, "build")
TOOLS = os.path.join(ROOT, "build/selftests/bench")
ID = f"b{os.getpid()}"
PINS = f"/sys/fs/bpf/{ID}"
OUTSIDE = "02:00:00:00:99:01"
UDP = 4000   # the VMs' port of the established flows
STREAM = 5201
TALK = 7000

HOME = os.open("/proc/self/ns/net", os.O_RDONLY)
SPACES, DAEMONS, CHILDREN = [], [], []
CLONES = []   # not empty: the kernel refuses live frames, see inject.c


def sh(command, inp=None, check=True):
    done = subprocess.run(command, shell=True, capture_output=True, text=True, input=inp)
    if check and done.returncode:
        raise RuntimeError(f"{command}: {done.stderr.strip()}")
    return done.stdout


def inside(space, *words, check=True):
    """Runs a program in a namespace, with the mounts of this one."""
    done = subprocess.run(
        ["nsenter", "--net=/run/netns/" + space, *words], capture_output=True, text=True
    )
    if check and done.returncode:
        raise RuntimeError(f"{' '.join(words)}: {done.stderr.strip()}")
    return done.stdout


def enter(path):
    with open(path, "rb") as space:
        if ctypes.CDLL(None).setns(space.fileno(), 0):
            raise RuntimeError(f"cannot enter {path}")


def space_make(name):
    SPACES.append(name)
    sh(f"ip netns add {name}")
    sh(
        f"ip netns exec {name} sysctl -qw "
        "net.ipv6.conf.default.disable_ipv6=1 net.ipv6.conf.all.disable_ipv6=1"
    )
    sh(f"ip -n {name} link set lo up")


def clear_away():
    """Ends all that a part has left. The next part may use the same names."""
    for child in CHILDREN:
        child.kill()
        child.wait()
    for daemon in DAEMONS:
        daemon.end()
    for name in SPACES:
        subprocess.run(["ip", "netns", "del", name], capture_output=True)
    for things in (CHILDREN, DAEMONS, SPACES):
        things.clear()


def clean_up():
    clear_away()
    shutil.rmtree(PINS, ignore_errors=True)


class Host:
    """A bridge with an uplink and the devices of its vports. The veth peers are in another
    namespace, where the frames end."""

    def __init__(self, name, vports):
        self.name, self.space, self.far = name, f"{ID}{name}", f"{ID}{name}f"
        self.vports = {vport: i for i, vport in enumerate(vports)}
        for space in (self.space, self.far):
            space_make(space)
        self.bridge()
        self.cable("up0", "w0", OUTSIDE)
        for vport in vports:
            self.cable("tap" + vport, "v" + vport, self.mac(vport))

    def bridge(self):
        # Once br_netfilter is loaded, each bridge of each new namespace goes through its hooks.
        sh(
            f"ip netns exec {self.space} sysctl -qw "
            "net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0 "
            "net.bridge.bridge-nf-call-arptables=0",
            check=False,
        )
        sh(
            f"ip -n {self.space} link add br0 type bridge mcast_snooping 0 && "
            f"ip -n {self.space} link set br0 up"
        )

    def cable(self, near, far, mac):
        """Counts and drops the frames that reach `far`. Its program also lets XDP send to
        `near`."""
        self.veth(near, self.far, far, mac)
        # ip -n would hide the pins.
        inside(self.far, "ip", "link", "set", far, "xdpdrv", "pinned", PINS + "/sink")
        sh(f"ip -n {self.far} link set {far} up")

    def veth(self, near, space, far, mac):
        """`near` on the bridge, and its other end `far`, which has the MAC, in `space`."""
        sh(
            f"ip link add {far} netns {space} address {mac} type veth "
            f"peer name {near} netns {self.space}"
        )
        sh(f"ip -n {self.space} link set {near} master br0 up")
        sh(f"bridge -n {self.space} fdb replace {mac} dev {near} master static")

    def mac(self, vport):
        return f"02:00:00:00:98:{self.vports[vport] + 1:02x}"

    def ip(self, vport):
        return f"10.98.0.{self.vports[vport] + 1}"

    def inject(self, command, vport, **options):
        """Calls the injector for a vport; options as inject.c says. Returns the numbers that it
        prints."""
        words = dict(
            dev="up0",
            vport="tap" + vport,
            outside=OUTSIDE,
            mac=self.mac(vport),
            ip=self.ip(vport),
            udp=UDP,
        )
        words["from"] = "10.90.0.1"
        words.update({key.replace("_", "-").rstrip("-"): value for key, value in options.items()})
        space = self.space
        if CLONES and command != "forward":
            # Send from the veth peers, so that the frames also pass the driver's hook.
            space = self.far
            words |= {
                "dev": self.far_end(words["dev"]),
                "vport": self.far_end(words["vport"]),
                "clones": True,
            }
        line = [
            "chrt",
            "-f",
            "1",
            "taskset",
            "-c",
            "0",
            TOOLS + "/inject",
            TOOLS + "/inject.bpf.o",
            command,
        ]
        for key, value in words.items():
            line += ["--" + key] + ([] if value is True else [str(value)])
        return [float(number) for number in inside(space, *line).split()]

    @staticmethod
    def far_end(device):
        return "w0" if device == "up0" else "v" + device.removeprefix("tap")


class RealHost(Host):
    """Real ends behind the cables instead of sinks."""

    def __init__(self, name):
        self.name, self.space = name, f"{ID}{name}"
        self.vports, self.vm, self.wire = {"s": 0}, f"{ID}{name}v", f"{ID}{name}w"
        for space in (self.space, self.vm, self.wire):
            if space not in SPACES:  # a member of a cluster has its namespace already
                space_make(space)
        self.bridge()
        for far, device, near, mac, address in (
            (self.wire, "w0", "up0", OUTSIDE, "10.98.0.254"),
            (self.vm, "eth0", "taps", self.mac("s"), self.ip("s")),
        ):
            self.veth(near, far, device, mac)
            sh(
                f"ip -n {far} addr add {address}/24 dev {device} && "
                f"ip -n {far} link set {device} up"
            )
            # TCP sends at most half its congestion window at once. By chance, that could stay just
            # too small for a block of both_ends.c, which would double one host's packets.
            sh(f"ip -n {far} route replace 10.98.0.0/24 dev {device} initcwnd 128")

    def serve(self, *words):
        CHILDREN.append(
            subprocess.Popen(
                ["nsenter", "--net=/run/netns/" + self.vm, *words],
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                stdin=subprocess.DEVNULL,
            )
        )
        port = f":{words[-1]} "
        for _ in range(200):
            if port in inside(self.vm, "ss", "-tln"):
                return
            time.sleep(.02)
        raise RuntimeError(f"{' '.join(words)} does not listen")


def rules_of(nr, proto="udp", port=UDP):
    """Returns nr rules as (prefix or None, protocol, port). The last allows the test traffic."""
    rules = [
        (f"10.{i // 250 % 250 + 1}.{i % 250}.0/24", "tcp" if i % 3 else "udp", 1000 + i % 60000)
        for i in range(nr - 1)
    ]
    return rules + [(None, proto, port)]


def nft_set(host, rules, ipv6=False):
    """Stateful nftables at its best: the rules are one set, so that their number matters little."""
    ip, anybody, protocol = ("ip6", "::/0", "ip6 nexthdr") if ipv6 else (
        "ip", "0.0.0.0/0", "ip protocol")
    members = ", ".join(f"{source or anybody} . {proto} . {port}" for source, proto, port in rules)
    sh(f"ip netns exec {host.space} sysctl -qw net.bridge.bridge-nf-call-{ip}tables=1")
    sh(f"ip netns exec {host.space} nft -f -", f"""
table inet fw {{
 chain forward {{ type filter hook forward priority 0; policy drop;
  ct state vmap {{ established : accept, related : accept, invalid : drop }}
  {ip} saddr . {protocol} . th dport {{ {members} }} accept
  {"ip6 nexthdr ipv6-icmp accept" if ipv6 else ""}
 }}
}}
""")
    sh(f"ip netns exec {host.space} sysctl -qw net.netfilter.nf_conntrack_udp_timeout=600 "
       "net.netfilter.nf_conntrack_udp_timeout_stream=600", check=False)


class Dfw:
    """A dfwd of its own instance in a host's namespace, with a policy. `rules`: {vport: its rules}.
    `deep`: {vport: flows} for vports with lasting flows. `build`: the programs' folder."""

    def __init__(self, host, rules, deep=None, build=BUILD):
        self.host, self.instance, self.deep, self.build = host, ID + host.name, deep or {}, build
        self.work = f"/tmp/dfw-bench-{self.instance}"
        os.makedirs(self.work, exist_ok=True)
        self.daemon = None
        DAEMONS.append(self)
        host.instance = self.instance
        self.start()
        # Profiles come first: a vport's table is sized by its profile when the vport is added.
        self.policy({})
        for vport in host.vports:
            self.add(vport)
        self.policy(rules)

    def start(self, *options):
        """Starts dfwd, and waits until it says that it is ready."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as ready:
            ready.bind(self.work + "/ready")
            ready.settimeout(120)
            self.daemon = subprocess.Popen(
                ["nsenter", "--net=/run/netns/" + self.host.space, self.build + "/dfwd", "-i",
                 self.instance, *options], env=os.environ | {"NOTIFY_SOCKET": self.work + "/ready"},
                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            ready.recv(4096)
        os.unlink(self.work + "/ready")

    def guard(self):
        """Guards the bridge, as on a deployed host."""
        self.ctl("bridge", "guard", "br0", "--trust", "up0")

    def pids(self):
        """dfwd and its sandboxes."""
        pid = self.daemon.pid
        with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
            return [pid, *map(int, file.read().split())]

    def add(self, vport):
        self.ctl("vport", "add", vport, "--dev", "tap" + vport, "--mac", self.host.mac(vport),
                 "--ip", self.host.ip(vport),
                 "--profile", f"deep-{self.deep[vport]}" if vport in self.deep else "default")

    def policy(self, rules):
        self.ctl("policy", "apply", self.policy_file(rules))

    def policy_file(self, rules):
        text = []
        for flows in sorted(set(self.deep.values())):
            text += [f"profile deep-{flows} {{", f"    max-flows {max(65536, 2 * flows)}"]
            if flows > 65536:  # see CHUNK in inject.c
                text.append("    max-half-open 65536")
            text += [
                f"    timeout {state} 600s" for state in ("udp-new", "udp-replied", "udp-stream")
            ] + ["}"]
        text += ["default in drop", "default out drop", "tier bench {"]
        for vport, of_vport in rules.items():
            for i, (source, proto, number) in enumerate(of_vport):
                text.append(
                    f"    {vport}-{i}: allow in{f' from {source}' if source else ''} "
                    f"service {proto} {number} applied-to vport {vport}"
                )
        text += ["    answers: allow out", "}", ""]
        path = self.work + "/policy.dfw"
        with open(path, "w", encoding="ascii") as file:
            file.write("\n".join(text))
        return path

    def ctl(self, *words):
        """Runs dfwctl in the host's namespace. nsenter would add to its time."""
        enter("/run/netns/" + self.host.space)
        try:
            done = subprocess.run([self.build + "/dfwctl", "-i", self.instance, *words],
                                  capture_output=True, text=True, check=False)
        finally:
            enter(f"/proc/self/fd/{HOME}")
        if done.returncode:
            raise RuntimeError(f"dfwctl {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout

    def end(self):
        try:
            self.ctl("shutdown", "--detach")
        except RuntimeError:
            pass
        self.daemon.terminate()
        try:
            self.daemon.wait(10)
        except subprocess.TimeoutExpired:
            self.daemon.kill()
            self.daemon.wait()
        for folder in (
            self.work,
            f"/run/dfw/{self.instance}",
            f"/var/lib/dfw/{self.instance}",
            f"/sys/fs/bpf/dfw/{self.instance}",
        ):
            shutil.rmtree(folder, ignore_errors=True)

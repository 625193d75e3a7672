#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""Makes untidy rule sets for iptables and nft, and has `dfwctl import --verify` hold each policy
against the kernel.

usage: untidy.py DFWCTL FOLDER FIRST COUNT. Rule sets that fail stay in FOLDER.

No policy may pass a flow that the original drops. It may drop one that the original passes only if
a diagnostic of the rank "narrower" says so. An even seed uses only conditions that dfw can express.
One policy in thirteen gets the packets in a dfwd, which takes seconds to start.
"""
import ipaddress
import json
import os
import random
import subprocess
import sys

NETWORKS = {
    4: ["10.0.0.0/8", "10.1.0.0/16", "10.1.2.0/24", "10.1.2.3/32", "192.168.1.0/24", "10.2.0.0/15"],
    6: ["fd00::/16", "fd00:1::/32", "fd00:1::/64", "fd00:1::7/128", "2001:db8::/32"],
}
PORTS = [22, 25, 53, 80, 81, 443, 1023, 1024, 8080]
ROUTER = ["lan=10.1.0.0/16,fd00:1::/32", "dmz=10.1.2.0/24", "wan=0.0.0.0/0,::/0"]
CONTAINER = {4: "10.1.2.3", 6: "fd00:1::7"}


class Maker:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.exact = seed % 2 == 0
        self.nft = seed % 4 >= 2
        self.router = seed % 12 >= 8
        self.devices = ["lan", "dmz", "wan", "lo"] if self.router else ["eth0", "eth1", "lo"]
        self.hooks = ["forward"] if self.router else ["input", "output"]
        self.tracks = self.chance(0.85)
        self.family = 4
        # The VM leads some inbound flows to containers.
        self.forwards = not self.router and self.tracks and self.chance(0.4)
        if self.forwards:
            self.devices.append("inner")
            self.hooks.append("forward")

    def pick(self, *choices):
        return self.random.choice(choices)

    def chance(self, share):
        return self.random.random() < share

    def some(self, choices):
        return self.random.sample(list(choices), self.random.randint(1, 3))

    def network(self):
        """A prefix, also with host bits or a netmask."""
        net = ipaddress.ip_network(self.pick(*NETWORKS[self.family]))
        if self.nft:
            return str(net)
        inside = net[self.random.randrange(min(net.num_addresses, 250))]
        return self.pick(str(net), f"{inside}/{net.prefixlen}", f"{inside}/{net.netmask}")

    def span(self):
        net = ipaddress.ip_network(self.pick(*NETWORKS[self.family][:3]))
        return f"{net[3]}-{net[self.random.randint(4, 200)]}"

    def ports(self, dash):
        low, high = sorted(self.random.sample(PORTS, 2))
        return self.pick(str(low), str(high), f"{low}{dash}{high}")

    def states(self):
        return ",".join(self.some(["new", "established", "related", "invalid", "untracked"]))

    def iptables_conditions(self, ways):
        def no():
            return self.pick("", "", "", "! ")

        flags = "SYN,ACK " + self.pick("SYN", "ACK", "SYN,ACK")
        choices = [
            f"{no()}{self.pick('-s', '--source', '--src')} {self.network()}",
            f"{no()}{self.pick('-d', '--destination')} {self.network()}",
            f"-m iprange {no()}--{self.pick('src', 'dst')}-range {self.span()}",
            f"-m set {no()}--match-set set{self.family} {self.pick('src', 'dst')}",
            f"{no()}-{self.pick(*ways)} {self.pick(*self.devices, self.devices[0][:2] + '+')}",
            '-m comment --comment "not for ::1, \\"-j DROP\\" or ip6tables"',
            f"-m addrtype {no()}--dst-type {self.pick('LOCAL', 'UNICAST', 'MULTICAST')}",
        ]
        if self.tracks:
            module = self.pick("state {}--state", "conntrack {}--ctstate").format(no())
            choices.append(f"-m {module} {self.states().upper()}")
        if not self.exact:
            choices += [
                f"-m length {no()}--length 0:{self.pick(10, 1000)}",
                f"-m mark {no()}--mark 0",
                f"-m recent {no()}--rcheck --name never",
            ]
        icmp = "icmp --icmp-type" if self.family == 4 else "ipv6-icmp --icmpv6-type"
        ported = self.pick("tcp", "udp", "TCP", "17")
        several = ",".join(map(str, self.some(PORTS)))
        return self.random.sample(choices, self.pick(0, 1, 1, 2)) + [self.pick(
            "",
            f"{no()}-p {self.pick('tcp', 'udp', 'gre')}",
            f"-p {ported} {no()}--dport {self.ports(':')}",
            f"-p {ported} --destination-port {self.pick('domain', ':1023', '1024:')}",
            f"-p {ported} {no()}--sport {self.ports(':')}",
            f"-p {ported} -m multiport {no()}--{self.pick('dports', 'sports', 'ports')} {several}",
            f"-p {icmp} {self.pick('echo-request', 'echo-reply')}",
            f"-p tcp {no()}{self.pick('--syn', '--tcp-flags ' + flags)}" if self.tracks else "",
        )]

    def iptables_rule(self, chain, targets):
        ways = {"INPUT": "i", "PREROUTING": "i", "OUTPUT": "o", "POSTROUTING": "o"}.get(chain, "io")
        conditions = " ".join(self.iptables_conditions(ways))
        if not conditions.strip() and self.chance(0.8):
            return self.iptables_rule(chain, targets)
        command = self.pick("-A", "-A", "--append", "-I")
        return f"{command} {chain} {conditions} {self.pick(*targets)}"

    def iptables_table(self, table, hooks, targets):
        own = [f"{table}{i}" for i in range(self.random.randint(0, 3))]
        policies = ["ACCEPT", "DROP"] if table == "filter" else ["ACCEPT"]
        lines = [f"*{table}"]
        for hook in hooks:
            policy = self.pick(*policies)
            lines.append(self.pick(f":{hook} {policy} [0:0]", f"-P {hook} {policy}", ""))
        lines += [self.pick(f":{chain} - [0:0]", f"-N {chain}") for chain in own]
        for i, chain in enumerate(hooks + own):
            later = own[max(0, i - len(hooks) + 1):]
            jumps = [f"{self.pick('-j', '-j', '-g')} {name}" for name in later]
            for _ in range(self.random.randint(1, 7 if table == "filter" else 2)):
                lines.append(self.iptables_rule(chain, targets + jumps))
            if table == "filter" and chain in hooks and self.tracks and self.chance(0.9):
                lines.append(f"{self.pick('-I', '-I', '-A')} {chain} -m state "
                             "--state ESTABLISHED,RELATED -j ACCEPT")
        if table == "filter" and self.chance(0.3):
            lines.append(f"-D {hooks[0]} 1")
        return lines + ["COMMIT"]

    def iptables(self):
        files = {"sets": ""}
        targets = ["-j ACCEPT", "-j ACCEPT", "-j DROP", "-j RETURN", '-j LOG --log-prefix "-s "']
        for self.family in (4, 6):
            lines = self.iptables_table("filter", [hook.upper() for hook in self.hooks],
                                        targets + ["-j REJECT", "-j ACCEPT"])
            if self.chance(0.3):
                lines += self.iptables_table("raw", ["PREROUTING"],
                                             targets + ["-j CT --notrack"] * 3 * self.tracks)
            if self.chance(0.3):
                lines += self.iptables_table("mangle", ["PREROUTING", "POSTROUTING"], targets)
            if self.forwards:
                host = CONTAINER[4] if self.family == 4 else f"[{CONTAINER[6]}]"
                lines += ["*nat", f"-A PREROUTING -p tcp --dport {self.ports(':')} -j DNAT "
                          f"--to {host}:{self.pick(*PORTS)}",
                          f"-A PREROUTING -s {self.network()} -p udp -j DNAT "
                          f"--to {CONTAINER[self.family]}", "COMMIT"]
            elif self.family == 4 and self.tracks and not self.router and self.chance(0.3):
                lines += ["*nat", f"-A PREROUTING -s {self.network()} -j RETURN",
                          f"-A PREROUTING -p tcp --dport {self.ports(':')} -j REDIRECT "
                          f"--to-ports {self.pick(*PORTS)}", "COMMIT"]
            files[f"rules.v{self.family}"] = "\n".join(lines) + "\n"
            name = f"set{self.family}"
            files["sets"] += f"create {name} hash:net family inet{'6' * (self.family == 6)}\n"
            for net in self.some(NETWORKS[self.family]):
                files["sets"] += f"add {name} {net}{self.pick('', '', ' nomatch')}\n"
        return files

    def nft_rule(self, family, targets):
        def no():
            return self.pick("", "", "", "!= ")

        self.family = {"ip": 4, "ip6": 6}.get(family) or self.pick(4, 6)
        ip, icmp = ("ip", "icmp") if self.family == 4 else ("ip6", "icmpv6")
        side, ported = self.pick("saddr", "daddr"), self.pick("tcp", "udp")
        host = NETWORKS[self.family][3].split("/")[0]
        several = ", ".join(map(str, self.some(PORTS)))
        choices = [
            f"{ip} {side} {no()}{self.pick(self.network(), self.span(), f'@set{self.family}')}",
            f"{self.pick('iif', 'oif', 'iifname', 'oifname')} {no()}"
            + self.pick(self.pick(*self.devices), "{ " + ", ".join(self.some(self.devices)) + " }"),
            "counter",
        ]
        if self.tracks:
            choices += [f"ct state {no()}{self.states()}", f"ct state {no()}{{ {self.states()} }}"]
        if self.forwards and not self.exact:
            choices.append("ct status dnat")
        if not self.exact:
            choices += [f"meta length < {self.pick(10, 1000)}", f"meta mark {no()}0"]
        traffic = self.pick(
            "",
            f"meta l4proto {no()}{self.pick('tcp', '{ tcp, udp }', 'gre')}",
            f"{ported} {self.pick('dport', 'dport', 'sport')} {no()}{self.ports('-')}",
            f"{ported} dport {self.pick('<', '<=', '>', '>=')} {self.pick(*PORTS)}",
            f"meta l4proto {{ tcp, udp }} th dport {no()}{{ {several} }}",
            f"{ip} saddr . {ported} dport {{ {host} . 22, {host} . 80 }}",
            f"{icmp} type {no()}{self.pick('echo-request', 'echo-reply')}",
            "tcp flags " + self.pick("syn", "& (syn|ack) == syn", "& (syn|ack) != syn", "! ack",
                                     "{ syn, ack }") if self.tracks else "",
        )
        conditions = " ".join(self.random.sample(choices, self.pick(0, 1, 1, 2)) + [traffic])
        if not traffic and self.chance(0.5):
            entries = ", ".join(f"{port} : {self.pick(*targets)}" for port in self.some(PORTS))
            return f"{conditions} {ported} dport vmap {{ {entries} }}"
        return f"{conditions} {self.pick(*targets, 'log', 'log accept')}"

    def nft_table(self, name, family, hooks):
        lines = [f"table {family} {name} {{"]
        for self.family in (4, 6):
            lines.append(f"set set{self.family} {{ type ipv{self.family}_addr; flags interval; "
                         f"auto-merge; elements = {{ {self.network()}, {self.span()} }}; }}")
        own = [f"chain{i}" for i in range(self.random.randint(0, 3))]
        for i, chain in enumerate(hooks + own):
            later = own[max(0, i - len(hooks) + 1):]
            targets = ["accept", "accept", "drop", "return"]
            targets += [f"{self.pick('jump', 'jump', 'goto')} {one}" for one in later]
            rules = [self.nft_rule(family, targets) for _ in range(self.random.randint(1, 6))]
            lines.append(f"chain {chain} {{")
            if chain in hooks:
                policy = self.pick("accept", "drop") if name == "main" else "accept"
                lines.append(f"type filter hook {chain} priority {self.pick(-300, 0, 0, 0, 10)}; "
                             f"policy {policy};")
                if self.tracks and self.chance(0.9):
                    rules.insert(self.pick(0, 0, 1), "ct state established,related accept")
            lines += rules + ["}"]
        return lines + ["}"]

    def nftables(self):
        lines = self.nft_table("main", "inet", self.hooks)
        if self.chance(0.4):
            hook = self.pick("prerouting", "postrouting", *self.hooks)
            lines += self.nft_table("more", self.pick("ip", "ip6", "inet"), [hook])
        if self.forwards:
            lines += ["table inet nat { chain n { type nat hook prerouting priority -100",
                      f"tcp dport {self.ports('-')} dnat ip to {CONTAINER[4]}:{self.pick(*PORTS)}",
                      f"udp dport {self.ports('-')} dnat ip6 to {CONTAINER[6]}; }}; }}"]
        return {"rules.nft": "\n".join(lines) + "\n"}


def judge(dfwctl, folder, seed):
    """Returns the fault or None, and the result of --verify."""
    maker = Maker(seed)
    files = maker.nftables() if maker.nft else maker.iptables()
    paths = [os.path.join(folder, f"{seed}-{name}") for name in files]
    for path, text in zip(paths, files.values()):
        with open(path, "w", encoding="ascii") as file:
            file.write(text)
    where = [f"--interface={one}" for one in ROUTER] if maker.router else [
        "--vport=vm", "--interface=eth0"]
    if maker.forwards:
        where.append("--interface=inner=10.1.2.0/24,fd00:1::/64")
    command = [dfwctl, "import", "nft" if maker.nft else "iptables", *paths, *where, "--verify",
               "--accept=blocking"]
    if seed % 13:
        command = ["setpriv", "--bounding-set=-bpf", *command]
    if any("flags { syn, ack }" in text for text in files.values()):
        command.append("--accept=wider")  # a SYN with ECE is not in this set
    done = subprocess.run([*command, "-j"], capture_output=True, text=True, check=False)
    result = json.loads(done.stdout or "{}")
    verified = result.get("verified", {"differences": []})
    named = [one for one in result.get("diagnostics", [])
             if one["rank"] == "narrower" and one["place"] != "--verify"
             and "the forwarding rules now also" not in one["text"]  # all probes are forwarded
             and (not maker.exact or "drops answers" in one["text"] or "nat" in one["text"])]
    wrong = [one for one in verified["differences"] if one["passes"] == "policy" or not named]
    # A flow that only lacks its answers passes no policy, so that diagnostic excuses only SCTP and
    # broadcasts, whose first packet alone is tried.
    if maker.exact and not any("nat" in one["text"] for one in named):
        wrong += [one for one in verified["differences"]
                  if "sctp" not in one["flow"] and "to 255.255.255.255" not in one["flow"]]
    if done.returncode or wrong or verified["datapath"] != (seed % 13 == 0):
        return f"{' '.join(command)}: {wrong[:2]} {done.stderr[:400]}", verified
    for path in paths:
        os.remove(path)
    return None, verified


def main():
    dfwctl, folder, first, count = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
    flows = passed = faults = 0
    for seed in range(first, first + count):
        fault, verified = judge(dfwctl, folder, seed)
        flows += verified.get("flows", 0)
        passed += verified.get("passed", 0)
        if fault:
            faults += 1
            print(f"seed {seed}: {fault}", flush=True)
    print(f"{count} rule sets, {faults} wrong; {passed} of {flows} flows pass the originals")
    return bool(faults) or not flows // 20 < passed < flows - flows // 20


if __name__ == "__main__":
    sys.exit(main())

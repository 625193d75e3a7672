# SPDX-License-Identifier: GPL-2.0
"""dfw beside the firewalls that it would replace, and on the wiring of a Proxmox VE node.

Each firewall lets a VM send only from its own addresses, and gives it 20 inbound rules, of which
the last two allow the loads. It must show that before it is timed. The method is vm_to_vm.py's."""
import socket
from concurrent.futures import ThreadPoolExecutor
from changes import release_build
from frames import progress
from place import BUILD, HERE, HOME, TALK, clear_away, enter, inside, nft_set, rules_of, sh
from report import RELEASE, SLOWER_LIMIT, release_row
from vm_to_vm import BARE, DFW, NFT, Setup, VmHost, measure

NWFILTER = "nwfilter"
# A node after the release's --setup, and after this build's. Once its firewall bridges have ended,
# it is the host DFW.
OLD_NODE, NODE = "firewall bridges and br_netfilter", "firewall bridges"
RULES = rules_of(19, "tcp", TALK) + [(None, "udp", TALK)]
PAIRS = 24
# The later loads leave more flows behind. The aims are shares of what OLD_NODE adds.
LOADS = {"request": ("request", 0.35), "query": ("UDP query", 0.55),
         "scattered": ("connection", 0.35)}


def nwfilter_rule(action, direction, priority, match):
    return f"<rule action='{action}' direction='{direction}' priority='{priority}'>{match}</rule>"


class RivalHost(VmHost):
    def __init__(self, name, pairs):
        super().__init__(name, Setup(pairs=pairs))
        # All namespaces share the limit of one neighbour table, except for permanent entries.
        for vm, (mac, addresses) in self.guests.items():
            peer = {"c": "s", "s": "c"}[vm[0]] + vm[1:]
            sh(f"ip -n {self.space}{peer} -batch -",
               "".join(f"neigh replace {one} lladdr {mac} dev eth0\n" for one in addresses))

    def with_firewall_bridges(self):
        sh(f"ip -n {self.space} -batch -", "".join(f"""
            link add fwbr{vm} up type bridge mcast_snooping 0
            link add fwpr{vm} up master br0 type veth peer name fwln{vm}
            link set fwln{vm} up master fwbr{vm}
            link set tap{vm} master fwbr{vm}""" for vm in self.guests))
        sh(f"bridge -n {self.space} -batch -",
           "".join(f"fdb replace {mac} dev fwpr{vm} master static\n"
                   for vm, (mac, _) in self.guests.items()))
        return self

    def with_br_netfilter(self):
        inside(self.space, "sysctl", "-qw", "net.bridge.bridge-nf-call-iptables=1")
        return self

    def with_nftables(self):
        nft_set(self, RULES)
        senders = ", ".join(f"tap{vm} . {mac} . {one}"
                            for vm, (mac, addresses) in self.guests.items() for one in addresses)
        inside(self.space, "nft", f"""table bridge antispoofing {{
            chain prerouting {{
                type filter hook prerouting priority filter
                iif . ether saddr . ip saddr != {{ {senders} }} drop
            }}
        }}""")
        return self

    def with_nwfilter(self):
        """With explicit states, established packets pass at the first rule."""
        rules = [nwfilter_rule("accept", "in", 1, "<all state='ESTABLISHED,RELATED'/>"),
                 nwfilter_rule("accept", "out", 1, "<all state='NEW,ESTABLISHED,RELATED'/>"),
                 nwfilter_rule("drop", "inout", 1000, "<all/>")]
        for priority, (source, protocol, port) in enumerate(RULES, 2):
            match = f"{protocol} state='NEW' dstportstart='{port}'"
            if source:
                address, bits = source.split("/")
                match += f" srcipaddr='{address}' srcipmask='{bits}'"
            rules.append(nwfilter_rule("accept", "in", priority, f"<{match}/>"))
        nics = " ".join(",".join(["tap" + vm, mac, *addresses])
                        for vm, (mac, addresses) in self.guests.items())
        sh(f"nsenter --net=/run/netns/{self.space} {HERE}/../support/nwfilter.sh {nics}",
           "".join(rules))
        return self

    def udp_socket(self, vm, address, port):
        enter(f"/run/netns/{self.space}{vm}")
        try:
            end = socket.socket(type=socket.SOCK_DGRAM)
        finally:
            enter(f"/proc/self/fd/{HOME}")
        end.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)  # for a spoofed address
        end.bind((address, port))
        return end

    def delivers(self, source, port):
        with self.udp_socket("s0", "10.98.0.1", port) as server, \
                self.udp_socket("c0", source, 0) as client:
            client.sendto(b"x", server.getsockname())
            server.settimeout(0.3)
            try:
                return server.recv(1) == b"x"
            except TimeoutError:
                return False


def check_filters(name, host):
    for what, source, port, passes in (("an allowed", "10.97.0.1", TALK, True),
                                       ("a forbidden", "10.97.0.1", TALK + 1, name == BARE),
                                       ("a spoofed", "10.97.0.200", TALK, name == BARE)):
        if host.delivers(source, port) != passes:
            raise RuntimeError(f"{name}: {what} datagram {'drops' if passes else 'passes'}")


def new_hosts(pairs, options):
    release = release_build(options)
    with ThreadPoolExecutor() as pool:
        # libvirt runs a program for each rule, which takes as long as making all other hosts.
        nwfilter = pool.submit(RivalHost("ww", pairs).with_nwfilter)
        hosts = {BARE: RivalHost("wb", pairs),
                 NFT: RivalHost("wn", pairs).with_nftables(),
                 RELEASE: RivalHost("wr", pairs).with_dfw(release, RULES),
                 DFW: RivalHost("wd", pairs).with_dfw(BUILD, RULES)}
        if pairs > 1:
            old_node = RivalHost("wo", pairs).with_firewall_bridges().with_br_netfilter()
            hosts[OLD_NODE] = old_node.with_dfw(release, RULES)
            hosts[NODE] = RivalHost("wp", pairs).with_firewall_bridges().with_dfw(BUILD, RULES)
        hosts[NWFILTER] = nwfilter.result()
    for name, host in hosts.items():
        check_filters(name, host)
    return hosts


def rivals(options):
    results, rows = [], []
    for pairs in (1, max(2, PAIRS // options.shrink)):
        progress(f"hosts with {2 * pairs} VMs")
        hosts = new_hosts(pairs, options)
        for load, (label, aim) in LOADS.items():
            name = f"{2 * pairs} VMs, {label}"
            progress(name)
            bare, added = measure(load, hosts, options)
            results.append({"vms": 2 * pairs, "load": label, "bare_us": bare, "added_us": added})
            rows += [{"name": f"{name}, {one}", "figure": added[one], "unit": "us", "limit": None}
                     for one in (NWFILTER, NFT, NODE) if one in added]
            rows.append(release_row(f"{name}, dfw", added[DFW], added[RELEASE], "us", SLOWER_LIMIT))
            if OLD_NODE in added:
                rows.append(release_row(f"{name}, on Proxmox VE", added[DFW], added[OLD_NODE],
                                        "us", aim))
        clear_away()
    return {"rivals": results, "rows": rows}

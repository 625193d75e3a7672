# SPDX-License-Identifier: GPL-2.0
"""The cost of `server-name`: connections a second of a VM that sends a hello like a browser's, gets
it back, and closes. There is no cryptography, which would hide the firewall's share.
And the cost of `learn-names` and `guard-dns`: the time of a query to dnsmasq, with its answer."""
import statistics
import struct
import subprocess
import time
from frames import progress
from place import CHILDREN, Dfw, RealHost, inside, TOOLS

NAME, SERVER = b"api.payments.example", "10.98.0.254"
ROUNDS, SECONDS = 60, 0.1
# The same daemon and VM serve both rules, so only the rule differs.
PORTS = {"fqdn": 8001, "server-name": 8002}
POLICY = f"""ask: allow out to {SERVER} service dns
plain: allow out to fqdn "*.payments.example" service tcp {PORTS["fqdn"]}
named: allow out to fqdn "*.payments.example" service tcp {PORTS["server-name"]} server-name
"""
QUERY = (bytes.fromhex("000701000001000000000000") +
         b"".join(bytes([len(label)]) + label for label in NAME.split(b".")) +
         bytes.fromhex("0000010001"))
# Only the last profile's vport has a rule with names, whose answers are always read.
PROFILES = "learn-names off", "learn-names on", "guard-dns on"
DNS_POLICY = "".join(f"profile p{i} {{ {setting} }}\n" for i, setting in enumerate(PROFILES)) + f"""
ask: allow out to {SERVER} service dns
get: allow out to fqdn "*.payments.example" applied-to tag profile=2
"""


def hello():
    """A ClientHello of 1,900 bytes with 18 extensions, as Chromium's has."""
    def sized(data):
        return struct.pack(">H", len(data)) + data

    extensions = [struct.pack(">H", 10 + i) + sized(bytes(8)) for i in range(15)]
    extensions += [b"\0\x33" + sized(bytes(1300)), b"\0\0" + sized(sized(b"\0" + sized(NAME))),
                   b"\xfe\x0d" + sized(bytes(250))]
    body = bytes(34) + b"\x20" + bytes(32) + sized(bytes(32)) + b"\1\0"
    body += sized(b"".join(extensions))
    return b"\x16\3\1" + sized(b"\1\0" + sized(body))


def start(host, port, *words):
    CHILDREN.append(subprocess.Popen(["nsenter", "--net=/run/netns/" + host.wire, *words],
                                     stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    for _ in range(500):
        if f":{port} " in inside(host.wire, "ss", "-tln"):
            return
        time.sleep(.02)
    raise RuntimeError(f"{words[0]} does not listen")


def apply(daemon, policy):
    with open(daemon.work + "/names.dfw", "w", encoding="ascii") as file:
        file.write(policy)
    daemon.ctl("policy", "apply", "--force", file.name)


def rate(host, verb, port, seconds=SECONDS):
    return float(subprocess.run(
        ["nsenter", "--net=/run/netns/" + host.vm, TOOLS + "/talk", verb, SERVER, str(port),
         str(seconds)], input=QUERY if verb == "query" else hello(), stdout=subprocess.PIPE,
        check=True).stdout)


def connections(host, daemon, turns):
    apply(daemon, POLICY)
    rate(host, "query", 53, .001)
    # Closed connections stay in the table, so it is filled first.
    for port in PORTS.values():
        rate(host, "hello", port, 1)
    rounds = []
    for turn in range(turns):
        progress(f"server names, round {turn + 1}")
        order = sorted(PORTS, reverse=turn % 2)
        rounds.append({rule: rate(host, "hello", PORTS[rule]) for rule in order})
    slower = 100 * (1 - statistics.median(got["server-name"] / got["fqdn"] for got in rounds))
    return [{"name": "connections under " + rule, "unit": "/s", "limit": None,
             "figure": statistics.median(got[rule] for got in rounds)} for rule in PORTS] + [
        {"name": "server-name, fewer connections than fqdn", "figure": slower, "unit": "%",
         "limit": 10}]


def queries(host, daemon, turns):
    def microseconds(number):
        daemon.ctl("vport", "set", "s", "--profile", f"p{number}", "--tag", f"profile={number}")
        return 1e6 / rate(host, "query", 53)

    apply(daemon, DNS_POLICY)
    rate(host, "query", 53, 1)
    rounds = []
    for turn in range(turns):
        progress(f"queries, round {turn + 1}")
        order = sorted(range(len(PROFILES)), reverse=turn % 2)
        rounds.append({number: microseconds(number) for number in order})
    return [{"name": "a DNS query, " + PROFILES[0], "unit": "us", "limit": None,
             "figure": statistics.median(got[0] for got in rounds)}] + [
        {"name": "a DNS query, more with " + PROFILES[number], "unit": "us", "limit": None,
         "figure": statistics.median(got[number] - got[0] for got in rounds)} for number in (1, 2)]


def server_names(options):
    host = RealHost("nn")
    daemon = Dfw(host, {})
    start(host, 53, "/usr/sbin/dnsmasq", "-k", "-u", "root", "-C", "/dev/null", "--no-resolv",
          "--pid-file=", f"--address=/example/{SERVER}")
    for port in PORTS.values():
        start(host, port, TOOLS + "/talk", "serve", str(port))
    turns = ROUNDS // 3 if options.quick else ROUNDS
    return connections(host, daemon, turns) + queries(host, daemon, turns // 2)

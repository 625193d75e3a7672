# SPDX-License-Identifier: GPL-2.0
"""The cost of `server-name`: connections a second of a VM that sends a hello like a browser's, gets
it back, and closes. There is no cryptography, which would hide the firewall's share."""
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
POLICY = f"""ask: allow out service dns
plain: allow out to fqdn "*.payments.example" service tcp {PORTS["fqdn"]}
named: allow out to fqdn "*.payments.example" service tcp {PORTS["server-name"]} server-name
"""
ASK = f"""import socket
with socket.socket(type=socket.SOCK_DGRAM) as asker:
    asker.settimeout(5)
    asker.sendto({b"".join(bytes([len(label)]) + label for label in NAME.split(b"."))!r}.join(
        [bytes.fromhex("000701000001000000000000"), bytes.fromhex("0000010001")]), ("{SERVER}", 53))
    asker.recv(512)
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


def server_names(options):
    host = RealHost("nn")
    daemon = Dfw(host, {})
    with open(daemon.work + "/names.dfw", "w", encoding="ascii") as file:
        file.write(POLICY)
    daemon.ctl("policy", "apply", "--force", file.name)
    start(host, 53, "/usr/sbin/dnsmasq", "-k", "-u", "root", "-C", "/dev/null", "--no-resolv",
          "--pid-file=", f"--address=/example/{SERVER}")
    for port in PORTS.values():
        start(host, port, TOOLS + "/talk", "serve", str(port))
    inside(host.vm, "/usr/bin/python3", "-c", ASK)

    def rate(port, seconds):
        return float(subprocess.run(
            ["nsenter", "--net=/run/netns/" + host.vm, TOOLS + "/talk", "hello", SERVER, str(port),
             str(seconds)], input=hello(), stdout=subprocess.PIPE, check=True).stdout)

    # Closed connections stay in the table, so it is filled first.
    for port in PORTS.values():
        rate(port, 1)
    rounds = []
    for turn in range(ROUNDS // 6 if options.quick else ROUNDS):
        progress(f"server names, round {turn + 1}")
        order = sorted(PORTS, reverse=turn % 2)
        rounds.append({rule: rate(PORTS[rule], SECONDS) for rule in order})
    slower = 100 * (1 - statistics.median(got["server-name"] / got["fqdn"] for got in rounds))
    return [{"name": "connections under " + rule, "unit": "/s", "limit": None,
             "figure": statistics.median(got[rule] for got in rounds)} for rule in PORTS] + [
        {"name": "server-name, fewer connections than fqdn", "figure": slower, "unit": "%",
         "limit": 10}]

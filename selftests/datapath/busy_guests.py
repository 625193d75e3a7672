# SPDX-License-Identifier: GPL-2.0
"""busy_guests.py DFW_SPACE CONNTRACK_SPACE SECONDS: plays five guests in both namespaces, with the
same frames. Prints a line for each: its name, the flows that only dfw has refused, those that
conntrack has, and the most entries that conntrack has had for it."""
import os
import random
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from guest_load import PEER, Guest, ip_of  # pylint: disable=wrong-import-position


def new_flows(second, rate):
    return range(second * rate, (second + 1) * rate) if second >= 0 else []


# Each returns the outcomes of one second. The rates bring conntrack to at most 1,000 entries.

def resolver(guest, second):
    return [guest.ask(flow) for flow in random.Random(second).sample(range(2000), 13)]


def quic_server(guest, second):
    flows = [*new_flows(second, 7), *new_flows(second - 3, 7)]
    return [guest.ask(flow, 443, PEER) for flow in flows for _ in range(2)]


def poller(guest, second):
    """Its ports come round again after 100 s."""
    return [guest.walk(flow) for flow in new_flows(second % 100, 28)]


def proxy(guest, second):
    """It has 700 connections that are idle for 350 s, and clients that never close theirs."""
    outcomes = [guest.half_close(1000 + flow) for flow in new_flows(second, 3)]
    if second == 0:
        outcomes += map(guest.connect, range(700))
    if second == 350:
        outcomes += map(guest.talk, range(700))
    return outcomes


def vanishing_clients(guest, second):
    return [guest.vanish(flow) for flow in new_flows(second, 3)]


class Comparison:
    def __init__(self, number, load, spaces):
        self.load, self.address = load, ip_of(number)
        self.guests = [Guest(space, number).await_bridge() for space in spaces]
        self.by_dfw = self.by_conntrack = self.entries = 0

    def play(self, second):
        for dfw, conntrack in zip(*(self.load(guest, second) for guest in self.guests)):
            self.by_dfw += conntrack and not dfw
            self.by_conntrack += not conntrack


def main(dfw_space, conntrack_space, seconds):
    loads = (resolver, quic_server, poller, proxy, vanishing_clients)
    comparisons = [Comparison(number, load, (dfw_space, conntrack_space))
                   for number, load in enumerate(loads, 1)]
    for second in range(int(seconds)):
        begin = time.monotonic()
        for one in comparisons:
            one.play(second)
        if second % 10 == 0:
            table = subprocess.run(["ip", "netns", "exec", conntrack_space, "conntrack", "-L"],
                                   capture_output=True, text=True, check=True).stdout
            for one in comparisons:
                one.entries = max(one.entries, table.count(f"src={one.address} "))
        time.sleep(max(begin + 1 - time.monotonic(), 0))
    for one in comparisons:
        print(one.load.__name__, one.by_dfw, one.by_conntrack, one.entries)


main(*sys.argv[1:])

# SPDX-License-Identifier: GPL-2.0
"""Rows of a packet's cost with the API and the flow log, in turns with neither.

The machine's speed drifts by a tenth within seconds, and the limit is a fiftieth. So turns are
short, and use the same host and tables. In every other turn dfwd and dfw-api are frozen, so the
other turns also pay for dfwd's sweeps. A client asks the API for the map, like a console: once in 2
seconds of the daemons' time. A scan or a query slows few turns, so a round compares the sums of
many."""
import http.client
import itertools
import json
import signal
import ssl
import statistics
import subprocess
import threading
import time
from frames import FLOWS, NEW_SOURCE, progress
from place import CHILDREN, HOME, Dfw, Host, enter, rules_of

# vport: its row, the limit in percent, and the injector's options
LOADS = {
    "k": ("established, 1k flows", 102, {"flows": FLOWS["1k"]}),
    "m": ("established, 100k flows", 102, {"flows": FLOWS["100k"]}),
    "n": ("a new flow", 110, {"flows": 0, "from_": NEW_SOURCE}),
}
PAIRS = 16  # turns of each kind in a round
MAP = json.dumps({"sum_by": "tag", "outside": "group", "ago_ms": 900000})


class Remembering(Dfw):
    """A dfwd with its history, and the dfw-api beside it."""

    def serve(self):
        """Starts dfw-api. Returns it, and a function that asks it for the map."""
        token = self.ctl("token", "add", "bench", "--role", "viewer").strip()
        api = subprocess.Popen(
            ["nsenter", "--net=/run/netns/" + self.host.space, self.build + "/dfwctl", "-i",
             self.instance, "api", "start", "--foreground"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        CHILDREN.append(api)

        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

        def ask():
            client = http.client.HTTPSConnection("127.0.0.1", 9443, timeout=60, context=trust)
            enter("/run/netns/" + self.host.space)
            try:
                client.connect()
            finally:
                enter(f"/proc/self/fd/{HOME}")
            client.request("POST", "/api/v1/operations/flow-history", MAP,
                           {"Authorization": "Bearer " + token, "Content-Type": "application/json"})
            answer = json.load(client.getresponse())
            client.close()
            return answer.get("result", {}).get("rows")

        for _ in range(300):
            try:
                trust.load_verify_locations(f"/var/lib/dfw/{self.instance}/api/ca.pem")
                ask()
                return api, ask
            except OSError:
                time.sleep(0.1)
        raise RuntimeError("dfw-api does not answer")


def while_asking(ask, work):
    """Returns work(), while a thread asks every 4 seconds. Each answer must have rows."""
    done, answers = threading.Event(), []

    def client():
        while not answers or not done.wait(4):
            answers.append(None)
            answers[-1] = ask()

    thread = threading.Thread(target=client)
    thread.start()
    try:
        return work()
    finally:
        done.set()
        thread.join()
        if not all(answers):
            raise RuntimeError("the API has given no history")


def history_rows(options):
    host = Host("hi", list(LOADS))
    deep = {vport: load["flows"] for vport, (_, _, load) in LOADS.items() if load["flows"]}
    daemon = Remembering(host, {vport: rules_of(1) for vport in LOADS}, deep)
    for vport, count in deep.items():
        host.inject("establish", vport, flows=count)
    api, ask = daemon.serve()
    frames = options.frames // 10
    times = {(vport, on): [] for vport in LOADS for on in (False, True)}
    turns = itertools.count()

    def let_run(on):
        for process in (daemon.daemon, api):
            process.send_signal(signal.SIGCONT if on else signal.SIGSTOP)

    def one_round(vport):
        sums = {False: 0, True: 0}
        try:
            for on in (False, True, True, False) * (PAIRS // 2):
                let_run(on)
                sums[on] += host.inject("measure", vport, frames=frames, **LOADS[vport][2],
                                        begin=next(turns) % 200 * frames)[0]
        finally:
            let_run(True)
        for on, ns in sums.items():
            times[vport, on].append(ns / PAIRS - own)

    def all_rounds():
        for turn in range(options.rounds * (1 if options.quick else 3)):
            progress(f"history, round {turn}")
            for vport in LOADS:
                one_round(vport)

    own = host.inject("measure", "k", frames=options.frames, drop=True, flows=FLOWS["1k"])[0]
    while_asking(ask, all_rounds)
    rows = []
    for vport, (name, limit, _) in LOADS.items():
        shares = [100 * a / b for a, b in zip(times[vport, True], times[vport, False])]
        low, _, high = statistics.quantiles(shares)
        progress(f"history, {name}: half of the rounds have {low:.1f} to {high:.1f} %")
        rows += [{"name": f"no history and API, {name}", "unit": "ns", "limit": None,
                  "figure": statistics.median(times[vport, False])},
                 {"name": f"with history and API, {name}", "unit": "%", "limit": limit,
                  "figure": statistics.median(shares)}]
    return rows

# SPDX-License-Identifier: GPL-2.0
"""Rows of a packet's cost with the API and the history of flows, in turns with neither.

Both turns use the same host and tables. During a turn with them, a client asks the API for the map
every 2 seconds, like a console. A turn lasts longer than the time between two tours."""
import http.client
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
MAP = json.dumps({"sum_by": "tag", "outside": "group", "ago_ms": 900000})


class Remembering(Dfw):
    """A dfwd whose history can be switched, and the dfw-api beside it."""

    def start(self):
        self.set_days(30)
        super().start("-c", self.work + "/conf")

    def set_days(self, days):
        with open(self.work + "/conf", "w", encoding="ascii") as file:
            file.write(f"[daemon]\nhistory-days = {days}\n")
        if self.daemon:
            self.daemon.send_signal(signal.SIGHUP)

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
    """Returns work(), while a thread asks every 2 seconds. Each answer must have rows."""
    done, answers = threading.Event(), []

    def client():
        while not answers or not done.wait(2):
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
    frames = options.frames * (2 if options.quick else 12)
    times = {(vport, on): [] for vport in LOADS for on in (False, True)}

    def measure(vport, turn):
        begin = {} if vport in deep else {"begin": turn % 2 * frames}
        return host.inject("measure", vport, frames=frames, **LOADS[vport][2], **begin)[0]

    own = host.inject("measure", "k", frames=frames, drop=True, flows=FLOWS["1k"])[0]
    for turn in range(options.rounds * (1 if options.quick else 3)):
        progress(f"history, round {turn}")
        for vport in LOADS:
            for on in (turn % 2 == 0, turn % 2 == 1):
                daemon.set_days(30 if on else 0)
                api.send_signal(signal.SIGCONT if on else signal.SIGSTOP)
                time.sleep(0.2)
                ns = while_asking(ask, lambda v=vport, t=on: measure(v, t)) if on \
                    else measure(vport, on)
                times[vport, on].append(ns - own)
    rows = []
    for vport, (name, limit, _) in LOADS.items():
        shares = [100 * a / b for a, b in zip(times[vport, True], times[vport, False])]
        rows += [{"name": f"no history and API, {name}", "unit": "ns", "limit": None,
                  "figure": statistics.median(times[vport, False])},
                 {"name": f"with history and API, {name}", "unit": "%", "limit": limit,
                  "figure": statistics.median(shares)}]
    return rows

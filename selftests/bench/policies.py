# SPDX-License-Identifier: GPL-2.0
"""The row of a Kubernetes node on which one of 1,000 NetworkPolicies changes.

dfwd, dfw-follow and dfw-cni are real. Only their processor time counts, so the bench itself answers
the list and watch requests. selftests/kubernetes/kubernetes_pods.sh does the same in a real
cluster."""
import http.server
import json
import os
import queue
import ssl
import statistics
import subprocess
import threading
import time
import place
from changes import release_build
from fleet import Member, until, work_ms
from report import COMMAND_LIMIT, release_row

NAMESPACE = "many"
PAUSE = 0.3  # seconds in which the daemons finish their work after a change


def resource(name, labels=None, **more):
    metadata = {"name": name, "namespace": NAMESPACE, "uid": name, "resourceVersion": "1"}
    return {"metadata": metadata | {"labels": labels or {}}} | more


def pod(number):
    address = f"10.250.{number // 250}.{number % 250 + 1}"
    return resource(f"p{number}", {"app": f"a{number}"},
                    spec={"nodeName": "far" if number else "near"},
                    status={"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]})


def policy(number, *more_rules):
    rule = {"from": [{"podSelector": {"matchLabels": {"app": "a"}}}]}
    return resource(f"p{number}", spec={"podSelector": {"matchLabels": {"app": f"a{number}"}},
                                        "policyTypes": ["Ingress"],
                                        "ingress": [rule, *more_rules]})


class ApiRequest(http.server.BaseHTTPRequestHandler):
    def do_GET(self):  # pylint: disable=invalid-name
        kind = self.path.split("?")[0].split("/")[-1]
        self.send_response(200)
        if "watch=1" in self.path:
            self.end_headers()
            events = self.server.events if kind == "networkpolicies" else queue.Queue()
            while True:
                self.wfile.write(json.dumps(events.get()).encode() + b"\n")
        body = json.dumps({"metadata": {"resourceVersion": "1"},
                           "items": self.server.objects.get(kind, [])}).encode()
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Node:
    """A host with a follower, and with the first pod of the namespace."""

    def __init__(self, name, build, size):
        self.name, self.build, self.hook, self.switch = name, build, "auto", f"{place.ID}{name}s"
        place.space_make(self.switch)
        place.sh(f"ip -n {self.switch} link add br0 up type bridge")
        self.host = Member(self, 0, 0)
        self.server = self.serve(size)
        self.follow()
        until("the policy has the follower's tiers", self.activations)
        self.plug_pod()

    def serve(self, size):
        work = self.host.work
        place.sh(f"openssl req -x509 -newkey ed25519 -nodes -keyout {work}/key -out {work}/ca "
                 "-subj /CN=api -addext subjectAltName=IP:127.0.0.1")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(work + "/ca", work + "/key")
        with self.host.inside():
            server = http.server.ThreadingHTTPServer(("127.0.0.1", 6443), ApiRequest)
        server.socket.listen(32)
        server.socket = tls.wrap_socket(server.socket, server_side=True,
                                        do_handshake_on_connect=False)
        labels = {"kubernetes.io/metadata.name": NAMESPACE}
        server.objects = {"namespaces": [{"metadata": {"name": NAMESPACE, "labels": labels}}],
                          "pods": [pod(i) for i in range(size)],
                          "networkpolicies": [policy(i) for i in range(size)]}
        server.events = queue.Queue()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return server

    def follow(self):
        """An empty folder hides the machine's CNI configuration, which the follower would edit."""
        host = self.host
        hide = '[ ! -d /etc/cni ] || mount -t tmpfs none /etc/cni && exec "$@"'
        with host.inside(), open(host.work + "/dfw-follow.log", "ab") as log:
            host.daemons["dfw-follow"] = subprocess.Popen(
                ["unshare", "--mount", "sh", "-c", hide, "-", self.build + "/dfw-follow", "-i",
                 host.instance, "kubernetes", "node=near", "server=https://127.0.0.1:6443",
                 f"ca={host.work}/ca", "token=" + host.file("token", "none")],
                env={"PATH": os.environ["PATH"]}, stdout=log, stderr=log)

    def plug_pod(self):
        sandbox, mac = "/run/netns/" + self.switch, "02:00:00:00:00:01"
        place.sh(f"ip -n {self.host.space} link add veth0 up type veth peer name eth0 "
                 f"address {mac} netns {self.switch} && ip -n {self.switch} link set eth0 up")
        interfaces = [{"name": "veth0"}, {"name": "eth0", "mac": mac, "sandbox": sandbox}]
        config = {"cniVersion": "1.0.0", "name": "pods", "type": "dfw-cni", "wait": 60,
                  "instance": self.host.instance,
                  "prevResult": {"interfaces": interfaces,
                                 "ips": [{"address": "10.250.0.1/16", "interface": 1}]}}
        with self.host.inside():
            place.sh(f"CNI_COMMAND=ADD CNI_NETNS={sandbox} CNI_IFNAME=eth0 CNI_CONTAINERID=p0 "
                     f"CNI_ARGS='K8S_POD_NAMESPACE={NAMESPACE};K8S_POD_NAME=p0' "
                     f"{self.build}/dfw-cni >&2", json.dumps(config))

    def activations(self):
        """Counts them in the log, since a request would add to dfwd's time."""
        with open(self.host.work + "/dfwd.log", encoding="utf-8") as log:
            return log.read().count(" is active ")

    def work_ms(self):
        return [work_ms(self.host.daemons[name].pid) for name in ("dfwd", "dfw-follow")]

    def change(self, port):
        """Lets the pod's policy allow another port. Returns dfwd's and the follower's ms."""
        activations, before = self.activations(), self.work_ms()
        changed = policy(0, {"ports": [{"protocol": "TCP", "port": port}]})
        self.server.events.put({"type": "MODIFIED", "object": changed})
        until("the change is active", lambda: self.activations() > activations)
        time.sleep(PAUSE)
        spent = [now - then for now, then in zip(self.work_ms(), before)]
        if f"tcp {port}" not in self.host.ctl("rules", f"{NAMESPACE}:p0"):
            raise RuntimeError(f"the pod has no rule for port {port}")
        return spent


def kubernetes_rows(options):
    size = max(1000 // options.shrink, 1)
    release_folder = release_build(options, "dfw-cni", "dfw-follow")
    nodes = Node("n", place.BUILD, size), Node("o", release_folder, size)
    runs = [[node.change(1000 + turn) for node in nodes] for turn in range(options.rounds)]
    figure, release = (statistics.median(map(sum, of_node)) for of_node in zip(*runs))
    return [release_row("Kubernetes, one of many policies", figure, release, "ms", COMMAND_LIMIT)]

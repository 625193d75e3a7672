# SPDX-License-Identifier: GPL-2.0
"""Pods and VMs under dfw, on the Kubernetes of cluster.sh. It prints a line for each test.

Nine pods run on the node. Two more belong to another node: they are namespaces on the same bridge,
without vports. Arguments name the tests to run; DFW_ROUNDS is the number of random policies.
"""
import base64
import ctypes
import glob
import hashlib
import http.client
import json
import os
import random
import signal
import socket
import ssl
import statistics
import struct
import sqlite3
import subprocess
import sys
import time
import traceback

import probes
import twin

PATHS = {"Namespace": "api/v1/namespaces", "Pod": "api/v1/pods", "Service": "api/v1/services",
         "NetworkPolicy": "apis/networking.k8s.io/v1/networkpolicies",
         "ClusterNetworkPolicy": "apis/policy.networking.k8s.io/v1alpha2/clusternetworkpolicies",
         "MultiNetworkPolicy": "apis/k8s.cni.cncf.io/v1beta1/multi-networkpolicies",
         "NetworkAttachmentDefinition": "apis/k8s.cni.cncf.io/v1/network-attachment-definitions",
         "VirtualMachineInstance": "apis/kubevirt.io/v1/virtualmachineinstances"}
BRIDGE = "10.244.0.1"
SEED = int(os.environ.get("DFW_SEED", random.randrange(10**6)))
dice = random.Random(SEED)
server = http.client.HTTPSConnection(
    "192.0.2.1", 6443, context=ssl.create_default_context(cafile="certs/apiserver.crt"))
teams = {name: {"team": name, "kubernetes.io/metadata.name": name} for name in "xyz"}
# {pod: its Service's addresses}, and {pod: the port of the node that leads to it}
pods, policies, services, node_ports = [], [], {}, {}


def run(*words, **more):
    return subprocess.run(words, check=True, text=True, stdout=subprocess.PIPE, **more).stdout


def ctl(*words):
    return json.loads(subprocess.run(["dfwctl", "-j", *words], stdout=subprocess.PIPE).stdout)


def part():
    """The follower's part of the policy. Reading it costs dfwd no time."""
    saved = sqlite3.connect("file:/var/lib/dfw/default/state.db?mode=ro", uri=True)
    try:
        return saved.execute("SELECT value FROM settings WHERE key = 'followed_parts'").fetchall()
    finally:
        saved.close()


def until(condition, why, seconds=90):
    """The limit only catches hangs."""
    end = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < end, why() if callable(why) else why
        time.sleep(0.1)
    return result


def api(method, kind, namespace, name="", body=None):
    group, plural = PATHS[kind].rsplit("/", 1)
    path = "/".join(filter(None, [group, namespace and f"namespaces/{namespace}", plural, name]))
    server.request(method, "/" + path, body and json.dumps(body), {
        "Authorization": "Bearer secret",
        "Content-Type": "application/" + ("merge-patch+json" if method == "PATCH" else "json")})
    answer = server.getresponse()
    result = json.load(answer)
    assert answer.status < 300, result
    return result


def create(kind, namespace, name, spec, **metadata):
    version = PATHS[kind].split("/", 1)[1].rsplit("/", 1)[0]
    return api("POST", kind, namespace, body={
        "apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec})


def create_namespace(name):
    create("Namespace", None, name, {}, labels=teams.get(name, {}))
    until(lambda: run("kubectl", "-n", name, "get", "sa", "-o", "name"), "no service account")


def create_pod(namespace, name, command="exec sleep inf", container=None, spec=None, **metadata):
    return create("Pod", namespace, name, {
        "nodeName": "node1", "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 1, **(spec or {}),
        "containers": [{"name": "c", "image": "local/box:1", "command": ["sh", "-c", command],
                        **(container or {})}]}, **metadata)


def create_far_pod(namespace, name, *addresses, **more):
    create_pod(namespace, name, spec={"nodeName": "node2"}, **more)
    api("PATCH", "Pod", namespace, name + "/status",
        {"status": {"phase": "Running", "podIP": addresses[0],
                    "podIPs": [{"ip": address} for address in addresses]}})


def set_policies(wanted):
    for one in policies:
        api("DELETE", one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"])
    policies[:] = wanted
    for one in policies:
        create(one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"], one["spec"],
               annotations=one["metadata"].get("annotations"))


def isolation(namespace, **spec):
    return {"kind": "NetworkPolicy", "metadata": {"namespace": namespace, "name": "isolation"},
            "spec": {"podSelector": {}, "policyTypes": ["Ingress"], **spec}}


def follower():
    return ctl("status")["followers"][0]


def warnings():
    """Node ports of isolated pods are part of the test."""
    return " ".join(one["text"] for one in follower()["warnings"]
                    if "externalTrafficPolicy" not in one["text"])


def states():
    return {vport["name"]: vport["state"] for vport in ctl("vport", "list")}


def program_of(pid):
    try:
        return os.path.basename(os.readlink(f"/proc/{pid}/exe"))
    except OSError:
        return None


def pid_of(program):
    """The program's own process, and none of the children that it forks for a while."""
    for path in glob.glob("/proc/[0-9]*/stat"):
        try:
            with open(path) as file:
                parent = file.read().rpartition(")")[2].split()[1]
        except OSError:
            continue
        pid = int(path.split("/")[2])
        if program_of(pid) == program and program_of(parent) != program:
            return pid
    return None


class End:
    """A network namespace with servers: see twin.py."""
    family = 0  # the index of the addresses that probes use

    def __init__(self, path, ips, namespace=None, name=None, labels=None, web=0, here=False):
        self.path, self.ips, self.namespace, self.name, self.here = path, ips, namespace, name, here
        self.labels, self.namespace_labels = labels or {}, teams.get(namespace)
        self.named = {("web", "TCP"): web}
        self.space = os.open(path, os.O_RDONLY)
        self.raw = probes.serve(self.space)

    @property
    def ip(self):
        return self.ips[End.family]

    def __repr__(self):
        return f"{self.namespace}/{self.name}"

    def ip_command(self, *lines):
        run("nsenter", f"--net={self.path}", "ip", "-batch", "-", input="\n".join(lines))

    def relabel(self, app):
        api("PATCH", "Pod", self.namespace, self.name, {"metadata": {"labels": {"app": app}}})
        self.labels = {"name": self.name} if app is None else {"name": self.name, "app": app}


def running(namespace, name):
    """Returns the network namespace and the addresses of a pod."""
    def status():
        return api("GET", "Pod", namespace, name)["status"]

    until(lambda: status()["phase"] == "Running", status)
    container = status()["containerStatuses"][0]["containerID"].split("/")[-1]
    tasks = dict(line.split()[:2] for line in run("ctr", "-n", "k8s.io", "t", "ls").splitlines())
    return f"/proc/{tasks[container]}/ns/net", [one["ip"] for one in status()["podIPs"]]


def plain_namespace(name, bridge, address):
    run("ip", "-batch", "-", input=f"""netns add {name}
        link add {name} up master {bridge} type veth peer name eth0 netns {name}""")
    run("ip", "-n", name, "-batch", "-",
        input=f"address add {address}/24 dev eth0\nlink set eth0 up")
    return f"/run/netns/{name}"


def holds(wanted):
    """Waits until each probe has its verdict, and probes once more."""
    expected = {probe for probe, allowed in wanted.items() if allowed}
    wrong = set()

    def right():
        wrong.clear()
        wrong.update(probes.probe_all(wanted, expected) ^ expected)
        return not wrong

    until(lambda: right() and right(), lambda: f"{len(wrong)} wrong, wanted "
          f"{[(probe, wanted[probe]) for probe in list(wrong)[:6]]} under {json.dumps(policies)}; "
          f"{[(pod, pod.ip, pod.labels) for pod in pods]} {teams}", 30)
    return len(expected)


def verdicts():
    def out(sender, target, *port):
        return not sender.here or twin.allows(policies, "egress", sender, target, (target, *port))

    def into(sender, target, *port):
        return not target.here or twin.allows(policies, "ingress", target, sender, (target, *port))

    def through(sender, target):
        call = (target, "TCP", target.named["web", "TCP"])
        if sender is not target:
            return out(sender, *call) and into(sender, *call)
        # NetworkPolicy leaves a pod's call to itself open.
        admin = twin.tier_says(policies, "Admin", "ingress", sender, sender, call)
        if admin is None and twin.namespace_says(policies, "ingress", sender, sender, call) is None:
            admin = twin.tier_says(policies, "Baseline", "ingress", sender, sender, call)
        return out(sender, *call) and admin is not False

    wanted = {}
    for sender in pods:
        for target in pods:
            for port in probes.PORTS if sender is not target else []:
                wanted[sender, target.ip, *port] = (out(sender, target, *port)
                                                    and into(sender, target, *port))
            if sender.here and target in services:
                wanted[sender, services[target][End.family], "TCP", 8080] = through(sender, target)
            if sender.here and target in node_ports:
                port = ("TCP", node_ports[target])
                wanted[sender, node.ip, *port] = (through(sender, target)
                                                  and out(sender, node, *port))
        wanted[node, sender.ip, "TCP", 81] = True
        for port in probes.PORTS:
            wanted[sender, node.ip, *port] = out(sender, node, *port)
    return wanted


def nine_pods_start_and_reach_each_other():
    global node
    node = End("/proc/1/ns/net", ["192.0.2.1", "2001:db8::1"])
    for namespace in teams:
        create_namespace(namespace)
    plan = [(namespace, name, 80 + (n + k) % 2) for n, namespace in enumerate(teams)
            for k, name in enumerate("abc")]
    # The pods `a` have a cluster IP, `b` also a node port, and `c` a host port.
    for n, (namespace, name, web) in enumerate(plan):
        create_pod(namespace, name, labels={"app": name, "name": name}, container={"ports": [
            {"name": "web", "containerPort": web, "hostPort": 30000 + n if name == "c" else None}]})
    for n, (namespace, name, web) in enumerate(plan):
        pods.append(End(*running(namespace, name), namespace, name, {"app": name}, web, True))
        if name != "a":
            node_ports[pods[-1]] = 30000 + n
        if name != "c":
            services[pods[-1]] = create("Service", namespace, name, {
                "selector": {"name": name}, "publishNotReadyAddresses": True,
                "ipFamilyPolicy": "RequireDualStack", "type": "NodePort" if name == "b" else None,
                "ports": [{"port": 8080, "targetPort": "web", "nodePort": node_ports.get(pods[-1])}]
            })["spec"]["clusterIPs"]
    for namespace, last in [("x", 200), ("y", 204)]:
        ips = [f"10.244.0.{last}", f"fd44::{last}"]
        create_far_pod(namespace, "far", *ips, labels={"app": "a"},
                       container={"ports": [{"name": "web", "containerPort": 81}]})
        pods.append(End(plain_namespace(f"far-{namespace}", "cni0", ips[0]), ips, namespace, "far",
                        {"app": "a"}, 81))
        pods[-1].ip_command(f"route add default via {BRIDGE}",
                            f"address add {ips[1]}/64 dev eth0 nodad",
                            "route add default via fd44::1")
    holds(verdicts())
    assert list(states().values()) == ["enforcing"] * 9
    # The follower has begun without the custom resources.
    run("kubectl", "create", "-f", os.path.dirname(__file__) + "/crds.yaml")
    run("kubectl", "wait", "--for=condition=Established", "crd", "--all")


def the_follower_has_its_account_and_no_other_privilege():
    process, account = f"/proc/{pid_of('dfw-follow')}", "system:serviceaccount:kube-system:"
    token = open(process + "/root/var/run/secrets/kubernetes.io/serviceaccount/token").read()
    claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    assert claims["sub"] == account + "dfw", claims
    assert "CapBnd:\t0000000000000000" in open(process + "/status").read()
    ours, anybodys = ({" ".join(line.split()) for line in run(
        "kubectl", "auth", "can-i", "--list", "--as", account + name).splitlines()}
        for name in ["dfw", "default"])
    more = ours - anybodys
    assert len(more) == 12 and all(line.endswith("[list watch]") for line in more), more


def random_rounds(rounds):
    """Every other round probes by IPv6."""
    allowed = total = 0
    for n in range(rounds):
        End.family = n % 2
        set_policies(twin.draw(dice, [ip for pod in pods for ip in pod.ips]))
        for step in range(2):
            if step:
                for pod in dice.sample(pods, 3):
                    pod.relabel(dice.choice(["a", "b", "c", "", None]))
                name = dice.choice("xyz")
                teams[name]["team"] = dice.choice("xyz")
                api("PATCH", "Namespace", None, name, {"metadata": {"labels": teams[name]}})
            wanted = verdicts()
            allowed, total = allowed + holds(wanted), total + len(wanted)
            assert not warnings(), warnings()
    print(f"# seed {SEED}: {total} verdicts, {total - allowed} of them denials")
    assert 0 < allowed < total


def random_policies_and_labels_give_the_verdicts_of_the_twin():
    random_rounds(int(os.environ.get("DFW_ROUNDS", 20)))


def so_they_do_with_kube_proxy_on_nftables():
    os.kill(pid_of("kube-proxy"), signal.SIGKILL)
    until(lambda: not pid_of("kube-proxy"), "kube-proxy stays")
    with open(os.environ["LOGS"] + "/proxy.log", "a") as log:
        subprocess.Popen(["proxy", "nftables"], stdout=log, stderr=log)
    until(lambda: "KUBE-SVC" not in run("iptables-save"), "the old rules stay")
    random_rounds(6)
    assert "table ip6 kube-proxy" in run("nft", "list", "tables")


def another_version_of_the_api_is_followed_or_named():
    def serve(version):
        run("kubectl", "patch", "crd", "clusternetworkpolicies.policy.networking.k8s.io",
            "--type=merge", "-p", json.dumps({"spec": {"versions": [
                {"name": name, "served": name == version, "storage": name == "v1alpha2",
                 "schema": {"openAPIV3Schema": {"type": "object",
                                                "x-kubernetes-preserve-unknown-fields": True}}}
                for name in ["v1alpha2", "v1beta1", "v9"]]}}))
        path = PATHS["ClusterNetworkPolicy"] = \
            f"apis/policy.networking.k8s.io/{version}/clusternetworkpolicies"
        until(lambda: not subprocess.run(["kubectl", "get", "--raw", "/" + path],
                                         capture_output=True).returncode, "it is not served")

    for version, team in [("v1beta1", "x"), ("v1alpha2", "y")]:
        serve(version)
        set_policies([{"kind": "ClusterNetworkPolicy", "metadata": {"name": "deny"}, "spec": {
            "tier": "Admin", "priority": 1,
            "subject": {"namespaces": {"matchLabels": {"kubernetes.io/metadata.name": team}}},
            "ingress": [{"action": "Deny", "from": [{"namespaces": {}}]}]}}])
        holds(verdicts())
        until(lambda: not warnings(), warnings)
        if version == "v1beta1":
            serve("v9")
            until(lambda: "no ClusterNetworkPolicy of a version" in warnings(), warnings)
            holds(verdicts())


def the_first_packet_of_a_pod_meets_its_policy_and_its_probes_pass():
    create_namespace("new")
    set_policies([isolation("new", policyTypes=["Ingress", "Egress"],
                            podSelector={"matchLabels": {"app": "new"}},
                            egress=[{"ports": [{"port": 7001}]}])])
    with socket.create_server(("", 7000)) as closed, socket.create_server(("", 7001)) as opened:
        create_pod("new", "new", f"nc -w 1 {BRIDGE} 7000; nc -w 1 {BRIDGE} 7001; exec httpd -f",
                   {"readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1}},
                   labels={"app": "new"})
        opened.settimeout(90)
        opened.accept()[0].close()
        closed.setblocking(False)
        try:
            assert not closed.accept(), "the forbidden connection has come"
        except BlockingIOError:
            pass
    run("kubectl", "-n", "new", "wait", "--for=condition=Ready", "pod/new", "--timeout=90s")
    api("DELETE", "Pod", "new", "new")
    until(lambda: len(ctl("vport", "list")) == 9, "its vport stays")


def a_changed_selector_ends_no_connection_of_a_far_pod():
    far, target = pods[9], pods[0]
    with probes.socket_in(target.space, socket.SOCK_DGRAM) as listener, \
            probes.socket_in(far.space, socket.SOCK_DGRAM) as sender:
        listener.bind(("", 7000))
        listener.settimeout(5)
        set_policies([isolation("x", ingress=[{"from": [{"podSelector": {}}]}])])
        holds(verdicts())
        for key in "123":
            before = part()
            api("PATCH", "NetworkPolicy", "x", "isolation", {"spec": {"ingress": [{"from": [
                {"podSelector": {"matchExpressions": [{"key": key, "operator": "DoesNotExist"}]}}
            ]}]}})
            end = time.monotonic() + 1
            while time.monotonic() < end or part() == before:
                sender.sendto(b"?", (target.ip, 7000))
                listener.recv(1)
                time.sleep(0.001)


def attachment(network, address=None, wait=30):
    """Returns the configuration in a NetworkAttachmentDefinition."""
    ipam = {"type": "static", "addresses": [{"address": address + "/24"}]} if address else {}
    return {"cniVersion": "1.0.0", "name": "lan", "plugins": [
        {"type": "bridge", "bridge": network.replace("/", "-"), "ipam": ipam},
        {"type": "dfw-cni", "network": network, "wait": wait}]}


def call_plugin(command, config, pod, interface, **variables):
    """Returns the plugin's result or error."""
    done = subprocess.run(
        "cni/" + config["type"], input=json.dumps(config), text=True, stdout=subprocess.PIPE, env={
            **os.environ, "CNI_COMMAND": command, "CNI_NETNS": pod.path, "CNI_IFNAME": interface,
            "CNI_CONTAINERID": f"{pod.namespace}-{pod.name}", "CNI_ARGS":
            f"IgnoreUnknown=1;K8S_POD_NAMESPACE={pod.namespace};K8S_POD_NAME={pod.name}",
            **variables})
    answer = json.loads(done.stdout or "{}")
    assert ("code" in answer) == bool(done.returncode), answer
    return answer


def plug(pod, interface, *network, **more):
    """Calls the plugins of a secondary network, as Multus does."""
    config = attachment(*network, **more)
    for plugin in config.pop("plugins"):
        config["prevResult"] = call_plugin("ADD", {**config, **plugin}, pod, interface)
    return config["prevResult"].get("msg")


def the_plugin_answers_each_command_of_the_specification():
    def code(command, variables=None, **changes):
        return call_plugin(command, {**config, **changes}, pod, "net1",
                           **(variables or {})).get("code")

    pod, head = pods[8], {"cniVersion": "1.0.0", "name": "lan"}
    bridge, ours = attachment("z/lan", "172.16.0.1", wait=1)["plugins"]
    result = call_plugin("ADD", {**head, **bridge}, pod, "net1")
    config = {**head, **ours, "prevResult": result}
    assert call_plugin("ADD", {**config, "wait": 30}, pod, "net1") == result
    for version in call_plugin("VERSION", config, pod, "")["supportedVersions"]:
        assert not code("CHECK", cniVersion=version, wait=30), version
    assert [code("ADD", cniVersion="9.0.0"), code("ADD", {"CNI_CONTAINERID": ""}), code("OTHER"),
            code("ADD", network=None), code("ADD", {"CNI_ARGS": "K8S_POD_NAMESPACE=z"}),
            code("ADD", {"CNI_ARGS": "K8S_POD_NAMESPACE=z;K8S_POD_NAME=c;K8S_POD_UID=earlier"}),
            code("STATUS", instance="none"), code("STATUS", probe=True),
            code("STATUS", instance="none", probe=True)] == [1, 4, 4, 7, 7, 11, None, None, 50]
    # A program of XDP that passes all runs before dfw's, so the vport is open.
    libbpf = ctypes.CDLL("libbpf.so.1")
    program = libbpf.bpf_prog_load(6, None, b"GPL", struct.pack("BBhiBBhi", 0xb7, 0, 0, 2,
                                                                0x95, 0, 0, 0), 2, None)
    link = libbpf.bpf_link_create(program, socket.if_nametoindex(result["interfaces"][1]["name"]),
                                  37, None)
    checked = code("CHECK")
    os.close(link)
    assert checked == 11
    assert not code("CHECK", wait=30)
    assert not code("DEL", {"CNI_NETNS": ""}, prevResult=None) and not code("GC")
    assert "z:c:net1" in states(), "the device is still there"
    pod.ip_command("link del net1")
    until(lambda: "z:c:net1" not in states(), "its vport stays")


def a_name_or_an_address_that_is_used_again_has_no_old_rights():
    caller, target = pods[0], pods[1]
    caller.relabel("a")
    set_policies([isolation("x", ingress=[
        {"from": [{"podSelector": {"matchLabels": {"app": "a"}}}]}])])
    ends = []
    for app in "ab":
        create_pod("x", "again", labels={"app": app}, spec={"terminationGracePeriodSeconds": 60})
        ends.append(End(*running("x", "again"), "x", "again"))
        holds({(caller, target.ip, "TCP", 80): True,
               **{(end, target.ip, "TCP", 80): app == "a" for end in ends}})
        api("DELETE", "Pod", "x", "again?gracePeriodSeconds=0")
    create("MultiNetworkPolicy", "x", "again", policies[0]["spec"],
           annotations={"k8s.v1.cni.cncf.io/policy-for": "x/again"})
    pods[2].relabel("c")
    assert not plug(target, "net2", "x/again", "172.17.0.2")
    for pod in [caller, pods[2], caller]:
        assert not plug(pod, "net2", "x/again", "172.17.0.1")
        holds({(pod, "172.17.0.2", "TCP", 80): pod is caller})
        pod.ip_command("link del net2")
    target.ip_command("link del net2")
    api("DELETE", "MultiNetworkPolicy", "x", "again")
    until(lambda: len(states()) == 9, states)


def finished_pods_and_pods_of_the_node_have_no_vport():
    set_policies([isolation("x", policyTypes=["Ingress", "Egress"])])
    create_pod("x", "job", "exit", spec={"restartPolicy": "Never"})
    create_pod("x", "host", spec={"hostNetwork": True})
    running("x", "host")
    until(lambda: api("GET", "Pod", "x", "job")["status"]["phase"] == "Succeeded", "it runs")
    until(lambda: len(states()) == 9 and not warnings(), lambda: (states(), warnings()))
    holds(verdicts())
    for name in ["job", "host"]:
        api("DELETE", "Pod", "x", name)


def a_static_pod_outlasts_its_mirror():
    def mirror():
        return next((pod["metadata"]["uid"] for pod in api("GET", "Pod", "y")["items"]
                     if pod["metadata"]["name"] == "static-node1"), None)

    set_policies([isolation("x")])
    with open("static.json", "w") as manifest:
        json.dump({"apiVersion": "v1", "kind": "Pod",
                   "metadata": {"namespace": "y", "name": "static"},
                   "spec": {"terminationGracePeriodSeconds": 1,
                            "containers": [{"name": "c", "image": "local/box:1"}]}}, manifest)
    os.rename("static.json", "static/pod.json")
    try:
        first = until(mirror, "it has no mirror")
        pod = End(*running("y", "static-node1"), "y", "static")
        wanted = {(pod, pods[0].ip, "TCP", 80): False, (pod, pods[3].ip, "TCP", 80): True}
        holds(wanted)
        api("DELETE", "Pod", "y", "static-node1?gracePeriodSeconds=0")
        until(lambda: mirror() not in [None, first], "it has no new mirror", 180)
        holds(wanted)
    finally:
        os.unlink("static/pod.json")
    until(lambda: len(states()) == 9, states)


def domain_names_take_the_answers_of_a_resolver_behind_a_service():
    def resolve(name):
        question = b"".join(bytes([len(label)]) + label for label in name.split(b"."))
        question += struct.pack("!BHH", 0, 1, 1)
        client.sendto(struct.pack("!6H", 7, 0x100, 1, 0, 0, 0) + question, (address, 53))
        try:
            resolver.sendto(struct.pack("!6H", 7, 0x8180, 1, 1, 0, 0) + question
                            + struct.pack("!3HIH", 0xc00c, 1, 1, 60, 4) + socket.inet_aton(far.ip),
                            resolver.recvfrom(200)[1])
            return client.recv(200)
        except TimeoutError:
            # conntrack would keep a call that has come before the Service.
            run("conntrack", "-F", stderr=subprocess.DEVNULL)
            return None

    caller, far = pods[0], pods[9]
    address = create("Service", "y", "dns", {
        "selector": {"name": "a"}, "ports": [{"protocol": "UDP", "port": 53}]})["spec"]["clusterIP"]
    run("dfwctl", "policy", "apply", "--force", "-",
        input=f"dns: allow out to {address} service dns\n")
    metadata = {"name": "names", "annotations": {"dfw/private-addresses": "true"}}
    set_policies([{"kind": "ClusterNetworkPolicy", "metadata": metadata, "spec": {
        "tier": "Admin", "priority": 1, "subject": {"namespaces": {}}, "egress": [
            {"action": "Accept", "to": [{"domainNames": ["*.Example.org."]}]},
            {"action": "Accept", "to": [{"namespaces": {}}], "protocols": [{"udp": {}}]},
            {"action": "Deny", "to": [{"networks": ["0.0.0.0/0"]}]}]}}])
    with probes.socket_in(pods[3].space, socket.SOCK_DGRAM) as resolver, \
            probes.socket_in(caller.space, socket.SOCK_DGRAM) as client:
        resolver.bind(("", 53))
        resolver.settimeout(1)
        client.settimeout(1)
        for name, passes in [(b"example.org", False), (b"a.b.example.org", True)]:
            until(lambda: resolve(name), "the resolver is not reached")
            holds({(caller, far.ip, "TCP", 80): passes, (pods[1], far.ip, "TCP", 80): False})
    run("dfwctl", "policy", "apply", "--force", "-", input="default drop\n")
    api("DELETE", "Service", "y", "dns")


def secondary_networks_and_a_vm_follow_their_own_policies():
    set_policies([])
    web, other, stranger, twin_of_web = pods[0], pods[1], pods[3], pods[4]
    web.relabel("a")
    other.relabel("b")
    mac = "52:54:00:00:00:09"
    owner = create("VirtualMachineInstance", "x", "vm", {
        "domain": {"devices": {"interfaces": [{"name": "lan", "macAddress": mac}]}},
        "networks": [{"name": "lan", "multus": {"networkName": "lan"}}]})
    card = "pod" + hashlib.sha256(b"lan").hexdigest()[:11]
    multus = os.path.exists("cni/multus")
    print(f"# {'Multus' if multus else 'the test'} calls the plugins for the VM's card")
    create("NetworkAttachmentDefinition", "x", "lan", {"config": json.dumps(attachment("x/lan"))})
    create_pod("x", "launcher", labels={"app": "db"},
               spec={"runtimeClassName": "multus" if multus else None},
               annotations={"k8s.v1.cni.cncf.io/networks": f"lan@{card}"},
               ownerReferences=[{"apiVersion": "kubevirt.io/v1", "kind": owner["kind"],
                                 "name": "vm", "uid": owner["metadata"]["uid"]}])
    launcher = End(*running("x", "launcher"), "x", "launcher")
    assert multus or not plug(launcher, card, "x/lan")
    # As with KubeVirt, a bridge in the pod joins the card and the guest.
    run("ip", "netns", "add", "guest")
    launcher.ip_command("link add k6t up type bridge", f"link set {card} master k6t",
                        "link add tap up master k6t type veth peer name eth0 netns guest")
    vm = End("/run/netns/guest", ["172.16.0.9"], "x", "vm")
    vm.ip_command(f"link set eth0 up address {mac}", "address add 172.16.0.9/24 dev eth0")
    for pod, network, address in [(web, "x/lan", "172.16.0.1"), (other, "x/lan", "172.16.0.2"),
                                  (stranger, "x/lan", "172.16.0.3"),
                                  (twin_of_web, "y/lan", "172.16.0.1")]:
        assert not plug(pod, "net1", network, address)
    wanted = {(pod, "172.16.0.9", *port): True for pod in [web, other, stranger]
              for port in probes.PORTS}
    wanted.update({(vm, "172.16.0.1", "TCP", 80): True, (other, "172.16.0.1", "TCP", 80): True,
                   (stranger, launcher.ip, "TCP", 81): True})
    holds(wanted)

    def multi(namespace, name, selector, rule):
        create("MultiNetworkPolicy", namespace, name,
               {"podSelector": {"matchLabels": selector}, "ingress": [rule]},
               annotations={"k8s.v1.cni.cncf.io/policy-for": "x/lan"})

    for name, peer in [("db", "a"), ("a", "db")]:
        multi("x", name, {"app": name}, {"from": [{"podSelector": {"matchLabels": {"app": peer}}}],
                                         "ports": [{"port": 80}]})
    wanted = dict.fromkeys(wanted, False)
    wanted.update({(web, "172.16.0.9", "TCP", 80): True, (vm, "172.16.0.1", "TCP", 80): True,
                   (stranger, launcher.ip, "TCP", 81): True, (web, "172.16.0.3", "TCP", 80): True})
    holds(wanted)
    for address, passes in [("52:54:00:00:00:66", False), (mac, True)]:
        vm.ip_command(f"link set eth0 address {address}")
        holds({(vm, "172.16.0.3", "TCP", 80): passes})
    multi("y", "odd", {}, {"from": [{"podSelector": {"matchLabels": {'"}\n\0': "x"}}}]})
    holds({**wanted, (web, "172.16.0.3", "TCP", 80): False})
    until(lambda: "MultiNetworkPolicy y/odd: spec.ingress[0]" in warnings(), warnings)
    api("DELETE", "MultiNetworkPolicy", "y", "odd")
    holds(wanted)


def an_api_server_that_goes_away_changes_no_verdict():
    set_policies([isolation("x", ingress=[{"from": [{"podSelector": {}}]}]), {
        "kind": "ClusterNetworkPolicy", "metadata": {"name": "udp"},
        "spec": {"tier": "Admin", "priority": 1, "subject": {"namespaces": {}}, "egress": [
            {"action": "Deny", "to": [{"namespaces": {}}],
             "protocols": [{"udp": {"destinationPort": {"number": 80}}}]}]}}])
    holds(verdicts())
    before = part()
    os.kill(pid_of("kube-apiserver"), signal.SIGKILL)
    server.close()
    until(lambda: follower()["away"], follower)
    holds(verdicts())
    assert "API server" in plug(pods[2], "net1", "x/lan", "172.16.0.4", wait=1)
    pods[2].ip_command("link del net1")
    with open(os.environ["LOGS"] + "/api-server.log", "a") as log:
        # It exits if its start takes too long. On a real node, kubelet then starts it again.
        subprocess.Popen(["sh", "-c", "for _ in 1 2 3 4; do api-server; done"], stdout=log,
                         stderr=log)
    ready = ["kubectl", "get", "--raw", "/readyz"]
    until(lambda: subprocess.run(ready, capture_output=True).returncode == 0, "no API server", 480)
    until(lambda: not follower()["away"], follower, 240)
    holds(verdicts())
    assert part() == before


def a_watch_that_has_expired_misses_no_deletion():
    def deny(name, team):
        return {"kind": "ClusterNetworkPolicy", "metadata": {"name": name}, "spec": {
            "tier": "Admin", "priority": 1,
            "subject": {"namespaces": {"matchLabels": {"kubernetes.io/metadata.name": team}}},
            "ingress": [{"action": "Deny", "from": [{"namespaces": {}}]}]}}

    def expired():
        return '"code":410' in run("kubectl", "get", "--raw", f"/{PATHS['ClusterNetworkPolicy']}"
                                   f"?watch=1&timeoutSeconds=1&resourceVersion={version}")

    set_policies([deny("old", "x")])
    holds(verdicts())
    version = api("GET", "ClusterNetworkPolicy", None)["metadata"]["resourceVersion"]
    pid = pid_of("dfw-follow")
    os.kill(pid, signal.SIGSTOP)
    try:
        # The API server then ends the watches, and forgets the old versions.
        run("kubectl", "patch", "crd", "clusternetworkpolicies.policy.networking.k8s.io",
            "--type=merge", "-p", json.dumps({"spec": {"names": {"shortNames": ["changed"]}}}))
        until(expired, "the version stays")
        set_policies([deny("new", "y")])
    finally:
        os.kill(pid, signal.SIGCONT)
    holds(verdicts())


def no_pod_starts_without_dfwd_and_a_new_dfwd_gets_the_changes():
    set_policies([isolation("x")])
    wanted = verdicts()
    holds(wanted)
    # kubelet restarts the container once its first process has noticed.
    pid = pid_of("dfwd")
    first = int(run("ps", "-o", "ppid=", str(pid)))
    os.kill(first, signal.SIGSTOP)
    try:
        os.kill(pid, signal.SIGKILL)
        until(lambda: not pid_of("dfwd"), "dfwd stays")
        set_policies([isolation("z", podSelector={"matchLabels": {"app": "late"}})])
        pods[6].relabel("late")
        assert "dfwd" in plug(pods[2], "net1", "x/lan", "172.16.0.4", wait=1)
        pods[2].ip_command("link del net1")
        holds(wanted)
    finally:
        os.kill(first, signal.SIGCONT)
    holds(verdicts())


def a_new_follower_goes_on_with_the_same_vports():
    def vports():
        return sorted((vport["name"], vport["uuid"], vport["state"])
                      for vport in ctl("vport", "list"))

    before, pid = vports(), pid_of("dfw-follow")
    os.kill(pid, signal.SIGKILL)
    holds(verdicts())
    set_policies([isolation("y")])
    pods[1].relabel("c")
    until(lambda: pid_of("dfw-follow") not in [None, pid], "it does not start again")
    holds(verdicts())
    assert vports() == before


def an_installer_that_writes_its_file_again_opens_no_pod():
    def install():
        with open(path, "w") as file:
            json.dump({**chained, "plugins": chained["plugins"][:-1]}, file)

    def answers(name):
        address = api("GET", "Pod", "x", name)["status"]["podIP"]
        with socket.socket() as client:
            client.settimeout(2)
            return client.connect_ex((address, 80)) == 0

    path, pid = "net/dfw/10.conflist", pid_of("dfw-follow")
    chained = json.load(open(path))
    os.kill(pid, signal.SIGSTOP)
    try:
        install()
        os.remove("net/dfw/10+dfw.conflist")
        create_pod("x", "slipped", "exec httpd -f")
        running("x", "slipped")
        assert not answers("slipped")
    finally:
        os.kill(pid, signal.SIGCONT)
    until(lambda: json.load(open(path)) == chained, "dfw-cni stays out of the chain")
    create_pod("x", "later", "exec httpd -f")
    running("x", "later")
    until(lambda: answers("later"), "the next pod is closed")
    until(lambda: "pod x/slipped is not" in warnings(), warnings)
    assert states()["x:later"] == "enforcing" and not answers("slipped")
    for name in ["slipped", "later"]:
        api("DELETE", "Pod", "x", name)
    until(lambda: "x:later" not in states() and "slipped" not in warnings(), warnings)


def a_pod_without_the_plugin_is_named_and_starts_as_fast():
    api_runtime = {True: {}, False: {"runtimeClassName": "plain"}}
    seconds = {True: [], False: []}
    set_policies([isolation("x", policyTypes=["Ingress", "Egress"], egress=[
        {"to": [{"namespaceSelector": {}}]}, {"ports": [{"port": 7000}]}])])
    holds(verdicts())
    first = part()
    with socket.create_server(("", 7000)) as listener:
        listener.settimeout(90)
        for n in range(2 * int(os.environ.get("DFW_STARTS", 24))):
            filtered, pid = n % 4 in [1, 2], pid_of("dfw-follow")
            # The follower would also work for a pod without the plugin.
            os.kill(pid, signal.SIGCONT if filtered else signal.SIGSTOP)
            try:
                begin = time.monotonic()
                create_pod("x", f"start{n}", f"nc {BRIDGE} 7000; exec sleep inf",
                           spec=api_runtime[filtered])
                listener.accept()[0].close()
                seconds[filtered].append(time.monotonic() - begin)
            finally:
                os.kill(pid, signal.SIGCONT)
            running("x", f"start{n}")
            until(lambda: (f"pod x/start{n} is not" in warnings()) != filtered, warnings)
    for average in [statistics.median, statistics.mean]:
        ours, plain = average(seconds[True]), average(seconds[False])
        print(f"# from the API's call to a pod's first packet, {average.__name__}: {ours:.3f} s "
              f"with dfw, {plain:.3f} s without: {ours / plain:.2f} times")
    assert part() == first, "a pod has cost a new policy"
    for n in range(2 * len(seconds[True])):
        api("DELETE", "Pod", "x", f"start{n}")
    until(lambda: len(api("GET", "Pod", "x")["items"]) <= 5, "the pods stay")


def a_label_costs_no_new_policy_in_a_cluster_of_any_size():
    def work():
        """Milliseconds of processor time, see clock_getcpuclockid(3)."""
        return [1000 * time.clock_gettime(~pid_of(program) << 3 | 2)
                for program in ["dfwd", "dfw-follow"]]

    def rules():
        return run("dfwctl", "policy", "show", "--only-file", "/dfw-follow/kubernetes")

    def port(namespace, name):
        api("PATCH", "NetworkPolicy", namespace, name,
            {"spec": {"ingress": [rule, {"ports": [{"port": next(ports)}]}]}})

    def measure(side):
        holds(verdicts())
        for name, (change, on_sides) in changes.items():
            nr_written, before = 0, work()
            for n in range(8):
                written = part()
                change(n)
                time.sleep(0.5)
                # A slow follower would take two changes as one.
                until(lambda: side not in on_sides or part() != written,
                      name)
                nr_written += part() != written
            spent.setdefault(name, {}).setdefault(side, []).append(
                [(now - then) / 8 for then, now in zip(before, work())])
            holds(verdicts())
            assert (nr_written > 0) == (side in on_sides), (name, side)

    rule = {"from": [{"podSelector": {"matchLabels": {"app": "a"}}}]}
    ports, spent = iter(range(1000, 2000)), {}
    alone, far, here = "alone", "beside 1,000 pods and policies of other nodes", "with these here"
    # Each change has the sides on which it costs a new policy.
    changes = {"nothing": (lambda n: None, []),
               "a label here": (lambda n: pods[1].relabel("ab"[n % 2]), []),
               "a label on another node": (lambda n: pods[9].relabel("ab"[n % 2]), []),
               "a policy": (lambda n: port("x", "isolation"), [alone, far, here])}
    # A verdict for a node port or a host port is a rule, so the isolated pod has neither.
    for pod, app in [(pods[0], "a"), (pods[1], "b"), (pods[9], "b")]:
        pod.relabel(app)
    set_policies([isolation("x", podSelector={"matchLabels": {"name": "a"}}, ingress=[rule])])
    measure(alone)
    create_namespace("many")
    for n in range(1000):
        create_far_pod("many", f"p{n}", f"10.250.{n // 250}.{n % 250 + 1}", labels={"app": f"a{n}"})
        create("NetworkPolicy", "many", f"p{n}",
               {"podSelector": {"matchLabels": {"app": f"a{n}"}}, "ingress": [rule]})
    changes["one of the 1,000"] = (lambda n: port("many", "p0"), [here])
    # A pod brings the policies of its namespace to the node, so the sides can take turns.
    for turn in range(2):
        create_pod("many", f"near{turn}", labels={"app": "a0"})
        running("many", f"near{turn}")
        until(lambda: "many.p999." in rules(), follower)
        measure(here)
        api("DELETE", "Pod", "many", f"near{turn}")
        until(lambda: "many.p999." not in rules() and f"many:near{turn}" not in states(), follower)
        measure(far)
    for name, sides in spent.items():
        print(f"# {name}, ms of dfwd + dfw-follow: " + "; ".join(
            " + ".join(f"{statistics.mean(times):.1f}" for times in zip(*turns)) + f" {side}"
            for side, turns in sides.items()))


def main():
    failed = False
    for test in [nine_pods_start_and_reach_each_other,
                 the_follower_has_its_account_and_no_other_privilege,
                 random_policies_and_labels_give_the_verdicts_of_the_twin,
                 so_they_do_with_kube_proxy_on_nftables,
                 another_version_of_the_api_is_followed_or_named,
                 the_first_packet_of_a_pod_meets_its_policy_and_its_probes_pass,
                 a_changed_selector_ends_no_connection_of_a_far_pod,
                 the_plugin_answers_each_command_of_the_specification,
                 a_name_or_an_address_that_is_used_again_has_no_old_rights,
                 finished_pods_and_pods_of_the_node_have_no_vport,
                 a_static_pod_outlasts_its_mirror,
                 domain_names_take_the_answers_of_a_resolver_behind_a_service,
                 secondary_networks_and_a_vm_follow_their_own_policies,
                 an_api_server_that_goes_away_changes_no_verdict,
                 a_watch_that_has_expired_misses_no_deletion,
                 no_pod_starts_without_dfwd_and_a_new_dfwd_gets_the_changes,
                 a_new_follower_goes_on_with_the_same_vports,
                 an_installer_that_writes_its_file_again_opens_no_pod,
                 a_pod_without_the_plugin_is_named_and_starts_as_fast,
                 a_label_costs_no_new_policy_in_a_cluster_of_any_size]:
        name = test.__name__.replace("_", " ")
        if pods and sys.argv[1:] and not any(word in name for word in sys.argv[1:]):
            continue
        End.family = 0
        try:
            test()
            print(f"ok - {name}", flush=True)
        except (AssertionError, OSError, subprocess.CalledProcessError) as error:
            print(f"not ok - {name}\n# seed {SEED}: {error!r}\n# {follower()}", flush=True)
            traceback.print_exc()
            failed = True
            if test is nine_pods_start_and_reach_each_other:
                break
    return failed


if __name__ == "__main__":
    sys.exit(main())

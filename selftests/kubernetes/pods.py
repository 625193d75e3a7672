# SPDX-License-Identifier: GPL-2.0
"""Pods and VMs under dfw, on the Kubernetes of cluster.sh. It prints a line for each test.

Nine pods run on the node. Two more belong to another node: they are namespaces on the same bridge,
without vports. Arguments name the tests to run; DFW_ROUNDS is the number of random policies.
"""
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
import subprocess
import sys
import time

import probes
import twin

PATHS = {"Namespace": "api/v1/namespaces", "Pod": "api/v1/pods", "Service": "api/v1/services",
         "NetworkPolicy": "apis/networking.k8s.io/v1/networkpolicies",
         "ClusterNetworkPolicy": "apis/policy.networking.k8s.io/v1alpha2/clusternetworkpolicies",
         "MultiNetworkPolicy": "apis/k8s.cni.cncf.io/v1beta1/multi-networkpolicies",
         "VirtualMachineInstance": "apis/kubevirt.io/v1/virtualmachineinstances"}
BRIDGE = "10.244.0.1"
SEED = int(os.environ.get("DFW_SEED", random.randrange(10**6)))
dice = random.Random(SEED)
server = http.client.HTTPSConnection(
    "192.0.2.1", 6443, context=ssl.create_default_context(cafile="certs/apiserver.crt"))
teams = {name: {"team": name} for name in "xyz"}
pods, policies, services = [], [], {}


def run(*words, **more):
    return subprocess.run(words, check=True, text=True, stdout=subprocess.PIPE, **more).stdout


def ctl(*words):
    return json.loads(subprocess.run(["dfwctl", "-j", *words], stdout=subprocess.PIPE).stdout)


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


def create_far_pod(namespace, name, address, **more):
    create_pod(namespace, name, spec={"nodeName": "node2"}, **more)
    api("PATCH", "Pod", namespace, name + "/status",
        {"status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}})


def set_policies(wanted):
    for one in policies:
        api("DELETE", one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"])
    policies[:] = wanted
    for one in policies:
        create(one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"], one["spec"])


def isolation(namespace, **spec):
    return {"kind": "NetworkPolicy", "metadata": {"namespace": namespace, "name": "isolation"},
            "spec": {"podSelector": {}, "policyTypes": ["Ingress"], **spec}}


def follower():
    return ctl("status")["followers"][0]


def complaints():
    return " ".join(one["text"] for one in follower()["complaints"])


def pid_of(program):
    for path in glob.glob("/proc/[0-9]*"):
        try:
            if os.path.basename(os.readlink(path + "/exe")) == program:
                return int(path[6:])
        except OSError:
            pass
    return None


class End:
    """A network namespace with servers: see twin.py."""

    def __init__(self, path, ip, namespace=None, name=None, labels=None, web=0, here=False):
        self.path, self.ip, self.namespace, self.name, self.here = path, ip, namespace, name, here
        self.labels, self.namespace_labels = labels or {}, teams.get(namespace)
        self.named = {("web", "TCP"): web}
        self.space = os.open(path, os.O_RDONLY)
        self.raw = probes.serve(self.space)

    def __repr__(self):
        return f"{self.namespace}/{self.name}"

    def ip_command(self, *lines):
        run("nsenter", f"--net={self.path}", "ip", "-batch", "-", input="\n".join(lines))

    def relabel(self, app):
        api("PATCH", "Pod", self.namespace, self.name, {"metadata": {"labels": {"app": app}}})
        self.labels = {} if app is None else {"app": app}


def running(namespace, name):
    """Returns the network namespace and the address of a pod."""
    def status():
        return api("GET", "Pod", namespace, name)["status"]

    until(lambda: status()["phase"] == "Running", status)
    container = status()["containerStatuses"][0]["containerID"].split("/")[-1]
    tasks = dict(line.split()[:2] for line in run("ctr", "-n", "k8s.io", "t", "ls").splitlines())
    return f"/proc/{tasks[container]}/ns/net", status()["podIP"]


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
                wanted[sender, services[target], "TCP", 8080] = through(sender, target)
        wanted[node, sender.ip, "TCP", 81] = True
        wanted[sender, node.ip, "TCP", 80] = out(sender, node, "TCP", 80)
    return wanted


def nine_pods_start_and_reach_each_other():
    global node
    node = End("/proc/1/ns/net", "192.0.2.1")
    for namespace in teams:
        create_namespace(namespace)
    plan = [(namespace, name, 80 + (n + k) % 2) for n, namespace in enumerate(teams)
            for k, name in enumerate("abc")]
    for namespace, name, web in plan:
        create_pod(namespace, name, labels={"app": name, "name": name},
                   container={"ports": [{"name": "web", "containerPort": web}]})
    for namespace, name, web in plan:
        pods.append(End(*running(namespace, name), namespace, name, {"app": name}, web, True))
        if name != "c":
            services[pods[-1]] = create("Service", namespace, name, {
                "selector": {"name": name}, "publishNotReadyAddresses": True,
                "ports": [{"port": 8080, "targetPort": "web"}]})["spec"]["clusterIP"]
    for namespace, address in [("x", "10.244.0.200"), ("y", "10.244.0.204")]:
        create_far_pod(namespace, "far", address, labels={"app": "a"},
                       container={"ports": [{"name": "web", "containerPort": 81}]})
        pods.append(End(plain_namespace(f"far-{namespace}", "cni0", address), address, namespace,
                        "far", {"app": "a"}, 81))
        pods[-1].ip_command(f"route add default via {BRIDGE}")
    holds(verdicts())
    assert [vport["state"] for vport in ctl("vport", "list")] == ["enforcing"] * 9
    # The follower has begun without the custom resources.
    run("kubectl", "create", "-f", os.path.dirname(__file__) + "/crds.yaml")
    run("kubectl", "wait", "--for=condition=Established", "crd", "--all")


def random_policies_and_labels_give_the_verdicts_of_the_twin():
    allowed = total = 0
    for _ in range(int(os.environ.get("DFW_ROUNDS", 20))):
        set_policies(twin.draw(dice, [pod.ip for pod in pods]))
        for step in range(2):
            if step:
                for pod in dice.sample(pods, 3):
                    pod.relabel(dice.choice(["a", "b", "c", "", None]))
                name = dice.choice("xyz")
                teams[name]["team"] = dice.choice("xyz")
                api("PATCH", "Namespace", None, name, {"metadata": {"labels": teams[name]}})
            wanted = verdicts()
            allowed, total = allowed + holds(wanted), total + len(wanted)
            assert not complaints(), complaints()
    print(f"# seed {SEED}: {total} verdicts, {total - allowed} of them denials")
    assert 0 < allowed < total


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
            before = ctl("status")["generation"]
            api("PATCH", "NetworkPolicy", "x", "isolation", {"spec": {"ingress": [{"from": [
                {"podSelector": {"matchExpressions": [{"key": key, "operator": "DoesNotExist"}]}}
            ]}]}})
            end = time.monotonic() + 1
            while time.monotonic() < end or ctl("status")["generation"] == before:
                sender.sendto(b"?", (target.ip, 7000))
                listener.recv(1)
                time.sleep(0.001)


def plug(pod, interface, network, address=None, wait=30):
    """Calls the plugins of a secondary network, as Multus does."""
    ipam = {"type": "static", "addresses": [{"address": address + "/24"}]} if address else {}
    config = {"cniVersion": "1.0.0", "name": "lan", "bridge": network.replace("/", "-"),
              "ipam": ipam, "network": network, "wait": wait}
    for plugin in ["bridge", "dfw-cni"]:
        done = subprocess.run([f"cni/{plugin}"], input=json.dumps(config), text=True, env={
            **os.environ, "CNI_COMMAND": "ADD", "CNI_NETNS": pod.path, "CNI_IFNAME": interface,
            "CNI_CONTAINERID": f"{pod.namespace}-{pod.name}", "CNI_ARGS":
            f"IgnoreUnknown=1;K8S_POD_NAMESPACE={pod.namespace};K8S_POD_NAME={pod.name}"},
            stdout=subprocess.PIPE)
        config["prevResult"] = json.loads(done.stdout)
    return config["prevResult"].get("msg")


def secondary_networks_and_a_vm_follow_their_own_policies():
    set_policies([])
    web, other, stranger, twin_of_web = pods[0], pods[1], pods[3], pods[4]
    web.relabel("a")
    other.relabel("b")
    mac = "52:54:00:00:00:09"
    owner = create("VirtualMachineInstance", "x", "vm", {
        "domain": {"devices": {"interfaces": [{"name": "lan", "macAddress": mac}]}},
        "networks": [{"name": "lan", "multus": {"networkName": "lan"}}]})
    create_pod("x", "launcher", labels={"app": "db"}, ownerReferences=[
        {"apiVersion": "kubevirt.io/v1", "kind": owner["kind"], "name": "vm",
         "uid": owner["metadata"]["uid"]}])
    vm = End(*running("x", "launcher"), "x", "launcher")
    card = "pod" + hashlib.sha256(b"lan").hexdigest()[:11]
    assert not plug(vm, card, "x/lan")
    vm.ip_command(f"link set {card} address {mac}", f"address add 172.16.0.9/24 dev {card}")
    for pod, network, address in [(web, "x/lan", "172.16.0.1"), (other, "x/lan", "172.16.0.2"),
                                  (stranger, "x/lan", "172.16.0.3"),
                                  (twin_of_web, "y/lan", "172.16.0.1")]:
        assert not plug(pod, "net1", network, address)
    wanted = {(pod, "172.16.0.9", *port): True for pod in [web, other, stranger]
              for port in probes.PORTS}
    wanted.update({(vm, "172.16.0.1", "TCP", 80): True, (other, "172.16.0.1", "TCP", 80): True,
                   (stranger, vm.ip, "TCP", 81): True})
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
                   (stranger, vm.ip, "TCP", 81): True, (web, "172.16.0.3", "TCP", 80): True})
    holds(wanted)
    multi("y", "odd", {}, {"from": [{"podSelector": {"matchLabels": {'"}\n\0': "x"}}}]})
    holds({**wanted, (web, "172.16.0.3", "TCP", 80): False})
    until(lambda: "MultiNetworkPolicy y/odd: spec.ingress[0]" in complaints(), complaints)
    api("DELETE", "MultiNetworkPolicy", "y", "odd")
    holds(wanted)


def an_api_server_that_goes_away_changes_no_verdict():
    set_policies([isolation("x", ingress=[{"from": [{"podSelector": {}}]}]), {
        "kind": "ClusterNetworkPolicy", "metadata": {"name": "udp"},
        "spec": {"tier": "Admin", "priority": 1, "subject": {"namespaces": {}}, "egress": [
            {"action": "Deny", "to": [{"namespaces": {}}],
             "protocols": [{"udp": {"destinationPort": {"number": 80}}}]}]}}])
    holds(verdicts())
    before = ctl("status")["generation"]
    os.kill(pid_of("kube-apiserver"), signal.SIGKILL)
    server.close()
    until(lambda: follower()["away"], follower)
    holds(verdicts())
    assert "API server" in plug(pods[2], "net1", "x/lan", "172.16.0.4", wait=1)
    pods[2].ip_command("link del net1")
    with open(os.environ["LOGS"] + "/api-server.log", "a") as log:
        subprocess.Popen(["api-server"], stdout=log, stderr=log)
    until(lambda: not follower()["away"], follower, 240)
    holds(verdicts())
    assert ctl("status")["generation"] == before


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


def a_pod_without_the_plugin_is_named_and_starts_as_fast():
    api_runtime = {True: {}, False: {"runtimeClassName": "plain"}}
    seconds = {True: [], False: []}
    set_policies([isolation("x", policyTypes=["Ingress", "Egress"], egress=[
        {"to": [{"namespaceSelector": {}}]}, {"ports": [{"port": 7000}]}])])
    with socket.create_server(("", 7000)) as listener:
        listener.settimeout(90)
        for n in range(2 * int(os.environ.get("DFW_STARTS", 12))):
            filtered, begin = n % 4 in [1, 2], time.monotonic()
            create_pod("x", f"start{n}", f"nc {BRIDGE} 7000; exec sleep inf",
                       spec=api_runtime[filtered])
            listener.accept()[0].close()
            seconds[filtered].append(time.monotonic() - begin)
            if n == 0:
                until(lambda: "pod x/start0 is not filtered" in complaints(), complaints)
    ours, plain = statistics.median(seconds[True]), statistics.median(seconds[False])
    print(f"# from the API's call to a pod's first packet: {ours:.3f} s with dfw, {plain:.3f} s "
          f"without: {ours / plain:.2f} times")
    for n in range(2 * len(seconds[True])):
        api("DELETE", "Pod", "x", f"start{n}")
    until(lambda: len(api("GET", "Pod", "x")["items"]) <= 5, "the pods stay")


def a_label_costs_no_new_policy_in_a_cluster_of_any_size():
    def work():
        return sum(int(open(path).read().split()[0]) for program in ["dfwd", "dfw-follow"]
                   for path in glob.glob(f"/proc/{pid_of(program)}/task/*/schedstat")) / 1e6

    def port(n):
        api("PATCH", "NetworkPolicy", "x", "isolation",
            {"spec": {"ingress": [rule, {"ports": [{"port": 1000 + n}]}]}})

    def costs():
        for name, change in changes.items():
            holds(verdicts())
            generation, before = ctl("status")["generation"], work()
            for n in range(10):
                change(n)
                time.sleep(0.3)
            spent = work() - before
            holds(verdicts())
            assert (ctl("status")["generation"] == generation) == (change is not port), name
            yield spent / 10

    rule = {"from": [{"podSelector": {"matchLabels": {"app": "a"}}}]}
    changes = {"a label here": lambda n: pods[1].relabel("ab"[n % 2]),
               "a label on another node": lambda n: pods[9].relabel("ab"[n % 2]), "a policy": port}
    set_policies([isolation("x", ingress=[rule])])
    small = list(costs())
    create_namespace("many")
    for n in range(1000):
        create_far_pod("many", f"p{n}", f"10.250.{n // 250}.{n % 250 + 1}", labels={"app": f"a{n}"})
        if n % 2:
            create("NetworkPolicy", "many", f"p{n}", {"ingress": [rule]})
    for name, few, many in zip(changes, small, costs()):
        print(f"# {name}: {few:.1f} ms of dfwd and dfw-follow; beside 1,000 pods and 500 policies "
              f"of other nodes {many:.1f} ms: {many / few:.2f} times")


def main():
    failed = False
    for test in [nine_pods_start_and_reach_each_other,
                 random_policies_and_labels_give_the_verdicts_of_the_twin,
                 the_first_packet_of_a_pod_meets_its_policy_and_its_probes_pass,
                 a_changed_selector_ends_no_connection_of_a_far_pod,
                 secondary_networks_and_a_vm_follow_their_own_policies,
                 an_api_server_that_goes_away_changes_no_verdict,
                 a_new_follower_goes_on_with_the_same_vports,
                 a_pod_without_the_plugin_is_named_and_starts_as_fast,
                 a_label_costs_no_new_policy_in_a_cluster_of_any_size]:
        name = test.__name__.replace("_", " ")
        if pods and sys.argv[1:] and not any(word in name for word in sys.argv[1:]):
            continue
        try:
            test()
            print(f"ok - {name}", flush=True)
        except (AssertionError, OSError, subprocess.CalledProcessError) as error:
            print(f"not ok - {name}\n# seed {SEED}: {error!r}\n# {follower()}", flush=True)
            failed = True
            if test is nine_pods_start_and_reach_each_other:
                break
    return failed


if __name__ == "__main__":
    sys.exit(main())

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# On the test bed, each packaged program does its job once, and a VM migrates. Then each of the
# bed's detectors finds a fault that is made on purpose.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/jobs.sh
. "$HERE/support/nspawn/jobs.sh"
check_quickly || SIZES=(--bulk $((4 << 20)) --crowd 50000)
bed_up

scenario "dfw-api answers a request, and serves the console" api_starts a
as_ann() { on c runuser -l ann -c "$*"; }
plain_user() {
    saying on c useradd -m ann && refuses 1,3 root as_ann dfwctl status &&
        says 'web1 .*enforcing' as_ann "DFW_CA=/shared/ca.pem DFW_TOKEN=$TOKEN" \
            dfwctl --server https://a:9443 vport list
}
scenario "a plain user finds dfwctl, and uses it through the API" plain_user
scenario "dfw-export counts the dropped probes" exporter_starts a
scenario "dfw-follow runs confined, and gives a guest its vport" follower_starts b
scenario "a new tag does not disturb that guest" follower_edits_tag b
feed_follows() {
    echo 198.51.100.1 >"$TMP/feed"
    background www beside a /usr/bin/python3 "$HERE/lists/feeds.py" "$TMP"
    until_true 60 beside a nc -z 127.0.0.1 8000 &&
        saying on a dfwctl feed add bad http://localhost:8000/feed --block --every 1s &&
        saying on a systemctl is-active dfw-feeds@default.timer || return 1
    echo 198.51.100.2 >"$TMP/feed"
    until_true 30 feed_arrives && says 'bad on a' on b dfwctl status &&
        saying on a dfwctl feed del bad
}
feed_arrives() {
    saying on a systemctl start dfw-feeds@default &&
        says 198.51.100.2 on b dfwctl group show --local dfw-blocked
}
scenario "the unit of the feeds brings a new list to another host" feed_follows

found_on() { TYPED_ON=c types "Ask any host" 1 1 && grep -q "web1@a .* db1@$1" "$TMP/out"; }
migrates() {
    # The idle connections open in one burst, which the exporter may not keep up with.
    check_quickly || declares '^warning: b: dfw.* came faster than they were read$'
    found_on b && guest_migrate db1 c && until_true 60 found_on c
}
ONLY_ANSWERS=db1 CROWDED=db1 scenario \
    "db1, which only answers, migrates with many idle connections, and a third host finds them" \
    migrates

# A node of Kubernetes is no member of a cluster, so host c runs a second instance for it.
POD=${ID}p
POD_IP=10.88.0.2
kubernetes_node() {
    cat >"$TMP/objects.json" <<'END'
{"nodes": [{"metadata": {"name": "c"}}],
 "namespaces": [{"metadata": {"name": "shop"}}],
 "pods": [{"metadata": {"namespace": "shop", "name": "web", "uid": "u"},
           "spec": {"nodeName": "c"}}],
 "networkpolicies": [{"metadata": {"namespace": "shop", "name": "http"},
                      "spec": {"ingress": [{"ports": [{"port": 80}]}]}}]}
END
    saying openssl req -x509 -newkey ed25519 -noenc -keyout "$SHARED/kube.pem" \
        -out "$SHARED/kube.pem" -subj /CN=kubernetes -addext subjectAltName=IP:127.0.0.1 || return 1
    background kube-api beside c /usr/bin/python3 "$HERE/support/nspawn/kube_api.py" \
        "$SHARED/kube.pem" "$TMP/objects.json"
    echo secret >"$SHARED/token"
    write_on c /etc/default/dfw-follow-kubernetes <<END
INSTANCE=pods
SETTINGS=server=https://127.0.0.1:6443 ca=/shared/kube.pem token=/shared/token cni=none
END
    until_true 60 beside c nc -z 127.0.0.1 6443 && saying on c systemctl start dfwd@pods &&
        saying on c systemctl start dfw-follow@kubernetes
}
# What the plugin `ptp` does before dfw-cni.
pod_network() {
    space_add "$POD"
    beside c ip link add veth1 up type veth peer name eth0 netns "$POD" &&
        beside c ip address add 10.88.0.1/24 dev veth1 &&
        beside c sysctl -qw net.ipv4.ip_forward=1 &&
        ip -n "$POD" address add "$POD_IP/24" dev eth0 && ip -n "$POD" link set eth0 up &&
        ip -n "$POD" route add default via 10.88.0.1 &&
        ip -n "$WIRE" route add "$POD_IP" via "${HOST_IP[c]}"
}
cni_add() {
    on c env CNI_COMMAND=ADD CNI_CONTAINERID=c1 CNI_NETNS=/proc/self/fd/3 CNI_IFNAME=eth0 \
        "CNI_ARGS=K8S_POD_NAMESPACE=shop;K8S_POD_NAME=web;K8S_POD_UID=u" \
        dfw-cni 3<"/run/netns/$POD" <<END
{"cniVersion": "1.0.0", "name": "pods", "type": "dfw-cni", "instance": "pods", "wait": 120,
 "prevResult": {"interfaces": [{"name": "veth1"}, {"name": "eth0", "sandbox": "/proc/self/fd/3"}],
                "ips": [{"interface": 1, "address": "$POD_IP/24", "gateway": "10.88.0.1"}]}}
END
}
pod_is_filtered() {
    kubernetes_node && pod_network && listen "$POD" 80 && listen "$POD" 22 &&
        opens "$WIRE" "$POD_IP" 22 && says "$POD_IP" cni_add &&
        closed "$WIRE" "$POD_IP" 22 && opens "$WIRE" "$POD_IP" 80 &&
        beside c ip link del veth1 && holds c 'length == 0' -i pods vport list
}
scenario "when dfw-cni returns, the pod's NetworkPolicy holds" pod_is_filtered

# ---- the detectors -------------------------------------------------------------------------------

# detects FUNCTION PATTERN..: that scenario fails, with a finding for each pattern
detects() {
    local pattern PATIENCE=3 SIZES=(--crowd 10)
    not monitored "$1" || because "the scenario passes" || return 1
    not grep -q '^failed' "$TMP/findings" || return 1
    for pattern in "${@:2}"; do
        grep -Eq "$pattern" "$TMP/findings" ||
            because "no \"$pattern\" among: $(cat "$TMP/findings")" || return 1
    done
}
warns() { on b systemd-cat -t test -p warning echo on purpose; }
it "a warning in a journal fails a scenario" detects warns '^warning: b: test: on purpose$'
warns_as_declared() { declares 'test: on purpose' && warns; }
scenario "...unless it declares that" warns_as_declared

complains() { beside a ip link add stray up type veth peer name stray netns "$WIRE"; }
it "so does a status that complains while all is well" detects complains '^status: a: .*stray'
beside a ip link del stray

opens_briefly() {
    all_passed() { (($(grep -c '^passed: web1' "$TMP/monitor") == 4)); }
    runs a vport set web1 --mode monitor && until_true 60 all_passed
    runs a vport set web1 --mode enforce
}
it "so does a probe that passes, even if all is well at the end" \
    detects opens_briefly "^passed: web1: a "{TCP,UDP}" probe from "{10.77,fd77}

# A segment with a wrong number stands in for a valid one that a faulty tracker refuses.
spoils_segment() {
    local rule='tcp dport 5432 tcp flags & psh == psh tcp sequence set 1'
    in_wire nft "table ip spoil { chain out { type filter hook output priority 0; $rule; }; }" ||
        return 1
    in_wire nc -w 1 "${VM_IP[1]}" 5432 <<<x
    in_wire nft delete table ip spoil
}
it "so does a segment that the TCP tracker drops" detects spoils_segment '^dropped: a: web1: tcp-'

kills_flows() { runs a flow kill --port 5432 && runs a flow kill --addr "$WIRE_IP"; }
CROWDED=web1 it "so does a lost connection" detects kills_flows '^lost: wire to web1: one of' \
    "^lost: web1 to db1, IPv"{4,6}": the "{busy,bulk,idle}" connection"

# dfw cannot know that the policy is a mistake, or that a switch has failed.
breaks_unseen() {
    sed -i 's/tcp 5432/&, tcp 22/' "$SHARED/site.dfw" && types "Apply a policy" &&
        ip -n "$WIRE" link set up-c nomaster &&
        until_true 60 grep -q '^lost: .* a new connection' "$TMP/monitor"
}
it "so does a green status while one guest is open and another is blocked" detects breaks_unseen \
    '^status: a: .* web1 is open' '^status: c: .* db1 is blocked' '^lost: wire to db1'

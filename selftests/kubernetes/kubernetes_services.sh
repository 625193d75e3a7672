#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# shellcheck disable=SC2015,SC2317
# Two real nodes of Kubernetes: connections while a Service's endpoints change, the addresses of
# bridges and tunnels, a pod that is still starting, and a reboot.

# shellcheck source=selftests/support/lib.sh
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/kubernetes/nodes_lib.sh
. "$HERE/support/kubernetes/nodes_lib.sh"

nodes_up
must "dfw is installed" saying nodes install_dfw

role() { echo "podSelector: {matchLabels: {role: $1}}"; }
service() {
    object v1 Service "$1" "selector: {app: $1}, ipFamilyPolicy: RequireDualStack,
        ports: [{port: 5432}], ${2-}"
}
# reaches CALLER pod/NAME|service/NAME: soon, with both address families
reaches() {
    local both address
    both=$(addresses "$2")
    for address in "${both% *}" "${both#* }"; do
        until_true 20 connects "$1" "$address" || because "$1 does not reach $address" || return 1
    done
}
# is_stopped CALLER PORT ADDRESSES
is_stopped() {
    local address
    for address in ${3:?}; do
        not connects "$1" "$address" "$2" || because "$1 reaches $address" || return 1
    done
}
# The follower of the client's node takes the changes of a resource in order. So once it has a rule
# for a new Service with an endpoint, it has seen the earlier EndpointSlices.
has_caught_up() {
    local name=mark$RANDOM
    object v1 Service $name 'selector: {app: mark}, ipFamilyPolicy: RequireDualStack,
        ports: [{port: 5432}]' && reaches client service/$name
}
lists() { kube get endpointslices -l kubernetes.io/service-name=db -o yaml | grep -q "name: $1$"; }

begin() {
    saying nodes network vxlan && service db &&
        network_policy client "$(role client), egress: [{to: [{$(role server)}]}],
            ingress: [$FROM_CONTROL, {ports: [{port: 5432}]}]" &&
        network_policy server "$(role server),
            ingress: [$FROM_CONTROL, {from: [{$(role client)}], ports: [{port: 5432}]}]" &&
        pod client node2 'role: client' && pod first node1 'app: db, role: server' &&
        pod mark node1 'app: mark, role: server' "$ECHO_SERVER" && are_ready --all && has_caught_up
}
must "a client and its Service run on different nodes" begin
MONITORED=(client first:db)

# ---- endpoints -----------------------------------------------------------------------------------

job() {
    pod job node1 'app: db, role: job' "$ECHO_SERVER, readinessProbe: {tcpSocket: {port: 9}}" &&
        until_true 90 lists job && has_caught_up && reaches control pod/job &&
        is_stopped client 5432 "$(addresses pod/job)" && saying kube delete pod job
}
scenario "a denied pod that is never ready does not disturb its Service" job

drain() {
    declares '^lost: client to first, .*a new connection' '^delayed: client to first'
    saying kube label pod first app- && until_true 60 not lists first && has_caught_up &&
        saying kube label pod first app=db && reaches client service/db
}
scenario "connections last while their pod is taken out of the Service" drain

# hold NAME ADDRESS: the client sends lines on one connection, whose echoes go to $TMP/NAME
hold() {
    background "$1" nsenter --net="$(netns_of client)" bash -c \
        "exec 3<>/dev/tcp/$2/5432; while echo x >&3 && read -rt 5 <&3; do echo x; sleep 0.2; done
        echo ended"
    until_true 20 grep -q x "$TMP/$1"
}
denied_endpoint() {
    local both
    declares '^delayed: client to first' '^lost: client to first, .*a new connection'
    both=$(addresses service/db)
    pod rival node1 'app: db, role: server' "$ECHO_SERVER" && are_ready rival &&
        saying kube label pod first app- && until_true 60 not lists first && has_caught_up &&
        hold four "${both% *}" && hold six "${both#* }" &&
        saying kube label pod first app=db && until_true 60 lists first && has_caught_up &&
        not grep -q ended "$TMP/four" "$TMP/six" && saying kube label pod rival role- &&
        until_true 20 grep -q ended "$TMP/four" && until_true 20 grep -q ended "$TMP/six" &&
        is_stopped client 5432 "$both" && saying kube delete pod rival && reaches client service/db
}
scenario "when one of two endpoints is denied, only its connections end" denied_endpoint

# To a node, this is a label that overtakes its policy.
late_policy() {
    declares '^delayed: client to first' '^lost: client to first, .*a new connection'
    network_policy db "podSelector: {matchLabels: {app: db}},
        ingress: [$FROM_CONTROL, {from: [{$(role client)}], ports: [{port: 5432}]}]" &&
        has_caught_up && saying kube label --overwrite pod first role=renamed &&
        until_true 20 not connects client "$(addresses pod/first | cut -d ' ' -f 1)" &&
        network_policy renamed "$(role client), egress: [{to: [{$(role renamed)}]}]" &&
        reaches client service/db && saying kube label --overwrite pod first role=server
}
scenario "connections last when a label comes before the policy that allows it" late_policy

blocked_endpoint() {
    local address
    nodes on control ip address replace 192.0.2.77/32 dev lo &&
        object v1 Service outside 'ports: [{port: 5432}]' &&
        saying kube apply -f - <<END || return 1
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: outside, labels: {kubernetes.io/service-name: outside}}
addressType: IPv4
ports: [{name: "", port: 7777}]
endpoints: [{addresses: [192.0.2.77]}]
END
    background outside exec nsenter --net="$(netns_of control)" nc -lk 192.0.2.77 7777
    address=$(addresses service/outside)
    until_true 20 connects mark "$address" && saying nodes dfwctl node2 block 192.0.2.77 &&
        until_true 20 not connects mark "$address" &&
        saying nodes dfwctl node2 unblock 192.0.2.77 && until_true 20 connects mark "$address"
}
it "a block of an outside endpoint stops new connections through its Service" blocked_endpoint

deletion() {
    local both
    declares '^delayed: client to first' '^lost: client to first, .*a new connection'
    both=$(addresses service/db)
    saying kube delete service db && has_caught_up && is_stopped client 5432 "$both" &&
        service db "clusterIP: ${both% *}, clusterIPs: [${both% *}, '${both#* }']" &&
        reaches client service/db
}
scenario "connections outlast their Service" deletion

api_filter() { nodes on node2 iptables "$1" INPUT -p tcp --sport 6443 "${@:2}" -j DROP; }
outage() {
    local status=0 port
    declares '^delayed: client to first' # until the new endpoint's pod is known
    api_filter -I || return 1
    pod "$1" node1 'app: db, role: server' "$ECHO_SERVER" && are_ready "$1" || status=1
    # The watch of pods has the most to send. It returns after the others' next retransmission.
    port=$(nodes on control ss -Htn dst 192.0.2.2 sport 6443 | sort -nk 3 | sed -n '$s/.*://p')
    api_filter -I --dport $((port)) && api_filter -D && nap 10 && api_filter -D --dport $((port)) &&
        ((status == 0)) && reaches client "pod/$1" && has_caught_up || return 1
    # An echo server would give the next scenario's bulk connections wrong answers.
    saying kube label pod "$1" app- && until_true 60 not lists "$1" && has_caught_up
}
scenario "connections last when a node misses a new endpoint for a while" outage second

# ---- the nodes' other addresses ------------------------------------------------------------------

node_port() {
    local port address all='192.0.2.2 10.244.2.0 10.244.2.1 2001:db8::2 fd44:0:0:2:: fd44:0:0:2::1'
    service vault 'type: NodePort' && pod vault node2 'app: vault, role: vault' "$ECHO_SERVER" &&
        are_ready vault || return 1
    port=$(kube get service vault -o 'jsonpath={.spec.ports[0].nodePort}')
    for address in $all; do
        until_true 20 connects mark "$address" "$port" || because "no port at $address" || return 1
    done
    network_policy vault "$(role vault), ingress: [{from: [{ipBlock: {cidr: 192.0.2.1/32}},
        {ipBlock: {cidr: '2001:db8::1/128'}}]}]" &&
        until_true 20 not connects mark 192.0.2.2 "$port" && is_stopped mark "$port" "$all"
}
it "no address of another node leads a pod to an isolated one" node_port

named_node() { reaches node1 pod/vault && is_stopped mark 5432 "$(addresses pod/vault)"; }
it "an ipBlock admits its node through the tunnel, but not that node's pods" named_node

# ---- a routed network ----------------------------------------------------------------------------

must "the pods are routed" saying nodes network routed
scenario "connections last through an outage there, too" outage third

starting() {
    object policy.networking.k8s.io/v1alpha2 ClusterNetworkPolicy "$ID" "tier: Admin, priority: 1,
        subject: {pods: {namespaceSelector: {}, podSelector: {matchLabels: {app: mark}}}},
        ingress: [{action: Deny, from: [{pods: {namespaceSelector: {},
            podSelector: {matchLabels: {app: slow}}}}]}]" &&
        pod slow node2 'app: slow, role: client' \
            'lifecycle: {postStart: {exec: {command: [sleep, "600"]}}}' &&
        reaches slow pod/second && reaches client pod/mark &&
        is_stopped slow 5432 "$(addresses pod/mark)" && [[ -z $(addresses pod/slow) ]]
}
it "another node allows and denies a pod during its postStart hook" starting

container_of() { kube get pod "$1" -o 'jsonpath={.status.containerStatuses[0].containerID}'; }
# is_restarted POD OLD-CONTAINER. The monitor needs both addresses. Until the API shows the pod's
# new container, it may list fewer, or the old ones, which the pod may well have got again.
is_restarted() {
    local container
    container=$(container_of "$1") && [[ $container && $container != "$2" ]] &&
        [[ $(addresses "pod/$1") == *' '* ]]
}
reboots() {
    local old
    old=$(container_of client) && saying nodes off node2 && saying nodes boot node2 &&
        until_true 120 is_restarted client "$old" && has_caught_up &&
        until_true 60 nodes dfwctl node2 status
}
must "a node loses its power, and starts its pods again" reboots
scenario "they are filtered as before" true

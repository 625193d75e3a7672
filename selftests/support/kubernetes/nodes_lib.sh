# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2034,SC2317
#
# For tests on the cluster of nodes.sh. Source lib.sh first. If $DFW_NODES is set, that cluster is
# used, or made, and stays up. Each test has a namespace of its own, $ID.

KEEPS_NODES=${DFW_NODES-}
export DFW_BUILD=$BUILD DFW_NODES=${DFW_NODES:-$TMP/nodes}
PATIENCE=30 # seconds after which a silent connection is lost

nodes() { "$HERE/support/kubernetes/nodes.sh" "$@"; }
kube() { nodes kubectl --namespace "$ID" "$@"; }
# soon command...: repeats it without haste, and reports its last failure
soon() {
    slowly() { "$@" || { sleep 2 && false; }; }
    until_true 120 slowly "$@" || "$@"
}
# prints PATTERN command...: whatever its exit status
prints() {
    "${@:2}" >"$TMP/said" 2>&1
    grep -Eq "$1" "$TMP/said" || because "${*:2}: $(tail -n 6 "$TMP/said" | tr '\n' ' ')"
}

# Provides the cluster, or skips the test. A new cluster has no dfw yet.
nodes_up() {
    local reason
    need_root
    reason=$(nodes need) || (($? != 77)) || skip_all "$reason"
    trap nodes_leave EXIT
    [[ -d $DFW_NODES ]] || must "two nodes of Kubernetes start" saying nodes up
    nodes resume
    must "the test has a namespace" saying kube create namespace "$ID"
    until_true 60 kube get serviceaccount default
    # After a long pause, kubelet reports its node as not ready for a while.
    kube wait --for condition=Ready --timeout 60s nodes --all >/dev/null
}
nodes_leave() {
    local status=$?
    if [[ $KEEPS_NODES ]]; then
        kube delete namespace,clusternetworkpolicy "$ID" --ignore-not-found --wait=false &>/dev/null
    else
        [[ -z ${DFW_KEEP-} ]] || (cd "$DFW_NODES" && cp -r --parents ./*/root/var/log "$TMP/")
        nodes down
    fi
    (exit "$status")
    cleanup
}

# ---- objects -------------------------------------------------------------------------------------

# object API KIND NAME SPEC [METADATA]: creates or changes it
object() {
    saying kube apply --validate=false -f - <<END
apiVersion: $1
kind: $2
metadata: {name: $3, ${5-}}
spec: {$4}
END
}
# pod NAME NODE LABELS [FIELDS OF THE CONTAINER]
pod() {
    object v1 Pod "$1" "nodeName: $2, terminationGracePeriodSeconds: 1,
        automountServiceAccountToken: false, containers: [{name: c, image: 'local/box:1', ${4-}}]" \
        "labels: {$3}"
}
ECHO_SERVER='command: [nc, -ll, -p, "5432", -e, cat]'
network_policy() { object networking.k8s.io/v1 NetworkPolicy "$@"; }
are_ready() { saying kube wait --for condition=Ready --timeout 120s pod "$@"; }
# addresses pod/NAME | service/NAME: prints "IPV4 IPV6"
addresses() { kube get "$1" -o 'jsonpath={.status.podIPs[*].ip}{.spec.clusterIPs[*]}'; }
# netns_of POD | MACHINE: prints the path of its network namespace
netns_of() {
    case $1 in
    control | node[1-9]) echo "/proc/$(<"$DFW_NODES/$1/pid")/ns/net" ;;
    *) nodes netns "$ID" "$1" ;;
    esac
}
# connects POD|MACHINE ADDRESS [PORT]. Fails with status 126 if it cannot try, which `not` refuses.
connects() {
    local space
    space=$(netns_of "$1") || return 126
    nsenter --net="$space" nc -z -w 2 "$2" "${3:-5432}" 2>/dev/null
}

# Makes the Secret `console` for the chart's console.tlsSecret, and /shared/console.crt.
make_console_secret() {
    nodes kubectl create namespace dfw-system &>/dev/null
    saying openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=dfw \
        -addext subjectAltName=DNS:dfw-console.dfw-system.svc \
        -keyout "$DFW_NODES/shared/console.key" -out "$DFW_NODES/shared/console.crt" &&
        saying nodes kubectl -n dfw-system delete secret console --ignore-not-found &&
        saying nodes kubectl -n dfw-system create secret tls console --cert console.crt \
            --key console.key
}

# ---- scenarios -----------------------------------------------------------------------------------

# The pods between which the test bed's monitor calls. "POD:SERVICE" is called through that Service.
# They must admit the previous pod at TCP port 5432 only, and $FROM_CONTROL at all ports.
MONITORED=()
FROM_CONTROL='{from: [{ipBlock: {cidr: 192.0.2.254/32}}, {ipBlock: {cidr: "2001:db8::fe/128"}}]}'

# scenario NAME command...: like `it`, but under the monitor's traffic, and any finding fails it
scenario() { it "$1" monitored "${@:2}"; }
# declares PATTERN..: this scenario may have findings that match these extended expressions
declares() { printf '%s\n' "$@" >>"$TMP/declared"; }

monitored() {
    local ends=("control,$(netns_of control),192.0.2.254,2001:db8::fe") entry end monitor status=0
    for entry in "${MONITORED[@]}"; do
        end="${entry%:*} $(netns_of "${entry%:*}") $(addresses "pod/${entry%:*}")"
        [[ $entry != *:* ]] || end+=" $(addresses "service/${entry#*:}")"
        ends+=("${end// /,}")
    done
    echo '^(ready|now .* filtered)$' >"$TMP/declared"
    background monitor /usr/bin/python3 "$HERE/support/nspawn/monitor.py" "$PATIENCE" "${ends[@]}"
    monitor=$LAST
    is_ready_or_dead() { grep -qx ready "$TMP/monitor" || ! is_child "$monitor"; }
    until_true 90 is_ready_or_dead && is_child "$monitor" && "$@" || status=1
    kill "$monitor" && wait "$monitor" || echo "failed: the monitor" >>"$TMP/monitor"
    not grep -Eqv -f "$TMP/declared" "$TMP/monitor" ||
        because "$(findings_and_drops | sed '2,$s/^/# /')" || return 1
    return "$status"
}
findings_and_drops() {
    grep -Ev -f "$TMP/declared" "$TMP/monitor"
    nodes dfwctl node1 drops --port 5432 2>&1
}

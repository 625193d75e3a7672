# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2317
#
# Shared by kubernetes/kubernetes_capabilities.sh and its guest. Each defines `node`, which runs a
# command on the node, and provides $TMP/granted.

granted() { sed -n "s/^$1 //p" "$TMP/granted"; }
# granted_but CONTAINER CAPABILITY
granted_but() { granted "$1" | xargs -n 1 | grep -vx "$2" | xargs; }
# Runs a command with the capabilities in $HELD.
confined() { node /setpriv --no-new-privs --bounding-set "-all${HELD:+,+${HELD// /,+}}" "$@"; }

# starts PROBE COMMAND..: starts a daemon, and waits until it ends or the probe succeeds
starts() {
    has_settled() { ! is_child "$LAST" || node sh -c "$1"; }
    background "$2" confined "${@:2}"
    until_true 120 has_settled "$1" && is_child "$LAST" || because "$(tail -n 3 "$TMP/$2")"
}
stop() { ! node killall -q "$1" || until_true 30 not node pidof "$1"; }
start_dfwd() { stop dfwd && starts 'echo default drop | dfwctl policy apply -' dfwd; }
add_vport() { saying node dfwctl vport add pod --dev pod --mac 02:00:00:00:00:01 --ip 192.0.2.1; }
add_token() { TOKEN=$(node dfwctl -j token add test --role operator | jq -r .token); }

serves_metrics() {
    stop dfw-export && starts 'curl -s 127.0.0.1:9479' dfw-export metrics 127.0.0.1:9479 &&
        saying node curl -fsS 127.0.0.1:9479/metrics &&
        grep -q '^dfw_vport_enforced.* 1$' "$TMP/out"
}
serves_console() {
    stop dfw-api && starts 'netstat -ltn | grep :9443' dfw-api --cert /tls 127.0.0.1:9443 &&
        saying node curl -fksS -H "Authorization: Bearer $TOKEN" -d {} \
            https://127.0.0.1:9443/api/v1/operations/status && grep -q '"attached":1' "$TMP/out"
}

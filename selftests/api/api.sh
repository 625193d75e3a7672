#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-api on a lone host: its start, dfwctl --server, and the requests of api.py.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"
need_root
/usr/bin/python3 -c 'import jsonschema' 2>/dev/null || skip_all "needs python3-jsonschema"
command -v openssl >/dev/null || skip_all "needs openssl"
cd "$TMP" || exit 1

no_instance() {
    local words user
    cp "$DFWCTL" anybodys && chmod 0711 "$TMP" || return 1
    for words in "token list" audit; do
        for user in 0 65534; do
            # shellcheck disable=SC2086
            refuses 1 "no instance" setpriv --reuid=$user ./anybodys -i "$ID" $words || return 1
        done
    done
}
it "without an instance there is an error, and no empty list of tokens or changes" no_instance
begin() {
    host_up && vm_up 1 && dfwd_start && vport_add 1 && apply_open 81 && listen "${VM[1]}" 80
}
must "a host with a VM" begin
# The programs find the console beside them.
starts() {
    mkdir -p tree/console && cp "$DFWCTL" tree/ && DFWCTL=$TMP/tree/dfwctl &&
        refuses 1 "package dfw-api" ctl api start && cp "$BUILD/dfw-api" tree/ || return 1
    for file in index.html login.html login.js map.js; do echo "$file" >"tree/console/$file"; done
    echo secret >tree/outside.css
    api_up "$HOST" "$ID" --proxy-header X-User && API=$LAST &&
        DFW_TOKEN=$(ctl token add ann --role operator 2>/dev/null) && export DFW_TOKEN &&
        [[ $(stat -c %a "$STATE/api/server.pem" "$STATE/api/api-ca.key") == $'600\n600' ]]
}
must "one command makes a certificate, and starts the server" starts
taken_port() { refuses 1 "cannot listen" ctl api start --foreground && [[ ! -s $TMP/out ]]; }
it "a second server at its port is not announced" taken_port
doctor_asks() {
    says_no api-silent ctl doctor && in_host nft 'table ip mute { chain in {
        type filter hook input priority 0; tcp dport 9443 reject with tcp reset; }; }' || return 1
    "$DFWCTL" -i "$ID" doctor >out
    in_host nft delete table ip mute && grep -q api-silent out &&
        says_no api-silent "$DFWCTL" -i "$ID" doctor
}
it "doctor sends it a request, also from another network namespace" doctor_asks

hidden_keys() {
    local inside=/proc/$API/root$STATE
    echo key >"$STATE/ca/ca.key" && [[ -e $inside/state.db && ! -e $inside/ca/ca.key ]] &&
        [[ ! -e $inside/api/api-ca.key ]] && rm -r "$STATE/ca" && mkdir "$STATE/ca" &&
        echo key >"$STATE/ca/ca.key" && until_true 30 test ! -e "$inside/ca/ca.key" &&
        rm "$STATE/ca/ca.key"
}
it "the server sees no key of a CA, not even one that is made or restored later" hidden_keys
confined_monitor() {
    has_filter() { grep -qx $'Seccomp:\t2' "/proc/$(pgrep -nP "$API")/status"; }
    background idle exec nsenter --net="/run/netns/$HOST" nc -d 127.0.0.1 9443
    until_true 30 has_filter && { kill "$LAST" || :; }
}
it "the root process of a connection is confined" confined_monitor

# ---- dfwctl --server -----------------------------------------------------------------------------

far() { desk "$HOST" "$ID" "$@"; }
applies() {
    printf 'default in drop\ndefault out allow\nweb: allow in service http\n' >web.dfw &&
        far policy apply web.dfw >out 2>&1 && opens "$WIRE" "${VM_IP[1]}" 80 &&
        far policy history | grep -q ' ann' || because "$(cat out)"
}
it "a user without root applies a policy from his own file, under his name" applies
same_as_here() {
    local words
    echo 'a: allow from nobody' >wrong.dfw
    while read -ra words; do
        cmp -s <(ctl "${words[@]}" 2>&1; echo $?) <(far "${words[@]}" 2>&1; echo $?) ||
            because "${words[*]}: $(far "${words[@]}" 2>&1)" || return 1
    done <<END
vport list
-j vport show nosuch
policy show
policy apply wrong.dfw
rule add drop from nobody
flow list --port 1
trace --from vm1 --to 192.0.2.1 https
END
}
it "output, errors and exit status are those on the host" same_as_here
far_watch() { far -j watch --drops --port 23 --count 1; }
watches() {
    knocked() { knocks_at "$WIRE" "${VM_IP[1]}" 23 && grep -q '"dport":23' watch; }
    background watch far_watch
    until_true 30 knocked && wait "$LAST" || because "$(cat watch)"
}
it "watch gets events as they come" watches
editors_flow_log() {
    local -x DFW_TOKEN
    cut_short() { far flow history --most 1 >out 2>&1 && grep -q '^incomplete' out; }
    DFW_TOKEN=$(ctl token add ed --role editor --tier own 2>/dev/null) &&
        echo 'tier own applied-to vport vm1 { r: allow in service http }' |
        ctl policy apply - >out 2>&1 || because "$(cat out)" || return 1
    says_no incomplete far flow history --port 1 ||
        because "$FAIL_REASON; the operator reads: $(ctl flow history --port 1)" || return 1
    until_true 30 cut_short || because "$(cat out)"
}
it "an editor learns that the flow log is incomplete, although not why" editors_flow_log
editors_dry_run() {
    local -x DFW_TOKEN
    DFW_TOKEN=$(ctl token add eda --role editor --tier own 2>/dev/null) &&
        echo 'tier own applied-to vport vm1 { r: allow out }' |
        ctl policy apply --reclaim own - >out 2>&1 &&
        far rule add --dry-run --tier own allow in service ssh >out 2>&1 &&
        grep -q 'service tcp 22' out && far rule add --tier own allow in service ssh >out 2>&1 &&
        grep -q ': applied' out && ctl vport set vm1 --tag a=b >out &&
        refuses 2 "keeps the others" far vport set vm1 --tag own-a=1 &&
        far vport set vm1 --tag +own-a=1 >out 2>&1 && ctl vport set vm1 --tag -a,-own-a >out &&
        ctl policy apply --reclaim own web.dfw >out || because "$(cat out)"
}
it "an editor tries a rule and adds it, and learns how to add a tag" editors_dry_run
far_top() {
    DFW_SERVER=$API_URL DFW_CA=$TMP/ca-$ID.pem \
        mux_runs 100 "nsenter --net=/run/netns/$HOST $DFWCTL top" &&
        shows '^ *vm1 ' && mux send-keys 3 && shows default/web && mux kill-server
}
[[ ! ${DFW_API_SLOW:-} ]] || it "top shows the vports and the rules" far_top
refusals() {
    (umask 077 && echo "$DFW_TOKEN" >token) && chown 65534 token &&
        DFW_TOKEN=wrong far --token-file token vport list >/dev/null && chmod 0640 token &&
        refuses 2 "chmod 600" far --token-file token vport list &&
        DFW_TOKEN=wrong refuses 1 "DFW_TOKEN" far vport list &&
        refuses 2 "run it there" far backup file && refuses 2 "run it there" far cluster invite b &&
        refuses 2 "https://" far --server http://127.0.0.1:9443 status &&
        refuses 3 "ca-file" in_host "$DFWCTL" --server "$API_URL" status
}
it "it refuses an open token file, a local command, plain HTTP and an unknown CA" refusals

# ---- HTTP ----------------------------------------------------------------------------------------

requests() { in_host /usr/bin/python3 "$HERE/api/api.py" "$DFWCTL" "$ID" "$API" || FAILED=1; }
requests
it "no process of the server has failed" says_no "failed\|signal" cat "api-$ID"
only_hashed() {
    grep -rqF "$(printf %s "${DFW_TOKEN##*_}" | sha256sum | cut -c -64)" "$STATE" &&
        not grep -rqsF "${DFW_TOKEN##*_}" "$STATE" "/run/dfw/$ID" "api-$ID"
}
it "the host's files and the log have a token's hash, and not its secret" only_hashed

found() {
    local sent='{"macs":["52:54:00:00:00:07"],"name":"guest"}'
    vport() { # vport [option of curl]..
        in_host curl -sf --cacert "ca-$ID.pem" --oauth2-bearer "$DFW_TOKEN" "$@" \
            "$API_URL/api/v1/vports/guest"
    }
    has_device() { ctl -j vport show guest | jq -e '.dev == "tapguest"' >/dev/null; }
    vport -X PUT -d "$sent" >/dev/null && in_host ip tuntap add tapguest mode tap &&
        in_host ip link set tapguest address fe:54:00:00:00:07 master br0 up &&
        until_true 30 has_device && [[ $(vport) == "$sent" ]] || because "$(vport)"
}
it "a device that dfwd has found is no part of the vport's object" found
lints() {
    REDOCLY_TELEMETRY=off REDOCLY_SUPPRESS_UPDATE_NOTICE=true "$DFW_REDOCLY" lint \
        --extends recommended-strict --format summary openapi.json >out 2>&1 || because "$(cat out)"
}
[[ ! ${DFW_REDOCLY:-} ]] || it "Redocly's linter accepts the description, without a warning" lints
client_compiles() {
    ln -s "$DFW_NODE_MODULES" node_modules && cp "$HERE/api/openapi/client.ts" . &&
        node_modules/.bin/openapi-typescript openapi.json -o dfw.d.ts >out 2>&1 &&
        node_modules/.bin/tsc --strict --noEmit --skipLibCheck --target es2022 \
            --moduleResolution bundler client.ts >out 2>&1 || because "$(cat out)"
}
[[ ! ${DFW_NODE_MODULES:-} ]] || it "a generated TypeScript client compiles" client_compiles

own_certificate() {
    kill "$API" && until_true 30 not kill -0 "$API" &&
        ctl api certificate other.pem --name 127.0.0.1 >/dev/null &&
        openssl pkey -in other.pem -out other.key && openssl x509 -in other.pem -out other.crt &&
        refuses 1 "belong together" ctl api start --foreground --cert other.crt \
            --key "$STATE/api/server.pem" &&
        api_up "$HOST" "$ID" --cert other.crt --key other.key &&
        far vport list >/dev/null && refuses 3 localhost far --server https://localhost:9443 status
}
it "it starts with a given certificate, whose names the client checks" own_certificate
# With a systemd that does nothing, and a folder of options that is the test's own. The server
# that runs already gives the answer.
under_systemd() {
    # shellcheck disable=SC2016
    in_host unshare -m sh -c 'mount -t tmpfs none /run && mount -t tmpfs none /etc/default &&
        mkdir -p /run/systemd/system /run/bin /run/user && ln -s /bin/true /run/bin/systemctl &&
        cp other.pem "$1" && PATH=/run/bin:$PATH "$2" -i "$3" api start --cert "$1"' \
        sh "$1" "$DFWCTL" "$ID"
}
hidden() { under_systemd /run/a.pem >out && refuses 2 "cannot read" under_systemd /run/user/a.pem; }
it "a certificate in a folder that the unit hides is refused" hidden
no_proxy() {
    in_host curl -s --cacert "ca-$ID.pem" --cert proxy.pem -H 'X-User: sue' "$API_URL/api/v1/me" |
        jq -e '.status == 401' >/dev/null
}
it "without --proxy-header, no header names a user" no_proxy
stops() {
    [[ $(ctl api stop) == *"are stopped" ]] &&
        until_true 30 not in_host curl -sko /dev/null "$API_URL/"
}
it "api stop ends a server in the foreground" stops

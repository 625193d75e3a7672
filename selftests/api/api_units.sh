#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests the units dfw-api@ and dfw-follow@ with the packages, on a machine that systemd boots, and
# types the commands of docs/how-to/api.md there.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=/dev/null
SUITE=${DFW_SUITE:-$(. /etc/os-release && [[ $ID == debian ]] && echo "${VERSION_CODENAME-}")}
[[ $SUITE ]] || skip_all "this is not a release of Debian, which the packages could be for"
DEB=${DFW_PACKAGES:-$BUILD/deb}
PACKAGES=("$DEB"/dfw_*.deb "$DEB"/dfw-sync_*.deb "$DEB"/dfw-api_*.deb)
[[ -f ${PACKAGES[0]} ]] || skip_all "needs make deb"
export DFW_BUILD=$BUILD
reason=$("$HERE/support/nspawn/machine.sh" need "$SUITE") || skip_all "$reason"
# shellcheck source=selftests/support/nspawn/tests.sh
. "$HERE/support/nspawn/tests.sh"
API=dfw-api@default
FOLLOWER=dfw-follow@libvirt
GUIDE=$ROOT/docs/how-to/api.md

installed() {
    machine_new "$SUITE" && cp "${PACKAGES[@]}" "$M/root/root/" &&
        echo hv1 >"$M/root/etc/hostname" && echo "127.0.0.1 hv1 hv2" >>"$M/root/etc/hosts" &&
        saying "$MACHINE" run "$M" sh -c "export DEBIAN_FRONTEND=noninteractive
            apt-get update -qq && useradd -m ann &&
            apt-get install -y -qq --no-install-recommends /root/*.deb curl nftables"
}
must "a machine of $SUITE with the packages" installed
must "it boots: no unit fails" boots
begin() {
    saying on hostname hv1 && saying on dfwctl vport add web1 --dev tap1 --ip 10.0.0.11 \
        --mac 52:54:00:12:00:0b && [[ -z $(on ss -Hltn 'sport = 9443') ]]
}
must "it has a vport, and nothing listens yet" begin

# ---- The guide -----------------------------------------------------------------------------------

typed "$GUIDE" "Start the server"
must "the server runs" units_start "$API"
it "its exposure is below 4" confined_there "$API"
# as_ann: runs the commands of the standard input at her desk
as_ann() { on runuser -l ann -c 'bash -e' >"$TMP/out" 2>&1; }
ann() { as_ann <<<"export DFW_SERVER=https://hv1:9443 DFW_CA=ca.pem TOKEN=\$(cat .dfw-token)
    export DFW_TOKEN=\$TOKEN; $1"; }
# answers COMMAND PATTERN
answers() { ann "$1" && grep -qE -e "$2" "$TMP/out" || because "$1: $(tail -n 4 "$TMP/out")"; }
guide() {
    on sh -ec 'cd ~ann; umask 077; cp /var/lib/dfw/default/api/ca.pem .
        dfwctl token add ann --role operator >.dfw-token
        printf "web: allow in service http\ndefault out allow\n" >shop.dfw
        chown ann .dfw-token *' &&
        answers "unset DFW_SERVER DFW_CA DFW_TOKEN
            $(sed -n '/^    \$ .*\\$/N; s/^    \$ //p' "$GUIDE" "$ROOT/docs/reference/api.md")" \
            '"result":\{"name":"web1"' && enforced_there
}
must "a user without root types the guide's commands, and the policy is enforced" guide
CURL='curl -sSf --cacert ca.pem --oauth2-bearer $TOKEN https://hv1:9443'
console() {
    answers "curl -sSf --cacert ca.pem https://hv1:9443/" login.js &&
        answers "$CURL/" main.js && answers "$CURL/main.js" operations
}
it "the console's files are served" console
session() {
    local curl="curl -sSf --cacert ca.pem -b jar -c jar -H X-Requested-With:dfw https://hv1:9443"
    answers "$curl/api/v1/login -d '{\"token\":\"'\$TOKEN'\"}' >/dev/null; $curl/api/v1/me" '"ann"'
}
it "a login gives a session" session
reads() {
    local words
    for words in status doctor "status --drift" stats rules drops "flow list" "flow history" \
        "vport show web1" "vport on tap1" "uplink list" "group list" "policy lint" "token list" \
        "policy suggest" "policy diff active shop.dfw" "trace --from 10.0.0.1 --to web1 http" \
        "flow kill --port 9" "watch --seconds 1" audit; do
        # shellcheck disable=SC2086
        on sh -c "cd ~ann; dfwctl $words" >/dev/null 2>&1
        local wanted=$?
        ann "dfwctl $words"
        (($? == wanted && wanted != 2)) &&
            not grep -qiE 'not permitted|denied:|read-only' "$TMP/out" ||
            because "$words: $(tail -n 3 "$TMP/out")" || return 1
    done
}
it "the sandbox lets each read do its work" reads
refusal() {
    local token
    token=$(on dfwctl token add vera --role viewer) &&
        not ann "DFW_TOKEN=$token dfwctl vport del web1" &&
        answers "dfwctl audit --failed" " vera .*vport-del"
}
it "a refused write reaches the audit log" refusal
worker() {
    local status
    status=$(on bash -c 'exec 3<>/dev/tcp/127.0.0.1/9443
        for _ in {1..300}; do pid=$(pgrep -nu dfwapi) && break; sleep 0.1; done
        cat /proc/$pid/status')
    [[ $status == *$'Seccomp:\t2'* && $status == *$'CapPrm:\t0000000000000000'* ]]
}
it "a worker is the user dfwapi, without capabilities and behind a filter of system calls" worker

# ---- The follower --------------------------------------------------------------------------------

# domain NAME NUMBER
domain() {
    on sh -c "mkdir -p /etc/libvirt/qemu && cat >/etc/libvirt/new &&
        mv /etc/libvirt/new /etc/libvirt/qemu/$1.xml" <<<"<domain type='kvm'><name>$1</name>
        <uuid>00000000-0000-4000-8000-0000000000$2</uuid><devices><interface type='bridge'>
        <mac address='52:54:00:12:01:$2'/><source bridge='br0'/></interface></devices></domain>"
}
has_vport() { on dfwctl vport list | grep -q "^$1 "; }
# follows NAME NUMBER
follows() {
    units_start "$FOLLOWER" && domain "$@" && until_true 60 has_vport "$1" ||
        because "$(on journalctl -q -n 4 -u "$FOLLOWER" | tr '\n' ' ')"
}
is_undone() { not has_vport one && not on systemctl -q is-enabled "$FOLLOWER"; }
unconfirmed() {
    domain one 01 && saying on dfw-follow libvirt --setup --confirm 1m && has_vport one &&
        "$MACHINE" off "$M" && boots && saying on hostname hv1 && until_true 180 is_undone ||
        because "$(on journalctl -q -n 4 -u dfw-follow-confirm | tr '\n' ' ')"
}
it "an unconfirmed setup is undone after a reboot" unconfirmed
set_up() { domain one 01 && saying on dfw-follow libvirt --setup && follows two 02; }
it "--setup starts the follower, which gives a new domain its vport" set_up
is_reported() { on dfwctl -j status | jq -e '.followers[0] | .running and .vports == 2'; }
is_not_root() { on pgrep -xu dfwfollow dfw-follow >/dev/null && until_true 60 is_reported; }
it "it is the user dfwfollow, and status has its report" is_not_root

# ---- Restarts ------------------------------------------------------------------------------------

pid_of() { on systemctl show -P MainPID "$1"; }
replaced() { [[ $(pid_of "$1") != "$2" && $(on systemctl is-active "$1") == active ]]; }
serves() { until_true 60 ann "dfwctl vport list" || because "$(cat "$TMP/out")"; }
# both_after NAME NUMBER command..: both units have a new process after the command, and work
both_after() {
    local api follower
    api=$(pid_of "$API") follower=$(pid_of "$FOLLOWER")
    "${@:3}" && until_true 60 replaced "$API" "$api" &&
        until_true 60 replaced "$FOLLOWER" "$follower" && serves && session && follows "$1" "$2"
}
it "systemd starts both again after kill -9" \
    both_after three 03 on systemctl kill -s KILL "$API" "$FOLLOWER"
new_daemon() {
    saying on dfwctl shutdown --detach && saying on systemctl start dfwd && ready && session &&
        answers "dfwctl vport list" enforcing && follows four 04
}
it "both go on after dfwd has removed its pins and its run directory's files" new_daemon
upgraded() { talk_there && upgrades "${PACKAGES[@]}"; }
it "an upgrade of the packages restarts both" both_after five 05 upgraded
rebooted() { "$MACHINE" off "$M" && boots && saying on hostname hv1 && serves && follows six 06; }
it "both start at the next boot, and the token holds" rebooted
cluster() {
    saying on dfwctl cluster init --name hv1 --address 127.0.0.1 && serves &&
        until_true 60 answers "dfwctl cluster status" writer &&
        answers "dfwctl rule add drop in service tcp 9" . && follows seven 07
}
it "both reach dfwsyncd in a cluster" cluster

# ---- Other certificates --------------------------------------------------------------------------

issued() { saying on dfwctl api certificate "/etc/dfw/$1.pem" --name "$1"; }
linked() {
    issued hv1 && issued hv2 && on ln -s hv2.pem /etc/dfw/live.pem &&
        saying on dfwctl api start --cert /etc/dfw/live.pem --key /etc/dfw/live.pem &&
        answers "dfwctl --server https://hv2:9443 vport list" web1 && not ann "dfwctl vport list" &&
        on ln -sf hv1.pem /etc/dfw/live.pem && saying on systemctl restart "$API" && serves
}
it "an own certificate behind a link is renewed by a restart" linked
wrong_key() {
    not on dfwctl api start --cert /etc/dfw/hv1.pem --key /etc/dfw/hv2.pem 2>/dev/null && serves
}
it "a start with a wrong key fails, and the server goes on as before" wrong_key
stops() {
    saying on sh -c "$(grep -o -m 1 'dfwctl api stop' "$GUIDE")" && not ann "dfwctl vport list"
}
it "the guide's command stops the server" stops
leaves() {
    saying on dfwctl api start && saying on apt-get purge -y -qq dfw-api dfw-sync dfw &&
        [[ -z $(on ss -Hltn 'sport = 9443'; on find /etc -name 'dfw-api*' -o -name 'dfw-follow*') ]]
}
it "a purge leaves no server, and nothing that starts one" leaves

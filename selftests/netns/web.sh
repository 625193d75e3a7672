#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The page shows in a browser the passed and blocked traffic between the vports of two hosts.
# DFW_PICTURES=FOLDER: keeps pictures of it there.
# shellcheck source=selftests/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"

must "two hosts become one cluster" cluster_up a b
vport() { # vport HOST N NAME APP
    vm_space "$2"
    vm_cable "$1" "$2"
    ctl_on "$1" vport add "$3" --dev "tap$2" --mac "${VM_MAC[$2]}" --ip "${VM_IP[$2]}" \
            --ip "${VM_IP6[$2]}" --ip "${VM_LL[$2]}" --tag "app=$4" >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")"
}
traffic() {
    vport a 1 web1 web && vport b 2 web2 web && vport b 3 db1 db && vport a 4 dev1 dev || return 1
    apply_on a --wait 60 <<'EOP' || return 1
group web { tag app=web }
group db  { tag app=db }
tier app {
    web-in: allow in to web service http
    web-db: allow from web to db service tcp 5432
    no-ssh: reject in to db service ssh
}
default in drop
default out allow
EOP
    listen "${VM[3]}" 5432 && listen "${VM[1]}" 80 && talk db "${VM[1]}" "${VM_IP[3]}" 5432 &&
        talk web "$WIRE" "${VM_IP[1]}" 80 || return 1
    closed "${VM[4]}" "${VM_IP[3]}" 5432 && refused "$WIRE" "${VM_IP[3]}" 22
}
must "four VMs, connections between them, and some that are not allowed" traffic

AT=127.0.0.1:9480
get() {
    ip netns exec "${HOST_SPACE[a]}" curl -sS --retry 0 --max-time 60 "$@" >"$TMP/answer" 2>&1
}
begins() {
    background web exec nsenter --net="/run/netns/${HOST_SPACE[a]}" "$DFWCTL" -i "${ID}a" web
    READER=$LAST
    until_true 30 get -f "http://$AT/" || because "$(cat "$TMP/web" "$TMP/answer")"
}
must "dfwctl web serves the page" begins
announces() {
    until_true 30 grep -q "the page is at http://$AT/" "$TMP/web" && cp "$DFWCTL" "$TMP/dfwctl" &&
        ! "$TMP/dfwctl" web 2>"$TMP/alone" && grep -q "package dfw-export" "$TMP/alone" &&
        ! grep -q http "$TMP/alone" || because "$(cat "$TMP/web" "$TMP/alone")"
}
it "it prints its address, but not without dfw-export" announces
powerless() {
    local status
    status=$(cat "/proc/$(pgrep -P "$READER" -o)/status")
    grep -q '^CapEff:[[:space:]]*0*$' <<<"$status" &&
        not grep -q '^Uid:[[:space:]]*0' <<<"$status" ||
        because "$status"
}
it "...by a process without a capability" powerless

code() {
    get -o /dev/null -w '%{http_code}' "${@:2}" && [[ $(cat "$TMP/answer") == "$1" ]] ||
        because "${*:2}: $(cat "$TMP/answer"), not $1"
}
closed_to_others() {
    code 403 -H 'Host: stranger.example' "http://$AT/api/vports" &&
        code 405 -X POST -d x "http://$AT/api/vports" &&
        code 404 "http://$AT/api/rules/--help" && code 404 "http://$AT/api/shutdown" &&
        code 404 "http://$AT/api/vports/x" || return 1
    refuses 1 "has no login" nsenter --net="/run/netns/${HOST_SPACE[a]}" "$DFWCTL" -i "${ID}a" web \
        0.0.0.0:9481
}
it "the server answers only the page's queries, and only to this machine" closed_to_others

at() { browse open "http://$AT/#$1" && sees_all "${@:2}"; }
picture() {
    sees_all '>host a<' '>host b<' '>web1<' '>db1<' 'data-edge="a/web\|b/db\|pass"' \
        'data-edge="outside\|a/web\|pass"' 'data-edge="a/dev\|b/db\|drop"' \
        'data-edge="outside\|b/db\|drop"'
}
edge() {
    at 'edge=a/web|b/db|pass' 'a/web → b/db: 1 flow<' 'allow from web to db service tcp 5432' \
        '<td>db1 tcp 5432</td><td>app/web-db</td>'
}
blocked() {
    at 'edge=outside|b/db|drop' 'outside → b/db: [0-9]+ blocked' \
        '<td>db1 tcp 22</td><td>app/no-ssh</td>'
}
traced() {
    at 'trace=dev1,db1,tcp 5432' 'out of dev1 on a: <b class="pass">pass' \
        'into db1 on b: <b class="drop">drop'
}
pictures() {
    at 'edge=a/web|b/db|pass' 'allow from web' && browse picture "$DFW_PICTURES/web.png" &&
        browse dark && at 'edge=a/dev|b/db|drop' 'no-ssh|default in' &&
        browse picture "$DFW_PICTURES/web-dark.png"
}
moves() {
    ctl_on a migrate prepare web1 --to b >"$TMP/out" 2>&1 && ip -n "${VM[1]}" link del eth0 &&
        ctl_on a migrate start web1 >>"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    vm_cable b 1 && in_vm 1 /usr/bin/python3 "$HERE/netns/peer.py" announce eth0 || return 1
    sees_all 'web1: a → b</li>' 'data-edge="a/web\|b/web\|move"' \
        '<button class="vport  moved"[^>]*>web1<'
}
if command -v chromium >/dev/null; then
    must "a browser opens the page" browser_up "${HOST_SPACE[a]}" "http://$AT/"
    it "it shows hosts, groups and vports, their connections, and blocked traffic" picture
    it "a line leads to its flows and their rule" edge
    it "...or to blocked packets and their rule" blocked
    it "the form traces a packet over both hosts" traced
    [[ -z ${DFW_PICTURES:-} ]] || it "pictures are kept" pictures
    it "a VM moves to the other host while the page is open" moves
else
    skip "a browser shows the firewall" "needs chromium"
fi

# Clients that send rubbish or half a question and stay; then the page's processes hang and die.
hostile() {
    local speaker process
    background crowd ip netns exec "${HOST_SPACE[a]}" /usr/bin/python3 -c "
import os, socket, time
held = []
for i in range(60):
    s = socket.create_connection(('127.0.0.1', 9480))
    s.send(os.urandom(4000) if i % 2 else b'GET /api/vports HTT')
    held.append(s)
print('ready', flush=True)
time.sleep(600)"
    until_true 30 grep -q ready "$TMP/crowd" && until_true 30 get -f "http://$AT/api/vports" ||
        because "$(cat "$TMP/crowd" "$TMP/answer")" || return 1
    speaker=$(pgrep -P "$READER" -o)
    for process in "$READER" "$speaker"; do kill -STOP "$process"; done
    works || return 1
    disown "$READER"
    kill -KILL "$READER"
    kill -CONT "$speaker"
    until_true 30 not kill -0 "$speaker" || because "the other process lives on" || return 1
    works
}
works() {
    talks web && ctl_on a vport set dev1 --tag app=dev >/dev/null &&
        [[ $(ctl_on a -j status | jq .ready) == true ]] ||
        because "something waits for the page"
}
it "hostile clients do not block others, and a hung or killed server changes nothing" hostile

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A daemon that hangs is an error in the status of every host, and a running one reports to
# systemd's watchdog.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root

# Stands in for systemd's end of the socket: prints the sender's pid and the text of each message.
background manager python3 -uc '
import os, socket, struct, sys
manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
os.umask(0)
manager.bind(sys.argv[1])
while True:
    text, control, _, _ = manager.recvmsg(256, 256)
    print(struct.unpack("iII", control[0][2])[0], text.decode())' "$TMP/notify"
chmod 711 "$TMP"
until_true 30 test -S "$TMP/notify"
export NOTIFY_SOCKET=$TMP/notify WATCHDOG_USEC=60000000

is_green() { until_true 60 ctl_on a status && until_true 60 ctl_on b status; }
begin() { cluster_up a b && is_green; }
must "a cluster without errors" begin

has_reported() { (($(grep -c "^$1 WATCHDOG=1" "$TMP/manager") > 2)); }
report() {
    until_true 30 has_reported "${DFWD_PIDS[b]}" && until_true 30 has_reported "${SYNCD_PIDS[b]}"
}
it "dfwd and dfwsyncd keep reporting to the watchdog" report

# while_stopped PID COMMAND
while_stopped() {
    kill -STOP "$1" && "${@:2}"
    local status=$?
    kill -CONT "$1"
    ((status == 0)) && is_green
}
# names HOST COMMAND PROBLEMS: the command fails, and has one of the problems for host b
names() {
    not ctl_on "$1" "$2" >"$TMP/named" 2>&1 && grep -Eq "($3): host b" "$TMP/named" ||
        because "$(cat "$TMP/named")"
}
in_cluster_status() { ctl_on a cluster status | grep -q "dfwd does not answer"; }
dfwd_is_named() {
    names a status dfwd-silent && names b doctor dfwd-silent && not ctl_on b status 2>/dev/null &&
        until_true 30 in_cluster_status
}
it "the first status after dfwd has stopped names it" while_stopped "${DFWD_PIDS[b]}" dfwd_is_named
dfwsyncd_is_named() { names a status 'host-silent|host-down' && names b status dfwsyncd-silent; }
it "likewise for dfwsyncd" while_stopped "${SYNCD_PIDS[b]}" dfwsyncd_is_named

warns_of_api() { ctl_on a doctor | grep "api-certificate-expires: host b" >/dev/null; }
api() {
    local pid
    openssl req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=b -keyout "$TMP/key" \
        -out "$TMP/cert" 2>/dev/null && not warns_of_api || return 1
    background api on b "$BUILD/dfw-api" -i "${HOST_INSTANCE[b]}" --cert "$TMP/cert" \
        --key "$TMP/key"
    pid=${PIDS[-1]}
    until_true 30 warns_of_api && until_true 30 has_reported "$pid" && pid_end "$pid" TERM &&
        not warns_of_api
}
it "dfw-api reports to the watchdog, and the end of its certificate is named while it runs" api

lost_address() {
    ip -n "${HOST_SPACE[b]}" addr flush dev m0 && until_true 30 names b status not-joined &&
        grep -q "advice.*cluster address" "$TMP/named" && not grep -q "start dfwsyncd" "$TMP/named"
}
it "a host that has lost its address is advised to change it" lost_address

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The flow log on the real kernel: exact counts, and a disk that hangs.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up

# connects PORT NUMBER: so many short connections from vm1 to vm2. A port that came twice within
# seconds would replace its first flow, which would count as a loss.
SOURCE=10000
connects() {
    in_vm 1 /usr/bin/python3 -c "import socket
for port in range($SOURCE, $SOURCE + $2):
    socket.create_connection(('${VM_IP[2]}', $1), 20, ('', port)).close()" || return 1
    SOURCE=$((SOURCE + $2))
}
counts() {
    ctl -j flow history --port "$1" >"$TMP/out" &&
        jq -e "[.rows[].flows] == [$2] and .complete" "$TMP/out" >/dev/null ||
        because "$(cat "$TMP/out")"
}
begin() {
    vm_up 1 && vm_up 2 && vm_up 3 && dfwd_start && echo 'default allow' | apply &&
        vport_add 1 && vport_add 2 || return 1
    background server in_vm 2 /usr/bin/python3 -c "import select, socket
servers = [socket.create_server(('', port), backlog=4096) for port in (7000, 7001)]
print('ready', flush=True)
while True: select.select(servers, [], [])[0][0].accept()[0].close()"
    until_true 30 grep -q ready "$TMP/server"
}
must "two VMs under an open policy" begin
many() { connects 7000 5000 && counts 7000 5000; }
it "5,000 short connections between two VMs count as 5,000" many

# Each open() of a file waits while another process holds a lease on it, for up to 45 s.
hangs() {
    background lease /usr/bin/python3 -c "import fcntl, signal, time
signal.signal(signal.SIGIO, lambda *_: print('asked', flush=True))
file = open('$STATE/flows.db', 'r+b')
fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
print('held', flush=True)
time.sleep(600)"
    HOLDER=$LAST
    until_true 30 grep -q held "$TMP/lease" && connects 7001 3 &&
        background question ctl flow history && until_true 30 grep -q asked "$TMP/lease"
}
must "the disk hangs under a question" hangs
goes_on() {
    printf 'no: drop in service tcp 7000\ndefault allow\n' | apply && vport_add 3 &&
        closed "${VM[1]}" "${VM_IP[2]}" 7000 && connects 7001 4 &&
        grep -q '^[0-9]*: -> LEASE' /proc/locks || because "$(cat /proc/locks)"
}
it "meanwhile dfwd applies a policy and adds a vport" goes_on
refused() {
    until_true 60 grep -q "the disk is too slow" "$TMP/question" ||
        because "$(cat "$TMP/question")"
}
it "the question is refused, with the reason" refused
recovers() { kill "$HOLDER" && counts 7001 7; }
it "afterwards the flow log has the flows of that time" recovers

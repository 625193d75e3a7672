#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests `top` in tmux: its views, sorting, filters, and a change of the window's size.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v tmux >/dev/null || skip_all "needs tmux"
host_up
vm_up 1
vm_up 2

up() {
    dfwd_start && vport_add 1 && vport_add 2 && apply <<EOP
default in drop
default out allow
tier app {
    ping: allow in service icmp-echo
}
EOP
}
must "two VMs behind a policy" up

keys() { mux send-keys "$@"; }
not_shown() { screen && not grep -Eq "$1" "$TMP/screen"; }

# Pings until this script ends.
background ping in_vm 1 ping -i 0.1 "${VM_IP[2]}"
background knock in_wire bash -c "while :; do nc -z -w 1 ${VM_IP[1]} 81; done"

begin() {
    mux_runs 100 "nsenter --net=/run/netns/$HOST $DFWCTL -i $ID top --interval 0.2
        echo ended; sleep 60" || return 1
    shows '^VPORT .* FLOWS +PKT/S +BIT/S +DROP/S' && shows '^vm2 +[1-9][0-9]* +[1-9][0-9]* '
}
must "top shows vports by their rates" begin
flows() { keys 2 && shows '^vm2 +icmp +vm1 +vm2 +icmp-replied +app/ping +[1-9]'; }
it "key 2 shows flows" flows
rules() { keys 3 && shows '^app/ping +allow +in +vm2 +[1-9]'; }
it "key 3 shows rules" rules
drops() { keys 4 && shows '^vm1 +in +default +no rule allows it'; }
it "key 4 shows drops" drops

sorted() {
    keys 1 && shows '^vm1 ' && keys '<' '<' && until_true 30 first_is vm1 && keys r &&
        until_true 30 first_is vm2 || because "$(cat "$TMP/screen")"
}
first_is() { screen && [[ $(sed -n 3p "$TMP/screen") == "$1 "* ]]; }
it "keys sort by name, and reverse the order" sorted
filtered() {
    keys / && keys vm2 Enter && until_true 30 not_shown '^vm1 ' && shows '^vm2 ' ||
        because "$(cat "$TMP/screen")" || return 1
    keys Escape && shows '^vm1 '
}
it "a filter hides lines until Escape" filtered
resized() {
    mux resize-window -x 60 -y 10 && until_true 30 ten_lines || because "$(cat "$TMP/screen")"
}
ten_lines() {
    screen && [[ $(wc -l <"$TMP/screen") == 10 ]] && grep -q "^vm2 " "$TMP/screen" &&
        tail -n 1 "$TMP/screen" | grep -q "view"
}
it "the display follows a smaller window" resized
ended() { keys q && shows '^ended'; }
it "q ends it, and the terminal is as it was" ended
mux kill-server

piped() {
    not ctl top 2>"$TMP/said" && grep -q "needs a terminal" "$TMP/said" ||
        because "$(cat "$TMP/said")"
}
it "without a terminal it names the alternatives" piped

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A real fail2ban reads sshd's log lines, and bans and unbans addresses by dfw's action.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v fail2ban-server >/dev/null || skip_all "needs fail2ban"
FAIL2BAN=$TMP/fail2ban
GUESSER=10.77.0.201
GUESSER6=fd77::201

client() { fail2ban-client -s "$FAIL2BAN/socket" "$@"; }
ready() { client status sshd >/dev/null 2>&1; }
begin() {
    host_up && vm_up 1 && dfwd_start && vport_add 1 && apply_open 22 || return 1
    ip -n "$WIRE" addr add "$GUESSER/24" dev w0 &&
        ip -n "$WIRE" addr add "$GUESSER6/64" dev w0 nodad && listen "${VM[1]}" 22 || return 1
    cp -r /etc/fail2ban "$FAIL2BAN" && cp "$ROOT/contrib/fail2ban/dfw.conf" "$FAIL2BAN/action.d/" &&
        : >"$TMP/auth.log" || return 1
    printf '[Init]\ndfwctl = nsenter --net=/run/netns/%s %s -i %s\n' "$HOST" "$DFWCTL" "$ID" \
        >"$FAIL2BAN/action.d/dfw.local"
    printf '%s\n' "[DEFAULT]" "banaction = dfw" "bantime = 1h" "maxretry = 3" "[sshd]" \
        "enabled = true" "backend = polling" "logpath = $TMP/auth.log" >"$FAIL2BAN/jail.local"
    printf '%s\n' "[Definition]" "dbfile = None" "allowipv6 = yes" >"$FAIL2BAN/fail2ban.local"
    background server exec fail2ban-server -f -c "$FAIL2BAN" -s "$FAIL2BAN/socket" \
        -p "$FAIL2BAN/pid" --logtarget=stdout
    until_true 60 ready || because "$(tail -n 5 "$TMP/server")"
}
must "a VM that is reached by SSH, and fail2ban" begin

# guesses PID ADDRESS: fail2ban treats each sshd PID as a separate client
guesses() {
    local i time
    time=$(LC_ALL=C date '+%b %d %T')
    for i in 1 2 3; do
        echo "$time vm1 sshd[$1$i]: Failed password for root from $2 port 4100$i ssh2"
    done >>"$TMP/auth.log"
}
from() { ip netns exec "$WIRE" nc -z -w 10 -s "$1" "$2" 22; }
not_from() { closed "$WIRE" "$2" 22 -s "$1"; }
banned() { ctl group show dfw-blocked | grep -q "$1"; }
shuts_out() {
    from "$GUESSER" "${VM_IP[1]}" && from "$GUESSER6" "${VM_IP6[1]}" ||
        because "not reached before" || return 1
    guesses 71 "$GUESSER" && guesses 72 "$GUESSER6" && until_true 60 banned "$GUESSER" &&
        until_true 60 banned "$GUESSER6" || because "$(tail -n 5 "$TMP/server")" || return 1
    not_from "$GUESSER" "${VM_IP[1]}" && not_from "$GUESSER6" "${VM_IP6[1]}"
}
it "three wrong passwords block an address, by IPv4 and IPv6" shuts_out
others() { from "$WIRE_IP" "${VM_IP[1]}"; }
it "...and no other" others
lets_in() {
    client unban "$GUESSER" >/dev/null && until_true 30 from "$GUESSER" "${VM_IP[1]}" &&
        not_from "$GUESSER6" "${VM_IP6[1]}" || because "$(tail -n 5 "$TMP/server")"
}
it "an address that fail2ban lets in again is let in" lets_in
stays_blocked() {
    ctl block "$GUESSER6" >/dev/null && client unban "$GUESSER6" >/dev/null &&
        not_from "$GUESSER6" "${VM_IP6[1]}" && ctl unblock "$GUESSER6" >/dev/null &&
        until_true 30 from "$GUESSER6" "${VM_IP6[1]}"
}
it "the end of a ban leaves an operator's block of that address" stays_blocked

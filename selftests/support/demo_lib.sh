# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2034,SC2317
#
# Plays the demo's user. Source lib.sh first.

# Each test has a loopback address of its own.
export DFW_CONSOLE=127.$((1 + $$ / 65536)).$(($$ / 256 % 256)).$(($$ % 256)):9443
# Runs a command with Docker's default capabilities.
CONTAINER_CAPABILITIES=-all$(printf ',+%s' audit_write chown dac_override fowner fsetid kill mknod \
    net_bind_service net_raw setfcap setgid setpcap setuid sys_chroot)
AS_IN_CONTAINER=(setpriv --inh-caps -all --bounding-set "$CONTAINER_CAPABILITIES")
mkfifo "$TMP/keys" && exec {KEYS}<>"$TMP/keys" || exit 1

demo_says() {
    grep -qa "$1" "$TMP/demo" ||
        because "no \"$1\", but:$(echo && tail -n 30 "$TMP/demo" | sed 's/^/# /')"
}
demo_pauses_or_ends() { grep -qa "Press Enter" "$TMP/demo" || ! is_child "$DEMO"; }

# demo_pauses COMMAND..: the command runs the demo on a terminal, and passes its input on to that.
demo_pauses() {
    "$@" <&"$KEYS" >"$TMP/demo" 2>&1 &
    DEMO=$!
    PIDS+=("$DEMO")
    until_true 3600 demo_pauses_or_ends
    demo_says "Press Enter"
}

demo_link_works() {
    local link get=(saying curl -fsSk -m 120 --noproxy '*')
    link=$(grep -ao 'https://.*/#token=[[:graph:]]*' "$TMP/demo") || because "no link" || return 1
    "${get[@]}" "$link" && grep -q '<script' "$TMP/out" &&
        "${get[@]}" -H "Authorization: Bearer ${link#*=}" "${link%#*}api/v1/vports" &&
        grep -q bastion1 "$TMP/out" || because "$link: $(head -c 300 "$TMP/out")"
}

demo_ends_by_key() {
    printf '\r' >&"$KEYS"
    until_true 600 not is_child "$DEMO" || because "it goes on" || return 1
    demo_says "Open or print /.*/report.html" && demo_says "All checks passed" || return 1
    wait "$DEMO" || because "exit status $?"
}

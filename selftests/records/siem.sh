#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# contrib/rsyslog brings drops and changes to a second rsyslog, which demands TLS and a certificate.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
PROGRAMS=$("$HERE/support/qemu/debian.sh" programs bookworm rsyslog rsyslog-gnutls) ||
    { skip "rsyslog forwards over TLS" "$PROGRAMS" && exit; }
host_up
vm_up 1
cd "$TMP" || exit 1

# rsyslog NAME: runs with NAME.conf
rsyslog() {
    background "$1" exec nsenter --net="/run/netns/$HOST" "$PROGRAMS/rsyslogd" -n -i NONE \
        -f "$TMP/$1.conf" -M "$(echo "${PROGRAMS%/*}"/usr/lib/*/rsyslog)"
}
# certify FILE NAME
certify() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$2" \
        -addext "subjectAltName=DNS:$2" -keyout "$1.key" -out "$1.pem" 2>/dev/null
}
# siem FILE: the SIEM starts with that certificate
siem() {
    cat >siem.conf <<END
global(maxMessageSize="64k" defaultNetstreamDriverCAFile="$TMP/host.pem"
       defaultNetstreamDriverCertFile="$TMP/$1.pem" defaultNetstreamDriverKeyFile="$TMP/$1.key")
module(load="imtcp" streamDriver.name="gtls" streamDriver.mode="1"
       streamDriver.authMode="x509/name" permittedPeer="hv1.example")
input(type="imtcp" port="6514")
action(type="omfile" file="$TMP/received")
END
    rsyslog siem && until_true 30 tcp_listens "$HOST" 6514 || because "$(cat siem)"
}
begin() {
    certify siem-ca siem.example && certify host hv1.example && certify false siem.example &&
        touch received || return 1
    {
        echo "global(workDirectory=\"$TMP\")"
        echo 'module(load="imuxsock" SysSock.Name="'"$TMP"'/log")'
        sed "s,/etc/rsyslog.d,$TMP,; s/target=.siem.example./target=\"127.0.0.1\"/" \
            "$ROOT/contrib/rsyslog/00-dfw.conf"
        echo 'input(type="imudp" address="127.0.0.1" port="5515")'
    } >host.conf
    rsyslog host && until_true 30 test -S log || because "$(cat host)" || return 1
    background export exec nsenter --net="/run/netns/$HOST" "$BUILD/dfw-export" -i "$ID" syslog \
        127.0.0.1:5514
    dfwd_start && vport_add 1 --adopt 0 && apply <<<"no-telnet: drop in service tcp 23" &&
        siem false
}
must "a host with the recipe, and an impostor in the SIEM's place" begin

# logger stands in for the journal, which hands a daemon's lines to rsyslog.
refuses_impostor() {
    sed 's/^dfwd: //' "$LOG" | logger --socket log --size 65536 --tag dfwd --id=1 &&
        until_true 30 grep -q "not permitted to talk\|certificate invalid" host &&
        [[ ! -s received ]] && kill "$LAST" && { wait "$LAST" || :; } ||
        because "$(cat host received)"
}
it "the impostor gets nothing" refuses_impostor
has_change() {
    siem siem-ca && until_true 60 grep -q 'dfwd.*audit: .*policy-apply.*no-telnet.*}$' received &&
        not grep -v 'audit: \|VERDICT=\|rsyslogd' received || because "$(cat host received)"
}
it "the SIEM gets the changes that have waited for it, and no other line of dfwd" has_change
# As with imjournal, a message of RFC 5424 begins without a blank.
without_blank() {
    in_host logger --rfc5424 --udp --server 127.0.0.1 --port 5515 --tag dfwd 'audit: unpadded' &&
        until_true 30 grep -q 'audit: unpadded' received || because "$(cat host received)"
}
it "also a change whose message begins without a blank" without_blank
has_drop() { closed "$WIRE" "${VM_IP[1]}" 23 && grep -q "VERDICT=drop.*DPT=23 " received; }
it "and the drops" until_true 30 has_drop

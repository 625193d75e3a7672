#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Host a downloads address feeds from a real HTTP server, and host b enforces them for its VM.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
mkdir "$TMP/www" && cd "$TMP/www" || exit 1
URL=http://127.0.0.1:8000
export no_proxy=127.0.0.1,localhost

does() { ctl_on a "$@" >"$TMP/out" 2>&1 || because "$*: $(cat "$TMP/out")"; }
shows() { [[ $(ctl_on "$1" "${@:3}" 2>&1) =~ $2 ]] || because "$(ctl_on "$1" "${@:3}" 2>&1)"; }
passes() { pings "$WIRE" "${VM_IP[1]}"; }
stopped() { no_ping "$WIRE" "${VM_IP[1]}"; }
begin() {
    INVITE=--operator cluster_up a b && vm_on b 1 && apply_on a --wait <<END || return 1
group cloud { }
default in allow
default out allow
tier edge { listed: drop in from cloud }
END
    background server on a /usr/bin/python3 "$HERE/lists/feeds.py" "$TMP/www"
    until_true 30 on a nc -z 127.0.0.1 8000 && passes
}
must "a cluster, a VM and a web server" begin

blocks() {
    printf '{"cidr":"%s","sblid":"SBL1"}\n' "$WIRE_IP/32" 192.0.2.{1..19}/32 >good
    echo '{"type":"metadata","records":20}' >>good
    echo "redirect /good" >drop
    does feed add drop "$URL/drop?key=secret" --block && stopped && (($(<uid) > 0)) &&
        shows b "$WIRE_IP +feed drop" group show dfw-blocked &&
        shows b "drop on a: group dfw-blocked, entries 20, age [0-9]" status &&
        refuses 2 "feed drop blocks" ctl_on a unblock "$WIRE_IP"
}
must "a feed is downloaded without privilege, and blocks on all hosts" blocks

keeps() { printf '%s\n' "${@:2}" >drop && refuses 1 "$1" ctl_on a feed update; }
bad_downloads() {
    keeps "status 404" "redirect /none" && keeps "download failed" "redirect file://$PWD/good" &&
        keeps "download failed" "redirect /drop" && keeps "download failed" cut &&
        keeps "larger than 64 MiB" endless && keeps empty "# nothing" &&
        keeps "download:2: '<html>'" 192.0.2.1 "<html>" &&
        keeps "20 to 1 entries" 192.0.2.1 && keeps "20 to 99 entries" 192.0.2.{1..99} &&
        keeps "IPv4 addresses" 192.0.2.{1..19} 128.0.0.0/1 &&
        keeps "IPv6" 192.0.2.{1..19} 2000::/3 && keeps "vport vm1" 192.0.2.{1..19} "${VM_IP[1]}" &&
        refuses 1 "vport vm1" ctl_on a feed update --any-size && stopped
}
it "a bad download keeps the last list" bad_downloads
reported() {
    shows b "stale +the block would cut off" status && until_true 30 shows b feed-stale -j doctor &&
        [[ $(ctl_on a -j status; ctl_on a -j audit) != *key=secret* ]]
}
it "the other host tells why, and nobody tells the URL" reported
when_due() {
    local file=/var/lib/dfw/${HOST_INSTANCE[a]}/feeds/drop.json
    echo 192.0.2.1 >drop && rm uid && does feed update --due && [[ ! -e uid ]] &&
        sed -i 's/"tried": [0-9]*/"tried": 1/' "$file" && shows a overdue status &&
        does feed update --due --any-size && passes && [[ $(ctl_on b status) != *stale* ]]
}
it "a feed waits until it is due, and --any-size applies a sharp change" when_due

apart() {
    echo "$1" >same
    does block --replace "$1" && does feed add one "$URL/same" --block && does feed del one &&
        stopped && does feed add one "$URL/same" --block &&
        does feed add two "$URL/same" --block &&
        does block --replace 192.0.2.99 && does feed del one && stopped &&
        dfwd_end_on b TERM && dfwd_on b && stopped && does feed del two && passes
}
it "feeds and manual blocks of one address do not erase each other" apart "$WIRE_IP"
it "nor do those of one prefix" apart "${WIRE_IP%.*}.128/25"
still_blocked() {
    does block "$WIRE_IP" && does feed add one "$URL/same" --block &&
        refuses 1 "still covered by .*/25 of feed one" ctl_on a unblock "$WIRE_IP" && stopped &&
        ctl_on a block "$WIRE_IP" >/dev/null && ! ctl_on a -j unblock "$WIRE_IP" &>/dev/null &&
        does feed del one && passes
}
it "unblock fails while a feed has the address" still_blocked

# Runs dfwctl in a mount namespace in which the test's certificate is the system's only CA.
trusting() {
    # shellcheck disable=SC2016
    on a unshare -m sh -c 'mount --bind "$0" /etc/ssl/certs && exec "$@"' "$TMP/cas" \
        "$BUILD/dfwctl" -i "${HOST_INSTANCE[a]}" "$@"
}
over_tls() {
    local url=https://localhost:8443 certificate=$TMP/cas/ca-certificates.crt
    mkdir "$TMP/cas" && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
        -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout "$TMP/key" \
        -out "$certificate" 2>/dev/null && chmod -R a+rX "$TMP/cas" || return 1
    background tls on a /usr/bin/python3 "$HERE/lists/feeds.py" "$PWD" "$certificate" "$TMP/key"
    until_true 30 on a nc -z 127.0.0.1 8443 && echo "redirect $url/good" >moved &&
        refuses 1 certificate ctl_on a feed add tls "$url/moved" --block && passes &&
        trusting feed add tls "$url/moved" --block >/dev/null && stopped &&
        echo "redirect https://127.0.0.1:8443/good" >moved &&
        refuses 1 "subject name" trusting feed update tls &&
        echo "redirect $URL/good" >moved && refuses 1 '"http"' trusting feed update tls &&
        stopped && does feed del tls
}
it "https needs a trusted certificate of that name, also after a redirect" over_tls
without_length() {
    printf '%s\n' "# dies" 192.0.2.{1..9} "$WIRE_IP" >unsized
    trusting feed add tls https://localhost:8443/unsized --block >/dev/null && stopped &&
        { printf '%s\n' "# dies" 192.0.2.{2..10} && printf 192.0.2.11; } >unsized &&
        refuses 1 "may be cut off.* 2 entries" trusting feed update tls && stopped &&
        shows a "192.0.2.10 +feed tls" group show dfw-blocked &&
        ! shows a "192.0.2.11 +feed tls" group show dfw-blocked >/dev/null &&
        sed -i s/dies/closes/ unsized && trusting feed update tls >/dev/null && passes &&
        does feed del tls
}
it "an answer without a length removes entries only if TLS has closed properly" without_length

of_group() {
    echo '[{"net":"10.0.0.0/8","region":"eu"}, {"net":"192.0.2.0/24","region":"us"}]' >cloud
    does feed add cloud "$URL/cloud" --group cloud --field net --where region=us && passes &&
        shows a "cloud .* cloud +1 " feed list &&
        refuses 1 "covers vport vm1" ctl_on a feed add cloud "$URL/cloud" --group cloud &&
        does feed update cloud &&
        does feed add cloud "$URL/cloud" --group cloud --except "${VM_IP[1]}" && stopped &&
        apply_on a --wait --force=lost-denial <<<"default in allow" &&
        refuses 1 group ctl_on a feed update cloud &&
        does feed del cloud && refuses 2 "no feed" ctl_on a feed del cloud
}
it "a group follows a filtered feed, which may outlive it" of_group
of_ranges() {
    printf '%s\n' start_ip,end_ip,country 192.0.2.0,192.0.2.9,AA \
        "${WIRE_IP%.*}.200,$WIRE_IP,ZZ" >ranges
    does feed add ranges "$URL/ranges" --block --where country=AA && passes &&
        does feed del ranges &&
        does feed add ranges "$URL/ranges" --block --where country=ZZ --field start_ip &&
        stopped && does feed del ranges && passes
}
it "a filtered feed of ranges also blocks a range's last address" of_ranges
alone() {
    syncd_end_on a TERM && refuses 1 "has not reached" ctl_on a feed del drop && syncd_on a &&
        cluster_whole && does feed del drop && [[ $(ctl_on b group show dfw-blocked) != *feed* ]]
}
it "a feed stays until its removal is in the cluster log" alone
forgotten() {
    background other on b /usr/bin/python3 "$HERE/lists/feeds.py" "$TMP/www"
    until_true 30 on b nc -z 127.0.0.1 8000 &&
        ctl_on b feed add orphan "$URL/good" --block >/dev/null &&
        does feed add ours "$URL/good" --block && ctl_on b cluster leave &>"$TMP/out" &&
        does cluster forget b && grep -q "the feed orphan of host b" "$TMP/out" &&
        not grep -q "feed ours" "$TMP/out" || because "$(cat "$TMP/out")"
}
it "cluster forget names the feeds of that host alone" forgotten

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# `helper ftp`: real clients get files from real servers, on the usual port and on others, with data
# connections that either end opens, in both families. The client is a VM, then the server is.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
/usr/bin/python3 -c 'import pyftpdlib' 2>/dev/null || skip_all "no python3-pyftpdlib"
command -v curl lftp >/dev/null || skip_all "no curl or lftp"

# server SPACE ADDRESS: an FTP server for everybody
server() {
    background "ftp-$2" exec ip netns exec "$1" /usr/bin/python3 -m pyftpdlib -i "$2" -p 21 \
        -d "$TMP/files"
    until_true 30 nc_in "$1" "$2" || because "no server at $2: $(cat "$TMP/ftp-$2")"
}
nc_in() { ip netns exec "$1" nc -z "$2" 21; }

begin() {
    mkdir "$TMP/files" && head -c 300000 /dev/urandom >"$TMP/files/data" || return 1
    host_up && vm_up 1 && vm_up 2 && dfwd_start && vport_add 1 --tag app=client &&
        vport_add 2 --tag app=server || return 1
    apply <<<"group clients { tag app=client }
group servers { tag app=server }
service lab { tcp 2121 helper ftp }
tier files {
    get:   allow out from clients service ftp, lab
    serve: allow in to servers service ftp
}" || return 1
    server "$WIRE" "$WIRE_IP" && server "$WIRE" "$WIRE_IP6" && server "${VM[2]}" "${VM_IP[2]}" &&
        server "${VM[2]}" "${VM_IP6[2]}"
}
must "FTP servers, at a vport and elsewhere" begin

# got SPACE ADDRESS [option of curl..]: the file comes, whole
got() {
    local space=$1 address=$2
    shift 2
    [[ $address == *:*:* && $address != [* ]] && address="[$address]"
    rm -f "$TMP/got"
    ip netns exec "$space" curl -sS -m 30 -o "$TMP/got" "$@" "ftp://$address/data" 2>"$TMP/said" &&
        cmp "$TMP/files/data" "$TMP/got" || because "$(cat "$TMP/said"; ctl drops 2>&1 | head -5)"
}
mirrored() {
    rm -f "$TMP/got"
    ip netns exec "$1" env HOME="$TMP" lftp \
        -c "set net:timeout 20; set net:max-retries 1; set ftp:passive-mode $3
            open $2; get data -o $TMP/got" \
        2>"$TMP/said" &&
        cmp "$TMP/files/data" "$TMP/got" || because "$(cat "$TMP/said")"
}

for side in client server; do
    if [[ $side == client ]]; then
        from=${VM[1]} to=$WIRE_IP to6=$WIRE_IP6
    else
        from=$WIRE to=${VM_IP[2]} to6=${VM_IP6[2]}
    fi
    it "the VM is the $side: curl gets a file by EPSV" got "$from" "$to"
    it "...by PASV" got "$from" "$to" --disable-epsv
    it "...by EPRT" got "$from" "$to" -P -
    it "...by PORT" got "$from" "$to" -P - --disable-eprt
    it "...by EPSV over IPv6" got "$from" "$to6"
    it "...by EPRT over IPv6" got "$from" "$to6" -P -
    it "lftp gets it, passive" mirrored "$from" "$to" on
    it "...and active" mirrored "$from" "$to" off
done

through_upgrade() {
    head -c 30000000 /dev/zero >"$TMP/files/large"
    background large in_vm 1 /usr/bin/python3 -c "
import ftplib, os, time
ftp = ftplib.FTP('$WIRE_IP', 'anonymous', timeout=20); ftp.voidcmd('TYPE I')
data = ftp.transfercmd('RETR large'); print('begun', flush=True)
while not os.path.exists('$TMP/upgraded'): time.sleep(.1)
print(len(data.makefile('rb').read()))"
    until_true 30 grep -q begun "$TMP/large" && dfwd_takes_over && touch "$TMP/upgraded" &&
        until_true 60 grep -qx 30000000 "$TMP/large" || because "$(tail -n 1 "$TMP/large")"
}
it "a transfer goes on after an upgrade into new maps" through_upgrade

# Another server, on another port: it brings active data from port 20.
vsftpd_serves() {
    chmod o+x "$TMP" && chmod o+rX "$TMP/files" && mkdir "$TMP/empty" || return 1
    printf '%s\n' listen=NO listen_ipv6=YES listen_port=2121 anonymous_enable=YES \
        "anon_root=$TMP/files" background=NO connect_from_port_20=YES seccomp_sandbox=NO \
        "secure_chroot_dir=$TMP/empty" >"$TMP/vsftpd.conf"
    background vsftpd exec ip netns exec "$WIRE" vsftpd "$TMP/vsftpd.conf"
    until_true 30 ip netns exec "$WIRE" nc -z "$WIRE_IP" 2121 || because "$(cat "$TMP/vsftpd")"
}
if command -v vsftpd >/dev/null; then
    must "vsftpd on port 2121" vsftpd_serves
    for to in "$WIRE_IP:2121" "[$WIRE_IP6]:2121"; do
        it "$to gives it by EPSV" got "${VM[1]}" "$to"
        it "...and by EPRT" got "${VM[1]}" "$to" -P -
    done
    it "...by PASV" got "${VM[1]}" "$WIRE_IP:2121" --disable-epsv
    it "...and lftp gets it by PORT" mirrored "${VM[1]}" "$WIRE_IP:2121" off
else
    skip "vsftpd on port 2121 gives it, passive and active" "no vsftpd"
fi

closed_without() {
    local seconds
    apply <<<"get: allow out service tcp 21, 2121" || return 1
    # A slow server may need more time to name the port.
    for seconds in 2 30; do
        not got "${VM[1]}" "$1" -m "$seconds" -v || because "the data came" || return 1
        grep -q '^< 22[79] ' "$TMP/said" && return 0
    done
    because "no port for data is named: $(cat "$TMP/said")"
}
it "a rule without a helper opens nothing for data" closed_without "$WIRE_IP"

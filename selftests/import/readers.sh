#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The programs read each kind of file under valgrind. Unlike the sanitizers of the unit tests, it
# finds a decision that depends on memory that nothing has set.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
command -v valgrind >/dev/null || skip_all "needs valgrind"
CORPUS=$HERE/fuzz/corpus
REPORTS=$TMP/reports
# dfwsyncd gives up root.
chmod 755 "$TMP" && mkdir -m 777 "$REPORTS" && mkdir "$TMP/watched" || exit 1

cc -shared -fPIC -o "$TMP/calls.so" "$HERE/support/readers.c" || exit 1
for program in dfwctl dfwd dfwsyncd; do
    cat >"$TMP/watched/$program" <<END
#!/bin/sh
LD_PRELOAD=$TMP/calls.so exec valgrind -q --vgdb=no --read-inline-info=no \\
    --exit-on-first-error=yes --error-exitcode=99 --log-file=$REPORTS/%p "$BUILD/$program" "\$@"
END
    chmod +x "$TMP/watched/$program"
done
# watched command...: the command succeeds with dfwctl under valgrind, which reports nothing
watched() {
    DFWCTL=$TMP/watched/dfwctl watched_daemon "$@"
}
watched_daemon() {
    local status=0
    "$@" >"$TMP/said" 2>&1 || status=$?
    no_report && { ((status == 0)) || because "${FAIL_REASON:-$*: $(tail -n 3 "$TMP/said")}"; }
}
no_report() {
    local report
    compgen -G "$REPORTS/*" >/dev/null || because "valgrind has not run" || return 1
    report=$(grep -h -A 6 -E '^==[0-9]+== [A-Z]' "$REPORTS"/*)
    truncate -s 0 "$REPORTS"/*
    [[ -z $report ]] || because "$(head -n 12 <<<"$report")"
}
offline() { "$DFWCTL" "$@"; }

# ---- other firewalls -----------------------------------------------------------------------------

# The fuzzer's seeds begin with a letter for the format.
imports() {
    tail -c +2 "$CORPUS/import/$2" >"$TMP/rules" &&
        watched offline import "$1" "$TMP/rules" --accept wider "${@:3}"
}
it "iptables-save" imports iptables iptables --vport '*'
it "...with host bits in prefixes, netmasks and ranges" imports iptables untidy --vport '*'
it "nft's JSON" imports nft nft --vport '*'
it "OpenStack's security groups" imports openstack openstack
proxmox() {
    local pve=$TMP/pve
    mkdir -p "$pve"/{firewall,qemu-server} &&
        tail -c +2 "$CORPUS/import/proxmox" | sed '/^---$/,$d' >"$pve/firewall/cluster.fw" &&
        sed '1,/^---$/d' "$CORPUS/import/proxmox" >"$pve/firewall/100.fw" &&
        printf '%s\n' "name: web" "net0: virtio=02:00:00:00:00:01,bridge=vmbr0,firewall=1" \
            >"$pve/qemu-server/100.conf" && watched offline import proxmox "$pve"
}
it "the firewall of Proxmox VE" proxmox
if [[ -d /etc/ufw ]]; then
    ufw_rules() {
        cp -r /etc/ufw "$TMP/ufw" && echo ENABLED=yes >"$TMP/ufw/ufw.conf" &&
            mkdir -p "$TMP/default" && cp /etc/default/ufw "$TMP/default" &&
            watched offline import ufw "$TMP/ufw" --vport '*'
    }
    it "ufw's folder" ufw_rules
else
    skip "ufw's folder" "needs ufw"
fi

# ---- policies ------------------------------------------------------------------------------------

it "a policy as text" watched offline policy check "$CORPUS/policy/everything.dfw"
it "a policy as JSON" watched offline policy check "$CORPUS/policy/everything.json"
it "a policy with errors" watched refuses 2 . offline policy check "$CORPUS/policy/errors.dfw"

# ---- a host --------------------------------------------------------------------------------------

cat >"$TMP/dfwd.conf" <<END
# a comment
[daemon]
sweep-interval = 1
[vports "guest*"]
tag = app=web
[uplinks "none0"]
mode = auto
END
# A host refuses a policy until it is in its new cluster.
begin() {
    cluster_hosts a b && dfwd_on a && syncd_on a && dfwd_on b && syncd_on b && cluster_init a &&
        vm_on a 1 --tag app=web --vlan 5 && until_true 60 policy
}
policy() {
    apply_on a --wait 60 <<END
group guests { }
default in drop
default out allow
tier t { web: allow in from guests service tcp 80 }
END
}
must "two hosts, a vport and a policy" begin
invitation() { watched cluster_join a b && cluster_whole; }
it "the CA's files, and an invitation" invitation
lists() {
    printf '%s\n' "# guests" 192.0.2.1 "198.51.100.0/24 # a net" "" 2001:db8::/32 >"$TMP/list" &&
        watched ctl_on a group add guests --file "$TMP/list" &&
        echo "vm2 --dev none2 --mac ${VM_MAC[2]} --ip ${VM_IP[2]} --tag a=b" >"$TMP/vports" &&
        watched ctl_on b vport apply "$TMP/vports"
}
it "a list of addresses, and a list of vports" lists
captures() {
    closed "$WIRE" "${VM_IP[1]}" 81 && until_true 30 recorded &&
        tcpdump -r "$TMP/drops.pcapng" -w - >"$TMP/drops.pcap" 2>/dev/null &&
        watched ctl_on a trace --to vm1 --pcap "$TMP/drops.pcapng" &&
        watched ctl_on a trace --to vm1 --pcap "$TMP/drops.pcap"
}
recorded() {
    ctl_on a drops --port 81 --output "$TMP/drops.pcapng" &&
        tcpdump -nr "$TMP/drops.pcapng" | grep -q .
}
it "captures in both formats" captures
state() {
    DFWD=$TMP/watched/dfwd dfwd_on a -c "$TMP/dfwd.conf" &&
        ctl_on a group show guests --local | grep -q 192.0.2.1 && dfwd_end_on a TERM
}
ends() {
    ctl_on a uplink add up0 >/dev/null && ctl_on a bridge guard br0 --trust up0 >/dev/null &&
        syncd_end_on a TERM && dfwd_end_on a TERM
}
must "an uplink and a guarded bridge; the daemons end" ends
it "dfwd's configuration and its state" watched_daemon state
certificates() {
    dfwd_on a && DFWSYNCD=$TMP/watched/dfwsyncd syncd_on a && cluster_whole && syncd_end_on a TERM
}
it "dfwsyncd's keys, certificates and state" watched_daemon certificates

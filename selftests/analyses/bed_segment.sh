#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Types the tutorial "From running VMs to an enforced policy" on libvirt or Proxmox VE, for guests
# whose addresses neither dfw nor the platform is told. analyses/segment.sh has described guests.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/platforms/lib.sh
. "$HERE/support/platforms/lib.sh"
command -v keepalived >/dev/null || skip_all "needs keepalived"
HOSTS=(a)
PAGE=tutorial/segment.md
WEB=7000 SQL=7001 BACKUP=7002
VIRTUAL=10.77.0.200

# step NUMBER [SED ADDRESS]: types the commands of that step
step() {
    local lines line
    mapfile -t lines < <(sed -n "/^## $1\\./,/^## /s/^    # //p" "$ROOT/docs/$PAGE" |
        sed -n "${2-}p")
    ((${#lines[@]})) || because "step $1 has no commands" || return 1
    for line in "${lines[@]}"; do
        printf '%s\t%s\n' "$PAGE" "$line" | tee -a "$TMP/typed" >>"${DFW_TYPED:-/dev/null}"
        saying on a bash -c "$line" || return 1
    done
}

# ---- the site ------------------------------------------------------------------------------------

starts() { vm_create "$1" "" "${@:2}" && boots "$1"; }
# serves_leases FIRST LAST: dhcp1 hands out these addresses from now on
serves_leases() {
    saying vm_shell dhcp1 "killall -9 udhcpd; printf '%s\n' 'start 10.77.0.$1' 'end 10.77.0.$2' \
        'interface eth0' 'option subnet 255.255.255.0' 'lease_file /dev/null' >/tmp/udhcpd.conf &&
        udhcpd -a 10 /tmp/udhcpd.conf"
}
# runs_keepalived NAME PRIORITY
runs_keepalived() {
    has_lease "$1" 0 && saying vm_shell "$1" "printf '%s\n' 'vrrp_instance db {' 'interface eth0' \
        'virtual_router_id 51' 'priority $2' 'virtual_ipaddress {' $VIRTUAL/32 '}' '}' \
        >/tmp/keepalived.conf && keepalived --vrrp -f /tmp/keepalived.conf"
}
# ipv6_of NAME FLAGS: with 01 its temporary address, and with 00 its stable one
ipv6_of() {
    vm_shell "$1" "cat /proc/net/if_inet6" |
        awk -v flags="$2" '/^fd77/ && $5 == flags { print $1 }' |
        sed 's/..../&:/g; s/:$//' | grep .
}
site() {
    dhcp_server "$WIRE" 1 --dhcp-range=fd77::,ra-only --ra-param=guests,10
    starts dhcp1 0 && until_true 30 vm_shell dhcp1 "killall udhcpc" &&
        saying vm_shell dhcp1 "ip address add 10.77.0.2/24 dev eth0" && serves_leases 100 119 &&
        starts db1 0 1 && runs_keepalived db1 200 && starts db2 0 1 && runs_keepalived db2 100 &&
        starts web1 0 1 && starts lab1 0 && has_lease lab1 0 && has_lease web1 0 &&
        until_true 60 ipv6_of web1 01 && until_true 60 ipv6_of db1 00 && DB6=$(ipv6_of db1 00) &&
        daily_work
}
asks_for_lease() { saying vm_shell lab1 "udhcpc -fnq -i eth0 -s /bin/true"; }
daily_work() {
    asks_for_lease &&
        opens "$WIRE" "$(address_of web1 0)" $WEB && opens "$WIRE" "$(address_of lab1 0)" $WEB &&
        soon_calls web1 $VIRTUAL $SQL && soon_calls web1 "$DB6" $SQL &&
        soon_calls web1 "$(address_of db1 1)" $BACKUP &&
        soon_calls db2 "$(address_of db1 1)" $SQL
}

# ---- the page ------------------------------------------------------------------------------------

# unready APPLICATION..: all others are ready, apart from the cluster that was not seen to start
unready() {
    holds a "[.applications[] | select(.state != \"ready\") |
        select([.name, .state] != [\"db-prod\", \"start unseen\"]) | .name] |
        join(\" \") == \"$*\"" vport readiness
}
adopts() {
    talk visitor "$WIRE" "$(address_of web1 0)" $WEB && step 1 && daily_work
}
looks() { step 2 1,2 && unready dhcp-prod; }
# The flow log may miss the lease from which dfw learns the server's address (corner-cases.md).
suggests() {
    step 2 '3,$' && asks_for_lease &&
        holds a 'any(.name == "dhcp1" and any(.learned_ips[]; . == "10.77.0.2"))' vport list &&
        daily_work && step 3 && step 4 && daily_work
}
is_ready() { step 5 && unready; }
enforces() {
    step 6 1,2 && daily_work && step 6 '3,$' && holds a 'all(.state == "enforcing")' vport list
}
reboots() {
    vm_stop lab1 && boots lab1 && has_lease lab1 0 && daily_work &&
        closed "$WIRE" "$(address_of lab1 0)" $SQL
}
tags_on_platform() {
    [[ $DFW_PLATFORM == proxmox ]] || return 0
    qm_set web1 tags 'app-web;env-prod' && qm_set db1 tags 'app-db;env-prod' &&
        qm_set db2 tags 'app-db;env-prod' && qm_set dhcp1 tags 'app-dhcp;env-prod' &&
        qm_set lab1 tags 'app-web;env-test'
}
follows() { tags_on_platform && step 7 "/$DFW_PLATFORM/" && daily_work && talks visitor; }
has_no_override() {
    step 7 '/vm show/' && holds a 'all(.[].settings[]; has("overrides") | not)' vm list
}
assertion_holds() {
    until_true 30 ctl_on a policy test site.dfw --strict
    says 'assert .* holds' ctl_on a policy test site.dfw --strict &&
        cannot_call lab1 $VIRTUAL $SQL && cannot_call lab1 "$DB6" $SQL
}
# Only the wire, which has no vport, may appear by its address.
names_no_address() {
    says_no '[0-9]\.[0-9]*\.[0-9]\|::' cat "$TMP/typed" &&
        says_no '10\.7[78]\.\|fd77:' sed "s/#.*//; s/$WIRE_IP//g" "$SHARED/site.dfw"
}
has_one_master() { says_no $VIRTUAL vm_shell db2 "ip address"; }

# ---- afterwards ----------------------------------------------------------------------------------

# resumes EVENT ADDRESS [COMMAND]: prints how long web1 needs, after its command, to reach the
# database. It begins four connections a second, so that TCP's retransmissions do not count.
resumes() {
    saying vm_shell web1 "${3:-true}; rm -f /tmp/reached; read began _ </proc/uptime;
        for try in \$(seq 240); do
            (echo hello | nc -w 1 $2 $SQL | grep -q hello && cat /proc/uptime >>/tmp/reached) \
                2>/dev/null & sleep 0.25; [ ! -s /tmp/reached ] || break;
        done; read ended _ </tmp/reached && echo \$began \$ended" || return 1
    awk -v what="$1" 'END { printf "# traffic flows %.1f s after %s\n", $2 - $1, what }' "$TMP/out"
}
# hands_over MASTER STANDBY
hands_over() {
    saying vm_shell "$1" "kill \$(cat /run/keepalived.pid);
        while ip address | grep -q $VIRTUAL; do sleep 0.05; done" &&
        resumes "$1 has given up the address" $VIRTUAL && says $VIRTUAL vm_shell "$2" "ip address"
}
crashes() {
    runs_keepalived db1 90 && nap 2 && vm_stop db2 &&
        saying vm_shell db1 "until ip address | grep -q $VIRTUAL; do sleep 0.05; done" &&
        resumes "db1 has taken the address of a dead master" $VIRTUAL
}
new_lease() {
    serves_leases 120 129 && resumes "a new lease" $VIRTUAL 'read client </tmp/udhcpc.eth0;
        kill -USR2 $client; sleep 1; kill -USR1 $client;
        until ip address | grep -q 10.77.0.12./; do sleep 0.05; done' &&
        opens "$WIRE" "$(address_of web1 0)" $WEB
}
new_temporary_address() {
    local old
    old=$(ipv6_of web1 01) && resumes "a new temporary address" "$DB6" '
        ip -6 address flush dev eth0 scope global;
        until grep -q "^fd77.* 01  *eth0" /proc/net/if_inet6; do sleep 0.05; done' &&
        says_no "$old" ipv6_of web1 01
}
tags_next_vm() {
    case $DFW_PLATFORM in
    proxmox) qm_set web2 tags 'app-web;env-prod' ;;
    *) step 7 /web2/ ;;
    esac
}
next_vm() {
    local address
    starts web2 0 && has_lease web2 0 && address=$(address_of web2 0) || return 1
    # That it opens with its tags is the control.
    has_answered "$address"
    closed "$WIRE" "$address" $WEB && cannot_call web2 $VIRTUAL $SQL && tags_next_vm &&
        opens "$WIRE" "$address" $WEB && soon_calls web2 $VIRTUAL $SQL
}
# Without the follower, the new NIC gets no vport.
guard_blocks() {
    saying on a systemctl stop "dfw-follow@$DFW_PLATFORM" && nic_add web2 1 &&
        until_true 60 vm_shell web2 "test -s /tmp/udhcpc.eth1" && nap 5 &&
        says_no 10.78.0 vm_shell web2 "ip address" &&
        saying on a systemctl start "dfw-follow@$DFW_PLATFORM" && has_lease web2 1 &&
        soon_calls web2 "$(address_of db1 1)" $BACKUP
}
warns_of_owners() { ctl_on a policy lint | grep -q 'registered tags\|rests on addresses'; }
ends_without_warning() {
    [[ $DFW_PLATFORM != proxmox ]] ||
        echo 'user-tag-access: user-allow=none' >>"$SHARED/pve/datacenter.cfg"
    step 8 && until_true 30 not warns_of_owners
}

platform_up -p keepalived
must "five guests work without a policy" site
must "1: they are adopted, and keep working" adopts
it "2: only the DHCP server is not ready" looks
must "3, 4: the suggestion is applied with an assertion" suggests
it "5: all are ready" is_ready
must "6: they enforce, and keep working" enforces
it "an adopted VM is filtered after a reboot" reboots
must "7: the follower takes them over; a connection from before step 1 still runs" follows
it "neither the commands nor the policy have a guest's address" names_no_address
it "the assertion is proven, and packets agree" assertion_holds
it "keepalived has one master" has_one_master
it "traffic flows after a failover" hands_over db1 db2
it "...and after the master's crash" crashes
it "...and after a new lease" new_lease
it "...and from a new temporary IPv6 address" new_temporary_address
it "the next VM is closed until it has tags" next_vm
it "the guard blocks a NIC until it has a vport" guard_blocks
it "the assertion still holds" assertion_holds
it "no setting overrides the platform's" has_no_override
it "8: the report is written, and lint trusts the tags and addresses" ends_without_warning

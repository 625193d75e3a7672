#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests devices that have altnames, are renamed, moved or replaced, or are of an unsuitable kind.
# However names and indices change, a device that a vport names is guarded by that vport's rules.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
vm_space 2

attached() { [[ $(ctl -j vport show "$1" 2>/dev/null | jq -r .attached) == true ]]; }
link() { ip -n "$HOST" link "$@"; }
guarded() { opens "$WIRE" "${VM_IP[1]}" 7000 && closed "$WIRE" "${VM_IP[1]}" 7001; }
begin() {
    dfwd_start && vport_add 1 && apply_open 7000 && listen "${VM[1]}" 7000 &&
        listen "${VM[1]}" 7001 && guarded
}
must "a vport, and a policy that opens one of two ports" begin

# ---- another name --------------------------------------------------------------------------------

OTHER=(--mac 02:00:00:00:88:77 --ip 10.88.0.77)
altname() {
    link property add dev tap1 altname tap1-alt || return 1
    unchanged refuses 2 "tap1-alt is another name of device tap1" ctl vport add other \
        --dev tap1-alt "${OTHER[@]}" &&
        unchanged refuses 2 "tap1-alt is another name of device tap1" ctl vport set vm1 \
        --dev tap1-alt &&
        refuses 2 "tap1-alt is another name of device tap1" ctl uplink add tap1-alt && guarded
}
it "an altname of a vport's device makes no other vport, no other device and no uplink" altname
later() {
    ctl vport add other --dev later0 "${OTHER[@]}" >/dev/null &&
        link property add dev tap1 altname later0 && link set up0 mtu 1400 &&
        link set up0 mtu 1500 && sleep 1.5 &&
        not attached other && guarded || because "$FAIL_REASON $(ctl vport list)"
}
it "...nor one that it gets later" later
without() {
    link property del dev tap1 altname tap1-alt && link property del dev tap1 altname later0 &&
        ctl vport del other >/dev/null
}
must "the altnames are removed again" without

# ---- renamed -------------------------------------------------------------------------------------

rename() { link set "$1" name "$2"; }
between() {
    local i
    apply_open 7000 7010 && ctl vport add other --dev tapB "${OTHER[@]}" >/dev/null &&
        leak_watch "$WIRE" "${VM[1]}" "${VM_IP[1]}" 7010 7011 || return 1
    until_true 30 grep -q first "$TMP/leak-count"
    for i in 1 2 3 4 5; do
        rename tap1 tapB && until_true 30 attached other && not attached vm1 ||
            because "$i: $(ctl vport list)" || return 1
        ((i > 1)) || closed "$WIRE" "${VM_IP[1]}" 7000 || return 1
        rename tapB tap1 && until_true 30 attached vm1 && not attached other ||
            because "$i: $(ctl vport list)" || return 1
    done
    guarded && no_leak
}
it "a device renamed from one vport's name to another's is guarded at every moment, by its name" \
    between
with_dead() {
    dfwd_end KILL && rename tap1 tapB && leak_watch "$WIRE" "${VM[1]}" "${VM_IP[1]}" 7010 7011 &&
        until_true 30 grep -q first "$TMP/leak-count" && dfwd_start && attached other &&
        not attached vm1 &&
        rename tapB tap1 && until_true 30 attached vm1 && no_leak && guarded ||
        because "$FAIL_REASON $(ctl vport list)"
}
it "...also when dfwd was dead at that time" with_dead
index_of() { ip -n "$HOST" -j link show tap1 | jq '.[0].ifindex'; }
# dfwd gives a device the other slot first, and then moves its links.
died_after_slot() {
    local ifindex slot
    ifindex=$(index_of) slot=$(ctl -j vport show other | jq .slot)
    dfwd_end KILL && rename tap1 tapB &&
        bpftool map update pinned "$PINS/port_slots" key "$ifindex" 0 0 0 value "$slot" 0 0 0 &&
        dfwd_start && attached other && not attached vm1 && not grep 'cannot attach' "$LOG" &&
        rename tapB tap1 && until_true 30 attached vm1 && guarded
}
it "...or died before it moved the links: the start attaches at its first try" died_after_slot
died_within() {
    local links
    dfwd_end KILL && rename tap1 tapB &&
        mv "$PINS/vports/vm1/link_in" "$PINS/vports/other/link_in" && dfwd_start &&
        attached other && not attached vm1 || because "$FAIL_REASON $(ctl vport list)" || return 1
    links=$(find "$PINS/vports" -name 'link_*' | wc -l)
    ((links == 2)) || because "$links links are pinned" || return 1
    rename tapB tap1 && until_true 30 attached vm1 && guarded
}
it "...or died in the middle of it: nothing is left twice" died_within

# ---- not the device that it was ------------------------------------------------------------------

# plug_as INDEX: VM 1's cable, with that index
plug_as() {
    ip -n "$HOST" link add tap1 index "$1" type veth peer name eth0 netns "${VM[1]}" address \
            "${VM_MAC[1]}" ||
        return 1
    in_host sysctl -qw net.ipv6.conf.tap1.disable_ipv6=1
    link set tap1 master br0 up
    ip -n "${VM[1]}" addr add "${VM_IP[1]}/24" dev eth0
    ip -n "${VM[1]}" link set eth0 up
}
# The listeners outlive the cable.
moved() {
    local index
    index=$(index_of)
    dfwd_end KILL && link set tap1 netns "${VM[2]}" && ip -n "${VM[1]}" link set eth0 name old0 &&
        ip -n "${VM[1]}" addr flush dev old0 && plug_as "$index" && dfwd_start && attached vm1 &&
        guarded || because "$FAIL_REASON $(ctl vport list)"
}
it "a new device that reuses the index of a moved one is not taken as already guarded" moved
unseen() {
    local before index
    before=$(wc -l <"$LOG")
    index=$(index_of)
    kill -STOP "$DFWD_PID"
    much_to_tell && link del tap1 && plug_as "$index"
    kill -CONT "$DFWD_PID"
    until_true 30 told "$before" "looking at all of them" && until_true 30 attached vm1 &&
        guarded || because "$FAIL_REASON $(tail -n 3 "$LOG")"
}
it "nor is one that reused the index while netlink messages were lost" unseen
talks_meanwhile() {
    talk one "$WIRE" "${VM_IP[1]}" 7000 || return 1
    kill -STOP "$DFWD_PID"
    link del tap1 && plug_as 900 && talks one
    kill -CONT "$DFWD_PID"
    until_true 30 closed "$WIRE" "${VM_IP[1]}" 7001 && talks one
}
it "a connection that talks while its new device is unfiltered goes on afterwards" talks_meanwhile

# ---- kinds ---------------------------------------------------------------------------------------

kinds() {
    ip -n "$HOST" tuntap add tun9 mode tun && link add one9 type veth peer name two9 &&
        link add mac9 link one9 type macvlan mode bridge || return 1
    unchanged refuses 2 "tun9 has no Ethernet frames" ctl vport add other2 --dev tun9 \
        --mac 02:00:00:00:88:78 --ip 10.88.0.78 &&
        unchanged refuses 2 "mac9 is a macvlan" ctl vport add other2 --dev mac9 \
            --mac 02:00:00:00:88:78 --ip 10.88.0.78 &&
        unchanged refuses 2 "tun9 has no Ethernet" ctl vport set other --dev tun9
}
it "a tun and a macvlan are refused: one has no frames, the other is the host's own" kinds

if link add kit9 type netkit 2>/dev/null; then
    it "netkit is refused in L3 mode" unchanged refuses 2 "kit9 is a netkit device in L3 mode" \
        ctl vport add other2 --dev kit9 --mac 02:00:00:00:88:78 --ip 10.88.0.78
else
    skip "netkit is refused in L3 mode" "the kernel lacks netkit"
fi

# ---- patterns ------------------------------------------------------------------------------------

by_pattern() {
    printf '[vports "pat*"]\n' >"$TMP/pattern.conf"
    ctl vport add pat2 --dev nothing0 --mac 02:00:00:00:88:79 --ip 10.88.0.79 >/dev/null &&
        dfwd_end TERM && dfwd_start -c "$TMP/pattern.conf" || return 1
    link add pat1.5 type veth peer name end1 && link add pat2 type veth peer name end2 &&
        until_true 30 attached pat1_5 && until_true 30 attached pat2-2 && not attached pat2 ||
        because "$(ctl vport list)"
}
it "a device that a pattern matches has a vport, even if its name is odd or taken" by_pattern
stays() {
    unchanged refuses 2 \
        'pat1_5 is made by \[vports "pat\*"\] of .*pattern.conf while there is a device pat1.5' \
        ctl vport del pat1_5
}
it "...which is not to be deleted while the device is there" stays

# ---- taps of libvirt -----------------------------------------------------------------------------

# tap NAME LAST: as libvirt makes it for the guest with the MAC 52:54:00:00:77:LAST
tap() { ip -n "$HOST" tuntap add "$1" mode tap && link set "$1" address "fe:54:00:00:77:$2" up; }
device_of() { ctl -j vport show "$1" | jq -r 'if .attached then .dev else "none" end'; }
is_at() { [[ $(device_of "$1") == "$2" ]]; }
at() {
    until_true 30 is_at "$1" "$2" ||
        because "$1 is at $(device_of "$1"), not at $2: $(ctl vport list)"
}
by_mac() {
    tap vnet0 01 && ctl vport add lib1 --mac 52:54:00:00:77:01 --ip 10.88.0.1 >/dev/null &&
        at lib1 vnet0 &&
        ctl vport add lib2 --mac 52:54:00:00:77:02 --ip 10.88.0.2 >/dev/null && tap vnet1 02 &&
        at lib2 vnet1
}
it "a vport without --dev finds the tap of its guest by the MAC, be it there or come later" by_mac
# libvirtd has been restarted, and the guests come back in another order.
swapped() {
    link del vnet0 && link del vnet1 && at lib1 none && at lib2 none && tap vnet0 02 &&
        tap vnet1 01 && at lib1 vnet1 && at lib2 vnet0
}
it "...and again when the guests come back with each other's tap names" swapped
swapped_dead() {
    dfwd_end KILL && link del vnet0 && link del vnet1 && tap vnet0 01 && tap vnet1 02 &&
        dfwd_start && at lib1 vnet0 && at lib2 vnet1
}
it "...or did so while dfwd was dead" swapped_dead
stranger() {
    ctl vport add lib3 --dev vnet3 --mac 52:54:00:00:77:03 --ip 10.88.0.3 >/dev/null &&
        tap vnet3 44 && tap vnet4 03 && at lib3 vnet4
}
it "a guest that libvirt gave the name for which a vport waits is not taken for that vport's" \
    stranger
again_same() {
    local before
    before=$(ctl -j vport show lib1)
    [[ $(ctl -j vport add lib1 --mac 52:54:00:00:77:01 --ip 10.88.0.1 | jq .changed) == false &&
            $(ctl -j vport show lib1) == "$before" ]] ||
        because "$(ctl vport list)"
}
it "adding it again changes nothing" again_same
wrong_mac() {
    unchanged refuses 2 "mac fe:54:00:00:77:44: device vnet3 of this host has it" ctl vport add \
        lib4 --mac fe:54:00:00:77:44 --ip 10.88.0.4 &&
        unchanged refuses 2 "vnet3 is the tap of a VM whose MAC ends as fe:54:00:00:77:44 does" \
        ctl vport add lib4 --dev vnet3 --mac 52:54:00:00:77:04 --ip 10.88.0.4
}
it "the tap's own MAC in place of the guest's is refused, and so is the tap of another guest" \
    wrong_mac
# dfwd keeps a copy of the devices' MACs. It is stopped here, so the kernel drops its messages.
changed_mac() {
    local add=(ctl vport add lib5 --ip 10.88.0.5 --mac)
    ip -n "$HOST" tuntap add dev spare mode tap &&
        ip -n "$HOST" link set spare address 02:00:00:00:88:01 &&
        refuses 2 "device spare of this host has it" "${add[@]}" 02:00:00:00:88:01 || return 1
    kill -STOP "$DFWD_PID" && much_to_tell && ip -n "$HOST" link set spare address 02:00:00:00:88:02
    kill -CONT "$DFWD_PID" &&
        refuses 2 "device spare of this host has it" "${add[@]}" 02:00:00:00:88:02 &&
        ip -n "$HOST" link del spare
}
it "a device's new MAC counts at once, also after lost messages" changed_mac
renamed() { link set vnet0 down && link set vnet0 name web-tap && at lib1 web-tap; }
it "a tap that is renamed stays its guest's" renamed

# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2016,SC2034,SC2119,SC2317
#
# Runs the platform $DFW_PLATFORM on the test bed, with guests that nobody has described to dfw.
# Source support/lib.sh first.
#
# Network n is 10.(77 + n).0.0/24. The networks 0 and 1 are the bridges br0 and br1 of all hosts,
# and get their leases from the wire. Network 2 is the platform's own, on host a.
#
# A platform's driver, PLATFORM.sh in this folder, sets PACKAGES and defines:
#   platform_start                    starts the platform and its networks, without dfw
#   platform_follow HOST              sets the follower up, as the manual says
#   vm_create NAME APP NETWORK..      defines a guest on host a, with the tag $APP_TAG=APP if APP is
#                                     not empty
#   vm_start NAME, vm_stop NAME       switches it on or off
#   vm_clone NAME COPY                copies a stopped guest; the copy has its own id and MACs
#   vm_retag NAME APP                 changes a running guest's tag; containers leave this out
#   vm_delete NAME, vm_restore NAME   deletes a stopped guest after a backup, and restores that with
#                                     its id and MACs; containers leave this out, too
#   nic_add NAME NETWORK              plugs a NIC into a running guest
#   nic_remove NAME NETWORK
#   vm_migrate NAME HOST              moves it live; a platform with one host leaves this out
#   vm_shell NAME COMMAND             runs a command in it without the network; the default uses
#                                     the serial line at /run/NAME.serial of its host

# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
HOSTS=(a b)
PACKAGES=()
APP_TAG=app
# For each network, the namespace of a machine without a vport.
OUTSIDE=("$WIRE" "$WIRE" "${HOST_SPACE[a]}")
# qemu/guest.sh explains these.
KERNEL_OPTIONS="console=ttyS0 quiet no_timer_check mitigations=off nokaslr tsc=unstable norandmaps"
KERNEL_OPTIONS+=" cryptomgr.notests"
export DFW_GUEST_KERNEL=6.12

host_of() { echo "${GUEST_HOST[$1]:-a}"; }
prefix_of() { echo "10.$((77 + $1)).0"; }
vm_shell() {
    /usr/bin/python3 -I "$HERE/support/platforms/serial.py" \
        "/proc/$(<"$BED/$(host_of "$1")/first")/root/run/$1.serial" "${ANSWER_SECONDS:-120}" "$2"
}
# boots NAME: a command that arrives before the guest listens is lost
boots() {
    vm_start "$1" || return 1
    ANSWER_SECONDS=3 until_true 300 vm_shell "$1" true || because "$1 does not boot"
}
# address_of NAME NETWORK
address_of() {
    vm_shell "$1" "ip -4 -o address" |
        sed -n "s|.* inet \\($(prefix_of "$2")\\.[0-9]*\\)/24 .*|\\1|p" | grep .
}
has_lease() { until_true 60 address_of "$@" || because "$1 gets no address in network $2"; }
# calls NAME ADDRESS PORT: the guest gets an echo
calls() { vm_shell "$1" "echo hello | nc -w 2 $2 $3 | grep -q hello"; }
soon_calls() { until_true 30 calls "$@" || because "$1 does not reach $2 port $3"; }
cannot_call() { says 'timed out' vm_shell "$1" "! nc -w 2 $2 $3 </dev/null"; }

# dhcp_server SPACE NETWORK [option of dnsmasq..]
dhcp_server() {
    background "dnsmasq$2" exec ip netns exec "$1" dnsmasq -d -C /dev/null -p 0 --no-ping \
        --dhcp-range="$(prefix_of "$2").100,$(prefix_of "$2").199,1h" --dhcp-authoritative \
        --dhcp-leasefile="$TMP/leases$2" "${@:3}"
}
second_bridge() {
    ip -n "$WIRE" link add "up1-$1" up master storage type veth peer name up1 \
        netns "${HOST_SPACE[$1]}" &&
        beside "$1" ip link add br1 up type bridge mcast_snooping 0 &&
        beside "$1" ip link set up1 up master br1
}
second_network() {
    ip -n "$WIRE" link add storage up address 02:00:00:00:78:fe type bridge mcast_snooping 0 &&
        ip -n "$WIRE" address add "$(prefix_of 1).254/24" dev storage && each_host second_bridge
}
# Makes /shared/vmlinuz and initrd, and unpacks the latter into /shared/rootfs.
guest_image() {
    saying "$HERE/support/qemu/guest.sh" image "$SHARED/initrd" \
        "$HERE/support/qemu/ordinary.guest" -m virtio_pci -m virtio_net "$@" &&
        cp "$BUILD/debian/kernel/$DFW_GUEST_KERNEL/vmlinuz" "$SHARED/" &&
        saying cpio -id -D "$SHARED/rootfs" -F "$SHARED/initrd"
}
# platform_up [option of `guest.sh image`..]: the hosts have dfw's packages, but no setup
platform_up() {
    local reason
    need_root
    command -v dnsmasq >/dev/null || skip_all "needs dnsmasq"
    reason=$("$HERE/support/qemu/guest.sh" need) || skip_all "$reason"
    bed_hosts "${PACKAGES[@]}"
    must "they share a second network" second_network
    must "the guests have an image" guest_image "$@"
    must "$DFW_PLATFORM starts" platform_start
    must "the packages install without a warning" each_host host_install
}

# shellcheck source=/dev/null
. "$HERE/support/platforms/${DFW_PLATFORM:=libvirt}.sh" || exit 1

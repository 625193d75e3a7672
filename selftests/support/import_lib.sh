# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2119,SC2317
#
# Two machines for `dfwctl import`: vm1 behind dfw, and one with the original firewall, which has
# the MAC and the addresses of vm1, and a wire of its own.

# shellcheck source=selftests/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
need_root
ORIGINAL=${ID}o
WIRE2=${ID}p
RULES=$TMP/rules

in_original() { ip netns exec "$ORIGINAL" "$@"; }

# Records the numbers of the packets that get through. A dropped packet would start no connection,
# so a machine accepts them, but sends no answers by itself.
watch_packets() { # SPACE HOOK PRIORITY accept|drop
    ip netns exec "$1" nft -f - <<EOF
table inet seen {
    set four { typeof ip id; size 65535; flags dynamic; }
    set six { typeof ip6 flowlabel; size 65535; flags dynamic; }
    chain last {
        type filter hook $2 priority $3;
        icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
        update @four { ip id } $4
        update @six { ip6 flowlabel } $4
    }
    chain silent {
        type filter hook output priority raw;
        tcp flags rst drop
        icmp type { destination-unreachable, parameter-problem } drop
        icmpv6 type { destination-unreachable, parameter-problem } drop
    }
}
EOF
}
forget() { ip netns exec "$1" nft 'flush set inet seen four; flush set inet seen six'; }
seen() {
    local set
    for set in four six; do
        ip netns exec "$1" nft -j list set inet seen "$set" |
            jq -r --arg f "$set" '.nftables[1].set.elem // [] | .[] |
                (if type == "object" then .elem.val else . end) |
                "\(if $f == "four" then 4 else 6 end) \(.)"'
    done | sort
}

machines() {
    host_up
    vm_up 1
    space_add "$ORIGINAL" && space_add "$WIRE2" || return 1
    ip -n "$ORIGINAL" link add eth0 address "${VM_MAC[1]}" type veth \
        peer name w0 netns "$WIRE2" address "$WIRE_MAC" || return 1
    ip -n "$WIRE2" addr add "$WIRE_IP/24" dev w0
    ip -n "$WIRE2" addr add "$WIRE_IP6/64" dev w0 nodad
    ip -n "$ORIGINAL" addr add "${VM_IP[1]}/24" dev eth0
    ip -n "$ORIGINAL" addr add "${VM_IP6[1]}/64" dev eth0 nodad
    ip -n "$WIRE2" link set w0 up && ip -n "$ORIGINAL" link set eth0 up || return 1
    for space in "$ORIGINAL" "${VM[1]}"; do
        for to in "$WIRE_IP" "$WIRE_IP6"; do
            ip -n "$space" neigh replace "$to" lladdr "$WIRE_MAC" dev eth0 nud permanent
            ip -n "$space" route add default via "$to" dev eth0 || return 1
        done
        ip netns exec "$space" sysctl -qw net.ipv4.conf.{all,eth0}.rp_filter=0
        ip netns exec "$space" sysctl -qw net.ipv{4.icmp_,6.icmp.}echo_ignore_all=1
        watch_packets "$space" input 400 accept || return 1
    done
    in_original sysctl -qw net.netfilter.nf_conntrack_{udp,icmp,icmpv6}_timeout=600 || return 1
    for space in "$WIRE" "$WIRE2"; do watch_packets "$space" prerouting -400 drop || return 1; done
    dfwd_start && vport_add 1
}
must "a machine with another firewall, and one like it behind dfw" machines

# import FORMAT [option..] FILE..: imports and applies a policy. Its profile tolerates the test's
# bursts, and late answers of a slow machine.
import() {
    ctl import "$@" --output "$TMP/imported" 2>"$TMP/diagnostics" ||
        because "$(cat "$TMP/diagnostics")" || return 1
    cat "$TMP/imported" - <<'EOF' | apply
profile default {
    syn-challenge off
    timeout tcp-syn-sent 10m
    timeout tcp-syn-received 10m
    timeout udp-new 10m
    timeout icmp-new 10m
}
EOF
}

# Flows left by earlier packets would let others pass, especially packets without ports.
forget_flows() { ctl flow kill --vport vm1 >/dev/null && in_original conntrack -F 2>/dev/null; }
# ufw's folder is fixed, so mount a private one over it.
ufw_session() {
    mount --bind "$1/ufw" /etc/ufw && mount --bind "$1/default" /etc/default || return 1
    while read -r -a words; do ufw "${words[@]}" || return 1; done <"$2"
    ufw --force enable
}
ufw_imported() {
    rm -rf "${TMP:?}/etc" && mkdir "$TMP/etc" && cp -r /etc/ufw /etc/default "$TMP/etc" || return 1
    sed -i 's/^IPT_SYSCTL=.*//' "$TMP/etc/default/ufw"
    in_original bash -c "$(declare -f ufw_session)"'; ufw_session "$@"' - "$TMP/etc" "$RULES" \
        >"$TMP/out" 2>&1 ||
        because "$(cat "$TMP/out")" || return 1
    import ufw --vport '*' "$TMP/etc/ufw"
}

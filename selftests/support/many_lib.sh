# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash
#
# Helpers for hosts with thousands of vports. Vport pN has the tap pN.

# many_taps SPACE FIRST LAST
many_taps() {
    seq "$2" "$3" | awk '{ printf "tuntap add dev p%d mode tap\nlink set p%d group %d\n",
        $1, $1, 1 + $1 / 20 }' | ip -n "$1" -batch -
}
# many_taps_end SPACE: removes the taps in small groups. The kernel waits for grace periods at each
# device with a tcx link, and holds its lock on all namespaces meanwhile. To remove thousands at
# once would stop every other user of netlink for minutes. The guard has a group, too.
many_taps_end() {
    local group
    for group in $(ip -n "$1" -N -j link | jq '[.[].group | tonumber | select(. > 0 and . < 1e9)]
        | unique[]'); do
        ip -n "$1" link del group "$group" || return 1
    done
}

# many_vports FIRST LAST: lines for `dfwctl vport apply`
many_vports() {
    seq "$1" "$2" | awk '{ printf "p%d --dev p%d --mac 02:00:00:01:%02x:%02x --ip 10.100.%d.%d\n",
        $1, $1, $1 / 256, $1 % 256, $1 / 250, $1 % 250 + 1 }'
}

# many_profile: a default profile under which an idle vport takes little memory
many_profile() { echo 'profile default { max-flows 1024; max-half-open 64 }'; }

# many_rules [RULE]: a policy of 200 rules, and that one
many_rules() {
    many_profile
    printf 'default in drop\ndefault out allow\ntier many {\n'
    seq 200 | sed 's|.*|    r&: allow in from 10.&.0.0/16 service tcp &|'
    printf '    %s\n}\n' "${1:-}"
}

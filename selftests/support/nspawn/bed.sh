# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2016,SC2119,SC2317
#
# The test bed: three machines of Debian 13 that run dfw's packages under systemd, guests on them,
# and scenarios that are judged by packets, journals and `dfwctl status`. Source lib.sh first.
# selftests/README.md explains how to write a scenario.
#
#       wire                               hosts a, b, c                       guest n
#       [hosts  10.99.0.254]---------------[eth0 mgmt 10.99.0.1, .2, .3]
#       [guests 10.77.0.254, fd77::fe]-----[up0  br0  tapN]--------------------[eth0 10.77.0.n]

MACHINE=$HERE/support/nspawn/machine.sh
BED=$TMP/bed
SHARED=$BED/shared # each host has it as /shared, where its commands run
HOSTS=(a b c)
declare -A HOST_IP=([a]=10.99.0.1 [b]=10.99.0.2 [c]=10.99.0.3)
declare -A HOST_SPACE=([a]=${ID}ha [b]=${ID}hb [c]=${ID}hc)
GUESTS=()
declare -A GUEST_NUMBER=() GUEST_DEVICE=() GUEST_HOST=()
DEBS=("${DFW_PACKAGES:-$BUILD/deb}"/dfw{,-sync,-api,-export}_*.deb)
PATIENCE=30 # seconds after which a silent connection is lost, and a status has to be right
# The monitor's bulk streams, and the idle connections of the guest that CROWDED names.
SIZES=(--crowd 400)
# The hosts run on this machine's kernel, which may lack an option that Debian's has.
ALWAYS_DECLARED=('^warning: .*CONFIG_NFT_BRIDGE_META')
PAGE=tutorial/cluster.md
# shellcheck source=selftests/support/manual_lib.sh
. "$HERE/support/manual_lib.sh"
export DFW_BUILD=$BUILD
cd "$TMP" || exit 1

# ---- hosts ---------------------------------------------------------------------------------------

# on HOST command...: runs it as root, without the test's environment
on() {
    "$MACHINE" in "$BED/$1" /usr/bin/env -i -C /shared HOME=/root PATH=/usr/sbin:/usr/bin \
        DEBIAN_FRONTEND=noninteractive "${@:2}"
}
ctl_on() { on "$1" dfwctl "${@:2}"; }
# beside HOST command...: runs a program of this machine in the host's network
beside() { $EXEC ip netns exec "${HOST_SPACE[$1]}" "${@:2}"; }
# write_on HOST FILE: writes the standard input there, in one step
write_on() { on "$1" sh -c 'mkdir -p "${0%/*}" && cat >"$0.new" && mv "$0.new" "$0"' "$2"; }
# says PATTERN command...: the command succeeds, and prints something that matches
says() {
    saying "${@:2}" || return 1
    grep -Eq -- "$1" "$TMP/out" || because "${*:2}: no \"$1\" in: $(tail -n 8 "$TMP/out")"
}
# holds HOST FILTER words of dfwctl...: the filter of jq soon holds for the answer
holds() {
    is_true() { { ctl_on "$1" -j "${@:3}" || :; } | jq -e "$2"; }
    until_true 60 is_true "$@" || because "on $1, not $2: $(ctl_on "$1" "${@:3}" 2>&1)"
}
# each_host FUNCTION [ARGUMENT..]: calls it with one host after the other as its first argument
each_host() {
    local host
    for host in "${HOSTS[@]}"; do "$1" "$host" "${@:2}" || return 1; done
}
is_up() { [[ -s $BED/$1/first ]]; }
# A platform's library replaces these two. Each takes the host.
before_boot() { BOOT_OPTIONS=(); } # further options of systemd-nspawn
dfw_filters_on() { :; }

# Each boot has a new network namespace, so no filter or table of the last one is left.
host_boot() {
    local space=${HOST_SPACE[$1]}
    space_add "$space"
    beside "$1" sysctl -qw net.ipv6.conf.default.disable_ipv6=1
    saying ip -n "$WIRE" -batch - <<END || return 1
link add eth-$1 up master hosts type veth peer name eth0 netns $space
link add up-$1 up master guests type veth peer name up0 netns $space
END
    saying ip -n "$space" -batch - <<END || return 1
link add mgmt up address 02:00:00:00:99:0$1 type bridge
link set eth0 master mgmt up
address add ${HOST_IP[$1]}/24 dev mgmt
link add br0 up type bridge mcast_snooping 0
link set up0 master br0 up
END
    before_boot "$1" || return 1
    saying "$MACHINE" boot "$BED/$1" --hostname="$1" \
        --network-namespace-path="/run/netns/$space" --bind="$SHARED:/shared" "${BOOT_OPTIONS[@]}"
}
# Shuts the host down, after the guests that still run there.
host_off() {
    local guest
    for guest in "${GUESTS[@]}"; do
        [[ ${GUEST_HOST[$guest]-} != "$1" ]] || guest_stop "$guest" || return 1
    done
    "$MACHINE" off "$BED/$1" && ip -n "$WIRE" link del "eth-$1" &&
        ip -n "$WIRE" link del "up-$1" && ip netns del "${HOST_SPACE[$1]}"
}
host_new() {
    local etc=$BED/$1/root/etc host
    saying "$MACHINE" like "$BED/$1" "$BED/tree" || return 1
    echo "$1" >"$etc/hostname"
    tr -d - </proc/sys/kernel/random/uuid >"$etc/machine-id"
    : >"$etc/resolv.conf"
    echo "127.0.0.1 localhost" >"$etc/hosts"
    for host in "${HOSTS[@]}"; do echo "${HOST_IP[$host]} $host"; done >>"$etc/hosts"
}
# host_install HOST: whatever is printed besides dpkg's progress is taken for a warning
host_install() {
    local progress='^(Selecting|\(Reading|Preparing|Unpacking|Setting up|Processing|Creat(ed|ing)) '
    saying on "$1" sh -c "dpkg -i packages/*.deb" || return 1
    not grep -Eqv "$progress" "$TMP/out" || because "dpkg: $(grep -Ev "$progress" "$TMP/out")"
}

# ---- guests --------------------------------------------------------------------------------------

# guest_new NAME NUMBER [DEVICE]: a guest with the addresses of lib.sh's VM of that number. Its NIC
# is a bridge, so that it can have a device on two hosts while it migrates.
guest_new() {
    GUESTS+=("$1")
    GUEST_NUMBER[$1]=$2
    GUEST_DEVICE[$1]=${3:-tap$2}
    vm_space "$2"
    saying guest_ip "$1" -batch - <<END || return 1
link add eth0 up address ${VM_MAC[$2]} type bridge mcast_snooping 0
address add ${VM_IP[$2]}/24 dev eth0
address add ${VM_IP6[$2]}/64 dev eth0 nodad
END
    in_vm "$2" sysctl -qw net.ipv6.conf.default.disable_ipv6=1
}
guest_ip() { ip -n "${VM[${GUEST_NUMBER[$1]}]}" "${@:2}"; }
# guest_vport NAME HOST [option of vport add..]
guest_vport() {
    local n=${GUEST_NUMBER[$1]}
    runs "$2" vport add "$1" --dev "${GUEST_DEVICE[$1]}" --mac "${VM_MAC[n]}" --ip "${VM_IP[n]}" \
        --ip "${VM_IP6[n]}" --ip "${VM_LL[n]}" "${@:3}"
}
# The steps of a hypervisor. Each takes NAME HOST, or only NAME.
guest_plug() {
    guest_ip "$1" link add "to-$2" up type veth peer name "${GUEST_DEVICE[$1]}" \
        netns "${HOST_SPACE[$2]}" && beside "$2" ip link set "${GUEST_DEVICE[$1]}" master br0 up
}
guest_unplug() { guest_ip "$1" link del "to-$2"; }
# After `ip link set`, the kernel would enable the port again at once.
guest_pause() { in_vm "${GUEST_NUMBER[$1]}" bridge link set dev "to-${GUEST_HOST[$1]}" state 0; }
guest_resume() {
    GUEST_HOST[$1]=$2
    guest_ip "$1" link set "to-$2" master eth0 &&
        in_vm "${GUEST_NUMBER[$1]}" /usr/bin/python3 "$HERE/support/peer.py" announce eth0
}
guest_start() {
    guest_plug "$@" && guest_resume "$@" && is_enforced "$@" &&
        until_true 60 pings "$WIRE" "${VM_IP[${GUEST_NUMBER[$1]}]}"
}
guest_stop() { guest_unplug "$1" "${GUEST_HOST[$1]}" && GUEST_HOST[$1]=; }
guest_migrate() {
    local from=${GUEST_HOST[$1]}
    declares "^delayed: .*\<$1\>" # a paused guest answers nobody
    runs "$from" migrate prepare "$1" --to "$2" && guest_plug "$@" && guest_pause "$1" &&
        runs "$from" migrate start "$1" && guest_resume "$@" && guest_unplug "$1" "$from" &&
        is_enforced "$@"
}
is_enforced() { holds "$2" "any(.name == \"$1\" and .state == \"enforcing\")" vport list --local; }

# ---- scenarios -----------------------------------------------------------------------------------

# scenario NAME command...: like `it`, but under the monitor's traffic, and any finding fails it
scenario() { it "$1" monitored "${@:2}"; }
# declares PATTERN..: this scenario may have findings that match these extended expressions
declares() { printf '%s\n' "$@" >>"$TMP/declared"; }

monitored() {
    local monitor guest n began=$SECONDS nodes=("wire,$WIRE,$WIRE_IP,$WIRE_IP6")
    for guest in "${GUESTS[@]}"; do
        n=${GUEST_NUMBER[$guest]}
        [[ -z ${GUEST_HOST[$guest]-} ]] || nodes+=("$guest,${VM[n]},${VM_IP[n]},${VM_IP6[n]}")
    done
    : >"$TMP/findings"
    : >"$TMP/declared"
    declares "${ALWAYS_DECLARED[@]}"
    background monitor /usr/bin/python3 "$HERE/support/nspawn/monitor.py" "${SIZES[@]}" \
        --crowded "${CROWDED-}" --only-answers "${ONLY_ANSWERS-}" "$PATIENCE" "${nodes[@]}"
    monitor=$LAST
    is_ready_or_dead() { grep -qx ready "$TMP/monitor" || ! is_child "$monitor"; }
    until_true 300 is_ready_or_dead && is_child "$monitor" && "$@" ||
        echo "failed: ${FAIL_REASON:-$*}" >>"$TMP/findings"
    kill "$monitor" && wait "$monitor" || echo "failed: the monitor" >>"$TMP/findings"
    declares_unclaimed
    until_true "$PATIENCE" status_agrees
    {
        grep -Ev '^(ready$|now )' "$TMP/monitor"
        cat "$TMP/disagreements"
        each_host dropped_segments "$began"
        each_host new_warnings | grep -vxFf "$TMP/warnings-of-debian"
    } >>"$TMP/findings"
    only_declared "$TMP/findings"
}
# Nobody claims the vport of a guest that has moved to a host where dfw does not filter. Its former
# host reports that after 30 s, which may be in a later scenario.
declares_unclaimed() {
    local guest host
    for guest in "${GUESTS[@]}"; do
        host=${GUEST_HOST[$guest]-}
        if [[ $host ]] && is_up "$host" && ! dfw_filters_on "$host"; then
            declares "^status: .: move-stalled: $guest: .* no other host has claimed it"
        fi
    done
}
only_declared() {
    not grep -Eqv -f "$TMP/declared" "$1" ||
        because "$(grep -Ev -f "$TMP/declared" "$1" | head -n 30 | sed '2,$s/^/# /')"
}

# dropped_segments HOST SINCE: prints why the TCP tracker has dropped segments of the monitor since
# that value of SECONDS. The monitor sends only valid ones. dfwd need not run.
dropped_segments() {
    is_up "$1" || return 0
    local since=$((SECONDS - $2 + 1))s
    { ctl_on "$1" -j --local drops --port 5432 --since "$since" 2>/dev/null || :; } |
        jq -r --arg host "$1" '.[] | select(.reason | IN("tcp-window", "tcp-ack", "tcp-state")) |
            "dropped: \($host): \(.vport): \(.reason)"' | sort -u
}

# Prints the warnings and errors of the host's journal since the last call, also across a reboot.
new_warnings() {
    is_up "$1" || return 0
    on "$1" sh -c 'journalctl --sync &&
        journalctl --all --output=json --cursor-file=/root/cursor' |
        jq -r --arg host "$1" 'select((.PRIORITY // "6") <= "4") |
            "warning: \($host): \(.SYSLOG_IDENTIFIER): \(.MESSAGE)"' ||
        echo "failed: the journal of $1 cannot be read"
}

status_agrees() {
    each_host disagreements >"$TMP/disagreements" 2>&1
    only_declared "$TMP/disagreements" || { nap 1 && return 1; }
}
# A host's status must name each of its guests that the monitor finds open or blocked, and list the
# others as enforcing. While all guests are filtered, it must have no complaint.
disagreements() {
    local host=$1 guest packets status=0 complaints enforcing
    is_up "$host" || return 0
    ctl_on "$host" -j status >"$TMP/status" || status=$?
    complaints=$(jq -r '(.problems[] | "\(.name): \(.subject // .host): \(.text)"),
        (.quarantined[]? | "quarantined: \(.)")' "$TMP/status")
    ((status == 0)) || complaints=${complaints:-exit status $status}
    enforcing=$(ctl_on "$host" -j vport list --local |
        jq -r '.[] | select(.state == "enforcing") | .name')
    while read -r _ guest packets; do
        [[ ${GUEST_HOST[$guest]} == "$host" ]] || continue
        if [[ $packets == filtered ]]; then
            ! dfw_filters_on "$host" || grep -qx "$guest" <<<"$enforcing" ||
                echo "status: $host: $guest is filtered, but not listed as enforcing"
        elif ! grep -qw "$guest" <<<"$complaints"; then
            echo "status: $host: does not say that $guest is $packets"
        fi
    done < <(grep '^now ' "$TMP/monitor")
    [[ -z $complaints ]] || grep -Eq '^now .* (open|blocked)$' "$TMP/monitor" ||
        awk -v host="$host" '{ print "status: " host ": " $0 }' <<<"$complaints"
}

# ---- the bed -------------------------------------------------------------------------------------

# bed_hosts [PACKAGE..]: boots the hosts with these packages of Debian and what dfw's packages
# depend on, but without dfw. Skips the test if this machine cannot run them.
# shellcheck disable=SC2120
bed_hosts() {
    local packages reason file
    need_root
    grep -Eqx 'VERSION_CODENAME=(bookworm|trixie)' /etc/os-release || [[ ${DFW_PACKAGES-} ]] ||
        skip_all "needs packages that were built on Debian 12 or 13"
    [[ -f ${DEBS[0]} ]] || skip_all "needs make deb"
    packages=$({
        printf '%s\n' dbus nftables "$@"
        for file in "${DEBS[@]}"; do dpkg-deb -f "$file" Depends; done
    } | sed 's/ ([^)]*)//g; s/, /\n/g' | grep -vx dfw | LC_ALL=C sort -u | paste -sd,)
    reason=$("$MACHINE" need trixie "$packages")
    case $? in
    0) must "the hosts boot Debian 13" boot_hosts "$packages" ;;
    77) skip_all "$reason" ;;
    *) must "Debian 13 has what the packages depend on" because "$reason" ;;
    esac
}
# The hosts' disks are in memory, since /tmp may be an overlay, which cannot carry another one.
boot_hosts() {
    trap bed_remove EXIT
    mkdir "$BED" && mount -t tmpfs -o mode=755 bed "$BED" && MOUNTS+=("$BED") &&
        mkdir -p "$SHARED/packages" && cp "${DEBS[@]}" "$SHARED/packages/" || return 1
    space_add "$WIRE"
    saying ip -n "$WIRE" -batch - <<END || return 1
link add hosts up address 02:00:00:00:99:fe type bridge
link add guests up address $WIRE_MAC type bridge mcast_snooping 0
address add 10.99.0.254/24 dev hosts
address add $WIRE_IP/24 dev guests
address add $WIRE_IP6/64 dev guests nodad
END
    saying "$MACHINE" new "$BED/tree" trixie "$1" && each_host host_new && each_host host_boot ||
        return 1
    # What Debian warns of without dfw depends on this machine, and is repeated at each boot.
    each_host new_warnings | sed -n '/^warning: /p' >"$TMP/warnings-of-debian"
}
bed_remove() {
    local status=$? host removals=()
    trap - EXIT
    for host in "${HOSTS[@]}"; do
        [[ -z ${DFW_KEEP-} ]] || on "$host" journalctl -o short-precise >"$TMP/journal-$host"
        "$MACHINE" rm "$BED/$host" &
        removals+=($!)
    done
    wait "${removals[@]}"
    "$MACHINE" rm "$BED/tree"
    (exit "$status")
    cleanup
}

# Only the called guest's vport stops a probe, so a second vport cannot hide that it is open.
bed_cluster() {
    cat >"$SHARED/site.dfw" <<END
tier bed {
  calls:   allow in from any-vport service tcp 5432
  control: allow in from $WIRE_IP, $WIRE_IP6
}
default in drop
default out allow
END
    types "Create the cluster" 1 5 &&
        each_host holds '[.hosts[].state] == ["alive", "alive", "alive"]' cluster status &&
        types "Create the cluster" 6 && types "Apply a policy"
}
# eth0 is a veth, which status would take for a guest without a vport.
bed_guests() {
    each_host runs bridge guard br0 --trust up0 && each_host runs bridge guard mgmt --trust eth0 &&
        guest_new web1 1 && guest_vport web1 a && guest_start web1 a &&
        guest_new db1 2 && guest_vport db1 b && guest_start db1 b &&
        each_host holds 'length == 2' vport list
}
# bed_up [PACKAGE..]: the cluster of the tutorial, with web1 on host a and db1 on host b
# shellcheck disable=SC2120
bed_up() {
    bed_hosts "$@"
    must "the packages install without a warning" each_host host_install
    must "the tutorial's commands make a cluster" bed_cluster
    must "two guests start" bed_guests
    must "the guests are filtered, and no host has complained so far" monitored true
}

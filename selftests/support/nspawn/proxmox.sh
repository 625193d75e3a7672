# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2034,SC2317
#
# Makes the hosts of the test bed play nodes of Proxmox VE 9. Source bed.sh first. No program of
# Proxmox VE runs: /etc/pve is a shared folder, ./pve-firewall stands in for its firewall, and the
# functions here create devices and files in the order of qemu-server 9.2. Guest n is VM 100 + n.

PVE=$SHARED/pve
PVE_FLAG=/run/proxmox-nftables-firewall-force-disable
PVE_OPENS_DFW="IN ACCEPT -source 10.99.0.0/24 -p tcp -dport 7472:7473"
# The uplinks are veths, which status takes for guests; and a node without a setup has no vports.
ALWAYS_DECLARED+=('^status: .: unguarded: ')

# pve_write FILE LINE..: replaces a file of /etc/pve
pve_write() { printf '%s\n' "${@:2}" >"$PVE/.new" && mv "$PVE/.new" "$PVE/$1"; }
# pve_rules cluster|ID [RULE..]
pve_rules() { pve_write "firewall/$1.fw" "[OPTIONS]" "enable: 1" "[RULES]" "${@:2}"; }

# ---- nodes ---------------------------------------------------------------------------------------

# pve_members [HOST]: writes each node's .members, in which that host is offline
pve_members() {
    local host nodes='' id=0 online
    for host in "${HOSTS[@]}"; do
        [[ $host == "${1-}" ]] && online=0 || online=1
        nodes+=",\"$host\":{\"id\":$((++id)),\"online\":$online,\"ip\":\"${HOST_IP[$host]}\"}"
    done
    for host in "${HOSTS[@]}"; do
        printf '{"nodename":"%s","cluster":{"name":"bed","quorate":1},"nodelist":{%s}}\n' \
            "$host" "${nodes#,}" 1<>"$BED/members-$host"
    done
}
pve_folder() {
    mkdir -p "$PVE"/{firewall,nodes/{a,b,c}/{qemu-server,lxc}} &&
        mkdir -m 700 "$PVE"/priv{,/lock} && pve_rules cluster "$PVE_OPENS_DFW" && pve_members
}
before_boot() {
    [[ -d $PVE ]] || pve_folder || return 1
    BOOT_OPTIONS=(--bind="$PVE:/etc/pve" --bind="$BED/members-$1:/etc/pve/.members")
    beside "$1" sysctl -qw net.bridge.bridge-nf-call-ip{,6}tables=0
}
pve_install_firewall() {
    write_on "$1" /usr/sbin/pve-firewall <"$HERE/support/nspawn/pve-firewall" &&
        printf '%s\n' "[Service]" "ExecStart=bash /usr/sbin/pve-firewall" "KillMode=mixed" \
            "ExecStop=touch /run/pve-firewall-stopped" "[Install]" "WantedBy=multi-user.target" |
        write_on "$1" /usr/lib/systemd/system/pve-firewall.service &&
        saying on "$1" systemctl enable --now pve-firewall
}
pve_firewall_runs() { on "$1" systemctl -q is-active pve-firewall; }
# pve_firewall_has HOST PATTERN: waits for such a rule, if pve-firewall runs there
pve_firewall_has() {
    ! is_up "$1" || ! pve_firewall_runs "$1" || until_true 60 says "$2" on "$1" ip6tables-save
}
# The node's guests stop with it, and `qm_start` starts them again.
pve_off() { host_off "$1" && pve_members "$1"; }
pve_boot() { pve_members && host_boot "$1" && pve_firewall_has "$1" PVEFW-FORWARD; }
# In a cluster, a new vport drops packets until dfwsyncd has found that no other host has it.
pve_declares_setup() { declares '^delayed: '; }
pve_setup() { pve_declares_setup && saying on "$1" dfw-follow proxmox --setup --confirm 0; }
# pve-firewall drops a handshake that began before its start. A vport that is being removed, and
# has lost its name, sees only one direction for a moment. TCP repeats what it drops then.
# Conntrack may fail to pick up a transfer that is under way, or a client that waits for its reply;
# see docs/tutorial/proxmox.md.
pve_declares_undo() {
    declares '^delayed: ' '^dropped: .: null: ' '^lost: .*: the bulk connection: timed out' \
        '^lost: .*: a new connection: timed out, after its handshake'
}
pve_undo() {
    pve_declares_undo
    saying on "$1" dfw-follow proxmox --undo && pve_firewall_runs "$1"
}
pve_declares_down() { declares "^status: .: (host-down: $1|lost-vports|no-ca)"; }
pve_declares_boot() {
    declares "^warning: $1: dfw-.* of instance 'default' (does not run|ended before|runs but)"
}

# ---- guests --------------------------------------------------------------------------------------

qm_id() { echo $((100 + GUEST_NUMBER[$1])); }
qm_file() { echo "$PVE"/nodes/*/qemu-server/"$(qm_id "$1")".conf; }
# qm_rules NAME [RULE..]: these rules, and then those that the monitor needs
qm_rules() {
    pve_rules "$(qm_id "$1")" "${@:2}" "IN ACCEPT -p tcp -dport 5432" \
        "IN ACCEPT -source $WIRE_IP" "IN ACCEPT -source $WIRE_IP6"
}
# qm_create NAME NUMBER HOST [LINE..]: a VM as from an ISO, with no address in its configuration
qm_create() {
    local id=$((100 + $2))
    guest_new "$1" "$2" "tap${id}i0" && qm_rules "$1" &&
        pve_write "nodes/$3/qemu-server/$id.conf" "name: $1" \
            "net0: virtio=${VM_MAC[$2]},bridge=br0,firewall=1" "${@:4}" &&
        each_host pve_firewall_has "tap${id}i0-IN"
}
# qm_set NAME KEY [VALUE]: sets or deletes a line of the configuration
qm_set() {
    local file
    file=$(qm_file "$1")
    pve_write "${file#"$PVE"/}" ${3+"$2: $3"} "$(grep -v "^$2:" "$file")"
}
# qm_plug NAME HOST: the tap gets a firewall bridge only while the flag file exists
qm_plug() {
    local id tap=${GUEST_DEVICE[$1]}
    id=$(qm_id "$1")
    guest_ip "$1" link add "to-$2" up type veth peer name "$tap" netns "${HOST_SPACE[$2]}" &&
        beside "$2" ip link set "$tap" up || return 1
    if grep -q '^net0:.*firewall=1' "$(qm_file "$1")" && on "$2" test -e $PVE_FLAG; then
        saying beside "$2" ip -batch - <<END || return 1
link add fwbr${id}i0 up type bridge mcast_snooping 0
link add fwln${id}i0 up type veth peer name fwpr${id}p0
link set fwpr${id}p0 up master br0
link set fwln${id}i0 master fwbr${id}i0
link set $tap master fwbr${id}i0
END
    else
        beside "$2" ip link set "$tap" master br0 || return 1
    fi
    beside "$2" tc qdisc del dev "$tap" ingress 2>/dev/null || :
}
# qm_unplug NAME HOST: also deletes the guest's conntrack entries, as qemu-server does
qm_unplug() {
    local n=${GUEST_NUMBER[$1]} filter
    guest_unplug "$@" || return 1
    printf 'link del %s\n' fw{ln,br}"$(qm_id "$1")i0" | beside "$2" ip -force -batch - 2>/dev/null
    for filter in --{src,dst}={"${VM_IP[n]}","${VM_IP6[n]}"}; do
        beside "$2" conntrack -D "$filter" &>/dev/null || :
    done
}
# qm_is_on NAME BRIDGE
qm_is_on() { says " master $2 " beside "${GUEST_HOST[$1]}" ip link show "${GUEST_DEVICE[$1]}"; }
qm_answers() {
    until_true 60 pings "$WIRE" "${VM_IP[${GUEST_NUMBER[$1]}]}" || because "$1 has no network"
}
qm_move_file() {
    [[ $(qm_file "$1") == "$PVE/nodes/$2/"* ]] || mv "$(qm_file "$1")" "$PVE/nodes/$2/qemu-server/"
}
# qm_start NAME HOST: on another node than before, this is what the HA manager does
qm_start() { qm_move_file "$@" && qm_plug "$@" && guest_resume "$@" && qm_answers "$1"; }
qm_stop() { qm_unplug "$1" "${GUEST_HOST[$1]}" && GUEST_HOST[$1]=; }
# qm_migrate NAME HOST: copying the memory takes QM_COPY_SECONDS
qm_migrate() {
    local from=${GUEST_HOST[$1]}
    declares "^delayed: .*\<$1\>" # a paused guest answers nobody
    # pve-firewall lacks the conntrack entries, so it drops an answer that the guest is waiting for.
    dfw_filters_on "$2" || declares "^lost: $1 to .*: (a new|the busy) connection: timed out"
    qm_set "$1" lock migrate && qm_plug "$@" && nap "${QM_COPY_SECONDS:-3}" && guest_pause "$1" &&
        qm_move_file "$@" && guest_resume "$@" && qm_unplug "$1" "$from" && qm_set "$1" lock &&
        qm_answers "$1"
}

# ---- the bed -------------------------------------------------------------------------------------

# A node without the follower leaves its guests to pve-firewall.
dfw_filters_on() { on "$1" systemctl -q is-enabled dfw-follow@proxmox; }

pve_guests() { qm_create web1 1 a && qm_start web1 a && qm_create db1 2 b && qm_start db1 b; }
# pve_up [PACKAGE..]: three nodes with dfw's packages, but no setup. pve-firewall filters web1 on
# node a and db1 on node b, and lets dfw's ports pass.
# shellcheck disable=SC2120
pve_up() {
    [[ -d /proc/sys/net/bridge ]] || skip_all "needs the module br_netfilter"
    command -v conntrack >/dev/null || skip_all "needs conntrack"
    bed_hosts iptables "$@"
    must "pve-firewall starts" each_host pve_install_firewall
    must "the packages install without a warning" each_host host_install
    must "two guests start" pve_guests
    must "pve-firewall filters them" monitored true
}

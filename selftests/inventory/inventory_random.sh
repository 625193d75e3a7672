#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The steps of world_inventory with real daemons, and with connections through the real kernel.
# After each step, every host must list one plain map of tags, and decide connections by it.
# DFW_SEED selects the run, and DFW_STEPS sets its length.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
RANDOM=${DFW_SEED:-1}

ASSETS=(vm1 vm2 nas) # nas is a machine outside, with the wire's address
# The value V of the key kK opens port 70KV of each host's probe.
PORTS=(7011 7012 7021 7022)
declare -A PROBE=([a]=11 [b]=12 [c]=13) CLOCK=([a]=0 [b]=7200 [c]=-7200)
declare -A MODEL=()                 # by asset and key; empty: it lacks the key
declare -A HOME_OF=([vm1]=a [vm2]=b)

# While a host is away, a command is carried out, and says that it is incomplete.
runs() { ctl_on "$@" >"$TMP/out" 2>&1 || (($? == 4)) || because "on $*: $(cat "$TMP/out")"; }
# The daemons' clock is wrong by CLOCK seconds. libfaketime would also shift their processor times.
rises() { LD_PRELOAD=$TMP/clock.so CLOCK_ERROR=${CLOCK[$1]} host_rise "$1"; }
builds_clock() {
    saying cc -shared -fPIC -o "$TMP/clock.so" -x c - <<'END'
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now)
{
    const int r = syscall(SYS_clock_gettime, clock, now);
    const char *error = getenv("CLOCK_ERROR");

    if (r == 0 && error && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
        now->tv_sec += atoi(error);
    return r;
}
time_t time(time_t *result)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    if (result)
        *result = now.tv_sec;
    return now.tv_sec;
}
END
}

# ---- the comparison ------------------------------------------------------------------------------

# Prints the ports of the address that accept a connection.
PROBER='
import socket, sys, time
probes = {port: socket.socket() for port in sys.argv[2:]}
for port, probe in probes.items():
    probe.setblocking(False)
    probe.connect_ex((sys.argv[1], int(port)))
time.sleep(0.3)
print(*(port for port, probe in probes.items()
        if probe.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == b"\1"))
'
# agrees HOST ASSET
agrees() {
    local wanted=() key kind=vm space=$WIRE listed open
    for key in 1 2; do
        [[ -z ${MODEL[$2,$key]-} ]] || wanted+=("70$key${MODEL[$2,$key]}")
    done
    if [[ $2 == nas ]]; then kind=machine; else space=${VM[${2#vm}]}; fi
    listed=$(ctl_on "$1" -j $kind show "$2" 2>&1 |
        jq -r '[.tags // {} | to_entries[] | "70" + .key[1:] + .value] | sort | join(" ")')
    open=$(in_space "$space" /usr/bin/python3 -Sc "$PROBER" "${VM_IP[PROBE[$1]]}" "${PORTS[@]}")
    [[ $listed == "${wanted[*]}" && $open == "${wanted[*]}" ]] ||
        because "$2 on $1 should have '${wanted[*]}', but has '$listed', and reaches '$open'"
}
all_agree() {
    local host asset
    for host in a b c; do
        for asset in "${ASSETS[@]}"; do agrees "$host" "$asset" || return 1; done
    done
}

# ---- the steps: each takes an asset, a host and another one --------------------------------------

# sets HOST ASSET KEY: gives the key another value, or none
sets() {
    local value=$(((${MODEL[$2,$3]:-0} + 1 + RANDOM % 2) % 3)) kind=vm tag
    [[ $2 != nas ]] || kind=machine
    MODEL[$2,$3]=${value#0} tag=+k$3=$value
    ((value)) || tag=-k$3
    runs "$1" $kind set "$2" --tag "$tag"
}
isolates() { part "$1" "$(tr -d "$1" <<<"a b c")"; }
# arrives HOST VM
arrives() {
    local n=${2#vm}
    HOME_OF[$2]=$1
    vm_cable "$1" "$n" &&
        runs "$1" vport add "$2" --dev "tap$n" --mac "${VM_MAC[n]}" --ip "${VM_IP[n]}"
}
is_gone() { ctl_on "$1" -j vport list | jq -e --arg name "$2" 'all(.name != $name)' >/dev/null; }

retags() { sets "$2" "$1" $((1 + RANDOM % 2)); }
changes_in_partition() { isolates "$2" && sets "$2" "$1" 1 && sets "$3" "$1" 2 && heal; }
returns_on_absent_host() {
    local vm=${1/nas/vm1} away=$2
    local home=${HOME_OF[$vm]}
    [[ $away != "$home" ]] || away=$3
    isolates "$away" && sets "$home" "$vm" 1 && ip -n "${VM[${vm#vm}]}" link del eth0 &&
        runs "$home" vport del "$vm" && heal && until_true 60 is_gone "$away" "$vm" &&
        arrives "$away" "$vm"
}
changes_while_dead() { host_die "$2" && sets "$3" "$1" 2 && rises "$2"; }
# The import is killed with the daemons of its host, and must have changed all or nothing.
kills_import() {
    local asset
    declare -A next=()
    echo name,k1 >"$TMP/rows.csv"
    for asset in "${ASSETS[@]}"; do
        next[$asset]=$((${MODEL[$asset,1]:-0} % 2 + 1))
        echo "$asset,${next[$asset]}" >>"$TMP/rows.csv"
    done
    on "$2" timeout -s KILL "0.0$((1 + RANDOM % 9))" "$DFWCTL" -i "${HOST_INSTANCE[$2]}" vm import \
        "$TMP/rows.csv" --outside >/dev/null 2>&1
    host_die "$2" && rises "$2" && cluster_whole || return 1
    [[ $(ctl_on "$2" -j machine show nas | jq -r .tags.k1) == "${next[nas]}" ]] || return 0
    for asset in "${ASSETS[@]}"; do MODEL[$asset,1]=${next[$asset]}; done
}
# On a new disk and after a reboot, from the backup that was made before the first step.
restores() {
    host_die "$2" && saying on "$2" "$DFWD" -i "${HOST_INSTANCE[$2]}" --detach &&
        rm -r "${HOST_STATE[$2]:?}" && runs "$2" restore "$TMP/backup-$2" && rises "$2"
}
STEPS=(retags changes_in_partition returns_on_absent_host changes_while_dead kills_import restores)

begin() {
    local host port INVITE=--operator
    builds_clock && cluster_hosts a b c && rises a && rises b && rises c && cluster_init a &&
        cluster_join a b && cluster_join a c && cluster_whole || return 1
    for port in "${PORTS[@]}"; do
        echo "allow in from tag k${port:2:1}=${port:3} service tcp $port"
    done | cat <(printf 'default in drop\ndefault out allow\n') - | apply_on a --wait 60 || return 1
    for host in a b c; do
        vm_on "$host" "${PROBE[$host]}" || return 1
        for port in "${PORTS[@]}"; do listen "${VM[PROBE[$host]]}" "$port" || return 1; done
    done
    vm_space 1 && vm_space 2 && arrives a vm1 && arrives b vm2 &&
        runs a machine add nas --ip "$WIRE_IP" && until_true 60 all_agree &&
        sets a vm1 1 && sets a vm2 1 && sets a nas 1 || return 1
    for host in a b c; do runs "$host" backup "$TMP/backup-$host" || return 1; done
}
must "three hosts, two of them with wrong clocks, have two VMs and a machine outside" begin

plays() { "$@" && cluster_whole && until_true 60 all_agree; }
for ((step = 0; step < ${DFW_STEPS:-18}; step++)); do
    # Each kind of step comes once in each round.
    ((step % ${#STEPS[@]})) || first=$RANDOM
    one=$((RANDOM % 3))
    set -- "${STEPS[(first + step) % ${#STEPS[@]}]}" "${ASSETS[RANDOM % 3]}" "${HOSTS[one]}" \
        "${HOSTS[(one + 1 + RANDOM % 2) % 3]}"
    must "all hosts agree with the map after: $*" plays "$@"
done

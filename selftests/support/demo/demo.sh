#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Shows the firewall at work, in plain words and with real output: three hosts, six VMs (all
# namespaces), one policy, a VM that moves with its connections, a host that dies. Then a shop of
# twelve VMs gets its policy from its own traffic. The demo ends with a report, the console and an
# incident. On a terminal, the console stays open until the user presses Enter. Where namespaces or
# BPF are refused, this script runs in a QEMU guest.
# shellcheck source=selftests/support/shop_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../shop_lib.sh"
PATH=$PATH:/usr/sbin:/sbin
[[ -x $DFWD && -x $DFWCTL && -x $DFWSYNCD ]] || { echo "demo: build first (make)" >&2; exit 1; }

BOLD="" DIM="" NORMAL=""
[[ -t 1 ]] && { BOLD=$'\033[1m' DIM=$'\033[2m' NORMAL=$'\033[0m'; }
STEP=0
declare -A OUTCOME=([YES]=allowed [NO]=blocked)
# The seconds that a client waits. An answer may take long on a slow machine.
declare -A PATIENCE=([YES]=30 [NO]=1)

step() {
    STEP=$((STEP + 1))
    printf '\n%s%d. %s%s\n' "$BOLD" "$STEP" "$1" "$NORMAL"
}
words() {
    local line
    for line in "$@"; do echo "${line:+   $line}"; done
}
# Shows a command as a person would type it, then its output.
run() {
    printf '   %s%s%s\n' "$DIM" "$1" "$NORMAL"
    shift
    "$@" 2>&1 | sed 's/^/     /'
}
# on_host HOST arguments of dfwctl
on_host() {
    local host=$1
    shift
    run "$host\$ dfwctl $*" ctl_on "$host" "$@"
}
# expect YES|NO "in words" command...: runs it and prints the outcome
expect() {
    local want=$1 text=$2 got=NO seconds=${PATIENCE[$1]}
    shift 2
    "$@" >/dev/null 2>&1 && got=YES
    if [[ $got == "$want" ]]; then
        printf '   %-66s %s\n' "$text" "${OUTCOME[$got]}"
    else
        printf '   %-66s %s\n' "$text" "WRONG: ${OUTCOME[$got]}"
        FAILED=$((FAILED + 1))
    fi
}
fetch() { ip netns exec "$1" curl -sf -m "$seconds" "http://$2/"; }
# Like talks, but with a short wait, for connections that should be dead.
talks_shortly() { not silent "$1"; }
reach() { ip netns exec "$1" nc -z -w "$seconds" "$2" "$3"; }
end_demo() {
    echo "${BOLD}The demo cannot go on: $FAIL_REASON$NORMAL"
    exit 1
}

# vport HOST N NAME APP: VM n of that host, as its vport
vport() {
    vm_space "$2"
    vm_cable "$1" "$2"
    ctl_on "$1" vport add "$3" --dev "tap$2" --mac "${VM_MAC[$2]}" --ip "${VM_IP[$2]}" \
            --tag "app=$4" >/dev/null ||
        end_demo
}

lacking=$(shop_lacks) && FAIL_REASON="$lacking is not installed" && end_demo
CONSOLE=${DFW_CONSOLE:-127.0.0.1:9443}
if ! shop_port_is_free "$CONSOLE"; then
    FAIL_REASON+="; choose another port with DFW_CONSOLE=ADDRESS:PORT"
    end_demo
fi
if ! FAIL_REASON=$("$ROOT/tools/privileges.sh"); then
    [[ -z ${DFW_IN_GUEST:-} ]] || end_demo
    rm -r "$TMP"
    exec "$HERE/support/demo/in_guest.sh" "$CONSOLE"
fi
mountpoint -q /sys/fs/bpf || mount -t bpf bpf /sys/fs/bpf

echo "${BOLD}dfw: one stateful firewall for many hosts, one vport per VM, decided in the kernel" \
    "$NORMAL"
words "Three hosts, a, b and c, are network namespaces, each with a bridge, dfwd and dfwsyncd;" \
    "so are their six VMs, and \"outside\", at $WIRE_IP." \
    "Each command is shown after the name of its host." \
    "The hosts' instances of dfw are called ${ID}a, ${ID}b and ${ID}c:" \
    "their \"-i\" is left out below."

step "Three hosts become one firewall"
cluster_hosts a b c
for host in a b c; do dfwd_on $host && syncd_on $host || end_demo; done
on_host a cluster init --name a --address "${HOST_ADDRESS[a]}"
for host in b c; do
    INVITE=--operator cluster_join a $host || end_demo
    words "${DIM}a\$ dfwctl cluster invite $host --operator > invitation;" \
        "$host\$ dfwctl cluster join invitation --address ${HOST_ADDRESS[$host]}$NORMAL"
done
cluster_whole || end_demo

step "Six VMs get vports; any host knows them all"
vport a 1 web1 web
vport b 2 web2 web
vport b 3 db1 db
vport c 4 db2 db
vport c 5 dev1 dev
vport a 6 dev2 dev
OUT=$WIRE WEB1=${VM[1]} WEB2=${VM[2]} DEV1=${VM[5]} DEV2=${VM[6]}
mkdir -p "$TMP/www" && echo "hello from web1" >"$TMP/www/index.html"
background web in_vm 1 /usr/bin/python3 -m http.server 80 --bind :: --directory "$TMP/www"
for n in 3 4; do listen "${VM[n]}" 5432 || end_demo; done
listen "${VM[3]}" 22 && listen "$OUT" 25 || end_demo
until_true 60 in_vm 1 bash -c 'ss -tln | grep -q ":80 "'
knows_six() { (($(ctl_on b -j vport list | jq length) == 6)); }
until_true 60 knows_six
on_host b vport list
words "" "A vport without a policy denies: nothing fails open."
expect NO "outside opens the web page of web1" fetch "$OUT" 10.77.0.1

step "One policy, applied once: groups by tag reach over all hosts, and the first match decides"
cat >"$TMP/policy.dfw" <<'EOP'
group web   { tag app=web }
group db    { tag app=db }
group world { 10.77.0.254 }

tier infra {
    ping:    allow service ping
}
tier app {
    web-in:  allow in from world to web service http log
    web-db:  allow from web to db service tcp 5432
    no-ssh:  reject in to db service ssh
    no-mail: reject out service smtp
}
default in drop log
default out drop
EOP
sed 's/^/     | /' "$TMP/policy.dfw"
run "a\$ dfwctl policy apply policy.dfw --wait" ctl_on a policy apply "$TMP/policy.dfw" --wait 20
on_host c cluster status
expect YES "outside opens the web page of web1 (host a)" fetch "$OUT" 10.77.0.1
expect YES "web1 (host a) opens the database db1 (host b)" reach "$WEB1" 10.77.0.3 5432
expect YES "web2 (host b) opens the database db2 (host c)" reach "$WEB2" 10.77.0.4 5432
expect NO "dev1 (host c) opens the database db2, on the same host" reach "$DEV1" 10.77.0.4 5432
expect NO "outside opens the database db1" reach "$OUT" 10.77.0.3 5432
words "" "'reject' answers at once, so that a client need not wait:"
run "outside\$ nc -vz 10.77.0.3 22" ip netns exec "$OUT" nc -vz -w 2 10.77.0.3 22

step "No VM can pose as another: dev2 takes the address of web1"
ip -n "$DEV2" addr add 10.77.0.1/24 dev eth0
expect NO "dev2 talks to outside from web1's address" ip netns exec "$DEV2" ping -q -c 1 -W 1 \
    -I 10.77.0.1 "$WIRE_IP"
ip -n "$DEV2" addr del 10.77.0.1/24 dev eth0
on_host a stats dev2

step "Any host lists the connections, and the rule that allowed each"
talk session "$WEB1" 10.77.0.3 5432 && talks session || end_demo
on_host c flow list --pairs --port 5432
on_host b rules db1
words "" "A vport is a folder of pinned maps, which any tool can read:"
run "b\$ ls $PINS""b/vports/db1" ls -x -T 0 -w 100 "${PINS}b/vports/db1"

step "db1 migrates from host b to host c with its connections, although c never saw their SYNs"
on_host b migrate prepare db1 --to c
words "The VM is paused and unplugged from host b. Then its vport is handed over:"
ip -n "${VM[3]}" link del eth0
on_host b migrate start db1
words "The VM runs on host c and announces itself, as QEMU does:"
vm_cable c 3
in_vm 3 /usr/bin/python3 "$HERE/support/peer.py" announce eth0
expect YES "the open connection of web1 to db1" talks session
on_host a flow list --pairs --port 5432
expect YES "web2 opens a new connection to db1, where it is now" reach "$WEB2" 10.77.0.3 5432
expect NO "dev1, now on the same host as db1, opens it" reach "$DEV1" 10.77.0.3 5432

step "A live change, for all hosts at once: web may no longer reach db"
sed -i 's/web-db:  allow/web-db:  drop/' "$TMP/policy.dfw"
run "a\$ dfwctl policy apply policy.dfw --wait" ctl_on a policy apply "$TMP/policy.dfw" --wait 20
expect NO "the open connection of web1 to db1" talks_shortly session
sed -i 's/web-db:  drop/web-db:  allow/' "$TMP/policy.dfw"
run "a\$ dfwctl policy apply policy.dfw --wait    (the drop is an allow again)" ctl_on a policy \
    apply "$TMP/policy.dfw" --wait 20
expect YES "web1 opens a new connection to db1" talk session2 "$WEB1" 10.77.0.3 5432

step "Host a dies: both its daemons are killed (kill -9). No packet is decided differently"
host_die a
run "a\$ dfwctl status" ctl_on a status
expect YES "the open connection of web1 (host a) to db1" talks session2
expect YES "outside opens the web page of web1: a new connection" fetch "$OUT" 10.77.0.1
expect NO "outside opens the database db1" reach "$OUT" 10.77.0.3 5432
expect NO "dev2 (host a) opens the database db1" reach "$DEV2" 10.77.0.3 5432
until_true 30 not sees b a alive
until_true 30 not sees b a suspect
on_host b cluster status

step "Host a comes back and takes over the state in its kernel"
host_rise a && until_true 30 sees b a alive || end_demo
on_host a status
expect YES "the open connection of web1 to db1" talks session2

step "A shop takes their place: 12 VMs with nginx, PostgreSQL, Redis and more, all open"
for vm in web1 web2 db1 db2 dev1 dev2; do ctl_on a vport del $vm >/dev/null || end_demo; done
knows_none() { (($(ctl_on "$1" -j vport list | jq length) == 0)); }
for host in a b c; do until_true 30 knows_none $host; done
nap 2 # --since counts whole seconds
opened=$SECONDS
shop_open || end_demo
since() { echo "$((SECONDS - opened + 1))s"; }
words "Each host logs the traffic of its VMs:"
on_host a flow history --since "$(since)" --by tag --outside group

step "The shop gets a policy made of that traffic, and loses no request"
ctl_on a policy suggest --since "$(since)" >"$TMP/shop.dfw" || end_demo
run "a\$ dfwctl policy suggest --since $(since) > shop.dfw" grep -v $'^\t#' "$TMP/shop.dfw"
words "" "A dry run replays the flow log. Here the replica's rule has lost its source:"
sed -E 's/, db2? to db/ to db/' "$TMP/shop.dfw" >"$TMP/wrong.dfw"
past() { ctl_on a policy apply --dry-run "$1" | sed -n '/have .*blocked/,$p'; }
run "a\$ dfwctl policy apply --dry-run wrong.dfw | tail" past "$TMP/wrong.dfw"
run "a\$ dfwctl policy apply shop.dfw --wait" ctl_on a policy apply "$TMP/shop.dfw" --wait 20
before=$(shop_requests)
sells() { (($(shop_requests) >= before + 8)); }
flawless() { until_true 60 sells && (($(shop_failures) == 0)); }
expect YES "every request of the clients, before and after" flawless
expect NO "web1 opens the database db1, past the application" reach "${VM[21]}" "${VM_IP[41]}" 5432

step "A report for the auditor: who can reach whom, proved from the rules"
tee -a "$TMP/shop.dfw" <<'EOP' | sed 's/^/     | /'
assert drop from tag app=web to tag app=db service postgres
assert allow from tag app=app to tag app=db service postgres
EOP
run "a\$ dfwctl policy apply shop.dfw --wait" ctl_on a policy apply "$TMP/shop.dfw" --wait 20
shop_guards || end_demo
words "${DIM}a\$ dfwctl report --since $(since) > report.html$NORMAL"
FAIL_REASON="the report was not written"
ctl_on a report --since "$(since)" >"$BUILD/report.html" || end_demo
if [[ ${DFW_IN_GUEST:-} ]]; then
    python3 -m base64 "$BUILD/report.html" | sed 's/^/guest: report /'
fi
words "Open or print ${DFW_REPORT:-$BUILD/report.html}, which stays after the demo."

step "Explore the shop in the console"
shop_console "$CONSOLE" || end_demo
if [[ -t 0 && -t 1 ]]; then
    words "Press Enter to end the demo and clean up."
    read -r
else
    words "On a terminal, the demo pauses here."
fi
pid_end "$CONSOLE_PID" TERM || end_demo

step "An incident: web1 scans the shop, and one command holds all that it may have reached"
for vm in "${SHOP_VMS[@]}"; do
    IFS=: read -r _ n _ <<<"$vm"
    for port in 22 445 3389; do
        background "scan$n-$port" in_vm 21 nc -z -w 1 "${VM_IP[n]}" $port
    done
done
warning() { ctl_on a status | grep "web1.*in vain"; }
FAIL_REASON="status does not warn of the scan"
until_true 90 warning >/dev/null || end_demo
run "a\$ dfwctl status | grep web1" warning
on_host a flow spread web1 --since "$(since)"
mapfile -t reached < <(ctl_on a flow spread web1 --since "$(since)" --names)
expect YES "app1 opens the database db1" reach "${VM[31]}" "${VM_IP[41]}" 5432
run "a\$ dfwctl quarantine \$(dfwctl flow spread web1 --since $(since) --names) --incident INC-1" \
    ctl_on a quarantine "${reached[@]}" --incident INC-1
expect NO "app1 opens the database db1" reach "${VM[31]}" "${VM_IP[41]}" 5432
on_host b quarantine list

step "Turning the firewall off"
shop_close || end_demo
for host in a b c; do ctl_on $host shutdown --detach >/dev/null; done
words "${DIM}a\$ dfwctl shutdown --detach    (and so on b and c: enforcement ends)$NORMAL"
listen "${VM[41]}" 22 || end_demo
expect YES "outside opens a port of db1, as without a firewall" reach "$OUT" "${VM_IP[41]}" 22

step "Cleaning up"
# shellcheck disable=SC2119
(cleanup)
trap - EXIT
left() {
    ip netns list | grep "^$ID"
    ls -d "$PINS"[abc] "$STATE"[abc] "/run/dfw/$ID"[abc] "$TMP" 2>/dev/null
    for pid in "${PIDS[@]}"; do kill -0 "$pid" 2>/dev/null && echo "process $pid"; done
    return 0
}
gone() { [[ -z $(left) ]]; }
until_true 5 gone
LEFT=$(left)
words "${LEFT:-All namespaces, processes, files and pinned maps of the demo are gone.}" \
    "What remains is build/ and the Debian packages: the compilers, nginx, and PostgreSQL with" \
    "its user and default database cluster. /var/log/apt/history.log lists what was installed."
[[ -z $LEFT ]] || FAILED=$((FAILED + 1))

echo
if ((FAILED)); then
    echo "${BOLD}$FAILED of the checks above failed.$NORMAL"
    exit 1
fi
echo "${BOLD}All checks passed.$NORMAL"
[[ ${DFW_IN_GUEST:-} ]] || echo "To start only the shop and its console:" \
    "${BOLD}sudo DFW_BUILD=$BUILD selftests/support/demo/shop.sh$NORMAL"

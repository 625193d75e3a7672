# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2119
#
# Helpers of the end-to-end tests: one host (a namespace with a bridge), VMs and a wire around it
# (namespaces too), a dfwd of an instance of its own. Everything made here is removed when the
# script ends, however it ends. Processes are killed only by PID.
#
#       wire 10.77.0.254, fd77::fe        VM n: 10.77.0.n, fd77::n, 02:00:00:00:77:0n
#       [w0]---[up0  br0  tap1]---[eth0]

set -u -o pipefail
umask 022

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
ROOT=$(cd "$HERE/.." && pwd)
BUILD=${DFW_BUILD:-$ROOT/build}
DFWD=$BUILD/dfwd
DFWCTL=$BUILD/dfwctl
ID=t$$
HOST=${ID}h
WIRE=${ID}w
TMP=$(mktemp -d "/tmp/dfw-$ID.XXXXXX")
LOG=$TMP/dfwd.log
PINS=/sys/fs/bpf/dfw/$ID
STATE=/var/lib/dfw/$ID
DFWD_PID=
PIDS=()
SPACES=()
MOUNTS=()
FAILED=0
FAIL_REASON=
EXEC=

# ---- telling -------------------------------------------------------------------------------------

# it NAME command...: runs the command and prints one line. The command explains a failure with
# `because`. The report also names the line that ran last, and what `until_true` has seen.
it() {
    local name=$1 STEP_LINE=
    shift
    FAIL_REASON=
    [[ ! -s $TMP/timed-out ]] || : >"$TMP/timed-out"
    if run_step "$@" && all_commands_known; then
        echo "ok - $name"
    else
        echo "not ok - $name"
        echo "# ${FAIL_REASON:-$* failed}"
        local frame=0 line file
        [[ ${FUNCNAME[1]-} != must ]] || frame=1
        read -r line _ file <<<"$(caller "$frame")"
        echo "# the step of ${file##*/}:$line${STEP_LINE:+ ended at $STEP_LINE}"
        [[ ! -s $TMP/timed-out ]] || sed 's/^/# /' "$TMP/timed-out"
        FAILED=$((FAILED + 1))
        local log
        for log in "$LOG" "$TMP"/dfw{d,syncd}-?.log; do
            [[ -s $log ]] && tail -n 5 "$log" | sed "s/^/# ${log##*/}: /"
        done
    fi
    return 0
}

# Only a function with the trace attribute inherits the DEBUG trap, so the helpers that a step calls
# neither hide its line nor become slower.
run_step() {
    local STEP_STATUS=0
    ! declare -F -- "$1" >/dev/null || declare -ft -- "$1"
    trap 'note_step_line "$LINENO"' DEBUG
    "$@" || STEP_STATUS=$?
    trap - DEBUG
    return "$STEP_STATUS"
}
note_step_line() {
    [[ ${FUNCNAME[2]-} != run_step || $BASH_COMMAND == @(because|return)?( *) ]] ||
        STEP_LINE="${BASH_SOURCE[1]##*/}:$1: ${BASH_COMMAND%%$'\n'*}"
}

# An unknown command fails the step, or else the script, even if its status and its output are lost.
# bash calls the handler in a process of its own, so a file carries the news.
command_not_found_handle() {
    echo "${BASH_SOURCE[1]:-$0}: line ${BASH_LINENO[0]}: $1: command not found" >>"$TMP/unknown"
    echo "$1: command not found" >&2
    return 127
}
all_commands_known() {
    [[ -s $TMP/unknown ]] || return 0
    FAIL_REASON=$(head -n 1 "$TMP/unknown")
    : >"$TMP/unknown"
    return 1
}

# command | as_number: prints the number. A missing one becomes "?", on which all arithmetic fails;
# bash would take an empty word for 0.
as_number() {
    local word
    read -r word
    [[ $word =~ ^-?[0-9]+$ ]] || { echo '?'; return 1; }
    echo "$word"
}

# Like `it`, but a failure ends the script.
must() {
    local before=$FAILED
    it "$@"
    ((FAILED == before)) || exit 1
}

because() {
    FAIL_REASON=$*
    return 1
}

# saying command...: saves the output in $TMP/out, and reports it if the command fails
saying() { "$@" >"$TMP/out" 2>&1 || because "$*: $(tail -n 4 "$TMP/out" | tr '\n' ' ')"; }

skip() {
    echo "ok - $1 # SKIP $2"
}

skip_all() {
    skip "$(basename "$0")" "$1"
    exit 0
}

# Whether the script runs in the tier check of selftests/table, as it does when started by hand.
check_quickly() { [[ ${DFW_TIER:-check} == check ]]; }

# ---- waiting -------------------------------------------------------------------------------------

# nap SECONDS. `read -t` would save a process, but bash 5.2 may keep signals blocked after it.
nap() { sleep "$1"; }

# until_true SECONDS command...: retries the command until it succeeds. The limit only catches
# hangs; it measures nothing. It is tripled while the machine is overloaded. Each try starts
# processes, so the pause grows after the first tries.
until_true() {
    local since=$SECONDS limit=$1 asked=0 TRY_OUTPUT=$TMP/.try-$BASHPID-${#FUNCNAME[@]}
    shift
    [[ -w $TMP ]] || TRY_OUTPUT=/dev/null
    while ! "$@" >"$TRY_OUTPUT" 2>&1; do
        ((SECONDS - since < limit)) || { ((SECONDS - since < 3 * limit)) && overloaded; } ||
            { note_timeout "$TRY_OUTPUT" "$@"; return 1; }
        if ((++asked < 10)); then nap 0.05; else nap 0.2; fi
    done
}
# note_timeout FILE command...: keeps the output of the last try, for the step's report
note_timeout() {
    [[ -f $1 ]] || return 0
    {
        echo "timed out: ${*:2}"
        tail -n 5 "$1" | cut -c 1-500 | sed 's/^/last seen: /'
    } >"$TMP/timed-out"
}
PROCESSORS=$(nproc)
overloaded() {
    local load
    read -r load _ </proc/loadavg && ((${load%.*} > PROCESSORS))
}

# ---- cleaning ------------------------------------------------------------------------------------

# The PID may have been reused.
is_child() {
    grep -q "^PPid:[[:space:]]*$$\$" "/proc/$1/status" 2>/dev/null
}

# A finding ends its process, but a test may restart that or not miss it. So this reads the logs.
sanitizers_are_silent() {
    local found
    # shellcheck disable=SC2033
    found=$(find "$TMP" -maxdepth 1 -type f -exec \
        grep -aHE -m 1 -A 30 '[a-z]Sanitizer|: runtime error: ' {} +)
    [[ -z $found ]] || because "$found"
}

cleanup() {
    local status=$? pid space mount
    trap - EXIT INT
    trap : TERM HUP # timeout(1) sends its signal twice: to its command, and to the process group
    [[ ! -s $TMP/unknown ]] || it "all commands are known" true
    if [[ -n $DFWD_PID ]] && kill -0 "$DFWD_PID" 2>/dev/null; then
        ctl shutdown --detach >/dev/null 2>&1
        kill "$DFWD_PID" 2>/dev/null
    fi
    for pid in ${PIDS[@]+"${PIDS[@]}"}; do
        is_child "$pid" && kill "$pid" 2>/dev/null
    done
    for pid in ${PIDS[@]+"${PIDS[@]}"}; do
        until_true 3 not is_child "$pid" || kill -9 "$pid" 2>/dev/null
    done
    [[ $BUILD != */sanitized ]] || it "the sanitizers have found nothing" sanitizers_are_silent
    for space in ${SPACES[@]+"${SPACES[@]}"}; do
        ip netns del "$space" 2>/dev/null
    done
    for mount in ${MOUNTS[@]+"${MOUNTS[@]}"}; do
        umount "$mount" 2>/dev/null
    done
    if [[ -n ${DFW_KEEP:-} ]]; then
        echo "# kept: $TMP"
    else
        rm -rf "$TMP"
    fi
    rm -rf "$PINS" "$PINS%"* "$STATE" "/run/dfw/$ID" "/dev/dfw-$ID-"*
    # Remove further instances. Their names are $ID and a letter.
    rm -rf "/sys/fs/bpf/dfw/$ID"[a-z] "/var/lib/dfw/$ID"[a-z] "/run/dfw/$ID"[a-z]
    ((status)) && exit "$status"
    exit $((FAILED > 0))
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# macvtap_node DEVICE: makes the character device of a macvtap of the host, and prints its path. It
# cannot be in $TMP: Debian 13 mounts /tmp with nodev.
macvtap_node() {
    local path=/dev/dfw-$ID-$1 number
    number=$(in_host sh -c "cat /sys/class/net/$1/macvtap/*/dev") &&
        rm -f "$path" && mknod -m 600 "$path" c "${number%:*}" "${number#*:}" && echo "$path"
}

# not command...: the command says no. A command that cannot run or that crashes says nothing, and
# neither does a grep that cannot read its file.
not() {
    "$@" && return 1
    local status=$?
    [[ $1 != grep || $status == 1 ]] && ((status < 126 || status > 128 + 31)) ||
        because "exit status $status: $*"
}

# says_no PATTERN command...: the command succeeds and prints something, but nothing that matches
says_no() {
    local said
    said=$("${@:2}") && [[ $said ]] || because "${*:2} says nothing" || return 1
    not grep -q -- "$1" <<<"$said" || because "${*:2} says: $(grep -m 1 -- "$1" <<<"$said")"
}

# `grep -q` exits at the first match, and its writer then dies of SIGPIPE. With pipefail, the pipe
# would fail despite the match. This wrapper reads all input.
# shellcheck disable=SC2032
grep() {
    if [[ $1 =~ ^-[a-zA-Z]*q[a-zA-Z]*$ ]]; then
        local options=${1/q/}
        shift
        [[ $options == - ]] || set -- "$options" "$@"
        command grep "$@" >/dev/null
    else
        command grep "$@"
    fi
}

# jq 1.6 needs ten times as long to start as gojq, and its -e succeeds on empty input. gojq sorts
# the keys of objects, so a test compares objects in the filter, not as text.
if command -v gojq >/dev/null; then
    jq() { gojq "$@"; }
fi

# ---- namespaces ----------------------------------------------------------------------------------

need_root() {
    [[ $(id -u) == 0 ]] || skip_all "needs root"
    mountpoint -q /sys/fs/bpf || mount -t bpf bpf /sys/fs/bpf || skip_all "no bpffs"
    [[ -x $DFWD && -x $DFWCTL ]] || skip_all "dfwd and dfwctl are not built in $BUILD"
}

space_add() {
    ip netns add "$1" || exit 1
    SPACES+=("$1")
    ip -n "$1" link set lo up
    ip netns exec "$1" sysctl -qw net.ipv6.conf.default.accept_dad=0 \
        net.ipv6.conf.all.accept_dad=0 \
        net.ipv6.conf.default.router_solicitations=0 2>/dev/null
}

# VM n: its namespace and addresses, precomputed because a function would cost a process each time.
# VM_LL is the link-local address that the kernel derives from the MAC (RFC 4291, Appendix A).
VM=() VM_MAC=() VM_IP=() VM_IP6=() VM_LL=()
for ((i = 0; i < 256; i++)); do
    VM[i]=${ID}v$i
    VM_IP[i]=10.77.0.$i
    printf -v "VM_MAC[i]" '02:00:00:00:77:%02x' "$i"
    printf -v "VM_IP6[i]" 'fd77::%x' "$i"
    printf -v "VM_LL[i]" 'fe80::ff:fe00:77%02x' "$i"
done
unset i
WIRE_IP=10.77.0.254
WIRE_IP6=fd77::fe
WIRE_MAC=02:00:00:00:77:fe

in_vm() {
    local n=$1
    shift
    $EXEC ip netns exec "${VM[n]}" "$@"
}
in_wire() { $EXEC ip netns exec "$WIRE" "$@"; }
in_host() { $EXEC ip netns exec "$HOST" "$@"; }

host_up() {
    space_add "$HOST"
    space_add "$WIRE"
    ip -n "$HOST" link add br0 type bridge mcast_snooping 0
    in_host sysctl -qw net.ipv6.conf.br0.disable_ipv6=1
    ip -n "$HOST" link set br0 up
    ip link add w0 netns "$WIRE" address "$WIRE_MAC" type veth peer name up0 netns "$HOST"
    in_host sysctl -qw net.ipv6.conf.up0.disable_ipv6=1
    ip -n "$HOST" link set up0 master br0 up
    ip -n "$WIRE" addr add "$WIRE_IP/24" dev w0
    ip -n "$WIRE" addr add "$WIRE_IP6/64" dev w0 nodad
    ip -n "$WIRE" link set w0 up
}

# vm_space N: the VM without its cable
vm_space() {
    space_add "${VM[$1]}"
}

# vm_plug N [command of ip]: its cable, tapN on the bridge; the command is run in the VM before its
# end is up
vm_plug() {
    local n=$1
    shift
    ip -n "${VM[n]}" link add eth0 address "${VM_MAC[n]}" type veth peer name "tap$n" netns \
            "$HOST" ||
        return 1
    in_host sysctl -qw "net.ipv6.conf.tap$n.disable_ipv6=1"
    ip -n "$HOST" link set "tap$n" master br0 up
    ip -n "${VM[n]}" addr add "${VM_IP[n]}/24" dev eth0
    ip -n "${VM[n]}" addr add "${VM_IP6[n]}/64" dev eth0 nodad
    (($# == 0)) || ip -n "${VM[n]}" "$@" || return 1
    ip -n "${VM[n]}" link set eth0 up
}

vm_up() {
    vm_space "$1"
    vm_plug "$1"
}

# ---- the product ---------------------------------------------------------------------------------

ctl() {
    $EXEC nsenter --net="/run/netns/$HOST" "$DFWCTL" -i "$ID" "$@"
}

# shellcheck disable=SC2120
dfwd_start() {
    nsenter --net="/run/netns/$HOST" "$DFWD" -i "$ID" "$@" >>"$LOG" 2>&1 </dev/null &
    DFWD_PID=$!
    PIDS+=("$DFWD_PID")
    # The wait ends early if dfwd dies, and times out if it hangs.
    until_true 120 dfwd_up_or_dead && ctl status --wait 5 >/dev/null 2>&1 ||
        because "dfwd does not come up: $(tail -n 3 "$LOG")"
}
dfwd_up_or_dead() {
    ctl status --wait 1 || ! kill -0 "$DFWD_PID"
}

# dfwd_end SIGNAL: sends the signal, and waits until dfwd is gone
dfwd_end() {
    local pid=$DFWD_PID
    DFWD_PID=
    [[ -n $pid ]] || because "dfwd does not run" || return 1
    disown "$pid" 2>/dev/null # or the shell would report its death
    kill "-$1" "$pid" || return 1
    until_true 30 not kill -0 "$pid" || because "dfwd does not end by SIG$1"
}

# Writes the build "0.0.0" and a wrong number of maps into the pinned struct dfw_layout, so that the
# next dfwd upgrades the pins.
pretend_other_build() {
    local entry=(pinned "$PINS/layout" key 0 0 0 0) bytes
    bytes=$(bpftool -j map lookup "${entry[@]}" |
        jq -r '.value | .[4:14] = [0, 0, 0, 0, ("0.0.0" | explode[]), 0] | .[]') || return 1
    # shellcheck disable=SC2086
    saying bpftool map update "${entry[@]}" value $bytes
}

# killed_at CALL PATH command...: runs the command, kills dfwd when it enters that system call on
# that path, and starts it again. Needs strace, which checks only the first path of a call.
killed_at() {
    local call=$1 path=$2 dfwd=$DFWD
    shift 2
    # shellcheck disable=SC2016
    {
        printf '#!/bin/bash\nexec strace -D -f -o /dev/null -P %q -e trace=%s ' "$path" \
            "${call%:*}"
        printf -- '-e inject=%s:signal=KILL %q "$@"\n' "$call" "$dfwd"
    } >"$TMP/dfwd"
    chmod +x "$TMP/dfwd"
    dfwd_end TERM && DFWD=$TMP/dfwd dfwd_start && disown "$DFWD_PID" || return 1
    "$@" >"$TMP/out" 2>&1
    until_true 30 not kill -0 "$DFWD_PID" || because "dfwd lives: $(cat "$TMP/out")" || return 1
    DFWD_PID=
    dfwd_start
}

# vport_add N [options]: VM n as vport "vmN"
vport_add() {
    local n=$1
    shift
    ctl vport add "vm$n" --dev "tap$n" --mac "${VM_MAC[n]}" --ip "${VM_IP[n]}" --ip "${VM_IP6[n]}" \
        --ip "${VM_LL[n]}" "$@" >"$TMP/out" 2>&1 || because "vport add: $(cat "$TMP/out")"
}

# Applies the policy on stdin.
apply() {
    cat >"$TMP/policy.dfw"
    ctl policy apply --force="${APPLY_FORCE:-lost-denial,void-denial}" "$TMP/policy.dfw" \
        >"$TMP/out" 2>&1 ||
        because "policy apply: $(cat "$TMP/out")"
}

# apply_open PORT...: allows everything out; allows pings and these TCP and UDP ports in
apply_open() {
    {
        echo "default in drop"
        echo "default out drop"
        echo "tier test {"
        echo "    all-out: allow out"
        echo "    ping-in: allow in service icmp-echo, icmp6-echo"
        for port in "$@"; do
            echo "    tcp-$port: allow in service tcp $port, udp $port"
        done
        echo "}"
    } | apply
}

generation() {
    { ctl -j status || (($? == 1)); } | jq -r .generation | as_number
}

# Prints the number of frames that have taken the bypass.
bypassed() {
    bpftool -j map lookup pinned "$PINS/bypass_counts" key 0 0 0 0 |
        jq '[.formatted.values[].value.bypassed] | add'
}

# dropped VPORT REASON: prints the number of dropped packets, of both directions
dropped() {
    ctl -j stats "$1" |
        jq --arg r "$2" '[.. | objects | select(.reason? == $r) | .packets] | add // 0' | as_number
}

flows() {
    ctl -j flow list "$@" | jq length | as_number
}

# ways FROM HOOK WAY: frames; FROM is an uplink, and HOOK is xdp
ways() {
    ctl -j uplink list --counters | jq --arg f "$1" --arg h "$2" --arg w "$3" \
        '[.[] | select(.uplink == $f and .hook == $h) |
            .outcomes[] | select(.outcome == $w) | .frames] | add // 0' | as_number
}
# grows FROM HOOK WAY command...: frames went that way meanwhile; stays: none did
grows() {
    local from=$1 hook=$2 way=$3 before after
    shift 3
    before=$(ways "$from" "$hook" "$way")
    "$@" || return 1
    after=$(ways "$from" "$hook" "$way")
    ((after > before)) || because "$from $hook $way: still $after; $(ctl uplink list --counters)"
}
stays() {
    local from=$1 hook=$2 way=$3 before after
    shift 3
    before=$(ways "$from" "$hook" "$way")
    "$@" || return 1
    after=$(ways "$from" "$hook" "$way")
    ((after == before)) || because "$from $hook $way: $before, then $after"
}
# Like `grows`, but repeats the command until frames go that way. XDP's path to a vport lasts a
# second, so a few frames may all miss it. The command itself must succeed each time.
soon_grows() {
    local before status=0
    # shellcheck disable=SC2317
    grown_or_failed() {
        "${@:4}" || { status=1 && return 0; }
        (($(ways "$1" "$2" "$3") > before))
    }
    before=$(ways "$1" "$2" "$3")
    until_true 30 grown_or_failed "$@" ||
        because "$1 $2 $3: still $before; $(ctl uplink list --counters)" || return 1
    return "$status"
}
# hooked UPLINK HOOK
hooked() { [[ $(hook_of "$1") == "$2" ]] || because "$(ctl uplink list)"; }
hook_of() { ctl -j uplink list | jq -r --arg n "$1" '.[] | select(.name == $n) | .hook'; }

# ---- other builds --------------------------------------------------------------------------------

# build_of COMMIT [-O0]: builds the commit's daemons, dfwctl and dfw-follow once, and prints their
# folder. -O0 takes a third of the time, and leaves the datapath as it is.
build_of() (
    local folder=$BUILD/former/$1${2:-}
    # Two tests may want the same build at once.
    mkdir -p "$BUILD/former" && exec 9>"$folder.lock" && flock 9 || return 1
    if [[ ! -x $folder/build/dfw-follow ]]; then
        rm -rf "$folder" && mkdir -p "$folder" &&
            git -C "$ROOT" archive "$1" | tar x -C "$folder" || return 1
        CFLAGS=${2:--O2} make -s -C "$folder" WERROR= ${2:+FORTIFY=} \
            build/{dfwd,dfwctl,dfwsyncd,dfw-follow} >"$TMP/make" 2>&1 ||
            { tail -n 5 "$TMP/make" >&2; return 1; }
    fi
    echo "$folder/build"
)
# release PATTERN: prints the newest such release before this commit. Prints nothing without git or
# the repository's history.
release() {
    ! command -v git >/dev/null ||
        git -C "$ROOT" log -1 --format=%h --grep="^Release $1\$" HEAD^ 2>/dev/null
}
# Builds this tree with a later layout version, to stand for the next release, and prints the
# programs' folder.
later_build() {
    make -s -C "$ROOT" build/selftests/later/{dfwd,dfwctl,dfwsyncd} >"$TMP/make" 2>&1 ||
        { tail -n 5 "$TMP/make" >&2; return 1; }
    echo "$ROOT/build/selftests/later"
}

# newer_package FROM TO: repacks a Debian package with a higher version
newer_package() {
    local tree=$TMP/newer
    rm -rf "$tree" && dpkg-deb -R "$1" "$tree" &&
        sed -i 's/^Version: .*/&+newer/; s/ dfw (= [^)]*/&+newer/' "$tree/DEBIAN/control" &&
        dpkg-deb --root-owner-group -Znone -b "$tree" "$2" >/dev/null ||
        because "cannot make a newer $1"
}

# Restarts dfwd on pins that seem to be another build's, so that it moves all flows into new maps.
dfwd_takes_over() { dfwd_end TERM && dfwd_start_with_new_maps "$@"; }
dfwd_start_with_new_maps() {
    local layout before
    before=$(bpftool -j map show pinned "$PINS/flows" | jq .id)
    # `maps` of struct dfw_layout
    read -r -a layout < <(bpftool -j map lookup pinned "$PINS/layout" key 0 0 0 0 |
        jq -r '.value | .[4] = "0" | join(" ")')
    bpftool map update pinned "$PINS/layout" key 0 0 0 0 value "${layout[@]}" && dfwd_start "$@" &&
        [[ $(bpftool -j map show pinned "$PINS/flows" | jq .id) != "$before" ]]
}

# ---- clients -------------------------------------------------------------------------------------

# background NAME command...: the output goes to $TMP/NAME, the PID to $LAST. The PID must be the
# command's own, so that a kill leaves nothing behind. So in_vm and its like exec the command.
background() {
    local name=$1
    shift
    # Truncate the file now, or a waiting caller could find the output of the last run.
    : >"$TMP/$name"
    {
        EXEC="exec"
        [[ $(type -t "$1") != file ]] || exec "$@"
        "$@"
    } >"$TMP/$name" 2>&1 </dev/null &
    LAST=$!
    PIDS+=("$LAST")
}

# watch_events [options of watch]: the events in $TMP/watch, a JSON object a line. Other messages,
# such as dfwd's end, go to another file, because they would stop jq. watch misses the events before
# its connection, so this waits for that.
watch_events() {
    background watch events_only "$@"
    until_true 30 has_watcher || because "watch does not connect: $(cat "$TMP/watch.said")"
}
has_watcher() { in_host ss -Hx | grep -qF "/$ID/events.sock"; }
events_only() { ctl -j watch "$@" 2>"$TMP/watch.said"; }

# probe_says WORDS SPACE command...: the probe ends with these words. A neighbour request that began
# earlier may run out meanwhile. The kernel then fails the probe unsent, so it runs once more.
probe_says() {
    local said _
    for _ in 1 2; do
        said=$(ip netns exec "$2" "${@:3}" 2>&1)
        [[ $said != *"$1"* ]] || return 0
        [[ $said == *"No route to host"* || $said == *" errors, "* ]] || break
    done
    because "$2: ${*:3}: not \"$1\", but: ${said//$'\n'/ }"
}
# opens SPACE ADDRESS PORT: a TCP connection opens. `closed` and `refused` tell how it does not.
opens() { probe_says succeeded "$1" nc -nvz -w 10 "$2" "$3" && has_answered "$2"; }
# knocks_at SPACE ADDRESS PORT: sends a SYN, and does not judge the outcome
knocks_at() { ip netns exec "$1" nc -z -w 1 "$2" "$3" >/dev/null 2>&1 || :; }

# Silence shows a firewall only if the address could answer. That is the control of `closed` and
# `no_ping`: a namespace of the test has the address, and becomes OWNER. An address in a guest or
# behind NAT must have answered before, which `has_answered ADDRESS` notes.
has_answered() { echo "$1" >>"$TMP/answered-addresses"; }
could_answer() {
    for OWNER in ${SPACES[@]+"${SPACES[@]}"}; do
        [[ -z $(ip -n "$OWNER" -o addr show up to "${1%\%*}" 2>/dev/null) ]] || return 0
    done
    OWNER=
    grep -qsxF "$1" "$TMP/answered-addresses" ||
        because "no namespace has $1, and it has never answered"
}
# tcp_listens SPACE PORT
tcp_listens() {
    local port
    printf -v port %04X "$2"
    ip netns exec "$1" grep -qs ":$port 0*:0000 0A" /proc/net/tcp /proc/net/tcp6
}
# closed SPACE ADDRESS PORT [option of nc].. : TCP times out although a server listens. If the test
# has no server there, one runs meanwhile. A refusal or any other error fails.
closed() {
    local OWNER server='' status
    could_answer "$2" || return 1
    if [[ $OWNER ]] && ! tcp_listens "$OWNER" "$3"; then
        ip netns exec "$OWNER" nc -dlkn "$2" "$3" >/dev/null 2>&1 &
        server=$!
        PIDS+=("$server")
        until_true 30 tcp_listens "$OWNER" "$3" || because "nothing listens on $2:$3" || return 1
    fi
    probe_says "timed out" "$1" nc -nvz -w 1 "${@:4}" "$2" "$3"
    status=$?
    [[ -z $server ]] || { kill -9 "$server" && wait "$server"; } 2>/dev/null
    return "$status"
}
refused() { probe_says refused "$1" nc -nvz -w 10 "$2" "$3"; }
pings() { probe_says ", 1 received" "$1" ping -n -q -c 1 -W 10 "$2" && has_answered "$2"; }
# resolves SPACE ADDRESS MAC: its neighbour discovery, ARP or ND, finds that MAC
resolves() {
    # shellcheck disable=SC2317
    found() {
        ip netns exec "$1" ping -n -q -c 1 -W 1 "$2" >/dev/null 2>&1
        ip -n "$1" neigh show "$2" | grep -q "$3"
    }
    until_true 30 found "$@" || because "$1 finds no MAC of $2: $(ip -n "$1" neigh show "$2")"
}
# no_ping SPACE ADDRESS [option of ping]..: the ping is sent, and neither an answer nor an error
# comes back.
NO_ECHO=" 0 received, 100% packet loss"
no_ping() {
    local OWNER
    could_answer "$2" && probe_says "$NO_ECHO" "$1" ping -n -q -c 1 -W 1 "${@:3}" "$2"
}

# listen SPACE PORT: a server that accepts, echoes and stays
listen() {
    background "listen-$1-$2" exec ip netns exec "$1" /usr/bin/python3 "$HERE/support/peer.py" \
        echo "$2"
    until_true 30 grep -q ready "$TMP/listen-$1-$2" || because "no server on $1:$2"
}

# A TCP connection that lives: `talk NAME SPACE ADDRESS PORT [FIRST_DSCP LATER_DSCP]` begins it,
# `talks NAME` says a round trip passed since.
talk() {
    background "talk-$1" exec ip netns exec "$2" /usr/bin/python3 "$HERE/support/peer.py" talk \
        "${@:3}"
    until_true 30 grep -qx 0 "$TMP/talk-$1" || because "no connection of $2 to $3:$4" || return 1
    has_answered "$3"
}
# Counts the round trips, which are numbered lines. An error message is none.
count_of() { { grep -c '^[0-9][0-9]*$' "$TMP/talk-$1" || :; } | as_number; }
talks() {
    local before
    before=$(count_of "$1")
    # shellcheck disable=SC2317
    more_than() { (($(count_of "$1") > $2 + 2)); }
    until_true 30 more_than "$1" "$before" ||
        because "connection $1 stands still: $(tail -n 1 "$TMP/talk-$1")"
}
# run_guest IMAGE [option of guest.sh boot..]: boots it and passes on its output, TAP lines too.
guest_over() { ! kill -0 "$LAST" || grep -q '^guest: exit' "$TMP/console" || not nap 1; }
# A guest whose tests fail says which.
guest_ended() {
    grep -q '^guest: exit 0\s*$' "$TMP/console" ||
        { ((FAILED)) && grep -q '^guest: exit 1\s*$' "$TMP/console"; } ||
        because "it does not: $(tail -n 3 "$TMP/console" | tr '\n' ' ')"
}
run_guest() {
    background console "$HERE/support/qemu/guest.sh" boot "$@"
    until_true "${GUEST_SECONDS:-800}" guest_over
    tr -d '\r' <"$TMP/console" | grep -v '^guest: exit 0$'
    FAILED=$(grep -c '^not ok' "$TMP/console")
    it "the guest ends by itself" guest_ended
}

# ---- other people's software ---------------------------------------------------------------------

# Runs programs in a terminal of 24 lines. The private tmux server stays in the foreground, so it
# ends with the test. tmux sets TERM.
mux() { env -u TMUX tmux -f /dev/null -S "$TMP/tmux" "$@"; }
# mux_runs COLUMNS COMMAND
mux_runs() {
    background server env -u TMUX tmux -f /dev/null -S "$TMP/tmux" -D
    until_true 30 test -S "$TMP/tmux"
    mux new-session -d -x "$1" -y 24 "$2" || because "no tmux"
}
screen() { mux capture-pane -p >"$TMP/screen"; }
shown() { screen && grep -Eq -- "$1" "$TMP/screen"; }
shows() { until_true 60 shown "$1" || because "$1: $(cat "$TMP/screen")"; }

# keepalived_on N PRIORITY: VRRP between VMs for 10.77.0.200. OPTION: one more line for it
KEEPALIVED=()
keepalived_on() {
    cat >"$TMP/keepalived$1.conf" <<EOC
vrrp_instance test {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority $2
    advert_int 0.5
    garp_master_delay 1
    ${OPTION:-}
    virtual_ipaddress {
        10.77.0.200/24
    }
}
EOC
    background "keepalived$1" in_vm "$1" keepalived \
        --dont-fork --log-console --use-file="$TMP/keepalived$1.conf" --vrrp --pid="$TMP/k$1" \
        --vrrp_pid="$TMP/kv$1"
    KEEPALIVED[$1]=$LAST
}
keepalived_end() {
    kill "${KEEPALIVED[$1]}" && until_true 30 not is_child "${KEEPALIVED[$1]}"
}

# lock_flows PINS-OF-VPORT 1|0: takes or frees the lock of each flow, as another CPU would. The
# flows must be idle, since each is read and written back.
lock_flows() {
    /usr/bin/python3 - "$1/flows" "$2" "$(bpftool -j map show pinned "$1/flows")" <<'PY'
import ctypes, json, sys
pin, held, info = sys.argv[1].encode(), int(sys.argv[2]), json.loads(sys.argv[3])
BPF_EXIST = ctypes.c_uint64(2)
libbpf = ctypes.CDLL("libbpf.so.1")
flows = libbpf.bpf_obj_get(pin)
assert flows >= 0
keys, key = [None], ctypes.create_string_buffer(info["bytes_key"])
while libbpf.bpf_map_get_next_key(flows, keys[-1], key) == 0:
    keys.append(key.raw)
flow = (ctypes.c_uint8 * info["bytes_value"])()
for key in keys[1:]:
    # A flow begins with its lock, whose lowest bit is DFW_LOCK_HELD.
    if libbpf.bpf_map_lookup_elem(flows, key, flow) == 0:
        flow[0] = flow[0] & ~1 | held
        libbpf.bpf_map_update_elem(flows, key, flow, BPF_EXIST)
PY
}
# No round trip ends from now on. Retransmissions are up to 200 ms apart at first: a second is many
# of them.
silent() {
    local before after
    sleep 0.3
    before=$(count_of "$1")
    sleep 1
    after=$(count_of "$1")
    # A stalled client may only now have read the last answer that passed.
    if ((after == before + 1)); then
        before=$after
        sleep 1
        after=$(count_of "$1")
    fi
    ((before > 0)) || because "connection $1 has never worked" || return 1
    ((before == after)) || because "connection $1 goes on: $before, then $after"
}

# Datagrams from one end to two ports of the other, of which a policy lets only one through:
# leak_watch FROM TO ADDRESS GOOD BAD [trickle] begins, no_leak ends it and checks which datagrams
# arrived.
leak_watch() {
    LEAK_GOOD=$3/$4
    LEAK_BAD=$3/$5
    background leak-count exec ip netns exec "$2" /usr/bin/python3 "$HERE/support/peer.py" count \
        "$LEAK_GOOD" "$LEAK_BAD"
    LEAK_COUNT=$LAST
    until_true 30 grep -q ready "$TMP/leak-count" || because "no receiver" || return 1
    background leak-flood exec ip netns exec "$1" /usr/bin/python3 "$HERE/support/peer.py" \
        "${6:-flood}" "$LEAK_GOOD" "$LEAK_BAD"
    LEAK_FLOOD=$LAST
}
no_leak() {
    local good bad
    # A cable that is new carries nothing at first: the bridge's port is not forwarding yet, and a
    # neighbour request sent then is repeated only a second later.
    until_true 30 grep -q "^first $LEAK_GOOD\$" "$TMP/leak-count" ||
        because "nothing arrived at all" || return 1
    sleep 0.5
    kill "$LEAK_FLOOD"
    sleep 0.2
    kill "$LEAK_COUNT"
    until_true 30 grep -q "^$LEAK_BAD " "$TMP/leak-count" || because "no count" || return 1
    good=$(awk -v t="$LEAK_GOOD" '$1 == t { print $2 }' "$TMP/leak-count")
    bad=$(awk -v t="$LEAK_BAD" '$1 == t { print $2 }' "$TMP/leak-count")
    ((bad == 0)) || because "$bad forbidden datagrams arrived (and $good allowed ones)"
}

# ---- dfwd and devices ----------------------------------------------------------------------------

# Causes enough device events to overflow dfwd's netlink socket.
much_to_tell() {
    for _ in {1..4000}; do
        echo "link set up0 mtu 1400"
        echo "link set up0 mtu 1500"
    done | ip -n "$HOST" -batch -
}
# told LINES TEXT: dfwd's log has TEXT after its first LINES lines
told() { grep -q "$2" <(tail -n +$(($1 + 1)) "$LOG"); }

# ---- refusals ------------------------------------------------------------------------------------

# refuses STATUS PATTERN command...: it fails with that exit status ("1,2": one of these) and says
# something that matches
refuses() {
    local status=$1 pattern=$2 got
    shift 2
    "$@" >"$TMP/out" 2>"$TMP/err" </dev/null
    got=$?
    [[ ,$status, == *,$got,* ]] ||
        { because "exit status $got, not $status: $* ($(head -c 300 "$TMP/err"))"; return 1; }
    grep -Eiq -- "$pattern" "$TMP/err" ||
        because "says \"$(head -c 300 "$TMP/err")\", nothing like \"$pattern\""
}

# Prints the whole enforced state. An error must not change it.
enforced() {
    ctl -j vport list | jq 'map(del(.flows, .live_flows, .half_open_evictions, .vm_stopped))'
    ctl -j policy show
    for vport in $(ctl -j vport list | jq -r '.[].name'); do
        ctl -j rules "$vport" | jq 'del(.. | .packets?, .bytes?, .flows?, .last_hit_ms?, .age_ms?)'
    done
    generation
}
unchanged() {
    local before after
    before=$(enforced 2>&1) || because "the state cannot be read: $before" || return 1
    "$@" || return 1
    after=$(enforced 2>&1)
    [[ $before == "$after" ]] ||
        because "something changed: $(diff <(echo "$before") <(echo "$after") | head -n 5 |
            tr '\n' ' ')"
}

# ---- a browser -----------------------------------------------------------------------------------

# browser_up SPACE URL: starts a browser that keeps running, see support/browser.py
browser_up() {
    local space=$1
    coproc BROWSER {
        exec ip netns exec "$space" /usr/bin/python3 "$HERE/support/browser.py" "$TMP/chromium" \
            2>"$TMP/browser"
    }
    PIDS+=("$BROWSER_PID")
    read -r -u "${BROWSER[0]}" SAID && browse open "$2"
}
# browse WORDS: sends a line to the browser, and puts the answer in SAID
browse() {
    echo "$*" >&"${BROWSER[1]}" && read -r -u "${BROWSER[0]}" SAID ||
        because "no browser: $(tail -n 3 "$TMP/browser")"
}
# sees_all PATTERN..: waits until the page matches all patterns
sees_all() {
    local pattern
    for pattern; do
        browse until "RegExp(String.raw\`$pattern\`).test(document.documentElement.outerHTML)" ||
            return 1
        [[ $SAID == true ]] || because "no $pattern: $SAID" || return 1
    done
}

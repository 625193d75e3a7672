#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Real LXC with dfw's hook: a container runs only when its device is enforced, under any name, and
# `vport adopt` finds those that run without a vport.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
command -v lxc-start lxc-info >/dev/null || skip_all "no lxc"
[[ $(busybox 2>&1) == *nc* ]] || skip_all "no busybox with nc"
C=${ID}c
host_up
ip -n "$HOST" addr add 10.77.0.250/24 dev br0

# ---- containers ----------------------------------------------------------------------------------

# LXC looks for bridges in /sys, which shows the namespace that it was mounted in.
mkdir "$TMP"/{groups,bpf}
lxc() {
    # shellcheck disable=SC2016
    DFW_HOOK_INSTANCE=$ID DFW_HOOK_DFWCTL=$DFWCTL DFW_HOOK_LOG=$TMP/log DFW_HOOK_LXC=$TMP/lxc \
        nsenter --net="/run/netns/$HOST" \
        unshare --mount --propagation private bash -c '
        mount --rbind /sys/fs/cgroup "$1/groups" && mount --bind /sys/fs/bpf "$1/bpf" &&
            mount -t sysfs none /sys && mount --rbind "$1/groups" /sys/fs/cgroup &&
            mount --bind "$1/bpf" /sys/fs/bpf && shift && exec "$@"' - "$TMP" "$@"
}
# container NAME LAST: it echoes on ports 7000 and 7001
container() {
    local root=$TMP/lxc/$1/rootfs
    mkdir -p "$root"/{bin,dev,proc,sys,tmp,etc} && cp "$(command -v busybox)" "$root/bin/busybox" &&
        ln -sf busybox "$root/bin/sh"
    printf '%s\n' '#!/bin/sh' 'busybox nc -ll -p 7001 -e busybox cat &' \
        'exec busybox nc -ll -p 7000 -e busybox cat' \
        >"$root/bin/serve"
    chmod +x "$root/bin/serve"
    cat >"$TMP/lxc/$1/config" <<END
lxc.uts.name = $1
lxc.rootfs.path = dir:$root
lxc.init.cmd = /bin/serve
lxc.mount.auto = proc:mixed
lxc.apparmor.profile = unconfined
lxc.net.0.type = veth
lxc.net.0.link = br0
lxc.net.0.flags = up
lxc.net.0.hwaddr = 02:00:00:00:77:0$2
lxc.net.0.ipv4.address = 10.77.0.$2/24
lxc.net.0.script.up = $ROOT/contrib/hooks/lxc
END
}
start() {
    lxc timeout 60 lxc-start -P "$TMP/lxc" -n "$1" -o "$TMP/lxc.log" -l debug >"$TMP/out" 2>&1 ||
        because "$1 does not start: $(grep -E 'dfw:|ERROR' "$TMP/lxc.log" | head -n 3)"
}
stop() { lxc lxc-stop -k -P "$TMP/lxc" -n "$1" >/dev/null 2>&1; }
device_of() { lxc lxc-info -P "$TMP/lxc" -n "$1" | awk '$1 == "Link:" { print $2 }'; }
leave() {
    local status=$?
    trap - EXIT
    stop "$C"1
    (exit "$status")
    cleanup
}
trap leave EXIT
# A container that has just started may not listen yet.
enforced() { until_true 30 opens "$HOST" 10.77.0.1 7000 && closed "$HOST" 10.77.0.1 7001; }
guarded() {
    ctl vport on "$(device_of "$C"1)" --wait 10 | grep -q "$C"1 ||
        because "$(device_of "$C"1): $(ctl vport list)"
}

# ---- tests ---------------------------------------------------------------------------------------

container "$C"1 1
not_alone() {
    not start "$C"1 && grep -q "dfw: ${C}1 does not start: " "$TMP/lxc.log" ||
        because "it starts: $(cat "$TMP/lxc.log")"
}
it "without dfwd a container does not start, and LXC's log says why" not_alone
must "dfwd starts" dfwd_start
adopt() { lxc "$DFWCTL" -i "$ID" "$@" vport adopt >"$TMP/out" 2>"$TMP/err"; }
no_policy() {
    sed -i '/script.up/d' "$TMP/lxc/${C}1/config" && start "$C"1 &&
        until_true 30 opens "$HOST" 10.77.0.1 7001 || return 1
    lxc "$DFWCTL" -i "$ID" vport adopt --yes >"$TMP/out" 2>&1
    [[ $? == 2 ]] && grep -q "there is no policy yet" "$TMP/out" && opens "$HOST" 10.77.0.1 7001 ||
        because "$(cat "$TMP/out")"
}
it "without a policy, vport adopt does not cut off running containers" no_policy
proposed() {
    apply_open 7000 && adopt || because "$(cat "$TMP/err")" || return 1
    [[ $(cat "$TMP/out") == "${C}1 --mac 02:00:00:00:77:01 --ip 10.77.0.1 --dev veth"* &&
            $(ctl -j vport list) == "[]" ]] ||
        because "$(cat "$TMP/out")"
}
it "vport adopt proposes a vport for a container that runs, and adds none unasked" proposed
added() {
    adopt --json &&
        jq -e --arg name "${C}1" \
            '.proposed[0].name == $name and .proposed[0].ips == ["10.77.0.1"] and .added == []' \
            "$TMP/out" >/dev/null ||
        because "$(cat "$TMP/out")" || return 1
    lxc "$DFWCTL" -i "$ID" -j vport adopt --yes >"$TMP/out" &&
        jq -e --arg name "${C}1" '.added == [$name]' "$TMP/out" >/dev/null && enforced ||
        because "${FAIL_REASON:-$(cat "$TMP/out")}" || return 1
    lxc "$DFWCTL" -i "$ID" -j vport adopt --yes >"$TMP/out" &&
        jq -e '.proposed == [] and .added == []' "$TMP/out" >/dev/null ||
        because "again: $(cat "$TMP/out")"
}
it "with --yes it adds it, once" added
hooked_up() {
    local before
    before=$(device_of "$C"1)
    stop "$C"1
    container "$C"1 1 && start "$C"1 && [[ $(device_of "$C"1) != "$before" ]] && guarded && enforced
}
it "the container starts again with another device, and has its vport there" hooked_up
new() { stop "$C"1 && ctl vport del "$C"1 >/dev/null && start "$C"1 && guarded && enforced; }
it "a new container gets a vport by its configuration" new
routed() {
    local config=$TMP/lxc/${C}1/config
    stop "$C"1 && echo 'lxc.net.0.veth.ipv4.route = 10.78.0.0/24' >>"$config" && start "$C"1 &&
        ctl -j vport list | jq -e '.[0].ips == ["10.77.0.1", "10.78.0.0/24"]' >/dev/null &&
        sed -i '/route/d' "$config" || because "${FAIL_REASON:-$(ctl vport list)}"
}
it "its vport has the prefixes that the host routes to it" routed
second_nic() {
    local config=$TMP/lxc/${C}1/config lines
    ctl vport set "$C"1 --tag +env=test >/dev/null && stop "$C"1 || return 1
    lines=$(sed -n '/address/d; s/77:01/78:01/; s/net\.0/net.1/p' "$config")
    echo "$lines" >>"$config" && start "$C"1 &&
        ctl -j vport list | jq -e 'map([.vm_id, .tags.env]) | length == 2 and
            unique == [["lxc/020000007701", "test"]]' >/dev/null ||
        because "${FAIL_REASON:-$(ctl vport list)}"
}
it "an operator's tag outlasts a restart, and a new NIC gets it" second_nic
only_existing() {
    stop "$C"1 && DFW_HOOK_ADOPT=no start "$C"1 && stop "$C"1 &&
        ctl vport del "$C"1:1 >/dev/null && DFW_HOOK_ADOPT=no not start "$C"1
}
it "with ADOPT=no, a container starts only with vports that exist" only_existing
it "dfw-follow refuses to follow LXC" \
    refuses 1 "install its hook" in_host "$BUILD/dfw-follow" -i "$ID" lxc --once

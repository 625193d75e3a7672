#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Real Incus with dfw's hook, on a machine of Debian 13: a container runs only when its device is
# enforced. The packages are those made here, so they also show that they run with newer libraries.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root
export DFW_BUILD=$BUILD
reason=$("$HERE/machine/machine.sh" need trixie) || skip_all "$reason"
PACKAGE=("$BUILD"/deb/dfw_*.deb)
[[ -f ${PACKAGE[0]} ]] || skip_all "needs make deb"
# shellcheck source=selftests/machine/tests.sh
. "$HERE/machine/tests.sh"

installed() {
    saying "$MACHINE" new "$M" trixie && cp "${PACKAGE[0]}" "$M/root/root/dfw.deb" &&
        saying "$MACHINE" run "$M" sh -c 'export DEBIAN_FRONTEND=noninteractive
            apt-get update -qq && apt-get install -y -qq --no-install-recommends \
                incus-base python3 busybox-static /root/dfw.deb'
}
must "Incus and dfw install" installed
must "the machine boots" boots
# An image of two files: it echoes on ports 7000 and 7001.
configured() {
    cat >"$M/root/root/set-up" <<'EOF'
set -e
ip link add br0 type bridge
ip addr add 10.0.0.254/24 dev br0
ip link set br0 up
incus admin init --preseed <<P
storage_pools: [{name: default, driver: dir}]
profiles:
- name: default
  config: {raw.lxc: lxc.hook.start-host=/usr/share/dfw/hooks/incus}
  devices:
    root: {type: disk, pool: default, path: /}
    eth0: {type: nic, nictype: bridged, parent: br0, name: eth0}
P
cd "$(mktemp -d)"
mkdir -p rootfs/{bin,sbin,dev,proc,sys,etc,tmp,root,run}
cp /bin/busybox rootfs/bin/busybox
ln -s busybox rootfs/bin/sh
cat >rootfs/sbin/init <<I
#!/bin/sh
busybox ip addr add 10.0.0.11/24 dev eth0
busybox ip link set eth0 up
busybox nc -ll -p 7001 -e busybox cat &
exec busybox nc -ll -p 7000 -e busybox cat
I
chmod +x rootfs/sbin/init
printf 'architecture: x86_64\ncreation_date: 1700000000\n' >metadata.yaml
tar -czf image.tar.gz metadata.yaml rootfs
incus image import image.tar.gz --alias tiny
incus create tiny web1 -c user.dfw.tag=app=web -c user.dfw.ip=10.0.0.11
EOF
    saying on bash /root/set-up
}
must "a container" configured

starts() { saying on incus start web1; }
stops() { saying on incus stop --force web1; }
# After a failed start, Incus lists a container as running or broken until it has cleaned up.
is_stopped() { [[ $(on incus list -f csv -c s) == STOPPED ]]; }
without_dfwd() {
    on systemctl stop dfwd && not starts && until_true 30 is_stopped ||
        because "it runs: $(on incus list -f csv)" || return 1
    FAIL_REASON=
    on systemctl start dfwd && ready
}
it "without dfwd the container does not start" without_dfwd
device() { on incus config get web1 volatile.eth0.host_name; }
decided() {
    [[ $(on dfwctl -j vport on "$(device)" | jq -r '.[0].vport') == web1 ]] ||
        because "$(device): $(on dfwctl vport list)" || return 1
    until_true 30 on nc -z -w 2 10.0.0.11 7000 &&
        [[ $(on nc -nvz -w 1 10.0.0.11 7001 2>&1) == *"timed out"* ]] ||
        because "$(on dfwctl stats web1)"
}
guarded() {
    on dfwctl policy apply - <<<"default in drop
default out allow
group web { tag app=web }
web: allow in to web service tcp 7000" >"$TMP/out" 2>&1 && starts && decided ||
        because "${FAIL_REASON:-$(cat "$TMP/out")}"
}
it "it starts with a vport that has its address and tags, and the policy decides" guarded
again() { before=$(device) && stops && starts && [[ $(device) != "$before" ]] && decided; }
it "...also when Incus gives its device another name" again
proposed() {
    on dfwctl vport del web1 >/dev/null
    on /usr/share/dfw/hooks/incus list >"$TMP/out" &&
        grep -q '^web1 .*--ip 10.0.0.11 .*--tag app=web' "$TMP/out" ||
        because "$(cat "$TMP/out")"
}
it "a vport is proposed for a running container that has none" proposed
stops

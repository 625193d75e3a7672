#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# OVN 23.03.1 with Open vSwitch 3.1.0: a port that is unplugged and plugged again loses the state of
# its connections, even on the same chassis. A migration has the same effect.
#
# An `allow-related` ACL has admitted a connection to a server that may begin none. Afterwards, the
# server's data are dropped, until a segment of the client lets conntrack pick the connection up.
#
# Output seen:
#   before, from the server: arrives
#   after, on a new connection: arrives
#   after, from the server: stalls
#   after the client has spoken: arrives
#
# Needs Debian 12, root, python3 and /dev/net/tun. Exit status 1: OVN behaves differently now.
# 77: it cannot run here.
set -euo pipefail
PACKAGES=(ovn-{central,common,host}"=23.03.1-1~deb12u2"
    openvswitch-{common,switch}"=3.1.0-2+deb12u1" ethtool)
[[ $(id -u) == 0 ]] || { echo "needs root"; exit 77; }
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir partial
# Download the packages and their missing dependencies. Nothing is installed.
apt-get install -qq -y --download-only --reinstall --allow-downgrades --no-install-recommends \
    -o Debug::NoLocking=1 -o APT::Sandbox::User=root -o "Dir::Cache::archives=$folder" \
    "${PACKAGES[@]}" >apt.log 2>&1 || { tail -n 1 apt.log; exit 77; }
for package in *.deb; do dpkg-deb -x "$package" .; done
machine=$(uname -m)-linux-gnu
export LD_LIBRARY_PATH=$folder/usr/lib/$machine:$folder/lib/$machine
export PATH=$folder/usr/sbin:$folder/usr/bin:$folder/sbin:$folder/bin:$PATH
export {OVS,OVN}_{RUN,LOG,SYSCONF}DIR="$folder"

cat >switch.sh <<'END'
mount -t tmpfs none /run
for pair in db=openvswitch/vswitch ovnnb_db=ovn/ovn-nb ovnsb_db=ovn/ovn-sb; do
    ovsdb-tool create "${pair%=*}" "usr/share/${pair#*=}.ovsschema"
    ovsdb-server --detach --no-chdir "${pair%=*}" "--remote=punix:${pair%=*}.sock"
done
ovs-vsctl --no-wait init -- set open_vswitch . external_ids:system-id=one \
    external_ids:ovn-{bridge-datapath-type=netdev,remote="unix:$PWD/ovnsb_db.sock"} \
    external_ids:ovn-encap-{type=geneve,ip=127.0.0.1}
for daemon in usr/lib/openvswitch-switch/ovs-vswitchd ovn-northd ovn-controller; do
    $daemon --detach
done
ovs-vsctl wait-until bridge br-int
ovn-nbctl ls-add lan -- acl-add lan to-lport 1 'outport == "vm1" && tcp.dst == 80' allow-related \
    -- acl-add lan from-lport 1 'inport == "vm1" && ip' drop
for n in 1 2; do
    ip netns add vm$n
    ip link add vm$n up type veth peer name eth0 address 02:00:00:00:00:0$n netns vm$n
    ip netns exec vm$n sh -ec "ip address add 192.0.2.$n/24 dev eth0; ip link set eth0 up
        ethtool -K eth0 tx off >&2"
    ovn-nbctl lsp-add lan vm$n -- lsp-set-addresses vm$n "02:00:00:00:00:0$n 192.0.2.$n"
done
python3 talk.py
END
cat >talk.py <<'END'
import ctypes, socket, subprocess

def change(commands):
    subprocess.run(["sh", "-ec", commands + "; ovn-nbctl --wait=hv sync"], check=True)

def plug(vm):
    change(f"ovs-vsctl add-port br-int {vm} -- set interface {vm} external_ids:iface-id={vm};"
           f"ovs-vsctl wait-until interface {vm} external_ids:ovn-installed=true")

def socket_of(vm):
    with open("/run/netns/" + vm) as space:
        ctypes.CDLL(None).setns(space.fileno(), 0)
    return socket.socket()

def connect():
    client = socket_of("vm2")
    client.connect(("192.0.2.1", 80))
    return client, listener.accept()[0]

def report(name, client, server, seconds=30):
    server.send(b"x")
    client.settimeout(seconds)
    try:
        print(name + ":", client.recv(9) and "arrives")
    except TimeoutError:
        print(name + ": stalls")

plug("vm1")
plug("vm2")
listener = socket_of("vm1")
listener.bind(("", 80))
listener.listen()
old = connect()
report("before, from the server", *old)
change("sleep 1; ovs-vsctl del-port vm1; ovn-nbctl wait-until logical_switch_port vm1 up=false")
plug("vm1")
report("after, on a new connection", *connect())
report("after, from the server", *old, 10)
old[0].send(b"x")
report("after the client has spoken", *old)
END
timeout -s KILL 180 unshare --net --mount-proc --pid --kill-child bash -e switch.sh >out 2>log ||
    { tail -n 3 log; exit 77; }
cat out
diff - out <<'END' || { echo "OVN behaves differently now"; exit 1; }
before, from the server: arrives
after, on a new connection: arrives
after, from the server: stalls
after the client has spoken: arrives
END

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# libpcap 1.10.3 (Debian 12): the capture filter `vlan 7` matches no received frame of that VLAN if
# it is compiled for a link type instead of an open device.
#
# Linux moves the outer tag out of a frame before a packet socket's filter runs. libpcap looks for
# it there only if it has opened a device, which needs privileges. Otherwise it tests the frame's
# bytes, which is right for a file. Both programs are for Ethernet, and the kernel accepts both.
#
# Output seen:
#   compiled with -i v1: 1 of 1 tagged frames
#   compiled with -y EN10MB: 0 of 1 tagged frames
#
# Needs Debian 12, root, python3 and veth. Exit status 1: libpcap or the kernel behaves differently.
# 77: it cannot run here.
set -euo pipefail
PACKAGES=(tcpdump=4.99.3-1 libpcap0.8=1.10.3-1)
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
export LC_ALL=C

unshare --net python3 - <<'END' | tee out
import ctypes, select, socket, struct, subprocess

SO_ATTACH_FILTER, ETH_P_ALL = 26, 3
subprocess.run("ip link add v0 up type veth peer v1 && ip link set v1 up", shell=True, check=True)
for options in "-i v1", "-y EN10MB":
    text = subprocess.check_output(["tcpdump", *options.split(), "-ddd", "vlan 7"], text=True)
    lines = text.splitlines()[1:]
    code = b"".join(struct.pack("HBBI", *map(int, line.split())) for line in lines)
    buffer = ctypes.create_string_buffer(code)
    sender, receiver = (socket.socket(socket.AF_PACKET, socket.SOCK_RAW) for _ in range(2))
    program = struct.pack("HP", len(lines), ctypes.addressof(buffer))
    receiver.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)
    receiver.bind(("v1", ETH_P_ALL))
    sender.sendto(bytes.fromhex("ffffffffffff 020000000001 8100 0007 88b5") + bytes(46), ("v0", 0))
    received = len(select.select([receiver], [], [], 2)[0])
    print(f"compiled with {options}: {received} of 1 tagged frames")
END
grep -q 'i v1: 1 of' out || exit 77
grep -q 'EN10MB: 0 of' out || { echo "the result has changed"; exit 1; }

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Linux 6.1.195 (Debian 12): after its far end was unreachable, a GRE tunnel that works again resets
# the first TCP connection that comes in.
#
# The tunnel counts the ICMP errors for its outer packets. For up to 30 s it then answers as many
# inner packets with "host unreachable", but sends them all the same. If such a packet is a SYN-ACK,
# the server forgets the handshake, while the client completes it. No packet is lost on the way, so
# one suspects a firewall. The only trace is the server's counter ListenDrops.
#
# Output seen:
#   without an outage: echoed, ListenDrops 0
#   after an outage: Connection reset by peer, ListenDrops 1
#   once more: echoed, ListenDrops 1
#
# Needs Debian with cpio, qemu-system-x86, apt-get and dpkg-deb. Exit status 1: Linux behaves
# differently now.
set -euo pipefail
PACKAGES=(linux-image-6.1.0-59-cloud-amd64-unsigned=6.1.195-1
    busybox-static=1:1.35.0-4+deb12u1+b1)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "${PACKAGES[@]}" >/dev/null
for package in ./*.deb; do dpkg-deb -x "$package" all; done

mkdir -p root/{bin,dev,proc}
cp all/bin/busybox root/bin/
for module in veth gre ip_tunnel ip_gre; do find all -name $module.ko -exec cp {} root/ \; ; done
cat >root/init <<'EOS'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in veth gre ip_tunnel ip_gre; do insmod /$module.ko; done
echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6
unshare -n sleep 1000 &
sleep 1
client="nsenter -t $! -n"
ip link add type veth
ip link set veth1 netns $!
# end PREFIX DEVICE OWN OTHER
end() {
    $1 ip link set lo up
    $1 ip link set $2 up
    $1 ip addr add 192.0.2.$3/24 dev $2
    $1 ip tunnel add tunnel mode gre local 192.0.2.$3 remote 192.0.2.$4
    $1 ip link set tunnel up
    $1 ip addr add 198.51.100.$3/24 dev tunnel
}
end "" veth0 1 2
end "$client" veth1 2 1
nc -ll -p 7000 -e cat &
sleep 1
try() {
    said=$(echo echoed | $client nc 198.51.100.1 7000 2>&1 | sed 's/.*: //')
    drops=$(awk '/^TcpExt/ { for (i = 2; i <= NF; i++) if ($i == "ListenDrops") at = i; n = $at }
        END { print n }' /proc/net/netstat)
    echo
    echo "try $1: $said, ListenDrops $drops"
}
try "without an outage"
sleep 1
$client ip addr del 192.0.2.2/24 dev veth1
ip neigh flush dev veth0
ping -c 1 -W 5 198.51.100.2 >/dev/null
$client ip addr add 192.0.2.2/24 dev veth1
try "after an outage"
try "once more"
reboot -f
EOS
chmod +x root/init
(cd root && find . | cpio --quiet -o -H newc) >initrd
timeout 300 qemu-system-x86_64 -m 256 -nographic -no-reboot -nic none -initrd initrd \
    -kernel all/boot/vmlinuz-* -append 'console=ttyS0 quiet panic=-1' </dev/null |
    tr -d '\r' | sed -n 's/^try //p' | tee out
diff out - <<'EOO'
without an outage: echoed, ListenDrops 0
after an outage: Connection reset by peer, ListenDrops 1
once more: echoed, ListenDrops 1
EOO

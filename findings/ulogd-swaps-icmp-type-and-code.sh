#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# ulogd 2.0.8 (Debian 12): in the log of flows a ping is TYPE=0 CODE=8.
#
# A ping has ICMP type 8 and code 0. The filter PRINTFLOW, which writes connections as text for
# files and syslog, exchanges the two numbers. As code 8 exists for no type 0, a search for pings by
# TYPE=8 finds none, and each ping looks like an answer. The log of packets (PRINTPKT) and the JSON
# of the same flow have both numbers right.
#
# Output seen, ulogd's line and JSON for the end of a ping's entry:
#   text: TYPE=0 CODE=8
#   JSON: "icmp.code": 0, "icmp.type": 8
#
# Needs Debian 12, root and a kernel with nf_tables and nf_conntrack_netlink. Exit status 1: ulogd
# behaves differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(ulogd2=2.0.8-1 ulogd2-json=2.0.8-1 conntrack=1:1.4.7-1+b2 nftables=1.0.6-2+deb12u2
    iputils-ping=3:20221126-1+deb12u1)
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

{
    echo "[global]"
    echo "logfile=$folder/log"
    find "$folder/usr/lib" -name 'ulogd_*.so' |
        grep -E '_(NFCT|IP2STR|PRINTFLOW|LOGEMU|JSON).so' | sed 's/^/plugin=/'
    cat <<END
stack=flows:NFCT,ip:IP2STR,print:PRINTFLOW,text:LOGEMU
stack=flows:NFCT,ip:IP2STR,json:JSON
[flows]
hash_enable=1
[text]
file=$folder/text
sync=1
[json]
file=$folder/json
sync=1
END
} >ulogd.conf
unshare --net bash <<'END'
ip link set lo up
nft "table ip t { chain out { type filter hook output priority 0; ct state new; }; }" || exit 77
ulogd -c ulogd.conf 2>/dev/null &
for ((i = 0; i < 100; i++)); do [[ -e text && -e json ]] && break; sleep 0.1; done
for ((i = 0; i < 20; i++)); do
    ping -c 1 127.0.0.1
    conntrack -D
    [[ -s text && -s json ]] && break
    sleep 0.5
done >/dev/null 2>&1
kill $!
wait $!
END
echo "text: $(grep -o 'TYPE=[0-9]* CODE=[0-9]*' text | head -n 1)" >out
echo "JSON: $(grep -oE '"icmp.code": [0-9]+, "icmp.type": [0-9]+' json | head -n 1)" >>out
cat out
diff - out <<'END' || { echo "the numbers are in their places now"; exit 1; }
text: TYPE=0 CODE=8
JSON: "icmp.code": 0, "icmp.type": 8
END

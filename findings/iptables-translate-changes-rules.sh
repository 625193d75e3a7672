#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# iptables 1.8.9 (Debian 12): iptables-translate writes rules for nft that do something else.
#
# Where it knows no translation, iptables-translate prints the rule behind a `#`, so users trust its
# other output. These four load without a message:
#
#   CONNMARK --set-mark 5/0xff becomes `ct mark xor 0x5 and 0xffffff00`. nft binds `and` closer than
#   `xor`, so no bit changes: the connection has no mark. For MARK the same option comes out right.
#
#   CONNMARK --restore-mark with masks becomes `mark set ct mark and 0xff`. The other 24 bits of the
#   packet's mark, which the masks protect, are lost.
#
#   --ctstate NEW,SNAT (new, or translated) becomes `ct status snat`. New connections do not match.
#
#   ! --ports 53,123 loses its `!`. With --dports it is kept.
#
# Needs Debian 12. Exit status 1: iptables-translate behaves differently now. 77: it cannot run
# here.
set -euo pipefail
[[ -e /etc/protocols ]] || { echo "needs the package netbase"; exit 77; }
PACKAGES=(iptables=1.8.9-2 libxtables12=1.8.9-2)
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
export XTABLES_LIBDIR=$folder/usr/lib/$machine/xtables

while IFS= read -r rule; do
    # shellcheck disable=SC2086
    xtables-nft-multi iptables-translate -A OUTPUT $rule
done >out <<'END'
-t mangle -j CONNMARK --set-mark 5/0xff
-t mangle -j CONNMARK --restore-mark --nfmask 0xff --ctmask 0xff
-m conntrack --ctstate NEW,SNAT
-p udp -m multiport ! --ports 53,123
END
cat out
diff - out <<'END' || { echo "the rules are translated otherwise now"; exit 1; }
nft 'add rule ip mangle OUTPUT counter ct mark set ct mark xor 0x5 and 0xffffff00'
nft 'add rule ip mangle OUTPUT counter meta mark set ct mark and 0xff'
nft 'add rule ip filter OUTPUT ct status snat counter'
nft 'add rule ip filter OUTPUT ip protocol udp
    udp sport . udp dport { 0-65535 . 53, 53 . 0-65535, 0-65535 . 123, 123 . 0-65535 } counter'
END

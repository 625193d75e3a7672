#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nftables 1.0.6 (Debian 12): `nft -j list ruleset` is no backup. nft refuses its own output, or
# loses parts of it.
#
# The text of `nft list ruleset` can be loaded again, and libnftables-json(5) describes one schema
# for both directions. Yet nft refuses the JSON of a ruleset that has a verdict map with a jump (the
# map is listed before the chain, and looked up at once), a map to concatenated values, or a chain
# at a device's ingress. It loads that of a `ct timeout` without a word, and without its times.
#
# Output seen, after a ruleset was listed, flushed and loaded, as text and as JSON:
#   map with a jump: same, refused
#   map to address and port: same, refused
#   chain at ingress: same, refused
#   ct timeout: same, changed
#
# Needs Debian 12, root and a kernel with nf_tables. Exit status 1: nft behaves differently now. 77:
# it cannot run here.
set -euo pipefail
[[ -e /etc/protocols ]] || { echo "needs the package netbase"; exit 77; }
PACKAGES=(nftables=1.0.6-2+deb12u2 libnftables1=1.0.6-2+deb12u2)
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

cat >"map with a jump" <<'END'
table ip t {
    map ports { type inet_service : verdict; elements = { 22 : jump known }; }
    chain known { }
}
END
cat >"map to address and port" <<'END'
table ip t {
    map servers {
        type inet_service : ipv4_addr . inet_service
        elements = { 80 : 192.0.2.1 . 8080 }
    }
}
END
cat >"chain at ingress" <<'END'
table netdev t {
    chain early { type filter hook ingress device "lo" priority 0; }
}
END
cat >"ct timeout" <<'END'
table ip t {
    ct timeout short { protocol tcp; policy = { established : 100, close : 5 }; }
}
END
cat >again.sh <<'END'
# again.sh NAME OPTION..: loads nft's listing with these options
nft flush ruleset && nft -f "$1" || exit 77
nft list ruleset >before
nft "${@:2}" list ruleset >listed
nft flush ruleset
nft "${@:2}" -f listed 2>/dev/null || { echo refused; exit 0; }
nft list ruleset | cmp -s before && echo same || echo changed
END
for name in "map with a jump" "map to address and port" "chain at ingress" "ct timeout"; do
    text=$(unshare --net bash again.sh "$name" -s)
    echo "$name: $text, $(unshare --net bash again.sh "$name" -j)"
done >out
cat out
[[ $(sed 's/.*: //' out | xargs) == "same, refused same, refused same, refused same, changed" ]] ||
    { echo "nft reads its JSON otherwise now"; exit 1; }

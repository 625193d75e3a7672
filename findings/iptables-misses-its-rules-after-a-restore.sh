#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# iptables 1.8.9 (Debian 12): after save and restore, -C and -D no longer find rules with `recent`.
#
# Scripts add a rule only if `iptables -C` does not find it. For the matches `recent` and
# `connlimit` that works until the rules have gone through iptables-save and iptables-restore, as at
# each boot with netfilter-persistent. Then the command that made the rule does not find it, and the
# script adds it again. A client is counted twice per packet, and banned at half the limit. The
# saved rule names the mask that was meant anyway, 255.255.255.255, and iptables stores a mask that
# was named differently from the default. For the same reason -D does not find a new rule as -S
# prints it. With --mask (--connlimit-mask) in the script both always work.
#
# Output seen, the result of -C for one rule:
#   new, as typed: found
#   new, as -S prints it: not found
#   restored, as typed: not found
#   restored, as -S prints it: found
#
# Needs Debian 12, root and a kernel with nf_tables and xt_recent. Exit status 1: iptables behaves
# differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(iptables=1.8.9-2 libxtables12=1.8.9-2)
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
export XTABLES_LIBDIR=$folder/usr/lib/$machine/xtables

unshare --net bash >out <<'END'
look() {
    if xtables-nft-multi iptables -C INPUT "${@:2}" 2>/dev/null; then
        echo "$1: found"
    else
        echo "$1: not found"
    fi
}
typed=(-m recent --name ssh --set)
xtables-nft-multi iptables -A INPUT "${typed[@]}" || exit 77
read -ra printed < <(xtables-nft-multi iptables -S INPUT | sed -n 's/^-A INPUT //p')
look "new, as typed" "${typed[@]}"
look "new, as -S prints it" "${printed[@]}"
xtables-nft-multi iptables-save >saved
xtables-nft-multi iptables-restore <saved
look "restored, as typed" "${typed[@]}"
look "restored, as -S prints it" "${printed[@]}"
END
cat out
[[ $(sed 's/.*: //' out | xargs) == "found not found not found found" ]] ||
    { echo "iptables finds both now"; exit 1; }

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# conntrack 1.4.7 (Debian 12): `conntrack -I --mark 77 --status ASSURED` makes an entry with mark 4.
#
# conntrack(8) describes --mark and --status as two independent options, and names no order. Yet
# --status after --mark puts the number of its own flags where the mark is kept (SEEN_REPLY is 2,
# ASSURED is 4, both are 6). With --status first the mark is right. There is no message, and the
# exit status is 0. A script that copies marked connections to another machine sends them to the
# wrong uplink or queue.
#
# Output seen:
#   --mark 77 --status ASSURED: mark=4
#   --mark 77 --status SEEN_REPLY,ASSURED: mark=6
#   --status ASSURED --mark 77: mark=77
#
# Needs Debian 12, root and a kernel with nf_conntrack_netlink. Exit status 1: conntrack behaves
# differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(conntrack=1:1.4.7-1+b2)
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

unshare --net bash >out <<'END'
for options in "--mark 77 --status ASSURED" "--mark 77 --status SEEN_REPLY,ASSURED" \
    "--status ASSURED --mark 77"; do
    # shellcheck disable=SC2086
    conntrack -I -p udp -s 192.0.2.1 -d 192.0.2.2 --sport 1000 --dport 2000 -t 100 $options \
        >/dev/null 2>&1 || exit 77
    echo "$options: $(conntrack -L 2>/dev/null | grep -o 'mark=[0-9]*')"
    conntrack -F >/dev/null 2>&1
done
END
cat out
[[ $(grep -o "[0-9]*$" out | tr "\n" " ") == "4 6 77 " ]] ||
    { echo "the mark is kept now"; exit 1; }

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# conntrack 1.4.7 with libnetfilter_conntrack 1.0.9 (Debian 12): `conntrack -L -o xml` gives SCTP
# connections the names of TCP's states.
#
# The same entry is ESTABLISHED in the usual output and FIN_WAIT in XML: the library looks up the
# number of SCTP's state in the list of TCP's names. A program that reads the XML, to avoid cutting
# text, takes every working association for one that ends, and one that still waits for its cookie
# for a working one.
#
# Output seen, the state in text and in XML:
#   CLOSED SYN_SENT
#   COOKIE_WAIT SYN_RECV
#   COOKIE_ECHOED ESTABLISHED
#   ESTABLISHED FIN_WAIT
#   SHUTDOWN_SENT CLOSE_WAIT
#   SHUTDOWN_RECD LAST_ACK
#   SHUTDOWN_ACK_SENT TIME_WAIT
#
# Needs Debian 12, root and a kernel that tracks SCTP. Exit status 1: conntrack behaves differently
# now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(conntrack=1:1.4.7-1+b2 libnetfilter-conntrack3=1.0.9-3)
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
for state in CLOSED COOKIE_WAIT COOKIE_ECHOED ESTABLISHED SHUTDOWN_SENT SHUTDOWN_RECD \
    SHUTDOWN_ACK_SENT; do
    conntrack -I -p sctp --state $state -s 192.0.2.1 -d 192.0.2.2 --orig-port-src 1000 \
        --orig-port-dst 2000 --orig-vtag 1 --reply-vtag 2 -t 100 >/dev/null 2>&1 || exit 77
    echo "$(conntrack -L -p sctp 2>/dev/null | awk '{ print $4 }')" \
        "$(conntrack -L -p sctp -o xml 2>/dev/null | sed -n 's/.*<state>\([^<]*\).*/\1/p')"
    conntrack -D -p sctp >/dev/null 2>&1
done
END
cat out
[[ $(grep -cxE "ESTABLISHED FIN_WAIT|COOKIE_ECHOED ESTABLISHED" out) == 2 ]] ||
    { echo "the names are SCTP's now"; exit 1; }

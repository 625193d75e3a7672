#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# syslog-ng 3.38.1 (Debian 12): its iptables-parser takes a logged ICMP error for a UDP packet.
#
# Linux logs an ICMP error with the header that it quotes in brackets. The parser reads the quoted
# fields over the outer ones, except for the first, which the bracket hides. The result has the
# error's source, and the quoted packet's destination, protocol and ports: a packet that nobody has
# sent. In any line, a flag such as DF or SYN becomes a part of the value before it.
#
# Output seen, for a SYN and for "port unreachable" from 192.0.2.1 to 192.0.2.2:
#   SRC=192.0.2.1|DST=192.0.2.2|PROTO=TCP|DPT=22|ID=4711 DF|CODE=
#   SRC=192.0.2.1|DST=198.51.100.7|PROTO=UDP|DPT=53|ID=815 DF|CODE=3 [SRC=192.0.2.2
#
# Needs Debian 12. Exit status 1: syslog-ng behaves differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(syslog-ng-core=3.38.1-5+deb12u1 syslog-ng-scl=3.38.1-5+deb12u1)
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

template=
for field in SRC DST PROTO DPT ID CODE; do template+="|$field=\${.iptables.$field}"; done
cat >parser.conf <<END
@version: 3.38
@include "$(find "$folder" -name iptables.conf)"
log {
    source { stdin(flags(no-parse)); };
    parser { iptables-parser(); };
    destination { file("$folder/out" template("${template#|}\n")); };
};
END
modules=$(dirname "$(find . -name libsyslogformat.so)")
outer="IN=eth0 OUT= SRC=192.0.2.1 DST=192.0.2.2"
quoted="SRC=192.0.2.2 DST=198.51.100.7 LEN=57 TOS=0x00 PREC=0x00 TTL=64 ID=815 DF PROTO=UDP"
{
    echo "$outer LEN=60 TOS=0x00 PREC=0x00 TTL=64 ID=4711 DF PROTO=TCP SPT=40000 DPT=22" \
        "WINDOW=64240 RES=0x00 SYN URGP=0 "
    echo "$outer LEN=85 TOS=0x00 PREC=0xC0 TTL=64 ID=4712 PROTO=ICMP TYPE=3 CODE=3" \
        "[$quoted SPT=40000 DPT=53 LEN=37 ] "
} | LD_LIBRARY_PATH+=:$(dirname "$modules") timeout 20 syslog-ng -F --no-caps -f parser.conf \
    --module-path="$modules" --persist-file="$folder/persist" --pidfile="$folder/pid" \
    --control="$folder/control"
cat out
diff - out <<'END' || { echo "the lines are parsed otherwise now"; exit 1; }
SRC=192.0.2.1|DST=192.0.2.2|PROTO=TCP|DPT=22|ID=4711 DF|CODE=
SRC=192.0.2.1|DST=198.51.100.7|PROTO=UDP|DPT=53|ID=815 DF|CODE=3 [SRC=192.0.2.2
END

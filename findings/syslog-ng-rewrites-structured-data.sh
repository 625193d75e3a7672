#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# syslog-ng 3.38.1 (Debian 12): a relay changes the structured data of RFC 5424 that it passes on.
#
# A dot in the name of a parameter splits its element in two: the part before the dot moves into the
# element's name, by which a receiver finds its definition. If parameters have the same name, only
# the last is left, though the RFC has an element of its own, `origin`, that repeats `ip` for each
# address of the sender. rsyslog passes both on as they came.
#
# Output seen, each element followed by its relayed form:
#   [flow@32473 src.port="53" proto="udp"]
#   [flow@32473.src port="53"][flow@32473 proto="udp"]
#   [origin ip="192.0.2.1" ip="192.0.2.129"]
#   [origin ip="192.0.2.129"]
#
# Needs Debian 12. Exit status 1: syslog-ng behaves differently now. 77: it cannot run here.
set -euo pipefail
PACKAGES=(syslog-ng-core=3.38.1-5+deb12u1)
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

cat >relay.conf <<END
@version: 3.38
log {
    source { stdin(flags(syslog-protocol)); };
    destination { file("$folder/passed" flags(syslog-protocol)); };
};
END
modules=$(dirname "$(find . -name libsyslogformat.so)")
cat >elements <<'END'
[flow@32473 src.port="53" proto="udp"]
[origin ip="192.0.2.1" ip="192.0.2.129"]
END
sed 's/.*/<134>1 2026-01-01T12:00:00Z host app - - & text/' elements |
    LD_LIBRARY_PATH+=:$(dirname "$modules") timeout 20 syslog-ng -F --no-caps -f relay.conf \
        --module-path="$modules" --persist-file="$folder/persist" --pidfile="$folder/pid" \
        --control="$folder/control"
# syslog-ng adds an element of its own, which numbers the messages.
sed 's/.* - - \(.*\) text/\1/; s/\[meta [^]]*\]//' passed | paste -d '\n' elements - >out
cat out
diff - out <<'END' || { echo "the elements are passed on otherwise now"; exit 1; }
[flow@32473 src.port="53" proto="udp"]
[flow@32473.src port="53"][flow@32473 proto="udp"]
[origin ip="192.0.2.1" ip="192.0.2.129"]
[origin ip="192.0.2.129"]
END

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# privileges.sh: succeeds silently if dfw can run here in network namespaces. Otherwise it prints
# the reason in one line, and exits with 1. It changes nothing, and needs only what a bare Debian
# has.
set -u

refuse() {
    echo "$*"
    exit 1
}

# try REASON COMMAND..: runs the command in network and mount namespaces that end with it.
try() {
    local said
    said=$(LC_ALL=C unshare --net --mount "${@:2}" 2>&1) && return
    said=${said%%$'\n'*}
    said=${said##*: }
    refuse "$1 (${said%.})"
}

# Loads the tc program "r0 = 0; exit". The argument is the number of the system call.
# shellcheck disable=SC2016
LOAD='
    my ($PROG_LOAD, $SCHED_CLS) = (5, 3);
    my ($code, $license) = (pack("Cx7 Cx7", 0xb7, 0x95), "GPL");
    my $attributes = pack("L L p p", $SCHED_CLS, 2, $code, $license);
    syscall(int $ARGV[0], $PROG_LOAD, $attributes, length $attributes) >= 0 or die "$!\n"'

case $(uname -m) in
x86_64) bpf=321 ;;
aarch64) bpf=280 ;;
*) refuse "dfw runs on x86_64 and aarch64, and this machine is $(uname -m)" ;;
esac
printf '%s\n' 6.1 "$(uname -r)" | sort -C -V || refuse "Linux $(uname -r) is older than 6.1"
((EUID == 0)) || refuse "only root may use network namespaces and BPF"
try "namespaces are refused" true
try "a namespace's sysctls cannot be set" sh -c 'echo 0 >/proc/sys/net/ipv4/ip_forward'
try "bpffs cannot be mounted" mount -t bpf bpf /sys/fs/bpf
# Other distributions may lack Perl. There dfwd is the first to call bpf().
! command -v perl >/dev/null || try "bpf() is refused" perl -e "$LOAD" "$bpf"

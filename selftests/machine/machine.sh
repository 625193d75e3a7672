#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Runs a Debian machine with systemd as its first process: a container of systemd-nspawn, with this
# machine's kernel.
#
# machine.sh need SUITE           checks that it can be made; if not, exits 77 with a reason. The
#                                 suite's tree (bookworm, trixie) is cached in build/machines
# machine.sh new DIR SUITE        makes a bare machine of the suite; DIR stores its changes
# machine.sh run DIR command...   runs a command in it while it is switched off, with this machine's
#                                 network
# machine.sh boot DIR             boots it, with a network of its own; returns when systemd has
#                                 started everything
# machine.sh in DIR command...    runs a command in the booted machine
# machine.sh off DIR              switches it off. Its bpffs is lost, as on a real machine
# machine.sh rm DIR               removes it, booted or not
#
# Packages: mmdebstrap, systemd-container. The mirror is the one that this machine's apt uses.

set -u -o pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
CACHE=${DFW_BUILD:-$HERE/../../build}/machines
# The cache holds archives, because build/ belongs to the tree's owner and a machine to root.
TAR=(tar --numeric-owner --xattrs '--xattrs-include=*')
# The other packages of a hypervisor that the tests and systemd use.
INCLUDE=systemd-sysv,kmod,iproute2,iputils-ping,netcat-openbsd,procps

die() {
    echo "machine.sh: $*" >&2
    exit 1
}

mirror() {
    # shellcheck disable=SC2016
    apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Component: main' \
            'Origin: Debian' 'Label: Debian' 2>/dev/null |
        head -n 1
}

need() {
    local suite=$1 program missing=() from work
    [[ $(id -u) == 0 ]] || { echo "needs root"; exit 77; }
    for program in mmdebstrap systemd-nspawn; do
        command -v "$program" >/dev/null || missing+=("$program")
    done
    ((${#missing[@]} == 0)) ||
        { echo "needs ${missing[*]} (packages mmdebstrap systemd-container)"; exit 77; }
    grep -qw overlay /proc/filesystems || modprobe overlay 2>/dev/null ||
        { echo "the kernel has no overlayfs"; exit 77; }
    [[ ! -f $CACHE/$suite.tar ]] || return 0
    from=$(mirror)
    [[ -n $from ]] || { echo "apt knows no mirror of Debian (apt-get update?)"; exit 77; }
    mkdir -p "$CACHE" && work=$(mktemp -d "$CACHE/make.XXXXXX") || exit 1
    # Two tests may build the tree at once, so it gets its final name only when complete. An old
    # snapshot of a suite is good enough. The files need not survive a power failure.
    if mmdebstrap --quiet --variant=minbase --include=$INCLUDE \
        --aptopt='Acquire::Check-Valid-Until "false"' \
        --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
        "$suite" "$work/root" "$from" >"$work/log" 2>&1 &&
        rm -rf "$work"/root/var/lib/apt/lists/* &&
        "${TAR[@]}" -C "$work/root" -cf "$work/tar" . && mv "$work/tar" "$CACHE/$suite.tar"; then
        rm -rf "$work"
    else
        echo "cannot make a machine of $suite: $(tail -n 1 "$work/log")"
        rm -rf "$work"
        exit 77
    fi
}

new() {
    local dir=$1 suite=$2
    mkdir -p "$dir"/{base,changes,work,root,bpf} &&
        "${TAR[@]}" -C "$dir/base" -xpf "$CACHE/$suite.tar" &&
        mount -t overlay -o "lowerdir=$dir/base,upperdir=$dir/changes,workdir=$dir/work" \
        overlay "$dir/root"
}

# The container gets all capabilities, a writable /sys, and a bpffs. systemd does not mount a bpffs
# inside a container.
container() {
    local dir=$1
    shift
    mountpoint -q "$dir/bpf" || mount -t bpf bpf "$dir/bpf" || return 1
    export SYSTEMD_SECCOMP=0 SYSTEMD_NSPAWN_API_VFS_WRITABLE=yes SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
    exec systemd-nspawn --quiet --register=no --keep-unit --capability=all \
        --bind="$dir/bpf:/sys/fs/bpf" --console=pipe \
        -M "$(name "$dir")" -D "$dir/root" "$@"
}
name() { basename "$(dirname "$1")" | tr -cd 'a-zA-Z0-9-' | tail -c 40; }

# Each machine gets its own cgroups.
groups() {
    local mount
    for mount in /sys/fs/cgroup/unified /sys/fs/cgroup/systemd /sys/fs/cgroup; do
        [[ -w $mount/cgroup.procs ]] && echo "$mount/$(name "$1")"
    done
}

run() {
    local dir=$1
    shift
    (container "$dir" --resolv-conf=copy-host "$@" </dev/null)
}

boot() {
    local dir=$1 group i
    for group in $(groups "$dir"); do mkdir -p "$group"; done
    (
        for group in $(groups "$dir"); do echo "$BASHPID" >"$group/cgroup.procs"; done
        container "$dir" --private-network --boot </dev/null >"$dir/console" 2>&1
    ) &
    echo $! >"$dir/pid"
    for ((i = 0; i < 600; i++)); do
        kill -0 "$(cat "$dir/pid")" 2>/dev/null ||
            die "it ends at once: $(tail -n 2 "$dir/console")"
        pgrep -P "$(cat "$dir/pid")" | head -n 1 >"$dir/first"
        [[ ! -s $dir/first ]] || case $(enter "$dir" systemctl is-system-running 2>/dev/null) in
        running) return 0 ;;
        degraded) die \
            "these units failed: $(enter "$dir" systemctl list-units \
                --failed --plain --no-legend)" ;;
        esac
        sleep 0.2
    done
    die "it does not come up: $(enter "$dir" systemctl list-jobs --no-legend 2>&1 | head -n 5)"
}

enter() {
    local dir=$1
    shift
    nsenter --all --target "$(cat "$dir/first")" "$@"
}

off() {
    local dir=$1 pid i group
    pid=$(cat "$dir/pid" 2>/dev/null) || return 0
    for ((i = 0; i < 300; i++)); do
        kill -0 "$pid" 2>/dev/null || break
        # SIGTERM: as a press of the power button; the second one is as if it was held.
        ((i % 150)) || kill "$pid" 2>/dev/null
        sleep 0.1
    done
    rm -f "$dir/pid" "$dir/first"
    umount "$dir/bpf" 2>/dev/null
    for group in $(groups "$dir"); do find "$group" -depth -type d -exec rmdir {} + 2>/dev/null
    done
    # nspawn leaves this behind if /run is not a separate file system.
    rmdir "/run/systemd/nspawn/propagate/$(name "$dir")" 2>/dev/null
    return 0
}

remove() {
    local dir=$1
    off "$dir"
    umount "$dir/bpf" 2>/dev/null
    umount "$dir/root" 2>/dev/null || umount -l "$dir/root" 2>/dev/null
    rm -rf "$dir"
}

(($# > 1)) || die "need, new, run, boot, in, off or rm"
command=$1
shift
case $command in
need | new | run | boot | off) "$command" "$@" ;;
in) enter "$@" ;;
rm) remove "$@" ;;
*) die "$command: need, new, run, boot, in, off or rm" ;;
esac

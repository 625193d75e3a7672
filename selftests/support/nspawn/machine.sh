#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Runs a Debian machine with systemd as its first process: a container of systemd-nspawn, with this
# machine's kernel.
#
# machine.sh need SUITE           checks that it can be made; if not, exits 77 with a reason. The
#                                 suite's tree (bookworm, trixie) is cached in build/machines
# machine.sh new DIR SUITE        makes a bare machine of the suite; DIR stores its changes
# machine.sh like DIR OTHER       makes one as OTHER was when new, and shares its files; remove it
#                                 before OTHER
# machine.sh run DIR command...   runs a command in it while it is switched off, with this machine's
#                                 network
# machine.sh terminal DIR command...
#                                 does the same on a terminal, whose keys come from standard input
# machine.sh boot DIR [OPTION..]  boots it, with a network of its own and these options of
#                                 systemd-nspawn; returns when systemd has started everything
# machine.sh in DIR command...    runs a command in the booted machine
# machine.sh off DIR              switches it off. Its bpffs is lost, as on a real machine
# machine.sh rm DIR               removes it, booted or not
#
# After SUITE, `need` and `new` take further packages for the tree, written as in a Depends field.
#
# Packages: mmdebstrap, systemd-container. The mirror is the one that this machine's apt uses.

set -u -o pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
CACHE=${DFW_BUILD:-$HERE/../../../build}/machines
# The cache holds archives, because build/ belongs to the tree's owner and a machine to root.
TAR=(tar --numeric-owner --xattrs '--xattrs-include=*')
# The other packages of a hypervisor that the tests and systemd use.
INCLUDE=systemd-sysv,kmod,iproute2,iputils-ping,netcat-openbsd,procps

die() {
    echo "machine.sh: $*" >&2
    exit 1
}

mirror() {
    local uri
    # shellcheck disable=SC2016
    uri=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Component: main' \
            'Origin: Debian' 'Label: Debian' 2>/dev/null |
        head -n 1)
    # Debian's cloud images name a file with mirrors, which a new machine would not have.
    if [[ $uri == mirror+file:* ]]; then
        uri=${uri%/}
        uri=$(awk '/^[a-z]/ { print $1; exit }' "${uri#*:}")
    fi
    echo "$uri"
}

# archive SUITE [PACKAGES]: prints the tree's path in the cache
archive() { echo "$CACHE/$1${2:+-$(sha256sum <<<"$2" | head -c 12)}.tar"; }

need() {
    local program missing=()
    [[ $(id -u) == 0 ]] || { echo "needs root"; exit 77; }
    for program in mmdebstrap systemd-nspawn; do
        command -v "$program" >/dev/null || missing+=("$program")
    done
    ((${#missing[@]} == 0)) ||
        { echo "needs ${missing[*]} (packages mmdebstrap systemd-container)"; exit 77; }
    grep -qw overlay /proc/filesystems || modprobe overlay 2>/dev/null ||
        { echo "the kernel has no overlayfs"; exit 77; }
    cached bootstrap "$1" && cached extend "$@"
}

# cached FUNCTION SUITE [PACKAGES]: makes the tree if it is missing. Tests that begin together wait
# for the first of them.
cached() (
    local file
    file=$(archive "${@:2}")
    mkdir -p "$CACHE" && exec 9>"$file.lock" && flock 9 || exit 1
    [[ -f $file ]] || "$@"
)

bootstrap() {
    local suite=$1 from work
    from=$(mirror)
    [[ -n $from ]] || { echo "apt knows no mirror of Debian (apt-get update?)"; exit 77; }
    work=$(mktemp -d "$CACHE/make.XXXXXX") || exit 1
    # The tree gets its final name only when complete. An old snapshot of a suite is good enough.
    # The files need not survive a power failure. mmdebstrap mounts /proc and /sys in the tree, and
    # could not unmount them while another process reads there. So no other process sees them.
    # It also fails if it inherits several open files, such as make's pipes and the lock.
    if unshare --mount mmdebstrap --verbose --variant=minbase --include=$INCLUDE \
        --aptopt='Acquire::Check-Valid-Until "false"' \
        --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
        "$suite" "$work/root" "$from" >"$work/log" 2>&1 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&- &&
        rm -rf "$work"/root/var/lib/apt/lists/* &&
        "${TAR[@]}" -C "$work/root" -cf "$work/tar" . && mv "$work/tar" "$(archive "$suite")"; then
        rm -rf "$work"
    else
        echo "cannot make a machine of $suite: $(grep -m 4 '^E: ' "$work/log" | tr '\n' ' ')"
        rm -rf "$work"
        exit 77
    fi
}

# extend SUITE PACKAGES: packages that the suite lacks are a failure, and no reason to skip.
extend() {
    local work status=0
    work=$(mktemp -d "$CACHE/make.XXXXXX") && mkdir "$work"/{root,bpf} || exit 1
    {
        "${TAR[@]}" -C "$work/root" -xpf "$(archive "$1")" &&
            { run "$work" apt-get update -qq --error-on=any || (exit 77); } &&
            run "$work" env DEBIAN_FRONTEND=noninteractive \
                apt-get satisfy -y -qq --no-install-recommends "$2" &&
            rm -rf "$work"/root/var/{lib/apt/lists/*,cache/apt/{*.bin,archives/*.deb}} &&
            "${TAR[@]}" -C "$work/root" -cf "$work/tar" . && mv "$work/tar" "$(archive "$@")"
    } >"$work/log" 2>&1 || status=$?
    ((status == 0)) || echo "cannot install packages in $1: $(tail -n 3 "$work/log" | tr '\n' ' ')"
    remove "$work"
    return "$status"
}

new() {
    mkdir -p "$1/base" && "${TAR[@]}" -C "$1/base" -xpf "$(archive "${@:2}")" && like "$1" "$1"
}
like() {
    local dir=$1 other=$2
    mkdir -p "$dir"/{changes,work,root,bpf} &&
        mount -t overlay -o "lowerdir=$other/base,upperdir=$dir/changes,workdir=$dir/work" \
        overlay "$dir/root"
}

# The container gets all capabilities and a bpffs, which systemd does not mount inside a container.
# Only the network's sysctls are writable: systemd would set the others for the whole kernel.
container() {
    local dir=$1 group
    shift
    for group in $(groups "$dir"); do
        mkdir -p "$group" && echo "$BASHPID" >"$group/cgroup.procs"
    done
    mountpoint -q "$dir/bpf" || mount -t bpf bpf "$dir/bpf" || return 1
    export SYSTEMD_SECCOMP=0 SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
    export SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
    exec systemd-nspawn --quiet --register=no --keep-unit --link-journal=no --capability=all \
        --bind="$dir/bpf:/sys/fs/bpf" --console=pipe \
        -M "$(name "$dir")" -D "$dir/root" "$@"
}
name() { tr -cd 'a-zA-Z0-9' <<<"$1" | tail -c 40; }

# Each machine gets its own cgroups.
groups() {
    local mount
    for mount in /sys/fs/cgroup/unified /sys/fs/cgroup/systemd /sys/fs/cgroup; do
        [[ -w $mount/cgroup.procs ]] && echo "$mount/$(name "$1")"
    done
}

run() { once "$@" </dev/null; }
terminal() { once "$1" --console=interactive "${@:2}"; }
# `off` can end the command, so an interrupted test leaves nothing running.
once() {
    local dir=$1 status=0
    shift
    (
        echo "$BASHPID" >"$dir/pid"
        container "$dir" --as-pid2 --resolv-conf=copy-host \
            --bind-ro="$HERE/apt.conf:/run/apt.conf" --setenv=APT_CONFIG=/run/apt.conf "$@"
    ) || status=$?
    off "$dir"
    return "$status"
}

boot() {
    local dir=$1 i
    container "$dir" --private-network --boot "${@:2}" </dev/null >"$dir/console" 2>&1 &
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
    pid=$(cat "$dir/pid" 2>/dev/null)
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
    umount "$dir/root" 2>/dev/null || umount -l "$dir/root" 2>/dev/null
    rm -rf "$dir"
}

(($# > 1)) || die "need, new, like, run, terminal, boot, in, off or rm"
command=$1
shift
case $command in
need | new | like | run | terminal | boot | off) "$command" "$@" ;;
in) enter "$@" ;;
rm) remove "$@" ;;
*) die "$command: need, new, like, run, terminal, boot, in, off or rm" ;;
esac

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# A small machine with another kernel: one of Debian's cloud kernels and a handful of programs of
# this host in an initramfs, under qemu, with KVM where that is usable. DFW_GUEST_KERNEL says of
# which series the kernel is (6.1, 7.0, ..); without it, 6.1: the oldest that dfw runs on. With
# "arm64" the machine is an emulated arm64 with Linux 6.1, and programs that are given by name are
# Debian's for arm64.
#
# guest.sh need [alone]
#     gets the kernel if it is not here, with its modules or alone. Exit status 77 and a reason if
#     that is impossible. If Debian lists no modules any more, a few are built from source
# guest.sh image FILE SCRIPT [-m MODULE].. [-p PROGRAM].. [-f FROM:TO].. [-t PATH]..
#     makes an initramfs that runs SCRIPT once its modules are loaded. A PROGRAM (a name or a path)
#     comes to /bin with its libraries, a file or folder FROM of the host to TO. A PATH keeps its
#     place, and brings its libraries
# guest.sh boot FILE [QEMU OPTION]..
#     boots it: console on stdin and stdout; ends when SCRIPT does. The process becomes qemu, so the
#     caller knows its number. DFW_GUEST_APPEND adds to an x86 kernel's command line
# guest.sh accel
#     prints the value for -accel of qemu-system-x86_64
#
# arm64 needs the package qemu-system-arm.
# Packages: qemu-system-x86, busybox-static, cpio, kmod, xz-utils. debian.sh unpacks the kernel: to
# install it would make it a kernel of this machine.

set -u -o pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
KERNELS=${DFW_BUILD:-$HERE/../../../build}/debian/kernel
SERIES=${DFW_GUEST_KERNEL:-6.1}
QEMU=qemu-system-x86_64
[[ $SERIES != arm64 ]] || QEMU=qemu-system-aarch64
WORK=
trap '[[ -z $WORK ]] || rm -rf "$WORK"' EXIT
trap 'exit 143' INT TERM HUP

die() {
    echo "guest.sh: $*" >&2
    exit 1
}

# ---- kernel --------------------------------------------------------------------------------------

# KERNEL: its image, ROOT: the directory that has its lib/modules, RELEASE
kernel_find() {
    ROOT=$KERNELS/$SERIES
    [[ $SERIES != arm64 ]] || ROOT=$KERNELS/../arm64/6.1
    KERNEL=$ROOT/vmlinuz
    read -r RELEASE 2>/dev/null <"$ROOT/release"
}

need() {
    local program missing=() wanted=(kernel "$SERIES")
    WORK=$(mktemp /tmp/dfw-need.XXXXXX) || exit 1
    for program in $QEMU busybox cpio modprobe depmod xz; do
        command -v "$program" >/dev/null || missing+=("$program")
    done
    if ((${#missing[@]})); then
        echo "needs ${missing[*]} (packages qemu-system-x86 busybox-static cpio kmod xz-utils)"
        exit 77
    fi
    [[ $SERIES != arm64 ]] || wanted=(arm64)
    kernel_find || "$HERE/debian.sh" "${wanted[@]}" >"$WORK" || { cat "$WORK"; exit 77; }
    kernel_find
    [[ ${1:-} == alone || -f $ROOT/lib/modules/$RELEASE/modules.dep.bin ]] ||
        "$HERE/debian.sh" modules "$SERIES"
}

# ---- image ---------------------------------------------------------------------------------------

# Modules in the order in which they have to be loaded; one that is built in has no file.
modules_of() {
    local module
    for module in "$@"; do
        modprobe -d "${ROOT:-/}" -S "$RELEASE" --show-depends "$module" ||
            die "kernel $RELEASE has no module $module"
    done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }'
}

# copy_arm64 NAME|PATH FOLDER: a program or library, and its libraries, which ldd cannot list here
copy_arm64() {
    local path library
    for path in "$ROOT"/root/{,usr/}{bin,sbin,lib/aarch64-linux-gnu}/"$1" "$1" ""; do
        [[ $path != */* || ! -f $path ]] || break
    done
    mkdir -p "$2"
    cp -L --remove-destination "$path" "$2/" || die "no $1 for arm64"
    for library in $(readelf -d "$path" 2>/dev/null | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'); do
        [[ -e $WORK/lib/$library ]] || copy_arm64 "$library" "$WORK/lib"
    done
}

copy_program() {
    local tree=$1 path
    if [[ $SERIES == arm64 ]]; then
        copy_arm64 "$2" "$tree/bin"
        return
    fi
    path=$(command -v "$2") || die "no program $2"
    rm -f "$tree/bin/${path##*/}"
    cp -L "$path" "$tree/bin/" || exit 1
    copy_libraries "$tree" "$path"
}

# copy_libraries TREE FILE..: a file that is not ELF, or is static, has none.
copy_libraries() {
    local tree=$1 library
    { ldd "${@:2}" 2>/dev/null | grep -oP '/\S*(?= \(0x)' || :; } | while read -r library; do
        [[ ! -e $tree$library ]] || continue
        mkdir -p "$tree$(dirname "$library")"
        cp -L "$library" "$tree$library" || exit 1
        # The guest has no ld.so.cache, by which a compiler's own libraries may be found here.
        [[ $library =~ ^(/usr)?/lib ]] ||
            { mkdir -p "$tree/usr/lib" && ln -sf "$library" "$tree/usr/lib/"; } || exit 1
    done || exit 1
}

image() {
    local file=$1 script=$2 tree entry modules=() programs=() files=() paths=() option applet
    shift 2
    while getopts m:p:f:t: option; do
        case $option in
        m) modules+=("$OPTARG") ;;
        p) programs+=("$OPTARG") ;;
        f) files+=("$OPTARG") ;;
        t) paths+=("$OPTARG") ;;
        *) exit 2 ;;
        esac
    done
    kernel_find || die "no kernel: guest.sh need"
    WORK=$(mktemp -d /tmp/dfw-image.XXXXXX) || exit 1
    tree=$WORK
    chmod 755 "$tree"
    mkdir -p "$tree"/{bin,dev,etc,modules,proc,run,sys,tmp,usr,var/lib}
    ln -s bin "$tree/sbin"
    ln -s ../bin "$tree/usr/bin"
    ln -s ../bin "$tree/usr/sbin"
    copy_program "$tree" busybox
    for applet in $(busybox --list); do
        [[ $applet == busybox ]] || ln -s busybox "$tree/bin/$applet"
    done
    for entry in ${programs[@]+"${programs[@]}"}; do
        copy_program "$tree" "$entry"
    done
    for entry in ${files[@]+"${files[@]}"}; do
        mkdir -p "$tree$(dirname "${entry#*:}")" && cp -rL "${entry%%:*}" "$tree${entry#*:}" ||
            exit 1
    done
    if ((${#paths[@]})); then
        tar -ch -C / "${paths[@]#/}" | tar -x -C "$tree" || exit 1
        mapfile -t paths < <(find -L "${paths[@]}" -type f \( -executable -o -name '*.so' \))
        copy_libraries "$tree" "${paths[@]}"
    fi
    modules_of ${modules[@]+"${modules[@]}"} >"$tree/modules/paths" || exit 1
    while read -r entry; do
        if [[ $entry == *.xz ]]; then
            entry=${entry%.xz}
            xz -dc "$entry.xz" >"$tree/modules/${entry##*/}"
        else
            cp "$entry" "$tree/modules/"
        fi && echo "/modules/${entry##*/}" || exit 1
    done <"$tree/modules/paths" >"$tree/modules/order"
    install -m 755 "$HERE/init" "$tree/init" && install -m 755 "$script" "$tree/script" || exit 1
    (cd "$tree" && find . | cpio -o -H newc --quiet -R 0:0) >"$file" || die "cannot write $file"
}

# ---- boot ----------------------------------------------------------------------------------------

# A container may have the device, and still be forbidden to open it. Without VT-x or AMD-V, the
# device belongs to a hypervisor in software, such as PVM, whose guests need a kernel of its own.
accel() {
    if grep -qwE 'vmx|svm' /proc/cpuinfo && [[ -c /dev/kvm ]] && true 2>/dev/null <>/dev/kvm; then
        echo kvm
    else
        echo tcg
    fi
}

boot() {
    local file=$1
    shift
    kernel_find || die "no kernel: guest.sh need"
    # This processor has the atomic instructions of servers, and no costly pointer authentication.
    [[ $SERIES != arm64 ]] ||
        exec $QEMU -M virt -accel tcg,thread=multi -cpu neoverse-n1 -smp 2 -m 512 \
            -nodefaults -no-user-config -display none -no-reboot \
            -serial stdio -kernel "$KERNEL" -initrd "$file" \
            -append "console=ttyAMA0 quiet loglevel=4 panic=-1 mitigations=off nokaslr" "$@"
    # Under TCG a boot is work: no devices but those asked for, no mitigations. A panic ends qemu.
    # The HPET is the clock: when this host is busy, the TSC's calibration goes wrong and the
    # guest's seconds become a fraction of ours. No fast string instructions: TCG carries them out
    # byte by byte, and the verifier copies much. The boot's check of the timer interrupt would
    # panic on a busy host. With random addresses, TCG would translate each program anew at each
    # start, which triples its cost. A second processor spins whenever this host holds up the first,
    # and the kernel may then panic while it patches its own code.
    exec $QEMU -M q35 -accel "$(accel)" -cpu max,erms=off,fsrm=off -smp 1 -m 512 \
        -nodefaults -no-user-config -display none -no-reboot \
        -serial stdio -kernel "$KERNEL" -initrd "$file" \
        -append "console=ttyS0 quiet loglevel=4 panic=-1 no_timer_check mitigations=off nokaslr \
            tsc=unstable clocksource=hpet norandmaps cryptomgr.notests ${DFW_GUEST_APPEND:-}" \
        "$@"
}

(($#)) || die "need, image, boot or accel"
command=$1
shift
case $command in
need | image | boot | accel) "$command" "$@" ;;
*) die "$command: need, image, boot or accel" ;;
esac

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Fetches kernels and compilers from any Debian suite. apt uses its own sources, lists and cache in
# build/debian. Nothing is installed, and nothing in /etc/apt or /var/lib changes.
#
# debian.sh kernel SERIES     the newest cloud kernel of that series (6.1, 7.0, ..), or the newest
#                             real-time kernel (6.1-rt, ..). Prints a folder with the image
#                             `vmlinuz`, its name in `release` and, where Debian lists them,
#                             lib/modules
# debian.sh modules SERIES    builds a few network modules into that folder, from Debian's source of
#                             the kernel. It takes some minutes and 2 GB of disk
# debian.sh clangs            prints the versions of clang that are newer than 19, one a line
# debian.sh clang VERSION     prints the path of that clang
# debian.sh programs SUITE PACKAGE..
#                             the programs of these packages of that suite, with its own libraries.
#                             Prints a folder for PATH
# debian.sh root SUITE PACKAGE..
#                             a root file system with these packages and all that they depend on. No
#                             maintainer script runs. Prints its folder
# debian.sh arm64             Debian 12 for arm64. Prints a folder like that of `kernel`, which also
#                             has the guests' programs, dfw's libraries and the cross compiler `cc`
#
# Downloads are cached. If something is unavailable, the script exits 77 with a reason. DFW_DEBIAN
# overrides the mirror that this machine's apt uses.

set -u -o pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
CACHE=${DFW_BUILD:-$HERE/../../../build}/debian
KEYS=/usr/share/keyrings/debian-archive-keyring.gpg
ARCH=amd64

unavailable() {
    echo "$*"
    exit 77
}

# quietly COMMAND..: shows its output only if it fails. depmod and kbuild print harmless warnings.
quietly() { "$@" >"$WORK/log" 2>&1 || { tail -n 20 "$WORK/log" >&2; return 1; }; }

# ---- apt -----------------------------------------------------------------------------------------

# Prints the mirror that this machine's apt uses for that label.
mirror_of() {
    apt-get indextargets --format "\$(REPO_URI)" 'Created-By: Packages' "Label: $1" 2>/dev/null |
        head -n 1
}

# suites NAME SUITE..: from now on `own` asks these. The lists are at most a day old. With
# TYPE=deb-src they list source packages.
suites() {
    local suite main security
    STATE=$CACHE/apt/$1
    [[ $ARCH == amd64 ]] || STATE+=-$ARCH
    shift
    main=${DFW_DEBIAN:-$(mirror_of Debian)}
    security=$(mirror_of Debian-Security)
    [[ -n $main ]] ||
        unavailable "this machine's apt has no packages of Debian: name their address in DFW_DEBIAN"
    [[ -f $KEYS ]] || unavailable "needs $KEYS (package debian-archive-keyring)"
    mkdir -p "$STATE"/{etc/preferences.d,etc/apt.conf.d,lists/partial,cache/archives/partial} ||
        exit 1
    : >"$STATE/status"
    for suite; do
        if [[ $suite != *-security ]]; then
            echo "${TYPE:-deb} [arch=$ARCH signed-by=$KEYS] $main $suite main"
        elif [[ -n $security ]]; then
            echo "${TYPE:-deb} [arch=$ARCH signed-by=$KEYS] $security $suite main"
        fi
    done >"$STATE/etc/sources.list"
    # Expired lists will do, because the tests want old kernels.
    cat >"$STATE/apt.conf" <<END
Dir::Etc "$STATE/etc/";
Dir::State::Lists "$STATE/lists/";
Dir::State::status "$STATE/status";
Dir::Cache "$STATE/cache/";
APT::Architecture "$ARCH";
APT::Architectures { "$ARCH"; };
APT::Sandbox::User "root";
Acquire::Languages "none";
Acquire::GzipIndexes "true";
Acquire::Check-Valid-Until "false";
END
    [[ -n $(find "$STATE/updated" -mtime -1 2>/dev/null) ]] && return 0
    own apt-get update -qq >"$STATE/log" 2>&1 && touch "$STATE/updated" && return 0
    [[ -f $STATE/updated ]] ||
        unavailable "cannot read Debian's lists of packages: $(tail -n 1 "$STATE/log")"
}
own() { APT_CONFIG=$STATE/apt.conf "$@"; }

# The lists of the first take a moment, those of the second a minute.
few_suites() { suites few bookworm-security trixie-security bookworm-backports trixie-backports; }
all_suites() { suites all bookworm bookworm-security trixie trixie-security sid experimental; }

# unpack_into TREE PACKAGE..
unpack_into() {
    local tree=$1 file
    shift
    mkdir -p "$tree.debs" || return 1
    (cd "$tree.debs" && own apt-get download -qq "$@" >apt.log 2>&1) ||
        unavailable "cannot download $*: $(tail -n 1 "$tree.debs/apt.log")"
    for file in "$tree.debs"/*.deb; do
        dpkg-deb -x "$file" "$tree" || return 1
    done
}

# ---- kernels -------------------------------------------------------------------------------------

newest_of() {
    local number=${1%-rt} flavour=cloud
    [[ $1 != *-rt ]] || flavour=rt
    own apt-cache pkgnames linux-image- |
        grep -E "^linux-image-${number//./\\.}\.[0-9][^-]*(-[0-9]+)?-$flavour-$ARCH$" |
        sort -V | tail -n 1
}

kernel() {
    local series=$1 image release tree=$WORK/tree
    few_suites
    image=$(newest_of "$series")
    [[ -n $image ]] || { all_suites && image=$(newest_of "$series"); }
    [[ -n $image ]] || unavailable "Debian has no kernel $series"
    release=${image#linux-image-}
    unpack_into "$tree" "$image" || return 1
    # The modules are a package of their own since 6.19, and Debian drops old ones sooner than the
    # kernel.
    if [[ $(own apt-cache depends "$image") == *linux-binary-* ]]; then
        unpack_into "$tree" "linux-binary-$release" || return 1
        [[ -z $(own apt-cache pkgnames "linux-modules-$release") ]] ||
            unpack_into "$tree" "linux-modules-$release" || return 1
    fi
    [[ -e $tree/lib ]] || ln -s usr/lib "$tree/lib"
    ln -s "$(cd "$tree" && find boot lib/modules/ -name "vmlinuz*" 2>/dev/null | head -n 1)" \
        "$tree/vmlinuz"
    [[ -f $tree/vmlinuz ]] || unavailable "package $image has no kernel where one is looked for"
    echo "$release" >"$tree/release"
    [[ -d $tree/lib/modules/$release/kernel ]] || return 0
    # A real-time kernel has thousands of drivers, which no guest needs and depmod would unpack.
    [[ $series != *-rt ]] ||
        find "$tree/lib/modules/$release/kernel" -name '*.ko*' \
            -regextype egrep ! -regex '.*/kernel/(net/.*|lib/.*|drivers/net/[^/]*)' -delete
    quietly depmod -b "$tree" "$release"
}

# datapath/kernel61.sh and vports/uplink61.sh load these.
MODULES=(drivers/net/veth.ko net/802/{garp,mrp,stp}.ko net/8021q/8021q.ko net/bridge/bridge.ko
    net/llc/llc.ko net/sched/{cls_bpf,sch_ingress}.ko)

# build_modules RELEASE: runs in Debian's source tree. The structs must match those of the kernel,
# so the configuration is Debian's. Without pahole it would lose BTF, and struct module some fields.
build_modules() {
    local make=(env -u MAKEFLAGS make -s -j"$(nproc)" KERNELRELEASE="$1")
    cat debian/config/{config,amd64/config,config.cloud,amd64/config.cloud-amd64} >.config &&
        "${make[@]}" olddefconfig && "${make[@]}" modules_prepare || return 1
    # vmlinux is not built. So modpost cannot resolve its symbols, and the modules get no BTF.
    "${make[@]}" KBUILD_MODPOST_WARN=1 CONFIG_DEBUG_INFO_BTF_MODULES= KCFLAGS=-g0 "${MODULES[@]}"
}

# modules FOLDER: Debian lists the source of a kernel as long as it lists the kernel.
modules() {
    local tree=$1 release version program
    read -r release <"$tree/release" || return 1
    [[ ! -f $tree/lib/modules/$release/modules.dep.bin ]] || return 0
    for program in bc dpkg-source pahole; do
        command -v "$program" >/dev/null ||
            unavailable "needs $program to build modules (packages bc dpkg-dev libssl-dev pahole)"
    done
    # The image's header has the version of its source package.
    version=$(grep -a -o -m 1 -P '#1 SMP \S+ Debian \K\S+' "$tree/vmlinuz") || return 1
    TYPE=deb-src suites source trixie-backports sid
    cd "$WORK" || return 1
    own apt-get source -qq --only-source "linux=$version" >apt.log 2>&1 ||
        unavailable "cannot download the source of Linux $version: $(tail -n 1 apt.log)"
    cd linux-*/ && quietly build_modules "$release" &&
        install -D -m 644 -t "$(realpath -m "$tree/lib/modules/$release/kernel")" "${MODULES[@]}" &&
        quietly depmod -b "$tree" "$release"
}

# ---- compilers -----------------------------------------------------------------------------------

clangs() {
    all_suites
    own apt-cache pkgnames clang- | sed -n 's/^clang-\([0-9]*\)$/\1/p' | awk '$1 > 19' | sort -n
}

# needed_by PACKAGE..: with all that they need
needed_by() {
    own apt-cache depends \
        --recurse --no-recommends --no-suggests --no-conflicts --no-breaks --no-replaces \
        --no-enhances "$@" \
        2>/dev/null |
        grep '^[a-z]' | sort -u
}

# With the C library of its own suite, since that of this machine may be older than it wants.
clang() {
    local version=$1 tree=$WORK/tree libraries
    all_suites
    mapfile -t libraries < <(needed_by "libclang-cpp$version" "libllvm$version")
    ((${#libraries[@]})) || unavailable "Debian has no clang $version"
    unpack_into "$tree" "clang-$version" "libclang-common-$version-dev" "${libraries[@]}" ||
        return 1
    cat >"$tree/clang" <<'END'
#!/bin/bash
tree=$(cd "$(dirname "$0")" && pwd)
libraries=$tree/usr/lib/x86_64-linux-gnu
llvm=$(echo "$tree"/usr/lib/llvm-*)
exec "$libraries/ld-linux-x86-64.so.2" --library-path "$libraries:$llvm/lib" "$llvm/bin/clang" \
    -resource-dir "$(echo "$llvm"/lib/clang/*)" "$@"
END
    chmod +x "$tree/clang"
}

# ---- other programs ------------------------------------------------------------------------------

# programs SUITE,PACKAGE..
programs() {
    local tree=$WORK/tree suite=${1%%,*} packages wanted program
    IFS=, read -r -a packages <<<"${1#*,}"
    suites "$suite" "$suite"
    # Only the libraries among the dependencies are needed.
    mapfile -t wanted \
        < <({ printf '%s\n' "${packages[@]}" && needed_by "${packages[@]}" | grep '^lib'; } |
            sort -u)
    ((${#wanted[@]} > ${#packages[@]})) || unavailable "Debian's $suite has none of ${packages[*]}"
    unpack_into "$tree" "${wanted[@]}" || return 1
    # The packages of Debian 12 still have some libraries in /lib.
    [[ ! -d $tree/lib || -L $tree/lib ]] || cp -al "$tree/lib" "$tree/usr/" || return 1
    mkdir "$tree/programs"
    cat >"$tree/run" <<'END'
#!/bin/bash
tree=$(cd "$(dirname "$0")/.." && pwd)
libraries=$tree/usr/lib/x86_64-linux-gnu
program=$(echo "$tree"/usr/*bin/"${0##*/}")
exec "$libraries/ld-linux-x86-64.so.2" --library-path "$libraries" "$program" "$@"
END
    chmod +x "$tree/run"
    for program in "$tree"/usr/*bin/*; do ln "$tree/run" "$tree/programs/${program##*/}" || return 1
    done
}

# root SUITE,PACKAGE..
root() {
    local tree=$WORK/tree suite=${1%%,*} packages wanted folder
    IFS=, read -r -a packages <<<"${1#*,}"
    suites "$suite" "$suite"
    mapfile -t wanted < <(own apt-get install -s --no-install-recommends "${packages[@]}" |
        awk '$1 == "Inst" { print $2 }')
    ((${#wanted[@]})) || unavailable "Debian's $suite lacks one of ${packages[*]}"
    unpack_into "$tree" "${wanted[@]}" || return 1
    for folder in bin sbin lib lib64; do ln -sfT "usr/$folder" "$tree/$folder" || return 1; done
}

# ---- arm64 ---------------------------------------------------------------------------------------

ARM64_PROGRAMS=(bash bpftool busybox-static gojq iproute2 iputils-ping jq netcat-openbsd procps
    util-linux)
ARM64_HEADERS=(libbpf-dev libc6-dev libcurl4-openssl-dev libelf-dev libfixbuf-dev libglib2.0-dev
    libjansson-dev libmicrohttpd-dev libmnl-dev libnanomsg-dev libncurses-dev libsodium-dev
    libcjose-dev libcap-ng-dev libcsv-dev libseccomp-dev libssl-dev
    libexpat1-dev libgnutls28-dev libpcap0.8-dev libsqlite3-dev libxdp-dev linux-libc-dev
    zlib1g-dev)
CROSS_COMPILER=({binutils,cpp-16,gcc-16}-aarch64-linux-gnu libgcc-16-dev-arm64-cross)

# arm64 SERIES
arm64() {
    local tree=$WORK/tree libraries link
    ARCH=arm64 kernel "$1" && ARCH=arm64 suites bookworm bookworm bookworm-security || return 1
    mapfile -t libraries < <(needed_by "${ARM64_PROGRAMS[@]}" "${ARM64_HEADERS[@]}" |
        grep -E '^(lib|zlib)' | grep -Ev 'perl|python')
    unpack_into "$tree/root" "${ARM64_PROGRAMS[@]}" "${ARM64_HEADERS[@]}" "${libraries[@]}" &&
        suites sid sid || return 1
    mapfile -t libraries < <(needed_by {binutils,cpp-16}-aarch64-linux-gnu |
        grep -E '^(lib|zlib)')
    unpack_into "$tree/cross" "${CROSS_COMPILER[@]}" "${libraries[@]}" || return 1
    rm -r "$tree"/*.debs
    ln -s nc.openbsd "$tree/root/bin/nc"
    # An absolute link would lead to this machine's own files.
    find "$tree/root" -lname '/*' | while read -r link; do
        ln -s -f -n -r "$tree/root$(readlink "$link")" "$link"
    done
    # The tools are sid's, and run with sid's C library. gcc's -wrapper does not reach the linker,
    # so this script also runs as real-ld, a name that collect2 prefers.
    cat >"$tree/cc" <<'END'
#!/bin/bash
tree=$(cd "$(dirname "$0")" && pwd)
libraries=$tree/cross/usr/lib/x86_64-linux-gnu
tools=$tree/cross/usr/bin/aarch64-linux-gnu
loader=("$libraries/ld-linux-x86-64.so.2" --library-path "$libraries")
[[ $0 != */real-ld ]] || exec "${loader[@]}" "$tools-ld" "$@"
exec "${loader[@]}" "$tools-gcc-16" --sysroot="$tree/root" -B "$tree" \
    -wrapper "$(IFS=, && echo "${loader[*]}")" "$@"
END
    chmod +x "$tree/cc" && ln -s cc "$tree/real-ld"
}

# ---- the cache -----------------------------------------------------------------------------------

# kept KIND NAME: prints the cached folder, and runs the function KIND to make it if it is missing.
# The folder gets its name only when complete, so parallel or killed runs do no harm.
kept() {
    local folder=$CACHE/$1/$2
    if [[ ! -d $folder ]]; then
        "$1" "$2" >&3 || exit 1
        mkdir -p "$CACHE/$1" && chmod 755 "$WORK/tree" && mv -T "$WORK/tree" "$folder" || exit 1
    fi
    (cd "$folder" && pwd)
}

for program in apt-get dpkg-deb flock depmod; do
    command -v "$program" >/dev/null || unavailable "needs $program"
done
mkdir -p "$CACHE" && CACHE=$(cd "$CACHE" && pwd) && exec 9>"$CACHE/lock" && flock 9 || exit 1
WORK=$(mktemp -d "$CACHE/work.XXXXXX") || exit 1
trap 'rm -rf "$WORK"' EXIT
trap 'exit 143' INT TERM HUP
# Descriptor 3 carries a reason to the caller, even from a command substitution.
exec 3>&1
case "${1:-} $#" in
"kernel 2") kept kernel "$2" ;;
"modules 2") folder=$(kept kernel "$2") && modules "$folder" || exit $? ;;
"clang 2") folder=$(kept clang "$2") && echo "$folder/clang" || exit $? ;;
"clangs 1") clangs ;;
"arm64 1") kept arm64 6.1 ;;
"programs "[3-9]) folder=$(kept programs "$(IFS=, && echo "${*:2}")") && echo "$folder/programs" ||
    exit $? ;;
"root "*) kept root "$(IFS=, && echo "${*:2}")" ;;
*)
    echo "debian.sh: kernel|modules SERIES, clangs, clang VERSION, arm64," \
        "or programs|root SUITE PACKAGE.." >&2
    exit 2
    ;;
esac

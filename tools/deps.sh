#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# deps.sh [--missing] [LIST]...: installs the packages of these lists, by default of all, on Debian
# or Ubuntu. It is quick and silent if all are installed. It never removes a package. It skips and
# names a package that conflicts with an installed one, as Debian's QEMU does on Proxmox VE.
# --missing only prints the packages that it would install.
#
# Without apt it installs no package, and checks for the programs and libraries themselves. For the
# list `build` it ends with gcc.sh, which may fetch the compiler.
#
# build   compile dfw
# deb     make Debian packages of it
# repo    make an apt repository of those
# image   make the image for Kubernetes
# site    build the manual as a web site
# demo    run `make demo`
# guest   boot another kernel in QEMU
# check   run `make check`
# test    run any script of `make check`
# long    run those of `make check-long`, too
# style   check new C and shell code, as CI does
# lint    check the sources
set -euo pipefail

declare -A PACKAGES=()
# add LIST PACKAGE...
add() { PACKAGES[$1]+=" ${*:2} "; }

add build bison bpftool clang-19 flex gcc libc6-dev linux-libc-dev make pkg-config
add build libbpf-dev libcap-ng-dev libcjose-dev libcurl4-openssl-dev libelf-dev libexpat1-dev
add build libfixbuf-dev libgnutls28-dev libjansson-dev libmicrohttpd-dev libmnl-dev libnanomsg-dev
add build libncurses-dev libpcap-dev libseccomp-dev libsodium-dev libsqlite3-dev libssl-dev
add build libcsv-dev libxdp-dev zlib1g-dev
add build ca-certificates curl esbuild jq # the console

add deb debhelper
add repo apt-utils gpg gpg-agent
add image busybox-static ca-certificates curl jq netbase nftables tini tzdata
add site mandoc mkdocs
add style clang-format-19 clang-tidy-19 shellcheck
add lint "${PACKAGES[style]}" clang-tools-19 lintian mandoc sparse

add demo curl iproute2 iputils-ping jq netbase netcat-openbsd nftables procps python3 util-linux
add demo dnsmasq-base dropbear-bin nginx postgresql python3-psycopg2 redis-tools # the shop

add guest busybox-static cpio debian-archive-keyring kmod qemu-system-x86 xz-utils

add check curl gojq iproute2 iputils-ping jq netbase netcat-openbsd nftables procps util-linux
add check python3 python3-jsonschema python3-scapy
add check busybox-static conntrack ethtool iperf3 ipset iptables kmod tcpdump
add check gnutls-bin openssl sqlite3 strace
add check dnsmasq-base keepalived python3-pyftpdlib sip-tester # DNS, VRRP, FTP and SIP
add check libfixbuf-tools nfdump pmacct # collectors
add check debian-archive-keyring mmdebstrap systemd-container # bare machines
add check clang-tools-19 mandoc

add test "${PACKAGES[check]}" "${PACKAGES[guest]}"
add test e2fsprogs time tmux valgrind xdp-tools
add test etcd-client etcd-server
add test lftp libusrsctp-dev vsftpd # FTP and SCTP
add test bind9-dnsutils dnsperf knot-resolver unbound # DNS
add test dhcpcd-base isc-dhcp-client # DHCP
add test frr # VRRP
add test fail2ban ufw # other firewalls
add test prometheus
add test libvirt-clients libvirt-daemon libvirt-daemon-driver-qemu # libvirt without its service
add test lxc
add test chromium
add test libclang-rt-19-dev llvm-19 # fuzzers, and the names in their stack traces
add test bc dpkg-dev pahole # kernel modules that Debian has dropped

add long ansible-core default-jdk-headless firefox-esr git rpm
add long libvirt-daemon-config-nwfilter
add long fish vim zsh
add long ipxe ovmf qemu-block-extra qemu-system-arm qemu-utils
add long corosync frr ngtcp2-client ngtcp2-server wireguard-tools
add long libcharon-extra-plugins libstrongswan-standard-plugins strongswan-charon strongswan-swanctl
add long libnfs-utils nfs-ganesha nfs-ganesha-vfs rpcbind samba smbclient tgt # storage
add long galera-4 glusterfs-server mariadb-server

# The services that packages bring. Tests start their own servers, so these are disabled.
declare -A SERVICES=(
    [corosync]=corosync [etcd-server]=etcd [fail2ban]=fail2ban [frr]=frr
    [glusterfs-server]="glusterd glustereventsd" [mariadb-server]=mariadb
    [knot-resolver]=kres-cache-gc [nfs-ganesha]=nfs-ganesha [nginx]=nginx [postgresql]=postgresql
    [prometheus]=prometheus [rpcbind]=rpcbind [samba]="nmbd samba-ad-dc smbd"
    [strongswan-charon]="ipsec strongswan-starter" [tgt]=tgt [unbound]=unbound [vsftpd]=vsftpd
)
# PostgreSQL may be installed already, by a package with its version in the name.
[[ ! -d /etc/postgresql ]] || unset 'SERVICES[postgresql]'

# What a machine without apt is checked for. The libraries have the names of pkg-config.
declare -A PROGRAMS=(
    [build]="${BISON:-bison} ${BPFTOOL:-bpftool} ${ESBUILD:-esbuild} ${FLEX:-flex} ${CC:-cc}
        curl jq pkg-config tar"
    [deb]="dh dpkg-buildpackage"
    [demo]="curl dnsmasq dropbear initdb ip jq nc nft nginx ping python3 redis-check-rdb sysctl"
)
LIBRARIES=("libbpf >= 1.1" "libcurl >= 7.87" "libxdp >= 1.3" "sqlite3 >= 3.36" cjose expat glib-2.0
    gnutls jansson libcap-ng libcrypto libelf libfixbuf libmicrohttpd libmnl libpcap libseccomp
    libsodium nanomsg ncursesw zlib)

die() {
    echo "deps.sh: $*" >&2
    exit 1
}

# lacking LIST: prints each program or library that the machine lacks.
lacking() {
    local name clang version
    for name in ${PROGRAMS[$1]}; do
        [[ $name == -* ]] || PATH=$PATH:/usr/sbin command -v "$name" >/dev/null || echo "$name"
    done
    [[ $1 == build ]] || return 0
    clang=${CLANG:-$(command -v clang-19 || echo clang)}
    version=$($clang -dumpversion 2>/dev/null) || version=0
    ((${version%%.*} >= 19)) || echo "clang >= 19"
    for name in "${LIBRARIES[@]}"; do
        pkg-config --exists "$name" 2>/dev/null || echo "$name, with its headers"
    done
}

# check_without_apt LIST...
check_without_apt() {
    local list lacks=()
    for list; do
        if [[ ${PROGRAMS[$list]-} ]]; then
            mapfile -t -O ${#lacks[@]} lacks < <(lacking "$list")
        else
            echo "deps.sh: without apt, the list \"$list\" is neither installed nor checked" >&2
        fi
    done
    ((${#lacks[@]} == 0)) ||
        die "install these by hand (see docs/how-to/install.md):$(printf '\n  %s' "${lacks[@]}")"
}

# On Ubuntu 24.04 and its derivatives, bpftool is one of the kernel's tools.
if grep -qsx UBUNTU_CODENAME=noble /etc/os-release; then
    PACKAGES[build]=${PACKAGES[build]/ bpftool / linux-tools-generic }
fi

only_print=
if [[ ${1-} == --missing ]]; then
    only_print=1
    shift
fi
(($#)) || set -- "${!PACKAGES[@]}"
wanted=()
for list; do
    [[ -n ${PACKAGES[$list]-} ]] || die "there is no list \"$list\"; there are: ${!PACKAGES[*]}"
    read -r -a packages <<<"${PACKAGES[$list]}"
    wanted+=("${packages[@]}")
done
if [[ " $* " == *" long "* ]] && ! command -v micromamba >/dev/null; then
    echo "deps.sh: micromamba is missing. Some long tests need it for programs of conda-forge."
    echo "  Put it into /usr/local/bin, as described at"
    echo "  https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html"
fi >&2
if [[ " $* " == *" long "* ]] &&
    ! node -e 'process.exit(+(parseInt(process.versions.node) < 26))' 2>/dev/null; then
    echo "deps.sh: Node.js 26 or later is missing. Some long tests need it, and its npm." >&2
fi
compiler=(true)
[[ $only_print || " $* " != *" build "* ]] || compiler=("$(dirname "$0")/gcc.sh" --fetch)
if ! command -v apt-get >/dev/null; then
    check_without_apt "$@"
    exec "${compiler[@]}"
fi

# Lists the installed packages, and the names that they provide.
there() {
    dpkg-query -W -f '${db:Status-Status} ${Package}, ${Provides}\n' |
        sed -n 's/^installed //; T; s/([^)]*)//g; s/[, ][, ]*/\n/g; p' | sort -u
}
missing() { comm -23 <(printf '%s\n' "${wanted[@]}" | sort -u) <(there); }
export LC_ALL=C
mapfile -t missing < <(missing)
((${#missing[@]})) || exec "${compiler[@]}"
if [[ $only_print ]]; then
    echo "${missing[*]}"
    exit 0
fi
[[ $(id -u) == 0 ]] || die "only root can install the missing packages: ${missing[*]}"

export DEBIAN_FRONTEND=noninteractive
# A machine that has just been set up may be installing updates by itself: wait for that.
install() {
    apt-get install -y -qq --no-install-recommends --no-remove -o Dpkg::Use-Pty=0 \
        -o DPkg::Lock::Timeout=600 "$@"
}
possible() { install -s "$@" >/dev/null 2>&1; }

# choose PACKAGE...: sorts them into `chosen` and `left_out`. It tries halves, since apt may take
# seconds for each answer.
choose() {
    local half=$(($# / 2))
    if possible "${chosen[@]}" "$@"; then
        chosen+=("$@")
    elif ((half)); then
        choose "${@:1:half}"
        choose "${@:half+1}"
    else
        left_out+=("$1")
    fi
}
chosen=() left_out=()
# The lists may be missing or old: only then are they fetched.
if ! possible "${missing[@]}"; then
    echo "Updating the package lists ..."
    apt-get update -qq
    choose "${missing[@]}"
    missing=("${chosen[@]}")
fi

# shellcheck disable=SC2317 # it is called by the name in `command`
# Services that packages bring are neither started nor enabled.
without_service() {
    local policy=/usr/sbin/policy-rc.d
    if [[ ! -e $policy ]]; then
        trap 'rm -f /usr/sbin/policy-rc.d' EXIT
        printf '#!/bin/sh\nexit 101\n' >"$policy"
        chmod 0755 "$policy"
    fi
    "$@" || return
    # A package has an init script, a unit, or both.
    local service
    for service in "${new_servers[@]}"; do
        [[ ! -e /etc/init.d/$service ]] || update-rc.d "$service" disable
        ! command -v systemctl >/dev/null ||
            systemctl --quiet disable "$service.service" 2>/dev/null || :
    done
}

# Reads apt's status lines, such as "pmstatus:nginx:42.5:Unpacking nginx", and reports every 10%.
# shellcheck disable=SC2317
show_progress() {
    local -A phases=([dlstatus]=downloading [pmstatus]=installing)
    local line report shown=
    while read -r line; do
        [[ $line =~ ^(dlstatus|pmstatus):.*:([0-9]+)\.[0-9]+: ]] || continue
        report="${phases[${BASH_REMATCH[1]}]} $((BASH_REMATCH[2] - BASH_REMATCH[2] % 10))%"
        [[ $report == "$shown" ]] || echo "  $report"
        shown=$report
    done
}
# shellcheck disable=SC2317 # it is called by the name in `command`
install_with_progress() { install -o APT::Status-Fd=3 "$@" 3>&1 >/dev/null | show_progress; }

if ((${#missing[@]})); then
    echo "Installing these packages and their dependencies: ${missing[*]}" | fold -s -w 100
    command=(install_with_progress "${missing[@]}")
    # A server that the machine had before stays enabled.
    new_servers=()
    for package in "${missing[@]}"; do
        read -r -a services <<<"${SERVICES[$package]-}"
        new_servers+=("${services[@]}")
    done
    ((${#new_servers[@]} == 0)) || command=(without_service "${command[@]}")
    # apt's lists may name versions that have been replaced since.
    "${command[@]}" 2>/dev/null || { apt-get update -qq && "${command[@]}"; } ||
        die "apt-get cannot install them; see its output above"
    ((${#new_servers[@]} == 0)) || echo "These new services are disabled: ${new_servers[*]}"
    echo "The packages stay installed. To remove them:"
    echo "  sudo apt-get purge --autoremove ${missing[*]}"
fi

status=0
for package in "${left_out[@]}"; do
    reason=$(apt-get install -s -qq --no-install-recommends "$package" 2>&1 |
        sed -n 's/^Remv \([^ ]*\).*/\1/p' | tr '\n' ' ') || :
    [[ -z $reason ]] && reason="apt cannot install it here" || reason="apt would remove ${reason% }"
    if [[ " ${PACKAGES[build]} ${PACKAGES[deb]} " =~ [[:space:]]"$package"[[:space:]] ]]; then
        echo "deps.sh: $package is missing, and dfw cannot be built without it: $reason" >&2
        status=1
    else
        echo "deps.sh: $package is not installed: $reason. Tests that need it are skipped" >&2
    fi
done
((status == 0)) && "${compiler[@]}"

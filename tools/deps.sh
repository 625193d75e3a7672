#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# deps.sh [LIST]...: installs the Debian packages of these lists, by default of all. It is quick and
# silent if all are installed. It never removes a package. It skips and names a package that
# conflicts with an installed one, as Debian's QEMU does on Proxmox VE.
#
# build   compile dfw
# deb     make Debian packages of it
# repo    make an apt repository of those
# image   make the image for Kubernetes
# site    build the manual as a web site
# demo    run `make demo`
# test    run the tests
# long    run the slow tests, too
# lint    check the sources
set -euo pipefail

declare -A PACKAGES=(
    [build]="ca-certificates curl esbuild jq
        bison bpftool clang-19 flex gcc libbpf-dev libc6-dev libcurl4-openssl-dev libelf-dev
        libfixbuf-dev libjansson-dev libmicrohttpd-dev libmnl-dev libnanomsg-dev libncurses-dev
        libpcap-dev libsodium-dev libxdp-dev linux-libc-dev make pkg-config zlib1g-dev
        libexpat1-dev libsqlite3-dev libgnutls28-dev libcjose-dev libssl-dev
        libcap-ng-dev libseccomp-dev"
    [deb]="debhelper"
    [repo]="apt-utils gpg gpg-agent"
    [image]="busybox-static ca-certificates curl jq netbase nftables tini tzdata"
    [site]="mandoc mkdocs"
    [demo]="curl iproute2 iputils-ping jq netcat-openbsd nftables procps python3
        dnsmasq-base dropbear-bin nginx postgresql python3-psycopg2 redis-tools util-linux"
    # libclang-rt: fuzzers. busybox to xdp-tools: the machine with another kernel,
    # selftests/support/qemu/guest.sh. mmdebstrap, systemd-container: bare machines,
    # selftests/support/nspawn/machine.sh. libvirt without its service: netns/libvirt.sh.
    # lxc: netns/lxc.sh.
    # bc to pahole: kernel modules that Debian has dropped, selftests/support/qemu/debian.sh
    [test]="conntrack curl etcd-client etcd-server ethtool gojq iperf3 iproute2 iputils-ping jq kmod
        lftp libclang-rt-19-dev netbase netcat-openbsd nftables procps python3 python3-pyftpdlib
        python3-jsonschema python3-scapy sip-tester strace tcpdump tmux util-linux valgrind xz-utils
        bind9-dnsutils dhcpcd-base dnsmasq-base isc-dhcp-client keepalived libusrsctp-dev
        busybox-static cpio debian-archive-keyring qemu-system-x86 xdp-tools
        bc dpkg-dev pahole e2fsprogs sqlite3 gnutls-bin mmdebstrap systemd-container
        ipset iptables openssl ufw libvirt-clients libvirt-daemon libvirt-daemon-driver-qemu lxc
        chromium fail2ban knot-resolver libfixbuf-tools nfdump pmacct prometheus unbound vsftpd"
    [long]="default-jdk-headless git npm
        ansible-core firefox-esr ipxe ovmf qemu-system-arm rpm wireguard-tools
        corosync frr libcharon-extra-plugins libnfs-utils libstrongswan-standard-plugins
        nfs-ganesha nfs-ganesha-vfs ngtcp2-client ngtcp2-server qemu-block-extra qemu-utils rpcbind
        samba smbclient strongswan-charon strongswan-swanctl tgt"
    [lint]="clang-format-19 clang-tidy-19 lintian mandoc shellcheck sparse"
)

die() {
    echo "deps.sh: $*" >&2
    exit 1
}

(($#)) || set -- build deb repo image site demo test long lint
wanted=()
for list; do
    [[ -n ${PACKAGES[$list]-} ]] ||
        die "there is no list \"$list\"; there are: build deb repo image site demo test long lint"
    read -r -d '' -a packages <<<"${PACKAGES[$list]}" || :
    wanted+=("${packages[@]}")
done
command -v apt-get >/dev/null ||
    die "installs with apt-get only. Install the equivalents of these by hand: ${wanted[*]}"

# Lists the installed packages, and the names that they provide.
there() {
    dpkg-query -W -f '${db:Status-Status} ${Package}, ${Provides}\n' |
        sed -n 's/^installed //; T; s/([^)]*)//g; s/[, ][, ]*/\n/g; p' | sort -u
}
missing() { comm -23 <(printf '%s\n' "${wanted[@]}" | sort -u) <(there); }
export LC_ALL=C
mapfile -t missing < <(missing)
((${#missing[@]})) || exit 0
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
# Tests start an etcd and a Prometheus of their own, if any. Services that packages bring are
# neither started nor enabled.
without_service() {
    local policy=/usr/sbin/policy-rc.d
    if [[ ! -e $policy ]]; then
        trap 'rm -f /usr/sbin/policy-rc.d' EXIT
        printf '#!/bin/sh\nexit 101\n' >"$policy"
        chmod 0755 "$policy"
    fi
    "$@"
    # A package has an init script, a unit, or both.
    local service
    for service in etcd fail2ban kres-cache-gc prometheus unbound vsftpd "${new_servers[@]}"; do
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
    services='etcd-server|fail2ban|knot-resolver|nginx|postgresql|prometheus|unbound|vsftpd'
    services+='|corosync|frr|nfs-ganesha|rpcbind|samba|strongswan-charon|tgt'
    # A server that the machine had before stays enabled.
    new_servers=()
    for package in "${missing[@]}"; do
        case $package in
        corosync | frr | nfs-ganesha | nginx | rpcbind | tgt) new_servers+=("$package") ;;
        samba) new_servers+=(nmbd samba-ad-dc smbd) ;;
        strongswan-charon) new_servers+=(ipsec strongswan-starter) ;;
        esac
    done
    [[ " ${missing[*]} " != *" postgresql "* || -d /etc/postgresql ]] || new_servers+=(postgresql)
    [[ " ${missing[*]} " != *" "@($services)" "* ]] || command=(without_service "${command[@]}")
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
exit $status

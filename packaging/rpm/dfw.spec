# SPDX-License-Identifier: GPL-2.0
# `make rpm` builds from this tree (--define "tree DIR"); plain rpmbuild uses a source archive. The
# file lists and the removal script come from packaging/debian.
%global debug_package %{nil}
%global _build_id_links none
# The Makefile hardens the programs by -fhardened, which the distribution's flags would override.
%undefine _auto_set_build_flags
# Only the hooks need Python, and they are optional.
%global __requires_exclude ^/usr/bin/python3$
%global lists %{?tree}%{!?tree:.}/packaging/debian
%{!?_unitdir:%global _unitdir /usr/lib/systemd/system}

Name:          dfw
Version:       0.10.0
Release:       1
Summary:       Stateful firewall for the network ports of virtual machines
License:       GPL-2.0-only
Source0:       dfw-%{version}.tar.gz
# These packages have been built and run only on Debian. RHEL 9's libcurl and SQLite are
# too old. docs/how-to/install.md has the oldest tested version of each library.
BuildRequires: bison bpftool clang >= 19 flex gcc >= 16 jq make pkgconfig
BuildRequires: /usr/bin/curl /usr/bin/esbuild
BuildRequires: libbpf-devel >= 1.1 libcurl-devel >= 7.87 libxdp-devel >= 1.3 sqlite-devel >= 3.36
BuildRequires: cjose-devel elfutils-libelf-devel expat-devel glib2-devel gnutls-devel jansson-devel
BuildRequires: libcap-ng-devel libcsv-devel libfixbuf-devel libmicrohttpd-devel libmnl-devel libpcap-devel
BuildRequires: libseccomp-devel libsodium-devel nanomsg-devel ncurses-devel openssl-devel zlib-devel
Requires:      nftables
Recommends:    iproute

%description
dfw decides every packet of a host's virtual machines and containers in the
kernel, by eBPF programs on their devices. Each device is a vport of one
firewall, with one policy about machines instead of interfaces. It goes on while
the daemon restarts or is upgraded. It needs Linux 6.1 or later, and no compiler.

%package sync
Summary:  Stateful firewall for virtual machines: many hosts as one
Requires: dfw = %{version}-%{release}
%description sync
The daemon dfwsyncd, which joins the firewalls of many hosts to one.

%package export
Summary:  Stateful firewall for virtual machines: metrics for others
Requires: dfw = %{version}-%{release}
%description export
The program dfw-export: metrics for Prometheus, flows for collectors of IPFIX,
and lines for logs.

%package api
Summary:  Stateful firewall for virtual machines: API and console
License:  GPL-2.0-only AND MIT AND BSD-3-Clause
Requires: dfw = %{version}-%{release}
%description api
The program dfw-api, which serves the firewall's API and console over HTTPS.

%package doc
Summary:   Stateful firewall for virtual machines: documentation
BuildArch: noarch
%description doc
The manual and the design.

%prep
%{!?tree:%setup -q}

%build
make %{?tree:-C %{tree}} %{?_smp_mflags} all

%install
make %{?tree:-C %{tree}} install DESTDIR=%{buildroot} PREFIX=/usr UNITDIR=%{_unitdir}
install -d %{buildroot}/etc/dfw %{buildroot}%{_docdir}/dfw-doc
(cd %{lists}/../.. && cp -r $(cat packaging/debian/dfw-doc.docs) %{buildroot}%{_docdir}/dfw-doc/)
for package in dfw dfw-sync dfw-export dfw-api; do
    install -D -m 0644 %{lists}/$package.sysusers %{buildroot}/usr/lib/sysusers.d/$package.conf
done
# Manuals are compressed later.
for package in dfw dfw-sync dfw-export dfw-api; do
    sed 's|^${env:UNITDIR}|%{_unitdir}|; s|^usr|/usr|; /share.man/s|$|*|' \
        %{lists}/$package.install >$package.files
done
disable='systemctl --no-reload disable --now dfwd.service dfw-guard.service dfw-guard-ovs.service'
# "$1" is the number of versions left installed. rpm would expand a single percent sign.
sed 's|"$1" = remove|"$1" = 0|; s|purge the package, or run|run|
    s|^#DEBHELPER#|[ "$1" != 0 ] \|\| '"$disable"' \|\| :|
    s|[%%]|&&|g' \
    %{lists}/dfw.prerm >preun

%preun -f preun

%post
systemd-sysusers dfw.conf || :
/usr/share/dfw/selinux/module load || :
if [ "$1" = 1 ]; then
    rm -rf /var/lib/dfw/.removed
    systemctl preset dfwd.service dfw-guard.service dfw-guard-ovs.service || :
else
    systemctl daemon-reload || :
fi

# The new daemon takes over within a second; the kernel goes on meanwhile.
%posttrans
systemctl try-restart 'dfwd*.service' 'dfw-follow@*.service' dfw-ovs-broker.service || :
# An older wrapper passes on the calls whose failure destroys a running guest.
hook=/etc/libvirt/hooks/qemu.d/dfw
[ ! -x $hook ] || ! grep -q "^# Runs dfw's hook" $hook || dfw-follow libvirt --hook >/dev/null || :

# Without the module, a relabelling would leave a hook that libvirtd may not run.
%postun
hook=/etc/libvirt/hooks/qemu.d/dfw
if [ "$1" = 0 ]; then
    ! grep -qs "^# Runs dfw's hook" $hook || rm $hook
    ! semodule --list-modules 2>/dev/null | grep -qx dfw || semodule --remove dfw || :
fi

%post sync
systemd-sysusers dfw-sync.conf || :
[ "$1" != 1 ] || systemctl preset dfwsyncd.service || :

%preun sync
[ "$1" != 0 ] || systemctl --no-reload disable --now dfwsyncd.service || :

%posttrans sync
systemctl try-restart 'dfwsyncd*.service' || :

%post export
systemd-sysusers dfw-export.conf || :

%preun export
[ "$1" != 0 ] || systemctl stop 'dfw-export@*.service' || :

%posttrans export
systemctl try-restart 'dfw-export@*.service' || :

%post api
systemd-sysusers dfw-api.conf || :

%preun api
[ "$1" != 0 ] || systemctl stop 'dfw-api@*.service' || :

%posttrans api
systemctl try-restart 'dfw-api@*.service' || :

%files -f dfw.files
%dir /etc/dfw
/usr/lib/sysusers.d/dfw.conf

%files sync -f dfw-sync.files
/usr/lib/sysusers.d/dfw-sync.conf

%files export -f dfw-export.files
/usr/lib/sysusers.d/dfw-export.conf

%files api -f dfw-api.files
/usr/lib/sysusers.d/dfw-api.conf

%files doc
%{_docdir}/dfw-doc

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# On the test bed, a cluster is upgraded from the packages of 0.9, one host at a time. The calls to
# web1 depend on the operator's rule, those to db1 on a tenant's, and those to app1 on a follower's.
# DFW_RELEASE_BUILD names a build folder of that release after `make deb`; otherwise it is built
# from git.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/jobs.sh
. "$HERE/support/nspawn/jobs.sh"
need_root
[[ -f ${DEBS[0]} ]] || skip_all "needs make deb"
OLD=${DFW_RELEASE_BUILD:-}
builds_release() {
    OLD=$(build_of "$RELEASE" -O0) || return 1
    compgen -G "$OLD/deb/*.changes" >/dev/null ||
        saying env CFLAGS=-O0 WERROR= FORTIFY= make -C "$OLD/.." deb
}
if [[ -z $OLD ]]; then
    RELEASE=$(release '0\.9\.[0-9]*')
    [[ $RELEASE ]] || skip_all "needs the repository's history, or DFW_RELEASE_BUILD"
    must "the packages of 0.9 build" builds_release
fi

OLD_DEBS=("$OLD"/deb/dfw{,-sync,-api,-export}_*.deb)
bed_hosts "$(for file in "${OLD_DEBS[@]}"; do dpkg-deb -f "$file" Depends; done)"
dpkg_old() { saying on "$1" sh -c "dpkg -i old/*.deb"; }
installs_old() {
    mkdir "$SHARED/old" && cp "${OLD_DEBS[@]}" "$SHARED/old/" && each_host dpkg_old
}
must "the packages of 0.9 install" installs_old
must "they make a cluster" bed_cluster
must "two guests start" bed_guests

operator_applies() {
    cat >"$SHARED/site.dfw" <<END
tier bed {
  calls:   allow in from any-vport to vport "web1" service tcp 5432, tcp $1
  control: allow in from $WIRE_IP, $WIRE_IP6
}
tier acme applied-to vport "db1" {
}
default in drop
default out allow
END
    runs a policy apply site.dfw --wait 60
}
tenant_allows() {
    saying on c env DFW_CA=/shared/ca.pem "DFW_TOKEN=$EDITOR_TOKEN" dfwctl --server https://a:9443 \
        rule add --tier acme allow in service tcp "$1"
}
platform_allows() {
    printf '[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport %s\n' "$1" |
        write_on b /etc/pve/firewall/103.fw
}
follows_rules() {
    printf '[OPTIONS]\nenable: 1\n[ALIASES]\nlocal_network 10.99.0.0/24\n' |
        write_on b /etc/pve/firewall/cluster.fw && platform_allows 5432 && follower_starts b guests
}
APP1_NIC=,firewall=1
all_write() {
    operator_applies 7000 && runs a api start && exporter_is_enabled &&
        on a install -m 644 /var/lib/dfw/default/api/ca.pem . &&
        TOKEN=$(ctl_on a token add ann --role operator) &&
        EDITOR_TOKEN=$(ctl_on a token add bob --role editor --tier acme) &&
        tenant_allows 5432 && follows_rules
}
exporter_is_enabled() { saying on a systemctl enable --now dfw-export@metrics; }
must "the operator, a tenant and a follower have rules" all_write
# The monitor does not call this guest.
quarantines() {
    guest_new ill1 4 && guest_vport ill1 c && guest_start ill1 c && unset 'GUESTS[-1]' &&
        listen "${VM[4]}" 7000 && opens "$WIRE" "${VM_IP[4]}" 7000 && runs a quarantine ill1
}
must "a further guest is in quarantine" quarantines
ALWAYS_DECLARED+=('^status: .: quarantined: .*ill1')
each_host new_warnings >/dev/null # those of 0.9
must "the guests are filtered" monitored true

# A single scenario, so that the same connections last through all three upgrades.
upgrades() {
    local host
    declares "^warning: .: dfw-.* of instance 'default' (does not run|ended before|runs but)"
    declares '^warning: .: dfw-export: cannot reach dfwd'
    # dpkg restarts dfwd a moment before dfwsyncd.
    declares '^warning: .*dfwsyncd and dfwd have different versions' \
        '^warning: .: dfwd: there is no command "link-machines"'
    for host in b a c; do
        host_install $host &&
            each_host holds '[.hosts[].state] == ["alive", "alive", "alive"]' cluster status &&
            closed "$WIRE" "${VM_IP[4]}" 7000 || return 1
    done
    each_host holds '.problems == []' status
}
scenario "the follower's host is upgraded, then the writer, then the third" upgrades
releases() { runs b unquarantine ill1 && until_true 30 opens "$WIRE" "${VM_IP[4]}" 7000; }
it "the quarantine has lasted, until it is ended" releases

has_port() { until_true 60 says "\<$2\>" ctl_on "$1" -j policy show; }
scenario "the operator's file erases neither the tenant's rule nor the follower's" \
    operator_applies 7001
all_work() {
    tenant_allows 7002 && each_host has_port 7002 && platform_allows 5432,7003 && has_port b 7003 &&
        api_answers a && exporter_reports a && guest_migrate db1 c
}
scenario "both change their rules, all programs do their job, and a guest migrates" all_work

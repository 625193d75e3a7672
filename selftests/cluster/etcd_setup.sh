#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Runs the steps "Setting up etcd" of dfw-etcd(7) with Debian's etcd. Each host has an /etc and a
# /var/lib/etcd of its own, and no systemd: the test starts etcd as its unit would.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
type etcd certtool >/dev/null 2>&1 || skip_all "needs etcd-server and gnutls-bin"
cd "$TMP" || exit 1
declare -A ETCDS=()

# at HOST COMMAND..
at() {
    on "$1" unshare --mount --propagation private bash -ec 'mount --bind "$0/etc" /etc
        mount --bind "$0/data" /var/lib/etcd
        [[ ! -d /run/systemd ]] || mount -t tmpfs none /run/systemd
        exec "$@"' "$TMP/machine-$1" "${@:2}"
}
# step N: prints the N-th block of commands in the manual.
step() {
    awk -v wanted="$1" '/^\.Ed/ { inside = 0 } inside; /^\.Bd/ { inside = ++n == wanted }' \
        "$ROOT/docs/man/dfw-etcd.7" | sed 's/\\e/\\/; /^systemctl /d'
}
# step_on HOST N: runs it in the host's folder.
step_on() {
    runs at "$1" bash -ec "dfwctl() { '$DFWCTL' -i ${HOST_INSTANCE[$1]} \"\$@\"; }
        cd $1; $(step "$2")"
}
runs() { "$@" >out 2>&1 || because "$*: $(cat out)"; }
etcd_on() {
    background "etcd-$1" at "$1" bash -ac '. /etc/default/etcd
        exec setpriv --reuid etcd --regid etcd --clear-groups etcd'
    ETCDS[$1]=$LAST
}
reads() { ctl_on "$1" -j cluster status | jq -e '.etcd.reachable and .etcd.revision > 0'; }

begin() {
    local host
    for host in a b c d; do
        install -d -m 755 "machine-$host"/etc{,/default} &&
            install -d -o etcd "machine-$host/data" &&
            cp /etc/{passwd,group,ld.so.cache} "machine-$host/etc" &&
            echo "# ETCD_NAME=default" >"machine-$host/etc/default/etcd" || return 1
    done
    INVITE=--operator cluster_up a b c d && apply_on a --wait 60 <<<"default in drop"
}
must "four hosts with a policy" begin
set_up() {
    local host
    runs bash -ec "$(step 1)
        A=${HOST_ADDRESS[a]} B=${HOST_ADDRESS[b]} C=${HOST_ADDRESS[c]}
        $(step 2)" && [[ $(stat -c %a b) == 700 ]] || return 1
    for host in a b c; do step_on $host 3 && etcd_on $host || return 1; done
    for host in a b c d; do step_on $host 4 || return 1; done
    for host in a b c d; do
        until_true 90 reads $host || because "$host: $(ctl_on $host cluster status | head -n 2) $(
            tail -n 3 etcd-a)" || return 1
    done
}
must "the manual's steps set up etcd, and it elects a writer" set_up
health() {
    on b curl -sf -m 20 --http1.1 --cacert "$PEM-ca.pem" "${@:2}" \
        "https://${HOST_ADDRESS[a]}:$1/version"
}
guarded() {
    PEM=${HOST_STATE[d]}/cluster/etcd
    runs health 2379 --cert "$PEM-cert.pem" --key "$PEM-key.pem" && not health 2379 &&
        runs health 2380 --cert machine-b/etc/etcd/dfw/member.pem \
            --key machine-b/etc/etcd/dfw/member.key &&
        not health 2380 --cert "$PEM-cert.pem" --key "$PEM-key.pem"
}
it "etcd wants a certificate, and a member's at its peer port" guarded
fails_over() {
    pid_end "${ETCDS[a]}" KILL && host_die a && echo "default in drop # after" >after.dfw &&
        until_true 90 succeeded && until_true 90 ctl_on d policy apply after.dfw &&
        until_true 60 has_policy
}
succeeded() { ctl_on d -j cluster status | jq -e '.writer != "a"'; }
has_policy() { ctl_on b policy show | grep -q after; }
it "the first host dies, and another one writes without a takeover" fails_over
wrong_ca() {
    runs ctl_on d cluster store "etcd=$(cat d/urls)" --etcd-ca d/client.pem &&
        until_true 90 distrusts
}
distrusts() {
    ctl_on d -j cluster status | jq -e '.etcd | .counters.bad_answers > 0 and (.reachable | not)'
}
it "an etcd that the given CA has not certified is refused" wrong_ca
no_quorum() {
    pid_end "${ETCDS[b]}" KILL && until_true 90 not reads c && has_policy && etcd_on b &&
        until_true 90 reads c
}
it "one member of three elects nobody, and two are enough again" no_quorum

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Types the cluster tutorial with the README's policy, and compares the output where it is shown.
# Numbers and the widths of columns may differ. DFW_TRANSCRIPT=FILE gets the real output.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
README=$(realpath "$HERE/../README.md")
TRANSCRIPT=${DFW_TRANSCRIPT:-/dev/null}

hosts() {
    local host
    cluster_hosts a b c
    for host in a b c; do dfwd_on $host && syncd_on $host || return 1; done
}
must "three hosts" hosts
cd "$TMP" || exit 1
# shellcheck disable=SC2016
awk '/`site.dfw`:$/ { getline; here = 1; next }
    here { if (/^[^ ]/) exit; print substr($0, 5) }' "$README" >site.dfw

# A SYN that is sent again repeats its line.
shape() { sed -E 's/[0-9]+(\.[0-9]+)?(ms|s)?/N/g; s/ +/ /g; s/^ //; s/ $//; /^$/d' | uniq; }
shown() {
    awk -v line="    $1" '$0 == line { here = 1; next }
        here { if (/^[^ ]/ || /^    [abc]# /) exit; print substr($0, 5) }' "$ROOT/docs/$PAGE"
}
says() {
    local arguments
    read -r -a arguments <<<"${1#*dfwctl }"
    ctl_on "${1:0:1}" "${arguments[@]}" >said 2>&1 || because "$(cat said)" || return 1
    printf '%s\t%s\n' "$PAGE" "${1#*# }" >>"${DFW_TYPED:-/dev/null}"
    { echo "$1" && cat said; } | sed 's/^/    /' >>"$TRANSCRIPT"
    # The tutorial tells of these lines in its text: no VM has been added yet.
    [[ $1 != *"policy apply"* ]] || sed -i '/^note: /d; /^warning: .*assert /d' said
    [[ -z $(shown "$1") || $(shape <said) == "$(shown "$1" | shape)" ]] ||
        because "dfwctl says: $(cat said)"
}
has_drops() { (($(ctl_on a -j drops --proto tcp | jq length) >= $1)); }
knocks() {
    ip netns exec "${VM[1]}" nc -z -w 1 "${VM_IP[2]}" 22
    ip netns exec "$WIRE" nc -z -w 1 "${VM_IP[2]}" 5432
    until_true 30 has_drops 2 || because "no drops are listed"
}
vms_start() {
    vm_space 1 && vm_space 2 && vm_cable a 1 && vm_cable b 2 && listen "${VM[2]}" 5432 &&
        talk session "${VM[1]}" "${VM_IP[2]}" 5432
}
arrives() {
    vm_cable c 2 && in_vm 2 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 && talks session
}
# The events that the tutorial's text tells of between its commands.
before() {
    case $1 in
    *"cluster status"*) must "the hosts see each other" cluster_whole ;;
    *"migrate prepare"*) must "the VMs start, and web1 talks to db1" vms_start ;;
    *"migrate start"*) ip -n "${VM[2]}" link del eth0 ;;
    *"flow list --pairs"*) must "db1 runs on c, and the connection goes on" arrives ;;
    *"dfwctl drops"*) must "forbidden connections are dropped" knocks ;;
    esac
}

for PAGE in tutorial/cluster.md concepts/clusters.md; do
    mapfile -t COMMANDS < <(sed -n 's/^    \([abc]# dfwctl .*\)/\1/p' "$ROOT/docs/$PAGE")
    must "$PAGE has commands" test "${#COMMANDS[@]}" -gt 0
    for command in "${COMMANDS[@]}"; do
        before "$command"
        it "${command/\#/:}" says "$command"
    done
done

is_proved_without_root() {
    local command
    read -r -a command < <(sed -n 's/^    dfwctl //p' "$README")
    mkdir -p public/contrib && cp "$DFWCTL" public &&
        cp -r "$ROOT/contrib/example" public/contrib && chmod -R a+rX public || return 1
    env -C public setpriv --reuid=65534 --regid=65534 --clear-groups ./dfwctl "${command[@]}" \
        >said 2>&1 && grep -q holds said || because "$(cat said)"
}
it "the README's assertion is proved without root" is_proved_without_root
it "the shipped policy is the one that the README shows" \
    saying diff -B -I '^#' site.dfw "$ROOT/contrib/example/site.dfw"

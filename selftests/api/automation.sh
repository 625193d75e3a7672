#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The examples of contrib/ansible and contrib/opentofu, with the real programs, against the API of a
# cluster. micromamba fetches OpenTofu and its generic REST provider into build/tofu.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"

FETCHED=$BUILD/tofu
if [[ ! -x $FETCHED/bin/tofu ]] && command -v micromamba >/dev/null; then
    "$ROOT/tools/conda.sh" "$FETCHED" opentofu 'terraform-provider-restapi=3.0' \
        >"$TMP/fetched" 2>&1 || sed 's/^/# /' "$TMP/fetched"
fi
CONTRIB=$HERE/../contrib
export HOME=$TMP LC_ALL=C.UTF-8 no_proxy='*' NO_PROXY='*' PYTHONDONTWRITEBYTECODE=1
CA=$TMP/ca-${HOST_INSTANCE[a]}.pem

runs() { ctl_on "$@" >"$TMP/out" 2>&1 || because "on $*: $(cat "$TMP/out")"; }
generation() { ctl_on a -j status | jq .generation; }
# says PATTERN..: the last program's output has all of them
says() {
    local pattern
    for pattern; do
        grep -qE -e "$pattern" "$TMP/log" || because "no '$pattern' in: $(tail -n 40 "$TMP/log")" ||
            return 1
    done
}

begin() {
    cluster_up a b && TOKEN=$(ctl_on a token add robot --role operator) &&
        api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}"
}
must "a cluster of two, with the API on one" begin

# two_nics NAME DIGIT: a VM on the other host, whose second NIC has a tag of its own
two_nics() {
    runs b vport add "$1" --mac "02:00:00:00:98:${2}0" &&
        runs b vport add "$1:1" --vm "$1" --mac "02:00:00:00:98:${2}1" --tag leg=back &&
        until_true 30 runs a vport show "$1:1"
}
# has VPORT FILTER: jq finds that true of the vport
has() { runs b -j vport show "$1" && jq -e "$2" "$TMP/out" >/dev/null || because "$1: not $2"; }

# ---- Ansible -------------------------------------------------------------------------------------

# plays CHANGES PLAYBOOK [option]..: with the variables that the collection's README exports
plays() {
    local exports
    exports=$(sed -n "/^    export /s,https://hv1:9443,$API_URL,p" "$CONTRIB/ansible/README.md")
    cp "$CA" "$TMP/ca.pem" && echo "$TOKEN" >"$TMP/token" || return 1
    on a env -C "$TMP" bash -c "$exports && exec \"\$@\"" - ansible-playbook \
        "${PLAYBOOKS:-$CONTRIB/ansible}/$2.yml" -e "file=$TMP/policy.dfw" -e hypervisor=b --diff \
        "${@:3}" >"$TMP/log" 2>&1 </dev/null
    says "changed=$1 .*failed=${FAILS:-0}"
}
installs() {
    ansible-galaxy collection install "$CONTRIB/ansible" >"$TMP/log" 2>&1 </dev/null &&
        ansible-doc dfw.firewall.{policy,group,vm,vport} >"$TMP/log" 2>&1 </dev/null &&
        says ca_file includes members shared_ips learning
}
cat >"$TMP/policy.dfw" <<'END'
# This comment stays.
group acme-a { 10.1.1.1 }
tier front { web: allow in to tag app=web service https }
tier acme applied-to tag tenant=acme { }
default in drop
default out allow
END
applies() {
    plays 1 policy --check && says '^\+tier front' "0 active flows" && (($(generation) == 0)) &&
        plays 1 policy && plays 0 policy && (($(generation) == 1))
}
adds() {
    plays 2 example --check && says '^\+.*10.20.0.0/16' '^\+.*"app": "web"' &&
        (($(generation) == 1)) && not runs a vport show web1 && plays 2 example &&
        plays 0 example && runs b vport show web1 --local && runs b policy show &&
        grep -q "This comment stays" "$TMP/out" && grep -q "group office" "$TMP/out"
}
repairs() {
    runs b vport set web1 --tag app=db && plays 1 example --check &&
        says '^-.*"app": "db"' '^\+.*"app": "web"' && plays 1 example &&
        runs b vport show web1 && grep -q app=web "$TMP/out"
}
removes() {
    plays 2 example -e state=absent && plays 0 example -e state=absent &&
        not runs b vport show web1 && not runs a group show office
}
by_device() {
    local task='{"dfw.firewall.vport": {"name": "pod", "dev": "pod0"}}'
    echo "[{hosts: localhost, gather_facts: false, tasks: [$task]}]" >"$TMP/pod.yml"
    PLAYBOOKS=$TMP plays 1 pod && PLAYBOOKS=$TMP plays 0 pod && runs a vport del pod
}
# plays_task MODULE CHANGES OPTIONS [option]..
plays_task() {
    echo "[{hosts: localhost, gather_facts: false, tasks: [dfw.firewall.$1: {$3}]}]" >"$TMP/one.yml"
    PLAYBOOKS=$TMP plays "$2" one "${@:4}"
}
plays_vport() { plays_task vport "$@"; }
learns() {
    plays_vport 1 "name: pod, dev: pod0, learning: on" && runs a vport show pod &&
        plays_vport 0 "name: pod, dev: pod0, learning: on" && runs a vport del pod
}
sets_vm() {
    local task="name: duo, tags: {app: db, rack: 7}, mode: monitor, learning: on"
    two_nics duo 1 && plays_task vm 1 "$task" --check && says '^\+.*"app": "db"' &&
        has duo:1 '.tags == {leg: "back"}' && plays_task vm 1 "$task" && plays_task vm 0 "$task" &&
        has duo '.tags.rack == "7"' &&
        has duo:1 '[.tags.app, .tags.leg, .mode, .learning] == ["db", "back", "monitor", "on"]'
}
hands_back() {
    plays_task vm 1 "name: manual/duo, state: absent" &&
        has duo:1 '.tags == {leg: "back"} and .mode == ""' &&
        plays_task vm 0 "name: nosuch, state: absent" &&
        FAILS=1 plays_task vm 0 "name: nosuch, mode: monitor" && says "no VM nosuch"
}
names_vm() {
    local second="name: second, dev: nic1"
    plays_vport 1 "name: first, dev: nic0, vm: db, vm_id: pve/7" &&
        plays_vport 1 "$second, vm: db" && plays_vport 0 "$second, vm: db" &&
        plays_vport 1 "$second, tags: {app: db}" && runs a vport show second &&
        grep -q pve/7 "$TMP/out"
}
forces() {
    vm_on a 1 && FAILS=1 plays_vport 0 "name: vm1, dev: other0" && says running-vm &&
        plays_vport 1 "name: vm1, dev: other0, force: [running-vm]"
}
reports_errors() {
    echo "tier x { r: allow from nosuch }" >"$TMP/policy.dfw"
    FAILS=1 plays 0 policy --check && says "policy.dfw:1:[0-9]+:.*nosuch" &&
        TOKEN=$(ctl_on a token add vera --role viewer) FAILS=1 plays 0 example &&
        says "role viewer"
}
edits() {
    local TOKEN
    TOKEN=$(ctl_on a token add ed --role editor --tier acme)
    echo "tier acme applied-to tag tenant=acme { r: allow }" >"$TMP/policy.dfw"
    plays 1 policy && says '^-group acme-a' && not grep -q front "$TMP/log" && plays 0 policy &&
        runs b rules && grep -q acme/r "$TMP/out" && grep -q front/web "$TMP/out"
}
if command -v ansible-playbook >/dev/null; then
    must "Ansible installs the collection, and reads its documentation" installs
    it "policy: check mode shows the diff and changes nothing; a second run changes nothing" applies
    it "group and vport: likewise, and the vport is on the named host" adds
    it "a change by hand shows in the diff, and is undone" repairs
    it "state=absent removes both" removes
    it "a vport may have a device in place of a MAC" by_device
    it "a NIC joins a VM, and stays with it if a task omits that" names_vm
    it "a vport has the option learning" learns
    it "vm: all NICs get the settings, and each keeps its own" sets_vm
    it "vm: state=absent removes them, and no vport" hands_back
    it "only force takes a vport from the device of a running VM" forces
    it "an error of the policy has its place, and a viewer changes nothing" reports_errors
    it "an editor's policy replaces only that part" edits
else
    skip "the Ansible collection" "needs ansible-core"
fi

# ---- OpenTofu ------------------------------------------------------------------------------------

tofu() {
    on a env TF_VAR_server="$API_URL" TF_VAR_ca_file="$CA" TF_VAR_token="$TOKEN" \
        TF_CLI_CONFIG_FILE=/dev/null TF_CLI_ARGS=-no-color "$FETCHED/bin/tofu" -chdir="$TMP/tofu" \
        "$@" >"$TMP/log" 2>&1 </dev/null
}
# plans STATUS: 0 is no change, and 2 is one
plans() {
    tofu plan -detailed-exitcode
    (($? == $1)) || because "$(tail -n 40 "$TMP/log")"
}
creates() {
    local plugins=$TMP/plugins/registry.opentofu.org/mastercard
    mkdir -p "$plugins" "$TMP/tofu" && cp "$CONTRIB/opentofu/main.tf" "$TMP/tofu" &&
        cp -r "$FETCHED"/plugins/*/*/restapi "$plugins" &&
        printf 'default in drop\ndefault out allow\n' | apply_on a --wait 60 &&
        { tofu init -plugin-dir "$TMP/plugins" && tofu apply -auto-approve; says "4 added"; } &&
        plans 0 && runs a rules && grep -q shop/web-in "$TMP/out"
}
drifts() {
    runs a vport set web1 --tag app=db --profile default --mode monitor && runs a policy show &&
        sed -e 's/service https/& log/; s,10.20.0.0/16,10.0.0.0/8,' "$TMP/out" >"$TMP/by-hand" &&
        apply_on a --wait 60 --force=lost-denial <"$TMP/by-hand" && plans 2 &&
        says '"db" -> "web"' monitor "https log" 10.0.0.0/8 "3 to change" &&
        tofu apply -auto-approve && plans 0 && runs a vport show web1 &&
        not grep -q monitor "$TMP/out"
}
has_order() {
    runs a policy show && [[ $(grep -Eo '[a-z-]+: ' "$TMP/out" | xargs) == "$*" ]] ||
        because "$(cat "$TMP/out")"
}
keeps_order() {
    sed -i '/name = "no-guests"/a { name = "later", text = "drop in from 10.20.8.0/24" },' \
        "$TMP/tofu/main.tf" && plans 2 && tofu apply -auto-approve && plans 0 &&
        has_order no-guests: later: web-in: && runs a policy show &&
        sed '/no-guests:/{h;d}; /later:/G' "$TMP/out" >"$TMP/by-hand" &&
        apply_on a --wait 60 <"$TMP/by-hand" && has_order later: no-guests: web-in: && plans 2 &&
        runs a rule del web-in && tofu apply -auto-approve && plans 0 &&
        has_order no-guests: later: web-in:
}
in_parallel() {
    cat >"$TMP/tofu/many.tf" <<'END'
resource "restapi_object" "many" {
  count = 40
  path  = "/groups"
  data  = jsonencode({ name = "g${count.index}", members = ["198.18.0.${count.index}"] })
}
END
    tofu apply -auto-approve -parallelism=20
    says "40 added" && rm "$TMP/tofu/many.tf" && { tofu apply -auto-approve; says "40 destroyed"; }
}
manages_vm() {
    local -x TF_VAR_vms='{ pair = { tags = { app = "db" }, learning = "on" } }'
    two_nics pair 2 && { tofu apply -auto-approve; says "1 added"; } && plans 0 &&
        has pair:1 '[.tags.app, .tags.leg, .learning] == ["db", "back", "on"]' &&
        runs b vport set pair --mode monitor && plans 2 && tofu apply -auto-approve && plans 0 &&
        has pair:1 '.mode == ""' &&
        { TF_VAR_vms='{}' tofu apply -auto-approve; says "1 destroyed"; } &&
        has pair:1 '.tags == {leg: "back"}'
}
destroys() {
    tofu destroy -auto-approve
    says "4 destroyed" && not runs a vport show web1 && runs a policy show &&
        not grep -qE "office|shop" "$TMP/out" && runs a audit --user robot@ &&
        grep -q vport-del "$TMP/out"
}
if [[ -x $FETCHED/bin/tofu ]]; then
    must "OpenTofu creates a group, a tier, a rule and a vport; the next plan is empty" creates
    it "changes by hand show in the plan, also a field that the file leaves out" drifts
    it "a later rule gets its place, and another order shows in the plan" keeps_order
    it "parallel writes wait their turn" in_parallel
    it "a VM's settings reach all its NICs, are repaired, and are handed back" manages_vm
    it "destroy removes all, and the audit log names the user" destroys
else
    skip "the example for OpenTofu" "needs micromamba"
fi

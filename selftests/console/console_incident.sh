#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The console during an incident: a spoofer, a host that is down, a colleague, and lost answers.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"

POLICY='group db { tag app=db }
group lb { tag app=lb }
tier front applied-to tag app=web {
}
tier main {
    sql: allow to db service tcp 5432
    ssh: allow to db service tcp 22
}
assert drop from tag app=web to db service tcp 23
default drop log'
site_up() {
    cluster_up a b && vm_on a 1 --tag app=web && vm_on a 2 --tag app=web &&
        vm_on b 3 --tag app=db && apply_on a --wait 60 <<<"$POLICY"
}
must "three VMs run on two hosts" site_up
must "a browser opens the console" console_up
wrong_token() { send_token wrong && shows "This token is not valid" "[role=alert]"; }
it "a wrong token is named as such" wrong_token
view_login() { browse open "$API_URL/?again" && holds "location.search == '?again'"; }
must "the form is shown anew" view_login
must "a user logs in" log_in ann --role operator

# The colleague has a login of their own.
BOB=$(ctl_on a token add bob --role operator)
# bob_applies TEXT [OPTIONS]
bob_applies() {
    echo "$1" >"$TMP/bob.dfw" && chmod 0644 "$TMP/bob.dfw" &&
        DFW_TOKEN=$BOB saying desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" \
            policy apply "$TMP/bob.dfw" --wait 60 "${@:2}"
}

# ---- Traces --------------------------------------------------------------------------------------

spoofs() {
    ip -n "${VM[1]}" addr add "${VM_IP[2]}/32" dev eth0 &&
        ip -n "${VM[1]}" neigh replace "${VM_IP[3]}" lladdr "${VM_MAC[3]}" dev eth0 || return 1
    ip netns exec "${VM[1]}" nc -z -w 1 -s "${VM_IP[2]}" "${VM_IP[3]}" 7001
    ip -n "${VM[1]}" addr del "${VM_IP[2]}/32" dev eth0
}
must "vm1 sends with the address of vm2" spoofs
blames_sender() {
    view "$1" && click "all('tbody tr').find(row => /7001.*vm1, out/.test(row.textContent))" &&
        shows "outbound from vm1" .hop &&
        shows source-address .hop && holds "ready() && !the('.hop h3', 'vm2') && !the('.remedy') &&
            the('[data-label=From] b', 'vm1') && !the('.panel .note.warn')"
}
it "the trace of a spoofed packet stops at its sender, and offers no rule" \
    blames_sender "drops?service=7001"
it "likewise from the page of the VM" blames_sender "vms?vm=vm1&tab=drops"
reloads() {
    blames_sender "vms?vm=vm1&tab=drops" && holds "location.hash.slice(1)" &&
        view "$(jq -r . <<<"$SAID")" && shows "Source MAC" .panel && shows source-address .hop
}
it "and after a reload of that page" reloads
forges_mac() {
    ip -n "${VM[1]}" link set eth0 address 02:00:00:00:99:99 &&
        ip -n "${VM[1]}" neigh replace "${VM_IP[3]}" lladdr "${VM_MAC[3]}" dev eth0 &&
        knocks_at "${VM[1]}" "${VM_IP[3]}" 7005 &&
        ip -n "${VM[1]}" link set eth0 address "${VM_MAC[1]}" &&
        view "drops?service=7005" && press 7005 td && shows "(source-mac)" .hop
}
it "a segment with a forged MAC has its trace" forges_mac
at_receiver() {
    saying ctl_on a vport set vm1 --mode monitor && spoofs &&
        view "drops?service=7001" &&
        press "vm3, in" td && shows "MAC is not that of vm2" .note.warn &&
        shows "outbound from vm1" .hop && shows "default in" .hop && picture forged &&
        holds "ready() && !the('.hop h3', 'vm2') && !the('.remedy') && !the('.hop', 'no MAC or')" &&
        saying ctl_on a vport set vm1 --mode enforce
}
it "a forged packet that monitor mode lets out is traced from its true sender" at_receiver
# The server of this IPv6 flow sends all the time, and its client never again.
cut_stream() {
    background pulse exec ip netns exec "${VM[3]}" python3 "$HERE/support/peer.py" pulse 7006
    local server=$LAST
    until_true 30 grep -q ready "$TMP/pulse" && bob_applies "${POLICY/tcp 22/udp 7006}" || return 1
    background hear exec ip netns exec "${VM[2]}" python3 "$HERE/support/peer.py" hear \
        "${VM_IP6[3]}" 7006
    until_true 30 grep -qx 2 "$TMP/hear" && bob_applies "$POLICY" &&
        view "drops?addr=vm3" && press "reply to udp 7006" td && kill "$server" "$LAST" &&
        shows "udp 7006 from ${VM_IP6[2]} to ${VM_IP6[3]}" .panel &&
        shows "outbound from vm2" .hop && shows "to db service udp 7006" .remedy && picture reply
}
it "the replies of a cut connection lead to that connection, also over IPv6" cut_stream
second_nic() {
    vm_on a 4 --vm vm2 --tag app=web && ip -n "${VM[4]}" neigh replace "${VM_IP[3]}" \
        lladdr "${VM_MAC[3]}" dev eth0 && knocks_at "${VM[4]}" "${VM_IP[3]}" 7007 &&
        view "drops?service=7007" && press 7007 td && shows "outbound from vm4" .hop &&
        shows "7007" .remedy && holds "!the('.panel .note.warn')"
}
it "a drop at a VM's second NIC is traced at that NIC" second_nic
one_end() {
    drafts "half: allow in from tag app=web service tcp 7008" && press "Review the change" &&
        shows "still blocked at the other end" .effects && shows "by default out" .effects &&
        holds "!the('.effects', 'newly allowed')" && picture one-end &&
        holds "cursorAfter(4)" && browse type "\\nrest: allow out service tcp 7008" &&
        press "Review the change" && shows "newly allowed" .effects && press "Discard the draft"
}
it "a rule for one end is not called newly allowed, until the other end has one" one_end
follows_policy() {
    knocks_at "${VM[1]}" "${VM_IP[3]}" 7002
    view "drops?service=7002" && press 7002 td && shows "would allow it" .remedy &&
        bob_applies "${POLICY/tcp 22/tcp 7002}" && shows "inbound to vm3" .hop &&
        holds "!the('.remedy') && !the('.hop .badge.bad')" && bob_applies "$POLICY"
}
it "a rule's drop gets a rule, and its open trace follows a colleague's change" follows_policy
follows_report() {
    view report && holds "the('.report').shadowRoot" && bob_applies "${POLICY/tcp 22/tcp 7003}" &&
        holds "catchDownload()" && press Download && holds "window.downloaded?.includes('7003')" &&
        view report && bob_applies "${POLICY/tcp 22/tcp 7004}" &&
        holds "the('.report').shadowRoot.textContent.includes('tcp 7004')" && bob_applies "$POLICY"
}
it "an open report and its file follow, too" follows_report

# ---- Drafts --------------------------------------------------------------------------------------

keeps_cursor() {
    view "policy?tab=edit" && holds "cursorAfter(7)" &&
        browse type ", tcp 80" && bob_applies "# by bob"$'\n'"$POLICY" &&
        shows "merged into your draft" && browse type 80 &&
        holds "draftLine(8).endsWith('tcp 22, tcp 8080')" &&
        holds "undoAll() && draftLine(8).endsWith('tcp 22') && draftLine(1) == '# by bob'"
}
it "a merge keeps the cursor, and Undo takes back only the user's own text" keeps_cursor
asks_first() {
    drafts "typo: alow" && view policy && shows "Line 5" ".note.bad a" && view matrix &&
        shows "Line 5" ".note.bad a" && holds "!the('main', 'active policy is not')" &&
        answers false && press "Discard the draft" && holds "window.question && ready()" &&
        press "Log out" && holds "question.includes('Log ann out') && ready()" &&
        shows "editing a draft" && answers true && press "Discard the draft" &&
        holds "!the('.banner.draft')"
}
it "a typo is shown with its line, and no click discards a draft without a question" asks_first
# The editor's cursor goes to the end of the rule ssh.
adds_port() {
    view "policy?tab=edit" && holds "cursorAfter(8)" &&
        browse type ", tcp $1" && press "Review the change"
}
offers_button() {
    adds_port 23 && fill comment refused && press Apply button.primary && shows assert .outcome &&
        holds "!/--force|dfwctl|\\/\\w+\\//.test(the('.outcome').textContent)" &&
        press "Do it anyway" && shows "is active" .outcome && press "Roll back now" &&
        holds "!the('[role=timer]') && ready()"
}
it "a refusal offers a button, and names no option and no path" offers_button
forgets_comment() {
    adds_port 24 && fill comment discarded && press "Discard the draft" &&
        holds "ready() && draftLine(8).endsWith('22')" &&
        holds "cursorAfter(8)" && browse type ", tcp 25" &&
        press "Review the change" && holds "the('input[name=comment]')?.value === ''"
}
it "the comment of a discarded draft is gone" forgets_comment
lost_answer() {
    holds "!!(window.fetch = (send => (url, options) => send(url, options).then(answer =>
        url.endsWith('policy-edit') ? Promise.reject() : answer))(fetch.bind(window)))" &&
        press Apply button.primary && shows "is active" .outcome.good
}
it "after a lost answer, the page finds out that the change was applied" lost_answer
drops_banner() {
    DFW_TOKEN=$BOB saying desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" policy rollback &&
        holds "!the('[role=timer]') && !the('.outcome')"
}
it "that banner goes when the generation does" drops_banner
group_in_use() {
    view "policy?tab=groups" && press db td && press Delete &&
        shows "group db is still used in 3 places" .outcome
}
it "a group that is in use cannot be deleted, which is said once" group_in_use

# ---- A VM's page ---------------------------------------------------------------------------------

sets_tag() {
    fill tag "$1" && press "Apply tag change" && shows "$1" ".panel .tag" && holds "ready()"
}
tags() {
    view "vms?vm=vm2" && sets_tag one=1 && sets_tag two=2 && fill tag dfw-quarantine=yes &&
        shows Quarantine .outcome.bad && press "Flow history" a &&
        holds "location.hash == '#flows?tab=history&addr=vm2'"
}
it "one tag after another is set, but not that of the quarantine" tags
tag_is_audited() {
    saying ctl_on a vport set vm2 --tag +dfw-quarantine=yes && view audit &&
        holds "/Quarantine VM.*vm2/.test(the('tbody tr').textContent)" &&
        saying ctl_on a unquarantine vm2
}
it "that tag from the command line is audited as a quarantine" tag_is_audited
holds_spread() {
    listen "${VM[3]}" 5432 && opens "${VM[1]}" "${VM_IP[3]}" 5432 &&
        view "vms?vm=vm1&tab=spread" && shows "tcp 5432" tbody && shows vm3 tbody &&
        press "Quarantine these" && shows Quarantined .outcome &&
        closed "${VM[1]}" "${VM_IP[3]}" 5432 && view "vms?find=quarantined" && shows vm3 tbody &&
        view matrix &&
        holds "the('.awaiting section', 'In quarantine')?.textContent.includes('vm3')" &&
        saying ctl_on a unquarantine 'vm*'
}
it "the spread from a VM is drawn, and one button holds its VMs" holds_spread
guards_capture() {
    view "vms?vm=vm2" && holds "!asksToLeave() && catchDownload()" && press "Capture packets" &&
        shows captured .banner && holds "asksToLeave()" && press Hosts "nav a" &&
        shows "Checked at" main && press "Stop and download" && holds "!asksToLeave()"
}
it "a reload during a capture asks first, and any page stops it" guards_capture
rule_details() { view "vms?vm=vm3" && shows db "tbody a[href*=groups]"; }
it "a VM's rules lead to their groups" rule_details
hands_back() {
    local guest='{"name": "guest", "dev": "guest0", "vm_id": "lxc/9", "platform": {},
        "ips": ["192.0.2.76"], "macs": ["02:00:00:00:99:03"], "tags": {"dfw-follow": "lxc"}}'
    holds "fetch('api/v1/operations/vport-add', {method: 'POST', body: JSON.stringify($guest),
        headers: {'X-Requested-With': 'dfw'}}) && 1" && view "vms?find=guest" && shows guest td &&
        saying ctl_on a vport set guest --ip 192.0.2.77 && view "vms?vm=guest&tab=sources" &&
        shows 192.0.2.77 .panel && press "Hand back" && shows 192.0.2.76 .panel &&
        holds "!the('button', 'Hand back') && !the('.panel', '192.0.2.77')" &&
        saying ctl_on a vport del guest --force
}
it "a NIC's address is handed back to its platform" hands_back
opens_sql() { opens "${VM[1]}" "${VM_IP[3]}" 5432; }
brakes() {
    listen "${VM[3]}" 5432 && opens_sql && host_die b && until_true 60 sees a b dead &&
        view "vms?vm=vm3" && shows "Host b does not answer" .panel &&
        holds "the('.banner.bad') && the('.me .badge') && ready()" && fill reason worm &&
        shows "when it returns" .outcome.bad && shows "quarantine unconfirmed" ".panel .badge" &&
        shows worm ".panel dd" &&
        holds "all('.banner').filter(one => one.textContent.includes('incomplete')).length == 1" &&
        view "vms?find=quarantined" && shows "quarantine unconfirmed" "td .badge" && press vm3 td &&
        host_rise b && shows quarantined ".panel .badge" &&
        holds "!the('.banner.bad:not(.outcome)')" && closed "${VM[1]}" "${VM_IP[3]}" 5432 &&
        view "audit?operation=quarantine&user=ann" && shows vm3 tbody
}
it "a VM whose host is down goes into quarantine, which holds when the host returns" brakes
releases() {
    host_die b && until_true 60 sees a b dead && view "vms?vm=vm3" && press Release &&
        holds "the('button', 'Quarantine') && !the('button', 'Release') && !the('dd', 'worm')" &&
        view "vms?find=vm3" && press "Select these" && fill tag late=1 &&
        press "Apply tag change" && shows "host b" .outcome.bad &&
        host_rise b && until_true 30 opens_sql
}
it "it is released while its host is down, and a change of it names that host" releases
own_host_down() {
    view "vms?vm=vm3" && shows enforcing .panel && host_die a && shows "out of date" .banner &&
        holds "!the('.panel', 'Host b does not')" && browse open "$API_URL/?down" &&
        holds "location.search == '?down' && !document.body.innerText.includes('{')" &&
        host_rise a && shows ann .user
}
it "the console's own host goes down, which blames no other, and its page returns" own_host_down

# ---- Login links ---------------------------------------------------------------------------------

link_replaces_user() {
    local token
    token=$(ctl_on a token add eve --role editor --tier front) && view vms &&
        holds "location.hash = '#token=wrong'" && shows "" .outcome.bad && shows ann .user &&
        holds "location.hash = '#token=$token'" && shows eve .user &&
        holds "location.hash == '#matrix'"
}
it "a link replaces the user at once, and its token leaves the address" link_replaces_user
it "an editor's trace of the spoofed packet stops at its sender, too" \
    blames_sender "drops?service=7001"
editor_holds() {
    view "vms?find=app=web" && press "Select these 2" && press "Quarantine these" &&
        shows "Quarantined 2 VMs" .outcome.good && closed "${VM[1]}" "${VM_IP[3]}" 5432 &&
        ctl_on a -j quarantine list | jq -e '[.[].vports[]] | sort == ["vm1", "vm2", "vm4"]' &&
        saying ctl_on a unquarantine app=web
}
it "an editor holds a selection of its VMs, with all their NICs" editor_holds
hidden_rules() {
    local token
    view "vms?vm=vm1" && holds "ready() && the('tbody') && !the('.content .note.warn')" &&
        bob_applies "tier side applied-to vport vm1 {}"$'\n'"$POLICY" &&
        token=$(ctl_on a token add sam --role editor --tier side) &&
        DFW_TOKEN=$token saying desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" \
            rule add --tier side allow in service tcp 7009 &&
        shows "They are hidden" ".content .note.warn" && holds "!the('main', '7009')"
}
it "an editor is told that another owner's rules apply to its VM" hidden_rules
names_group() {
    view "policy?tab=groups" && press "Add group" && shows "begins with front-" .panel &&
        click "the('.panel [name=name]')" && browse type peers &&
        holds "the('.panel [name=name]:invalid')" && press ✕ .close &&
        view "policy?tab=edit" && holds "cursorAt(0)" &&
        browse type 'group peers { 192.0.2.1 }\n' &&
        press "Review the change" && shows "" ".steps .note.bad" && press "Discard the draft" &&
        holds "!draftText().includes('peers')"
}
it "its group's name has a hint, and a draft that the review refuses can be discarded" names_group
logs_nobody_in() {
    browse open "$API_URL/?link#token=$BOB" && shows bob .user && press "Log out" &&
        holds "the('.login button:enabled') && !location.hash.includes('token')"
}
it "so does a link in a new page, and logging out logs nobody in" logs_nobody_in
it "no script has failed" no_errors

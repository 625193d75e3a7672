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
    view "$1" && press 7001 td && shows "outbound from vm1" .hop &&
        shows source-address .hop && holds "ready() && !the('.hop h3', 'vm2') && !the('.remedy') &&
            the('[data-label=From] b', 'vm1') && !the('.panel .note.warn')"
}
it "the trace of a spoofed packet stops at its sender, and offers no rule" \
    blames_sender "drops?service=7001"
it "likewise from the page of the VM" blames_sender "vms?vm=vm1&tab=drops"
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
        saying ctl_on a unquarantine 'vm*'
}
it "the spread from a VM is drawn, and one button holds its VMs" holds_spread
guards_capture() {
    view "vms?vm=vm2" && holds "!asksToLeave() && catchDownload()" && press "Capture packets" &&
        shows captured .panel && holds "asksToLeave()" && press "Stop and download" &&
        holds "!asksToLeave()"
}
it "a reload during a capture asks first" guards_capture
brakes() {
    opens_sql() { opens "${VM[1]}" "${VM_IP[3]}" 5432; }
    listen "${VM[3]}" 5432 && opens_sql && host_die b && until_true 60 sees a b dead &&
        view "vms?vm=vm3" && shows "Host b does not answer" .panel &&
        holds "the('.banner.bad') && the('.me .badge') && ready()" && press Quarantine &&
        shows "when it returns" .outcome.bad && holds "the('button', 'Release')" &&
        holds "all('.banner').filter(one => one.textContent.includes('incomplete')).length == 1" &&
        host_rise b && shows quarantined ".panel .badge" &&
        holds "!the('.banner.bad:not(.outcome)')" &&
        closed "${VM[1]}" "${VM_IP[3]}" 5432 && press Release && until_true 30 opens_sql &&
        view "audit?operation=quarantine&user=ann" && shows vm3 tbody
}
it "a VM whose host is down goes into quarantine, which holds when the host returns" brakes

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
logs_nobody_in() {
    browse open "$API_URL/?link#token=$BOB" && shows bob .user && press "Log out" &&
        holds "the('.login button:enabled') && !location.hash.includes('token')"
}
it "so does a link in a new page, and logging out logs nobody in" logs_nobody_in
it "no script has failed" no_errors

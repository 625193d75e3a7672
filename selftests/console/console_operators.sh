#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Ann works in the console while Bob changes the same things. Neither undoes the other's work.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"

site_up() {
    cluster_up a b && vm_on a 1 --tag app=web && vm_on b 2 --tag app=web &&
        vm_on b 3 --tag app=db && apply_on a --wait 60 <<'END'
group office { 10.9.0.1 }
tier seen {
    web: allow in from office service tcp 7001
    lab: drop from tag env=lab service tcp 7100
    open: allow service tcp 7100
}
END
}
must "two hosts have a policy, and three VMs" site_up
must "a browser opens the console" console_up
must "a user logs in" log_in ann --role operator

bob() { SUDO_USER=bob saying ctl_on a "$@"; }
bob_edits() { EDITOR="sed -i $1" VISUAL='' bob policy edit; }
in_policy() { ctl_on a policy show | grep -E "$1" >/dev/null || because "the policy lacks $1"; }
lacks() { ! ctl_on a policy show | grep -E "$1" >/dev/null || because "the policy has $1"; }
enter() { click "the('.panel input[name=$1]')" && browse type "$2"; }
settled() { holds "!the('[role=timer]') && ready()"; }
applies() {
    press "Save to draft" && press "Review the change" && press Apply button.primary &&
        press Confirm && settled
}

merges_fields() {
    view policy && press web ".tier td" && enter comment mine && bob_edits s/7001/7002/ &&
        shows 7002 .tier && applies && in_policy 'tcp 7002 comment "mine"'
}
it "a form saves only the fields that were edited" merges_fields
conflicts() {
    view policy && press web ".tier td" && enter service "tcp 7003" &&
        bob_edits s/7002/7004/ && shows 7004 .tier && press "Save to draft" &&
        shows meanwhile .banner.bad && lacks 7003
}
it "it refuses a field that a colleague has changed, too" conflicts
keeps_form() {
    view policy && press web ".tier td" && holds "the('.panel') && !asksToLeave()" &&
        enter comment unsaved && holds "asksToLeave()" && answers false && press lab ".tier td" &&
        holds "question.includes('this rule')" && press ✕ .close && press History ".tabs a" &&
        press Rules ".tabs a" && holds "the('.panel [name=comment]').value.includes('unsaved')" &&
        answers true && press ✕ .close && holds "!the('.panel') && !asksToLeave()"
}
it "no click and no reload loses a form's edits without a question" keeps_form
merges_members() {
    view "policy?tab=groups" && press office td && enter members 10.9.0.2 &&
        bob_edits s/10.9.0.1/10.9.0.3/ && shows 10.9.0.3 tbody && applies &&
        in_policy '10.9.0.2' && in_policy '10.9.0.3' && lacks '10.9.0.1'
}
it "both keep their changes of a group's members" merges_members

rolls_back() {
    bob rule add allow in service tcp 7005 --confirm 5m &&
        bob rule add allow in service tcp 7006 --confirm 5m && view "policy?tab=history" &&
        press "Roll back now" && settled && lacks '7005|7006' &&
        holds "all('.badge').filter(one => one.textContent == 'not confirmed').length == 2"
}
it "Roll back now takes back all that is unconfirmed, and History marks it" rolls_back
asks_to_confirm() {
    bob rule add allow in service tcp 7007 --confirm 5m && view policy &&
        shows "a change of bob" .countdown && answers false && press Confirm &&
        holds "window.question.includes('bob') && !!the('[role=timer]')" && answers true &&
        press Confirm && settled && in_policy 7007
}
it "a colleague's change is named before it is confirmed" asks_to_confirm
asks_to_waive() {
    bob rule add no: drop in service tcp 7009 &&
        drafts 'wide: allow in service tcp 7009' && press "Review the change" &&
        press Apply button.primary && refused "rule seen/no would lose all its packets" &&
        holds "!the('.outcome', 'is meant')" && lacks wide &&
        press "Do it anyway" && press Confirm && settled && in_policy wide
}
it "a change that would end a denial is made only after a question" asks_to_waive
asks_for_void() {
    view policy && click "the('.tier > header', 'Tier seen').lastChild" && enter name late &&
        fill service "tcp 7100" && holds "(action => (action.value = 'drop',
            action.dispatchEvent(new Event('change'))))(the('select[aria-label=Action]'))" &&
        press "Save to draft" && press "Review the change" && press Apply button.primary &&
        refused "would have no effect" && picture void-denial && lacks late &&
        press "Do it anyway" && press Confirm && settled && in_policy "late: drop"
}
it "so is a denial that would have no effect" asks_for_void

# ---- A late press --------------------------------------------------------------------------------

generation() { ctl_on a -j status | jq .generation; }
# changes_nothing BUTTON TEXT: the press is refused with this text
changes_nothing() {
    local before
    before=$(generation) && press "$1" && refused "$2" && [[ $(generation) == "$before" ]]
}
# after_bob BUTTON COMMAND TEXT: Bob has ended the countdown that the page still shows
after_bob() {
    bob rule add allow in service tcp $((7200 + LOADS)) --confirm 5m && view policy &&
        shows "a change of bob" .countdown && freezes && bob policy "$2" &&
        changes_nothing "$1" "$3"
}
it "Roll back now does nothing after a colleague's rollback" \
    after_bob "Roll back now" rollback "rolled back already, by bob"
it "nor after a colleague's confirmation" after_bob "Roll back now" confirm "in the meantime"
it "Confirm does nothing after a colleague's rollback" \
    after_bob Confirm rollback "is not awaiting confirmation"
has_lapsed() { ctl_on a -j status | jq -e .went_back_to; }
# applies_briefly RULE: with a countdown of five seconds
applies_briefly() {
    drafts "$1" && press "Review the change" && holds "(list => (list.add(new Option('5', '5')),
        list.value = '5', list.dispatchEvent(new Event('change'))))(the('.apply select'))" &&
        press Apply button.primary && shows "is active" .outcome
}
after_lapse() {
    bob rule add allow in service tcp 7010 --confirm 20s && view policy &&
        shows "a change of bob" .countdown && freezes && until_true 60 has_lapsed &&
        changes_nothing "Roll back now" "by its deadline" && in_policy "late: drop"
}
it "Roll back now does nothing after the countdown has lapsed" after_lapse
one_banner() {
    applies_briefly "brief: allow in service tcp 7011" && until_true 60 has_lapsed &&
        shows "was not confirmed" .banner && holds "all('.banner').length == 1" && lacks brief
}
it "a lapse ends the banner that called the change active" one_banner
tells_author() {
    drafts "mine: allow in service tcp 7017" && press "Review the change" &&
        press Apply button.primary && holds "the('[role=timer]')" && bob policy rollback &&
        shows "has rolled back your generation" .outcome.bad && lacks "mine: allow"
}
it "the author is told of a colleague's rollback" tells_author
same_line() {
    local assertion="assert drop from tag app=web to tag app=db service tcp 23"
    view "policy?tab=edit" && holds "cursorAt(0)" && browse type "$assertion\\n" &&
        holds "intoTier()" && browse type "\\nboth: allow in service tcp 7018" &&
        { echo "$assertion" && ctl_on a policy show; } | apply_on a --wait 60 &&
        shows "merged into your draft" && holds "draftText().split('assert').length == 2" &&
        holds "cursorAfter(1)" && browse type 0 && bob_edits /^assert/s/23/24/ &&
        shows "in the same lines" && holds "!the('main', 'merged into')" &&
        press "Discard the draft"
}
it "a line that both have added is kept once, and a conflict is not called merged" same_line
during_countdown() {
    bob rule add allow in service tcp 7012 --confirm 5m &&
        drafts "second: allow in service tcp 7013" && press "Review the change" &&
        changes_nothing Apply "is awaiting confirmation" && press "Discard the draft" &&
        press "Roll back now" && settled && lacks '7012|second'
}
it "no change joins a colleague's countdown" during_countdown
reviews_rollback() {
    view "policy?tab=history&generation=$1&back=1" && holds "the('button', 'Roll back to')"
}
stale_rollback() {
    bob rule add allow in service tcp 7014 && reviews_rollback $(($(generation) - 1)) && freezes &&
        bob rule add urgent: drop in service tcp 7015 &&
        changes_nothing "Roll back to" "in the meantime" && in_policy urgent
}
it "a rollback is refused if the policy has changed since its review" stale_rollback
shows_denial() {
    reviews_rollback $(($(generation) - 2)) && shows "urgent: drop" ".review del" &&
        press "Roll back to" && shows "is active" .outcome && lacks urgent
}
it "a new review shows the denial that the rollback takes away" shows_denial
over_tenant() {
    local earlier eve
    { ctl_on a policy show &&
        echo 'tier front applied-to tag app=web { old: allow in service tcp 7301 }'; } |
        apply_on a --wait 60 && earlier=$(generation) && bob_edits s/7301/7302/ &&
        eve=$(ctl_on a token add eve --role editor --tier front) &&
        DFW_TOKEN=$eve saying desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" \
            rule add --tier front allow in service tcp 7303 || return 1
    reviews_rollback "$earlier" && changes_nothing "Roll back to" "part of front under History" &&
        picture tenant-part && press "Do it anyway" && shows "is active" .outcome && in_policy 7303
}
it "a rollback that a check refuses has its review, and is made after a question" over_tenant
past_tier() {
    local before
    before=$(generation) &&
        { ctl_on a policy show && echo 'tier back applied-to tag app=db {}'; } |
        apply_on a --wait 60 && BACK=$(ctl_on a token add bea --role editor --tier back) &&
        DFW_TOKEN=$BACK saying desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" \
            rule add --tier back allow in service tcp 7304 && reviews_rollback "$before" &&
        shows "no tier back, so its tenant" ".review .note" &&
        holds "!the('.review', 'as it is')" &&
        press "Roll back to" && shows "rules do not apply" .outcome
}
it "a rollback past a tenant's tier says that its rules end" past_tier
beside_countdown() {
    local eve
    eve=$(ctl_on a token add eva --role editor --tier front) &&
        bob rule add --tier seen allow in service tcp 7019 --confirm 20s &&
        DFW_TOKEN=$eve saying desk "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" \
            rule add --tier front allow in service tcp 7305 &&
        until_true 60 has_lapsed && view "policy?tab=history" && shows "not confirmed" .badge &&
        holds "!the('tr', 'eva').textContent.includes('not confirmed')"
}
it "a tenant's change during a countdown is not called unconfirmed" beside_countdown
slow_matrix() {
    view matrix && holds "calls('status') > 1 && !the('.stale') && withhold(/report/)" &&
        bob rule add allow in service tcp 7016 && shows Proving .stale
}
it "a matrix that takes its time says that the policy has changed" slow_matrix

# ---- VMs and blocks ------------------------------------------------------------------------------

# has VM FILTER: the filter of jq holds for that VM
has() { ctl_on a -j vm show "$1" | jq -e "$2" >/dev/null || because "$1: not $2"; }
previews() { fill tag "$1" && holds "the('button:enabled', 'Apply tag change') && ready()"; }
# stale_tag KEY MINE THEIRS
stale_tag() {
    view "vms?vm=vm2" && previews "$1=$2" && bob vport set vm2 --tag "+$1=$3" &&
        press "Apply tag change" && refused "has changed" &&
        shows "$1=$3" ".panel .tag" && picture stale-tag && press Preview &&
        press "Apply tag change" && shows "$1=$2" ".panel .tag"
}
it "a tag that a colleague has set during the preview is replaced only on a second try" \
    stale_tag env test prod
stale_selection() {
    view "vms?find=app=web" && press "Select these 2" && shows "2 VMs selected" && freezes &&
        bob vport set vm2 --mode enforce && press "Monitor only" && refused "in the meantime" &&
        has vm1 '.mode == ""' && has vm2 '.mode == "enforce"'
}
it "of several VMs none changes if a colleague has changed one" stale_selection
late_monitor() {
    bob vport set vm3 --mode monitor && bob vport set vm3 --mode enforce --confirm 5m && view vms &&
        shows vm3 .countdown && freezes && bob vport confirm vm3 && press "Monitor again" &&
        refused "in the meantime" && has vm3 '.mode == "enforce"'
}
it "Monitor again does nothing after a colleague's confirmation" late_monitor
retags_denied() {
    bob vport set vm1 --tag +env=lab && view "vms?vm=vm1" && previews env=prod &&
        press "Apply tag change" && refused "no longer be held back" && picture lost-denial &&
        has vm1 '.tags.env == "lab"' && press "Do it anyway" && shows env=prod ".panel .tag"
}
it "a tag that takes a VM out of a denial is set only after a question" retags_denied
stays_blocked() {
    ctl_on a -j block list | jq -e --arg address "$1" \
        'any(.member == $address and .left_s > 86400)' >/dev/null || because "$1 has lost its block"
}
stale_blocks() {
    view "blocks" && freezes && bob block 192.0.2.1 --for 7d && fill address 192.0.2.1 &&
        refused "192.0.2.1 for a longer time" && stays_blocked 192.0.2.1 && shows 192.0.2.1 tbody &&
        press Block button.danger && shows " min" tbody && holds "ready()" &&
        bob block 192.0.2.1 --for 7d && press Unblock && refused "for a longer time" &&
        stays_blocked 192.0.2.1 && shows " d" tbody && press Unblock && shows "No addresses"
}
it "a colleague's block is shortened or lifted only when it has been shown" stale_blocks
permanent_block() {
    bob block 192.0.2.3 && view blocks && fill address 192.0.2.3 && refused "will not expire" &&
        shows never tbody && bob unblock 192.0.2.3
}
it "a permanent block is not reported as blocked for an hour" permanent_block
stale_release() {
    bob quarantine vm3 && view "vms?vm=vm3" && holds "the('button', 'Release')" && freezes &&
        bob quarantine vm3 --comment miner && press Release && refused "for another reason" &&
        shows miner .panel && press Release && shows "out of quarantine" .outcome
}
it "so is a quarantine to which a colleague has given another reason" stale_release
names_monitored() {
    bob vport set vm1 --mode monitor && view "blocks" && fill address 192.0.2.2 &&
        shows vm1 .outcome
}
it "a block names the VMs that ignore it" names_monitored
unblocked() { ! ctl_on a block list | grep -F "$1" || because "$1 is blocked"; }
# refused_block ADDRESS
refused_block() {
    view "blocks" && fill address "$1" && shows "Do it anyway" .outcome.bad
}
# An event that does not bubble changes the form without ending the offer.
same_request() {
    refused_block "${VM_IP[2]}" && click "the('input[name=address]')" && browse type /32 &&
        holds "the('.outcome.bad') && !the('button', 'Do it anyway')" && unblocked "${VM_IP[2]}" &&
        refused_block "${VM_IP[2]}" &&
        holds "(field => (field.value = '${VM_IP[3]}',
            field.dispatchEvent(new Event('input'))))(the('input[name=address]'))" &&
        press "Do it anyway" && refused "request has changed" && unblocked "${VM_IP[3]}" &&
        refused_block "${VM_IP[2]}" && press "Do it anyway" && shows "${VM_IP[2]}" tbody &&
        bob unblock "${VM_IP[2]}"
}
it "Do it anyway repeats the refused request, and no other" same_request
# waives ROW CHECK
waives() { holds "all('tbody tr').some(row => /$1.*Waived checks: $2/s.test(row.textContent))"; }
names_waivers() {
    view audit && waives "Block address" covered-vport && waives "Change VM" lost-denial &&
        waives "Apply policy" void-denial && waives "Roll back policy" tenant-part &&
        ctl_on a audit | grep 'policy-rollback.*force ."tenant-part"' >/dev/null
}
it "the audit log names each waived check" names_waivers
sentences() {
    view audit && picture audit-operators && shows "Block address" tbody &&
        holds "all('[data-label=Action]').every(cell => /^[A-Z][^-]+$/.test(cell.textContent))" &&
        holds "!all('[data-label=Change], [data-label=Outcome]').some(cell =>
            !cell.querySelector('.diff') && /--force|base|null|undefined|_/.test(cell.textContent))"
}
it "the audit log tells all that in words" sentences
as_editor() { log_in_anew eve --role editor --tier front && stale_tag front-env one two; }
it "an editor's change of a tag has a base, too" as_editor
lost_tier() {
    press "Log out" && send_token "$BACK" && shows bea .user && view policy &&
        shows "no tier back now" .note.warn
}
it "the editor whose tier is gone is told so" lost_tier
# ---- The next user of the tab --------------------------------------------------------------------

# Ends the session as its expiry does. The tab keeps its storage.
loses_session() {
    holds "fetch('api/v1/logout', {method: 'POST', body: '{}',
        headers: {'Content-Type': 'application/json', 'X-Requested-With': 'dfw'}}) && true" &&
        holds "!!the('.login')"
}
keeps_own_draft() {
    local token
    token=$(ctl_on a token add cat --role operator) && press "Log out" && send_token "$token" &&
        shows cat .user && drafts "secret: drop in service tcp 7400" && loses_session &&
        send_token "$token" && shows cat .user && view "policy?tab=edit" &&
        holds "draftText().includes('secret')"
}
it "a draft outlasts the session of its user" keeps_own_draft
hides_draft() {
    ctl_on a token revoke cat >/dev/null && log_in dan --role editor --tier front &&
        view "policy?tab=edit" && holds "draftText().includes('7303') &&
            !(draftText() + JSON.stringify(sessionStorage)).includes('secret')"
}
it "the next user of the tab gets nothing of it" hides_draft
yields_to_other_tab() {
    local token
    token=$(ctl_on a token add fay --role operator) &&
        holds "cursorAfter(1)" && browse type " # private" && freezes &&
        holds "fetch('api/v1/login', {method: 'POST', body: JSON.stringify({token: '$token'}),
            headers: {'Content-Type': 'application/json', 'X-Requested-With': 'dfw'}})
            .then(() => open('.', '_blank', 'noopener')) && true" &&
        shows fay .user && holds "ready() && !JSON.stringify(sessionStorage).includes('private')"
}
it "nor does a user who logs in in another tab" yields_to_other_tab
it "the page has had no errors" no_errors

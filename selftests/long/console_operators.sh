#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Ann works in the console while Bob changes the same policy. Neither undoes the other's work.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"

site_up() {
    cluster_up a && apply_on a --wait 60 <<'END'
group office { 10.9.0.1 }
tier seen {
    web: allow in from office service tcp 7001
}
END
}
must "a host has a policy" site_up
must "a browser opens the console" console_up
must "a user logs in" log_in ann --role operator

bob() { SUDO_USER=bob saying ctl_on a "$@"; }
bob_edits() { EDITOR="sed -i $1" VISUAL='' bob policy edit; }
in_policy() { ctl_on a policy show | grep -E "$1" >/dev/null || because "the policy lacks $1"; }
lacks() { ! ctl_on a policy show | grep -E "$1" >/dev/null || because "the policy has $1"; }
enter() { click "the('.panel input[name=$1]')" && browse type "$2"; }
# answers BOOLEAN: to the page's questions, the last of which is kept in `asked`
answers() { holds "(window.confirm = text => (window.asked = text, $1))"; }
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
        holds "window.asked.includes('bob') && !!the('[role=timer]')" && answers true &&
        press Confirm && settled && in_policy 7007
}
it "a colleague's change is named before it is confirmed" asks_to_confirm
asks_to_waive() {
    bob rule add no: drop in service tcp 7009 &&
        drafts 'wide: allow in service tcp 7009' && press "Review the change" &&
        press Apply button.primary && shows "that rule seen/no denies" .banner.bad &&
        holds "!the('.banner', '--force')" && lacks wide &&
        press "Do it anyway" && press Confirm && settled && in_policy wide
}
it "a change that would end a denial is made only after a question" asks_to_waive
it "the page has had no errors" no_errors

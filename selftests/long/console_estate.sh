#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The console for an estate of 1,000 applications, each with three VMs and ten rules.
# DFW_APPLICATIONS names another number. The times are only printed, not checked.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"
APPLICATIONS=${DFW_APPLICATIONS:-1000}
NEWEST=a$((APPLICATIONS - 1))

estate_rules() {
    many_profile
    PYTHONPATH=$HERE/bench python3 -c \
        "import estate; print(estate.policy_text($APPLICATIONS, 1000))"
}
estate_vports() {
    many_vports 1 $((3 * APPLICATIONS)) | awk '{ split("web app db", roles); n = NR - 1
        print $0, "--tag app=a" int(n / 3) ",tier=" roles[n % 3 + 1] }'
    many_vports 20000 20000 | sed 's/$/ --tag app=newcomer/'
}
estate_up() {
    cluster_up a && estate_vports >"$TMP/vports" && estate_rules | apply_on a --wait 60 &&
        ctl_on a vport apply "$TMP/vports" >"$TMP/out" 2>&1 || because "$(cat "$TMP/out")"
}
# timed VIEW: loads it, and fails on any error on the page
timed() {
    view "$1" && echo "# $1: $SAID ms" &&
        holds "the('main .note.bad, .banner.bad')?.textContent ?? true" || return 1
    [[ $SAID == true ]] || because "$1: $SAID"
}
zones() { holds "all('[role=rowheader]').map(row => row.textContent).join(' ') == '$1'"; }

must "the estate runs" estate_up
must "a browser opens the console" console_up
must "a user logs in" log_in ann --role operator

opens() {
    timed matrix && shows "need attention" .attention && zones newcomer &&
        shows "No rule names p20000" .awaiting && picture estate-attention &&
        press "All zones" label && holds "the('[role=grid]').ariaRowCount > $APPLICATIONS"
}
it "the console opens on the one zone that needs attention" opens
finds() {
    timed "matrix?find=$NEWEST" && holds "/[+○]/.test(cell('$NEWEST', '$NEWEST').textContent)" &&
        holds "all('[role=rowheader]').length > 4 && all('[role=rowheader]').length < 20" &&
        picture estate-zone && timed "matrix?find=p4&from=a1&to=a1" && shows estate/a1-db .panel
}
it "it finds an application by its name or a VM's, and shows it with its peers" finds
reviews() {
    drafts "extra: allow from a1-web to $NEWEST-db service tcp 99" &&
        holds "the('button:enabled', 'Review the change')" && timed "policy?tab=review" &&
        shows "1 change: newly allowed" .review && shows "a1-web → $NEWEST-db" .effects &&
        picture estate-review && timed matrix && zones "a1 $NEWEST newcomer" &&
        press "Discard the draft"
}
it "a draft's new rule is reviewed, and its zones then need attention" reviews
others() {
    local name
    for name in "${VIEWS[@]}"; do timed "$name" && picture "estate-$name" || return 1; done
}
it "each view opens" others
it "no script has failed" no_errors

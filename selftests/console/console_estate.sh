#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The console for an estate of 10,000 VMs: 3,333 applications, each with three VMs and ten rules.
# DFW_APPLICATIONS names another number, above 250. The times are only printed, not checked, but so
# many VMs need an idle machine to stay within the product's own deadlines.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"
APPLICATIONS=${DFW_APPLICATIONS:-3333}
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 2400 * APPLICATIONS)) ||
    skip_all "needs $((2400 * APPLICATIONS / 1000000 + 1)) GB of memory"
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
# So large a draft does not outlast a reload, so the page only changes its address. Lint and the
# check never answer, and no answer has the whole outline.
reviews() {
    drafts "extra: allow from a1-web to $NEWEST-db service tcp 99" &&
        holds "withhold(/policy-(lint|check)/)" && holds "location.hash = '#policy?tab=review'" &&
        shows "1 change: newly allowed" .review && shows "a1-web → $NEWEST-db" .effects &&
        holds "the('button:enabled', 'Apply')" && picture estate-review &&
        holds "answerSizes('policy-draft').every(bytes => bytes < 10000)" &&
        holds "['policy-diff', 'policy-draft'].map(name => requests(name)[0].duration | 0)" &&
        echo "# ms for the diff, and for its rules: $SAID"
}
it "the review of a new rule waits only for its diff, and for the rules that this names" reviews
proves_draft() {
    holds "location.hash = '#matrix'" && zones "a1 $NEWEST newcomer" && press "Discard the draft"
}
it "the draft's zones then need attention" proves_draft
one_vm() {
    timed "vms?vm=p4" && shows a1-app "[data-label=Destination]" && fill tag owner=ops &&
        shows "No effect on traffic" .preview && press "Apply tag change" &&
        shows owner=ops ".panel .tag" && picture estate-vm &&
        holds "[...answerSizes('policy-draft'), ...answerSizes('vm-list')].every(n => n < 100000)"
}
it "a VM is shown and retagged without reading all rules or all VMs" one_vm
others() {
    local name
    for name in "${VIEWS[@]}"; do timed "$name" && picture "estate-$name" || return 1; done
}
it "each view opens" others
it "no script has failed" no_errors
report_file() {
    saying ctl_on a report -o "$TMP/report.html" && browse open "file://$TMP/report.html" &&
        holds "location.protocol == 'file:' && the('footer') && Math.round(performance.now())" &&
        echo "# the report: $(stat -c %s "$TMP/report.html") bytes, $SAID ms" &&
        shows "$((3 * APPLICATIONS + 1)) VMs" dd && shows "$NEWEST-db" td && picture estate-file
}
it "the browser opens the auditor's file, which has the last application, too" report_file

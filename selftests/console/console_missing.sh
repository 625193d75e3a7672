#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# In the console, a new application gets the rules that it lacks, in tiers that close each end.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"

APPS=([1]=ehr lab library)

site_up() {
    local n
    cluster_up a && many_taps "${HOST_SPACE[a]}" 1 3 && apply_on a --wait 60 <<'END' || return 1
tier ehr applied-to tag app=ehr { rest: drop from 0.0.0.0/0, ::/0 to 0.0.0.0/0, ::/0 log }
tier lab applied-to tag app=lab { rest: drop from 0.0.0.0/0, ::/0 to 0.0.0.0/0, ::/0 log }
default drop log
END
    for n in 1 2 3; do
        echo "${APPS[n]}1 $(many_vports $n $n | cut -d ' ' -f 2-) --tag app=${APPS[n]}"
    done >"$TMP/vports"
    mkfifo "$TMP/calls.in" && exec 5<>"$TMP/calls.in" &&
        printf '%s\n' "1 2 8443" "3 1 443" "3 2 22" >&5 || return 1
    saying ctl_on a vport apply "$TMP/vports" &&
        saying ctl_on a vport set library1 --mode monitor &&
        background calls calls && until_true 60 has_last_call
}
# The input stays open, since a VM without a carrier loses its tags.
calls() {
    exec nsenter --net="/run/netns/${HOST_SPACE[a]}" python3 "$HERE/support/many_calls.py" 3 - \
        <>"$TMP/calls.in"
}
has_last_call() { ctl_on a drops --from library1 --to lab1 | grep -q 'lab/rest'; }
must "two applications enforce, and a third is new" site_up
must "a browser opens the console" console_up
must "a user logs in" log_in ann --role operator

# passes FROM TO PORT: the kernel allows it at both ends
passes() {
    ctl_on a -j trace --from "$1" --to "$2" --service "tcp $3" |
        jq -e '[.[].frames[]] | length == 2 and all(.verdict == "pass" and (.would_drop | not))' \
            >/dev/null
}
applies() { press Apply button.primary && press Confirm && holds "!the('[role=timer]')"; }

advises() {
    not passes ehr1 lab1 8443 && view "drops?from=ehr1&reason=rule" && press 8443 "tbody tr" &&
        shows "Both ends then allow it" .remedy && press "Add it to a draft" && applies &&
        passes ehr1 lab1 8443 && not passes ehr1 lab1 8444
}
it "the rule that is advised for a drop holds at both ends" advises
chooses() {
    view "vms?tab=readiness" && shows "not ready" .badge && shows "Denied at the other end" h2 &&
        press "Allow or dismiss" && shows "0 of 2 rules enabled" .rules &&
        press library-to-ehr-https label && shows "1 of 2 rules enabled" .rules &&
        press Dismiss && shows dismissed .badge && shows "pass at both ends" .note.good &&
        applies && passes library1 ehr1 443 && not passes library1 lab1 22 &&
        view "vms?tab=readiness" && shows library tbody && holds "!the('h2', 'the other end')"
}
it "one denial is allowed and one dismissed, so that readiness lists neither" chooses
it "no script has failed" no_errors

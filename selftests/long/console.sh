#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A person segments the shop in the console, with mouse and keyboard, and no request is lost.
# shellcheck source=selftests/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../console_lib.sh"

must "the shop runs under an open policy" shop_up
must "a browser opens the console" console_up
begin=$SECONDS

login() {
    shows "Log in" && picture login && send_token wrong && holds "!the('[role=alert]').hidden" &&
        browse open "$API_URL/?again" && holds "location.search && the('[role=alert]')?.hidden" &&
        log_in ann --role operator
}
must "a wrong token is refused, and the right one logs in" login

# ---- The map -------------------------------------------------------------------------------------

chain() {
    holds "leftToRight('clients', 'lb', 'web', 'app', 'db') && card('cache') && card('office')" &&
        shows postgres .edge && shows dns .folded && shows mon .folded &&
        holds "!card('dns') && !card('mon')" && picture map-open
}
must "the map has the chain of calls from left to right, and folds the infrastructure" chain
readable() {
    holds "[overlaps(), crossings(), all('.edge').length]" || return 1
    echo "# overlaps, crossings, lines: $SAID"
    [[ $SAID =~ ^\[0,\ ([0-9]+), ]] && ((BASH_REMATCH[1] <= $1)) || because "$SAID"
}
it "no label overlaps another or a card, and at most 5 lines cross" readable 5
options() {
    press Infrastructure label && holds "card('dns') && card('mon')" && readable 99 &&
        picture map-infrastructure && press Infrastructure label && press Hosts label &&
        shows "Host b" .host && holds "card('web1') && card('db2')" && readable 99 &&
        picture map-hosts && press Hosts label && holds "card('web')"
}
it "infrastructure and hosts are options" options
focus() {
    click "card('cache')" && holds "cards(':not(.dimmed)') == 'app cache'" &&
        shows redis .panel && browse key Escape && holds "!cards('.dimmed')"
}
it "a click focuses a card and dims the rest" focus
by_keyboard() {
    browse key / && browse type cach && holds "cards(':not(.dimmed)') == 'app cache'" &&
        view map && holds "the('.canvas svg').focus() ?? (window.wide = the('.node')
            .getBoundingClientRect().width)" && browse key + &&
        holds "the('.node').getBoundingClientRect().width > wide" && browse key Tab &&
        browse key Enter && browse key Tab && browse key Shift+Enter && shows "2 selected" .panel
}
it "the keyboard searches, zooms and selects" by_keyboard

# ---- From open to segmented ----------------------------------------------------------------------

WEB1=21 WEB2=22 APP1=31
# queries N: VM n reaches the database
queries() { opens "${VM[$1]}" "${VM_IP[41]}" 5432; }
barred() { closed "${VM[$1]}" "${VM_IP[41]}" 5432; }
suggests() {
    view map && press "Select all" && press "Suggest rules" &&
        shows "No active flow would end" .note.good &&
        shows "No past flow would have been blocked" .note.good && shows "will be closed" &&
        picture review
}
must "the rules suggested for the selection would end no flow" suggests
mistake() {
    holds "(window.text = the('.CodeMirror').CodeMirror).focus() ?? text.setCursor(0, 0) ?? 1" &&
        browse type 'group x { wbe }\n' && shows wbe ".CodeMirror .remark.bad" &&
        holds "the('.marked.bad').textContent == 'wbe' && the('button', 'Review').disabled" &&
        picture editor && holds "text.undo() ?? 1" && press "Review the change"
}
must "the editor marks a mistake in its place" mistake
stages() {
    press Stage && shows "Both policies agree" && picture staged &&
        fill comment "Segment the shop"
}
must "the staged policy agrees with the real traffic" stages
applies() {
    press "Apply the staged policy" && holds "the('[role=timer]')" && shows "on 3 hosts" &&
        picture countdown && press Confirm && holds "!the('[role=timer]')" &&
        ctl_on a -j policy history | jq -e 'any(.[]; .comment == "Segment the shop" and
            (.who | startswith("ann")))' >/dev/null &&
        [[ $(ctl_on b -j status | jq .trial_s) == 0 ]]
}
must "it is applied with a countdown, and confirmed" applies
echo "# the walk took $((SECONDS - begin)) s"
more_requests() { (($(shop_requests) > $1)); }
none_lost() {
    until_true 120 more_requests $(($(shop_requests) + 10)) || because "no traffic" || return 1
    echo "# $(shop_requests) requests"
    [[ $(shop_failures) == 0 ]] || because "$(shop_failures) failed: $(ctl_on a drops | tail -n 5)"
}
it "no request was lost" none_lost
segmented() { queries "$APP1" && barred "$WEB1"; }
it "the application reaches the database, and the web server does not" segmented

# ---- The days after ------------------------------------------------------------------------------

hits() {
    view policy && holds "/[1-9].* ago/.test(the('.tier tr', 'postgres').textContent)" &&
        picture policy && view map && shows postgres .edge.bad && readable 5 && picture map &&
        browse size 1280 540 && view "map?last=1h" && picture readme && browse size 1440 800 &&
        click "card('db')" && shows dropped .panel && picture map-focus
}
it "the rules have hits, and the map has the drop" hits
flows() {
    view flows && shows seen/ tbody && picture flows && fill to db1 &&
        holds "location.hash == '#flows?to=db1' && the('tbody') && all('[data-label=To] b')
            .every(name => name.textContent == 'db1')" &&
        view "flows?tab=history&addr=cache1" && shows redis tbody && picture history
}
it "flows have names, and their filters are in the address" flows
allows() {
    view "drops?from=web1&to=db1" && press postgres td && shows web1 .hop &&
        shows 'allow from vport "web1" to vport "db1" service tcp 5432' .remedy && picture drop &&
        press "Add it to a draft" && shows "will be opened" && press Apply "button.primary" &&
        shows "on 3 hosts" && press Confirm && holds "!the('[role=timer]')" &&
        queries "$WEB1" && barred "$WEB2"
}
it "a drop leads to its trace, and to a rule that allows no more" allows
rolls_back() {
    view "policy?tab=history" && press "Segment the shop" td && shows "will be closed" .panel &&
        picture rollback && press "Roll back to it" && shows "on 3 hosts" && press Confirm &&
        holds "!the('[role=timer]')" && segmented
}
it "the history rolls that back" rolls_back
overtaken() {
    view "policy?tab=edit" && click "the('.CodeMirror-line')" && browse type ' ' &&
        press "Review the change" && shows "No packet gets another verdict" &&
        ctl_on a rule add --tier seen "late: drop service telnet" >/dev/null &&
        shows "is active now" .note.bad && press "Discard the draft" && shows "the active policy"
}
it "a draft does not overwrite another person's change" overtaken
it "still no request was lost" none_lost
isolates() {
    view "vms?find=app=app" && holds "all('tbody tr').length == 3" && press app1 td &&
        press Quarantine && shows quarantined tbody && picture vms &&
        barred "$APP1" && press "End the quarantine" && shows "out of quarantine" &&
        until_true 30 queries "$APP1" && view "audit?operation=quarantine" && shows ann tbody
}
it "a VM goes into quarantine and back, and the audit log names the person" isolates

untiered() {
    ctl_on a policy show >"$TMP/strict" && apply_on a --wait 60 <<<'all: allow' &&
        view "map?focus=tag:db" && press "Suggest rules" && shows "No active flow would end" &&
        press "Discard the draft" && apply_on a --wait 60 <"$TMP/strict"
}
it "a suggestion for one card fits into a policy without tiers" untiered

MARKUP='<img/src=x/onerror=alert(1)><b>bold</b>'
markup() {
    local place
    { echo "# $MARKUP" && ctl_on a policy show; } | apply_on a --comment "$MARKUP" --wait 60 &&
        ctl_on a vport set cache1 --tag app=cache --tag "note=$MARKUP" >/dev/null || return 1
    for place in "policy?tab=history" "policy?tab=edit" "vms?vm=cache1" audit "vms?vm=$MARKUP" \
        "map?by=tag:note"; do
        view "$place" && shows "${MARKUP::20}" main &&
            holds "!the('main img') && !all('b').some(b => b.textContent == 'bold')" || return 1
    done
}
it "markup in names, tags and comments stays text" markup
narrow() {
    local name
    browse size 390 800 && browse scheme dark || return 1
    for name in "${VIEWS[@]}"; do
        view "$name" && holds "fitsWidth()" && picture "phone-$name" || return 1
    done
    browse size 1440 800 && view map && picture map-dark && browse scheme light
}
it "each view fits a phone" narrow
viewer() {
    view audit && picture audit && press "Log out" && shows "Log in" && log_in bob --role viewer &&
        view "vms?vm=app1" && shows enforcing .panel && holds "!the('button', 'Quarantine')"
}
it "after a logout, a viewer gets no controls for changes" viewer
editor() {
    local name
    press "Log out" && log_in eve --role editor --tier seen || return 1
    for name in map flows drops policy "policy?tab=edit" "policy?tab=history" vms audit; do
        view "$name" && holds "!the('main .note.bad')" || return 1
    done
    picture editor-role && press "Log out" && log_in cy --role viewer
}
it "an editor's views ask only for his part" editor
host_away() {
    syncd_end_on c KILL && view flows && shows "Host c" .banner.bad && view hosts &&
        shows dead tbody && picture hosts
}
it "a host that does not answer is named" host_away
it "no script has failed, broken the content security policy, or asked another server" no_errors

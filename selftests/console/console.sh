#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A user segments the shop in the console, with mouse and keyboard, and no request is lost.
# shellcheck source=selftests/support/console_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/console_lib.sh"
command -v npm >/dev/null || skip_all "needs npm"

must "the shop runs under an open policy" shop_up
must "a browser opens the console" console_up
installs_axe() {
    cp -r "$HERE/console/axe" "$TMP/" && AXE=$TMP/axe/node_modules/axe-core/axe.min.js &&
        (cd "$TMP/axe" && npm ci --ignore-scripts --no-audit) >"$TMP/out" 2>&1 ||
        because "$(tail "$TMP/out")"
}
must "npm installs axe-core" installs_axe
begin=$SECONDS

login() {
    shows "Log in" && picture login && send_token wrong && holds "!the('[role=alert]').hidden" &&
        browse open "$API_URL/?again" && holds "location.search && the('[role=alert]')?.hidden" &&
        log_in ann --role operator
}
must "a wrong token is refused, and the right one logs in" login

# ---- The map -------------------------------------------------------------------------------------

chain() {
    holds "cell('web', 'db')" && picture matrix-open && click "cell('app', 'db')" &&
        shows app1 .path && picture matrix-cell && click "the('nav a', 'Map')" || return 1
    holds "leftToRight('clients', 'lb', 'web', 'app', 'db') && card('cache') && card('office')" &&
        shows postgres .edge && shows dns .folded && shows mon .folded &&
        holds "!card('dns') && !card('mon') && card('api.payments.example')" &&
        shows dropped .key && shows "The flow log begins" footer && view map &&
        picture map-open
}
must "the map has the chain of calls from left to right, and folds the infrastructure" chain
readable() {
    holds "[overlaps() + piercings(), crossings(), all('.edge').length]" || return 1
    echo "# overlaps, crossings, lines: $SAID"
    [[ $SAID =~ ^\[0,\ ([0-9]+), ]] && ((BASH_REMATCH[1] <= $1)) || because "$SAID"
}
it "no label overlaps another or a card, and at most 5 lines cross" readable 5
options() {
    press Infrastructure label && holds "card('dns') && card('mon')" && readable 99 &&
        picture map-infrastructure && press Infrastructure label && press Hosts label &&
        shows "Host b" .frame && holds "card('web1') && card('db2')" && readable 99 &&
        picture map-hosts && press Hosts label && holds "card('web')"
}
it "infrastructure and hosts are options" options
focus() {
    click "card('cache')" && holds "cards(':not(.dimmed)') == 'app cache'" &&
        shows redis .panel && browse key Escape && holds "!cards('.dimmed')"
}
it "a click focuses a card and dims the rest" focus
narrows() {
    fill filter 'cache*' && holds "cards() == 'app cache'" && view map &&
        fill filter cache1 && holds "cards() == 'app cache'" &&
        holds "the('select[aria-label^=Time]').focus() ?? 1" && browse key ArrowUp &&
        holds "location.hash == '#map?filter=cache1&last=5m' && ready() && card('cache')" &&
        view map
}
it "a filter and a time range narrow the map, and are in the address" narrows
several_tags() {
    view "map?by=tag:app,none" && holds "card('web') && the('option:checked', 'app + none')" &&
        holds "all('option').some(option => option.value == 'tag:app')" && view map
}
it "cards can combine several tags, and the other choices outlast a reload" several_tags
by_keyboard() {
    browse key / && browse type cach && holds "cards(':not(.dimmed)') == 'app cache'" &&
        view map && holds "the('.canvas svg').focus() ?? (window.wide = the('.node')
            .getBoundingClientRect().width)" && browse key + &&
        holds "the('.node').getBoundingClientRect().width > wide" && browse key Tab &&
        browse key Enter && browse key Tab && browse key Shift+Enter && shows "2 selected" .panel
}
it "the keyboard searches, zooms and selects" by_keyboard

# ---- From open to segmented ----------------------------------------------------------------------

LB1=11 WEB1=21 WEB2=22 APP1=31
# queries N: VM n reaches the database
queries() { opens "${VM[$1]}" "${VM_IP[41]}" 5432; }
barred() { closed "${VM[$1]}" "${VM_IP[41]}" 5432; }
suggests() {
    view map && press "Select all" && press "Suggest rules" &&
        shows "No active flow would end" .note.good &&
        shows "No past flow would have been blocked. The flow log begins" .note.warn &&
        shows "newly blocked" && picture review
}
must "the rules suggested for the selection would end no flow" suggests
drafted() { holds "$1.test(draftText())"; }
revises() {
    shows 203.0.113.66 .scanners && shows "pairs seen" .rules &&
        press lb-to-web label && drafted "/# lb-to-web: allow/" &&
        shows "would have been blocked" .note.bad &&
        press lb-to-web label && drafted "!/# lb-to-web: allow/" &&
        click "the('.grouping [name=app]')" && drafted "/grouped by name/" &&
        click "the('.grouping [name=app]')" && drafted "/grouped by tag:app/" &&
        shows "No active flow would end" .note.good
}
must "the suggestion names the scanner, and its rules and grouping can be changed" revises
mistake() {
    holds "cursorAt(0)" &&
        browse type 'group x { wbe }\n' && shows wbe ".cm-editor .remark.bad" &&
        holds "the('.marked.bad').textContent == 'wbe' && the('button', 'Review').disabled" &&
        picture editor && holds "undoAll()" && press "Review the change"
}
must "the editor marks a mistake in its place" mistake
stages() {
    press Stage && shows 203.0.113.66 tbody && holds "all('[data-label=From]')
            .every(cell => cell.textContent == '203.0.113.66')" && picture staged &&
        fill comment "Segment the shop"
}
must "the staged policy would drop the scanner, and nothing else of the real traffic" stages
applies() {
    press "Apply the staged policy" && holds "the('[role=timer]')" && shows "on 3 hosts" &&
        picture countdown && press Confirm && holds "!the('[role=timer]')" &&
        ctl_on a -j policy history | jq -e 'any(.[]; .comment == "Segment the shop" and
            (.who | startswith("ann")))' >/dev/null &&
        [[ $(ctl_on b -j status | jq .confirm_left_s) == 0 ]]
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
        picture policy && holds "delete sessionStorage.layouts" && view map &&
        shows postgres .edge.bad && readable 5 && picture map &&
        browse size 1280 540 && view "map?last=1h" && shows Healthy .badge && picture readme &&
        browse size 1440 800 && click "card('db')" && shows dropped .panel && picture map-focus
}
it "the rules have hits, and the map has the drop" hits
stays_put() {
    local drawn
    view map && holds "card('Scanners') && (window.before = places())" &&
        knocks_at "${VM[LB1]}" "${VM_IP[41]}" 7009 && shows 7009 .edge && readable 99 &&
        holds "before.every(place => places().includes(place)) && places()" && drawn=$SAID &&
        view map && holds "$drawn.every(place => places().includes(place))" && press Rearrange &&
        holds "!the('button', 'Rearrange')"
}
it "the scanner has its own card, and neither a new line nor a reload moves a card" stays_put
# The stored layout is changed as if an earlier policy had named the external cards differently.
renamed() {
    local drawn
    view map && holds "card('clients') && places()" && drawn=$SAID &&
        holds "sessionStorage.layouts =
            sessionStorage.layouts.replace(/(group|name|outside):/g, '\$1:old-')" &&
        view map && holds "the('button', 'Rearrange') && !overlaps()" &&
        holds "$drawn.join() == places().join()" && press Rearrange
}
it "external cards that get new names keep their places, and so do all others" renamed
legible() {
    view map && holds "card('Scanners') && smallestType() >= 11 && !overlaps()"
}
browse size 390 800
it "a phone's overview is legible, and has the scanner" legible
browse size 1440 800
flows() {
    view flows && shows seen/ tbody && picture flows && fill to db1 &&
        holds "location.hash == '#flows?to=db1' && the('tbody') && all('[data-label=To] b')
            .every(name => name.textContent == 'db1')" &&
        view "flows?tab=history&addr=cache1" && shows redis tbody && picture history
}
it "flows have names, and their filters are in the address" flows
live() {
    view "drops?service=7001" && shows "No matching drops" &&
        knocks_at "${VM[WEB2]}" "${VM_IP[41]}" 7001 && shows web2 tbody &&
        view "flows?from=app1&to=cache1&service=tcp+6379" &&
        holds "window.first = the('tbody').textContent" && holds "the('tbody').textContent != first"
}
it "a new drop and new flows appear without a reload" live
rests() {
    holds "Object.defineProperty(document, 'hidden', {get: () => window.away}) &&
            (window.away = performance.now())" &&
        holds "performance.now() > away + 8000" &&
        holds "performance.getEntriesByType('resource').every(entry => entry.startTime < away) &&
            (window.before = calls('flow-list')) && !(window.away = 0)" &&
        holds "calls('flow-list') > before"
}
it "a hidden tab asks nothing, and asks again when it is shown" rests
no_mouse() {
    local row="the('tbody tr', 'postgres')"
    view map && tab_to "the('nav a', 'Drops')" && browse key Enter && shows Drops h1 &&
        browse key / && browse type web1 && browse key Enter && holds "ready() &&
            location.hash == '#drops?from=web1'" && tab_to "$row" && browse key Enter &&
        holds "document.activeElement == the('.panel')" && browse key Escape &&
        holds "!the('.panel') && document.activeElement == $row" && browse key Enter &&
        tab_to "the('button', 'Add it to a draft')" && browse key Enter &&
        tab_to "the('button', 'Discard the draft')" && browse key Enter && shows "the active policy"
}
it "the keyboard alone goes from a drop to a draft, and through the editor" no_mouse
allows() {
    view "drops?from=web1&to=db1" && press postgres td && shows web1 .hop &&
        shows 'allow from web to db service postgresql' .remedy && picture drop &&
        press "Add it to a draft" && shows "newly allowed" && press Apply "button.primary" &&
        shows "on 3 hosts" && press Confirm && holds "!the('[role=timer]')" &&
        queries "$WEB1" && queries "$WEB2"
}
it "a drop leads to its trace, and to a rule that also serves the replica" allows
rollback_button_stays() {
    local button="the('button', 'Review a rollback')"
    view "policy?tab=history" || return 1
    holds "watchTop(() => $button)" || return 1
    press "Segment the shop" td || return 1
    holds "the('.panel ins') && ready()" || return 1
    holds "tops.size == 1"
}
it "the button for a rollback stays in its place while the changes load" rollback_button_stays
rolls_back() {
    view "policy?tab=history" && shows "promote, confirmed by ann" td &&
        press "Segment the shop" td && shows "What it changed" .panel &&
        holds "the('.panel ins', 'postgres')" && press "Review a rollback" &&
        shows "newly blocked" .panel &&
        picture rollback && press "Roll back to generation" && shows "on 3 hosts" &&
        [[ $(ctl_on b -j status | jq .confirm_left_s) == 0 ]] && segmented
}
it "the history rolls that back, without a countdown that would undo it" rolls_back
warns() {
    drafts "cut: drop from db to db" && press "Review the change" &&
        shows "would end" .note.bad && shows "past flows would have been blocked" .note.bad &&
        holds "all('.review table').filter(table => /db2.*db1.*postgres/.test(table.textContent))
            .map(table => table.tBodies[0].rows.length) == '1,1'" && shows "1 active flow would" &&
        shows "dropped by seen/cut" .effects && picture review-losses &&
        press "Discard the draft"
}
it "the review names the active and the past flows that a change would end" warns
lints() {
    drafts 'one: drop service tcp 7002\ntwo: reject service tcp 7002' &&
        shows "fully shadowed by seen/one" ".cm-editor .remark.warn" &&
        press "Review the change" &&
        press Apply button.primary && shows "fully shadowed by seen/one" .tier &&
        view "policy?unused=86400000" && holds "!the('.tier tr', '7002')" &&
        view "policy?unused=Infinity" && shows "no hits" .tier && shows shadowed .remark &&
        holds "the('.tier tr', '7002') && !the('.tier tr', 'redis')" && picture lint &&
        press "Roll back now" && holds "!the('[role=timer]') && !the('.tier tr', '7002')"
}
it "lint and unused rules are shown, and the countdown can roll back at once" lints

# ---- The rule table ------------------------------------------------------------------------------

# enter NAME TEXT: types into that field of the panel
enter() { click "the('.panel input[name=$1]')" && browse type "$2"; }
save() { press "Save to draft" && holds "!the('.panel') && ready()"; }
apply_draft() {
    press "Review the change" && shows "$1" .review && picture table-review &&
        press Apply button.primary && shows "on 3 hosts" && press Confirm &&
        holds "!the('[role=timer]') && ready()"
}
in_policy() { ctl_on a policy show | grep -F "$1" >/dev/null || because "the policy lacks $1"; }
adds_rule() {
    view "policy?tab=groups" && press "Add group" && enter name probes && enter members web1 &&
        holds "the('#options-members option', 'web1')" && press ✕ .close && press "Add group" &&
        enter name probes && enter members 'vport "web1"' && save && press Rules ".tabs a" &&
        click "the('.tier > header', 'Tier seen').lastChild" && enter name probe &&
        fill from probes && fill to db && fill service nonesuch && press "Save to draft" &&
        shows nonesuch .banner.bad && click "the('.picker .tag', 'nonesuch').lastChild" &&
        enter service "tcp 5432" && picture rule-form && save && barred "$WEB1" &&
        apply_draft "probes → db on tcp 5432" && queries "$WEB1" && barred "$WEB2" &&
        view "policy?tab=groups" && press probes td && shows "${VM_IP[WEB1]}" .panel
}
it "forms add a group and a rule, and the review names them" adds_rule
disables() {
    view policy && click "rule('probe').querySelector('.switch')" &&
        apply_draft "No longer allowed by seen/probe" && in_policy "5432 disabled" && barred "$WEB1"
}
it "a disabled rule stays in the text, and allows nothing" disables
reorders() {
    view policy && holds "rule('probe').focus() ?? (window.index = rule('probe').rowIndex)" &&
        browse key Shift+ArrowUp &&
        holds "rule('probe').rowIndex == index - 1 && document.activeElement == rule('probe')" &&
        holds "drag(rule('probe'), rule('probe').parentNode.firstChild)" &&
        holds "rule('probe').rowIndex == 1"
}
it "a rule moves by keyboard and by dragging" reorders
merges() {
    { echo "# a colleague" && ctl_on a policy show; } | apply_on a --wait 60 &&
        shows "merged into your draft" && apply_draft "No effect on traffic" &&
        in_policy "# a colleague" && holds "rule('probe').rowIndex == 1"
}
it "another user's change is merged into the draft" merges
conflicts() {
    view policy && click "rule('probe').querySelector('.switch')" && shows changed .tier &&
        ctl_on a policy show | sed 's/5432 disabled/5433 disabled/' | apply_on a --wait 60 &&
        press "Review the change" && shows "Their changes" && holds "!the('button', 'Apply')" &&
        press "Discard the draft"
}
it "a draft does not overwrite another user's change of the same rule" conflicts
deletes() {
    view policy && click "rule('probe').querySelector('b')" && press Delete &&
        apply_draft "No effect on traffic" && holds "!rule('probe')" && view audit &&
        shows "probe: allow" "td del" &&
        holds "all('td b').filter(title => title.textContent == 'Stage policy').length == 1"
}
it "a rule is deleted, and the audit log has one row for each action, with the diff" deletes
it "still no request was lost" none_lost
isolates() {
    view "vms?find=app=app" && holds "all('tbody tr').length == 3" && press app1 td &&
        press Quarantine && shows quarantined .panel && picture vms &&
        barred "$APP1" && press Release && shows "out of quarantine" &&
        until_true 30 queries "$APP1" && view "audit?operation=quarantine" && shows ann tbody
}
it "a VM goes into quarantine and back, and the audit log names the user" isolates
captures() {
    view "vms?vm=app1" && holds "catchBinaryDownload()" && press "Capture packets" &&
        shows "packets of app1 captured" .banner && until_true 30 queries "$APP1" &&
        holds "!the('.banner', 'captured').textContent.startsWith('0 ')" && picture capture &&
        press "Stop and download" && holds "window.downloaded" || return 1
    jq -r . <<<"$SAID" | base64 -d >"$TMP/app1.pcapng"
    saying tcpdump -nr "$TMP/app1.pcapng" && grep -q ' IP ' "$TMP/out" &&
        grep -aq 'vport=app1 direction=out verdict=pass' "$TMP/app1.pcapng" &&
        view "audit?operation=capture" && shows "Capture packets" tbody
}
it "a VM's packets are captured, and download as a file that tcpdump reads" captures
tagged() { [[ $(ctl_on c -j vport show mon1 | jq -r .tags.owner) == "$1" ]]; }
tags() {
    view "vms?vm=mon1" && fill tag owner=ops && shows "No effect on traffic" .preview &&
        tagged null && press "Apply tag change" && shows owner=ops ".panel .tag" && tagged ops &&
        click "the('.panel .tag', 'owner').lastChild" && shows "No effect on traffic" .preview &&
        press "Apply tag change" && holds "!the('.tag', 'owner')" && tagged null && view audit &&
        shows "tag owner: ops → (none)" td
}
it "a tag is set and removed on another host, and the audit log has its old value" tags
pins() {
    ctl_on a vport set web1 --learn >/dev/null && view "vms?vm=web1" &&
        shows "Learned addresses" .panel && press "Pin addresses" &&
        holds "!the('button', 'Pin addresses')" &&
        ctl_on a -j vport show web1 | jq -e '.ips != [] and .learned_ips == []' >/dev/null
}
it "a button pins a VM's learned addresses" pins
two_nics() {
    ctl_on a vport add duo --mac 02:00:00:00:99:01 --ip 2001:db8::201 --ip 2001:db8::202 \
        --ip 192.0.2.201 --tag app=duo &>/dev/null &&
        ctl_on a vport add duo:1 --vm duo --mac 02:00:00:00:99:02 --ip 192.0.2.202 &>/dev/null &&
        view "vms?find=duo" && shows "2 NICs" td && shows 192.0.2.202 td &&
        holds "all('tbody tr').length == 1" && picture two-nics &&
        ctl_on a vport set duo --mode monitor >/dev/null &&
        view "vms?tab=readiness&enforce=duo+duo:1" && shows "Enforce on 1 VM" &&
        view "vms?find=duo" && press duo td &&
        press Quarantine && holds "the('button', 'Release')" && picture two-nics-quarantined &&
        [[ $(ctl_on a vport show duo:1) == *dfw-quarantine* ]] && press Release &&
        shows "out of quarantine" && ctl_on a vport del duo:1 >/dev/null &&
        ctl_on a vport del duo >/dev/null
}
it "a VM with two NICs has one row, and one button closes both" two_nics
overrides() {
    local guest='{"name": "guest", "dev": "guest0", "vm_id": "lxc/9", "platform": {},
        "tags": {"dfw-follow": "lxc", "env": "prod"}}'
    holds "fetch('api/v1/operations/vport-add', {method: 'POST', body: JSON.stringify($guest),
        headers: {'X-Requested-With': 'dfw'}}) && 1" && view "vms?vm=guest&tab=sources" &&
        shows lxc td && fill tag env=test && holds "the('button:enabled', 'Apply tag change')" &&
        press "Apply tag change" && shows "overridden the platform" ".panel .note" &&
        shows override ".content .badge" && picture sources && press "Hand back" &&
        shows env=prod ".panel .tag" && holds "!the('button', 'Hand back')" &&
        press Quarantine && press Release && shows "out of quarantine" &&
        press "Audit log" ".heading a" && shows "Quarantine VM" td && shows "tag env" td &&
        ctl_on a vport del guest --force >/dev/null
}
it "an override is shown and handed back, and the VM's audit log has its quarantine" overrides
many_vms() {
    view "vms?find=app=web" && press "Select these 2" && fill tag app=app &&
        shows postgres .effects.bad && picture tag-preview && press Cancel && barred "$WEB1" &&
        press "Monitor only" && holds "all('td .badge.warn').length == 2"
}
it "several VMs get a preview of a tag change, and monitor mode" many_vms
enforcing() {
    press Enforce && shows "Enforce on 2 VMs" &&
        ctl_on a vport set app=db --mode monitor >/dev/null &&
        queries "$WEB1" && view "vms?tab=readiness" && shows "not ready" .badge &&
        picture readiness && press Preview && shows "Enforce on 2 VMs" && shows postgres tbody &&
        picture enforce-preview && press "Enforce on" && holds "the('[role=timer]')" &&
        barred "$WEB1" && picture enforce-countdown &&
        ctl_on a vport set app=web --mode enforce >/dev/null && shows "db1, db2" .countdown &&
        press "Keep enforcing" && holds "!the('[role=timer]') && !the('td .badge.warn')" &&
        barred "$WEB1" && view "audit?operation=vport-confirm" && shows db2 td &&
        holds "all('tbody tr').length == 1" &&
        [[ $(ctl_on a -j vm show db1 | jq -r .by_operator.mode) == enforce ]]
}
it "an application leaves monitor mode by a preview and a countdown" enforcing
vm_page() {
    view "vms?vm=db1" && shows postgres tbody && picture vm && press Flows ".tabs a" &&
        shows established tbody && press Drops ".tabs a" && shows web1 "[data-label=From]"
}
it "the page of a VM has its rules, flows and drops" vm_page
blocks() {
    view "blocks" && fill address 192.0.2.99 && shows 192.0.2.99 tbody &&
        press Unblock && shows "No addresses are blocked"
}
it "an address is blocked and unblocked" blocks
forces_block() {
    fill address "$(ctl_on a -j vport list | jq -r '.[] | select(.name == "db1").ips[0]')" &&
        shows "would cut off vport db1" && press "Do it anyway" && press Unblock &&
        shows "No addresses are blocked"
}
it "a block of a VM names it, and can be forced" forces_block
tokens() {
    view tokens && fill user kim && holds "the('.secret')" &&
        click "the('tr', 'kim').querySelector('button')" && shows Revoked &&
        holds "!the('tr', 'kim') && !the('.secret')"
}
it "a token is created and revoked" tokens
health() {
    view hosts && shows Healthy ".me .badge" && shows "No problems" .note.good &&
        ctl_on c vport set mon1 --mode monitor >/dev/null 2>&1 && shows "mon1 on host c" .note &&
        shows "1 warning" ".me .badge" && picture health &&
        ctl_on c vport set mon1 --mode enforce >/dev/null && shows Healthy ".me .badge"
}
it "the health includes the vports of another host" health
moves() {
    vm_on b 90 && view hosts && shows "No live migration" &&
        ctl_on b migrate prepare vm90 --to c >/dev/null && shows "b → c" tbody &&
        ip -n "${VM[90]}" link del eth0 && ctl_on b migrate start vm90 >/dev/null &&
        vm_cable c 90 && ctl_on c migrate activate vm90 >/dev/null && shows arrived tbody &&
        holds "all('[data-label^=Now]').every(cell => cell.textContent == 'c enforcing')" &&
        picture moves && press vm90 a &&
        holds "the('.panel dt', 'Host').nextSibling.innerText == 'c'"
}
it "a live migration appears step by step, and leads to its VM" moves

# The text lacks the console's edits and the policy's denials, which is meant.
replaces_policy() { apply_on a --wait 60 --force=lost-denial; }
untiered() {
    ctl_on a policy show >"$TMP/strict" && replaces_policy <<<'all: allow' &&
        view "map?focus=tag:db" && press "Suggest rules" && shows "No active flow would end" &&
        press "Discard the draft" && replaces_policy <"$TMP/strict"
}
it "a suggestion for one card fits into a policy without tiers" untiered
keeps_filter() {
    replaces_policy <<<'default allow' &&
        view "map?filter=web1" && press "Select all" && press "Suggest rules" &&
        shows "Suggestion for 1 VM" .suggestion && drafted '/applied-to vport "web1" {/' &&
        press "Discard the draft" && replaces_policy <"$TMP/strict"
}
it "a suggestion keeps to the map's filter" keeps_filter
keeps_denial() {
    printf 'tier security { no: drop from vport app1 to vport db1 }\ndefault allow\n' |
        replaces_policy &&
        view map && press "Select all" && press "Suggest rules" &&
        holds "/tier security.*tier seen {.*default drop/s.test(draftText())" &&
        press Apply button.primary && shows "on 3 hosts" && press Confirm &&
        holds "!the('[role=timer]')" && barred "$APP1" && queries $((APP1 + 1)) &&
        barred "$LB1" && replaces_policy <"$TMP/strict"
}
it "a suggestion follows an existing denial, and ends in a default that drops" keeps_denial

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
    for name in "${VIEWS[@]}" "map?focus=tag:db" "vms?vm=db1" "policy?tab="{edit,history} \
        "policy?tab="{groups,services} blocks tokens \
        "flows?trace=1&trace_from=web1&trace_to=db1&trace_service=5432"; do
        view "$name" && holds "fitsWidth() && !overlaps()" && picture "phone-${name//[?=&:]/-}" ||
            return 1
    done
    view "map?focus=tag:db" && holds "card('db').getBoundingClientRect().height >= 24" &&
        view "vms?find=web1" && press web1 td && press Drops ".tabs a" && shows postgres tbody
}
it "each view and each panel fits a phone" narrow
dark() {
    browse size 1440 800 && view policy && holds "isDark()" && picture policy-dark && view map &&
        picture map-dark && browse scheme light && holds "!isDark()" && press ◐ &&
        view "policy?tab=edit" && holds "isDark()" && picture editor-dark && press ◐ &&
        holds "!isDark()"
}
it "the colours follow the system, and a switch that outlasts a reload" dark
by_link() {
    local token
    view audit && picture audit && press "Log out" && shows "Log in" &&
        token=$(ctl_on a token add bob --role viewer) &&
        browse open "$API_URL/?link#token=$token" && shows bob .user &&
        holds "location.hash == '#matrix' && cell('web', 'db')"
}
it "after a logout, a link logs in, and its token leaves the address bar" by_link
viewer() {
    view "vms?vm=app1" && shows enforcing .panel &&
        holds "!the('button', 'Quarantine') && !the('input[name=tag]')" &&
        holds "!the('button', 'Capture packets')" &&
        view "map?focus=tag:db" && shows Inbound .panel && holds "!the('button', 'Suggest')" &&
        view "policy?tab=edit" && holds "editor().state.readOnly" &&
        view "drops?from=web1&to=db1" && press postgres td && shows "would allow it" &&
        holds "!the('button', 'Add it')"
}
it "a viewer gets no controls for changes" viewer
# A user may have 32 calls under way. The streams of events take them all.
too_many() {
    local token i streams=()
    token=$(ctl_on a token add dan --role viewer) && press "Log out" && send_token "$token" &&
        shows dan .user && browse open "$API_URL/icon.svg" || return 1
    for ((i = 0; i < 80; i++)); do
        background "stream$i" on a curl -siN --cacert "$TMP/ca-${HOST_INSTANCE[a]}.pem" \
            --oauth2-bearer "$token" "$API_URL/api/v1/events"
        streams+=("$LAST")
        until_true 60 grep -q ^HTTP "$TMP/stream$i" || because "no stream $i" || return 1
        ((i < 32)) || ! grep -q "^HTTP.* 429" "$TMP/stream$i" || break
    done
    view "flows?paused=1" && shows "too many calls" .note.bad && shows "Health unknown" .badge ||
        return 1
    kill "${streams[@]}" 2>/dev/null
    shows postgres tbody && holds "!the('.note.bad') && !the('.badge', 'Health unknown')"
}
it "a user with too many calls is told so, and the view comes when they end" too_many
editor() {
    local name
    { printf 'tier front applied-to tag app=web {\n}\n' && ctl_on a policy show; } |
        apply_on a --wait 60 && log_in_anew eve --role editor --tier front || return 1
    for name in map flows "flows?tab=history" drops policy "policy?tab="{edit,history} vms audit; do
        view "$name" && holds "!the('main .note.bad')" || return 1
    done
    view vms && holds "all('tbody b').map(name => name.textContent) == 'web1,web2'" &&
        view map && holds "card('web1') && !card('db1') && !the('nav a', 'Hosts')" &&
        picture editor-role && drafts "own: allow in from any service tcp 7003" &&
        holds "!draftText().includes('postgres')" && press "Review the change" &&
        shows "newly allowed" && press Apply button.primary &&
        shows 7003 .tier && listen "${VM[WEB1]}" 7003 && opens "$WIRE" "${VM_IP[WEB1]}" 7003
}
it "an editor sees only their part, and changes it" editor
# A shorter pause is no gap, unless it loses a flow.
gaps() {
    dfwd_end_on b TERM && nap 32 && dfwd_on b || return 1
    for _ in editor operator; do
        view map && shows "dfwd was not running on host b" .note.warn && picture map-gap &&
            drafts "gap: drop service tcp 7003" /dfw-tenant/front &&
            holds "the('button:enabled', 'Review the change') && ready()" &&
            press "Review the change" &&
            shows "dfwd was not running on host b" ".review .note.warn" && picture review-gap &&
            press "Discard the draft" && log_in_anew "cy$LOADS" --role operator || return 1
    done
}
it "the map and the review show a gap of the history, also to an editor" gaps
rolls_part_back() {
    ctl_on a rule add --tier front allow in service tcp 7004 --wait 60 >"$TMP/out" 2>&1 &&
        view "policy?tab=history" && press "eve in front" td &&
        press "Review a rollback" && shows "newly blocked" .panel &&
        press "Roll back to generation" && shows "on 3 hosts" &&
        ctl_on a policy show --only-file front >"$TMP/out" && grep -q 7003 "$TMP/out" &&
        not grep -q 7004 "$TMP/out"
}
it "an operator rolls a tenant's part back from its row of the history" rolls_part_back
machine_outside() {
    local by
    saying ctl_on a machine add desk1 --ip=192.0.2.{1..14} --tag app=desk || return 1
    for by in "" "?by=tag:app"; do
        view "map$by" && shows "1 machine outside" .node && click "card('desk')" &&
            shows "only its peers" .panel && picture map-machine || return 1
    done
    view "map?by=vport" && shows "machine outside" .node && saying ctl_on a machine del desk1
}
it "a machine outside has a card, which says that it has no filter" machine_outside
host_away() {
    syncd_end_on c KILL && view flows && shows "Host c" .banner.bad && view map &&
        shows "no answer on host c" .note.warn && view hosts && shows dead tbody && picture hosts
}
it "a host that does not answer is named" host_away
accessible() { [[ ! -s $TMP/violations ]] || because "$(cat "$TMP/violations")"; }
it "axe-core finds no serious or critical violation on any screen" accessible
finds_violation() {
    holds "the('main').appendChild(document.createElement('button'))" && check_accessibility test &&
        grep -q '^test: .*button-name' "$TMP/violations"
}
it "it does find a button without a name" finds_violation
it "no script has failed, broken the content security policy, or asked another server" no_errors

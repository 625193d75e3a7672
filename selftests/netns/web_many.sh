#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The page with 10,000 vports. All but two are of VMs that are off, and exist on disk only: maps for
# so many would take some GB. dfwd is away meanwhile, which the page need not care about.
# shellcheck source=selftests/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../lib.sh"
need_root
command -v chromium >/dev/null || skip_all "needs chromium"
host_up
vm_up 1
vm_up 2

AT=127.0.0.1:9480
up() {
    dfwd_start && vport_add 1 --tag app=web --tag name=vm1 &&
        vport_add 2 --tag app=db --tag name=vm2 && apply_open 80 &&
        pings "${VM[1]}" "${VM_IP[2]}" && closed "$WIRE" "${VM_IP[2]}" 81
}
must "two VMs, a flow, and something that is blocked" up
# Each has a name as a tag, too: that makes no groups.
many() {
    dfwd_end KILL && jq -c '.vports[0] as $one | .vports += [range(9998) | $one + {
        name: "off-\(.)", dev: "off\(.)", macs: [],
        ips: ["10.100.\(. / 256 | floor).\(. % 256)"],
        tags: {name: "off-\(.)", app: ["web", "db", "mail", "cache", "queue"][. % 5]}
    }]' "$STATE/vports.json" >"$TMP/vports.json" &&
        cp "$TMP/vports.json" "$STATE/vports.json" || return 1
    [[ $(ctl -j vport list | jq length) == 10000 ]] || because "$(ctl vport list | tail -n 3)"
}
must "9,998 more that are off" many
served() {
    background web exec nsenter --net="/run/netns/$HOST" "$DFWCTL" -i "$ID" web
    until_true 30 in_host curl -sf --max-time 60 "http://$AT/" && browser_up "$HOST" "http://$AT/"
}
must "a browser opens the page" served

# These figures are only printed, not checked.
figure() { browse until "$2" && echo "# $1: $SAID"; }
grouped() {
    figure "first picture, ms" \
        "document.querySelector('.card small') && Math.round(performance.now())"
    sees_all '10000 vports' '<b>web</b><small>200[01] vports' \
        '<b>queue</b><small>(1999|2000) vports' || return 1
    browse until "document.querySelectorAll('.card').length"
    [[ $SAID == 6 ]] || because "$SAID cards"
}
it "it groups 10,000 vports by the tag that many share" grouped
talk_shown() { sees_all 'data-edge="/web\|/db\|pass"' 'data-edge="outside\|/db\|drop"'; }
it "...with their connections and blocked traffic" talk_shown
found() {
    browse until "(document.getElementById('find').value = 'off-777') && !draw()" &&
        sees_all '>off-7777<'
}
it "one of them is found by its name" found
named() {
    browse until "(document.getElementById('group').value = 'name') && !draw()"
    browse until "document.querySelectorAll('.card').length"
    ((SAID > 10 && SAID < 100)) || because "$SAID cards"
}
it "a tag that is unique to each vport does not make thousands of groups" named
still() {
    local tag
    figure "heap, MB" "Math.round(performance.memory.usedJSHeapSize / 1e6)"
    # Nothing has changed, so nothing is sent.
    in_host curl -s -D "$TMP/head" -o "$TMP/vports" "http://$AT/api/vports"
    echo "# vports, bytes: $(wc -c <"$TMP/vports")"
    tag=$(sed -n 's/^ETag: \(.*\)\r/\1/p' "$TMP/head")
    [[ $(in_host curl -s -o /dev/null -w '%{http_code} %{size_download}' \
        -H "If-None-Match: $tag" "http://$AT/api/vports") == "304 0" ]] ||
        because "$(cat "$TMP/head")"
}
it "unchanged data is not sent again" still

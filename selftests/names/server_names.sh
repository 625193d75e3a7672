#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Tests rules with `server-name` with real clients, offloads off and on: Chromium, Firefox, curl on
# the system's OpenSSL and on 3.5, Go and GnuTLS. micromamba fetches that curl, and Go if it is
# missing, into build/clients.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=selftests/support/server_name_lib.sh
. "$HERE/support/server_name_lib.sh"

FETCHED=$BUILD/clients
if [[ ! -x $FETCHED/bin/curl ]] && command -v micromamba >/dev/null; then
    "$ROOT/tools/conda.sh" "$FETCHED" curl 'openssl=3.5' go-nocgo \
        >"$TMP/fetched" 2>&1 || sed 's/^/# /' "$TMP/fetched"
fi
GO=$(command -v go || echo "$FETCHED/bin/go")

begin() { host_up && vm_up 1 && dfwd_start && vport_add 1 && apply <<<"$CDN_POLICY" && cdn_up; }
must "a VM whose rule has server-name, and an address with many names" begin

cat >"$TMP/get.go" <<'EOS'
package main

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"os"
)

func main() {
	transport := http.DefaultTransport.(*http.Transport)
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	answer, err := http.Get("https://" + os.Args[1] + "/")
	if err != nil {
		log.Fatal(err)
	}
	io.Copy(os.Stdout, answer.Body)
}
EOS

# both COMMAND..: the command, with a name appended, reaches only the rule's.
both() { welcomed "$@" api.pay.test && stopped other-server-name "$@" evil.test; }
by_curl() { both "$1" -sSk --proto-default https; }
by_gnutls() { both sh -c 'printf "GET / HTTP/1.0\r\n\r\n" | gnutls-cli --insecure "$@"' -; }
by_go() {
    [[ -x $TMP/get ]] || (cd "$TMP" && GOCACHE=$FETCHED/cache CGO_ENABLED=0 "$GO" build get.go) &&
        both "$TMP/get"
}

CHROMIUM=(env HOME="$TMP" chromium --headless --no-sandbox --disable-gpu --no-first-run
    --disable-background-networking --disable-component-update --ignore-certificate-errors
    --user-data-dir="$TMP/chromium" --dump-dom)

# Chromium shuffles its extensions, so 100 hellos have the name in either segment, and across both.
chromium_loads_many() {
    local before
    before=$(grep -c "^got n[0-9]" "$TMP/cdn")
    ip netns exec "${VM[1]}" timeout 240 "${CHROMIUM[@]}" --disk-cache-size=1 \
        https://api.pay.test/many >"$TMP/said" 2>&1
    (($(grep -c "^got n[0-9]" "$TMP/cdn") == before + 100)) ||
        because "$(grep -c "^got n[0-9]" "$TMP/cdn") - $before scripts: $(ctl stats vm1)"
}
by_chromium() { chromium_loads_many && browser_stopped "${CHROMIUM[@]}"; }

# Each name of `test` resolves, and a browser's own requests are for other names.
evil_drops() {
    ctl -j drops --since 1d --reason other-server-name |
        jq 'map(select(.name == "evil.test")) | length'
}
more_evil_drops() { (($(evil_drops) > $1)); }
browser_stopped() {
    local before
    before=$(evil_drops)
    ip netns exec "${VM[1]}" timeout 120 "$@" https://evil.test/ >"$TMP/said" 2>&1
    ! grep evil "$TMP/cdn" && until_true 30 more_evil_drops "$before" || because "$(ctl drops)"
}

# Firefox refuses the certificate, which it gets only after its hello has passed.
FIREFOX=(env HOME="$TMP" firefox-esr --headless --no-remote)
shown() { grep -q "^shown $1" "$TMP/cdn"; }
by_firefox() {
    local before result=0
    before=$(evil_drops)
    background firefox exec ip netns exec "${VM[1]}" "${FIREFOX[@]}" "https://fox-$1.pay.test/" \
        https://evil.test/
    until_true 120 shown "fox-$1.pay.test" && until_true 120 more_evil_drops "$before" &&
        ! grep evil "$TMP/cdn" || because "$(tail -n 3 "$TMP/firefox") $(ctl drops)" || result=1
    kill "$LAST" && wait "$LAST" 2>/dev/null
    return $result
}

# with PROGRAM TITLE STEP..
with() {
    if command -v "$1" >/dev/null; then
        it "$2 reaches the rule's names, and no other" "${@:3}"
    else
        skip "$2 reaches the rule's names, and no other" "no $1"
    fi
}

for how in off on; do
    must "offloads are $how" offloads "$how"
    with curl "curl on the system's OpenSSL" by_curl curl
    with "$FETCHED/bin/curl" "curl on OpenSSL 3.5, by micromamba," by_curl "$FETCHED/bin/curl"
    with gnutls-cli GnuTLS by_gnutls
    with "$GO" Go by_go
    with chromium Chromium by_chromium
    with firefox-esr Firefox by_firefox "$how"
done

none_missed() { (($(dropped no-server-name) == 0)) || because "$(ctl drops)"; }
it "the name of every hello was found" none_missed

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The API behind nginx, with the configuration that docs/how-to/api.md shows.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"
PATH=$PATH:/usr/sbin
command -v nginx >/dev/null || skip_all "needs nginx"

# gives STATUS PATH [option of curl]..: asks through the proxy; the answer is in $TMP/answer
gives() {
    [[ $(in_host curl -s --noproxy '*' --cacert "$TMP/ca.pem" -o "$TMP/answer" -w '%{http_code}' \
        "https://localhost/$2" "${@:3}") == "$1" ]] ||
        because "$2: $(head -c 300 "$TMP/answer"; tail -n 3 "$TMP/nginx")"
}

serves() {
    host_up && dfwd_start && apply <<<"default allow" &&
        TOKEN=$(ctl token add ann --role operator) && api_up "$HOST" "$ID" --name localhost &&
        cp "$TMP/ca-$ID.pem" "$TMP/ca.pem" &&
        ctl api certificate "$TMP/chain.pem" --name localhost >/dev/null &&
        cp "$TMP/chain.pem" "$TMP/key.pem"
}
must "dfw-api runs" serves
proxies() {
    local kind
    {
        echo "daemon off; master_process off; pid $TMP/nginx.pid; events { } http { access_log off;"
        for kind in client_body proxy fastcgi uwsgi scgi; do
            echo "${kind}_temp_path $TMP/$kind;"
        done
        sed -n '/^    server {/,/^    }/p' "$ROOT/docs/how-to/api.md" |
            sed "s|/etc/nginx/dfw|$TMP|; s|hv1|localhost|"
        echo "}"
    } >"$TMP/nginx.conf"
    background nginx exec nsenter --net="/run/netns/$HOST" nginx -e stderr -c "$TMP/nginx.conf"
    until_true 60 gives 200 api/v1/me --oauth2-bearer "$TOKEN"
}
must "nginx starts with the manual's configuration, and passes a token on" proxies
it "a request without a token is refused" gives 401 api/v1/me

session() {
    local browser=(-b "$TMP/cookies" -c "$TMP/cookies" -H "X-Requested-With: dfw")
    gives 200 api/v1/login "${browser[@]}" --json "{\"token\":\"$TOKEN\"}" &&
        gives 200 api/v1/operations/status "${browser[@]}" --json '{}'
}
it "a browser's session works" session
large() {
    printf '{"name":"web",%2000000s"members":[]}' '' >"$TMP/large"
    gives 201 api/v1/groups --oauth2-bearer "$TOKEN" --json "@$TMP/large"
}
it "a body above nginx's default limit passes" large
# Each apply causes an event of a few bytes, far less than a buffer holds.
APPLIES=0
has_event() {
    APPLIES=$((APPLIES + 1))
    apply <<<"r$APPLIES: allow service ssh" && grep -q '^data:' "$TMP/events"
}
streams() {
    background events in_host curl -sN --noproxy '*' --cacert "$TMP/ca.pem" \
        --oauth2-bearer "$TOKEN" https://localhost/api/v1/events
    until_true 60 has_event || because "no event: $(cat "$TMP/events")"
}
it "events arrive while the stream is open" streams

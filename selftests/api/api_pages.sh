#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The API's pages of 10,000 vports on two hosts; DFW_VPORTS names another number, from 2,000.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 6000000)) || skip_all "needs 6 GB of memory"
VPORTS=${DFW_VPORTS:-10000}

listed() { [[ $(ctl_on a -j vport list | jq length) == "$VPORTS" ]]; }
begin() {
    many_vports 1 100 >"$TMP/a" && many_vports 101 "$VPORTS" >"$TMP/b" && cluster_up a b &&
        many_rules | apply_on a --wait 60 &&
        ctl_on a vport apply "$TMP/a" >/dev/null && ctl_on b vport apply "$TMP/b" >/dev/null &&
        until_true 300 listed && TOKEN=$(ctl_on a token add vera --role viewer) &&
        api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" && API=$LAST
}
must "a cluster with $VPORTS vports" begin

# gets PATH [option of curl]..: the answer is in $TMP/page
gets() {
    on a curl -sSf --cacert "$TMP/ca-${HOST_INSTANCE[a]}.pem" --oauth2-bearer "$TOKEN" \
        "$API_URL/api/v1/$1" "${@:2}" >"$TMP/page"
}
# walks PATH MEMBER LIMIT [option of curl]..: the pages have each vport once, and in order
walks() {
    local offset=0 pages=0 begin=$SECONDS
    : >"$TMP/names"
    while [[ $offset != null ]]; do
        gets "$1?limit=$3&offset=$offset" "${@:4}" || return 1
        jq -r ".$2[].name" "$TMP/page" >>"$TMP/names"
        offset=$(jq .next "$TMP/page") pages=$((pages + 1))
    done
    echo "# $1: $pages pages in $((SECONDS - begin)) s"
    ((pages == (VPORTS + $3 - 1) / $3)) &&
        cut -d ' ' -f 1 "$TMP/a" "$TMP/b" | LC_ALL=C sort | cmp -s - "$TMP/names"
}
it "the pages of /vports have each vport once" walks vports items 999
it "so has one page" walks vports items 10000
it "so have the pages of the operation" walks operations/vport-list result 2500 -X POST

# The CPU time of the daemons, and of the server's processes that have ended.
used_ms() {
    until_true 60 not grep -q . "/proc/$API/task/$API/children"
    cat "/proc/"{"$API","${DFWD_PIDS[a]}","${SYNCD_PIDS[a]}"}"/stat" |
        awk '{ ticks += $14 + $15 + $16 + $17 } END { print ticks * 10 }'
}
# cost_ms TIMES PATH
cost_ms() {
    local n before
    before=$(used_ms)
    for ((n = 0; n < $1; n++)); do gets "$2" || return 1; done
    echo $((($(used_ms) - before) / $1))
}
costs() {
    local least page whole
    least=$(cost_ms 20 me) && page=$(cost_ms 20 "vports?offset=$((VPORTS - 100))") &&
        whole=$(cost_ms 3 "vports?limit=10000") || return 1
    echo "# CPU time: /me $least ms, the last 100 vports $page ms, all of them $whole ms"
    (((page - least) * 4 < whole - least))
}
it "the last page costs a small part of the whole list" costs
editors() {
    TOKEN=$(ctl_on a token add ed --role editor --network default) && walks vports items 4000 &&
        echo "# CPU time of an editor: a page $(cost_ms 2 vports) ms"
}
it "an editor's pages have each vport once, too" editors

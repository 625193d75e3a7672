#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The API's pages of 10,000 vports on two hosts; DFW_VPORTS names another number. The times are only
# printed.
# shellcheck source=selftests/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../cluster_lib.sh"
need_root
# shellcheck source=selftests/api_lib.sh
. "$HERE/api_lib.sh"
# shellcheck source=selftests/many_lib.sh
. "$HERE/many_lib.sh"
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 6000000)) || skip_all "needs 6 GB of memory"
VPORTS=${DFW_VPORTS:-10000}

listed() { [[ $(ctl_on a -j vport list | jq length) == "$VPORTS" ]]; }
begin() {
    many_vports 1 100 >"$TMP/a" && many_vports 101 "$VPORTS" >"$TMP/b" && cluster_up a b &&
        ctl_on a vport apply "$TMP/a" >/dev/null && ctl_on b vport apply "$TMP/b" >/dev/null &&
        until_true 300 listed && TOKEN=$(ctl_on a token add vera --role viewer) &&
        api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}"
}
must "a cluster with $VPORTS vports" begin

# walks PATH MEMBER LIMIT [option of curl]..: the pages have each vport once, and in order
walks() {
    local offset=0 pages=0 begin=$SECONDS
    : >"$TMP/names"
    while [[ $offset != null ]]; do
        on a curl -sSf --cacert "$TMP/ca-${HOST_INSTANCE[a]}.pem" --oauth2-bearer "$TOKEN" \
            "$API_URL/api/v1/$1?limit=$3&offset=$offset" "${@:4}" >"$TMP/page" || return 1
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

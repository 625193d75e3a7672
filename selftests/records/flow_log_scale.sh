#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The flow log for 12 vports, and for 10,000 in 200 groups, of which 200 have traffic. Then
# its file gets the size of a busy month. The times are only printed, not checked.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/many_lib.sh
. "$HERE/support/many_lib.sh"
need_root
VPORTS=${DFW_VPORTS:-10000}
(($(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > 6000000)) || skip_all "needs 6 GB of memory"
host_up

# grow VPORTS GROUPS: the first vport of each group has a tap. The other VMs are off.
TAPS=0
grow() {
    many_taps "$HOST" $((TAPS + 1)) "$2" || return 1
    TAPS=$2
    { seq "$2" | sed 's/.*/group app& { tag app=app& }/' && many_profile &&
        echo 'default allow'; } | apply &&
        many_vports 1 "$1" | awk '{ print $0, "--tag app=app" (NR - 1) % 200 + 1 }' >"$TMP/list" &&
        ctl vport apply "$TMP/list" >"$TMP/out" 2>&1 || because "$(tail -n 3 "$TMP/out")" ||
        return 1
    calls
}
calls() { in_host python3 "$HERE/support/many_calls.py" "$TAPS"; }

# times_of BY SINCE: a row for each pair of groups, nine times
declare -A FEW_MS=()
times_of() {
    local began times=()
    for _ in {1..9}; do
        nap 1
        began=${EPOCHREALTIME/./}
        ctl -j flow history --by "$1" --outside group --since "$2" >"$TMP/out" || return 1
        times+=($(((${EPOCHREALTIME/./} - began) / 1000)))
    done
    mapfile -t times < <(printf '%s\n' "${times[@]}" | sort -n)
    : "${FEW_MS[$1]:=${times[4]}}"
    echo "# by $1, $2: ${times[4]} ms, against ${FEW_MS[$1]} ms for 12 vports"
    jq -e "[.rows[] | select(.from.inside and .to.inside and .from.kind == \"$1\")] |
        length == $TAPS - 1" "$TMP/out" >/dev/null || because "$(head -c 600 "$TMP/out")"
}
sums() { times_of tag 15m && times_of group 15m; }

must "dfwd runs" dfwd_start
must "12 VMs talk" grow 12 12
it "the flow log sums them by tag and by group" sums
must "$VPORTS vports, and 200 of them talk" grow "$VPORTS" 200
it "the flow log sums them, too" sums

# Each earlier hour and day gets 64 peers outside for each service that a VM offers or uses.
fills() {
    python3 - "$STATE/flows.db" <<'EOF'
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=60)
db.executescript("""
CREATE TEMP TABLE n AS WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 64)
    SELECT i FROM n;
CREATE TEMP TABLE past AS SELECT span, start - i * span AS start FROM n,
    (SELECT span, min(start) AS start FROM periods WHERE span > 300 GROUP BY span)
    WHERE i < iif(span = 3600, 47, 29);
CREATE TEMP TABLE served AS SELECT * FROM sums WHERE span = 86400 GROUP BY vport, side, port;
BEGIN;
INSERT INTO periods SELECT span, start, 0, 0, 0 FROM past;
INSERT INTO sums SELECT past.span, past.start, vport, side, 1, proto, port, 0, '192.0.2.' || i, '',
    network, rule, verdict, past.start, past.start + 9, 1, 99, sample FROM past, served, n
    ORDER BY 1, 2, 3;
COMMIT""")
EOF
    echo "# the file has $(($(stat -c %s "$STATE/flows.db") >> 20)) MiB"
}
must "the file has a busy month" fills
it "the last minutes are summed as before" sums
it "...and so is the month" times_of tag 30d
it "the taps go" many_taps_end "$HOST"

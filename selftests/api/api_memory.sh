#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A viewer reads full audit logs and a huge group. Memory stays bounded, and every cut is named.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"
ENTRIES=35000 # nearly fill a log

# fill HOST: both logs get an entry for each minute
fill() {
    sqlite3 -cmd '.timeout 30000' "/var/lib/dfw/${HOST_INSTANCE[$1]}/state.db" "
        INSERT INTO audit SELECT '', log.value, n.value - $ENTRIES, json_object(
            'time', strftime('%Y-%m-%dT%H:%M:%S.000000Z', 60 * n.value, 'unixepoch'),
            'who', 'robot@$1', 'operation', 'vport-set',
            'outcome', iif(log.value, 'failed', 'done'),
            'arguments', json_object('name', 'vm' || n.value,
                                     'tags', json_object('note', hex(zeroblob(35)))))
        FROM generate_series(0, 1) AS log, generate_series(1, $ENTRIES) AS n"
}
begin() {
    cluster_up a b c && apply_on a --wait 60 <<<"group huge { }; default in drop" &&
        TOKEN=$(ctl_on a token add vera --role viewer) && fill a && fill b && fill c &&
        api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" && API=$LAST
}
must "three hosts with full audit logs" begin

# asks PATH JSON STATUS MIB: the answer is in $TMP/answer, and no monitor has taken more memory
asks() {
    local status mib
    read -r status mib < <(on a python3 - "$TMP" "${HOST_INSTANCE[a]}" "$TOKEN" "$API" "$@" <<'END'
import http.client, pathlib, re, ssl, sys, threading, time
tmp, instance, token, api, path, body = sys.argv[1:7]
peaks = [0]
def measure():
    for pid in pathlib.Path(f"/proc/{api}/task/{api}/children").read_text().split():
        try:
            text = pathlib.Path(f"/proc/{pid}/status").read_text()
        except OSError:
            continue
        peaks.extend(int(kib) >> 10 for kib in re.findall(r"VmHWM:\s*(\d+)", text))
def watch():
    while True:
        time.sleep(0.05)
        measure()
threading.Thread(target=watch, daemon=True).start()
tls = ssl.create_default_context(cafile=f"{tmp}/ca-{instance}.pem")
server = http.client.HTTPSConnection("127.0.0.1", 9443, context=tls)
server.request("POST", f"/api/v1/operations/{path}", body,
               {"Authorization": f"Bearer {token}", "Content-Type": "application/json"})
answer = server.getresponse()
pathlib.Path(tmp, "answer").write_bytes(answer.read())
measure()
print(answer.status, max(peaks))
END
    )
    echo "# $1: $mib MiB"
    [[ $status == "$3" ]] && ((mib > 0 && mib < $4)) || because "status $status, $mib MiB"
}
answer() { jq -e "$1" "$TMP/answer" >/dev/null || because "$(tail -c 400 "$TMP/answer")"; }

whole() {
    asks 'audit?host=a' '{"who": "robot"}' 200 100 &&
        answer ".status == 0 and (.result | length) == 2 * $ENTRIES"
}
it "a viewer gets all of this host's logs" whole
page() {
    asks 'audit?host=a&offset=5000&limit=2' '{"who": "robot", "failed": true}' 200 100 &&
        answer '.next == 5002 and [.result[].arguments.name] == ["vm5001", "vm5002"]'
}
it "or a page of them" page
newest() {
    asks audit '{"last": 50}' 200 100 && answer '.status == 0 and (.result | length) == 50'
}
it "the newest actions of all hosts are complete" newest
everywhere() {
    asks audit '{}' 200 128 && answer '.status == 4 and (.missing | map(.host)) == ["b", "c"]'
}
it "hosts that send only a part are named" everywhere
huge() {
    awk 'BEGIN { for (i = 0; i < 1000000; i += 2)
        printf "11.%d.%d.%d\n", i / 65536, i / 256 % 256, i % 256 }' >"$TMP/members" &&
        ctl_on a group add huge --local --file "$TMP/members" >/dev/null &&
        asks group-show '{"name": "huge"}' 507 320 && answer '.code == "truncated"' &&
        asks group-list '{}' 200 320
}
it "a call that outgrows its memory is refused, and the next one is answered" huge

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests what a report needs: CSV, a search by date, and the archive of `doctor --bundle`.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
cd "$TMP" || exit 1

runs() { ctl_on a "$@" >out 2>err || because "$*: $(cat out err)"; }
printed() { grep -qF -- "$1" out || because "no \"$1\" in: $(cat out)"; }

founded() {
    cluster_hosts a && host_rise a &&
        apply_on a <<<'default allow # https://ann:hunter2@example.org/list' &&
        runs vport add vm1 --dev tap1 --mac 02:00:00:00:78:01 --ip 10.78.0.1 &&
        runs block 192.0.2.1 --comment '=A("b,c");@d' && runs block 192.0.2.2 &&
        cluster_init a && host_die a && host_rise a && until_true 30 runs block 192.0.2.3
}
must "a host blocks addresses, and then founds a cluster" founded

disarmed() {
    runs group show dfw-blocked --csv && diff - out <<'END'
MEMBER,FROM,LEFT,REASON
192.0.2.1,added,,"'=A(""b,c"");'@d"
192.0.2.2,added,,
192.0.2.3,added,,
END
}
it "CSV quotes the reason, and disarms its formulas" disarmed
is_table() {
    runs --csv "$@" && python3 -c 'import csv
widths = {len(row) for row in csv.reader(open("out"))}
assert len(widths) == 1 and min(widths) > 1' || because "$(cat out)"
}
for words in "rule list" "vport list" "flow list" "flow history" "cluster status" drops audit; do
    # shellcheck disable=SC2086
    it "$words prints nothing but its table" is_table $words
done
it "CSV is not JSON" refuses 2 exclusive ctl_on a --csv -j rules

dated() {
    local -x TZ=JST-9
    local earlier
    earlier=$(date -d '10 minutes ago' "$1")
    runs audit --since "$earlier" && printed 192.0.2.2 &&
        says_no 192.0.2.2 ctl_on a audit --until "$earlier"
}
it "a date is in local time" dated '+%F %R'
it "...or names its zone" dated -Iseconds
it "an impossible date is refused" refuses 2 "or a date" ctl_on a audit --since 2026-02-30

bundled() {
    runs -j token add ann --role viewer && jq -er .token out >secrets &&
        printf '%s\n' hunter2 'PRIVATE KEY' >>secrets &&
        sqlite3 -readonly "${HOST_STATE[a]}/state.db" 'SELECT token FROM tokens' |
        grep -oE '[0-9a-f]{64}' >>secrets &&
        runs doctor --bundle && [[ $(stat -c %a dfw-bundle.tar.gz) == 600 ]] &&
        tar -xOf dfw-bundle.tar.gz >out && printed "default allow" && printed 10.78.0.1 &&
        ! grep -Ff secrets out && ! grep "dfwctl: unknown" out
}
it "a bundle has the policy and the vports, and no secret" bundled
without_free_text() {
    apply_on a --comment TEXT1 <<<'default allow # TEXT2
web: allow in to tag app="we#b" service http comment "TEXT3 \" # TEXT4" # TEXT5' &&
        runs vport set vm1 --tag 'app=we#b,note=TEXT6' && runs quarantine vm1 --comment TEXT7 &&
        runs block 192.0.2.4 --comment TEXT8 && runs -j audit && printed TEXT7 &&
        runs doctor --bundle && tar -xOf dfw-bundle.tar.gz >out &&
        printed '"app": "we#b"' && printed 'tag app="we#b" service http' &&
        printed '"action": "quarantine"' && ! grep 'TEXT[0-9]' out
}
it "...nor comments, nor tags that no rule tests" without_free_text
bundled_alone() { host_die a && runs doctor --bundle b && tar -xOf b >out && printed 10.78.0.1; }
it "it needs no daemon" bundled_alone

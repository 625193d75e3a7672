#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A green run of selftests/run is true. A copy of it runs small tests in a tree of their own.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2016,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
TREE=$TMP/tree
RUN=(env "DFW_BUILD=$TREE/build" "MARKS=$TMP/marks" "$TREE/selftests/run")

new_tree() {
    rm -rf "$TREE" "$TMP/marks" && mkdir -p "$TREE"/{selftests/things,tools} "$TMP/marks" &&
        cp "$HERE"/{run,inputs.py} "$TREE/selftests" && add good check - 'echo "ok - good"'
}
# add NAME TIER NEEDS SCRIPT: a test that also counts its runs
add() {
    echo "things/$1 $2 1 0 $3" >>"$TREE/selftests/table"
    printf 'echo >>"$MARKS/%s"\n%s\n' "$1" "$4" >"$TREE/selftests/things/$1.sh"
}
# ran NAME TIMES
ran() {
    local times=0
    [[ ! -e $TMP/marks/$1 ]] || times=$(wc -l <"$TMP/marks/$1")
    ((times == $2)) || because "$1 has run $times times, not $2"
}
# ends "PASSED FAILED SKIPPED" [WORD]..: the last line has these numbers, and the status agrees
ends() {
    local status passed failed skipped
    read -r passed failed skipped <<<"$1"
    "${RUN[@]}" "${@:2}" >"$TMP/out" 2>&1
    status=$?
    [[ $(tail -n 1 "$TMP/out") == "$passed passed, $failed failed, $skipped skipped" ]] &&
        ((status == (failed > 0))) || because "exit status $status: $(tail -n 1 "$TMP/out")"
}

FAILS_ONCE='(($(wc -l <"$MARKS/once") > 1)) || echo "not ok - a forbidden packet has passed"'
fails_once() {
    new_tree && add once check network "$FAILS_ONCE" && ends "1 1 0" -j 2 && ran once 1
}
it "a test that fails once fails the run, and is not repeated" fails_once
again() { ends "2 0 0" -j 2 && ran once 2 && ran good 1; }
it "the next run repeats it, but not the test that has passed" again
named() { ends "1 0 0" good && ran good 2; }
it "...unless that is named" named

# reruns FILE [NAME]..: a change of that file of the tree reruns just these tests
reruns() {
    mkdir -p "$(dirname "$TREE/$1")" && echo >>"$TREE/$1" && rm -f "$TMP"/marks/* &&
        ends "4 0 0" || return 1
    [[ $(cd "$TMP/marks" && shopt -s nullglob && echo *) == "${*:2}" ]] ||
        because "after a change of $1, these have run: $(ls -m "$TMP/marks")"
}
inputs() {
    new_tree && add page check - ': docs/one.md # reads it
        # not docs/two.md' && add helped check - ': "$HERE/support/helper.sh"' &&
        add whole check - ': tar c "$ROOT" .' && mkdir "$TREE/selftests/support" &&
        echo ': "$HERE/data/answers/$name"' >"$TREE/selftests/support/helper.sh" &&
        ends "4 0 0" && reruns docs/one.md page whole && reruns docs/two.md whole &&
        reruns selftests/things/good.sh good whole &&
        reruns selftests/support/helper.sh helped whole &&
        reruns selftests/data/answers/new helped whole && reruns build/dfwd good helped page whole
}
it "a change of a page, a script, data or a program reruns the tests that read it" inputs
fresh() {
    new_tree && add lacking check - 'echo "no VLANs"; exit 77' &&
        add drawn check '- {seed}' true && ends "2 0 1" && ends "2 0 1" && ran lacking 2 &&
        ran drawn 2 && ran good 1
}
it "a test that skips, or takes a new seed, runs each time" fresh

quiet_failures() {
    new_tree && add status check - 'echo "ok - so far"; exit 3' &&
        add killed check - 'kill -9 $$' && add typo check - 'no-such-program; true' &&
        ends "2 3 0"
}
it "an exit status, a signal and an error of the shell each fail a test" quiet_failures

tiers() {
    new_tree && add slow long - '[[ $DFW_TIER == long ]]' && add open search - false &&
        ends "1 0 0" && ends "2 0 0" --tier long && ends "0 1 0" --tier search && ends "1 0 0" slow
}
it "each tier runs its own tests, a release also those of check, and a name finds any" tiers
repeats() {
    new_tree && add short quick - '[[ $DFW_TIER == check ]]' &&
        add part covered - '[[ $DFW_TIER == long ]]' && ends "2 0 0" && ends "1 0 0" --tier long &&
        ran short 1 && ran part 0 && ends "1 0 0" part
}
it "a release leaves out the rows that others repeat" repeats
it "a name that finds no test is an error" refuses 1 'no test has "goood"' "${RUN[@]}" good goood
unlisted() { new_tree && echo false >"$TREE/selftests/things/new.sh" && ends "1 1 0"; }
it "a test without a row runs all the same" unlisted
wrong_row() { new_tree && add odd check rot true && refuses 1 'table:2: .*"rot"' "${RUN[@]}"; }
it "a wrong row is an error that names its line" wrong_row

skips() {
    new_tree && add case check - 'echo "ok - VLANs # SKIP no VLANs"' &&
        add plan check - 'echo "1..0 # SKIP no VLANs"' &&
        add status check - 'echo "no VLANs"; exit 77' && ends "1 0 3" && ends "1 3 0" --tier long
}
it "a skip of any form fails a release" skips
listed() {
    printf '%s\n' "things/case no VLANs" "things/plan no bonds" >"$TREE/selftests/skips" &&
        ends "1 2 1" --tier long
}
it "...unless the list has both its test and its reason" listed

# interrupted [SCRIPT]: a run is stopped in its third test, which has run the script by then
interrupted() {
    new_tree && add once check - "$FAILS_ONCE" && add waits check - "${1:-:}"'
        [[ ! -e $MARKS/waiting ]] || exit 0
        trap "echo >>$MARKS/cleaned" EXIT
        trap : TERM # it comes twice, see cleanup() in lib.sh
        sh -c ": >$MARKS/waiting; exec sleep 600"' && add last check - true || return 1
    background first "${RUN[@]}"
    until_true 60 test -e "$TMP/marks/waiting" && kill "$LAST" || because "it does not begin" ||
        return 1
    ! wait "$LAST" && not grep -q ' passed, ' "$TMP/first" || because "it reports a result" ||
        return 1
    ran cleaned 1 && ran last 0
}
resumes() { interrupted && ends "3 1 0" && ran good 1 && ran once 1 && ran waits 2; }
it "an interrupted run cleans up and resumes, with its failures" resumes
keeps() { interrupted 'echo "not ok - early"' && ends "2 2 0" && ran waits 1; }
it "...also with those of a test that had not ended" keeps
changed() { interrupted && echo >>"$TREE/selftests/things/once.sh" && ends "4 0 0" && ran good 1; }
it "...but not after a change of the test" changed
edited() {
    new_tree && add edits long - 'mkdir docs; touch docs/new.md' && ends "2 1 0" --tier long
}
it "a release fails if a test's files change meanwhile" edited

shards() {
    new_tree && add two check - true && add three check - true && ends "2 0 0" --shard 1/2 &&
        ends "1 0 0" --shard 2/2 && ran good 1 && ran two 1 && ran three 1
}
it "the shards together run each test once" shards

unprivileged() {
    local plain=("${RUN[@]}")
    local RUN=("${plain[@]}")
    [[ $(id -u) != 0 ]] ||
        RUN=(setpriv --inh-caps -all --bounding-set "-sys_admin,-net_admin" "${plain[@]}")
    new_tree && cp "$ROOT/tools/privileges.sh" "$TREE/tools" && add packets check root false &&
        ends "1 0 1" && tail -n 2 "$TMP/out" | grep -q things/packets &&
        refuses 1 "need namespaces and BPF" "${RUN[@]}" --tier long
}
it "without privileges, the last lines name what is left out, and a release is refused" unprivileged

# daemon_does STATEMENT: a script of the sanitized build ignores the end of such a daemon.
daemon_does() {
    cc -w -fsanitize=address,undefined -x c -o "$TMP/daemon" "$HERE/support/sanitizers.c" - \
        <<<"int main(int one, char **words) { char *p = __builtin_malloc(1); $1; }" || return 126
    DFW_BUILD=$TMP/sanitized bash -c '. "$0"; ulimit -c 0; "$1" 2>"$LOG" || :' \
        "$HERE/support/lib.sh" "$TMP/daemon" >"$TMP/out" 2>&1
}
findings() {
    daemon_does 'p[0] = 0' && not daemon_does 'p[one] = 0' && not daemon_does 'one <<= 40'
}
it "a sanitizer's report in a daemon's log fails its script" findings

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Tests contrib/qemu/dfw-migrate with two real QEMUs. A script stands in for dfwctl, and records
# each call with the state of the source's QEMU.
# shellcheck disable=SC2015,SC2317

# shellcheck source=selftests/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../support/lib.sh"

need_root
command -v qemu-system-x86_64 >/dev/null || skip_all "no qemu-system-x86"
MIGRATE=$ROOT/contrib/qemu/dfw-migrate
CALLS=$TMP/calls
space_add "$HOST"

# ---- dfwctl, as the scripts see it ---------------------------------------------------------------

# $TMP/refuse: the step it refuses.
cat >"$TMP/dfwctl" <<END
#!/bin/bash
shift 2
echo "\$* \$($TMP/state)" >>"$CALLS"
[[ \$2 != "\$(cat "$TMP/refuse" 2>/dev/null)" ]] || { echo "no space" >&2; exit 1; }
END

calls() {
    local said
    said=$(sed 's/ *$//' "$CALLS" 2>/dev/null | tr '\n' '|')
    [[ $said == "$1" ]] || because "called: $said"
}
fresh() { rm -f "$CALLS" "$TMP/refuse"; }
refusing() { echo "$1" >"$TMP/refuse"; }

# ---- QEMU ----------------------------------------------------------------------------------------

# qemu NAME [options]: a machine that runs its BIOS and nothing else
qemu() {
    local name=$1
    shift
    background "qemu-$name" exec ip netns exec "$HOST" qemu-system-x86_64 -M q35 -m 64 \
        -accel "$("$HERE/support/qemu/guest.sh" accel)" -nodefaults -display none \
        -qmp "unix:$TMP/$name.qmp,server,nowait" -qmp "unix:$TMP/$name.qmp2,server,nowait" "$@"
    QEMUS[$name]=$LAST
    until_true 20 test -S "$TMP/$name.qmp2" || because "no QEMU: $(cat "$TMP/qemu-$name")"
}
declare -A QEMUS
status_of() {
    printf '%s\n' '{"execute":"qmp_capabilities"}' '{"execute":"query-status"}' |
        timeout 20 nc -U -N -w 10 "$TMP/$1.qmp2" 2>/dev/null |
        jq -r 'select(.return.status?).return.status'
}
is() { [[ $(status_of "$1") == "$2" ]]; }
qemus() {
    local name
    for name in "${!QEMUS[@]}"; do
        is_child "${QEMUS[$name]}" && kill -9 "${QEMUS[$name]}" &&
            wait "${QEMUS[$name]}" 2>/dev/null
    done
    rm -f "$TMP"/*.qmp "$TMP"/*.qmp2
    qemu source && qemu destination -incoming defer -S && until_true 30 is source running
}
# Prints the source's state, for the list of calls.
cat >"$TMP/state" <<END
#!/bin/bash
printf '%s\n' '{"execute":"qmp_capabilities"}' '{"execute":"query-status"}' |
    timeout 20 nc -U -N -w 10 "$TMP/source.qmp2" 2>/dev/null |
    jq -r 'select(.return.status?).return.status'
END
chmod +x "$TMP/dfwctl" "$TMP/state"
migrate() {
    ip netns exec "$HOST" "$MIGRATE" --source "$TMP/source.qmp" \
        --destination "$TMP/destination.qmp" --uri tcp:127.0.0.1:4444 \
        --to h2 --source-dfwctl "$TMP/dfwctl -i a" --destination-dfwctl "$TMP/dfwctl -i b" "$@" \
        >"$TMP/out" 2>"$TMP/err"
}

moves() {
    fresh
    qemus || return 1
    migrate web-1 web-1b || because "fails: $(cat "$TMP/err")" || return 1
    calls "migrate prepare web-1 --to h2 running|migrate prepare web-1b --to h2 running|$(
    )migrate start web-1 finish-migrate|migrate start web-1b finish-migrate|$(
    )migrate activate web-1 postmigrate|migrate activate web-1b postmigrate|" || return 1
    is destination running && is source postmigrate ||
        because "source $(status_of source), destination $(status_of destination)"
}
it "QEMU: prepared while it runs, handed over while it stands, activated when it has gone" moves

keeps() {
    local step=$1 expected=$2
    fresh
    refusing "$step"
    qemus || return 1
    not migrate web-1 web-1b || because "goes on" || return 1
    grep -q "no space" "$TMP/err" || because "does not say why: $(cat "$TMP/err")" || return 1
    until_true 30 is source running || because "the source is $(status_of source)" || return 1
    calls "$expected"
}
it "QEMU: a guest that cannot be prepared does not migrate" keeps prepare \
    "migrate prepare web-1 --to h2 running|"
it "QEMU: a guest that cannot be handed over stays, and runs on" keeps start \
    "migrate prepare web-1 --to h2 running|$(
)migrate prepare web-1b --to h2 running|migrate start web-1 finish-migrate|$(
)migrate rollback web-1 running|migrate rollback web-1b running|"

no_way() {
    fresh
    qemus || return 1
    kill -9 "${QEMUS[destination]}" && wait "${QEMUS[destination]}" 2>/dev/null
    rm -f "$TMP/destination.qmp" "$TMP/destination.qmp2"
    qemu destination -S || return 1
    not migrate web-1 || because "goes on" || return 1
    until_true 30 is source running || because "the source is $(status_of source)" || return 1
    calls "migrate prepare web-1 --to h2 running|migrate rollback web-1 running|"
}
it "QEMU: a destination that does not wait for the guest changes nothing" no_way

not_activated() {
    fresh
    refusing activate
    qemus || return 1
    not migrate web-1 || because "says that all is well" || return 1
    grep -q "is at the destination" "$TMP/err" || because "says $(cat "$TMP/err")" || return 1
    is source postmigrate || because "the source is $(status_of source)" || return 1
    not is destination running || because "the guest runs"
}
it "QEMU: a guest that has gone is not taken back; the script warns that its vports deny" \
    not_activated

#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# in_guest.sh ADDRESS: runs demo.sh in a QEMU guest, with this machine's programs, and forwards
# ADDRESS to its console. The guest has no other network. This needs no privileges.
# shellcheck source=selftests/support/shop_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../shop_lib.sh"
CONSOLE=$1
GUEST=$HERE/support/qemu/guest.sh
export DFW_GUEST_KERNEL=6.1
export DFW_REPORT=$BUILD/report.html
RELAY_PORT=1
TERMINAL=
[[ -t 0 && -t 1 ]] && TERMINAL=1

MODULES=(bridge cls_bpf nft_meta_bridge nft_objref sch_ingress veth virtio_net virtio_pci)
PROGRAMS=(bash curl dnsmasq dropbear dropbearkey find grep install ip jq locale ls mountpoint nc
    nft nginx nsenter ping /usr/bin/python3 redis-check-rdb sed setpriv sort ss sysctl unshare)

# Prints the files of Python's standard library and of psycopg2.
python_files() {
    local folder
    for folder in $(/usr/bin/python3 -I -c \
        'import os, psycopg2; print(os.path.dirname(os.__file__), *psycopg2.__path__)'); do
        find "$folder" \( -name 'config-*' -o -name test \) -prune -o -type f -print
    done
}

make_image() {
    local postgres=${POSTGRES%/bin} name options=()
    declare -p CONSOLE DFW_REPORT RELAY_PORT TERMINAL >"$TMP/settings"
    for name in dfwd dfwctl dfwsyncd dfw-api; do options+=(-p "$BUILD/$name"); done
    for name in tools/privileges.sh selftests/support/peer.py \
        selftests/support/{demo,lib.sh,cluster_lib.sh,shop_lib.sh}; do
        options+=(-f "$ROOT/$name:/dfw/$name")
    done
    for name in $(python_files) /etc/{protocols,services} "/usr/share/postgresql/${postgres##*/}" \
        "$postgres"/{bin/{initdb,pg_isready,postgres},lib/{dict_snowball,libpqwal*,plpgsql}.so}; do
        options+=(-t "$name")
    done
    "$GUEST" image "$TMP/image" "$HERE/support/qemu/demo.guest" "${MODULES[@]/#/-m}" \
        "${PROGRAMS[@]/#/-p}" -f "$TMP/settings:/settings" -f "$BUILD/console:/bin/console" \
        "${options[@]}"
}

# Without KVM, the guest's clock counts its instructions, 2 ns each, and follows the real time only
# while the guest is idle. So all timeouts, also those within dfw, grow on a slow or busy machine.
PROCESSOR=(-icount shift=1)
[[ $("$GUEST" accel) != kvm ]] || PROCESSOR=(-smp 2)

echo "Starting a QEMU guest for the demo ..."
"$GUEST" need && make_image || exit 1
mkfifo "$TMP"/{keys,screen} && exec {keys}<>"$TMP/keys" || exit 1
"$GUEST" boot "$TMP/image" -m 1536 "${PROCESSOR[@]}" -device virtio-net-pci,netdev=net,romfile= \
    -netdev "user,id=net,restrict=on,hostfwd=tcp:$CONSOLE-:$RELAY_PORT" <&"$keys" >"$TMP/screen" &
PIDS+=($!)

: >"$DFW_REPORT"
# QEMU does not get the terminal, since it would leave it in raw mode if it were killed.
while IFS= read -r -u 3 line; do
    [[ $line != "guest: exit "* ]] || exit "${line##* }"
    if [[ $line == "guest: report "* ]]; then
        base64 -di <<<"${line##* }" >>"$DFW_REPORT"
        continue
    fi
    echo "$line"
    if [[ $line == *"Press Enter"* ]]; then
        read -r
        echo >&"$keys"
    fi
done 3<"$TMP/screen"
echo "The demo cannot go on: its guest has ended." >&2
exit 1

# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2119,SC2317
#
# Hosts of cluster_lib.sh with a real libvirtd each, and dfw's hook.

# shellcheck source=selftests/support/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"
command -v libvirtd virsh qemu-system-x86_64 >/dev/null ||
    skip_all "no libvirtd, virsh or qemu-system-x86"
[[ -c /dev/net/tun ]] || skip_all "no /dev/net/tun"

# ---- libvirtd ------------------------------------------------------------------------------------

declare -A LIBVIRTD=()
# libvirtd needs these system folders. Mode 1711 marks those that a test has made. Only the last
# test removes them, because removing a mount point unmounts it for the other tests, too.
FOLDERS=(/run/libvirt /var/{lib,log,cache}/libvirt /etc/libvirt)
exec {LIBVIRT_TESTS}<"${BASH_SOURCE[0]}"
flock -s "$LIBVIRT_TESTS"
for folder in "${FOLDERS[@]}"; do
    [[ -d $folder ]] || mkdir -m 1711 "$folder"
done
settings_on() {
    local host=$1
    shift
    printf '%s\n' "INSTANCE=${HOST_INSTANCE[$host]}" "DFWCTL=$DFWCTL" "LOG=$TMP/log" "$@" \
        >"$TMP/libvirt-$host/settings"
}
# Each libvirtd gets private folders in its own mount namespace. It also gets the user that Debian's
# service package would create.
libvirtd_on() {
    local host=$1 dir=$TMP/libvirt-$1
    mkdir -p "$dir"/{run,lib,etc/hooks,log,cache}
    cat >"$dir/etc/qemu.conf" <<END
user = "root"
group = "root"
security_driver = "none"
cgroup_controllers = [ ]
namespaces = [ ]
stdio_handler = "file"
remember_owner = 0
END
    cat >"$dir/etc/libvirtd.conf" <<END
auth_unix_rw = "none"
unix_sock_group = "root"
host_uuid = "4dea22b3-1d52-d8f3-2516-782e98ab3fa${HOST_NUMBER[$host]}"
END
    { cat /etc/passwd &&
        echo "libvirt-qemu:x:64055:64055::/nonexistent:/usr/sbin/nologin"; } >"$dir/passwd"
    { cat /etc/group && echo "libvirt-qemu:x:64055:"; } >"$dir/group"
    printf '#!/bin/sh\nDFW_HOOK_SETTINGS=%q exec %q "$@"\n' "$dir/settings" \
        "$ROOT/contrib/hooks/libvirt" >"$dir/etc/hooks/qemu"
    chmod +x "$dir/etc/hooks/qemu"
    settings_on "$host"
    libvirtd_starts "$host"
}
libvirtd_starts() {
    local host=$1 dir=$TMP/libvirt-$1
    # shellcheck disable=SC2016
    background "libvirtd-$host" on "$host" unshare --mount --uts --propagation private bash -c '
        hostname "$2" && mount --bind "$1/run" /run/libvirt &&
            mount --bind "$1/lib" /var/lib/libvirt &&
            mount --bind "$1/log" /var/log/libvirt && mount --bind "$1/cache" /var/cache/libvirt &&
            mount --bind "$1/etc" /etc/libvirt && mount --bind "$1/passwd" /etc/passwd &&
            mount --bind "$1/group" /etc/group &&
            exec libvirtd -p "$1/pid"' - "$dir" "$host"
    LIBVIRTD[$host]=$LAST
    up_or_dead() { virsh_on "$host" list || ! is_child "${LIBVIRTD[$host]}"; }
    until_true 60 up_or_dead && virsh_on "$host" list >/dev/null ||
        because "no libvirtd on $host: $(tail -n 3 "$TMP/libvirtd-$host" | tr '\n' ' ')"
}
virsh_on() {
    local host=$1
    shift
    on "$host" virsh -q -c "qemu+unix:///system?socket=$TMP/libvirt-$host/run/libvirt-sock" "$@"
}
# QEMU outlives libvirtd.
leave() {
    local status=$? file
    trap - EXIT
    for file in "$TMP"/libvirt-*/run/qemu/*.pid; do
        [[ $file != */driver.pid && -s $file ]] && kill -9 "$(cat "$file")" 2>/dev/null
    done
    flock -n "$LIBVIRT_TESTS" &&
        find "${FOLDERS[@]}" -maxdepth 0 -perm 1711 -empty -delete
    (exit "$status")
    cleanup
}
trap leave EXIT

# guest HOST NAME LAST [XML]: defined; its MAC ends in LAST. GUEST_BOOT: the XML to boot from,
# instead of its BIOS
guest() {
    cat >"$TMP/$2.xml" <<END
<domain type='qemu'>
  <name>$2</name><memory unit='MiB'>${GUEST_MEMORY:-32}</memory>
  <metadata>${4:-}</metadata>
  <os><type arch='x86_64' machine='q35'>hvm</type>${GUEST_BOOT:-}</os>
  <devices>
    <emulator>$(command -v qemu-system-x86_64)</emulator>
    <interface type='bridge'>
      <mac address='52:54:00:00:77:$3'/><source bridge='br0'/><model type='virtio'/>
    </interface>
    <memballoon model='none'/>
  </devices>
</domain>
END
    virsh_on "$1" define "$TMP/$2.xml" >/dev/null
}
starts() {
    virsh_on "$1" start "$2" >"$TMP/out" 2>&1 ||
        because "$2 does not start: $(tail -n 3 "$TMP/out")"
}
stops() {
    virsh_on "$1" destroy "$2" >"$TMP/out" 2>&1 ||
        because "$2 does not stop: $(tail -n 3 "$TMP/out")"
}
runs() { [[ $(virsh_on "$1" domstate "$2" 2>&1) == running ]]; }
tap_of() { virsh_on "$1" domiflist "$2" | awk '{ print $1 }'; }
vport_of() { ctl_on "$1" -j vport on "$(tap_of "$1" "$2")" | jq -r '.[0].vport'; }
# guarded HOST NAME: the vport of that name is enforced on the guest's tap
guarded() {
    [[ $(vport_of "$1" "$2") == "$2" ]] ||
        because "$(tap_of "$1" "$2") of $2 on $1: $(vport_of "$1" "$2"); $(ctl_on "$1" vport list \
            --local)"
}
state() {
    ctl_on "$1" vport list --local |
        awk -v name="$2" '$1 == name { sub(/ +[0-9a-f:]{17}.*/, ""); print $3, $4 }'
}

# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2119,SC2317
#
# Runs Debian 13's Incus, Docker and Podman in the host's network namespace of lib.sh, which must be
# sourced first. They get a root file system, a mount namespace and a cgroup of their own. The
# machine's global sysctls are read-only there. The only image is made from busybox.

need_root
ENGINE_TREE=$("$HERE/support/qemu/debian.sh" root trixie incus-base docker.io docker-cli podman \
    crun netavark aardvark-dns nftables iptables iproute2 dnsmasq-base busybox-static bash dash \
    coreutils util-linux mount tar gzip sed grep catatonit) || skip_all "$ENGINE_TREE"
CGROUPS=$(findmnt -fno TARGET -t cgroup2) || skip_all "needs cgroup2"
CGROUP=$CGROUPS/dfw-$ID
unset {http,https,all,no}_proxy {HTTP,HTTPS,ALL,NO}_PROXY

remove_engines() {
    local status=$?
    if [[ -d $CGROUP ]]; then
        echo 1 >"$CGROUP/cgroup.kill"
        until_true 30 find "$CGROUP" -depth -type d -exec rmdir {} +
    fi
    (exit "$status")
    cleanup
} 2>/dev/null
trap remove_engines EXIT

# enter_root TREE FOLDER: runs in the new namespaces, and keeps them alive.
enter_root() {
    set -e
    mount -t tmpfs none "$2"
    cd "$2" || exit 1
    mkdir changes work root
    ln -s "$1" tree # its path has commas
    mount -t overlay -o lowerdir=tree,upperdir=changes,workdir=work overlay root
    cd root || exit 1
    mkdir -p proc sys dev run tmp root old var/{lib,log,tmp,cache} whole/{proc,sys}
    for path in dev run tmp var/lib; do mount -t tmpfs -o mode=755 none "$path"; done
    cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev/
    mkdir dev/{pts,shm} && mount -t devpts -o ptmxmode=666 none dev/pts && ln -s pts/ptmx dev/ptmx
    # A user namespace may mount these two only if they are fully visible somewhere.
    for path in . whole; do mount -t proc none $path/proc && mount -t sysfs none $path/sys; done
    for path in proc/sys/{vm,kernel,fs} sys/{module,kernel}; do
        mount --bind -o ro "$path" "$path"
    done
    mount -t cgroup2 none sys/fs/cgroup
    # LXC puts its containers below the cgroup of process 1, which lies outside this namespace.
    echo 0::/ >root/cgroup && mount --bind root/cgroup proc/1/cgroup
    rm -rf var/run && ln -s ../run var/run
    for path in ip{,6}tables{,-save,-restore}; do ln -sf xtables-nft-multi "usr/sbin/$path"; done
    printf '%s\n' root:x:0:0::/root:/bin/sh {nobody,incus}:x:65534:65534::/: >etc/passwd
    printf '%s\n' root:x:0: {nogroup,incus}:x:65534: >etc/group
    echo root:1000000:1000000 | tee etc/subuid >etc/subgid
    touch etc/{hosts,resolv.conf}
    pivot_root . old
    hash -r
    umount -l /old
    mount --make-rshared /
    echo ready
    exec sleep infinity
}

in_cgroup() { echo "$BASHPID" >"$CGROUP/cgroup.procs" && exec "$@"; }
# exec_inside command...: replaces this shell by a command in the engines' namespaces
exec_inside() {
    in_cgroup nsenter --target "$HOLDER" --mount --net --uts --ipc --cgroup \
        env -i PATH=/usr/sbin:/usr/bin:/usr/libexec/incus HOME=/root "$@"
}
inside() { (exec_inside timeout 120 "$@"); }
# does command...: runs it inside, and reports its output if it fails
does() { inside "$@" >"$TMP/out" 2>&1 </dev/null || because "$*: $(tail -n 4 "$TMP/out")"; }

# The image echoes on the TCP ports 7000 and 7001. With Incus, it asks for addresses by DHCP.
make_image() {
    local image=$INSIDE/root/rootfs
    mkdir -p "$image"/{bin,sbin,dev,proc,sys,etc,tmp,root,run} &&
        cp "$ENGINE_TREE/usr/bin/busybox" "$image/bin/" && ln -s busybox "$image/bin/sh" || return 1
    cat >"$image/sbin/init" <<'END'
#!/bin/sh
[ "$container" != lxc ] || udhcpc -f -T 1 -A 1 -s /sbin/lease &
nc -ll -p 7001 -e /bin/busybox cat &
exec nc -ll -p 7000 -e /bin/busybox cat
END
    cat >"$image/sbin/lease" <<'END'
#!/bin/sh
ip link set "$interface" up
[ "$1" != bound ] || ip addr add "$ip/$mask" dev "$interface"
[ "$1" != bound ] || ip route add default via "$router"
END
    echo 'echo yes | nc -w 2 "$@" | grep -q yes' >"$image/sbin/calls"
    chmod +x "$image"/sbin/*
    printf 'architecture: x86_64\ncreation_date: 1700000000\n' >"$INSIDE/root/metadata.yaml"
    does tar -C /root -cf /root/incus.tar metadata.yaml rootfs &&
        does tar -C /root/rootfs -cf /root/rootfs.tar .
}

# Makes the host, with the address HOST_IP on the wire. INSIDE leads to the engines' files.
HOST_IP=10.77.0.1
engines_up() {
    host_up && ip -n "$HOST" addr add "$HOST_IP/24" dev br0 && mkdir "$CGROUP" "$TMP/engines" &&
        ip -n "$HOST" route add default via "$WIRE_IP" || return 1
    background holder in_cgroup nsenter --net="/run/netns/$HOST" \
        unshare --mount --uts --ipc --cgroup \
        bash -c "$(declare -f enter_root); enter_root \"\$@\"" - "$ENGINE_TREE" "$TMP/engines"
    HOLDER=$LAST
    INSIDE=/proc/$HOLDER/root
    until_true 30 grep -q ready "$TMP/holder" || because "$(cat "$TMP/holder")" || return 1
    make_image
}

# Starts the daemon of ENGINE, and sets SOCKET.
engine_start() {
    case $ENGINE in
    docker)
        SOCKET=$INSIDE/run/docker.sock
        background engine exec_inside dockerd --storage-driver vfs \
            --live-restore="${DOCKER_LIVE_RESTORE:-true}"
        ;;
    podman)
        SOCKET=$INSIDE/run/podman.sock
        printf '%s\n' '[containers]' 'cgroups = "disabled"' 'default_ulimits = []' '[engine]' \
            'cgroup_manager = "cgroupfs"' 'events_logger = "file"' \
            >"$INSIDE/etc/containers/containers.conf"
        background engine exec_inside podman system service --time 0 unix:///run/podman.sock
        ;;
    incus)
        SOCKET=$INSIDE/var/lib/incus/unix.socket
        background engine exec_inside incusd
        ;;
    esac
    ENGINE_PID=$LAST
    until_true 60 curl -s -m 5 --unix-socket "$SOCKET" http://localhost/version ||
        because "$(tail -n 5 "$TMP/engine")"
}
# The containers keep running.
engine_stop() { kill "$ENGINE_PID" && until_true 60 not is_child "$ENGINE_PID"; }

# ---- the follower --------------------------------------------------------------------------------

follow() {
    $EXEC nsenter --net="/run/netns/$HOST" "$BUILD/dfw-follow" -i "$ID" "$@" "$ENGINE" \
        "socket=$SOCKET" labels=site,plan
}
# The daemon has the capability of its service, and one more to reach INSIDE.
follower_start() {
    background follower nsenter --net="/run/netns/$HOST" \
        setpriv --bounding-set=-all,+dac_override,+sys_ptrace \
        "$BUILD/dfw-follow" -i "$ID" -v "$ENGINE" "socket=$SOCKET" labels=site,plan
    FOLLOWER=$LAST
}
follower_stop() { kill "$FOLLOWER" && wait "$FOLLOWER"; }

soon() {
    until_true 20 "$@" || because "not $*: $(ctl vport list; tail -n 4 "$TMP/follower")"
}
# vport_is NAME FILTER
vport_is() { [[ $(ctl -j vport show "$1" | jq "$2") == true ]]; }
status_says() { [[ $(ctl status 2>&1) == *"$1"* ]]; }
answers() { in_host nc -z -w 1 "$1" "$2"; }
# allows_only ADDRESS PORT: the host reaches this one of the image's two ports
allows_only() {
    soon answers "$1" "$2" && has_answered "$1" && closed "$HOST" "$1" $((7000 + 7001 - $2))
}
# is_blocked CONTAINER ADDRESS: the container reaches its own ports there, and the host does not
is_blocked() {
    soon inside "$ENGINE" exec "$1" /bin/sh /sbin/calls "$2" 7000 || return 1
    not answers "$2" 7000 && not answers "$2" 7001 || because "$1 is open"
}
# shellcheck disable=SC2034
ROLES='default in drop
default out allow
web: allow in to tag "label:role"=web service tcp 7000
db: allow in to tag "label:role"=db service tcp 7001'

# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015,SC2317
#
# Starts the optional programs on a host of the test bed as the manual says, and sees each do its
# job. Source bed.sh first. Each function takes the host.

fetch() { beside "$1" curl -sSf --noproxy '*' --max-time 60 "${@:2}"; }

api_starts() {
    runs "$1" api start && on "$1" install -m 644 /var/lib/dfw/default/api/ca.pem . &&
        TOKEN=$(ctl_on "$1" token add ann --role operator) && api_answers "$1"
}
# The requests come from host b, and the list has the vports of other hosts, too.
api_answers() {
    local url=https://$1:9443
    local client=(fetch b --cacert "$SHARED/ca.pem" --resolve "$1:9443:${HOST_IP[$1]}")
    says login.js "${client[@]}" "$url/" || return 1
    client+=(--oauth2-bearer "$TOKEN")
    says main.js "${client[@]}" "$url/" && says operations "${client[@]}" "$url/main.js" &&
        says '"db1"' "${client[@]}" "$url/api/v1/vports"
}

exporter_starts() {
    saying on "$1" systemctl enable --now dfw-export@metrics && exporter_reports "$1"
}
# The monitor's probes are the drops.
exporter_reports() {
    until_true 60 says '^dfw_.*drop.*vport=.* [1-9][0-9]*$' fetch "$1" http://127.0.0.1:9479/metrics
}

# app1_conf HOST TAG: the guest app1, as Proxmox VE describes it. APP1_NIC has further options.
app1_conf() {
    write_on "$1" "/etc/pve/nodes/$1/qemu-server/103.conf" <<END
name: app1
tags: $2
net0: virtio=${VM_MAC[3]},bridge=br0${APP1_NIC-}
ipconfig0: ip=${VM_IP[3]}/24,ip6=${VM_IP6[3]}/64
END
}
# follower_starts HOST [RULES]
follower_starts() {
    app1_conf "$1" first &&
        write_on "$1" /etc/default/dfw-follow-proxmox <<<"SETTINGS=rules=${2:-none}" &&
        saying on "$1" dfw-follow proxmox --setup --confirm 0 &&
        saying on "$1" pgrep -xu dfwfollow dfw-follow &&
        guest_new app1 3 tap103i0 && guest_start app1 "$1" &&
        each_host holds 'any(.name == "app1")' vport list
}
TAG_EDITS=0
follower_edits_tag() {
    local tag=edit$((++TAG_EDITS))
    app1_conf "$1" "$tag" && each_host holds "any(.tags | has(\"$tag\"))" vport list
}

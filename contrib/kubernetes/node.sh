#!/bin/ash
# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=dash
#
# The chart's steps on a node. They run in the image, with the node's folders mounted.
#
# node.sh install DIR NETWORKS  places the CNI plugin; DIR is the node's name for /opt/cni/bin
# node.sh filters               succeeds once the policies are applied and the plugin is chained
# node.sh serve PORT COMMAND..  runs a server at all addresses, also on a node without IPv6
# node.sh uninstall             ends the filtering and deletes the state, once no daemon runs
set -eu
PLUGIN=/opt/cni/bin/dfw-cni
RUN=/run/dfw/default
STATE=/var/lib/dfw/default

# In another folder the runtime would not find dfw-cni, and could neither start nor end a pod. A new
# node has no configuration yet. On k3s the plugins are links that lead out of the folder.
check_folder() {
    local file type
    for file in /etc/cni/net.d/*; do
        case $file in *.conf | *.conflist | *.json) ;; *) continue ;; esac
        type=$(jq -er '.type // .plugins[0].type' "$file") || continue
        if [ -e "/opt/cni/bin/$type" ] || [ -L "/opt/cni/bin/$type" ]; then return; fi
        echo "cni.binDir: $1 lacks the plugin $type, which ${file##*/} names. Give the folder" \
            "of the container runtime, such as /usr/lib/cni for Debian's containerd." >&2
        exit 1
    done
}

# Another program's damaged file is no reason to stop. An entry that stays lets pods pass.
unchain() { dfw-follow --unchain kubernetes || :; }

follower_runs() {
    echo '{"cniVersion": "1.1.0", "probe": true}' | CNI_COMMAND=STATUS /usr/lib/dfw/cni/dfw-cni
}

# The node may have neither the plugin's libraries nor a shell. So the plugin gets a folder with its
# libraries, and the runtime starts a "#!" line that names their loader.
install() {
    local folder old on_node
    check_folder "$1"
    [ "$2" = all ] || unchain
    folder=$(mktemp -d $PLUGIN.d.XXXXXX)
    on_node=$1/${folder##*/}
    cp -L /usr/lib/dfw/cni/* "$folder"
    echo "#!$on_node/ld.so $on_node/dfw-cni" >$PLUGIN.new
    chmod 755 $PLUGIN.new
    sync -f $PLUGIN.new
    mv -f $PLUGIN.new $PLUGIN
    for old in "$PLUGIN".d.*; do
        [ "$old" = "$folder" ] || rm -r "$old"
    done
    # kubelet has made these folders, readable by all.
    chmod 711 $STATE
    chmod 700 $RUN $STATE/follow
}

filters() {
    local why
    follower_runs
    why=$(jq -r '.why // (.warnings[] | select(.object == "CNI configuration").text)' \
        $STATE/follow/kubernetes.json)
    echo "$why"
    [ -z "$why" ]
}

serve() {
    local address=":$1"
    shift
    [ ! -e /proc/net/if_inet6 ] || address="[::]$address"
    exec "$@" "$address"
}

# The plugin stays, switched off: NetworkAttachmentDefinitions may name it, and CRI-O and Multus
# delete a pod with the configuration that it has started with.
uninstall() {
    local folder
    while follower_runs >/dev/null || ! dfwd --detach; do sleep 2; done
    for folder in "$PLUGIN".d.*; do
        [ ! -d "$folder" ] || touch "$folder/dfw-cni.off"
    done
    unchain
    rm -rf $RUN $STATE
}

case ${1-} in
install | filters | serve | uninstall) "$@" ;;
*) echo "node.sh: give install, filters, serve or uninstall" >&2 && exit 2 ;;
esac

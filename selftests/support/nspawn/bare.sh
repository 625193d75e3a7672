# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2317
#
# A bare machine of $SUITE that has only a copy of this tree and `make`. Source tests.sh first.

# types COMMAND: runs it in the tree. A machine that is switched off uses this one's network.
types() {
    saying "$MACHINE" run "$M" sh -c "export DEBIAN_FRONTEND=noninteractive; cd /root/dfw && $1" &&
        return
    # The last lines of a failed make do not name the cause.
    tail -n 60 "$TMP/out" | sed 's/^/# /'
    return 1
}
apt() { types "apt-get update -qq && apt-get install -y -qq --no-install-recommends $1"; }
# On this machine's network, npm needs this machine's registry and local CAs, as behind a proxy.
share_registry() {
    local cas=/usr/local/share/ca-certificates registry
    registry=$(npm config get registry) || because "npm does not name its registry" || return 1
    [[ ! -d $cas ]] || cp -rLT "$cas" "$M/root$cas" || return 1
    printf 'registry=%s\ncafile=/etc/ssl/certs/ca-certificates.crt\n' \
        "$registry" >"$M/root/root/.npmrc"
}
# bare COMMAND...: makes a bare machine with the tree that the command writes as a tar archive
bare() {
    saying "$MACHINE" new "$M" "$SUITE" && mkdir "$M/root/root/dfw" &&
        "$@" | tar x -C "$M/root/root/dfw" && sudo_on "$M/root" && share_registry && apt make
}
fresh_clone() { tar c -C "$ROOT" --exclude=./build --exclude=./.git .; }

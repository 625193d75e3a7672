#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Flows under a rule with `server-name` move with their VM: a decided one, one that has sent
# nothing, and two whose hellos are cut in the middle of the name.
# shellcheck source=selftests/support/cluster_lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/cluster_lib.sh"
need_root
[[ -x $DFWSYNCD ]] || skip_all "dfwsyncd is not built in $BUILD"
# shellcheck source=selftests/support/server_name_lib.sh
. "$HERE/support/server_name_lib.sh"

# The client goes on when the file `go` exists, and with its last connection at `go2`.
client() {
    exec ip netns exec "${VM[1]}" /usr/bin/python3 -u - "$TMP/go" <<'EOS'
import os, socket, ssl, sys, time
context = ssl._create_unverified_context()
class Client:
    def __init__(self, name):
        self.socket = socket.create_connection((name, 443), 60)
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname=name)
        try:
            self.tls.do_handshake()
        except ssl.SSLWantReadError:
            self.rest = self.outgoing.read()
        self.cut = self.rest.index(name.encode()) + 3
    def begin(self):
        self.socket.sendall(self.rest[:self.cut])
        self.rest = self.rest[self.cut:]
    def run(self, step):
        while True:
            try:
                return step()
            except ssl.SSLWantReadError:
                self.socket.sendall(self.rest + self.outgoing.read())
                self.rest = b""
                self.incoming.write(self.socket.recv(65536) or self.incoming.write_eof() or b"")
    def get(self):
        try:
            self.run(lambda: self.tls.write(b"GET / HTTP/1.0\r\n\r\n"))
            return self.run(self.tls.read).split()[1].decode()
        except ConnectionResetError:
            return "reset"
clients = {name: Client(name) for name in
           ("decided.pay.test", "silent.pay.test", "cut.pay.test", "evil.test", "later.pay.test")}
for name in "decided.pay.test", "later.pay.test":
    clients[name].run(clients[name].tls.do_handshake)
for name in "cut.pay.test", "evil.test":
    clients[name].begin()
print("ready")
for name, client in clients.items():
    while not os.path.exists(sys.argv[1] + ("2" if name == "later.pay.test" else "")):
        time.sleep(0.1)
    print(name, client.get())
EOS
}

begin() { vm_on a 1 && apply_on a --wait 60 <<<"$CDN_POLICY" && cdn_up; }
must "two hosts" cluster_up a b
must "a VM on one of them, whose rule has server-name" begin

said() {
    until_true 60 grep -q "$1" "$TMP/client" || because "$(cat "$TMP/client") $(ctl_on b drops)"
}
active_on_b() { [[ $(ctl_on b -j vport list | jq -r '.[] | "\(.host) \(.held)"') == "b false" ]]; }
moves() {
    ctl_on a migrate prepare vm1 --to b >"$TMP/out" 2>&1 && background client client &&
        said ready &&
        ip -n "${VM[1]}" link del eth0 && ctl_on a migrate start vm1 >"$TMP/out" 2>&1 &&
        vm_cable b 1 && in_vm 1 /usr/bin/python3 "$HERE/support/peer.py" announce eth0 &&
        until_true 60 active_on_b && touch "$TMP/go" || because "$(cat "$TMP/out")"
}
must "the VM opens connections, and moves to the other host" moves
it "a decided flow goes on" said "decided.pay.test 200"
it "a flow that had sent nothing is decided there" said "silent.pay.test 200"
it "so is one that had sent half of its name" said "cut.pay.test 200"

refused() {
    said "evil.test reset" && ! grep evil "$TMP/cdn" &&
        until_true 30 eval 'ctl_on b drops | grep -q "(evil.test) *other-server-name"'
}
it "...and ends if that is another name" refused

narrowed() {
    apply_on a --wait 60 <<<"${CDN_POLICY/\*/cut}" && touch "$TMP/go2" &&
        said "later.pay.test reset"
}
it "a narrower policy ends a flow by the name that it showed to the old host" narrowed

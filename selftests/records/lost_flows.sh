#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# A client sends its request, half-closes, and waits. The response comes after the flow has timed
# out. Both ends are Linux sockets, and must learn that their connection is lost.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
begin() { host_up && vm_up 1 && dfwd_start && vport_add 1 --adopt 0; }
must "a VM with a vport" begin

# respond_late CLIENT_SPACE SERVER_SPACE ADDRESS BYTES: prints what the client and the server see
respond_late() {
    /usr/bin/python3 - "$@" <<'END'
import ctypes, select, socket, sys, time
client_space, server_space, address, size = sys.argv[1:]

def socket_in(space):
    with open("/run/netns/" + space) as namespace:
        assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
    return socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)

def outcome(end, events):
    poll = select.poll()
    poll.register(end, events)
    if not poll.poll(20000):
        return "hangs"
    return "reset" if end.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) else "completes"

listener, client = socket_in(server_space), socket_in(client_space)
listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
listener.bind((address, 7000))
listener.listen()
client.connect((address, 7000))
server = listener.accept()[0]
client.shutdown(socket.SHUT_WR)
time.sleep(3)
server.sendall(bytes(int(size)))
at_client = outcome(client, select.POLLIN)
print(at_client if at_client == "completes" else f"{at_client} {outcome(server, select.POLLERR)}")
END
}
ends_as() {
    local seen
    seen=$(respond_late "${@:2}")
    [[ $seen == "$1" ]] || because "$seen; $(ctl stats vm1)"
}
# policy DEFAULT TIMEOUT
policy() {
    apply <<END
default in $1
default out $1
profile default { timeout tcp-fin-wait $2 }
slow: allow service tcp 7000
END
}

must "a long timeout" policy drop 15m
it "...lets the response through" ends_as completes "$WIRE" "${VM[1]}" "${VM_IP[1]}" 10
must "a short timeout, and a server that may connect to its client" policy allow 1s
for bytes in 10 10000; do
    for address in "${VM_IP[1]}" "${VM_IP6[1]}"; do
        it "...$bytes bytes from the VM at $address reset both ends" \
            ends_as "reset reset" "$WIRE" "${VM[1]}" "$address" $bytes
    done
    it "...and so do $bytes bytes to the VM" \
        ends_as "reset reset" "${VM[1]}" "$WIRE" "$WIRE_IP" $bytes
done
must "a server that may not connect to its client" policy drop 1s
it "...is reset alone" ends_as "hangs reset" "$WIRE" "${VM[1]}" "${VM_IP[1]}" 10

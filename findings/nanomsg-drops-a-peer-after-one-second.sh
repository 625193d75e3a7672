#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nanomsg 1.1.5 (Debian 12): a peer has one second to send the protocol's header, whatever the
# socket's timeouts are.
#
# Each end of a stream begins with a header of eight bytes. One expects a socket to wait for it as
# long as NN_RCVTIMEO allows. But it closes the connection after a second, and no option changes
# that. A client that a busy machine delays between connect() and its first write loses its request,
# and the server's nn_recv() reports only its own timeout.
#
# Output seen, with NN_RCVTIMEO 3000:
#   header after 0.2 s: received
#   header after 2.0 s: connection closed
#
# Needs Debian with python3, apt-get and dpkg-deb. Exit status 1: nanomsg behaves differently now.
set -euo pipefail
VERSION=1.1.5+dfsg-1.1+b1
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "libnanomsg5=$VERSION" >/dev/null
dpkg-deb -x ./*.deb .

python3 - "$(find . -name 'libnanomsg.so.5')" >out <<'EOP'
import ctypes, errno, socket, struct, sys, time

AF_SP, NN_PAIR, NN_SOL_SOCKET, NN_RCVTIMEO = 1, 16, 0, 5
nn = ctypes.CDLL(sys.argv[1])
for delay in 0.2, 2.0:
    server = nn.nn_socket(AF_SP, NN_PAIR)
    timeout, buffer = ctypes.c_int(3000), ctypes.create_string_buffer(8)
    assert nn.nn_setsockopt(server, NN_SOL_SOCKET, NN_RCVTIMEO, ctypes.byref(timeout), 4) == 0
    assert nn.nn_bind(server, b"ipc://socket") >= 0
    with socket.socket(socket.AF_UNIX) as client:
        client.connect("socket")
        header = client.recv(8)
        time.sleep(delay)
        try:
            client.sendall(header + struct.pack("!BQ", 1, 5) + b"hello")
            assert nn.nn_recv(server, buffer, 8, 0) == 5
            print(f"header after {delay} s: received")
        except BrokenPipeError:
            assert nn.nn_recv(server, buffer, 8, 0) < 0 and nn.nn_errno() == errno.ETIMEDOUT
            print(f"header after {delay} s: connection closed")
    nn.nn_close(server)
EOP
cat out
diff out - <<'EOO'
header after 0.2 s: received
header after 2.0 s: connection closed
EOO

# SPDX-License-Identifier: GPL-2.0
"""Serves a page, a git repository, an npm registry and an apt repository, all of them empty.

Usage: server.py KEY_AND_CERTIFICATE. Prints the Host and the local address of each request.
"""
import http.server
import socket
import ssl
import sys
import threading

FILES = {"/": b"welcome", "/-/ping": b"{}", "/info/refs": b"", "/./Packages": b""}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        address = self.connection.getsockname()[0].removeprefix("::ffff:")
        sys.stdout.write(f"{self.headers['Host']} {address}\n")
        body = FILES.get(self.path.partition("?")[0])
        self.send_response(404 if body is None else 200)
        self.send_header("Content-Length", len(body or b""))
        self.end_headers()
        self.wfile.write(body or b"")

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
    request_queue_size = 512

    def server_bind(self):
        self.socket.bind(self.server_address)

    def handle_error(self, *_):
        pass


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1])
plain, secure = Server(("::", 80), Handler), Server(("::", 443), Handler)
secure.socket = context.wrap_socket(secure.socket, server_side=True, do_handshake_on_connect=False)
threading.Thread(target=plain.serve_forever).start()
print("started")
secure.serve_forever()

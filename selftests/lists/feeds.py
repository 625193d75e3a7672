# SPDX-License-Identifier: GPL-2.0
"""Serves a folder on port 8000, or with a certificate on port 8443.

A file that holds only a keyword makes the server misbehave.
"""
import http.server
import os
import pathlib
import ssl
import sys


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        file = pathlib.Path(self.translate_path(self.path))
        text = file.read_text().strip() if file.exists() else ""
        for row in map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines()):
            if row[1].endswith(f":{self.client_address[1]:04X}") and row[3] == "01":
                pathlib.Path("uid").write_text(row[7])
        if text.startswith("redirect "):
            self.wfile.write(f"HTTP/1.0 302 Found\r\nLocation: {text[9:]}\r\n\r\n".encode())
        elif text == "cut":
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 99\r\n\r\n192.0.2.1\n")
        elif text.startswith(("# dies", "# closes")):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + file.read_bytes())
            if text.startswith("# closes"):
                self.connection.unwrap()
        elif text == "endless":
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
            while True:
                self.wfile.write(b"192.0.2.1\n" * 100000)
        else:
            super().do_GET()


os.chdir(sys.argv[1])
server = http.server.HTTPServer(("127.0.0.1", 8443 if sys.argv[2:] else 8000), Handler)
if sys.argv[2:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*sys.argv[2:])
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()

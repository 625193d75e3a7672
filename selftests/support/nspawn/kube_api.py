#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""
kube_api.py PEM OBJECTS: lists fixed objects on 127.0.0.1:6443, as Kubernetes's API server does.

PEM has the certificate and its key. OBJECTS is a JSON file with a list for each resource, such as
"pods". Debian does not package the real server; kubernetes/kubernetes_pods.sh fetches it.
"""

import http.server
import json
import ssl
import sys
from pathlib import Path

OBJECTS = json.loads(Path(sys.argv[2]).read_text(encoding="utf-8"))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        if "/v1/" not in path:
            self.send_error(404)
            return
        self.send_response(200)
        if "watch=" in query:
            self.end_headers()
            self.rfile.read()  # until the client leaves
            return
        items = OBJECTS.get(path.rpartition("/")[2], [])
        body = json.dumps({"metadata": {"resourceVersion": "1"}, "items": items}).encode()
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1])
server = Server(("127.0.0.1", 6443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()

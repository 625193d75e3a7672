# SPDX-License-Identifier: GPL-2.0
"""shop.py ID FOLDER: the application servers and all clients of the shop, see shop_lib.sh.

Each is a thread in the network namespace of its VM. A line for each request goes to
FOLDER/requests: "done KIND", or "failed KIND: REASON". No request is tried twice. FOLDER/busy
appears when every path has been used."""
import ctypes
import http.client
import http.server
import itertools
import os
import socket
import socketserver
import sys
import threading
import time

import psycopg2

ID, FOLDER = sys.argv[1:]
LB, DB, CACHE, DNS, BASTION, MON = 11, 41, 45, 53, 60, 70
APPS = (31, 32, 33)
ALL = (LB, 21, 22, *APPS, DB, 42, CACHE, DNS, BASTION)
WIRE = None
TIMEOUT = 20  # a busy machine is slow, and that is no failure
# The usual traffic would take all the processor time of an emulated guest.
SLOWDOWN = 10 if "DFW_IN_GUEST" in os.environ else 1
CLONE_NEWNET = 0x40000000


def address(vm):
    return f"10.77.0.{vm}"


def start(vm, work, *arguments):
    """Runs the function in a thread within the VM. Its own threads stay there."""
    def run():
        with open(f"/run/netns/{ID}{'w' if vm is WIRE else f'v{vm}'}", "rb") as space:
            if ctypes.CDLL(None).setns(space.fileno(), CLONE_NEWNET):
                os._exit(1)
        work(*arguments)
    threading.Thread(target=run).start()


def get(host, port, source=""):
    connection = http.client.HTTPConnection(host, port, TIMEOUT, (source, 0))
    try:
        connection.request("GET", "/")
        reply = connection.getresponse()
        text = reply.read()
    finally:
        connection.close()
    if reply.status != 200:
        raise OSError(f"{host}:{port} answers {reply.status} {text[:60]!r}")


def exchange(host, port, data, source="", kind=socket.SOCK_STREAM):
    with socket.socket(socket.AF_INET, kind) as peer:
        peer.settimeout(TIMEOUT)
        peer.bind((source, 0))
        peer.connect((host, port))
        peer.sendall(data)
        answer = peer.recv(512)
    if not answer:
        raise OSError(f"{host}:{port} does not answer")
    return answer


def resolve(name):
    labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
    query = os.urandom(2) + b"\1\0\0\1\0\0\0\0\0\0" + labels + b"\0\0\1\0\1"
    return socket.inet_ntoa(exchange(address(DNS), 53, query, kind=socket.SOCK_DGRAM)[-4:])


def ask_database():
    database = psycopg2.connect(host=address(DB), user="postgres", sslmode="disable",
                                gssencmode="disable", connect_timeout=TIMEOUT)
    database.cursor().execute("select now()")
    database.close()


def sell():
    exchange(address(CACHE), 6379, b"INCR orders\r\n")
    ask_database()
    get(resolve("api.payments.example"), 443)


def serve(port, work=lambda: None):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            try:
                work()
                status, text = 200, b"ok\n"
            except (OSError, psycopg2.Error) as error:
                status, text = 500, str(error).encode()
            self.send_response(status)
            self.end_headers()
            self.wfile.write(text)

        def log_message(self, *_):
            pass

    with socketserver.ThreadingTCPServer(("", port), Handler) as server:
        server.serve_forever(None)


CLIENTS = itertools.cycle(range(1, 41))


def buy():
    get(address(LB), 80, f"198.51.100.{next(CLIENTS)}")


def scrape():
    for vm in ALL:
        get(address(vm), 9100)


def log_in():
    exchange(address(BASTION), 22, b"SSH-2.0-office\r\n", "192.0.2.5")


def scan():
    """Tries ports that nothing serves, so no policy makes it fail."""
    for port in (22, 23, 445, 3389):
        with socket.socket() as probe:
            probe.settimeout(0.2)
            probe.bind(("203.0.113.66", 0))
            probe.connect_ex((address(LB), port))


def repeat(work, seconds, first, begun):
    """Does the work `first` times, as soon as the servers are up, and then counts each outcome."""
    while first:
        try:
            work()
            first -= 1
        except (OSError, psycopg2.Error, http.client.HTTPException) as error:
            print(work.__name__, error, flush=True)
            time.sleep(0.2)
    begun.wait()
    while True:
        try:
            work()
            line = f"done {work.__name__}"
        except (OSError, psycopg2.Error, http.client.HTTPException) as error:
            line = f"failed {work.__name__}: {' '.join(str(error).split())}"
        with open(f"{FOLDER}/requests", "a", encoding="utf-8") as requests:
            print(line, file=requests)
        time.sleep(seconds * SLOWDOWN)


def main():
    # Six purchases take each way from lb1 to an application server.
    users = ((WIRE, buy, 0.5, 6), (MON, scrape, 5, 1), (WIRE, log_in, 5, 1),
             (BASTION, ask_database, 5, 1), (WIRE, scan, 15, 1))
    begun = threading.Barrier(len(users) + 1)
    open(f"{FOLDER}/requests", "wb").close()
    start(WIRE, serve, 443)
    for vm in APPS:
        start(vm, serve, 8080, sell)
    for vm in ALL:
        start(vm, serve, 9100)
    for vm, *user in users:
        start(vm, repeat, *user, begun)
    begun.wait()
    open(f"{FOLDER}/busy", "wb").close()


main()

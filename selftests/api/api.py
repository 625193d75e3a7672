# SPDX-License-Identifier: GPL-2.0
"""api.py DFWCTL INSTANCE PID: requests to the dfw-api of api.sh, in that test's folder.

Prints a line for each test. Each answer of a described path is validated against the description.
"""
import concurrent.futures
import hashlib
import http.client
import json
import os
import re
import signal
import socket
import sqlite3
import ssl
import subprocess
import sys
import time
import traceback

import jsonschema

DFWCTL, INSTANCE, PID = sys.argv[1:]
TOKEN = os.environ["DFW_TOKEN"]
CA = f"ca-{INSTANCE}.pem"
TLS = ssl.create_default_context(cafile=CA)
DESCRIPTION = {}
FAILED = False


def ctl(*words, text=None):
    return subprocess.run([DFWCTL, "-i", INSTANCE, *words], input=text, check=True, text=True,
                          capture_output=True).stdout


def connect(tls=TLS, source="127.0.0.1"):
    return http.client.HTTPSConnection("127.0.0.1", 9443, context=tls, timeout=120,
                                       source_address=(source, 0))


def validate(method, path, answer):
    path = path.split("?")[0].removeprefix("/api/v1")
    for pattern, methods in DESCRIPTION.get("paths", {}).items():
        if method.lower() in methods and re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", pattern), path):
            described = methods[method.lower()]["responses"].get(str(answer.status))
            if answer.status >= 400:
                described = DESCRIPTION["components"]["responses"]["Problem"]
            if answer.data:
                schema = described["content"][answer.headers["Content-Type"]]["schema"]
                jsonschema.Draft202012Validator(
                    {**schema, "components": DESCRIPTION["components"]}).validate(answer.json)
            else:
                assert answer.status == 304 or "content" not in described


def ask(method, path, body=None, status=200, headers=None, token=TOKEN, on=None):
    """A path without a leading slash is under /api/v1. Returns the answer, with .json."""
    path = path if path.startswith("/") else f"/api/v1/{path}"
    connection = on or connect()
    sent = {"Authorization": f"Bearer {token}"} if token else {}
    connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body,
                       {**sent, **(headers or {})})
    answer = connection.getresponse()
    answer.data = answer.read()
    if not on:
        connection.close()
    is_json = answer.data and "json" in answer.headers["Content-Type"]
    answer.json = json.loads(answer.data) if is_json else None
    assert answer.status == status, (method, path, answer.status, answer.data[:400])
    assert "script-src 'self';" in answer.headers["Content-Security-Policy"]
    assert status < 400 or answer.json["status"] == status
    validate(method, path, answer)
    return answer


def test(function):
    global FAILED
    try:
        function()
        print("ok -", function.__doc__)
    except Exception:
        FAILED = True
        print("not ok -", function.__doc__)
        print("\n".join("# " + line[:400] for line in traceback.format_exc().splitlines()[:24]))
    sys.stdout.flush()


def eventually(function):
    for _ in range(600):
        try:
            return function()
        except (AssertionError, OSError):
            time.sleep(0.1)
    return function()


def text():
    return ask("GET", "policy").json["files"][0]["text"]


def generation():
    return ask("POST", "operations/policy-text").json["result"]["generation"]


def same(got, wanted):
    assert got == wanted, f"{got!r} is not {wanted!r}"


POLICY = """# The shop.
group web { tag app=web, not 10.0.0.9 } # front
group db {
\t# the old one
\t10.1.0.1 # primary
\t10.1.0.2 # replica
\ttag app=db and
\t    not test
}
service pg { tcp 5432, 5433; udp 53 }

# Reviewed in May.
tier shop {
\t# first things first
\tweb-db: allow from web  to db # ticket 7
\t\tservice pg # and 8
\tssh: drop service ssh
}
tier rest applied-to tag k="{" { ssh: allow service ssh }
default in drop
default out allow
"""


def reset():
    ctl("policy", "apply", "--force=lost-denial", "-", text=POLICY)


# ---- Logins --------------------------------------------------------------------------------------

@test
def described():
    "the description has every operation, and real answers follow it"
    DESCRIPTION.update(ask("GET", "openapi.json").json)
    with open("openapi.json", "w", encoding="utf-8") as file:
        json.dump(DESCRIPTION, file, indent=1)
    public = json.loads(ctl("--schema"))["$defs"]
    for name in ask("GET", "me").json["operations"]:
        assert (f"/operations/{name}" in DESCRIPTION["paths"]) == (name in public), name
        if name not in public:
            continue
        # commands.sh validates the answers of all commands against that schema.
        call = DESCRIPTION["paths"][f"/operations/{name}"]["post"]
        reply = call["responses"]["200"]["content"]["application/json"]["schema"]
        same(reply["properties"]["result"], public[name]["properties"]["result"])
    for name in "status vport-list stats rules drops flow-list policy-history audit doctor".split():
        ask("POST", f"operations/{name}")
    same(ask("GET", "me").json["name"], "ann")


def untyped_arrays(value, path=""):
    if isinstance(value, dict) and "array" in value.get("type", ()) and not value.get("items"):
        yield path
    if isinstance(value, (dict, list)):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from untyped_arrays(inner, f"{path}/{key}")


@test
def typed():
    "a generated client knows the type of each array's items, and of each answer"
    same(list(untyped_arrays(DESCRIPTION)), [])
    for path, methods in DESCRIPTION["paths"].items():
        for method in methods.values():
            assert len(method["responses"].get("200", {}).get("content", ())) <= 1, path


@test
def nothing_without_login():
    "without a login only the login page is served"
    kept = connect()
    for path, methods in DESCRIPTION["paths"].items():
        for method in methods if not path.startswith(("/login", "/oidc")) else ():
            ask(method.upper(), re.sub(r"\{\w+\}", "x", path[1:]), None, 401, token=None, on=kept)
    own = {"X-Requested-With": "dfw"}
    same(ask("GET", "oidc", token=None).data, b'{"issuer":null}')
    ask("POST", "oidc/begin", {}, 401, own, token=None)
    ask("POST", "oidc/finish", {"code": "c", "verifier": "v"}, 401, own, token=None)
    for path in "/index.html", "/map.js", "/nosuch", "nosuch":
        ask("GET", path, status=401, token="wrong")
    same(ask("GET", "/", token=None).data, b"login.html\n")
    same(ask("GET", "/login.js", token=None).data, b"login.js\n")
    same(ask("GET", "/").data, b"index.html\n")
    same(ask("GET", "/map.js").data, b"map.js\n")
    for path in "/../outside.css", "/%2e%2e%2foutside.css", f"/{os.getcwd()}/tree/outside.css":
        ask("GET", path, status=404)


@test
def session():
    "a session's cookie works until the logout, and not for another site's page"
    form, own = {"Content-Type": "text/plain"}, {"X-Requested-With": "dfw"}
    ask("POST", "login", {"token": TOKEN}, 403, form, token=None)
    ask("POST", "login", {"token": "wrong"}, 401, own, token=None)
    cookie = ask("POST", "login", {"token": TOKEN}, 200, own, token=None).headers["Set-Cookie"]
    assert TOKEN not in cookie and all(x in cookie for x in ("Secure", "HttpOnly", "=Strict"))
    cookie = {"Cookie": cookie.split(";")[0]}
    ask("POST", "operations/status", None, 200, cookie | own, token=None)
    ask("POST", "operations/status", None, 403, cookie | form, token=None)
    ask("GET", "me", None, 403, cookie | own | {"Sec-Fetch-Site": "same-site"}, token=None)
    preflight = ask("OPTIONS", "me", None, 401, {"Origin": "https://evil.example"}, token=None)
    assert "Access-Control-Allow-Origin" not in preflight.headers
    ask("POST", "logout", None, 204, cookie | own, token=None)
    ask("GET", "me", None, 401, cookie | own, token=None)


def certified(name, role, days=1):
    """Returns the TLS context of a new certificate, which is registered if it has a role."""
    subprocess.run(f"openssl req -new -newkey ed25519 -nodes -keyout {name}.pem -subj /CN=ann "
                   f"-out {name}.csr && openssl x509 -req -in {name}.csr "
                   f"-key {name}.pem -days {days} -out {name}.crt &&"
                   f"cat {name}.crt >>{name}.pem", shell=True, check=True, capture_output=True)
    with open(f"{name}.crt", encoding="ascii") as file:
        fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(file.read())).hexdigest()
    if role:
        ctl("token", "add", name, "--role", role, "--certificate", fingerprint)
    tls = ssl.create_default_context(cafile=CA)
    tls.load_cert_chain(f"{name}.pem")
    return tls


@test
def certificates():
    "a registered client certificate logs in, and only a proxy's names another user"
    def me(tls, status, headers=None):
        return ask("GET", "me", None, status, headers, None, connect(tls)).json.get("name")
    bob, proxy, sue = certified("bob", "viewer"), certified("proxy", "proxy"), {"X-User": "sue"}
    ctl("token", "add", "sue", "--role", "viewer", "--sso")
    same(me(bob, 200), "bob")
    me(certified("stranger", None), 401)
    expired = certified("expired", "viewer", days=0)
    time.sleep(1.1)  # it is valid during the second in which it was made
    me(expired, 401)
    same(me(proxy, 200, sue), "sue")
    me(TLS, 401, sue)
    for kind, status in ("text/plain", 403), ("application/json", 200):
        ask("POST", "operations/status", None, status, {"Content-Type": kind}, None, connect(bob))
    ask("DELETE", "rules/web", None, 403, None, None, connect(bob))


@test
def roles():
    "every operation and every object answers each role as security.md says"
    reset()
    kept, wrong = connect(), {"unknown": 1}
    names = [path.split("/")[2] for path in DESCRIPTION["paths"] if path.startswith("/operations/")]
    for role, *more in ["operator"], ["viewer"], ["editor", "--tier", "rest"]:
        token = ctl("token", "add", f"any-{role}", "--role", role, *more).strip()
        # world_roles has its own list of each role's operations.
        allowed = ask("GET", "me", token=token, on=kept).json["operations"]
        same((set(names) <= set(allowed), "rule-add" in allowed, "status" in allowed),
             (role == "operator", role != "viewer", role != "editor"))
        for name in names:
            ask("POST", f"operations/{name}", wrong, 422 if name in allowed else 403, token=token,
                on=kept)
    viewer = ctl("token", "add", "looker", "--role", "viewer").strip()
    ask("POST", "groups", {"name": "spare", "members": []}, 201)
    ask("POST", "services", {"name": "spare", "items": ["tcp 1"]}, 201)
    ask("POST", "tiers", {"name": "spare"}, 201)
    before = text()
    for path in "rules/web-db", "groups/spare", "services/spare", "tiers/spare", "vports/vm1":
        body = ask("GET", path, token=viewer, on=kept).json
        ask("PUT", path, body, 403, token=viewer, on=kept)
        ask("DELETE", path, None, 403, token=viewer, on=kept)
        ask("POST", path.split("/")[0], body | {"name": "new"}, 403, token=viewer, on=kept)
    ask("PUT", "policy", ask("GET", "policy", token=viewer).json, 403, token=viewer)
    ask("POST", "changes", {"changes": [{"kind": "rule", "name": "web-db"}]}, 403, token=viewer)
    same(text(), before)


# ---- Objects -------------------------------------------------------------------------------------

@test
def reading():
    "the objects are the pieces of the policy's text"
    reset()
    same(ask("GET", "groups").json, {"next": None, "items": [
        {"name": "web", "members": ["tag app=web", "not 10.0.0.9"]},
        {"name": "db", "members": ["10.1.0.1", "10.1.0.2", "tag app=db and not test"]}]})
    same(ask("GET", "services").json["items"],
         [{"name": "pg", "items": ["tcp 5432, 5433", "udp 53"]}])
    same(ask("GET", "tiers").json["items"],
         [{"name": "shop"}, {"name": "rest", "applied_to": 'tag k="{"'}])
    same(ask("GET", "rules/web-db").json["text"], "allow from web  to db service pg")
    same(ask("GET", "rules/rest/ssh").json["text"], "allow service ssh")
    ask("GET", "rules/ssh", status=409)
    ask("GET", "groups/nosuch", status=404)
    ctl("policy", "apply", "-",
        text=POLICY + 'group g { web, not # not "\n notes }; group notes {}')
    same(ask("GET", "groups/g").json["members"], ["web", "not notes"])
    reset()


@test
def pages():
    "lists have pages"
    first = ask("GET", "rules?limit=2").json
    rest = ask("GET", f"rules?limit=2&offset={first['next']}").json
    same([rule["tier"] for rule in first["items"] + rest["items"]], ["shop", "shop", "rest"])
    same(rest["next"], None)
    whole = ask("POST", "operations/service-list").json["result"]
    page = ask("POST", "operations/service-list?limit=2&offset=1").json
    same((page["result"], page["next"]), (whole[1:3], 3))
    ask("POST", "vports", {"name": "zed", "dev": "zed"}, 201)
    for offset, names, following in (0, ["vm1"], 1), (1, ["zed"], None), (5, [], None):
        page = ask("GET", f"vports?limit=1&offset={offset}").json
        same(([vport["name"] for vport in page["items"]], page["next"]), (names, following))
    ask("DELETE", "vports/zed", status=204)


@test
def round_trip():
    "GET returns the object as it was sent, and a deletion restores the text to the byte"
    objects = [("groups", {"name": "9th", "members": ["not 2001:DB8::1", "2001:db8::/32"]}),
               ("services", {"name": "many", "items": [f"tcp {n}" for n in range(1, 20)]}),
               ("tiers", {"name": "new", "applied_to": "tag a,  vport b*"}),
               ("rules", {"name": "n", "tier": "new", "text": 'allow  in comment "<b> # }"'}),
               ("vports", {"name": "far", "macs": ["02:00:00:00:99:01"], "tags": {"a": "b"}})]
    for path, body in objects:
        made = ask("POST", path, body, 201)
        read = ask("GET", made.headers["Location"])
        same((made.json, read.json, read.headers["ETag"]), (body, body, made.headers["ETag"]))
        assert body in ask("GET", path).json["items"]
        ask("POST", path, body, 409)
    before = generation()
    for path, body in objects:
        ask("PUT", f"{path}/{body['name']}", body)
    same(generation(), before)
    ask("DELETE", "tiers/new", status=409)
    for path, body in reversed(objects):
        ask("DELETE", f"{path}/{body['name']}", status=204)
        ask("DELETE", f"{path}/{body['name']}", status=404)
    same(text(), POLICY)


@test
def retry():
    "a write during a commit-confirm gets 409 with a code, and succeeds afterwards"
    reset()
    later = {"name": "later", "members": ["10.9.0.2"]}
    ask("POST", "groups?confirm_s=600", {"name": "tried", "members": ["10.9.0.1"]}, 201)
    problem = ask("POST", "groups", later, 409).json
    same((problem["code"], problem["about"]), ("unconfirmed", {"generation": generation()}))
    ask("POST", "operations/policy-confirm", {})
    ask("POST", "groups", later, 201)


@test
def comments():
    "a change leaves the comments of all that stays"
    reset()
    ask("PUT", "groups/db", {"name": "db", "members": ["10.1.0.0", "10.1.0.1", "10.1.0.3"]})
    ask("PUT", "groups/web", {"name": "web", "members": ["tag app=www"]})
    ask("PUT", "rules/web-db", {"name": "web-db", "tier": "shop", "text": "allow to db"})
    ask("PUT", "tiers/rest?first=true&force=lost-denial", {"name": "rest"})
    ask("PUT", "rules/shop/ssh?before=web-db", {"name": "ssh", "tier": "shop", "text": "drop"})
    same(text(), """# The shop.
group web { tag app=www } # front
group db {
\t10.1.0.0
\t# the old one
\t10.1.0.1 # primary
\t10.1.0.3
}
service pg { tcp 5432, 5433; udp 53 }

tier rest { ssh: allow service ssh }
# Reviewed in May.
tier shop {
\tssh: drop
\t# first things first
\tweb-db: allow to db # and 8
}
default in drop
default out allow
""")


@test
def refused():
    "wrong input names its place, and changes nothing"
    reset()
    def place(method, path, body):
        error = ask(method, path, body, 422).json["errors"][0]
        return error.get("pointer") or error["file"], error["line"], error["column"]
    rule = {"name": "web-db", "tier": "shop", "text": "allow from wbe"}
    same(place("PUT", "rules/web-db", rule), ("#/text", 1, 12))
    same(place("POST", "rules", rule | {"name": "n"}), ("#/text", 1, 12))
    same(place("PUT", "groups/db", {"name": "db", "members": ["web", "group wbe"]}),
         ("#/members/1", 1, 7))
    same(place("DELETE", "groups/db", None)[1:], (15, 29))
    same(place("PUT", "policy", {"main": "m", "files": [{"name": "m", "text": "\na: alow"}]}),
         ("m", 2, 4))
    for words in "allow; all: allow", "allow\nall: allow", "allow # hidden", "allow }\ntier x {":
        ask("PUT", "rules/web-db", rule | {"text": words}, 422)
    for members in ["web }\nall: allow\ngroup x { web"], ["10.0.0.1, 10.0.0.2"], [7], [""]:
        ask("PUT", "groups/db", {"name": "db", "members": members}, 422)
    ask("POST", "groups", {"name": "a {}\nall: allow\ngroup b", "members": []}, 422)
    ask("PUT", "groups/db", {"name": "web", "members": []}, 422)
    ask("PUT", "groups/db", {"name": "db", "members": [], "more": 1}, 422)
    ask("POST", "vports", {"name": "far", "macs": ["02:00:00:00:99:AA"]}, 422)
    ask("DELETE", "rules/web-db?dryrun=true", status=400)
    ask("POST", "vports", {"name": "far", "dev": "far", "ips": ["10.9.0.0/24", "10.8.0.1"]}, 422)
    ask("POST", "operations/flow-kill", {"vport": "vm1"}, 400, {"If-Match": '"0"'})
    ask("POST", "operations/shutdown?dry_run=true", status=400)
    assert "vport-apply" in ask("POST", "changes", {"changes": [
        {"kind": "vport", "name": "vm1"}]}, 422).json["detail"]
    same(ask("POST", "rules", '{"name":\n x', 400).json["errors"][0]["line"], 2)
    for body, member in (({"name": 5, "dev": "x"}, "name"), ({"name": "x", "macs": ["z"]}, "mac")):
        assert ask("POST", "vports", body, 422).json["detail"].startswith(member)
    ask("POST", "operations/vport-list?host=nosuch", status=422)
    ask("POST", "operations/rule-del?host=nosuch", {"rule": "web-db"}, 400)
    same(ask("PATCH", "rules", status=405).headers["Allow"], "GET, POST")
    same(text(), POLICY)


@test
def conditions():
    "If-Match refuses an object that has changed, and a dry run changes nothing"
    for path, change in (("rules/web-db", {"text": "allow in"}),
                         ("vports/vm1", {"tags": {"a": "b"}}),
                         ("policy", {"main": "m", "files": [{"name": "m", "text": POLICY}]})):
        old = ask("GET", path)
        match = {"If-Match": old.headers["ETag"]}
        # The new policy discards the edit of web-db.
        forced = f"{path}?force=lost-denial"
        tried = ask("PUT", f"{forced}&dry_run=true", old.json | change, 200, match).json
        assert tried["changed"] and ("diff" in tried) == (path != "vports/vm1")
        ask("GET", path, None, 304, {"If-None-Match": old.headers["ETag"]})
        ask("PUT", forced, old.json | change, 200, match)
        ask("PUT", path, old.json, 412, match)
        new = ask("GET", path).json
        if path == "policy":
            new["files"] = [one for one in new["files"] if "/dfw-tenant/" not in one["name"]]
        same(new, old.json | change)
    assert ask("DELETE", "vports/vm1?dry_run=true").json["changed"]
    ask("DELETE", "vports/vm1", None, 412, {"If-Match": '"0"'})
    ask("GET", "vports/vm1")


@test
def operations_conditions():
    "an operation on a vport or on the policy takes If-Match and dry_run"
    reset()
    texts = {"main": "m", "files": [{"name": "m", "text": POLICY + "group more { }"}]}
    two = {"name": "two", "dev": "two", "ips": ["10.9.0.0/24", "10.8.0.1"]}
    assert ask("POST", "operations/vport-add?dry_run=true", two).json["result"]["changed"]
    ask("POST", "operations/vport-add?dry_run=true", two | {"profile": "nosuch"}, 422)
    ask("PUT", "vports/two?dry_run=true", {"name": "two", "dev": "two", "profile": "nosuch"}, 422)
    ask("GET", "vports/two", status=404)
    ask("POST", "operations/vport-add", two)
    ask("POST", "operations/policy-stage", texts)
    for path, name, body in (("policy", "stage-promote", {}),
                             ("policy", "rule-add", {"rule": "n: drop", "tier": "shop"}),
                             ("policy", "policy-apply", texts | {"force": ["lost-denial"]}),
                             ("policy", "policy-rollback", {}),
                             ("vports/two", "vport-set", {"name": "two", "tags": {"c": "d"}}),
                             ("vports/two", "quarantine", {"name": "two"}),
                             ("vports/two", "unquarantine", {"name": "two"}),
                             ("vports/two", "vport-del", {"name": "two"})):
        def changes():
            return ask("POST", "operations/audit", {"operation": name[:5], "match": '"done"'}).json
        before, tag = changes(), ask("GET", path).headers["ETag"]
        ask("POST", f"operations/{name}", body, 412, {"If-Match": '"0"'})
        ask("POST", f"operations/{name}?dry_run=true", body, 412, {"If-Match": '"0"'})
        tried = ask("POST", f"operations/{name}?dry_run=true", body, 200, {"If-Match": tag})
        same("diff" in tried.json["result"],
             name in ("stage-promote", "policy-apply", "policy-rollback"))
        same((changes(), ask("GET", path).headers["ETag"]), (before, tag))
        done = ask("POST", f"operations/{name}", body, 200, {"If-Match": tag})
        assert done.json["result"].get("changed", True), name
    ask("GET", "vports/two", status=404)
    def counts(name, members, query="?dry_run=true", **more):
        found = ask("POST", f"operations/group-{name}{query}",
                    {"name": "web", "members": members} | more).json["result"]
        return found.get("added", 0), found.get("removed", 0), found["members"]
    same(counts("add", ["10.4.0.1", "10.4.0.2"], ""), (2, 0, 2))
    same(counts("del", ["10.4.0.1"]), (0, 1, 1))
    same(counts("add", ["10.4.0.2", "10.4.0.3"]), (1, 0, 3))
    same(counts("add", ["10.4.0.2", "10.4.0.3"], replace=True), (2, 1, 2))
    same(counts("add", ["10.4.0.3"], replace=True, force=["lost-denial"]), (1, 2, 1))
    same(counts("del", ["10.4.0.1", "10.4.0.2"], ""), (0, 2, 0))


@test
def one_winner():
    "only one of several writers that have read the same vport succeeds"
    def race(method, path, headers):
        links = [connect() for _ in range(6)]
        for link in links:
            link.connect()
        for n, link in enumerate(links):
            link.request(method, f"/api/v1/{path}",
                         json.dumps({"name": "two", "dev": "two", "tags": {method: str(n)}}),
                         {"Authorization": f"Bearer {TOKEN}", **headers})
        return sorted(link.getresponse().status for link in links)
    same(race("POST", "vports", {}), [201] + [409] * 5)
    same(race("PUT", "vports/two", {"If-Match": ask("GET", "vports/two").headers["ETag"]}),
         [200] + [412] * 5)
    ask("DELETE", "vports/two", status=204)


@test
def together():
    "several changes are one generation, or none"
    reset()
    changes = [{"kind": "group", "object": {"name": "g", "members": ["10.2.0.0/16"]}},
               {"kind": "rule", "object": {"name": "n", "tier": "shop", "text": "allow from g"}},
               {"kind": "rule", "name": "shop/ssh"}]
    wrong = {"kind": "rule", "object": {"name": "o", "tier": "shop", "text": "allow from h"}}
    before = generation()
    same(ask("POST", "changes", {"changes": changes + [wrong]}, 422).json["errors"][0]["pointer"],
         "#/changes/3/object/text")
    ask("POST", "changes", {"changes": changes}, 412, {"If-Match": '"0"'})
    same(ask("POST", "changes", {"changes": changes}).json["generation"], before + 1)
    same([rule["name"] for rule in ask("GET", "rules").json["items"]], ["web-db", "n", "ssh"])


@test
def racing():
    "writers at the same time lose nothing"
    names = {f"race{n}" for n in range(6)}
    groups = [{"name": name, "members": []} for name in names]
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(lambda group: ask("POST", "groups", group, 201), groups))
    assert names <= {group["name"] for group in ask("GET", "groups").json["items"]}


@test
def editor():
    "an editor's objects are those of his tier"
    reset()
    token = ctl("token", "add", "ed", "--role", "editor", "--tier", "rest").strip()
    same([rule["tier"] for rule in ask("GET", "rules", token=token).json["items"]], ["rest"])
    rule = {"name": "mine", "tier": "rest", "text": "allow in service https"}
    ask("POST", "rules", rule, 201, token=token)
    same((ask("GET", "rules/mine", token=token).json, ask("GET", "rules/mine").json), (rule, rule))
    ask("POST", "rules", rule | {"tier": "shop"}, 422, token=token)
    ask("DELETE", "rules/web-db", None, 404, token=token)
    ask("DELETE", "rules/mine", None, 204, token=token)
    assert POLICY.split("tier rest")[0] in text()


@test
def json_form():
    "a policy in the JSON form becomes text at the apply"
    ctl("policy", "apply", "-", text=ctl("-j", "policy", "show"))
    assert text().startswith("group web {")
    ask("PUT", "groups/db", {"name": "db", "members": ["10.3.0.0/16"]})
    assert "group db {\n\t10.3.0.0/16\n}" in text()


# ---- Bounds --------------------------------------------------------------------------------------

def stream(token, query=""):
    connection = connect()
    connection.request("GET", f"/api/v1/events{query}", None, {"Authorization": f"Bearer {token}"})
    return connection.getresponse()


def children(pid):
    with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
        return file.read().split()


@test
def events():
    "events come as a stream, which ends with its token; its worker has no privileges"
    token = ctl("token", "add", "eve", "--role", "viewer").strip()
    answer = stream(token, "?ms=120000")
    same(answer.headers["Content-Type"], "text/event-stream")
    reset()
    assert any(line.startswith(b"data: {") and b"policy" in line for line in answer)
    def worker():
        monitors = children(PID)
        same(len(monitors), 1)
        with open(f"/proc/{children(monitors[0])[0]}/status", encoding="ascii") as file:
            return file.read()
    status = eventually(worker)
    assert re.search(r"CapPrm:\t0+\n", status) and not re.search(r"Uid:.*\b0\b", status)
    ctl("token", "revoke", "eve")
    assert re.search(b"event: end\ndata: .*the login has ended", answer.read())


@test
def sizes():
    "a long body or header is refused, and a stranger's body is not read"
    huge = {"Content-Length": str(33 << 20), "X-Requested-With": "dfw"}
    ask("PUT", "policy", None, 413, huge)
    ask("PUT", "policy", None, 401, huge, token=None)
    viewer = ctl("token", "add", "big", "--role", "viewer").strip()
    ask("POST", "operations/status", "{}" + " " * (2 << 20))
    ask("POST", "operations/status", None, 413, {"Content-Length": str(1 + (2 << 20))}, viewer)
    ask("POST", "login", iter([b" " * 600] * 2), 413, {"X-Requested-With": "dfw"}, token=None)
    connection = connect()
    connection.request("GET", "/", headers={"X-Long": "x" * 40000})
    try:
        same(connection.getresponse().status, 431)
    except OSError:
        pass  # the server has closed with unread bytes


@test
def crowds():
    "slow calls and idle connections are limited, and stall nobody else"
    token = ctl("token", "add", "hog", "--role", "viewer").strip()
    streams = [stream(token, "?drops=true") for _ in range(33)]
    same([answer.status for answer in streams], [200] * 32 + [429])
    idle = [socket.create_connection(("127.0.0.1", 9443), 120, ("127.0.0.2", 0)) for _ in range(65)]
    same(idle[0].recv(1), b"")
    with open(f"api-{INSTANCE}", encoding="utf-8") as log:
        eventually(lambda: same("127.0.0.2: too many connections" in log.read(), True))
    ask("POST", "operations/status")
    for one in streams + idle:
        one.close()
    eventually(lambda: ask("POST", "operations/status", token=token))
    eventually(lambda: same(children(PID), []))


@test
def writes_limited():
    "an editor's flood of writes is refused, and its reads and other users' writes go on"
    token = ctl("token", "add", "flo", "--role", "editor", "--tier", "rest").strip()
    kept, statuses = connect(), []
    while 429 not in statuses and len(statuses) < 300:
        kept.request("POST", "/api/v1/operations/vport-del", json.dumps({"name": "x" * 3000}),
                     {"Authorization": f"Bearer {token}"})
        answer = kept.getresponse()
        answer.read()
        statuses.append(answer.status)
    same((statuses[:90], statuses[-1]), ([403] * 90, 429))
    assert 0 < int(answer.headers["Retry-After"]) <= 40
    ask("POST", "operations/vport-list", token=token)
    other = ctl("token", "add", "oz", "--role", "viewer").strip()
    ask("POST", "operations/vport-del", {"name": "x"}, 403, token=other)


if os.environ.get("DFW_API_SLOW"):
    @test
    def strangers():
        "strangers that hold all connections keep no user out, and end no stream"
        answer = stream(TOKEN, "?ms=120000")
        idle = [socket.create_connection(("127.0.0.1", 9443), 120, (f"127.0.1.{n // 60 + 1}", 0))
                for n in range(300)]
        for source in "127.0.0.1", "127.0.1.1":
            ask("POST", "operations/status", on=connect(source=source))
        assert len(children(PID)) <= 256
        def processes():
            return int(subprocess.check_output(["pgrep", "-cf", f"dfw-api -i {INSTANCE} "]))
        for _ in range(50):
            if processes() > 1 + 2 * 256:
                time.sleep(0.1)
        assert processes() <= 1 + 2 * 256
        ctl("policy", "apply", "-", text=POLICY + "group more { }")
        assert any(line.startswith(b"data: {") and b"policy" in line for line in answer)
        for one in idle + [answer]:
            one.close()

    @test
    def own_connections():
        "one user holds only a part of the connections"
        token = ctl("token", "add", "many", "--role", "viewer").strip()
        eventually(lambda: same(children(PID), []))
        links = [connect(source=f"127.0.2.{n + 1}") for n in range(49)]
        for n, link in enumerate(links):
            ask("GET", "me", None, 200 if n < 48 else 429, token=token, on=link)
        ask("GET", "me")

    @test
    def turns():
        "an editor's writes wait for each other, and a revocation ends those that wait"
        reset()
        token = ctl("token", "add", "tu", "--role", "editor", "--tier", "rest").strip()
        dfwd, links = json.loads(ctl("-j", "status"))["pid"], [connect() for _ in range(5)]
        def waiting():
            monitors = children(PID)
            with open("/proc/locks", encoding="ascii") as file:
                return sum("->" in line and line.split()[5] in monitors for line in file)
        # While this holds the write lock, dfwd cannot be stopped within a transaction.
        state = sqlite3.connect(f"/var/lib/dfw/{INSTANCE}/state.db", timeout=60)
        state.execute("DELETE FROM tokens WHERE id = ?", (token.split("_")[1],))
        os.kill(dfwd, signal.SIGSTOP)
        try:
            for n, link in enumerate(links):
                link.request("POST", "/api/v1/operations/rule-add",
                             json.dumps({"rule": f"drop service tcp {n + 1}", "tier": "rest"}),
                             {"Authorization": f"Bearer {token}"})
            eventually(lambda: same(waiting(), 4))
            state.commit()
        finally:
            state.close()
            os.kill(dfwd, signal.SIGCONT)
        same(sorted(link.getresponse().status for link in links), [200] + [401] * 4)

    @test
    def dribbling():
        "a client that sends its headers byte by byte is cut off"
        slow = TLS.wrap_socket(socket.create_connection(("127.0.0.1", 9443)),
                               server_hostname="localhost")
        slow.send(b"GET / HTTP/1.1\r\nX-Slow: ")
        try:
            for _ in range(200):
                slow.send(b"x")
                time.sleep(1)
        except OSError:
            return
        raise AssertionError("it is still connected")

sys.exit(FAILED)

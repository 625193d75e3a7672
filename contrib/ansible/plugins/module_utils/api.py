# SPDX-License-Identifier: GPL-2.0
"""Requests to dfw-api, and the steps that bring one of its objects into the wanted state."""
import json
from urllib.error import HTTPError
from urllib.parse import quote, urlencode

from ansible.module_utils.basic import AnsibleModule, env_fallback
from ansible.module_utils.urls import open_url

STATE = dict(type="str", choices=["present", "absent"], default="present")


def api_module(options, **more):
    """Returns a module with these options, and those of the API."""
    return AnsibleModule(supports_check_mode=True, argument_spec=dict(
        options,
        server=dict(type="str", required=True, fallback=(env_fallback, ["DFW_SERVER"])),
        token=dict(type="str", no_log=True, fallback=(env_fallback, ["DFW_TOKEN"])),
        ca_file=dict(type="path", fallback=(env_fallback, ["DFW_CA"])),
        client_cert=dict(type="path"),
        client_key=dict(type="path"),
        timeout=dict(type="int", default=120)), **more)


def fail_by_problem(module, error):
    """Ends the module with the server's reason, and the places of the errors (RFC 9457)."""
    try:
        problem = json.load(error)
    except ValueError:
        problem = {}
    places = [":".join(str(one[key]) for key in ("file", "line", "column", "text") if one.get(key))
              for one in problem.get("errors", [])]
    module.fail_json(msg="\n".join([problem.get("detail", str(error))] + places), status=error.code)


def request(module, method, path, body=None, query=None, headers=None):
    """Returns the answer's status, JSON and ETag. Only a GET may find nothing."""
    options = module.params
    if not options["server"].startswith("https://"):
        module.fail_json(msg="server: must begin with https://")
    query = urlencode({key: value for key, value in (query or {}).items() if value is not None})
    url = options["server"].rstrip("/") + "/api/v1/" + path + ("?" + query if query else "")
    headers = {"Content-Type": "application/json", "X-Requested-With": "dfw", **(headers or {})}
    if options["token"]:
        headers["Authorization"] = "Bearer " + options["token"]
    try:
        # A redirection would take the token to another server.
        answer = open_url(url, method=method, headers=headers, follow_redirects="none",
                          data=None if body is None else json.dumps(body), use_netrc=False,
                          ca_path=options["ca_file"], client_cert=options["client_cert"],
                          client_key=options["client_key"], timeout=options["timeout"])
        return answer.status, json.loads(answer.read() or "null"), answer.headers["ETag"]
    except HTTPError as error:
        if error.code == 404 and method == "GET":
            return 404, None, None
        return fail_by_problem(module, error)
    except Exception as error:  # open_url() has errors of its own for TLS
        return module.fail_json(msg=f"{method} {url}: {error}")


def write(module, path, wanted, tag, query):
    """Replaces the object whose ETag is `tag`, or deletes it if `wanted` is None. Fails if another
    writer has come between. In check mode it returns the server's dry run."""
    status, answer, _ = request(
        module, "DELETE" if wanted is None else "PUT", path, wanted,
        dict(query, dry_run="true" if module.check_mode else None),
        {"If-Match": tag} if tag else {"If-None-Match": "*"})
    if status == 202:
        module.fail_json(changed=True, msg="the change is made, but a host does not enforce it yet")
    return answer


def ensure(module, collection, wanted, query, kept=lambda present: {}):
    """Ends the module, with the object as `wanted` or absent, as the option `state` says. kept()
    returns the members of the present object that stay."""
    path = collection + "/" + quote(module.params["name"], safe="")
    wanted = wanted if module.params["state"] == "present" else None
    _, present, tag = request(module, "GET", path)
    if present and wanted:
        wanted = {**kept(present), **wanted}
    if present != wanted:
        write(module, path, wanted, tag, query)
    module.exit_json(changed=present != wanted,
                     diff=dict(before=present or {}, after=wanted or {}))

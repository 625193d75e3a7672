#!/usr/bin/python
# SPDX-License-Identifier: GPL-2.0
from ansible_collections.dfw.firewall.plugins.module_utils.api import api_module, request, write

DOCUMENTATION = """
module: policy
short_description: The policy of dfw
description:
  - Makes a text the active policy of all hosts. With an editor's token, the text is that editor's
    part of the policy.
author: The dfw authors
extends_documentation_fragment: dfw.firewall.api
options:
  content:
    description: The policy, see dfw-policy(5).
    type: str
    required: true
  includes:
    description: The texts of the files that it includes, by their names.
    type: dict
    default: {}
  comment:
    description: The reason, for the policy's history.
    type: str
  force: {description: "The checks to waive, as a refusal names them.", type: list, elements: str}
  wait:
    description: Seconds until every active host must enforce the policy.
    type: int
    default: 30
"""

EXAMPLES = """
- dfw.firewall.policy:
    content: "{{ lookup('template', 'policy.dfw.j2') }}"
"""

RETURN = """
ends:
  description: The number of active flows that the policy would end.
  returned: in check mode, if the text differs
  type: int
"""

MAIN = "policy.dfw"


def texts_of(policy):
    """Returns the files of the caller's own part."""
    return {file["name"]: file["text"] for file in policy["files"]
            if not file["name"].startswith(("/dfw-tenant/", "/dfw-follow/"))}


def main():
    module = api_module(dict(content=dict(type="str", required=True), comment=dict(type="str"),
                             includes=dict(type="dict", default={}),
                             force=dict(type="list", elements="str", default=[]),
                             wait=dict(type="int", default=30)))
    options = module.params
    after = dict(options["includes"], **{MAIN: options["content"]})
    wanted = dict(main=MAIN, files=[dict(name=name, text=text) for name, text in after.items()])
    _, present, tag = request(module, "GET", "policy")
    before = texts_of(present)
    before[MAIN] = before.pop(present["main"], "")
    result = dict(changed=False)
    if before != after:
        answer = write(module, "policy", wanted, tag,
                       dict(comment=options["comment"], wait_ms=options["wait"] * 1000,
                            force=",".join(options["force"]) or None))
        for warning in (answer.get("result") or {}).get("warnings", []):
            module.warn(warning)
        if module.check_mode:
            result["ends"] = answer["diff"].get("ends", 0)
        # The server lays an editor's scope out anew, so only its text tells whether it has changed.
        result["changed"] = module.check_mode or request(module, "GET", "policy")[1] != present
    result["diff"] = [
        dict(before_header=name, after_header=name, before=before.get(name, ""),
             after=after.get(name, ""))
        for name in sorted({*before, *after}) if before.get(name) != after.get(name)]
    module.exit_json(**result)


if __name__ == "__main__":
    main()

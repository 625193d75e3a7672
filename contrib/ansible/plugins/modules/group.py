#!/usr/bin/python
# SPDX-License-Identifier: GPL-2.0
from ansible_collections.dfw.firewall.plugins.module_utils.api import STATE, api_module, ensure

DOCUMENTATION = """
module: group
short_description: A group in the policy of dfw
description:
  - Changes one group in the policy's text. All other text stays, with its comments.
  - The members that C(dfwctl group add) has added stay, too.
author: The dfw authors
extends_documentation_fragment: dfw.firewall.api
options:
  name:
    description: The group's name.
    type: str
    required: true
  members:
    description: All its members, in the language of dfw-policy(5).
    type: list
    elements: str
  state:
    description: Whether it exists. A group that a rule uses cannot be removed.
    choices: [present, absent]
    default: present
    type: str
  comment:
    description: The reason, for the policy's history.
    type: str
  force: {description: "The checks to waive, as a refusal names them.", type: list, elements: str}
  wait:
    description: Seconds until every active host must enforce the change.
    type: int
    default: 30
"""

EXAMPLES = """
- dfw.firewall.group:
    name: web
    members: [tag app=web, 10.0.0.0/24]
"""


def main():
    module = api_module(dict(name=dict(type="str", required=True), state=STATE,
                             members=dict(type="list", elements="str"), comment=dict(type="str"),
                             force=dict(type="list", elements="str", default=[]),
                             wait=dict(type="int", default=30)),
                        required_if=[("state", "present", ["members"])])
    options = module.params
    ensure(module, "groups", dict(name=options["name"], members=options["members"]),
           dict(comment=options["comment"], wait_ms=options["wait"] * 1000,
                force=",".join(options["force"]) or None))


if __name__ == "__main__":
    main()

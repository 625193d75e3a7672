#!/usr/bin/python
# SPDX-License-Identifier: GPL-2.0
from urllib.parse import quote

from ansible_collections.dfw.firewall.plugins.module_utils.api import (STATE, api_module, request,
                                                                       write)

DOCUMENTATION = """
module: vm
short_description: The operator's settings of a VM in dfw
description:
  - Makes the operator's settings of a VM match the options, for all its NICs at once. A setting
    that is left out is handed back to the VM's platform.
  - The VM must exist. Its vports come from dfw-follow or C(dfwctl vport add), and this module
    neither adds nor removes any.
author: The dfw authors
extends_documentation_fragment: dfw.firewall.api
options:
  name: {description: "The VM's name, or its id such as proxmox/101.", type: str, required: true}
  state:
    description: C(absent) hands all settings back to the platform.
    choices: [present, absent]
    default: present
    type: str
  tags: {description: "Its tags, beside those of its platform.", type: dict}
  profile: {description: Its profile in the policy., type: str}
  mode: {description: Overrules the profile., choices: [monitor, enforce], type: str}
  learning:
    description: C(on) learns its addresses, and C(off) pins those that it has learned.
    choices: ["on", "off"]
    type: str
  allowed_ips: {description: Privileged addresses that it may take., type: list, elements: str}
  force: {description: "The checks to waive, as a refusal names them.", type: list, elements: str}
"""

EXAMPLES = """
- dfw.firewall.vm:
    name: dhcp1
    tags: {role: dhcp}
    profile: dhcp-server
"""

TEXT = dict(type="str")
SETTINGS = dict(tags=dict(type="dict"), profile=TEXT,
                mode=dict(TEXT, choices=["monitor", "enforce"]),
                learning=dict(TEXT, choices=["on", "off"]),
                allowed_ips=dict(type="list", elements="str"))


def main():
    module = api_module(dict(SETTINGS, name=dict(TEXT, required=True), state=STATE,
                             force=dict(type="list", elements="str")))
    options = module.params
    path = "vms/" + quote(options["name"], safe="")
    wanted = dict(name=options["name"])
    if options["state"] == "present":
        wanted.update({key: options[key] for key in SETTINGS if options[key]})
    if "tags" in wanted:
        wanted["tags"] = {str(key): str(value) for key, value in wanted["tags"].items()}
    _, present, tag = request(module, "GET", path)
    if not present and options["state"] == "absent":
        module.exit_json(changed=False)
    if not present:
        module.fail_json(msg=f"there is no VM {options['name']}", status=404)
    if present != wanted:
        write(module, path, wanted, tag, dict(force=",".join(options["force"] or []) or None))
    module.exit_json(changed=present != wanted, diff=dict(before=present, after=wanted))


if __name__ == "__main__":
    main()

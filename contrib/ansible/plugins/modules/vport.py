#!/usr/bin/python
# SPDX-License-Identifier: GPL-2.0
from ansible_collections.dfw.firewall.plugins.module_utils.api import STATE, api_module, ensure

DOCUMENTATION = """
module: vport
short_description: The vport of a VM in dfw
description:
  - Makes a vport match the options. An option that is left out is removed from the vport,
    except that a vport with a C(vm_id) stays with its VM.
  - The task fails if that would take the vport from the device of a running VM, as when C(dev) is
    left out, unless C(force) names C(running-vm).
  - The tags, profile, mode and learning of a VM's first vport hold for all its NICs. Manage them
    either here or by M(dfw.firewall.vm).
  - The options are those of C(dfwctl vport add), see dfwctl-vport(8).
author: The dfw authors
extends_documentation_fragment: dfw.firewall.api
options:
  name: {description: The vport's name., type: str, required: true}
  state:
    description: Whether it exists. The device of a removed vport is not filtered any more.
    choices: [present, absent]
    default: present
    type: str
  host:
    description: The host for a new vport. The default is the server. An existing vport stays.
    type: str
  dev: {description: "The VM's device, if its name is stable.", type: str}
  macs: {description: The VM's MAC addresses., type: list, elements: str}
  ips: {description: Its addresses and prefixes., type: list, elements: str}
  shared_ips: {description: Addresses that other vports have too., type: list, elements: str}
  vlans: {description: The VLANs of a trunk., type: list, elements: raw}
  networks: {description: "Its network, or VLAN=NAME on a trunk.", type: list, elements: str}
  tags: {description: Its tags., type: dict}
  profile: {description: Its profile in the policy., type: str}
  share: {description: Its share group., type: str}
  mode: {description: Overrules the profile., choices: [monitor, enforce], type: str}
  learning: {description: Whether it learns its addresses., choices: ["on", "off"], type: str}
  allowed_ips: {description: Privileged addresses that it may take., type: list, elements: str}
  vm: {description: "The VM that has this NIC, if it has several.", type: str}
  vm_id: {description: The id of that VM on its platform., type: str}
  force: {description: "The checks to waive, as a refusal names them.", type: list, elements: str}
"""

EXAMPLES = """
- dfw.firewall.vport:
    name: web1
    host: hv2
    macs: ["52:54:00:12:34:56"]
    ips: [10.0.0.11]
    tags: {app: web}
"""

TEXT, TEXTS = dict(type="str"), dict(type="list", elements="str")
FIELDS = dict(name=dict(TEXT, required=True), dev=TEXT, macs=TEXTS, ips=TEXTS, shared_ips=TEXTS,
              vlans=dict(TEXTS, elements="raw"), networks=TEXTS, tags=dict(type="dict"),
              profile=TEXT, share=TEXT, mode=dict(TEXT, choices=["monitor", "enforce"]),
              learning=dict(TEXT, choices=["on", "off"]), allowed_ips=TEXTS, vm=TEXT, vm_id=TEXT)


def platforms_vm(present, wanted):
    """The server leaves a vport with its platform's VM, unless the task names another."""
    same_name = wanted.get("vm") in (None, present.get("vm"))
    if "vm_id" not in present or "vm_id" in wanted or not same_name:
        return {}
    return {key: present[key] for key in ("vm", "vm_id") if key in present}


def main():
    module = api_module(dict(FIELDS, state=STATE, host=TEXT, force=TEXTS),
                        required_if=[("state", "present", ["macs", "dev"], True)])
    wanted = {key: module.params[key] for key in FIELDS if module.params[key]}
    # The server takes only the spelling that it gives back.
    if "macs" in wanted:
        wanted["macs"] = [mac.lower() for mac in wanted["macs"]]
    if "tags" in wanted:
        wanted["tags"] = {str(key): str(value) for key, value in wanted["tags"].items()}
    if wanted.get("profile") == "default":
        del wanted["profile"]
    force = ",".join(module.params["force"] or []) or None
    ensure(module, "vports", wanted, dict(host=module.params["host"], force=force),
           lambda present: platforms_vm(present, wanted))


if __name__ == "__main__":
    main()

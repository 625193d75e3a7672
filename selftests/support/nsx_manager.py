#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0
"""nsx_manager.py PORT VMS PATCH_FILE: stands in for a manager of NSX, on the loopback address.

It serves an estate in the shape of the Policy API, and saves the body of a PATCH. The estate has
applications of three VMs and three groups. The first is "shop", whose VMs are those of lib.sh."""
import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

TIERS = ("web", "app", "db")
GROUPS = "/infra/domains/default/groups/"

Json = dict[str, Any]


def application(number: int) -> str:
    return f"app{number}" if number else "shop"


def condition(key: str, operator: str, value: str) -> Json:
    return {"resource_type": "Condition", "member_type": "VirtualMachine", "key": key,
            "operator": operator, "value": value}


def group(name: str, *expression: Json) -> Json:
    return {"resource_type": "Group", "id": name, "path": GROUPS + name, "_revision": 3,
            "expression": list(expression)}


def rule(name: str, action: str, source: str, destination: str, port: int = 0) -> Json:
    entry = {"resource_type": "L4PortSetServiceEntry", "l4_protocol": "TCP",
             "destination_ports": [str(port)]}
    return {"resource_type": "Rule", "id": name, "action": action, "sequence_number": port,
            "source_groups": [GROUPS + source if source else "ANY"],
            "destination_groups": [GROUPS + destination if destination else "ANY"],
            "services": ["ANY"], "scope": ["ANY"], "service_entries": [entry] if port else []}


def section(name: str, category: str, sequence: int, *rules: Json) -> Json:
    return {"resource_type": "SecurityPolicy", "id": name, "category": category,
            "path": "/infra/domains/default/security-policies/" + name,
            "sequence_number": sequence, "rules": list(rules)}


def infra(applications: int) -> Json:
    both = {"resource_type": "ConjunctionOperator", "conjunction_operator": "AND"}
    objects = [group("isolated", condition("Tag", "EQUALS", "security|isolated")),
               group("shop-by-name", condition("Name", "STARTSWITH", "shop-w")),
               group("test", condition("Tag", "EQUALS", "env|test")),
               group("prod", condition("Tag", "EQUALS", "env|prod")),
               section("quarantine", "Emergency", 1, rule("isolate", "DROP", "isolated", "")),
               section("zones", "Environment", 1, rule("apart", "DROP", "test", "prod"),
                       rule("by-name", "ALLOW", "shop-by-name", "shop-db", 22)),
               section("default-layer3-section", "Application", 1 << 30,
                       rule("default", "DROP", "", ""))]
    for number in range(applications):
        app = application(number)
        objects += [group(f"{app}-{tier}", condition("Tag", "EQUALS", f"app|{app}"), both,
                          condition("Tag", "EQUALS", f"tier|{tier}")) for tier in TIERS]
        objects.append(section(app, "Application", number + 1,
                               rule("https", "ALLOW", "", f"{app}-web", 443),
                               rule("calls", "ALLOW", f"{app}-web", f"{app}-app", 8080),
                               rule("sql", "ALLOW", f"{app}-app", f"{app}-db", 5432)))
    children = [{"resource_type": "Child" + one["resource_type"], one["resource_type"]: one}
                for one in objects]
    domain = {"resource_type": "Domain", "id": "default", "children": children}
    return {"resource_type": "Infra",
            "children": [{"resource_type": "ChildDomain", "Domain": domain}]}


def vm(number: int, applications: int) -> Json:
    index = number // 3 % applications
    tags = {"app": application(index), "tier": TIERS[number % 3],
            "env": "test" if index % 4 == 1 else "prod"}
    return {"resource_type": "VirtualMachine", "external_id": f"5003-{number:05}",
            "display_name": f"{tags['app']}-{tags['tier']}{number // 3 // applications + 1}",
            "power_state": "VM_RUNNING", "guest_info": {"os_name": "Debian GNU/Linux 12 (64-bit)"},
            "tags": [{"scope": scope, "tag": tag} for scope, tag in tags.items()]}


def interface(number: int) -> Json:
    high, low = number // 200, number % 200 + 1
    return {"resource_type": "VirtualNetworkInterface", "owner_vm_id": f"5003-{number:05}",
            "external_id": f"5003-{number:05}-4000",
            "mac_address": f"02:00:00:{high:02x}:77:{low:02x}",
            "ip_address_info": [{"ip_addresses": [f"10.77.{high}.{low}"]}]}


def answers(nr_vms: int, applications: int) -> dict[str, Json]:
    """The answers, by the last word of their paths."""
    return {"infra": infra(applications),
            "virtual-machines": {"results": [vm(n, applications) for n in range(nr_vms)],
                                 "result_count": nr_vms},
            "vifs": {"results": [interface(n) for n in range(nr_vms)], "result_count": nr_vms}}


def main() -> None:
    port, nr_vms, patch_file = int(sys.argv[1]), int(sys.argv[2]), Path(sys.argv[3])
    estate = answers(nr_vms, nr_vms // 3)

    class Handler(BaseHTTPRequestHandler):
        def reply(self, body: Json) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def do_GET(self) -> None:
            self.reply(estate[self.path.split("?")[0].rsplit("/", 1)[1]])

        def do_PATCH(self) -> None:
            patch_file.write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
            self.reply({})

    HTTPServer(("127.0.0.1", port), Handler).serve_forever()


if __name__ == "__main__":
    main()

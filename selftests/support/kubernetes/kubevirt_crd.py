# SPDX-License-Identifier: GPL-2.0
"""Prints a CustomResourceDefinition of VirtualMachineInstance, or fails with the reason.

kubevirt_crd.py release   has the schema that KubeVirt's operator installs
kubevirt_crd.py types     needs only npm. Its schema has the names, types and required fields of
                          the package that KubeVirt's web console generates from KubeVirt's API.
"""
import hashlib
import io
import json
import pathlib
import re
import subprocess
import sys
import tarfile
import tempfile
import textwrap

RELEASE = ("https://raw.githubusercontent.com/kubevirt/kubevirt/v1.9.0/"
           "pkg/virt-operator/resource/generate/components/validations_generated.go")
TYPES = "@kubevirt-ui-ext/kubevirt-api@1.7.0"
SHA256 = {RELEASE: "6663d916b1cde2bff317b9c97da4a7ff68340e539837a79a81add75be556dafc",
          TYPES: "f9ab3bf5247c266e92c4ed1afeb9bc8e34f1af48987c84951f6cf5e156efc418"}
HEAD = """apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: virtualmachineinstances.kubevirt.io}
spec:
  group: kubevirt.io
  scope: Namespaced
  names: {kind: VirtualMachineInstance, plural: virtualmachineinstances}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
"""


def fetch(command, source):
    with tempfile.TemporaryDirectory() as folder:
        try:
            subprocess.run([*command, source], cwd=folder, check=True, capture_output=True,
                           timeout=120)
        except (OSError, subprocess.SubprocessError):
            sys.exit(f"{command[0]} cannot fetch {source}")
        content = next(pathlib.Path(folder).iterdir()).read_bytes()
    if hashlib.sha256(content).hexdigest() != SHA256[source]:
        sys.exit(f"{source} has another checksum")
    return content


def from_release():
    text = fetch(["curl", "-fsLO", "--connect-timeout", "10"], RELEASE).decode()
    return re.search(r'"virtualmachineinstance": `(.*?)`', text, re.S)[1]


def from_types():
    with tarfile.open(fileobj=io.BytesIO(fetch(["npm", "pack"], TYPES))) as package:
        text = package.extractfile("package/dist/kubevirt/index.d.ts").read().decode()
    interfaces = dict(re.findall(r"^interface (\w+) \{(.*?)^\}", text, re.S | re.M))

    def schema(name):
        if name in ("string", "boolean", "number"):
            return {"type": name}
        if name.startswith("Array<"):
            return {"type": "array", "items": schema(name[6:-1])}
        if name not in interfaces:
            return {"x-kubernetes-preserve-unknown-fields": True}
        # A reserved word has an underscore before it.
        fields = re.findall(r"^    _?(\w+)(\??): ([^;\n]+)", interfaces[name], re.M)
        return {"type": "object", "properties": {key: schema(kind) for key, _, kind in fields},
                "required": [key for key, optional, _ in fields if not optional]}

    root = schema("V1VirtualMachineInstance")
    root["properties"]["metadata"] = {"type": "object"}
    return "openAPIV3Schema: " + json.dumps(root)


SOURCES = {"release": from_release, "types": from_types}
print(HEAD + textwrap.indent(SOURCES[sys.argv[1]](), 6 * " "))

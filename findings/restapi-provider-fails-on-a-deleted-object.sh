#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# terraform-provider-restapi 3.0.0 with OpenTofu 1.11.5 (conda-forge): after an object is deleted by
# hand, `tofu plan` fails instead of planning to create it again.
#
# A provider that reads a resource and gets the status 404 should remove it from the state. This one
# stops with an error about JSON, also if the answer's body is valid JSON. Only `tofu state rm`
# helps. The server below keeps one object in a file.
#
# Output seen, the exit status of `tofu plan -detailed-exitcode` and its verdict:
#   as created: 0 No changes
#   deleted by hand: 1 Error: Invalid JSON String Value
#   after state rm: 2 Plan: 1 to add
#
# Needs micromamba and python3. Exit status 1: the provider behaves differently now. 77: it cannot
# run here.
set -euo pipefail
command -v micromamba >/dev/null || { echo "needs micromamba"; exit 77; }
folder=$(mktemp -d)
server=
trap '[[ ! $server ]] || kill "$server"; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create -y -q -r "$folder/mamba" -p "$folder/env" -c conda-forge opentofu=1.11.5 \
    terraform-provider-restapi=3.0.0 >mamba.log 2>&1 || { tail -n 1 mamba.log; exit 77; }
mkdir -p plugins/registry.opentofu.org/mastercard work
cp -r env/plugins/*/*/restapi plugins/registry.opentofu.org/mastercard/

cat >server.py <<'END'
import http.server
import os


class Things(http.server.BaseHTTPRequestHandler):
    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        with open("thing", "wb") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])))
        self.do_GET()

    def do_GET(self):
        if not os.path.exists("thing"):
            return self.answer(404, b'{"error": "not found"}')
        with open("thing", "rb") as file:
            return self.answer(200, file.read())


server = http.server.HTTPServer(("127.0.0.1", 0), Things)
print(server.server_port, flush=True)
server.serve_forever()
END
mkfifo port
python3 server.py >port 2>server.log &
server=$!
number=$(head -n 1 port)
cat >work/main.tf <<END
terraform {
  required_providers {
    restapi = { source = "Mastercard/restapi" }
  }
}
provider "restapi" { uri = "http://127.0.0.1:$number" }
resource "restapi_object" "thing" {
  path = "/things"
  data = jsonencode({ id = "one" })
}
END
export HOME=$folder TF_CLI_CONFIG_FILE=/dev/null TF_CLI_ARGS=-no-color no_proxy='*' NO_PROXY='*'
tofu() { env/bin/tofu -chdir=work "$@" >log 2>&1 </dev/null; }
plan() {
    local status=0
    tofu plan -detailed-exitcode || status=$?
    echo "$1: $status $(grep -m 1 -oE '^(No changes|Error: .*|Plan: [0-9]+ to add)' log)"
}
{ tofu init -plugin-dir "$folder/plugins" && tofu apply -auto-approve; } || { tail log; exit 77; }
{
    plan "as created"
    rm thing
    plan "deleted by hand"
    tofu state rm restapi_object.thing || :
    plan "after state rm"
} >out
cat out
diff - out <<'END' || { echo "the provider treats a deleted object otherwise now"; exit 1; }
as created: 0 No changes
deleted by hand: 1 Error: Invalid JSON String Value
after state rm: 2 Plan: 1 to add
END

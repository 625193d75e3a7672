#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-api: api/api.sh with a linter of OpenAPI and a slow client, and the scenario of all commands
# by dfwctl --server in a cluster.
HERE=$(cd "$(dirname "$0")" && pwd)
modules=$(mktemp -d) || exit 1
trap 'rm -rf "$modules"' EXIT
cp "$HERE"/openapi/package*.json "$modules/"
if (cd "$modules" && npm ci --ignore-scripts --engine-strict --no-audit) >/dev/null 2>&1; then
    export DFW_REDOCLY=$modules/node_modules/.bin/redocly DFW_NODE_MODULES=$modules/node_modules
else
    echo "ok - a linter accepts the description # SKIP needs npm, and Node.js 26 or later"
fi
status=0
DFW_API_SLOW=1 bash "$HERE/../api/api.sh" || status=1
DFW_THROUGH_API=1 bash "$HERE/../ctl/commands.sh" || status=1
exit $status

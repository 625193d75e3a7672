// SPDX-License-Identifier: GPL-2.0
/* A quarantine is the tag POLICY_QUARANTINE of a vport, so it is saved and migrates with it. */
#include "api/model/etag.h"
#include "operation.h"

static const struct field quarantine_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the vport"},
	{"dry_run", IS_BOOLEAN, "only check the change"},
	IF_MATCH_ARGUMENT("the vport"),
	FORCE_ARGUMENT,
};

static const struct field quarantine_fields[] = {
	{"name", IS_STRING, "name of the vport"},
	{"quarantined", IS_BOOLEAN, "true: it is in quarantine now"},
	{"changed", IS_BOOLEAN, "false: it was so before"},
};

#define QUARANTINE(name_, help_)          \
	{.name = name_,                   \
	 .help = help_,                   \
	 ARGUMENTS(quarantine_arguments), \
	 RESULT(quarantine_fields),       \
	 .writes = true,                  \
	 .route = ROUTE_OWNER,            \
	 .vport = "name",                 \
	 .asker = OPERATOR_HOST,          \
	 .runner = IN_DFWD}

const struct operation operation_quarantine = QUARANTINE("quarantine", "isolate a VM");
const struct operation operation_unquarantine = QUARANTINE("unquarantine", "undo `quarantine`");

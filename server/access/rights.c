// SPDX-License-Identifier: GPL-2.0
/* The operations that API users may call. Before you add one, make sure that it takes no path and
 * returns no file of the host. Before you open one to editors, review each of its fields that is
 * marked TENANT, and add a call to selftests/api/world_tenants.c. */
#include <string.h>

#include "ops/rpc/operation.h"
#include "server/access/rights.h"
#include "common/base/util.h"

/* clang-format off */
static const struct right rights[] = {
	/* Status and counters */
	{.operation = "service-list", .editor = true},
	{.operation = "quota", .editor = true},
	{.operation = "audit", .editor = true},
	{.operation = "report", .editor = true},
	{.operation = "report-path", .editor = true},
	{.operation = "status"},
	{.operation = "drift"},
	{.operation = "doctor"},

	/* Flows, drops and rules */
	{.operation = "flow-list", .editor = true},
	{.operation = "flow-kill", .editor = true, .needed = "vport"},
	{.operation = "flow-history", .editor = true},
	{.operation = "drops", .editor = true},
	{.operation = "watch", .editor = true},
	{.operation = "capture", .editor = true},
	{.operation = "rules", .editor = true},
	{.operation = "trace", .editor = true, .needed = "from to sender receiver"},
	{.operation = "flow-find"},
	{.operation = "flow-spread"},

	/* Vports. Only an operator gives out devices, addresses, profiles and modes. */
	{.operation = "vport-list", .editor = true},
	{.operation = "vport-show", .editor = true},
	{.operation = "vport-set", .editor = true},
	{.operation = "vm-list", .editor = true},
	{.operation = "vm-show", .editor = true},
	{.operation = "vm-set", .editor = true},
	{.operation = "vm-settle"},
	{.operation = "vm-forget"},
	{.operation = "quarantine", .editor = true},
	{.operation = "unquarantine"},
	{.operation = "quarantine-list"},
	{.operation = "vport-on"},
	{.operation = "vport-add"},
	{.operation = "vport-apply"},
	{.operation = "vport-confirm"},
	{.operation = "vport-readiness"},
	{.operation = "monitored-vports"},
	{.operation = "vport-del"},
	{.operation = "vport-grant"},

	/* Machines outside. Editors neither see nor change them. */
	{.operation = "machine-list"},
	{.operation = "machine-show"},
	{.operation = "machine-add"},
	{.operation = "machine-set"},
	{.operation = "machine-del"},
	{.operation = "machine-apply"},

	/* Groups */
	{.operation = "group-add", .editor = true, .changes_tiers = true},
	{.operation = "group-del", .editor = true, .changes_tiers = true},

	/* Policy. A host has one staged policy and one commit-confirm, which are for operators. */
	{.operation = "policy-text", .editor = true},
	{.operation = "policy-show", .editor = true},
	{.operation = "policy-check", .editor = true},
	{.operation = "policy-draft", .editor = true},
	{.operation = "policy-apply", .editor = true, .changes_tiers = true},
	{.operation = "policy-edit", .editor = true, .changes_tiers = true},
	{.operation = "rule-add", .editor = true, .changes_tiers = true},
	{.operation = "rule-del", .editor = true, .changes_tiers = true},
	{.operation = "policy-history", .editor = true},
	{.operation = "policy-diff", .editor = true},
	{.operation = "policy-drift", .editor = true},
	{.operation = "policy-test"},
	{.operation = "policy-lint"},
	{.operation = "policy-suggest"},
	{.operation = "policy-confirm"},
	{.operation = "policy-rollback", .editor = true, .changes_tiers = true},
	{.operation = "policy-stage"},
	{.operation = "stage-promote"},

	/* Hosts */
	{.operation = "uplink-add"},
	{.operation = "uplink-set"},
	{.operation = "uplink-del"},
	{.operation = "bridge-guard"},
	{.operation = "bridge-open"},
	{.operation = "routed-guard"},
	{.operation = "routed-open"},
	{.operation = "migrate-prepare"},
	{.operation = "migrate-start"},
	{.operation = "migrate-activate"},
	{.operation = "migrate-rollback"},
	{.operation = "migrate-status"},
	{.operation = "sync-status"},
	{.operation = "sync-counters"},
	{.operation = "cluster-status"},
	{.operation = "cluster-takeover"},
	{.operation = "cluster-maintenance"},
	{.operation = "cluster-leave"},
	{.operation = "shutdown"},

	/* Users */
	{.operation = "token-add"},
	{.operation = "token-list", .secret = true},
	{.operation = "token-revoke"},
	{.operation = "token-resume"},

	/* Parts of other operations that `dfwctl --server` calls */
	{.operation = "open-vports", .editor = true},
	{.operation = "dfwd-status"},
	{.operation = "host-counters"},
	{.operation = "host-rules"},
	{.operation = "host-flows"},
};
/* clang-format on */

/* Returns the rights for an operation that queries all hosts, or NULL. Such operations declare
 * their least role in the included list, and not in the table above. */
static const struct right *right_in_list(const char *operation)
{
	static const struct right of_role[] = {
		[VISIBLE_TO_OPERATOR] = {.secret = true},
		[VISIBLE_TO_VIEWER] = {},
		[VISIBLE_TO_TENANT] = {.editor = true},
	};
	const struct {
		const struct operation *row;
		enum visibility role;
	} listed[] = {
#define CLUSTER(process, name, role) {OPERATION(name), VISIBLE_TO_##role},
#define CALLER(name)
#define DFWD(name)
#define DFWSYNCD(name)
#include "ops/rpc/list.h"
	};

	for (size_t i = 0; i < ARRAY_SIZE(listed); i++)
		if (streq(listed[i].row->name, operation))
			return &of_role[listed[i].role];
	return NULL;
}

const struct right *right_find(const char *operation)
{
	for (size_t i = 0; operation && i < ARRAY_SIZE(rights); i++)
		if (strcmp(rights[i].operation, operation) == 0)
			return &rights[i];
	return right_in_list(operation);
}

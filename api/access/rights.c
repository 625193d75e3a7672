// SPDX-License-Identifier: GPL-2.0
/*
 * The operations that users may call. Before you add one, see to it that it takes no path, and
 * gives out no file of the host. For an editor, see to it that no argument reaches beyond the scope,
 * and that redact.c knows each member of the result that names a vport, a group or a rule.
 */
#include <string.h>

#include "rights.h"
#include "util.h"

#define FILTER	  "vport proto addr from to network port service numeric"
#define CAREFUL	  " dry_run if_match"
#define WRITING	  "comment wait_ms" CAREFUL
#define OF_OTHERS "notes vports rules" /* in the result of a new generation */

/* clang-format off */
static const struct right rights[] = {
	/* Status and counters */
	{.operation = "service-list", .concern = ABOUT_POLICY, .arguments = "word"},
	{.operation = "stats", .concern = ABOUT_PACKETS, .arguments = "vport"},
	{.operation = "audit", .concern = ABOUT_CHANGES,
	 .arguments = "last ago_ms operation match failed " "who"},
	{.operation = "status"},
	{.operation = "drift"},
	{.operation = "doctor"},

	/* Flows, drops and rules */
	{.operation = "flow-list", .concern = ABOUT_PACKETS,
	 .arguments = FILTER " state rule older_ms younger_ms min_rate sort most expired"},
	{.operation = "flow-kill", .concern = ABOUT_NOBODY, .arguments = FILTER, .needed = "vport"},
	{.operation = "flow-history", .concern = ABOUT_NOBODY,
	 .redacted = "more notes keys count reported_by",
	 .arguments = "ago_ms before_ms sum_by outside ends network addr proto port verdict "
		      "limit"},
	{.operation = "drops", .concern = ABOUT_PACKETS, .redacted = "advice",
	 .arguments = FILTER " rule reason ago_ms last hides advice"},
	{.operation = "watch", .concern = ABOUT_PACKETS,
	 .arguments = FILTER " flows verdicts drops count ms"},
	{.operation = "rules", .concern = ABOUT_RULES,
	 .arguments = "vport hits unused_ms only_hits"},
	{.operation = "trace", .concern = ABOUT_PACKETS, .redacted = "file line text steps",
	 .arguments = "from to service network flags query size", .needed = "from to"},
	{.operation = "flow-find"},

	/* Vports. Only an operator gives out devices, addresses, profiles and modes. */
	{.operation = "vport-list", .concern = ABOUT_VPORTS, .redacted = "conflict_text",
	 .arguments = "match on most skip"},
	{.operation = "vport-show", .concern = ABOUT_VPORTS, .arguments = "vport",
	 .redacted = "conflict_text held_why"},
	{.operation = "vport-set", .concern = ABOUT_VPORTS,
	 .arguments = "name tags tag_changes" CAREFUL},
	{.operation = "quarantine", .concern = ABOUT_VPORTS, .arguments = "name" CAREFUL},
	{.operation = "unquarantine"},
	{.operation = "vport-on"},
	{.operation = "vport-add"},
	{.operation = "vport-apply"},
	{.operation = "vport-confirm"},
	{.operation = "vport-del"},
	{.operation = "vport-grant"},

	/* Groups */
	{.operation = "group-list", .concern = ABOUT_GROUPS},
	{.operation = "group-show", .concern = ABOUT_GROUPS, .arguments = "name"},
	{.operation = "group-add", .concern = ABOUT_GROUPS,
	 .arguments = "name members seconds replace dry_run"},
	{.operation = "group-del", .concern = ABOUT_GROUPS,
	 .arguments = "name members seconds dry_run"},

	/* Policy. A confirmation, a rollback and the stage concern all of it. */
	{.operation = "policy-text", .concern = ABOUT_POLICY, .arguments = "to_edit unconfirmed"},
	{.operation = "policy-show", .concern = ABOUT_POLICY, .arguments = "to_edit unconfirmed"},
	{.operation = "policy-check", .concern = ABOUT_POLICY, .arguments = "main files"},
	{.operation = "policy-apply", .concern = ABOUT_POLICY, .redacted = OF_OTHERS,
	 .arguments = "main files " WRITING},
	{.operation = "policy-edit", .concern = ABOUT_POLICY, .redacted = OF_OTHERS,
	 .arguments = "main files base " WRITING},
	{.operation = "rule-add", .concern = ABOUT_POLICY, .redacted = OF_OTHERS,
	 .arguments = "rule tier before after first " WRITING},
	{.operation = "rule-del", .concern = ABOUT_POLICY, .redacted = OF_OTHERS,
	 .arguments = "rule tier " WRITING},
	{.operation = "policy-history", .concern = ABOUT_CHANGES, .redacted = "main"},
	{.operation = "policy-diff", .concern = ABOUT_NOBODY, .arguments = "before after",
	 .redacted = "remote local text nr_vports past_gone past_notes count reported_by"},
	{.operation = "policy-lint"},
	{.operation = "policy-suggest"},
	{.operation = "policy-confirm"},
	{.operation = "policy-rollback"},
	{.operation = "policy-stage"},
	{.operation = "stage-report"},
	{.operation = "stage-promote"},
	{.operation = "stage-discard"},

	/* Hosts */
	{.operation = "uplink-add"},
	{.operation = "uplink-set"},
	{.operation = "uplink-del"},
	{.operation = "uplink-list"},
	{.operation = "uplink-stats"},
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
	{.operation = "cluster-leave"},
	{.operation = "shutdown"},

	/* Users */
	{.operation = "token-add"},
	{.operation = "token-list", .secret = true},
	{.operation = "token-revoke"},

	/* Parts of other operations that `dfwctl --server` calls */
	{.operation = "open-vports", .concern = ABOUT_VPORTS},
	{.operation = "dfwd-status"},
	{.operation = "host-counters"},
	{.operation = "host-rules"},
	{.operation = "host-flows"},
};
/* clang-format on */

const struct right *right_find(const char *operation)
{
	for (size_t i = 0; operation && i < ARRAY_SIZE(rights); i++)
		if (strcmp(rights[i].operation, operation) == 0)
			return &rights[i];
	return NULL;
}

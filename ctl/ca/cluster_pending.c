// SPDX-License-Identifier: GPL-2.0
/* The command `cluster pending`: lists the invitations that are neither used nor revoked. */
#include "ctl/ca/authority.h"
#include "ctl/ca/results.h"
#include "ctl/cli/output.h"
#include "ctl/cli/table.h"
#include "libdfw/model/policy/bundle.h"

static enum exit_status find_pending(struct authority *authority, struct pending_result *result)
{
	if (!authority->daemon_answers) {
		print_error("dfwsyncd does not answer, so the CA cannot tell who has joined");
		return EXIT_UNREACHABLE;
	}
	list_for_each (host, &authority->index.hosts) {
		struct certificate invited;
		char deadline[32];

		if (!host->join_by)
			continue;
		if (authority_certificate(authority, host->certificate, &invited) != EXIT_DONE)
			return EXIT_FAILED;
		if (trust_bundle_admits(&authority->trust_bundle, &invited) < 0)
			continue;
		time_text(host->join_by, deadline);
		*list_push(&authority->arena, &result->invitations) = (struct pending_invitation){
			.host = host->name,
			.is_operator = host->roles & ROLE_OPERATOR,
			.deadline = arena_strdup(&authority->arena, deadline),
		};
	}
	return EXIT_DONE;
}

static enum exit_status run_cluster_pending(const struct invocation *call)
{
	static const struct column columns[] = {COLUMN("HOST"), COLUMN("ROLE"), COLUMN("DEADLINE")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_authority_ struct authority *authority = NULL;
	struct pending_result result = {};
	enum exit_status status = authority_open(call, &authority);

	if (status == EXIT_DONE)
		status = find_pending(authority, &result);
	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(record_encode(pending_result, &result));
	list_for_each (pending, &result.invitations) {
		table_cell(table, COLOR_BOLD, "%s", pending->host);
		table_cell(table, COLOR_NONE, "%s", pending->is_operator ? "operator" : "member");
		table_cell(table, COLOR_NONE, "%s", pending->deadline);
	}
	return finish_table(table);
}

const struct command cluster_pending_command = {
	.name = "cluster pending",
	.help = "on the CA's host: the invitations that have not been used",
	.details = "`cluster forget` withdraws one. Reusable invitations are not listed.",
	.signature = signature_of_pending_result,
	.run = run_cluster_pending,
};

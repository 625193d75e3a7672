// SPDX-License-Identifier: GPL-2.0
/* The command `audit`: lists the changes that were made on all hosts. */
#include "ops/audit/audit.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "ctl/cli/user_names.h"

#define USUAL_ACTIONS	50
#define MAX_HOSTS_NAMED 4
#define MAX_DIFF_LINES	2 /* in a table; CSV has all */

static const char *hosts_text(struct arena *arena, const struct audit_action *action)
{
	struct string_list hosts = {};

	*list_push(arena, &hosts) = action->entry.host;
	list_for_each (step, &action->steps)
		string_list_add(arena, &hosts, step->host);
	if (hosts.nr > MAX_HOSTS_NAMED)
		return arena_printf(arena, "%zu hosts", hosts.nr);
	return strings_joined(arena, &hosts, ",");
}

static const char *details_text(struct arena *arena, const struct audit_action *action, bool whole)
{
	char *rest = arena_strdup(arena, audit_diff_text(arena, &action->entry));
	struct string_list parts = {};
	size_t nr_more = 0;

	*list_push(arena, &parts) = audit_action_text(arena, action);
	while (rest && *rest) {
		const char *line = strsep(&rest, "\n");

		if (!whole && line[0] == '@')
			continue;
		if (!whole && parts.nr > MAX_DIFF_LINES)
			nr_more++;
		else
			*list_push(arena, &parts) = arena_printf(
				arena, "%c %s", line[0], line + 1 + strspn(line + 1, " \t"));
	}
	if (nr_more)
		*list_push(arena, &parts) = arena_printf(arena, "and %zu more", nr_more);
	return strings_joined(arena, &parts, " | ");
}

static enum exit_status print_audit(const struct invocation *call,
				    const struct audit_action_list *actions)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	  COLUMN("TIME"),    COLUMN("USER"),	COLUMN("FROM"),
		COLUMN("ACTION"), COLUMN("OUTCOME"), COLUMN("DETAILS"),
	};
	const bool in_cluster = actions->nr && actions->items[0].entry.host[0];
	_cleanup_table_ struct table *table =
		host_table_new(call, columns, ARRAY_SIZE(columns), in_cluster);
	_cleanup_arena_ struct arena users_arena = {};
	struct string_list users = {};

	list_for_each (action, actions)
		string_list_add(&users_arena, &users, action->entry.who);
	list_for_each (action, actions) {
		_cleanup_arena_ struct arena arena = {};

		if (in_cluster)
			text_cell(table, hosts_text(&arena, action));
		table_cell(table, COLOR_NONE, "%.19sZ", action->entry.time);
		text_cell(table, user_name(&arena, &users, action->entry.who));
		text_cell(table, action->entry.from);
		text_cell(table, action->name);
		text_cell(table, enum_name(&type_audit_outcome, action->entry.outcome));
		text_cell(table, details_text(&arena, action, given(call, "--csv")));
	}
	return finish_table(table);
}
RESULT_PRINTER(audit, print_audit);

static enum exit_status run_audit(const struct invocation *call)
{
	json_t *arguments = given_arguments(call, "audit");

	if (!given(call, "--last") && !given(call, "--since"))
		json_object_set_new(arguments, "last", json_integer(USUAL_ACTIONS));
	return run_operation(call, arguments, print_audit_stub);
}

static const struct option_spec audit_options[] = {
	COUNT_OPTION("--last", "only the most recent N (default: 50, or all with --since)"),
	SINCE_OPTION,
	BEFORE_OPTION,
	TEXT_OPTION("--user", "NAME", "only users with this prefix, such as ann@", .key = "who"),
	TEXT_OPTION("--operation", "NAME",
		    "only actions with this prefix, such as vport or policy"),
	TEXT_OPTION("--match", "TEXT",
		    "only entries with this text, such as a vport or an address"),
	{.name = "--failed", .help = "only requests that failed or were refused"},
	HOST_OPTION,
};

const struct command audit_command = {
	.name = "audit",
	OPTIONS(audit_options),
	.details = "Each host logs the changes that it makes or refuses, with old and new values, "
		   "or up to 24 KiB of a policy's diff. FROM is authenticated by the host's "
		   "certificate, and USER is what that host reports. The entries of an unreachable "
		   "or former host come from another's copy of up to 8 MiB, with the exit status "
		   "4.\n"
		   "A host keeps 32 MiB of changes and 8 MiB of failures. A full log drops entries "
		   "older than 400 days, then those of the user who has the most; the exit status "
		   "is 4 if these could have matched. Root can alter the log, so forward dfwd's "
		   "lines with \"audit:\" to a log server for evidence.",
	.operation = "audit",
	.run = run_audit,
};

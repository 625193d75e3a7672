// SPDX-License-Identifier: GPL-2.0
/* The command `audit`: lists the changes that were made on all hosts. */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

#define USUAL_ENTRIES 50

static void cell_second(struct table *table, const json_t *entry, const char *key)
{
	table_cell(table, COLOR_NONE, "%.19sZ", json_text_or(entry, key, "?"));
}

static void cell_details(struct table *table, const json_t *entry, const char *key)
{
	_cleanup_json_ json_t *details = json_copy(json_object_get(entry, key));
	_cleanup_free_ char *text = NULL;

	json_object_set(details, "changes", json_object_get(entry, "changes"));
	json_object_set(details, "generation", json_object_get(entry, "generation"));
	json_object_set(details, "error", json_object_get(entry, "error"));
	text = json_dumps(details, JSON_EMBED);
	table_cell(table, COLOR_NONE, "%s", string_or(text, ""));
}

static enum exit_status print_audit(const struct invocation *call, const json_t *entries)
{
	static const struct json_column columns[] = {
		LEFT_COLUMN("TIME", "time", cell_second),
		HOST_COLUMN,
		TEXT_COLUMN("USER", "who"),
		TEXT_COLUMN("FROM", "from"),
		TEXT_COLUMN("OPERATION", "operation"),
		TEXT_COLUMN("OUTCOME", "outcome"),
		LEFT_COLUMN("DETAILS", "arguments", cell_details),
		{},
	};

	return print_rows_of(call, columns, entries);
}

static enum exit_status run_audit(const struct invocation *call)
{
	json_t *arguments = given_arguments(call, "audit");

	if (!given(call, "--last") && !given(call, "--since"))
		json_object_set_new(arguments, "last", json_integer(USUAL_ENTRIES));
	return run_operation(call, arguments, print_audit);
}

static const struct option_spec audit_options[] = {
	COUNT_OPTION("--last", "only the newest N (50; with --since all)"),
	DURATION_OPTION("--since", "TIME", "only entries not older than this: 90s, 10m, 2h, 3d",
			.key = "ago"),
	TEXT_OPTION("--user", "NAME", "only users whose name begins so: ann@", .key = "who"),
	TEXT_OPTION("--operation", "NAME", "only operations whose name begins so: vport, policy"),
	TEXT_OPTION("--match", "TEXT",
		    "only entries with this text, such as a vport or an address"),
	{.name = "--failed", .help = "only requests that failed or were refused"},
	HOST_OPTION,
};

const struct command audit_command = {
	.name = "audit",
	OPTIONS(audit_options),
	.details =
		"Each host records the requests for changes that it carries out or refuses. This "
		"command joins the hosts' records by time. FROM is proven by a certificate; USER "
		"is the claim of that host. Dry runs, and requests that change nothing, are left "
		"out.\n"
		"For a host that does not answer, it lists only that host's decisions from "
		"the cluster log, and says that its other changes are missing.\n"
		"A host keeps 4 to 8 MiB of changes, at least 20,000 ordinary ones, and as much "
		"of failures. Each entry also goes to dfwd's log, after the word \"audit:\". Root "
		"can alter the records of its own host, so forward that log if you need proof.",
	.operation = "audit",
	.run = run_audit,
};

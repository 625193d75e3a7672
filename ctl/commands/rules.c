// SPDX-License-Identifier: GPL-2.0
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

#define RULE_COLUMNS                                                                          \
	LEFT_COLUMN("RULE", "name", cell_bold), LEFT_COLUMN("ACTION", "action", cell_action), \
		RIGHT_COLUMN("PACKETS", "packets", cell_quantity),                            \
		RIGHT_COLUMN("BYTES", "bytes", cell_quantity),                                \
		RIGHT_COLUMN("FLOWS", "flows", cell_quantity),                                \
		RIGHT_COLUMN("LAST HIT", "last_hit_ms", cell_duration)

static void cell_action(struct table *table, const json_t *rule, const char *key)
{
	const char *action = json_text_or(rule, key, "-");

	table_cell(table,
		   strcmp(action, "allow") == 0	   ? COLOR_GREEN
		   : strcmp(action, "drop") == 0   ? COLOR_RED
		   : strcmp(action, "reject") == 0 ? COLOR_YELLOW
						   : COLOR_NONE,
		   "%s", action);
}

/* The time left follows the text as a comment. */
static void cell_rule_text(struct table *table, const json_t *rule, const char *key)
{
	const json_int_t left = json_number(rule, "left_s");
	char text[DURATION_TEXT_LEN];

	if (!json_is_integer(json_object_get(rule, "left_s")))
		cell_text(table, rule, key);
	else if (left > 0 && left < INT64_MAX / 1000)
		table_cell(table, COLOR_NONE, "%s  # %s left", json_text_or(rule, key, "-"),
			   duration_text(left * 1000, text));
	else
		table_cell(table, COLOR_YELLOW, "%s  # ended", json_text_or(rule, key, "-"));
}

static enum exit_status run_rules(const struct invocation *call)
{
	static const struct json_column of_vport[] = {
		TEXT_COLUMN("DIR", "direction"),
		RIGHT_COLUMN("SLOT", "slot", cell_number),
		RULE_COLUMNS,
		LEFT_COLUMN("TEXT", "text", cell_rule_text),
		{},
	};
	static const struct json_column of_sums[] = {
		TEXT_COLUMN("DIR", "direction"),
		RULE_COLUMNS,
		RIGHT_COLUMN("VPORTS", "vports", cell_number),
		LEFT_COLUMN("TEXT", "text", cell_rule_text),
		{},
	};
	_cleanup_json_ json_t *rules = NULL;
	const enum exit_status status = call_command(call, &rules);

	if (status != EXIT_DONE || (given_argument(call) && !given(call, "--hits")))
		return status ?: print_rows_of(call, of_vport, rules);
	return call->json ? print_json(json_incref(rules)) : print_rows_of(call, of_sums, rules);
}

static const struct option_spec rules_options[] = {
	IDLE_NUMERIC_OPTION,
	{.name = "--hits",
	 .help = "with VPORT: add the hits on all hosts where the vport has been"},
	DURATION_OPTION(
		"--unused", "TIME",
		"without VPORT: only rules that are at least this old, and that no packet has "
		"hit since (30d)"),
};

const struct command rules_command = {
	.name = "rules",
	.argument = {.name = "VPORT",
		     .help = "name of the vport (the whole policy)",
		     .check = check_vport,
		     .completion = COMPLETE_VPORT,
		     .optional = true},
	OPTIONS(rules_options),
	.details =
		"Rules are listed in the order of evaluation, the default last. Hits of previous "
		"generations of the same rule and action are included. A rule that ends has its "
		"time left "
		"after its text. A rule that is only about the addresses of other machines is left "
		"out "
		"until it has a hit. A vport without a policy has no "
		"rules. For a vport of another host, that host is asked.\n"
		"Without VPORT each rule of the policy is shown once, with its hits on all "
		"vports, in a cluster those of all hosts. VPORTS 0 means that no vport has the "
		"rule. These hits are kept when vports are deleted or move, and across a reboot.",
	.operation = "rules",
	.run = run_rules,
};

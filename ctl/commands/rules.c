// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "policy_file.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "rules_cluster.h"
#include "api/pins/view.h"
#include "api/pins/view_json.h"
#include "api/pins/view_pins.h"
#include "options.h"

struct rule_listing {
	struct policy *policy; /* NULL: its text is not there */
	struct json_stream stream;
	struct table *table; /* NULL: JSON is wanted */
	uint64_t now_ns;
};

/* Returns the policy that the kernel enforces, not a newer saved one. NULL: its text is missing. */
static struct policy *read_policy_of_rules(const struct invocation *call)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_json_ json_t *bundle = NULL;
	struct policy *policy = NULL;
	struct dfw_revision revision;
	struct dfw_layout layout;

	if (view_active(call->instance, &layout, &revision) < 0 ||
	    bundle_saved(call->instance, revision.generation, &bundle) < 0 ||
	    bundle_parse(bundle_meant(bundle), &policy, &errors) < 0)
		return NULL;
	return policy;
}

/* malloc'd, or NULL. */
static char *rule_text(const struct rule_listing *listing, const struct view_rule *rule)
{
	const struct dfw_rule_info *info = &rule->info;
	char *text = NULL;

	if (listing->policy && policy_rule_text(listing->policy, info->id, &text) == 0)
		return text;
	/* "default in drop log": all that a default can say is in the kernel. */
	if ((info->flags & DFW_RULE_DEFAULT) &&
	    asprintf(&text, "%.*s %s%s", (int)sizeof(info->name), info->name,
		     action_name(info->action), info->flags & DFW_RULE_LOG ? " log" : "") >= 0)
		return text;
	return NULL;
}

static void rule_row(const struct rule_listing *listing, int direction, size_t slot,
		     const struct view_rule *rule, const char *text)
{
	struct table *table = listing->table;
	const char *action = action_name(rule->info.action);
	char quantity[QUANTITY_TEXT_LEN], ago[DURATION_TEXT_LEN];

	table_cell(table, COLOR_NONE, "%s", direction_name(direction));
	table_cell(table, COLOR_NONE, "%zu", slot);
	table_cell(table, COLOR_BOLD, "%.*s", (int)sizeof(rule->info.name), rule->info.name);
	table_cell(table, action_color(action), "%s", action);
	table_cell(table, COLOR_NONE, "%s", quantity_text(rule->hits.packets, quantity));
	table_cell(table, COLOR_NONE, "%s", quantity_text(rule->hits.bytes, quantity));
	table_cell(table, COLOR_NONE, "%s", quantity_text(rule->hits.flows, quantity));
	table_cell(table, COLOR_NONE, "%s",
		   duration_text(rule_last_hit_ms(rule, listing->now_ns), ago));
	table_cell(table, COLOR_NONE, "%s", text ? text : "-");
}

static int list_direction(const struct invocation *call, const char *vport, int direction,
			  struct rule_listing *listing)
{
	_cleanup_free_ struct view_rule *rules = NULL;
	struct dfw_ruleset header;
	size_t nr = 0;
	int r = view_rules(call->instance, vport, direction, &rules, &nr, &header);

	if (r < 0)
		return r;
	listing->now_ns = monotonic_ns();
	for (size_t i = 0; i < nr; i++) {
		_cleanup_free_ char *text = rule_text(listing, &rules[i]);

		if (listing->table)
			rule_row(listing, direction, i, &rules[i], text);
		else
			json_stream_add(&listing->stream, rule_to_json(direction, i, &rules[i],
								       text, listing->now_ns));
	}
	return 0;
}

static void json_row(struct table *table, const json_t *rule)
{
	const json_t *hit = json_object_get(rule, "last_hit_ms");
	const char *action = json_text(rule, "action"), *text = json_text(rule, "text");
	char quantity[QUANTITY_TEXT_LEN], ago[DURATION_TEXT_LEN];

	table_cell(table, COLOR_NONE, "%s", json_text(rule, "direction"));
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(rule, "slot"));
	table_cell(table, COLOR_BOLD, "%s", json_text(rule, "name"));
	table_cell(table, action_color(action), "%s", action);
	table_cell(table, COLOR_NONE, "%s",
		   quantity_text((uint64_t)json_number(rule, "packets"), quantity));
	table_cell(table, COLOR_NONE, "%s",
		   quantity_text((uint64_t)json_number(rule, "bytes"), quantity));
	table_cell(table, COLOR_NONE, "%s",
		   quantity_text((uint64_t)json_number(rule, "flows"), quantity));
	table_cell(table, COLOR_NONE, "%s",
		   duration_text(json_is_integer(hit) ? json_integer_value(hit) : -1, ago));
	table_cell(table, COLOR_NONE, "%s", text ? text : "-");
}

/* Lists the rules of a vport on another host. */
static enum exit_status list_elsewhere(const struct invocation *call, const char *vport,
				       struct table *table)
{
	_cleanup_json_ json_t *rules = NULL;
	enum exit_status status = rules_elsewhere(call, vport, &rules);
	const json_t *rule;
	size_t i;

	if (status != EXIT_DONE)
		return status;
	if (!table)
		return print_json(json_incref(rules));
	json_array_foreach (rules, i, rule)
		json_row(table, rule);
	return finish_table(table);
}

static enum exit_status run_rules(const struct invocation *call)
{
	static const struct column columns[] = {
		COLUMN("DIR"),	  NUMBERS("SLOT"),     COLUMN("RULE"),
		COLUMN("ACTION"), NUMBERS("PACKETS"),  NUMBERS("BYTES"),
		NUMBERS("FLOWS"), NUMBERS("LAST HIT"), COLUMN("TEXT"),
	};
	_cleanup_table_ struct table *table =
		call->json ? NULL : table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_policy_ struct policy *policy = read_policy_of_rules(call);
	struct rule_listing listing = {.policy = policy, .table = table};
	const char *vport = given_argument(call);

	if (!call->json && !table)
		return no_memory();
	if (vport && given(call, "--unused")) {
		complain("rules: --unused applies to the whole policy: omit the vport");
		return EXIT_INPUT;
	}
	if (!vport || given(call, "--hits"))
		return rules_summed(call, vport, policy);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		int r = list_direction(call, vport, direction, &listing);

		if (r == -ENOENT && direction == 0 && in_cluster(call->instance))
			return list_elsewhere(call, vport, table);
		if (r < 0)
			return view_failed(call, vport, r);
	}
	return table ? finish_table(table) : json_stream_end(&listing.stream);
}

static const struct option_spec rules_options[] = {
	NUMERIC_OPTION,
	{.name = "--hits",
	 .help = "with VPORT: add the hits on all hosts where the vport has been"},
	{.name = "--unused",
	 .argument = "TIME",
	 .help = "without VPORT: only rules that are at least this old, and that no packet has "
		 "hit since (30d)",
	 .check = check_duration},
};

static const struct field_spec rules_fields[] = {
	{"direction", "\"in\": to the VM, \"out\": from it"},
	{"slot", "place in the order of rules of that direction, from 0; the default is the last"},
	{"id", "stable id: it stays when rules around it come and go"},
	{"name", "\"tier/name\", or \"default in\", \"default out\""},
	{"action", "allow, drop, reject or pass"},
	{"text", "the rule in the language; null when dfwd's copy of the policy is not there"},
	{"packets", "packets that it decided, including all packets of its flows"},
	{"bytes", "their IP bytes"},
	{"flows", "flows it allowed"},
	{"last_hit_ms", "time since the last of these packets; null: never"},
	{"on_change", "revalidate, keep or kill"},
	{"log", "true: verdicts are logged"},
	{"stateless", "true: it makes no flows"},
	{"default", "true: it applies when no rule matches"},
	{"max_flows", "limit on its live flows, 0: none"},
	{"new_per_second", "limit on its new flows, 0: none"},
	{"vports", "with --hits: how many vports have it"},
	{"since_ms", "upper bound of the rule's age; without VPORT only"},
};

const struct command rules_command = {
	.name = "rules",
	.argument = {.name = "VPORT",
		     .help = "name of the vport (the whole policy)",
		     .check = check_vport,
		     .completion = COMPLETE_VPORT,
		     .optional = true},
	OPTIONS(rules_options),
	.help = "the rules in force, read back from the kernel, with hits",
	.details =
		"Rules are listed in the order of evaluation, the default last. Hits of former "
		"generations of the same rule are included. A vport without a policy has no "
		"rules. For a vport of another host, that host is asked.\n"
		"Without VPORT each rule of the policy is shown once, with its hits on all "
		"vports, in a cluster those of all hosts. VPORTS 0 means that no vport has the "
		"rule. These hits are kept when vports are deleted or move, and across a reboot.",
	.json = "An array of objects. Without VPORT, or with --hits, they have the field vports, "
		"and lack slot, on_change, log, stateless and the limits:",
	FIELDS(rules_fields),
	.run = run_rules,
};

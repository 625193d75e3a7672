// SPDX-License-Identifier: GPL-2.0
/* policy diff, policy apply --dry-run, policy lint, stage report */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "policy.h"

#define MAX_NAMES 8 /* vports or hosts in a line; -j lists all */

/* Turns the name of a policy into an argument of the operations. Shows a file's errors. */
static enum exit_status policy_argument(const char *name, bool file, json_t **argument)
{
	if (file || (strcmp(name, "active") != 0 && !is_number(name)))
		return bundle_read(name, NULL, false, argument);
	*argument =
		is_number(name) ? json_integer((json_int_t)number_value(name)) : json_string(name);
	return EXIT_DONE;
}

/* ---- Flows that would end -------------------------------------------------------------------- */

static enum exit_status print_endings(const struct invocation *call, const json_t *result)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),       COLUMN("PROTO"), COLUMN("SOURCE"),
		COLUMN("DESTINATION"), COLUMN("RULE"),	COLUMN("THEN"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *flows = json_object_get(result, "flows"), *flow;
	const char *where = answer_was_incomplete() ? " on the hosts that answered" : "";
	const json_int_t nr = json_number(result, "ends");
	json_int_t uncertain = 0;
	size_t i;

	if (!nr) {
		printf("\nno active flow would end%s\n", where);
		return EXIT_DONE;
	}
	json_array_foreach (flows, i, flow)
		uncertain += json_object_get(json_object_get(flow, "after"), "uncertain") != NULL;
	printf("\n%lld active flow%s %s end%s%s:\n", nr, plural(nr),
	       uncertain == nr ? "may"
	       : uncertain     ? "would or may"
			       : "would",
	       where, nr > (json_int_t)json_array_size(flows) ? ", among them" : "");
	json_array_foreach (flows, i, flow) {
		const json_t *after = json_object_get(flow, "after");

		table_cell(table, COLOR_BOLD, "%s%s%s", json_text_or(flow, "vport", "?"),
			   json_text(flow, "host") ? "@" : "", json_text_or(flow, "host", ""));
		table_cell(table, COLOR_NONE, "%s", json_text_or(flow, "proto", "?"));
		cell_end(table, flow, "src");
		cell_end(table, flow, "dst");
		table_cell(table, COLOR_NONE, "%s", json_text_or(flow, "rule", "?"));
		if (json_is_true(json_object_get(after, "killed")))
			table_cell(table, COLOR_RED, "on-change kill");
		else if (json_object_get(after, "uncertain"))
			table_cell(table, COLOR_RED,
				   "may end: a match field of the answers decides");
		else if (json_text(after, "cause"))
			table_cell(table, COLOR_RED, "end: %s", json_text(after, "cause"));
		else
			table_cell(table, COLOR_RED, "%s by %s", json_text_or(after, "action", "?"),
				   json_text_or(after, "rule", "?"));
	}
	return finish_table(table);
}

/* ---- policy diff ----------------------------------------------------------------------------- */

static void print_vport_names(const json_t *diff, const json_t *names)
{
	size_t nr = json_array_size(names), max = nr > MAX_NAMES + 1 ? MAX_NAMES : nr;

	if ((json_int_t)nr == json_number(diff, "nr_vports") && nr > 1) {
		printf("all %zu vports", nr);
		return;
	}
	for (size_t i = 0; i < max; i++)
		printf("%s%s", i ? ", " : "", json_string_value(json_array_get(names, i)));
	if (max < nr)
		printf(" and %zu more", nr - max);
}

static void print_other_profiles(const json_t *result)
{
	const json_t *profiles = json_object_get(result, "profiles");

	if (!json_array_size(profiles))
		return;
	print_vport_names(result, profiles);
	printf(": the profile has other settings, which can change verdicts\n");
}

static const char *past(const json_t *side)
{
	const char *action = json_text(side, "action");

	return !strcmp(action, "allow")	 ? "allowed"
	       : !strcmp(action, "drop") ? "dropped"
					 : "rejected";
}

static void print_change(const struct invocation *call, const json_t *change)
{
	const json_t *before = json_object_get(change, "before"),
		     *after = json_object_get(change, "after");
	const char *color = strcmp(past(after), "allowed") == 0 ? "\033[32m" : "\033[31m";

	printf("    %s\n        %s by %s; %sthen %s by %s%s\n", json_text(change, "text"),
	       past(before), json_text(before, "rule"), call->color ? color : "", past(after),
	       json_text(after, "rule"), call->color ? "\033[0m" : "");
}

static void print_host_names(const char *before, const json_t *names)
{
	const size_t nr = json_array_size(names);

	for (size_t i = 0; i < nr && i < MAX_NAMES; i++) {
		const char *name = json_string_value(json_array_get(names, i));

		printf("%s%s", i ? ", " : before, strcmp(name, "*") == 0 ? "all names" : name);
	}
	if (nr > MAX_NAMES)
		printf(" and %zu more", nr - MAX_NAMES);
}

static void print_queries(const json_t *diff, const json_t *queries)
{
	const char *when = json_text(queries, "when");

	print_vport_names(diff, json_object_get(queries, "vports"));
	print_host_names(", DNS queries:\n    for ", json_object_get(queries, "names"));
	print_host_names(", but not for ", json_object_get(queries, "except"));
	printf("%s%s\n        %s\n", when ? ", " : "", when ?: "",
	       json_is_true(json_object_get(queries, "refused"))
		       ? "may be asked; then refused by guard-dns"
		       : "refused by guard-dns; then may be asked");
}

/* Prints the changes of the same vports and direction together, and removes them from `diff`. */
static void print_changes(const struct invocation *call, json_t *diff)
{
	json_t *changes = json_object_get(diff, "changes");
	const json_t *profiles = json_object_get(diff, "profiles");
	const json_t *queries = json_object_get(diff, "queries");
	const json_t *resolvers = json_object_get(diff, "resolvers");

	if (!json_array_size(changes) && !json_array_size(profiles) && !json_array_size(queries) &&
	    !json_array_size(resolvers) && json_is_true(json_object_get(diff, "complete")))
		printf("no packet gets another verdict\n");
	while (json_array_size(changes)) {
		_cleanup_json_ json_t *first = json_incref(json_array_get(changes, 0));
		const char *direction = json_text(first, "direction");

		print_vport_names(diff, json_object_get(first, "vports"));
		printf(", %s:\n", strcmp(direction, "in") == 0 ? "to the VM" : "from the VM");
		for (size_t i = 0; i < json_array_size(changes); i++) {
			const json_t *change = json_array_get(changes, i);

			if (strcmp(direction, json_text(change, "direction")) != 0 ||
			    !json_equal(json_object_get(first, "vports"),
					json_object_get(change, "vports")))
				continue;
			print_change(call, change);
			json_array_remove(changes, i--);
		}
	}
	for (size_t i = 0; i < json_array_size(queries); i++)
		print_queries(diff, json_array_get(queries, i));
	if (json_array_size(resolvers)) {
		print_vport_names(diff, resolvers);
		printf(": other resolvers are trusted, which can change the verdicts by name\n");
	}
	if (json_is_false(json_object_get(diff, "complete")))
		printf("and more: the policies differ in too much to list all of it\n");
	print_other_profiles(diff);
}

enum exit_status print_policy_diff(const struct invocation *call, json_t *before, json_t *after)
{
	_cleanup_arena_ struct arena arena = {};
	struct past_traffic past;
	_cleanup_json_ json_t *diff = NULL;
	enum exit_status status =
		call_operation(call, "policy-diff",
			       json_pack("{s:o, s:o}", "before", before, "after", after), &diff);

	if (status != EXIT_DONE || call->json)
		return status ?: print_json(json_incref(diff));
	print_changes(call, diff);
	if (json_text(diff, "lockout"))
		complain("warning: %s", json_text(diff, "lockout"));
	if (!json_is_array(json_object_get(diff, "flows")))
		return EXIT_DONE;
	if (decode_result(&type_past_traffic, diff, &arena, &past) != EXIT_DONE)
		return EXIT_FAILED;
	return print_endings(call, diff) ?: print_past_traffic(call, &past);
}

enum exit_status diff_policies(const struct invocation *call, const char *before, const char *after,
			       bool file)
{
	_cleanup_json_ json_t *first = NULL, *second = NULL;

	return policy_argument(before, false, &first)
		       ?: policy_argument(after, file, &second)
				  ?: print_policy_diff(call, TAKE_PTR(first), TAKE_PTR(second));
}

static enum exit_status run_policy_diff(const struct invocation *call)
{
	return diff_policies(call, call->arguments[0], call->arguments[1], false);
}

#define POLICY_SIDE(letter)                                           \
	{.name = (letter),                                            \
	 .help = "a file, the number of a generation, or \"active\"", \
	 .check = check_policy,                                       \
	 .completion = COMPLETE_FILE}

const struct command policy_diff_command = {
	.name = "policy diff",
	.argument = POLICY_SIDE("A"),
	.more = POLICY_SIDE("B"),
	.help = "which packets, and which active flows, another policy decides differently",
	.details =
		"A and B are each a file, the number of a generation, or \"active\", the policy "
		"active. The command compares verdicts, so a difference in wording is not a "
		"change. It covers the vports of all hosts, and group members added at run time.\n"
		"A stopped VM counts as running. Changes that exist only while its addresses are "
		"in "
		"ambiguous follow, with the words \"while VMs are stopped\".\n"
		"When A is \"active\", all hosts are asked for active flows, and those that would "
		"end are listed with the rule that allows them and the one that would not.\n"
		"The flow log is replayed, too: traffic that A allows and B would have "
		"blocked is listed with its last time. Each row of the history is judged by one "
		"packet, with today's vports, at its first and its last time. The gaps of the "
		"history are named; less than a week is one.\n"
		"Logging and limits are not compared. Packets that SpoofGuard drops are left out. "
		"Vports whose profile changes are named. So are the names that guard-dns lets a "
		"vport ask for in only one of the policies.",
	.operation = "policy-diff",
	.run = run_policy_diff,
};

/* ---- policy lint ----------------------------------------------------------------------------- */

static enum exit_status print_lint(const struct invocation *call, const json_t *lint)
{
	const json_int_t unsure = json_number(lint, "unsure");
	const json_t *finding;
	size_t i;

	(void)call;
	json_array_foreach (json_object_get(lint, "findings"), i, finding)
		printf("%s:%u:%u: %s: %s: %s\n", json_text_or(finding, "file", "policy"),
		       (unsigned int)json_number(finding, "line"),
		       (unsigned int)json_number(finding, "column"), json_text(finding, "kind"),
		       json_text(finding, "name"), json_text(finding, "text"));
	if (unsure)
		printf("%lld rule%s could not be judged: too many others overlap %s\n", unsure,
		       plural(unsure), unsure == 1 ? "it" : "them");
	else if (!i)
		puts("nothing found");
	return EXIT_DONE;
}

static enum exit_status run_policy_lint(const struct invocation *call)
{
	_cleanup_json_ json_t *policy = NULL;

	return policy_argument(given_argument(call) ?: "active", false, &policy)
		       ?: run_operation(call, json_pack("{s:O}", "policy", policy), print_lint);
}

const struct command policy_lint_command = {
	.name = "policy lint",
	.argument =
		{.name = "POLICY",
		 .help = "a file, the number of a generation, or \"active\" (the active policy)",
		 .check = check_policy,
		 .completion = COMPLETE_FILE,
		 .optional = true},
	.details = "Each rule is checked against the packets that reach it on any vport of any "
		   "host, at all times from now on. "
		   "never: no packet matches it, or it has ended. shadowed: rules before it decide "
		   "all "
		   "packets that it matches. redundant: without it, later rules or the default "
		   "would decide the same; each rule is judged alone, so run the command again "
		   "after you remove one. conflict: a rule with another action decides a part of "
		   "it, and neither is an exception of the other. wide: it lets every address in "
		   "to every service, or it allows all but some vports, which takes in the whole "
		   "internet. empty: a group without address or vport. nameless: it has "
		   "server-name for a protocol that begins with no hello, such as SMTP. dns: "
		   "guard-dns refuses every query of a vport, the rule lets DNS over TLS or HTTPS "
		   "evade that guard, or it does nothing but let its names be asked. "
		   "resolver: it has host names, but no rule names a resolver for a vport.\n"
		   "A stopped VM counts as running. But a rule is not called never, shadowed or "
		   "redundant if it matters while that VM's addresses are ambiguous.",
	.operation = "policy-lint",
	.run = run_policy_lint,
};

/* ---- stage report ---------------------------------------------------------------------------- */

static void side_cell(struct table *table, const json_t *side)
{
	bool allowed = json_is_true(json_object_get(side, "allowed"));

	table_cell(table, allowed ? COLOR_GREEN : COLOR_RED, "%s by %s",
		   allowed ? "allowed" : "dropped", json_text_or(side, "rule", "?"));
}

static enum exit_status print_stage_report(const struct invocation *call, const json_t *report)
{
	static const struct column columns[] = {
		COLUMN("VPORT"), COLUMN("DIR"),	 COLUMN("PEER"),     COLUMN("SERVICE"),
		COLUMN("NOW"),	 COLUMN("THEN"), NUMBERS("PACKETS"), NUMBERS("FLOWS"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *rows = json_object_get(report, "differences"), *row;
	size_t i;

	print_other_profiles(report);
	printf("%lld packets without a flow were decided by both since %s",
	       json_number(report, "decided"), json_text_or(report, "staged_at", "?"));
	if (json_number(report, "missed"))
		printf(" (%lld are in no row: there are too many differences)",
		       json_number(report, "missed"));
	puts(json_array_size(rows) ? ":" : ": no difference");
	json_array_foreach (rows, i, row) {
		const char *peer = json_text_or(row, "peer", "others");

		table_cell(table, COLOR_BOLD, "%s", json_text_or(row, "vport", "?"));
		table_cell(table, COLOR_NONE, "%s", json_text_or(row, "direction", "?"));
		table_cell(table, COLOR_NONE, "%s",
			   json_text(row, "peer_name") ?: json_text_or(row, "query", peer));
		service_cell(table, row);
		side_cell(table, json_object_get(row, "before"));
		side_cell(table, json_object_get(row, "after"));
		table_cell(table, COLOR_NONE, "%lld", json_number(row, "packets"));
		table_cell(table, COLOR_NONE, "%lld", json_number(row, "flows"));
	}
	return (i ? finish_table(table) : EXIT_DONE) ?: print_endings(call, report);
}

const struct command stage_report_command = {
	.name = "stage report",
	.help = "packets that the staged policy decides differently",
	.details =
		"Lists each peer and service about which the two policies disagreed. A pair of "
		"rules has up to 256 such rows on a vport, and then one row for all others. A name "
		"that guard-dns refuses in only one of the policies stands in place of the peer. "
		"Also lists the active flows of all hosts that would end, as `policy apply "
		"--dry-run` does.",
	.operation = "stage-report",
	.print = print_stage_report,
};

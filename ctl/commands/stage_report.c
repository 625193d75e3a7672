// SPDX-License-Identifier: GPL-2.0
/* stage report: where the staged policy disagrees with the active one. */
#include <stdio.h>

#include "ask.h"
#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy_ends.h"
#include "options.h"

static void side_cell(struct table *table, const json_t *side)
{
	bool allowed = json_is_true(json_object_get(side, "allowed"));

	table_cell(table, allowed ? COLOR_GREEN : COLOR_RED, "%s by %s",
		   allowed ? "allowed" : "dropped", json_text(side, "rule"));
}

static const char *sample_text(const json_t *sample, char text[2 * ENDPOINT_TEXT_LEN + 32])
{
	const char *address[2] = {json_text(sample, "src"), json_text(sample, "dst")};

	if (!sample)
		return "-";
	snprintf(text, 2 * ENDPOINT_TEXT_LEN + 32, "%s %s > %s port %" JSON_INTEGER_FORMAT,
		 json_text(sample, "proto"), address[0] ? address[0] : "?",
		 address[1] ? address[1] : "?", json_number(sample, "dport"));
	return text;
}

static enum exit_status print_differences(const struct invocation *call, const json_t *report)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),    COLUMN("DIR"),    COLUMN("NOW"),	     COLUMN("THEN"),
		NUMBERS("PACKETS"), NUMBERS("FLOWS"), COLUMN("FOR EXAMPLE"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *differences = json_object_get(report, "differences"), *difference;
	char text[2 * ENDPOINT_TEXT_LEN + 32];
	size_t i;

	if (!table)
		return no_memory();
	printf("%" JSON_INTEGER_FORMAT " packets without a flow were decided by both since %s",
	       json_number(report, "decided"), json_text(report, "staged_at"));
	if (json_number(report, "missed"))
		printf(" (%" JSON_INTEGER_FORMAT " not counted: too many pairs of rules disagree)",
		       json_number(report, "missed"));
	puts(json_array_size(differences) ? ":" : ": no difference");
	json_array_foreach (differences, i, difference) {
		table_cell(table, COLOR_BOLD, "%s", json_text(difference, "vport"));
		table_cell(table, COLOR_NONE, "%s", json_text(difference, "direction"));
		side_cell(table, json_object_get(difference, "before"));
		side_cell(table, json_object_get(difference, "after"));
		table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT,
			   json_number(difference, "packets"));
		table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT,
			   json_number(difference, "flows"));
		table_cell(table, COLOR_NONE, "%s",
			   sample_text(json_array_get(json_object_get(difference, "samples"), 0),
				       text));
	}
	return json_array_size(differences) ? finish_table(table) : EXIT_DONE;
}

/* Merges one host's sorted report. A vport is on one host, so there are no duplicates. */
static void add_report(json_t *sum, const char *host, const json_t *report)
{
	json_t *all = json_object_get(sum, "differences"), *difference, *flow;
	size_t i, place = 0;

	json_add_number(sum, report, "decided");
	json_add_number(sum, report, "missed");
	json_add_number(sum, report, "ends");
	json_array_foreach (json_object_get(report, "flows"), i, flow) {
		json_object_set_new(flow, "host", json_string(host));
		json_array_append(json_object_get(sum, "flows"), flow);
	}
	if (!json_object_get(sum, "staged_at"))
		json_object_set(sum, "staged_at", json_object_get(report, "staged_at"));
	json_array_foreach (json_object_get(report, "differences"), i, difference) {
		while (place < json_array_size(all) &&
		       json_number(json_array_get(all, place), "packets") >=
			       json_number(difference, "packets"))
			place++;
		json_array_insert(all, place, difference);
	}
}

static enum exit_status report_of_hosts(const struct invocation *call, json_t **report)
{
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status = ask_hosts(call, NULL, "stage-report", NULL, &answers);
	const json_t *answer;
	size_t i;

	*report = json_pack("{s:[], s:[]}", "differences", "flows");
	json_array_foreach (answers, i, answer)
		add_report(*report, json_text(answer, "host"), json_object_get(answer, "answer"));
	/* Hosts that did not answer have been reported already. */
	return json_array_size(answers) ? EXIT_DONE : status;
}

static enum exit_status run_stage_report(const struct invocation *call)
{
	_cleanup_json_ json_t *report = NULL;
	struct ends ends;
	enum exit_status status = in_cluster(call->instance)
					  ? report_of_hosts(call, &report)
					  : client_call(call, "stage-report", NULL, &report);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(json_incref(report));
	ends = (struct ends){.flows = json_object_get(report, "flows")};
	ends.more = json_number(report, "ends") > (json_int_t)json_array_size(ends.flows);
	status = print_differences(call, report);
	return status == EXIT_DONE ? ends_print(call, &ends) : status;
}

static const struct field_spec report_fields[] = {
	{"staged_at", "time when it was staged"},
	{"decided", "packets without a flow that were decided by both policies"},
	{"missed", "packets that were not counted, because more than 4096 pairs of rules disagree"},
	{"differences", "array, those with most packets first"},
	{"differences[].vport", "name of the vport"},
	{"differences[].direction", "\"in\": to the VM, \"out\": from it"},
	{"differences[].before", "object: rule, and allowed: whether it passes now"},
	{"differences[].after", "likewise, for the staged policy"},
	{"differences[].packets", "number of packets"},
	{"differences[].samples", "the last three reported packets, as in `watch`"},
	{"differences[].flows", "living flows that would end"},
	{"ends", "number of all living flows that would end"},
	{"flows", "up to 50 of them for each host, as in `policy diff`"},
};

const struct command stage_report_command = {
	.name = "stage report",
	.help = "packets that the staged policy decides differently",
	.details = "Lists the pairs of rules that disagreed, with their packets. Also lists the "
		   "living flows of all hosts that would end.",
	.json = "An object:",
	FIELDS(report_fields),
	.run = run_stage_report,
};

// SPDX-License-Identifier: GPL-2.0
/* flow history, and the past traffic of a dry run */
#include <time.h>

#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "policy.h"

static void cell_history_end(struct table *table, const json_t *row, const char *key)
{
	const json_t *end = json_object_get(row, key);
	const char *address = json_text(row, "address");

	if (address && strcmp(json_text_or(end, "kind", ""), "name") == 0) {
		table_cell(table, COLOR_NONE, "%s (%s)", json_text_or(end, "name", "?"), address);
		return;
	}
	table_cell(table, json_object_get(end, "inside") ? COLOR_BOLD : COLOR_NONE, "%s%s",
		   json_text_or(end, "name", "?"),
		   json_object_get(end, "gone") ? " (deleted)" : "");
}

void service_cell(struct table *table, const json_t *row)
{
	const char *protocol = json_text_or(row, "proto", "others"),
		   *name = json_text(row, "service");
	const json_t *type = json_object_get(row, "icmp_type");
	const int number = (int)(type ? json_integer_value(type) : json_number(row, "dport"));

	if (name)
		table_cell(table, COLOR_NONE, "%s %d (%s)", protocol, number, name);
	else if (type || number)
		table_cell(table, COLOR_NONE, "%s %d", protocol, number);
	else
		table_cell(table, COLOR_NONE, "%s", protocol);
}

static void cell_history_service(struct table *table, const json_t *row, const char *key)
{
	(void)key;
	service_cell(table, row);
}

static void cell_history_verdict(struct table *table, const json_t *row, const char *key)
{
	const char *verdict = json_text_or(row, key, "?");
	const bool allowed = strcmp(verdict, "allowed") == 0,
		   denied = strcmp(verdict, "denied") == 0;
	const bool answered = json_is_true(json_object_get(row, "answered"));

	table_cell(table,
		   denied		 ? COLOR_RED
		   : allowed && answered ? COLOR_GREEN
					 : COLOR_YELLOW,
		   "%s", allowed && !answered ? "unanswered" : verdict);
}

static void cell_history_time(struct table *table, const json_t *row, const char *key)
{
	const time_t then = time_parse_us(json_text(row, key)) / 1000000;
	char text[32] = "?";
	struct tm tm;

	if (then)
		strftime(text, sizeof(text), "%a %b %d %H:%M", localtime_r(&then, &tm));
	table_cell(table, COLOR_NONE, "%s", text);
}

static void cell_history_rules(struct table *table, const json_t *row, const char *key)
{
	const json_t *rules = json_object_get(row, key);
	const char *second = json_string_value(json_array_get(rules, 1));

	table_cell(table, COLOR_NONE, "%s%s%s%s",
		   json_string_value(json_array_get(rules, 0)) ?: "-", second ? ", " : "",
		   second ?: "", json_array_size(rules) > 2 ? ", ..." : "");
}

static void cell_history_after(struct table *table, const json_t *row, const char *key)
{
	const json_t *after = json_object_get(row, key);

	table_cell(table, COLOR_RED, "%s by %s", json_text_or(after, "action", "?"),
		   json_text_or(after, "rule", "?"));
}

#define PATH_COLUMNS                                                                              \
	LEFT_COLUMN("FROM", "from", cell_history_end), LEFT_COLUMN("TO", "to", cell_history_end), \
		LEFT_COLUMN("SERVICE", "proto", cell_history_service)

/* An editor gets no notes, and only learns whether the answer is complete. */
static void print_history_notes(const char *since, const json_t *notes, const json_t *complete)
{
	const json_t *note;
	size_t i;

	if (since)
		printf("all hosts remember since %s\n", since);
	if (!notes && json_is_false(complete))
		puts("incomplete: a part of the history is missing");
	json_array_foreach (notes, i, note) {
		_cleanup_free_ char *text = strdup(json_string_value(note) ?: "");

		hide_controls(text);
		printf("incomplete: %s\n", text ?: "");
	}
}

enum exit_status print_past_traffic(const struct invocation *call, const json_t *diff)
{
	static const struct json_column columns[] = {
		PATH_COLUMNS,
		RIGHT_COLUMN("FLOWS", "flows", cell_quantity),
		LEFT_COLUMN("LAST", "last", cell_history_time),
		LEFT_COLUMN("THEN", "after", cell_history_after),
		{},
	};
	const json_t *past = json_object_get(diff, "past");
	enum exit_status status = EXIT_DONE;

	if (json_array_size(past)) {
		puts("\nthis change would have blocked past traffic:");
		status = print_rows_of(call, columns, past);
	} else {
		puts("\nno remembered traffic would have been blocked");
	}
	if (json_number(diff, "past_gone"))
		puts("the traffic of deleted vports is not judged");
	print_history_notes(json_text(diff, "past_since"), json_object_get(diff, "past_notes"),
			    json_object_get(diff, "past_complete"));
	return status;
}

static enum exit_status print_flow_history(const struct invocation *call, const json_t *history)
{
	static const struct json_column columns[] = {
		PATH_COLUMNS,
		LEFT_COLUMN("VERDICT", "verdict", cell_history_verdict),
		RIGHT_COLUMN("FLOWS", "flows", cell_quantity),
		RIGHT_COLUMN("BYTES", "bytes", cell_quantity),
		LEFT_COLUMN("LAST", "last", cell_history_time),
		LEFT_COLUMN("RULES", "rules", cell_history_rules),
		TEXT_COLUMN("NETWORK", "network"),
		{},
	};
	struct json_column shown[ARRAY_SIZE(columns)];
	const json_t *rows = json_object_get(history, "rows"), *row;
	enum exit_status status;
	bool networks = false;
	size_t i;

	json_array_foreach (rows, i, row)
		networks |= json_text(row, "network") != NULL;
	memcpy(shown, columns, sizeof(shown));
	if (!networks)
		shown[ARRAY_SIZE(shown) - 2].header = NULL;
	status = print_rows_of(call, shown, rows);
	if (json_number(history, "more"))
		printf("%lld more rows are left out\n", json_number(history, "more"));
	print_history_notes(json_text(history, "since"), json_object_get(history, "notes"),
			    json_object_get(history, "complete"));
	return status;
}

static const struct option_spec flow_history_options[] = {
	FLOW_LOG_OPTIONS,
	TEXT_OPTION("--outside", "HOW",
		    "sum the other ends by address (with host names), named (with the policy's "
		    "groups, too) or group (all nameless addresses are one)"),
	VALUE_OPTION("--tag", "K=V", check_tag, "only with a vport of this tag at either end"),
	TEXT_OPTION("--addr", "ADDR", "only with this address or prefix at either end"),
	VALUE_OPTION("--proto", "P", check_protocol, "only this IP protocol: a name or a number",
		     .completion = COMPLETE_PROTOCOL),
	COUNT_OPTION("--port", "only to this port"),
	TEXT_OPTION("--verdict", "VERDICT", "only allowed, denied or monitored traffic"),
	COUNT_OPTION("--most", "only the N rows with most flows (10000)", .key = "limit"),
	HOST_OPTION,
};

const struct command flow_history_command = {
	.name = "flow history",
	OPTIONS(flow_history_options),
	.details =
		"Each host remembers the traffic of its vports for 30 days: see THE FLOW LOG "
		"in dfwd(8). Flows that are still open are included. A connection between two "
		"vports counts once. Vports have their present names and tags; a deleted one has "
		"its last.\n"
		"A row is listed if it had a packet within the time. Its counts are those of whole "
		"periods: of 5 minutes within the last 2 hours, of an hour within 2 days, else of "
		"a day. Lines that begin with \"incomplete\" name the hosts' gaps.",
	.operation = "flow-history",
	.print = print_flow_history,
};

// SPDX-License-Identifier: GPL-2.0
/* flow list, flow find, flow kill */
#include "api/ops/filter.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

/* ---- flow list ------------------------------------------------------------------------------- */

static void cell_legs(struct table *table, const json_t *flow, const char *key)
{
	const json_t *legs = json_object_get(flow, key);
	char orig[QUANTITY_TEXT_LEN], reply[QUANTITY_TEXT_LEN];

	table_cell(table, COLOR_NONE, "%s/%s",
		   quantity_text((uint64_t)json_number(legs, "orig"), orig),
		   quantity_text((uint64_t)json_number(legs, "reply"), reply));
}

static void cell_query(struct table *table, const json_t *flow, const char *key)
{
	char text[END_TEXT_LEN];

	if (json_object_get(flow, "icmp_id"))
		table_cell(table, COLOR_NONE, "%s type %d id %d", end_text(flow, key, text),
			   (int)json_number(flow, "icmp_type"), (int)json_number(flow, "icmp_id"));
	else
		cell_end(table, flow, key);
}

/* A flow is yellow until both ends have been heard. */
static void cell_flow_state(struct table *table, const json_t *flow, const char *key)
{
	table_cell(table,
		   json_number(json_object_get(flow, "packets"), "reply") ? COLOR_GREEN
									  : COLOR_YELLOW,
		   "%s", json_text_or(flow, key, "-"));
}

static void cell_flow_rule(struct table *table, const json_t *flow, const char *key)
{
	if (json_object_get(flow, "would_drop"))
		table_cell(table, COLOR_YELLOW, "would drop: %s", json_text_or(flow, key, "-"));
	else
		cell_text(table, flow, key);
}

static const struct json_column flow_columns[] = {
	LEFT_COLUMN("VPORT", "vport", cell_bold),
	TEXT_COLUMN("PROTO", "proto"),
	TEXT_COLUMN("FROM", "initiator"),
	LEFT_COLUMN("SOURCE", "src", cell_end),
	LEFT_COLUMN("DESTINATION", "dst", cell_query),
	LEFT_COLUMN("STATE", "state", cell_flow_state),
	LEFT_COLUMN("RULE", "rule", cell_flow_rule),
	RIGHT_COLUMN("GEN", "generation", cell_number),
	RIGHT_COLUMN("PACKETS", "packets", cell_legs),
	RIGHT_COLUMN("BYTES", "bytes", cell_legs),
	RIGHT_COLUMN("AGE", "age_ms", cell_duration),
	RIGHT_COLUMN("IDLE", "idle_ms", cell_duration),
	RIGHT_COLUMN("EXPIRES", "expires_ms", cell_duration),
	{},
};

/* For flows that are chosen by more than their ends. The host is shown only with --host. */
static const struct json_column chosen_columns[] = {
	HOST_COLUMN,
	LEFT_COLUMN("VPORT", "vport", cell_bold),
	TEXT_COLUMN("PROTO", "proto"),
	LEFT_COLUMN("SOURCE", "src", cell_end),
	LEFT_COLUMN("DESTINATION", "dst", cell_end),
	TEXT_COLUMN("STATE", "state"),
	LEFT_COLUMN("RULE", "rule", cell_flow_rule),
	RIGHT_COLUMN("BIT/S", "rate_bps", cell_quantity),
	RIGHT_COLUMN("BYTES", "bytes", cell_legs),
	RIGHT_COLUMN("AGE", "age_ms", cell_duration),
	RIGHT_COLUMN("IDLE", "idle_ms", cell_duration),
	{},
};

static bool flow_choice_given(const struct invocation *call)
{
	static const char *const options[] = {"--state",    "--rule", "--older", "--younger",
					      "--min-rate", "--host", "--sort"};

	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		if (given(call, options[i]))
			return true;
	return false;
}

static enum exit_status run_flow_list(const struct invocation *call)
{
	const bool chosen = flow_choice_given(call);
	struct rows rows = {.call = call,
			    .columns = chosen ? chosen_columns + !given(call, "--host")
					      : flow_columns};
	_cleanup_json_ json_t *reply = NULL, *flows = NULL;
	struct dfw_context context = context_of(call);
	enum exit_status status;

	context.each = chosen && call->json ? NULL : print_row_of;
	context.data = &rows;
	ctl_call(&context, "flow-list", given_arguments(call, "flow-list"), &reply);
	status = take_call_reply(call, reply, &flows);
	if (status == EXIT_DONE)
		return context.each ? rows_end(&rows) : print_json(json_incref(flows));
	table_free(rows.table);
	return status;
}

const char *check_flow_order(const char *value)
{
	for (size_t i = 0; flow_orders[i][0]; i++)
		if (strcmp(flow_orders[i][0], value) == 0)
			return NULL;
	return "is not one of rate, bytes, age, idle, state, rule, vport, host, src and dst";
}

/* Accepts any prefix of a state: "tcp", "tcp-established". */
const char *check_flow_state(const char *value)
{
	for (unsigned int state = 0; state < DFW_FLOW_STATES; state++)
		if (strncmp(flow_state_name((uint8_t)state), value, strlen(value)) == 0)
			return NULL;
	return "is not a flow state, such as tcp-established or udp-new, nor a prefix of one";
}

/* ---- flow find ------------------------------------------------------------------------------- */

static void cell_end_vport(struct table *table, const json_t *pair, const char *key)
{
	const json_t *flow = json_object_get(pair, key);
	const char *host = json_text(flow, "host");

	table_cell(table, json_is_object(flow) ? COLOR_BOLD : COLOR_NONE, "%s%s%s",
		   json_text_or(flow, "vport", "-"), host ? "@" : "", host ?: "");
}

static void cell_end_state(struct table *table, const json_t *pair, const char *key)
{
	cell_text(table, json_object_get(pair, key), "state");
}

static void cell_end_rule(struct table *table, const json_t *pair, const char *key)
{
	cell_text(table, json_object_get(pair, key), "rule");
}

static enum exit_status run_flow_find(const struct invocation *call)
{
	static const struct json_column columns[] = {
		TEXT_COLUMN("PROTO", "proto"),
		LEFT_COLUMN("SOURCE", "src", cell_end),
		LEFT_COLUMN("DESTINATION", "dst", cell_end),
		LEFT_COLUMN("FROM", "source", cell_end_vport),
		LEFT_COLUMN("STATE", "source", cell_end_state),
		LEFT_COLUMN("RULE", "source", cell_end_rule),
		LEFT_COLUMN("TO", "destination", cell_end_vport),
		LEFT_COLUMN("STATE", "destination", cell_end_state),
		LEFT_COLUMN("RULE", "destination", cell_end_rule),
		{},
	};
	_cleanup_json_ json_t *pairs = NULL;

	return call_command(call, &pairs)
		       ?: call->json ? print_json(json_incref(pairs))
				     : print_rows_of(call, columns, pairs);
}

/* ---- flow kill ------------------------------------------------------------------------------- */

static enum exit_status run_flow_kill(const struct invocation *call)
{
	_cleanup_json_ json_t *kills = NULL;
	const enum exit_status status = call_command(call, &kills);
	const json_int_t killed = json_number(kills, "killed"), busy = json_number(kills, "busy");

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		print_json(json_incref(kills));
	else
		printf("%lld flow%s killed\n", killed, plural(killed));
	if (!busy)
		return EXIT_DONE;
	return complain_failure(
		"%lld flow%s could not be killed, because other CPUs kept %s locked: try again",
		busy, plural(busy), busy == 1 ? "it" : "them");
}

static const struct option_spec flow_options[] = {
	NUMERIC_OPTION,
	FILTER_OPTIONS,
	{.name = "--state",
	 .argument = "STATE",
	 .help = "only in this state: tcp-established, or tcp for all TCP states",
	 .check = check_flow_state},
	TEXT_OPTION("--rule", "RULE",
		    "only flows allowed by this rule: \"tier/name\", or its name"),
	DURATION_OPTION("--older", "TIME", "only flows older than this: 90s, 10m, 2h, 3d"),
	DURATION_OPTION("--younger", "TIME", "only flows younger than this"),
	{.name = "--min-rate",
	 .argument = "BITS",
	 .help = "only flows that average at least this many bits a second, both directions "
		 "together",
	 .check = check_count},
	TEXT_OPTION("--host", "HOST",
		    "only the flows of this host, or of all; adds the column HOST"),
	{.name = "--sort",
	 .argument = "KEY",
	 .help = "by rate, bytes, age, idle, state, rule, vport, host, src or dst",
	 .check = check_flow_order},
	COUNT_OPTION("--most", "only the first N"),
};

static const struct option_spec flow_find_options[] = {
	NUMERIC_OPTION,
	FILTER_OPTIONS,
	COUNT_OPTION("--most", "at most N flows of each host (5000)"),
};

static const struct option_spec flow_kill_options[] = {
	FILTER_OPTIONS,
	{.name = "--host", .argument = "HOST", .help = "only on that host", .check = check_vport},
	{.name = "--everywhere", .help = "on all hosts, as without this option", .rare = true},
	{.name = "--force",
	 .help = "end every flow of every vport, if no other option selects flows"},
};

const struct command flow_list_command = {
	.name = "flow list",
	OPTIONS(flow_options),
	.help = "active flows, of all hosts",
	.details =
		"PACKETS and BYTES show the end that began the flow first, then the other end. "
		"Each other host sends at most 5000 flows. If one has more, the exit status is 4. "
		"With --sort rate and --most, each host sends its busiest flows.",
	.operation = "flow-list",
	.run = run_flow_list,
};

const struct command flow_find_command = {
	.name = "flow find",
	OPTIONS(flow_find_options),
	.help = "flows of the whole cluster, both ends in one line",
	.details = "A flow between two vports is known to both: FROM is the vport and host that "
		   "began it, TO the other end. An end that is not a vport of the cluster, or "
		   "that has no such flow, is \"-\".",
	.operation = "flow-find",
	.run = run_flow_find,
};

const struct command flow_kill_command = {
	.name = "flow kill",
	OPTIONS(flow_kill_options),
	.help = "end flows",
	.details =
		"The rules decide the next packet of such a flow. A TCP connection ends, "
		"because that packet is not a SYN (unless the profile says `strict off`). "
		"Without an option that selects flows, every connection of every VM of the cluster "
		"would end: that needs --force. Only an operator's host can end flows on other "
		"hosts.",
	.operation = "flow-kill",
	.if_open = IF_OPEN_WARNS,
	.run = run_flow_kill,
};

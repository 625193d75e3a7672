// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "addr.h"
#include "ask.h"
#include "ctl/cli/client.h"
#include "filter.h"
#include "flow_choice.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "rule_names.h"
#include "ctl/cli/value.h"
#include "api/pins/view.h"
#include "api/pins/view_json.h"
#include "options.h"

struct flow_listing {
	struct flow_filter filter;
	const char *vport;
	struct rule_names *names;
	struct json_stream stream;
	struct table *table; /* NULL: JSON is wanted */
	json_t *flows;	     /* NULL: they are printed as they come */
	size_t left;	     /* number of flows still wanted */
};

static void legs_cell(struct table *table, uint64_t orig, uint64_t reply)
{
	char orig_text[QUANTITY_TEXT_LEN], reply_text[QUANTITY_TEXT_LEN];

	table_cell(table, COLOR_NONE, "%s/%s", quantity_text(orig, orig_text),
		   quantity_text(reply, reply_text));
}

static void flow_row(struct table *table, const struct view_flow *flow, const char *vport,
		     const char *rule)
{
	const struct dfw_leg *legs = flow->flow.legs;
	struct flow_ends ends = flow_ends(flow);
	char source[ENDPOINT_TEXT_LEN], destination[ENDPOINT_TEXT_LEN], protocol[16];
	char age[DURATION_TEXT_LEN], idle[DURATION_TEXT_LEN], expires[DURATION_TEXT_LEN];

	table_cell(table, COLOR_BOLD, "%s", vport);
	table_cell(table, COLOR_NONE, "%s", protocol_name(flow->key.protocol, protocol));
	table_cell(table, COLOR_NONE, "%s", direction_name(flow->flow.initiator));
	table_cell(table, COLOR_NONE, "%s", endpoint_text(ends.source, ends.source_port, source));
	if (ends.icmp)
		table_cell(table, COLOR_NONE, "%s type %u id %u",
			   endpoint_text(ends.destination, 0, destination),
			   flow_icmp_type(&flow->key), flow->key.local_port);
	else
		table_cell(table, COLOR_NONE, "%s",
			   endpoint_text(ends.destination, ends.destination_port, destination));
	table_cell(table, flow->half_open ? COLOR_YELLOW : COLOR_GREEN, "%s",
		   flow_state_name(flow->flow.state));
	table_cell(table, COLOR_NONE, "%s", rule);
	table_cell(table, COLOR_NONE, "%u", flow->flow.generation);
	legs_cell(table, legs[DFW_ORIG].packets, legs[DFW_REPLY].packets);
	legs_cell(table, legs[DFW_ORIG].bytes, legs[DFW_REPLY].bytes);
	table_cell(table, COLOR_NONE, "%s", duration_text(flow->age_ms, age));
	table_cell(table, COLOR_NONE, "%s", duration_text(flow->idle_ms, idle));
	table_cell(table, COLOR_NONE, "%s", duration_text(flow->expires_ms, expires));
}

static int list_flow(const struct view_flow *flow, void *data)
{
	struct flow_listing *listing = data;
	const char *rule = rule_name(listing->names, flow->flow.rule, flow->flow.generation);

	if (!listing->left)
		return 1;
	listing->left--;
	if (listing->table)
		flow_row(listing->table, flow, listing->vport, rule);
	else
		json_stream_add(&listing->stream, flow_to_json(flow, listing->vport, rule));
	return 0;
}

static int collect_flow(const struct view_flow *flow, void *data)
{
	struct flow_listing *listing = data;
	const char *rule = rule_name(listing->names, flow->flow.rule, flow->flow.generation);

	return json_array_append_new(listing->flows, flow_to_json(flow, listing->vport, rule)) < 0
		       ? -ENOMEM
		       : 0;
}

/* Ignores errors in looking up rule names: the flows are listed anyway. */
static int list_vport(const struct invocation *call, const char *vport,
		      struct flow_listing *listing)
{
	listing->vport = vport;
	rule_names_of(listing->names, vport);
	return view_flows(call->instance, vport, &listing->filter,
			  listing->flows ? collect_flow : list_flow, listing);
}

static enum exit_status list_vport_flows(const struct invocation *call,
					 struct flow_listing *listing)
{
	const char *asked_for = given_value(call, "--vport");
	char **vports = NULL;
	size_t nr = 0;
	enum exit_status status = select_vports(call, asked_for, &vports, &nr);

	for (size_t i = 0; status == EXIT_DONE && i < nr && listing->left; i++) {
		int r = list_vport(call, vports[i], listing);

		if (r < 0 && !vport_vanished(asked_for, r))
			status = view_failed(call, vports[i], r);
	}
	names_free(vports, nr);
	if (status != EXIT_DONE || listing->flows)
		return status;
	return listing->table ? finish_table(listing->table) : json_stream_end(&listing->stream);
}

/* ---- Chosen and sorted flows, of this host or of others -------------------------------------- */

static enum exit_status collect_from_hosts(const struct invocation *call, json_t *flows)
{
	const char *host = given_value(call, "--host");
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status = ask_hosts(call, strcmp(host, "all") == 0 ? NULL : host,
					    "flow-find", filter_json(call), &answers);
	json_t *answer, *flow;
	size_t i, k;

	json_array_foreach (answers, i, answer) {
		const json_t *found = json_object_get(answer, "answer");

		json_array_foreach (json_object_get(found, "flows"), k, flow) {
			json_object_set(flow, "host", json_object_get(answer, "host"));
			json_array_append(flows, flow);
		}
		if (json_is_true(json_object_get(found, "more")))
			complain(
				"flow list: host %s sent only some of its flows: narrow the search",
				json_text(answer, "host"));
	}
	return status;
}

static void json_end_cell(struct table *table, const json_t *flow, const char *address,
			  const char *port)
{
	char text[ENDPOINT_TEXT_LEN];
	struct dfw_addr addr;

	table_cell(table, COLOR_NONE, "%s",
		   addr_parse(json_text(flow, address), &addr) == 0
			   ? endpoint_text(&addr, (uint16_t)json_number(flow, port), text)
			   : "?");
}

static enum exit_status print_chosen(const struct invocation *call, const json_t *flows)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	       COLUMN("VPORT"), COLUMN("PROTO"), COLUMN("SOURCE"),
		COLUMN("DESTINATION"), COLUMN("STATE"), COLUMN("RULE"),	 NUMBERS("BIT/S"),
		NUMBERS("BYTES"),      NUMBERS("AGE"),	NUMBERS("IDLE"),
	};
	const size_t without = !given(call, "--host");
	_cleanup_table_ struct table *table =
		table_new(columns + without, ARRAY_SIZE(columns) - without, call->color);
	char text[DURATION_TEXT_LEN];
	const json_t *flow;
	size_t i;

	if (!table)
		return no_memory();
	json_array_foreach (flows, i, flow) {
		const json_t *bytes = json_object_get(flow, "bytes");

		if (!without)
			table_cell(table, COLOR_NONE, "%s", json_text(flow, "host"));
		table_cell(table, COLOR_BOLD, "%s", json_text(flow, "vport"));
		table_cell(table, COLOR_NONE, "%s", json_text(flow, "proto"));
		json_end_cell(table, flow, "src", "sport");
		json_end_cell(table, flow, "dst", "dport");
		table_cell(table, COLOR_NONE, "%s", json_text(flow, "state"));
		table_cell(table, COLOR_NONE, "%s", json_text(flow, "rule"));
		table_cell(table, COLOR_NONE, "%s",
			   quantity_text((uint64_t)json_number(flow, "rate_bps"), text));
		legs_cell(table, (uint64_t)json_number(bytes, "orig"),
			  (uint64_t)json_number(bytes, "reply"));
		table_cell(table, COLOR_NONE, "%s",
			   duration_text(json_number(flow, "age_ms"), text));
		table_cell(table, COLOR_NONE, "%s",
			   duration_text(json_number(flow, "idle_ms"), text));
	}
	return finish_table(table);
}

static enum exit_status list_chosen(const struct invocation *call, struct flow_listing *listing)
{
	enum exit_status status, printed;
	json_t *flows;

	listing->flows = json_array();
	status = given(call, "--host") ? collect_from_hosts(call, listing->flows)
				       : list_vport_flows(call, listing);
	if (status != EXIT_DONE && json_array_size(listing->flows) == 0) {
		json_decref(listing->flows);
		return status;
	}
	flows = flow_choose(call, listing->flows);
	if (!flows)
		return no_memory();
	printed = call->json ? print_json(json_incref(flows)) : print_chosen(call, flows);
	json_decref(flows);
	return printed != EXIT_DONE ? printed : status;
}

static enum exit_status run_flow_list(const struct invocation *call)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),       COLUMN("PROTO"),	 COLUMN("FROM"), COLUMN("SOURCE"),
		COLUMN("DESTINATION"), COLUMN("STATE"),	 COLUMN("RULE"), NUMBERS("GEN"),
		NUMBERS("PACKETS"),    NUMBERS("BYTES"), NUMBERS("AGE"), NUMBERS("IDLE"),
		NUMBERS("EXPIRES"),
	};
	_cleanup_table_ struct table *table =
		call->json ? NULL : table_new(columns, ARRAY_SIZE(columns), call->color);
	const char *max = given_value(call, "--most");
	struct flow_listing listing = {.table = table, .left = max ? number_value(max) : SIZE_MAX};
	enum exit_status status;

	if (!call->json && !table)
		return no_memory();
	listing.names = rule_names_new(call->instance);
	if (!listing.names)
		return no_memory();
	filter_given(call, &listing.filter);
	status = flow_choice_given(call) ? list_chosen(call, &listing)
					 : list_vport_flows(call, &listing);
	rule_names_free(listing.names);
	return status;
}

struct kill_totals {
	json_int_t killed, busy;
};

static void add_kills(struct kill_totals *kills, const json_t *answer)
{
	kills->killed += json_number(answer, "killed");
	kills->busy += json_number(answer, "busy");
}

/* The other hosts obey only if our certificate allows the request. */
static enum exit_status kill_on_hosts(const struct invocation *call, struct kill_totals *kills)
{
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status = ask_hosts(call, given_value(call, "--host"), "flow-kill",
					    filter_json(call), &answers);
	const json_t *answer;
	size_t i;

	json_array_foreach (answers, i, answer)
		add_kills(kills, json_object_get(answer, "answer"));
	return status;
}

static enum exit_status kill_here(const struct invocation *call, struct kill_totals *kills)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status = client_call(call, "flow-kill", filter_json(call), &result);

	add_kills(kills, result);
	return status;
}

static bool names_flows(const struct invocation *call)
{
	return given(call, "--vport") || given(call, "--proto") || given(call, "--addr") ||
	       given(call, "--port");
}

static enum exit_status run_flow_kill(const struct invocation *call)
{
	bool elsewhere = given(call, "--everywhere") || given(call, "--host");
	struct kill_totals kills = {};
	enum exit_status status;

	if (!names_flows(call) && !given(call, "--force") && dfwd_running(call->instance) > 0) {
		complain("flow kill: this would end every connection of every VM; choose some by "
			 "--vport, --proto, --addr or --port, or add --force");
		return EXIT_INPUT;
	}
	status = (elsewhere ? kill_on_hosts : kill_here)(call, &kills);
	if (status != EXIT_DONE && (!elsewhere || kills.killed + kills.busy == 0))
		return status;
	if (call->json)
		print_json(json_pack("{s:I, s:I}", "killed", kills.killed, "busy", kills.busy));
	else
		printf("%" JSON_INTEGER_FORMAT " flow%s killed\n", kills.killed,
		       plural(kills.killed));
	if (!kills.busy)
		return status;
	complain("%" JSON_INTEGER_FORMAT
		 " flow%s could not be killed, because other CPUs kept %s locked: try again",
		 kills.busy, plural(kills.busy), kills.busy == 1 ? "it" : "them");
	return EXIT_FAILED;
}

static const struct option_spec flow_options[] = {
	NUMERIC_OPTION,
	{.name = "--vport",
	 .argument = "V",
	 .help = "only this vport",
	 .check = check_vport,
	 .completion = COMPLETE_VPORT},
	FLOW_FILTER_OPTIONS,
	{.name = "--state",
	 .argument = "STATE",
	 .help = "only in this state: tcp-established, or tcp for all TCP states",
	 .check = check_flow_state},
	{.name = "--rule",
	 .argument = "RULE",
	 .help = "only flows allowed by this rule: \"tier/name\", or its name"},
	{.name = "--older",
	 .argument = "TIME",
	 .help = "only flows older than this: 90s, 10m, 2h, 3d",
	 .check = check_duration},
	{.name = "--younger",
	 .argument = "TIME",
	 .help = "only flows younger than this",
	 .check = check_duration},
	{.name = "--min-rate",
	 .argument = "BITS",
	 .help = "only flows that average at least this many bits a second, both directions "
		 "together",
	 .check = check_count},
	{.name = "--host",
	 .argument = "HOST",
	 .help = "in a cluster: the flows of another host, or of all"},
	{.name = "--sort",
	 .argument = "KEY",
	 .help = "by rate, bytes, age, idle, state, rule, vport, host, src or dst",
	 .check = check_flow_order},
	{.name = "--most", .argument = "N", .help = "only the first N", .check = check_count},
};

static const struct option_spec flow_kill_options[] = {
	{.name = "--vport",
	 .argument = "V",
	 .help = "only this vport",
	 .check = check_vport,
	 .completion = COMPLETE_VPORT},
	FLOW_FILTER_OPTIONS,
	{.name = "--host",
	 .argument = "HOST",
	 .help = "in a cluster: on that host",
	 .check = check_vport},
	{.name = "--everywhere", .help = "in a cluster: on all living hosts"},
	{.name = "--force",
	 .help = "end every flow of every vport, if no other option selects flows"},
};

static const struct field_spec flow_fields[] = {
	{"vport", "name of the vport"},
	{"proto", "tcp, udp, icmp, icmp6, sctp, ... or the number of the protocol"},
	{"initiator", "\"out\": the VM began the flow, \"in\": the other end began it"},
	{"src", "address of the end that began the flow"},
	{"sport", "port of that end; 0 for ICMP and protocols without ports"},
	{"dst", "address of the other end"},
	{"dport", "port of the other end; 0 for ICMP and protocols without ports"},
	{"state", "state of the connection, e.g. tcp-established, udp-new"},
	{"rule", "\"tier/name\" of the rule that allowed it; \"#\" and its id in hex if no stored "
		 "policy has the rule any more"},
	{"generation", "the policy generation that decided it"},
	{"packets.orig", "packets of the end that began the flow"},
	{"packets.reply", "packets of the other end"},
	{"bytes.orig", "IP bytes of the end that began the flow"},
	{"bytes.reply", "IP bytes of the other end"},
	{"age_ms", "time since its first packet"},
	{"idle_ms", "time since its last packet"},
	{"expires_ms", "time until it ends without further packets"},
	{"rate_bps",
	 "average bits a second, both directions together; only with --state, --rule, --older, "
	 "--younger, --min-rate, --host or --sort, or for another host's flow"},
	{"host", "its host, with --host"},
	{"icmp_id", "identifier of an ICMP query; only for ICMP and ICMPv6"},
	{"icmp_type", "type of the request; only for ICMP and ICMPv6"},
	{"vlan", "VLAN id; only for tagged frames"},
	{"helper", "the flow's helper, for a protocol that sends its data on another port: "
		   "\"tftp\", \"ftp\", \"ftp-active\", \"sip\", \"sip-stream\" or \"sip-answer\"; "
		   "missing for other flows"},
	{"asked_proto", "for a flow with a helper: the protocol of the request"},
	{"asked_port",
	 "the port of the request: the flow's own, or that of the flow that announced it"},
};

static const struct field_spec kill_fields[] = {
	{"killed", "number of flows"},
	{"busy", "number of flows that could not be killed because other CPUs kept them locked; "
		 "these flows continue, and the exit status is 1"},
};

const struct command flow_list_command = {
	.name = "flow list",
	OPTIONS(flow_options),
	.help = "live flows",
	.details = "PACKETS and BYTES show the end that began the flow first, then the other end.",
	.json = "An array of objects:",
	FIELDS(flow_fields),
	.run = run_flow_list,
};

const struct command flow_kill_command = {
	.name = "flow kill",
	OPTIONS(flow_kill_options),
	.help = "end flows",
	.details = "The rules decide the next packet of such a flow. A TCP connection ends, "
		   "because that packet is not a SYN (unless the profile says `strict off`). "
		   "Without --vport, --proto, --addr and --port every connection of every VM "
		   "would end: that needs --force. --host and --everywhere end flows on other "
		   "hosts. They need a certificate with the operator's role.",
	.json = "An object:",
	FIELDS(kill_fields),
	.if_open = IF_OPEN_WARNS,
	.run = run_flow_kill,
};

// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "addr.h"
#include "ask.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy_ends.h"
#include "rule_names.h"
#include "api/pins/view.h"
#include "api/pins/view_json.h"

/* Whether the responder asked for the flow. Mirrors the datapath's flow_asker. */
static bool asked_by_other(const json_t *flow)
{
	const char *helper = json_text(flow, "helper");

	return helper && (!strcmp(helper, "ftp-active") || !strcmp(helper, "sip-answer"));
}

struct ends_search {
	const struct invocation *call;
	const struct policy_world *world;
	const struct compiled *before;
	const struct compiled *after;
	struct ends *ends; /* NULL: `each` gets all flows */
	void (*each)(void *data, const json_t *flow);
	void *data;
	/* For the search on this host. */
	const char *vport;
	struct rule_names *names;
};

/* ---- One flow -------------------------------------------------------------------------------- */

static bool is_own(const struct policy_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (memcmp(&vport->addresses[i], address, sizeof(*address)) == 0)
			return true;
	return vport->nr_addresses == 0;
}

/* Builds the packet by which the datapath revalidates the flow under a new generation: the first
 * packet of the initiator, or of the end that asked for the flow. */
static int first_packet(const json_t *flow, const struct policy_vport *vport,
			enum dfw_direction direction, struct policy_packet *packet)
{
	const char *asked = json_text(flow, "asked_proto");
	const bool back = asked_by_other(flow);
	struct dfw_addr source, destination;
	int protocol = protocol_parse(asked ? asked : json_text(flow, "proto"));

	if (protocol < 0 || addr_parse(json_text(flow, back ? "dst" : "src"), &source) < 0 ||
	    addr_parse(json_text(flow, back ? "src" : "dst"), &destination) < 0)
		return -EBADMSG;
	*packet = (struct policy_packet){
		.local = direction == DFW_IN ? destination : source,
		.remote = direction == DFW_IN ? source : destination,
		.protocol = (uint8_t)protocol,
		.source_port = (uint16_t)json_number(flow, back ? "dport" : "sport"),
		.destination_port = (uint16_t)json_number(flow, asked ? "asked_port" : "dport"),
		.icmp_type = (uint8_t)json_number(flow, "icmp_type"),
	};
	packet->local_is_own = is_own(vport, &packet->local);
	return 0;
}

static const struct compiled_ruleset *ruleset_of(const struct compiled *compiled, size_t vport,
						 enum dfw_direction direction)
{
	return &compiled->rulesets[compiled->vports[vport].ruleset[direction]];
}

/* Returns the on-change setting of the flow's rule; revalidate if the rule is gone. */
static enum dfw_on_change rule_on_change(const struct compiled_ruleset *ruleset, const char *rule)
{
	for (uint32_t i = 0; rule && i < ruleset->header.nr_rules; i++)
		if (strcmp(ruleset->rules[i].name, rule) == 0)
			return ruleset->rules[i].on_change;
	return DFW_ON_CHANGE_REVALIDATE;
}

/* A connection that both ends have closed loses nothing. */
static bool flow_is_over(const json_t *flow)
{
	const char *state = json_text(flow, "state");

	return state && (!strcmp(state, "tcp-time-wait") || !strcmp(state, "tcp-closed"));
}

/* Takes the flow if it would end. */
static void look_at_flow(struct ends_search *search, const char *host, json_t *flow)
{
	const char *initiator = json_text(flow, "initiator"), *rule = json_text(flow, "rule");
	bool by_vm = initiator && strcmp(initiator, "out") == 0;
	enum dfw_direction direction = by_vm != asked_by_other(flow) ? DFW_OUT : DFW_IN;
	size_t vport = world_find(search->world, json_text(flow, "vport"));
	const struct compiled_ruleset *ruleset;
	const struct dfw_rule_info *after;
	enum dfw_on_change change;
	struct policy_packet packet;

	if (search->each) {
		search->each(search->data, flow);
		return;
	}
	if (vport == search->world->nr || flow_is_over(flow) ||
	    first_packet(flow, &search->world->vports[vport], direction, &packet) < 0)
		return;
	change = rule_on_change(ruleset_of(search->before, vport, direction), rule);
	ruleset = ruleset_of(search->after, vport, direction);
	after = &ruleset->rules[compiled_lookup(search->after, ruleset, &packet)];
	if (change == DFW_ON_CHANGE_KEEP ||
	    (change != DFW_ON_CHANGE_KILL && after->action == DFW_ACTION_ALLOW))
		return;
	if (host)
		json_object_set_new(flow, "host", json_string(host));
	json_object_set_new(flow, "after",
			    json_pack("{s:s, s:s, s:b}", "rule", after->name, "action",
				      action_name(after->action), "killed",
				      change == DFW_ON_CHANGE_KILL));
	json_array_append(search->ends->flows, flow);
}

/* ---- This host ------------------------------------------------------------------------------- */

static int take_searched_flow(const struct view_flow *flow, void *data)
{
	struct ends_search *search = data;
	_cleanup_json_ json_t *json =
		flow_to_json(flow, search->vport,
			     rule_name(search->names, flow->flow.rule, flow->flow.generation));

	if (!json)
		return -ENOMEM;
	look_at_flow(search, NULL, json);
	return 0;
}

static enum exit_status search_here(struct ends_search *search)
{
	const char *instance = search->call->instance;
	struct flow_filter all = {};
	char **vports = NULL;
	size_t nr = 0;
	int r = view_vports(instance, &vports, &nr);

	search->names = rule_names_new(instance);
	if (!search->names)
		r = -ENOMEM;
	for (size_t i = 0; i < nr && r >= 0; i++) {
		search->vport = vports[i];
		rule_names_of(search->names, vports[i]);
		r = view_flows(instance, vports[i], &all, take_searched_flow, search);
		r = r == -ENOENT ? 0 : r; /* the vport has just gone */
	}
	names_free(vports, nr);
	rule_names_free(search->names);
	if (r < 0 && r != -ENOENT)
		complain("%s: cannot read the living flows: %s", search->call->command->name,
			 strerror(-r));
	return r < 0 && r != -ENOENT ? EXIT_FAILED : EXIT_DONE;
}

/* ---- All hosts ------------------------------------------------------------------------------- */

static void take_search_answer(struct ends_search *search, const json_t *answer)
{
	const json_t *found = json_object_get(answer, "answer");
	json_t *flow;
	size_t i;

	json_array_foreach (json_object_get(found, "flows"), i, flow)
		look_at_flow(search, json_text(answer, "host"), flow);
	if (search->ends)
		search->ends->more |= json_is_true(json_object_get(found, "more"));
}

/* A host's answer holds a limited number of flows. If it has more, ask vport by vport. */
static enum exit_status search_vports(struct ends_search *search, const json_t *answer)
{
	const char *host = json_text(answer, "host");
	enum exit_status status = EXIT_DONE;

	for (size_t i = 0; i < search->world->nr && status == EXIT_DONE; i++) {
		const char *vport = search->world->vports[i].name;
		_cleanup_json_ json_t *answers = NULL;

		status = ask_hosts(search->call, host, "flow-find",
				   json_pack("{s:s}", "vport", vport), &answers);
		if (answers)
			take_search_answer(search, json_array_get(answers, 0));
	}
	return status;
}

static enum exit_status search_hosts(struct ends_search *search)
{
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status = ask_hosts(search->call, NULL, "flow-find", NULL, &answers);
	const json_t *answer;
	size_t i;

	json_array_foreach (answers, i, answer) {
		const json_t *more = json_object_get(json_object_get(answer, "answer"), "more");

		if (!json_is_true(more))
			take_search_answer(search, answer);
		else if (search_vports(search, answer) != EXIT_DONE)
			status = EXIT_FAILED;
	}
	return status;
}

enum exit_status ends_find(const struct invocation *call, const struct policy_world *world,
			   const struct compiled *before, const struct compiled *after,
			   struct ends *ends)
{
	struct ends_search search = {
		.call = call, .world = world, .before = before, .after = after, .ends = ends};

	ends->flows = json_array();
	if (!ends->flows)
		return no_memory();
	return in_cluster(call->instance) ? search_hosts(&search) : search_here(&search);
}

enum exit_status flows_each(const struct invocation *call, const struct policy_world *world,
			    void (*each)(void *data, const json_t *flow), void *data)
{
	struct ends_search search = {.call = call, .world = world, .each = each, .data = data};

	return in_cluster(call->instance) ? search_hosts(&search) : search_here(&search);
}

/* ---- Words ----------------------------------------------------------------------------------- */

static const char *flow_end_text(const json_t *flow, const char *address, const char *port,
				 char *text)
{
	struct dfw_addr parsed;

	if (addr_parse(json_text(flow, address), &parsed) < 0)
		return "?";
	return endpoint_text(&parsed, (uint16_t)json_number(flow, port), text);
}

enum exit_status ends_print(const struct invocation *call, const struct ends *ends)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),       COLUMN("PROTO"), COLUMN("SOURCE"),
		COLUMN("DESTINATION"), COLUMN("RULE"),	COLUMN("THEN"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	char source[ENDPOINT_TEXT_LEN], destination[ENDPOINT_TEXT_LEN];
	size_t nr = json_array_size(ends->flows), i;
	const json_t *flow;

	if (!table)
		return no_memory();
	if (!nr && !ends->more) {
		printf("\nno living flow would end\n");
		return EXIT_DONE;
	}
	printf("\n%zu living flow%s would end%s\n", nr, plural((int64_t)nr),
	       ends->more ? ", and perhaps more: a vport has more flows than its host reports"
			  : ":");
	json_array_foreach (ends->flows, i, flow) {
		const json_t *after = json_object_get(flow, "after");
		const char *host = json_text(flow, "host");
		bool killed = json_is_true(json_object_get(after, "killed"));

		table_cell(table, COLOR_BOLD, "%s%s%s", json_text(flow, "vport"), host ? "@" : "",
			   host ? host : "");
		table_cell(table, COLOR_NONE, "%s", json_text(flow, "proto"));
		table_cell(table, COLOR_NONE, "%s", flow_end_text(flow, "src", "sport", source));
		table_cell(table, COLOR_NONE, "%s",
			   flow_end_text(flow, "dst", "dport", destination));
		table_cell(table, COLOR_NONE, "%s", json_text(flow, "rule"));
		if (killed)
			table_cell(table, COLOR_RED, "on-change kill");
		else
			table_cell(table, COLOR_RED, "%s by %s", json_text(after, "action"),
				   json_text(after, "rule"));
	}
	return finish_table(table);
}

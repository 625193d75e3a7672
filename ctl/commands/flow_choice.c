// SPDX-License-Identifier: GPL-2.0
#include <stdlib.h>
#include <string.h>

#include "flow_choice.h"
#include "json.h"
#include "ctl/cli/value.h"
#include "api/pins/view.h"

/* Sort keys. Numbers sort in descending order. */
static const struct {
	const char *name;
	const char *field;
	bool text;
} orders[] = {
	{"rate", "rate_bps", false}, {"bytes", "all_bytes", false}, {"age", "age_ms", false},
	{"idle", "idle_ms", false},  {"state", "state", true},	    {"rule", "rule", true},
	{"vport", "vport", true},    {"host", "host", true},	    {"src", "src", true},
	{"dst", "dst", true},
};

static size_t find_order(const char *name)
{
	size_t i = 0;

	while (i < ARRAY_SIZE(orders) && strcmp(orders[i].name, name) != 0)
		i++;
	return i;
}

const char *check_flow_order(const char *value)
{
	return find_order(value) < ARRAY_SIZE(orders) ? NULL
						      : "is not one of rate, bytes, age, idle, "
							"state, rule, vport, host, src and dst";
}

/* Accepts any prefix of a state: "tcp", "tcp-established". */
const char *check_flow_state(const char *value)
{
	for (unsigned int state = 0; state < DFW_FLOW_STATES; state++)
		if (strncmp(flow_state_name((uint8_t)state), value, strlen(value)) == 0)
			return NULL;
	return "is not a flow state, such as tcp-established or udp-new, nor a prefix of one";
}

bool flow_choice_given(const struct invocation *call)
{
	static const char *const options[] = {"--state",    "--rule", "--older", "--younger",
					      "--min-rate", "--host", "--sort"};

	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		if (given(call, options[i]))
			return true;
	return false;
}

static bool rule_meant(const char *wanted, const char *rule)
{
	const char *name = strchr(rule, '/');

	return strcmp(wanted, rule) == 0 || (name && strcmp(wanted, name + 1) == 0);
}

static bool chosen(const struct invocation *call, const json_t *flow)
{
	const char *state = given_value(call, "--state"), *rule = given_value(call, "--rule");
	const char *older = given_value(call, "--older"), *younger = given_value(call, "--younger");
	const char *rate = given_value(call, "--min-rate");
	json_int_t age = json_number(flow, "age_ms");

	return (!state || strncmp(json_text(flow, "state"), state, strlen(state)) == 0) &&
	       (!rule || rule_meant(rule, json_text(flow, "rule"))) &&
	       (!older || age >= duration_value_ms(older)) &&
	       (!younger || age <= duration_value_ms(younger)) &&
	       (!rate || json_number(flow, "rate_bps") >= (json_int_t)number_value(rate));
}

static size_t order_by; /* qsort() passes no context */

static int compare_flows(const void *a, const void *b)
{
	const json_t *left = *(json_t *const *)a, *right = *(json_t *const *)b;
	const char *field = orders[order_by].field;
	json_int_t x, y;

	if (orders[order_by].text) {
		const char *one = json_text(left, field), *other = json_text(right, field);

		return strcmp(one ? one : "", other ? other : "");
	}
	x = json_number(left, field);
	y = json_number(right, field);
	return (x < y) - (x > y);
}

/* Both directions, since the flow began. */
static void add_rate(json_t *flow)
{
	const json_t *bytes = json_object_get(flow, "bytes");
	json_int_t all = json_number(bytes, "orig") + json_number(bytes, "reply");
	json_int_t age = json_number(flow, "age_ms");

	json_object_set_new(flow, "all_bytes", json_integer(all));
	json_object_set_new(flow, "rate_bps", json_integer(all * 8000 / (age > 0 ? age : 1)));
}

json_t *flow_choose(const struct invocation *call, json_t *flows)
{
	const char *sort = given_value(call, "--sort"), *max = given_value(call, "--most");
	_cleanup_free_ json_t **list = calloc(json_array_size(flows) + 1, sizeof(*list));
	json_t *kept = json_array(), *flow;
	size_t i, nr = 0;

	json_array_foreach (flows, i, flow) {
		add_rate(flow);
		if (list && chosen(call, flow))
			list[nr++] = flow;
	}
	order_by = sort ? find_order(sort) : 0;
	if (list && sort)
		qsort(list, nr, sizeof(*list), compare_flows);
	if (max && number_value(max) < nr)
		nr = number_value(max);
	for (i = 0; i < nr; i++) {
		json_object_del(list[i], "all_bytes");
		json_array_append(kept, list[i]);
	}
	json_decref(flows);
	if (list)
		return kept;
	json_decref(kept);
	return NULL;
}

// SPDX-License-Identifier: GPL-2.0
/* flow-list, flow-find and flow-kill. */
#include "api/control/request.h"
#include "api/pins/drop_log.h"
#include "api/pins/view_json.h"
#include "api/pins/view_pins.h"
#include "filter.h"
#include "instance.h"
#include "naming.h"
#include "rule_names.h"
#include "vport_view.h"

#define MAX_FLOWS 5000 /* in a host's answer; a narrower filter finds the others */

/* ---- Order ----------------------------------------------------------------------------------- */

/* Returns a number of the flow. Packets and bytes count in both directions. */
static json_int_t flow_number(const json_t *flow, const char *key)
{
	const json_t *legs = json_object_get(flow, key);

	return json_number(flow, key) + json_number(legs, "orig") + json_number(legs, "reply");
}

/* Orders two flows by the member `key`: texts upwards, numbers downwards. */
static int compare_flows(const void *a, const void *b, void *key)
{
	const json_t *left = *(json_t *const *)a, *right = *(json_t *const *)b;
	const json_int_t x = flow_number(left, key), y = flow_number(right, key);

	return strcmp(json_text_or(left, key, ""), json_text_or(right, key, ""))
		       ?: (x < y) - (x > y);
}

/* Returns the average bits a second. */
static json_int_t flow_rate(double bytes, json_int_t age_ms)
{
	return (json_int_t)(bytes * 8000 / (double)(age_ms > 0 ? age_ms : 1));
}

/* Sets the flow's "rate_bps". */
static void add_flow_rate(json_t *flow)
{
	json_object_set_new(flow, "rate_bps",
			    json_integer(flow_rate((double)flow_number(flow, "bytes"),
						   json_number(flow, "age_ms"))));
}

/* ---- One host -------------------------------------------------------------------------------- */

/* A walk over flows. `take` borrows each flow, and returns 0 or a negative errno. */
struct flow_search {
	int (*take)(struct flow_search *search, json_t *flow);
	json_t *found;
	size_t left; /* number of flows still wanted */
	bool more;   /* more flows match */
	struct filter filter;
	struct rule_names names;
	const char *vport;
	const char *order;	/* the member that `found` is sorted by; NULL: none */
	size_t first;		/* with `order`: only so many are wanted */
	json_int_t least;	/* a flow with a lower rate is not among them */
	const json_t *attached; /* if set: the half-open flows of other vports are not among them */
};

/* Sorts the flows that were found, and keeps the first. Returns 0 or -ENOMEM. */
static int sort_found_flows(struct flow_search *search)
{
	const size_t nr = json_array_size(search->found);
	_cleanup_free_ json_t **list = calloc(nr + 1, sizeof(*list));
	_cleanup_json_ json_t *all = json_copy(search->found);

	if (!list || !all)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++)
		list[i] = json_array_get(all, i);
	qsort_r(list, nr, sizeof(*list), compare_flows, (void *)search->order);
	json_array_clear(search->found);
	for (size_t i = 0; i < nr && i < search->first; i++)
		json_array_append(search->found, list[i]);
	if (nr > search->first && strcmp(search->order, "rate_bps") == 0)
		search->least = json_number(list[search->first - 1], "rate_bps") + 1;
	return 0;
}

/* Keeps a flow for sorting. At most twice the wanted flows are in memory. */
static int rank_flow(struct flow_search *search, json_t *flow)
{
	add_flow_rate(flow);
	if (json_array_append(search->found, flow) < 0)
		return -ENOMEM;
	return json_array_size(search->found) / 2 < search->first ? 0 : sort_found_flows(search);
}

/* Gives a flow of the kernel to the search. Returns 1 when the search has enough. */
static int take_pinned_flow(const struct view_flow *flow, void *data)
{
	struct flow_search *search = data;
	_cleanup_json_ json_t *json = NULL;

	search->more = !search->left;
	if (search->more)
		return 1;
	if (flow_rate((double)(flow->flow.legs[DFW_ORIG].bytes + flow->flow.legs[DFW_REPLY].bytes),
		      flow->age_ms) < search->least)
		return 0;
	json = flow_to_json(
		flow, search->vport,
		rule_name(&search->names, search->vport, flow->flow.rule, flow->flow.generation));
	return json ? search->take(search, json) : -ENOMEM;
}

/* Walks the flows of one vport. */
static int search_vport(const char *instance, const char *vport, void *data)
{
	struct flow_search *search = data;

	search->vport = vport;
	if (search->more ||
	    vport_has_no_flows(instance, vport,
			       !search->attached || json_object_get(search->attached, vport)))
		return 0;
	return view_flows(instance, vport, &search->filter.flow, take_pinned_flow, search);
}

/* Walks this host's flows that match the arguments, in the order of the vports' names. */
static int search_host(const struct dfw_context *context, const json_t *arguments,
		       struct flow_search *search)
{
	const bool busiest =
		json_number(arguments, "busiest") > 0 && !json_text(arguments, "vport");
	/* A vport without a device and without a confirmed flow has none of the busiest. */
	_cleanup_json_ json_t *attached =
		busiest && !search->more ? vports_with_devices(context->instance) : NULL;
	int r = filter_read(context->instance, arguments, &search->filter);

	search->attached = attached;
	search->filter.flow.expired = json_is_true(json_object_get(arguments, "expired"));
	search->names.instance = context->instance;
	if (r == 0)
		r = each_asked_vport(context, json_text(arguments, "vport"), search_vport, search);
	search->attached = NULL;
	rule_names_close(&search->names);
	filter_close(&search->filter);
	return r;
}

/* Appends the flow to the host's answer. */
static int keep_flow(struct flow_search *search, json_t *flow)
{
	search->left--;
	return json_array_append(search->found, flow) < 0 ? -ENOMEM : 0;
}

/* Answers another host with {"flows", "more"}. The caller's own host answers {}: its flows may be
 * too many to keep, so gather_flows() walks them. */
static int read_host_flows(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	_cleanup_json_ json_t *flows = json_array();
	const size_t max = (size_t)json_number(arguments, "most");
	struct flow_search search = {.take = keep_flow,
				     .found = flows,
				     .left = max && max < MAX_FLOWS ? max : MAX_FLOWS};
	const size_t busiest = (size_t)json_number(arguments, "busiest");
	int r;

	if (busiest && busiest <= MAX_FLOWS) {
		search.take = rank_flow;
		search.order = "rate_bps";
		search.first = busiest;
	}
	search.more = !context->remote;
	r = search_host(context, arguments, &search);
	if (r == 0 && search.order)
		r = sort_found_flows(&search);
	if (r == 0 && context->remote)
		*result = json_pack("{s:O, s:b}", "flows", flows, "more", search.more);
	return r;
}

/* ---- All hosts ------------------------------------------------------------------------------- */

struct flow_gathering {
	struct flow_search search; /* the walk of this host */
	const struct dfw_context *context;
	const json_t *arguments;
	int (*take)(struct flow_gathering *gathering,
		    json_t *flow); /* gets the flows of all hosts */
	struct naming *naming;
	json_t *host;	/* the name of this one */
	json_t *others; /* the flows of other hosts, by vport */
	size_t next;	/* the first of them that is not taken yet */
	size_t left;	/* number of flows of all hosts that are still wanted */
	json_t *index;	/* the pairs of flow-find, by their ends */
	json_t *result;
};

/* Takes the flows of other hosts whose vports come before `vport`; all, if it is NULL. */
static int take_other_flows(struct flow_gathering *gathering, const char *vport)
{
	json_t *flow;
	int r = 0;

	while (r == 0 && (flow = json_array_get(gathering->others, gathering->next)) &&
	       (!vport || strcmp(json_text_or(flow, "vport", ""), vport) < 0)) {
		gathering->next++;
		r = gathering->left ? gathering->take(gathering, flow) : 0;
	}
	return r;
}

/* Takes a flow of this host, at its turn among those of the others. */
static int take_own_flow(struct flow_search *search, json_t *flow)
{
	struct flow_gathering *gathering = (struct flow_gathering *)search;
	int r = take_other_flows(gathering, search->vport);

	if (json_is_string(gathering->host))
		json_object_set(flow, "host", gathering->host);
	if (r == 0 && gathering->left)
		r = gathering->take(gathering, flow);
	search->left = gathering->left ? search->left - 1 : 0;
	return r;
}

/* Gives the flows of all hosts to gathering->take, in the order of the vports' names. `request` has
 * the filter, and "most" if the hosts may stop there. Returns 0 or fail(). */
static int gather_flows(struct flow_gathering *gathering, const json_t *request)
{
	const struct dfw_context *context = gathering->context;
	_cleanup_json_ json_t *answers = NULL, *others = json_array();
	_cleanup_free_ char *own = own_host_name(context->instance);
	int r = filter_run(context, OPERATION(host_flows), request, &answers);
	json_t *entry, *flow;
	size_t i, k;

	json_array_foreach (answers, i, entry) {
		const json_t *answer = json_object_get(entry, "answer");

		if (!own || strcmp(json_text(entry, "host"), own) == 0)
			gathering->host = json_object_get(entry, "host");
		json_array_foreach (json_object_get(answer, "flows"), k, flow)
			if (json_object_set(flow, "host", json_object_get(entry, "host")) == 0)
				json_array_append(others, flow);
		if (json_is_true(json_object_get(answer, "more")) &&
		    json_number(request, "most") != (json_int_t)k)
			reply_lacks(context, json_text(entry, "host"),
				    "sent only some of its flows: narrow the search");
	}
	gathering->others = others;
	gathering->search.take = take_own_flow;
	if (r == 0)
		r = json_sort_by(others, "vport");
	if (r == 0 && gathering->host)
		r = search_host(context, request, &gathering->search);
	if (r == 0)
		r = take_other_flows(gathering, NULL);
	return r;
}

/* ---- flow-list ------------------------------------------------------------------------------- */

const char *const flow_orders[][2] = {
	{"rate", "rate_bps"}, {"bytes", "bytes"}, {"age", "age_ms"},  {"idle", "idle_ms"},
	{"state", "state"},   {"rule", "rule"},	  {"vport", "vport"}, {"host", "host"},
	{"src", "src"},	      {"dst", "dst"},	  {NULL, NULL},
};

/* Gives the flow its names, and adds it to the result. Returns as result_add(). */
static int add_listed_flow(struct flow_gathering *gathering, json_t *flow)
{
	if (!json_is_true(json_object_get(gathering->arguments, "numeric")))
		naming_add(gathering->naming, flow);
	return result_add(gathering->context, gathering->result, flow);
}

/* Adds the first of the flows that were kept for sorting to the result. */
static int add_sorted_flows(struct flow_gathering *gathering)
{
	int r = sort_found_flows(&gathering->search);
	json_t *flow;
	size_t i;

	json_array_foreach (gathering->search.found, i, flow)
		r = r ?: add_listed_flow(gathering, flow);
	return r < 0 ? r : 0;
}

/* Returns whether the flow fits the arguments that the hosts do not know. */
static bool flow_chosen(const json_t *arguments, const json_t *flow)
{
	const char *state = json_text_or(arguments, "state", "");
	const char *rule = json_text(arguments, "rule");
	const json_int_t age = json_number(flow, "age_ms");

	return strncmp(json_text_or(flow, "state", ""), state, strlen(state)) == 0 &&
	       (!rule || rule_name_matches(json_text_or(flow, "rule", ""), rule)) &&
	       age >= json_number(arguments, "older_ms") &&
	       (!json_object_get(arguments, "younger_ms") ||
		age <= json_number(arguments, "younger_ms")) &&
	       json_number(flow, "rate_bps") >= json_number(arguments, "min_rate");
}

/* Lists the flow if it is chosen, or keeps it for sorting. */
static int list_flow(struct flow_gathering *gathering, json_t *flow)
{
	int r;

	add_flow_rate(flow);
	if (!flow_chosen(gathering->arguments, flow))
		return 0;
	if (gathering->search.order)
		return rank_flow(&gathering->search, flow);
	r = add_listed_flow(gathering, flow);
	gathering->left = r > 0 ? 0 : gathering->left - 1;
	return r < 0 ? r : 0;
}

/* Lists the flows of the cluster. Only sorting keeps this host's flows in memory. */
static int list_flows(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	static const char *const choices[] = {"state", "rule", "older_ms", "younger_ms",
					      "min_rate"};
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	const char *sort = json_text(arguments, "sort");
	const size_t max = (size_t)json_number(arguments, "most") ?: SIZE_MAX;
	_cleanup_json_ json_t *request = json_copy((json_t *)arguments);
	_cleanup_json_ json_t *found = sort ? json_array() : NULL;
	struct flow_gathering gathering = {
		.search = {.found = found, .left = SIZE_MAX, .first = max},
		.naming = &naming,
		.context = context,
		.arguments = arguments,
		.take = list_flow,
		.left = max,
		.result = *result = json_array()};
	size_t order = 0;
	int r;

	while (sort && flow_orders[order][0] && strcmp(flow_orders[order][0], sort) != 0)
		order++;
	if (!flow_orders[order][0])
		return fail(-EINVAL, "sort: flows cannot be sorted by \"%s\"", sort);
	for (size_t i = 0; i < ARRAY_SIZE(choices); i++)
		if (json_object_get(arguments, choices[i]))
			json_object_del(request, "most");
	if (sort && strcmp(sort, "rate") == 0)
		json_object_set(request, "busiest", json_object_get(request, "most"));
	if (sort) {
		json_object_del(request, "most");
		gathering.search.order = flow_orders[order][1];
	}
	r = gather_flows(&gathering, request);
	return r == 0 && sort ? add_sorted_flows(&gathering) : r;
}

/* ---- flow-find ------------------------------------------------------------------------------- */

/* Adds the flow to its pair. Both ends agree on the initiator, and so have the same key. */
static int pair_flow(struct flow_gathering *gathering, json_t *flow)
{
	static const char *const members[] = {"proto", "src",	  "sport",    "dst",
					      "dport", "icmp_id", "icmp_type"};
	_cleanup_json_ json_t *fresh = json_object();
	_cleanup_free_ char *key = NULL;
	const bool source = strcmp(json_text_or(flow, "initiator", ""), "out") == 0;

	for (size_t i = 0; i < ARRAY_SIZE(members); i++)
		json_object_set(fresh, members[i], json_object_get(flow, members[i]));
	key = json_dumps(fresh, JSON_COMPACT);
	if (!key)
		return -ENOMEM;
	if (!json_object_get(gathering->index, key)) {
		json_object_update_new(fresh, json_pack("{s:n, s:n}", "source", "destination"));
		if (!json_is_true(json_object_get(gathering->arguments, "numeric")))
			naming_add(gathering->naming, fresh);
		json_object_set(gathering->index, key, fresh);
		json_array_append(gathering->result, fresh);
	}
	json_object_set(json_object_get(gathering->index, key), source ? "source" : "destination",
			flow);
	return 0;
}

/* Joins the two ends of each flow, which may be on different hosts. */
static int find_flows(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	_cleanup_json_ json_t *index = json_object();
	_cleanup_free_ char *own = own_host_name(context->instance);
	struct flow_gathering gathering = {.search.left = (size_t)json_number(arguments, "most")
								  ?: MAX_FLOWS,
					   .context = context,
					   .arguments = arguments,
					   .take = pair_flow,
					   .left = SIZE_MAX,
					   .index = index,
					   .naming = &naming,
					   .result = *result = json_array()};
	int r = gather_flows(&gathering, arguments);

	if (gathering.search.more && !json_number(arguments, "most"))
		reply_lacks(context, own ?: "localhost",
			    "sent only some of its flows: narrow the search");
	return r;
}

/* ---- flow-kill ------------------------------------------------------------------------------- */

/* Ends flows, but all flows only with "force". */
static int kill_flows(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *filter = operation_arguments(OPERATION(flow_kill), arguments);

	if (!json_object_size(filter) && !json_is_true(json_object_get(arguments, "force")) &&
	    daemon_running(context->instance, DFWD) > 0)
		return fail(-EINVAL, "flow kill: this would end every connection of every VM; "
				     "choose some by --vport, --addr, --port or another filter, or "
				     "add --force");
	return filter_run(context, OPERATION(flow_kill), arguments, result);
}

/* ---- The rows -------------------------------------------------------------------------------- */

/* The last one is only for the hosts. */
static const struct field find_arguments[] = {
	{"expired", IS_BOOLEAN, "also expired flows that have no event of their end yet"},
	FILTER_ARGUMENTS,
	NUMERIC_ARGUMENT,
	{"most", IS_INTEGER, "at most so many flows of each host (5000)"},
	{"busiest", IS_INTEGER, "only so many flows with the highest rates"},
};

static const struct field list_arguments[] = {
	FILTER_ARGUMENTS,
	NUMERIC_ARGUMENT,
	{"state", IS_STRING, "only in a state that begins with this text"},
	{"rule", IS_STRING, "only flows allowed by this rule: \"tier/name\", or its name"},
	{"older_ms", IS_INTEGER, "only flows that are at least this old"},
	{"younger_ms", IS_INTEGER, "only flows that are at most this old"},
	{"min_rate", IS_INTEGER, "only flows with at least this rate_bps"},
	{"sort", IS_STRING, "by rate, bytes, age, idle, state, rule, vport, host, src or dst"},
	{"most", IS_INTEGER,
	 "only the first so many; by rate, the unanswered flows of stopped VMs may be left out"},
	{"expired", IS_BOOLEAN, "also expired flows that have no event of their end yet"},
};

static const struct field host_kill_arguments[] = {FILTER_ARGUMENTS};

static const struct field kill_arguments[] = {
	FILTER_ARGUMENTS,
	{"force", IS_BOOLEAN, "end every flow, if no other argument selects flows"},
};

static const struct field flow_fields[] = {
	{"vport", IS_STRING, "name of the vport"},
	{"host", IS_STRING, "its host, in a cluster"},
	{"proto", IS_STRING, "tcp, udp, icmp, icmp6, sctp, ... or the number of the protocol"},
	{"initiator", IS_STRING, "\"out\": the VM began the flow, \"in\": the other end began it"},
	{"src", IS_STRING, "address of the end that began the flow"},
	{"sport", IS_INTEGER, "port of that end; 0 for ICMP and protocols without ports"},
	{"dst", IS_STRING, "address of the other end"},
	{"dport", IS_INTEGER, "port of the other end; 0 for ICMP and protocols without ports"},
	NAME_FIELDS,
	{"state", IS_STRING, "state of the connection, e.g. tcp-established, udp-new"},
	{"rule", IS_STRING,
	 "\"tier/name\" of the rule that allowed it; \"#\" and its id in hex if no stored policy "
	 "has the rule any more"},
	{"generation", IS_INTEGER, "the policy generation that decided it"},
	{"packets.orig", IS_INTEGER, "packets of the end that began the flow"},
	{"packets.reply", IS_INTEGER, "packets of the other end"},
	{"bytes.orig", IS_INTEGER, "IP bytes of the end that began the flow"},
	{"bytes.reply", IS_INTEGER, "IP bytes of the other end"},
	{"age_ms", IS_INTEGER, "time since its first packet"},
	{"idle_ms", IS_INTEGER, "time since its last packet"},
	{"expires_ms", IS_INTEGER, "time until it ends without further packets"},
	{"rate_bps", IS_INTEGER, "average bits a second, both directions together"},
	{"icmp_id", IS_INTEGER, "identifier of an ICMP query; only for ICMP and ICMPv6"},
	{"icmp_type", IS_INTEGER, "type of the request; only for ICMP and ICMPv6"},
	{"vlan", IS_INTEGER, "VLAN id; only for tagged frames"},
	{"fields", IS_OBJECT,
	 "the match fields of its first packet, such as dscp; missing if unknown"},
	{"would_drop", IS_BOOLEAN, "only in a flow that would be dropped, but for monitor mode"},
	{"name", IS_STRING, "the server name; only if a rule with `server-name` has read it"},
	{"undecided", IS_BOOLEAN, "true, only while such a rule waits for the name"},
	{"helper", IS_STRING,
	 "the flow's helper, for a protocol that sends its data on another port: \"tftp\", "
	 "\"ftp\", \"ftp-active\", \"sip\", \"sip-stream\" or \"sip-answer\"; missing for other "
	 "flows"},
	{"asked_proto", IS_STRING, "for a flow with a helper: the protocol of the request"},
	{"asked_port", IS_INTEGER,
	 "the port of the request: the flow's own, or that of the flow that announced it"},
};

static const struct field find_fields[] = {
	{"proto", IS_STRING, "protocol, as in `flow list`"},
	{"src", IS_STRING, "address of the end that began the flow"},
	{"sport", IS_INTEGER, "its port"},
	{"dst", IS_STRING, "address of the other end"},
	{"dport", IS_INTEGER, "its port"},
	{"icmp_id", IS_INTEGER, "as in `flow list`"},
	{"icmp_type", IS_INTEGER, "as in `flow list`"},
	NAME_FIELDS,
	{"source", IS_OBJECT | OR_NULL,
	 "the flow at the vport that began it: an object of `flow list`; or null"},
	{"destination", IS_OBJECT | OR_NULL,
	 "the flow at the vport of the other end, likewise; or null"},
};

static const struct field kill_fields[] = {
	{"killed", IS_INTEGER, "number of flows"},
	{"busy", IS_INTEGER,
	 "number of flows that could not be killed because other CPUs kept them locked; these "
	 "flows continue, and the exit status is 1"},
};

const struct operation operation_host_flows = {
	.name = "host-flows",
	ARGUMENTS(find_arguments),
	.route = ROUTE_ALL,
	.vport = "vport",
	.asker = ANY_HOST,
	.run = read_host_flows,
};

const struct operation operation_flow_list = {
	.name = "flow-list",
	.help = "active flows",
	ARGUMENTS(list_arguments),
	RESULT_ARRAY(flow_fields),
	.run = list_flows,
};

const struct operation operation_flow_find = {
	.name = "flow-find",
	.help = "flows with both of their ends",
	.arguments = find_arguments,
	.nr_arguments = ARRAY_SIZE(find_arguments) - 1,
	RESULT_ARRAY(find_fields),
	.run = find_flows,
};

const struct operation operation_flow_kill = {
	.name = "host-flow-kill",
	.audited_as = "flow-kill",
	ARGUMENTS(host_kill_arguments),
	.writes = true,
	.route = ROUTE_ALL,
	.vport = "vport",
	.asker = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_sums,
};

const struct operation operation_kill_flows = {
	.name = "flow-kill",
	.help = "end flows; those of other hosts only for an operator's host",
	ARGUMENTS(kill_arguments),
	RESULT(kill_fields),
	.writes = true,
	.run = kill_flows,
};

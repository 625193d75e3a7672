// SPDX-License-Identifier: GPL-2.0
/* The operation policy-suggest: reads the vports and the flow log of all hosts, and selects the
 * vports for which rules are wanted. segmentation.h derives the groups and rules, suggest_text.h
 * writes them, and libdfw/model/policy/suggestion_merge.h decides their position in the active
 * policy. Vports that the policy has segmented already get only the rules that they lack, see
 * missing.h. */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "libdfw/model/policy/followed_files.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/tag_label.h"
#include "libdfw/model/vports/vm_selector.h"
#include "ops/policy/readiness.h"
#include "ops/flows/flow_log.h"
#include "ops/rpc/instance.h"
#include "policy/language/model.h"
#include "policy/language/words.h"
#include "ops/policy/revisions.h"
#include "libdfw/store/members.h"
#include "ops/suggest/blocked.h"
#include "ops/suggest/missing.h"
#include "libdfw/pins/view.h"
#include "ops/flows/naming.h"
#include "policy/followed.h"
#include "ops/vports/vport_view.h"
#include "libdfw/model/vports/vm.h"
#include "policy/compile/membership.h"

RECORD_DEFINE(given_flow, GIVEN_FLOW_FIELDS);
ENUM_DEFINE(blocked_cause, [BLOCKED_DENIED] = "denied", [BLOCKED_MONITORED] = "monitored",
	    [BLOCKED_UNSEEN] = "unseen", [BLOCKED_GIVEN] = "given");
RECORD_DEFINE(blocked_flow, BLOCKED_FLOW_FIELDS);
RECORD_DEFINE(suggestion_proof, SUGGESTION_PROOF_FIELDS);
RECORD_DEFINE(suggest_arguments, SUGGEST_ARGUMENTS_FIELDS);
RECORD_DEFINE(suggested_rule, SUGGESTED_RULE_FIELDS);
RECORD_DEFINE(probing_source, PROBING_SOURCE_FIELDS);
RECORD_DEFINE(vport_group, VPORT_GROUP_FIELDS);
RECORD_DEFINE(odd_vport, ODD_VPORT_FIELDS);
RECORD_DEFINE(policy_suggestion, POLICY_SUGGESTION_FIELDS);

#define MAX_GIVEN_FLOWS 10000

/* Among more vports, a suggestion for some of them reads only the traffic near these. */
constexpr size_t WHOLE_LOG_VPORTS_MAX = 500;

struct hosted_vport {
	const struct policy_vport *model;
	const char *host; /* NULL outside a cluster */
	struct vm_nic nic;
	bool has_moved;
	const char *mode; /* NULL: its profile decides */
};

struct known_vport {
	struct traffic_node *node;
	/* the groups of the active policy that contain the vport; filled only if needed */
	struct string_list groups;
	/* its name in a flow history that is aggregated by the tags `ends_keys`, such as
	 * "crm/prod" */
	const char *label;
	bool has_address; /* it has an address within the prefix of the argument `addr` */
};

struct suggest_request {
	struct arena *arena;
	const struct suggest_arguments *arguments;
	const struct merge_plan *plan;
	struct segmentation graph;
	LIST_OF(struct known_vport) vports;
	struct vm_selector tag; /* the argument of that name */
	struct dfw_addr prefix; /* the argument `addr` */
	uint32_t prefix_bits;
	/* How the names in the argument `ends` select vports: as groups of the policy, or as values
	 * of the tags in `ends_keys`. */
	enum grouping ends_by;
	struct string_list ends_keys;
};

/* ---- Arguments ------------------------------------------------------------------------------- */

static int parse_grouping(struct arena *arena, const char *text, enum grouping *grouping,
			  struct string_list *keys)
{
	if (!text || streq(text, "auto") || streq(text, "tag")) {
		*grouping = GROUP_AUTOMATICALLY;
	} else if (streq(text, "name")) {
		*grouping = GROUP_BY_NAME;
	} else if (streq(text, "vport")) {
		*grouping = GROUP_BY_VPORT;
	} else if (streq(text, "group")) {
		*grouping = GROUP_BY_POLICY;
	} else if (strncmp(text, "tag:", 4) == 0) {
		*grouping = GROUP_BY_TAGS;
		for (char *rest = arena_strdup(arena, text + 4); rest;)
			*list_push(arena, keys) = strsep(&rest, ",");
	} else {
		return fail_invalid(
			"\"%s\" is not one of auto, tag:KEY,KEY..., name, group and vport", text);
	}
	return 0;
}

static int parse_suggest_arguments(struct suggest_request *request)
{
	const struct suggest_arguments *arguments = request->arguments;
	int r = parse_grouping(request->arena, arguments->sum_by, &request->graph.grouping,
			       &request->graph.keys);

	if (r < 0)
		return r;
	if (arguments->addr &&
	    prefix_parse(arguments->addr, &request->prefix, &request->prefix_bits) < 0)
		return fail_invalid("\"%s\" is not an address or a prefix", arguments->addr);
	if (arguments->tag)
		request->tag = vm_selector_parse(request->arena, arguments->tag);
	return parse_grouping(request->arena, string_or(arguments->ends_by, arguments->sum_by),
			      &request->ends_by, &request->ends_keys);
}

/* ---- Vports and traffic ---------------------------------------------------------------------- */

/* Fills in the vport's `groups` and `has_address`. */
static void examine_vport(struct suggest_request *request, const struct policy_vport *model,
			  const struct u32_list *groups, struct known_vport *vport)
{
	const struct policy *active = request->plan->draft.policy;

	for (size_t i = 0; i < model->nr_addresses; i++)
		if (prefix_has(&request->prefix, request->prefix_bits, &model->addresses[i]))
			vport->has_address = true;
	list_for_each (index, groups)
		*list_push(request->arena, &vport->groups) =
			group_name(policy_nth_group(active, *index));
}

/* The operator's rules cannot use a follower's groups. Returns NULL if there is no other. */
static const char *first_own_group(const struct suggest_request *request,
				   const struct string_list *names)
{
	list_for_each (name, names)
		if (!file_is_followed(policy_group(request->plan->draft.policy, *name)->place.file))
			return *name;
	return NULL;
}

/* Sets `routes` and `monitors`. */
static void read_profile(const struct policy *active, const struct hosted_vport *hosted,
			 struct traffic_node *node)
{
	struct dfw_profile profile;

	if (profile_of_vport(active, hosted->model, &profile) < 0)
		return;
	node->routes = !(profile.flags & DFW_PROFILE_GUARD_ADDRESS);
	if (hosted->mode)
		node->monitors = streq(hosted->mode, "monitor");
	else
		node->monitors = profile.flags & DFW_PROFILE_MONITOR;
}

static bool needs_groups(const struct suggest_request *request)
{
	return request->graph.grouping == GROUP_BY_POLICY || request->ends_by == GROUP_BY_POLICY ||
	       request->arguments->addr;
}

/* `groups` has the policy's groups of the vport if the request needs them, and is else NULL. */
static void add_known_vport(struct suggest_request *request, const struct hosted_vport *hosted,
			    const struct u32_list *groups)
{
	const bool by_policy = request->graph.grouping == GROUP_BY_POLICY;
	const struct policy_vport *model = hosted->model;
	struct arena *arena = request->arena;
	struct known_vport *vport = list_push(arena, &request->vports);
	struct string_map tags = {};

	for (size_t i = 0; i < model->nr_tags; i++)
		*list_push(arena, &tags) =
			(struct string_entry){model->tags[i].key, model->tags[i].value};
	vport->node = segmentation_add_vport(&request->graph, model->name, tags);
	segmentation_add_addresses(&request->graph, vport->node, model);
	vport->node->end.host = hosted->host;
	vport->node->vm = hosted->nic.vm;
	vport->node->vm_id = hosted->nic.vm_id;
	read_profile(request->plan->draft.policy, hosted, vport->node);
	if (hosted->has_moved)
		vport->node->has_moved = true;
	if (groups)
		examine_vport(request, model, groups, vport);
	if (request->ends_keys.nr)
		vport->label =
			tag_label(arena, model, strings_joined(arena, &request->ends_keys, ","));
	if (by_policy)
		vport->node->policy_group = first_own_group(request, &vport->groups);
}

static int compare_hosted_vports(const void *a, const void *b)
{
	const struct hosted_vport *left = a, *right = b;
	const int order = strcmp(left->model->name, right->model->name);

	if (order)
		return order;
	return strcmp(string_or(left->host, ""), string_or(right->host, ""));
}

/* Adds the vports of the hosts that the context asks. They are sorted, so that every host makes the
 * same suggestion. */
static void add_known_vports(const struct dfw_context *context, struct suggest_request *request,
			     const struct inventory *inventory)
{
	const struct listing *listing = &inventory->unresolved;
	_cleanup_free_ char *name = own_host_name(context->instance);
	const char *own_host = name ? arena_strdup(request->arena, name) : NULL;
	LIST_OF(struct hosted_vport) vports = {};
	const struct u32_list *groups = NULL;
	struct hash_table modes = {};

	list_for_each (mode, &inventory->modes)
		hash_table_add_name(request->arena, &modes, mode->key, (void *)mode->value);
	for (size_t i = 0; i < listing->nr; i++) {
		const struct candidate *candidate = &listing->candidates[i];
		const char *host = candidate->entry ? candidate->entry->host : own_host;

		if (vport_is_machine(&listing->vports[i]))
			host = NULL;
		else if (context->local && candidate->remote)
			continue;
		else if (context->host && !streq(host, context->host))
			continue;
		*list_push(request->arena, &vports) = (struct hosted_vport){
			&listing->vports[i], host, inventory_nic(request->arena, inventory, i),
			EPOCH_HAS_MOVED(candidate->epoch),
			hash_table_find_name(&modes, listing->vports[i].name)};
	}
	list_sort(&vports, compare_hosted_vports);
	if (needs_groups(request))
		groups = policy_groups_by_vport(request->arena, request->plan->draft.policy,
						listing->vports, listing->nr);
	list_for_each (vport, &vports)
		add_known_vport(request, vport,
				groups ? &groups[vport->model - listing->vports] : NULL);
}

/* Whether the named service, the policy's own or a built-in one, has a connection tracking helper,
 * as FTP does. */
static bool has_helper(const struct policy *policy, const char *name)
{
	for (size_t i = 0; i < policy->services.nr; i++)
		if (strcmp(policy->services.items[i]->name, name) == 0)
			return policy->services.items[i]->traffic.helpers[0].kind != 0;
	for (size_t i = 0; built_in_services[i].name; i++)
		if (strcmp(built_in_services[i].name, name) == 0)
			return strstr(built_in_services[i].text, " helper ") != NULL;
	return false;
}

/* Whether a rule can name this end, which another host may have made up. */
static bool is_usable_end(const struct policy *active, const struct traffic_end *end)
{
	struct dfw_addr address;
	uint32_t bits;

	if (end->kind == END_KIND_ADDRESS)
		return prefix_parse(end->name, &address, &bits) == 0;
	if (end->kind == END_KIND_GROUP)
		return policy_group(active, end->name);
	return end->kind != END_KIND_NAME || policy_name_valid(end->name);
}

/* Whether the row may have its ends reversed. A service that the policy defines settles that. */
static bool is_mere_guess(const struct segmentation *graph, const struct flow_log_row *row)
{
	if (service_is_two_way(row->path.proto, row->path.dport))
		return false;
	return row->guessed &&
	       !(row->service && string_list_has(&graph->own_services, row->service));
}

/* Whether the operator has named some outside machines by this group. */
static bool names_outsiders(const struct group *group)
{
	return !group->built_in && !group->has_vports && !group->is_unspecific &&
	       !group->excepts_addresses && !file_is_followed(group->place.file);
}

/* Missing rules need the address or host name of each peer, to judge its traffic. If that has
 * passed, its rule is still for the first group of the policy that has the address. */
static void name_outside_peer(struct arena *arena, const struct policy *active,
			      struct flow_log_row *row)
{
	struct traffic_end *peer = row->path.from.inside ? &row->path.to : &row->path.from;
	struct policy_prefix prefix = {.bits = DFW_ADDR_BITS};
	const struct group_query query = {.prefixes = &prefix, .nr_prefixes = 1};
	_cleanup_free_ bool *holds = NULL;

	if (row->verdict == TRAFFIC_DENIED || row->path.multicast ||
	    peer->kind != END_KIND_ADDRESS || addr_parse(peer->name, &prefix.address) < 0)
		return;
	holds = policy_groups_of(active, &query);
	for (size_t i = 0; policy_nth_group(active, i); i++) {
		if (!holds[i] || !names_outsiders(policy_nth_group(active, i)))
			continue;
		row->path.address = peer->name;
		peer->kind = END_KIND_GROUP;
		peer->name = arena_strdup(arena, group_name(policy_nth_group(active, i)));
		return;
	}
}

/* Without `near`, reads the traffic of all vports, even if rules are wanted for only some of them.
 * Theirs helps to group the VMs that have no telling tags. */
static int read_traffic(const struct dfw_context *context, struct suggest_request *request,
			const struct string_list *near, struct flow_log_coverage *coverage)
{
	const struct policy *active = request->plan->draft.policy;
	const struct flow_log_arguments query = {
		.selection.ago_ms = request->arguments->ago_ms,
		.selection.before_ms = request->arguments->before_ms,
		.selection.network = request->arguments->network,
		.outside = request->graph.only_missing ? OUTSIDE_BY_ADDRESS : OUTSIDE_BY_NAME,
		.limit = INT32_MAX,
	};
	struct arena *arena = request->arena;
	struct flow_log_result log;
	size_t nr_usable = 0, nr_guessed = 0;
	struct traffic_path guessed = {};
	int r = read_flow_log_near(context, arena, &query, near, WEEK_S, &log);

	if (r < 0)
		return r;
	list_for_each (service, &active->services)
		if (!(*service)->built_in)
			*list_push(arena, &request->graph.own_services) = (*service)->name;
	request->graph.without_helpers = request->plan->nr_rules_before > 0;
	list_for_each (row, &log.rows) {
		if (is_mere_guess(&request->graph, row)) {
			if (!nr_guessed++)
				guessed = row->path;
			continue;
		}
		if (row->service && request->graph.without_helpers &&
		    has_helper(active, row->service))
			row->service = NULL;
		if (request->graph.only_missing)
			name_outside_peer(arena, active, row);
		if (is_usable_end(active, &row->path.from) && is_usable_end(active, &row->path.to))
			log.rows.items[nr_usable++] = *row;
		else
			request->graph.nr_gone++;
	}
	log.rows.nr = nr_usable;
	segmentation_add_traffic(&request->graph, &log.rows);
	*coverage = log.coverage;
	note_stateless_rules(context, arena, active, NULL, &coverage->notes);
	if (nr_guessed)
		*list_push(arena, &coverage->notes) = arena_printf(
			arena,
			"old connections with an unknown server get no rule until they reconnect "
			"(rows: %zu), such as between %s and port %u of %s",
			nr_guessed, guessed.from.name, guessed.dport, guessed.to.name);
	if (log.more)
		*list_push(arena, &coverage->notes) =
			arena_printf(arena, "%llu rows of the flow log exceeded the limit",
				     (unsigned long long)log.more);
	return 0;
}

/* ---- The selection --------------------------------------------------------------------------- */

/* Returns the key among `ends_keys` for which the vport's tag has the value `name`, or NULL. */
static const char *key_with_value(const struct suggest_request *request,
				  const struct known_vport *vport, const char *name)
{
	list_for_each (key, &request->ends_keys)
		if (streq(string_map_get(&vport->node->end.tags, *key), name))
			return *key;
	return NULL;
}

static bool is_in_named_group(const struct suggest_request *request,
			      const struct known_vport *vport, const char *name)
{
	return request->ends_by == GROUP_BY_POLICY && string_list_has(&vport->groups, name);
}

static bool name_selects(const struct suggest_request *request, const struct known_vport *vport,
			 const char *name)
{
	if (!request->arguments->ends_by && streq(vport->node->group->name, name))
		return true;
	if (streq(vport->label, name) || streq(vport->node->vm, name))
		return true;
	return streq(vport->node->end.name, name) || key_with_value(request, vport, name) ||
	       is_in_named_group(request, vport, name);
}

/* Adds the tags by which `name` selects the vport. Returns false if no tags describe that. */
static bool add_selecting_tags(const struct suggest_request *request,
			       const struct known_vport *vport, const char *name,
			       struct string_map *tags)
{
	const char *single_key = key_with_value(request, vport, name);

	if (single_key) {
		*list_push(request->arena, tags) = (struct string_entry){single_key, name};
		return true;
	}
	if (!streq(vport->label, name))
		return false;
	list_for_each (key, &request->ends_keys) {
		const char *value = string_map_get(&vport->node->end.tags, *key);

		if (!value)
			return false;
		*list_push(request->arena, tags) = (struct string_entry){*key, value};
	}
	return true;
}

/* Whether the argument `tag` selects the vport. If so, adds the tags by which a rule names it. */
static bool has_asked_tags(const struct suggest_request *request, const struct traffic_end *vport,
			   struct string_map *tags)
{
	const struct vm_nic nic = {.vport = vport->name};

	if (!vm_selector_matches_map(&request->tag, &nic, &vport->tags))
		return false;
	list_for_each (tag, &request->tag.tags)
		*list_push(request->arena, tags) = *tag;
	return true;
}

/* Returns the member of `applied-to` that covers the vport, or NULL if it is not selected. Tags and
 * groups are preferred, since they also cover future vports. */
static const char *selector_of(const struct suggest_request *request,
			       const struct known_vport *vport)
{
	const struct suggest_arguments *arguments = request->arguments;
	struct arena *arena = request->arena;
	struct string_map tags = {};
	const char *name = NULL;

	if (name_is_machine(vport->node->end.name))
		return NULL;
	list_for_each (end, &arguments->ends)
		if (!name && name_selects(request, vport, *end))
			name = *end;
	if ((arguments->ends.nr && !name) || (arguments->addr && !vport->has_address))
		return NULL;
	if (arguments->filter && !name_selects(request, vport, arguments->filter))
		return NULL;
	if (arguments->tag && !has_asked_tags(request, &vport->node->end, &tags))
		return NULL;

	if (arguments->addr || request->tag.names.nr ||
	    (arguments->filter && !streq(arguments->filter, name)))
		return vport_selector(arena, vport->node->end.name);
	if (!name)
		return tags_selector(arena, &tags);
	if (!tags.nr && is_in_named_group(request, vport, name))
		return quoted_if_needed(arena, name);
	if (!add_selecting_tags(request, vport, name, &tags))
		return vport_selector(arena, vport->node->end.name);
	return tags_selector(arena, &tags);
}

/* Marks the selected vports, and lists the members of `applied-to`. Returns 0, or -EINVAL by fail()
 * if there is none. */
static int select_vports(struct suggest_request *request, struct string_list *selection)
{
	bool *selected_groups = arena_new(request->arena, bool, request->graph.last_id + 1);
	struct hash_table listed = {};

	if (request->ends_by == GROUP_AUTOMATICALLY)
		request->ends_keys = request->graph.keys;
	list_for_each (vport, &request->vports) {
		const char *selector = selector_of(request, vport);
		uint32_t number;

		vport->node->selected = selector != NULL;
		if (!selector)
			continue;
		selected_groups[vport->node->group->id] = true;
		if (hash_table_number(request->arena, &listed, selector, strlen(selector), &number))
			*list_push(request->arena, selection) = selector;
	}
	list_for_each (node, &request->graph.nodes)
		if ((*node)->end.gone)
			(*node)->selected = (*node)->group && selected_groups[(*node)->group->id];
	if (!selection->nr)
		return fail(-EINVAL, "the selection has no vport: select by the name, tag, group "
				     "or address of one");
	return 0;
}

/* Notes the monitored vports that need a higher `max-flows`, which no rule can give them. */
static void note_flow_limits(const struct dfw_context *context, struct arena *arena,
			     struct string_list *notes)
{
	struct monitored_vport_list monitored = {};

	if (operation_invoke(monitored_vports, context, arena, NULL, &monitored) < 0)
		failure_forget();
	list_for_each (vport, &monitored)
		list_for_each (drop, &vport->drops)
			if (drop->reason == DFW_REASON_FLOW_LIMIT && drop->advice)
				*list_push(arena, notes) = arena_printf(arena, "vport %s: %s",
									vport->vport, drop->advice);
}

/* Writes the suggestion. If rules of the active policy precede it, asks lint which of the new ones
 * they shadow, and writes it again with those as comments. Returns as write_suggestion(). */
static int write_unshadowed(const struct dfw_context *context,
			    const struct suggest_request *request, struct merge_plan *plan,
			    struct policy_suggestion *result)
{
	const struct policy_lint_arguments suggested = {.policy.bundle = &result->bundle};
	const struct policy_suggestion unwritten = *result;
	struct policy_lint_result lint = {};
	const int r = write_suggestion(&request->graph, plan, request->arguments, result);

	if (r < 0 || plan->hidden_by || (!plan->nr_rules_before && !plan->confined))
		return r;
	if (operation_invoke(policy_lint, context, request->arena, &suggested, &lint) < 0)
		failure_forget();
	list_for_each (finding, &lint.findings)
		if (finding->kind == LINT_SHADOWED)
			*list_push(request->arena, &plan->shadowed) =
				(struct string_entry){finding->name, finding->text};
	if (!plan->shadowed.nr)
		return 0;
	*result = unwritten;
	return write_suggestion(&request->graph, plan, request->arguments, result);
}

/* ---- Given flows ----------------------------------------------------------------------------- */

/* Reads a vport's name, an address or a prefix. Sets *dst if a rule must name the address. */
static int read_given_end(const struct segmentation *graph, const char *text,
			  struct traffic_end *end, const char **dst)
{
	const struct traffic_node *vport = segmentation_vport(graph, text);
	bool is_shared = false;
	struct dfw_addr address;
	uint32_t bits;

	if (!vport && prefix_parse(text, &address, &bits) < 0)
		return fail_invalid("\"%s\" is not a vport, an address or a prefix", text);
	if (!vport)
		vport = owner_of_address(graph, text, &is_shared);
	if (is_shared || (!vport && is_multicast_address(&address)))
		*dst = text;
	if (vport)
		*end = vport->end;
	else
		*end = (struct traffic_end){.kind = END_KIND_ADDRESS, .name = text};
	return 0;
}

static int read_given_service(struct arena *arena, const char *text, struct traffic_path *path)
{
	char *number = arena_strdup(arena, text), *end = NULL;
	const int protocol = protocol_parse(strsep(&number, " /"));
	const bool has_ports =
		protocol == IPPROTO_TCP || protocol == IPPROTO_UDP || protocol == IPPROTO_SCTP;
	const bool has_types = protocol == IPPROTO_ICMP || protocol == IPPROTO_ICMPV6;
	const unsigned long value = number ? strtoul(number, &end, 10) : 0;
	const bool is_number = number && end != number && !*end;

	if (has_ports && is_number && value > 0 && value <= UINT16_MAX)
		path->dport = (uint16_t)value;
	else if (has_types && is_number && value <= UINT8_MAX)
		path->icmp_type = SOME_I64((int64_t)value);
	else if (protocol < 0 || has_ports || has_types || number)
		return fail_invalid("\"%s\" is not one port, ICMP type or other protocol, such as "
				    "\"tcp 443\", \"icmp 8\" or \"gre\"",
				    text);
	path->proto = protocol_name((uint8_t)protocol, arena_alloc(arena, 16));
	return 0;
}

static int add_given_flow(struct segmentation *graph, struct naming *naming,
			  const struct merge_plan *plan, const struct given_flow *flow)
{
	struct flow_log_row *row = arena_new(graph->arena, struct flow_log_row, 1);
	struct traffic_path *path = &row->path;
	const char *shared_source = NULL, *service;
	int r = read_given_end(graph, flow->from, &path->from, &shared_source);

	if (r == 0)
		r = read_given_end(graph, flow->to, &path->to, &path->dst);
	if (r == 0)
		r = read_given_service(graph->arena, flow->service, path);
	if (r < 0)
		return r;
	if (!path->from.inside && !path->to.inside)
		return fail_invalid("neither %s nor %s is a vport", flow->from, flow->to);
	path->multicast = path->dst && !path->to.inside;
	if (flow->host_name && !policy_name_valid(flow->host_name))
		return fail_invalid("\"%s\" is not a host name", flow->host_name);
	if (flow->host_name && !path->to.inside && !path->multicast) {
		path->address = flow->to;
		path->to = (struct traffic_end){.kind = END_KIND_NAME, .name = flow->host_name};
	}
	service = naming_port(naming, path->proto, path->dport);
	if (service && !has_helper(plan->draft.policy, service))
		row->service = arena_strdup(graph->arena, service);
	segmentation_add_given(graph, row);
	return 0;
}

static int add_given_flows(const struct dfw_context *context, struct suggest_request *request)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};

	if (request->arguments->flows.nr > MAX_GIVEN_FLOWS)
		return fail_invalid("flows: at most %d can be given", MAX_GIVEN_FLOWS);
	list_for_each (flow, &request->arguments->flows) {
		const int r = add_given_flow(&request->graph, &naming, request->plan, flow);

		if (r < 0)
			return r;
	}
	return 0;
}

/* ---- The operation --------------------------------------------------------------------------- */

static void release_inventory(void *inventory)
{
	inventory_free(inventory);
}

static void release_plan(void *plan)
{
	merge_plan_free(plan);
}

/* What the steps of one call share. */
struct suggest_call {
	const struct dfw_context *context;
	struct arena *arena;
	const struct suggest_arguments *arguments;
	const struct inventory *inventory;
	struct policy_bundle base;	/* the active policy or the given draft */
	const struct string_list *near; /* see gather_flow_log_near() */
};

static bool has_selection(const struct suggest_arguments *arguments)
{
	return arguments->ends.nr || arguments->filter || arguments->tag || arguments->addr;
}

/* Sets *plan to a plan for `bundle` that lasts as long as the arena. */
static int make_plan(const struct suggest_call *call, const struct policy_bundle *bundle,
		     bool all_vports, struct merge_plan **plan)
{
	int r;

	*plan = arena_new(call->arena, struct merge_plan, 1);
	arena_on_free(call->arena, release_plan, *plan);
	r = merge_plan_make(bundle, all_vports, *plan);
	if (r < 0)
		return r;
	return saved_members_names(call->context->instance, call->arena, &(*plan)->with_members);
}

/* Fills *request with the vports. */
[[nodiscard]] static int begin_request(const struct suggest_call *call, struct merge_plan *plan,
				       bool only_missing, struct suggest_request *request)
{
	int r;

	*request = (struct suggest_request){
		.arena = call->arena,
		.arguments = call->arguments,
		.plan = plan,
		.graph = {.arena = call->arena,
			  .trusted = call->arguments->trust,
			  .only_missing = only_missing,
			  .ring_fence = call->arguments->ring_fence && !only_missing},
	};
	r = parse_suggest_arguments(request);
	if (r == 0)
		add_known_vports(call->context, request, call->inventory);
	return r;
}

[[nodiscard]] static int group_and_select(struct suggest_request *request,
					  struct string_list *selection)
{
	const int r = segmentation_find_groups(&request->graph);

	*selection = (struct string_list){};
	if (r < 0 || !has_selection(request->arguments))
		return r;
	return select_vports(request, selection);
}

static struct string_list selected_vports(const struct suggest_request *request)
{
	struct string_list names = {};

	list_for_each (vport, &request->vports)
		if (vport->node->selected)
			*list_push(request->arena, &names) = vport->node->end.name;
	return names;
}

/* Returns the vports that are selected as long as no traffic is known, or none. */
static struct string_list selected_without_traffic(const struct suggest_call *call,
						   struct merge_plan *plan)
{
	struct suggest_request request;
	struct string_list selection;

	if (begin_request(call, plan, false, &request) == 0 &&
	    group_and_select(&request, &selection) == 0)
		return selected_vports(&request);
	failure_forget();
	return (struct string_list){};
}

[[nodiscard]] static int read_request_near(const struct suggest_call *call, struct merge_plan *plan,
					   bool only_missing, const struct string_list *near,
					   struct suggest_request *request,
					   struct flow_log_coverage *coverage)
{
	int r = begin_request(call, plan, only_missing, request);

	if (r == 0)
		r = read_traffic(call->context, request, near, coverage);
	if (r < 0)
		return r;
	return group_and_select(request, &plan->selection);
}

/* Fills *request with the grouped vports, their traffic and the selection. */
static int read_request(const struct suggest_call *call, struct merge_plan *plan, bool only_missing,
			struct suggest_request *request, struct flow_log_coverage *coverage)
{
	struct string_list expected = {}, near = {}, selected;

	if (has_selection(call->arguments) && call->inventory->nr > WHOLE_LOG_VPORTS_MAX)
		expected = selected_without_traffic(call, plan);
	if (!expected.nr)
		return read_request_near(call, plan, only_missing, call->near, request, coverage);

	/* A deleted VM's traffic counts for the group that has its tags. */
	*list_push(call->arena, &near) = DELETED_VPORTS;
	list_for_each (name, &expected)
		*list_push(call->arena, &near) = *name;
	if (read_request_near(call, plan, only_missing, &near, request, coverage) == 0) {
		selected = selected_vports(request);
		if (record_equal(string_list, &selected, &expected))
			return 0;
	}
	/* The selection names a group that depends on the traffic. */
	failure_forget();
	return read_request_near(call, plan, only_missing, nullptr, request, coverage);
}

/* Writes rules for all recorded traffic of the selection, in place of those that it has. */
static int suggest_anew(const struct suggest_call *call, struct policy_suggestion *result)
{
	struct suggest_request request;
	struct merge_plan *plan;
	int r = make_plan(call, &call->base, !has_selection(call->arguments), &plan);

	if (r == 0)
		r = read_request(call, plan, false, &request, &result->coverage);
	if (r < 0)
		return r;
	if (call->arguments->groups_only) {
		write_vport_groups(&request.graph, result);
		return 0;
	}
	note_flow_limits(call->context, call->arena, &result->coverage.notes);
	segmentation_find_rules(&request.graph);
	if (call->arguments->ring_fence && !request.graph.application_keys.nr)
		return fail(-EINVAL, "a ring fence needs a tag that names each application: set "
				     "the tag app, or name another by --by tag:KEY");
	return write_unshadowed(call->context, &request, plan, result);
}

static int list_blocked(const struct suggest_call *call, struct suggest_request *request,
			struct policy_suggestion *result)
{
	struct policy_bundle texts = request->plan->draft.bundle;
	const int r = blocked_find_edges(call->context, &request->graph, &texts, false);

	write_vport_groups(&request->graph, result);
	result->blocked = blocked_list_flows(&request->graph);
	return r;
}

/* Segments the selection first if the policy leaves it open. */
static int segment_if_open(const struct suggest_call *call, struct missing_request *missing,
			   struct policy_suggestion *result)
{
	struct policy_bundle texts = missing->plan->draft.bundle;
	struct merge_plan *plan;
	int r = blocked_find_open(call->context, missing->graph, &texts,
				  &missing->follows_segmentation);

	if (r < 0 || !missing->follows_segmentation)
		return r;
	r = suggest_anew(call, result);
	if (r < 0)
		return r;
	r = make_plan(call, &result->bundle, false, &plan);
	missing->plan = plan;
	return r;
}

/* Without `only_adds`, the result is for the operator to read, and may segment the selection. */
static int suggest_missing(const struct suggest_call *call, bool only_adds,
			   struct policy_suggestion *result)
{
	struct suggest_request request;
	struct missing_request missing = {
		.context = call->context,
		.arguments = call->arguments,
		.graph = &request.graph,
		.admits_callers = !only_adds,
	};
	struct merge_plan *plan;
	int r = make_plan(call, &call->base, false, &plan);

	if (r == 0)
		r = read_request(call, plan, true, &request, &result->coverage);
	if (r < 0)
		return r;
	missing.plan = plan;
	keep_regular_traffic(&request.graph);
	segmentation_offer_denied(&request.graph);
	if (call->arguments->groups_only)
		return list_blocked(call, &request, result);
	note_flow_limits(call->context, call->arena, &result->coverage.notes);
	r = add_given_flows(call->context, &request);
	if (r == 0 && !only_adds)
		r = segment_if_open(call, &missing, result);
	if (r == 0)
		r = suggest_missing_rules(&missing, result);
	if (r < 0)
		return r;
	result->coverage.complete = result->coverage.notes.nr == 0;
	if (!missing.follows_segmentation || result->blocked.nr || !result->proof->holds)
		suggestion_add_summary(call->arena, result);
	return 0;
}

static int suggest_removals(const struct suggest_call *call, struct policy_suggestion *result)
{
	struct merge_plan *plan;
	int r = make_plan(call, &call->base, false, &plan);

	if (r < 0)
		return r;
	r = suggest_pruning(call->arena, plan, call->inventory->vports, call->inventory->nr,
			    result);
	if (r < 0)
		return r;
	result->coverage.complete = true;
	result->proof = arena_new(call->arena, struct suggestion_proof, 1);
	r = suggestion_test_assertions(call->context, call->arena, plan->draft.bundle,
				       result->bundle, result->proof);
	if (r == 0)
		suggestion_add_summary(call->arena, result);
	return r;
}

static int check_modes(const struct suggest_arguments *arguments)
{
	const bool only_adds = arguments->missing || arguments->flows.nr;
	const bool replaces = arguments->anew || arguments->ring_fence;

	if (arguments->prune && (only_adds || replaces || has_selection(arguments)))
		return fail_invalid("prune is for the whole policy, and adds no rule");
	if (replaces && only_adds)
		return fail_invalid(
			"anew and a ring fence replace rules, which missing and flows do not");
	if (arguments->flows.nr && has_selection(arguments))
		return fail_invalid("give either flows or a selection of vports");
	return 0;
}

/* Fails unless each pattern matches a suggested rule. Otherwise a typo could silently leave a rule
 * enabled that the user meant to disable. "*" may match none. */
static int check_rule_names(const struct policy_suggestion *result,
			    const struct string_list *patterns)
{
	list_for_each (pattern, patterns) {
		const struct string_list one = {.items = pattern, .nr = 1};
		bool is_used = streq(*pattern, "*");

		list_for_each (rule, &result->rules)
			if (patterns_match(&one, rule->name))
				is_used = true;
		if (!is_used)
			return fail(-EINVAL, "no suggested rule has the name \"%s\"", *pattern);
	}
	return 0;
}

static int check_choices(const struct suggest_arguments *arguments,
			 const struct policy_suggestion *result)
{
	if (check_rule_names(result, &arguments->disable) < 0 ||
	    check_rule_names(result, &arguments->enable) < 0 ||
	    check_rule_names(result, &arguments->dismiss) < 0)
		return -EINVAL;
	list_for_each (rule, &result->rules)
		if (string_list_has(&arguments->dismiss, rule->name) && !rule->dismissed)
			return fail_invalid("%s cannot be dismissed: %s", rule->name,
					    rule->enabled ? "disable it, too"
							  : "no assertion describes its traffic");
	return 0;
}

static int suggest_by_mode(const struct suggest_call *call, struct policy_suggestion *result)
{
	const struct suggest_arguments *arguments = call->arguments;

	if (arguments->prune)
		return suggest_removals(call, result);
	if (arguments->missing || arguments->flows.nr)
		return suggest_missing(call, true, result);
	if (arguments->anew || arguments->ring_fence || arguments->groups_only ||
	    !has_selection(arguments))
		return suggest_anew(call, result);
	return suggest_missing(call, false, result);
}

/* Returns the draft with the followers' parts of the active policy. */
static struct policy_bundle with_followers_of(struct arena *arena,
					      const struct policy_bundle *draft,
					      const struct policy_bundle *active)
{
	const struct followed_part_list parts =
		followed_parts_and_those_of(arena, &(struct followed_part_list){}, active);

	return bundle_with_followed(arena, draft, &parts);
}

int suggest_near_vports(const struct dfw_context *context, struct arena *arena,
			const struct suggest_arguments *arguments, const struct string_list *vports,
			struct policy_suggestion *result)
{
	struct inventory *inventory = arena_new(arena, struct inventory, 1);
	struct suggest_call call = {context, arena, arguments, .inventory = inventory,
				    .near = vports};
	struct policy_generation active;
	int r = check_modes(arguments);

	if (r < 0)
		return r;
	/* Keep the inventory as long as the arena, since the result points to its vports' names and
	 * tags. */
	arena_on_free(arena, release_inventory, inventory);
	r = inventory_ask(context, inventory);
	if (r < 0)
		return r;
	r = revisions_base(context->instance, arena, &active);
	if (r < 0)
		return r;
	call.base = generation_in_force(&active)->bundle;
	if (arguments->policy)
		call.base = with_followers_of(arena, arguments->policy, &call.base);
	call.base = bundle_without_summary(arena, &call.base);
	result->generation = active.policy.generation;
	r = suggest_by_mode(&call, result);
	if (r < 0)
		return r;
	return check_choices(arguments, result);
}

static int suggest_policy(const struct dfw_context *context, struct arena *arena,
			  const struct suggest_arguments *arguments,
			  struct policy_suggestion *result)
{
	const int r = suggest_near_vports(context, arena, arguments, nullptr, result);

	if (r == 0)
		reply_lacks_removed_hosts(context, &result->coverage.hosts);
	return r;
}
OPERATION_RUNS(policy_suggest, suggest_policy);

const struct operation operation_policy_suggest = {
	.name = "policy-suggest",
	.help = "a policy that allows the recorded traffic",
	.signature = signature_of_policy_suggest,
	.run = stub_policy_suggest,
};

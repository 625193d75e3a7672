// SPDX-License-Identifier: GPL-2.0
/* Walks the allowed flows in the order of time, from VMs to all that they may have reached.
 *
 * A row of the flow log has only its first and its last time, so the walk assumes a flow at any
 * time between them. It may find too many VMs, but misses none whose flows are logged. */
#include "common/base/dict.h"
#include "libdfw/model/vports/vm_selector.h"
#include "ops/flows/spread.h"
#include "ops/policy/analysis.h"
#include "ops/vports/vport_view.h"

RECORD_DEFINE(spread_arguments, SPREAD_ARGUMENTS_FIELDS);
RECORD_DEFINE(spread_step, SPREAD_STEP_FIELDS);
RECORD_DEFINE(spread_result, SPREAD_RESULT_FIELDS);

constexpr int64_t CLOCK_SLACK_S = 2; /* between two hosts, and in the times of rows */
constexpr size_t ASKED_MAX = 400;    /* for more vports, one query reads all rows */

/* A backward walk negates all times. Then each walk looks for the earliest. */
struct hop {
	struct walk_node *to;
	int64_t first, last;
	const char *service;
};

/* A VM with all its NICs, or another end of flows. */
struct walk_node {
	const char *name;
	struct string_list ends; /* its names in the flow log; none for an address */
	bool is_vm, is_first, is_reached, is_asked;
	int64_t time;
	size_t depth;
	const struct walk_node *via;
	const char *service;
	LIST_OF(struct hop) hops;
};

struct spread_walk {
	const struct dfw_context *context;
	struct arena *arena;
	const struct spread_arguments *arguments;
	DICT_OF(struct walk_node) by_end;
	LIST_OF(struct walk_node *) reached;
	struct flow_log_coverage coverage;
};

static void walk_free(struct spread_walk *walk)
{
	dict_clear(&walk->by_end);
}

/* ---- Nodes ----------------------------------------------------------------------------------- */

static void reach_first(struct spread_walk *walk, struct walk_node *node)
{
	if (!node->is_reached)
		*list_push(walk->arena, &walk->reached) = node;
	node->is_first = node->is_reached = true;
	node->time = INT64_MIN / 2;
}

/* A VM is called by its id if its name would select something else too. */
static void add_vms(struct spread_walk *walk, const struct vport_info_list *vports)
{
	_cleanup_dict_ DICT_OF(struct walk_node) by_id = {}, by_name = {};

	list_for_each (vport, vports) {
		const struct vport_settings *settings = &vport->status.settings;
		const struct vm_nic nic =
			vm_nic_complete(walk->arena, (struct vm_nic){.vport = vport->name,
								     .vm = settings->vm,
								     .vm_id = settings->vm_id});
		struct walk_node *node = dict_get(&by_id, nic.vm_id);

		if (!node) {
			node = arena_new(walk->arena, struct walk_node, 1);
			node->name = nic.vm;
			node->is_vm = !streq(settings->type, TYPE_HOST);
			dict_put(&by_id, nic.vm_id, node);
		}
		*list_push(walk->arena, &node->ends) = vport->name;
		dict_put(&walk->by_end, vport->name, node);
	}
	dict_for_each (node, &by_id) {
		if (dict_has(&by_name, node->name))
			dict_put(&by_name, node->name, nullptr);
		else
			dict_put(&by_name, node->name, node);
	}
	dict_for_each (node, &by_id) {
		const struct walk_node *namesake = dict_get(&walk->by_end, node->name);

		if (!dict_get(&by_name, node->name) || (namesake && namesake != node) ||
		    vm_id_is_rehearsed(dict_key(node)))
			node->name = arena_strdup(walk->arena, dict_key(node));
	}
}

[[nodiscard]] static int find_first_vms(struct spread_walk *walk)
{
	struct vport_info_list vports;
	const int r = operation_invoke(vport_list, walk->context, walk->arena, NULL, &vports);

	if (r < 0)
		return r;
	add_vms(walk, &vports);
	list_for_each (selector, &walk->arguments->vms) {
		bool is_found = false;

		list_for_each (vport, &vports) {
			if (!vport_is_selected(vport,
					       &(struct string_list){LIST_ITEMS(selector, 1)}))
				continue;
			reach_first(walk, dict_get(&walk->by_end, vport->name));
			is_found = true;
		}
		if (!is_found)
			return fail_invalid("no VM matches %s", *selector);
	}
	return 0;
}

static struct walk_node *node_of(struct spread_walk *walk, const struct traffic_end *end)
{
	const char *key = end->name;
	struct walk_node *node;

	if (!end->inside || end->gone)
		key = arena_printf(walk->arena, "%s (%s)", key, end->gone ? "deleted" : "outside");
	node = dict_get(&walk->by_end, key);
	if (node)
		return node;
	node = arena_new(walk->arena, struct walk_node, 1);
	node->name = key;
	if (end->inside)
		*list_push(walk->arena, &node->ends) = end->name;
	dict_put(&walk->by_end, key, node);
	return node;
}

/* ---- The walk -------------------------------------------------------------------------------- */

/* A datagram needs no answer to do harm. Forwards, the walk stays among the known machines. */
static bool may_carry(const struct spread_walk *walk, const struct flow_log_row *row)
{
	if (row->verdict == TRAFFIC_DENIED || row->path.multicast ||
	    (!row->answered && streq(row->path.proto, "tcp")))
		return false;
	return row->path.to.inside && (row->path.from.inside || walk->arguments->backwards);
}

static void add_hop(struct spread_walk *walk, const struct flow_log_row *row)
{
	struct walk_node *from = node_of(walk, &row->path.from), *to = node_of(walk, &row->path.to);
	const char *service = row->path.proto;

	if (row->path.dport)
		service = arena_printf(walk->arena, "%s %u", service, row->path.dport);
	if (walk->arguments->backwards)
		*list_push(walk->arena, &to->hops) =
			(struct hop){from, -row->last, -row->first, service};
	else
		*list_push(walk->arena, &from->hops) =
			(struct hop){to, row->first, row->last, service};
}

/* Reads the flows of the nodes that were reached since the last call. Returns their number. */
[[nodiscard]] static int read_hops(struct spread_walk *walk)
{
	struct flow_log_arguments query = {.selection = {.ago_ms = walk->arguments->ago_ms,
							 .before_ms = walk->arguments->before_ms},
					   .service = walk->arguments->service,
					   .limit = INT32_MAX};
	struct string_list *ends = &query.selection.ends;
	struct flow_log_result log;
	size_t nr;
	int r;

	list_for_each (node, &walk->reached) {
		for (size_t i = 0; !(*node)->is_asked && i < (*node)->ends.nr; i++)
			*list_push(walk->arena, ends) = (*node)->ends.items[i];
		(*node)->is_asked = true;
	}
	nr = ends->nr;
	if (!nr)
		return 0;
	if (nr > ASKED_MAX)
		*ends = (struct string_list){};
	r = read_flow_log(walk->context, walk->arena, &query, 0, &log);
	if (r < 0)
		return r;
	reply_lacks_removed_hosts(walk->context, &log.coverage.hosts);
	if (!walk->coverage.hosts.nr || walk->coverage.complete)
		walk->coverage = log.coverage;
	list_for_each (row, &log.rows)
		if (may_carry(walk, row))
			add_hop(walk, row);
	dict_for_each (node, &walk->by_end)
		node->is_asked |= nr > ASKED_MAX;
	return (int)nr;
}

/* Returns whether a node was reached earlier than it was known to be. */
static bool take_hops(struct spread_walk *walk, const struct walk_node *from)
{
	bool has_changed = false;

	list_for_each (hop, &from->hops) {
		const int64_t time = MAX(from->time, hop->first);
		struct walk_node *to = hop->to;

		if (hop->last + CLOCK_SLACK_S < from->time || (to->is_reached && to->time <= time))
			continue;
		if (!to->is_reached)
			*list_push(walk->arena, &walk->reached) = to;
		to->is_reached = has_changed = true;
		to->time = time;
		to->depth = from->depth + 1;
		to->via = from;
		to->service = hop->service;
	}
	return has_changed;
}

[[nodiscard]] static int walk_flows(struct spread_walk *walk)
{
	int r;

	while ((r = read_hops(walk)) > 0) {
		for (bool has_changed = true; has_changed;) {
			has_changed = false;
			for (size_t i = 0; i < walk->reached.nr; i++)
				has_changed |= take_hops(walk, walk->reached.items[i]);
		}
	}
	return r;
}

/* ---- What the rules leave open --------------------------------------------------------------- */

static void list_open(struct spread_walk *walk, const struct compile_input *input,
		      const struct matrix_question *question, const struct matrix_result *matrix,
		      struct string_list *open)
{
	_cleanup_dict_ struct string_set names = {};

	for (size_t i = 0; i < input->nr_vports; i++) {
		const uint32_t zone = question->zones.items[i];
		struct matrix_cell cell;

		if (zone <= ZONE_FIRST_NAMED)
			continue;
		if (walk->arguments->backwards)
			cell = matrix_cell_at(matrix, zone, ZONE_FIRST_NAMED);
		else
			cell = matrix_cell_at(matrix, ZONE_FIRST_NAMED, zone);
		if (cell.state == CELL_OPEN)
			string_set_add(&names,
				       dict_get(&walk->by_end, input->vports[i].name)->name);
	}
	*open = dict_sorted_keys(walk->arena, &names);
}

/* Asks the report's prover. The first VMs are one zone, and each other vport is one. */
[[nodiscard]] static int find_open(struct spread_walk *walk, struct string_list *open)
{
	_cleanup_(proof_inputs_free) struct proof_inputs inputs = {};
	struct matrix_question *question = &inputs.analysis.question;
	const struct policy_test_arguments active = {};
	const struct compile_input *input;
	struct matrix_result matrix = {};
	struct dated_policy texts;
	int r = policy_find_texts(walk->context, walk->arena, &active.policy, false, &texts);

	if (r == 0)
		r = proof_inputs_read(walk->context, &texts, &active, TEST_FOR_REPORT, &inputs);
	if (r < 0)
		return r;
	input = &inputs.analysis.variants.items[0];
	question->nr_zones = ZONE_FIRST_NAMED + 1;
	for (size_t i = 0; i < input->nr_vports; i++) {
		const struct walk_node *node = dict_get(&walk->by_end, input->vports[i].name);
		uint32_t zone = ZONE_OUTSIDE;

		if (node && node->is_first)
			zone = ZONE_FIRST_NAMED;
		else if (node && node->is_vm)
			zone = question->nr_zones++;
		*list_push(walk->arena, &question->zones) = zone;
	}
	r = analysis_matrix(&inputs.analysis, walk->arena, &matrix);
	if (r < 0)
		return analysis_report_errors(walk->context, r, &inputs.analysis.errors);
	list_open(walk, input, question, &matrix, open);
	return 0;
}

/* ---- The operation --------------------------------------------------------------------------- */

static int by_time(const void *left, const void *right)
{
	const struct walk_node *a = *(void *const *)left, *b = *(void *const *)right;

	if (a->time != b->time)
		return COMPARE(a->time, b->time);
	if (a->depth != b->depth)
		return COMPARE(a->depth, b->depth);
	return strcmp(a->name, b->name);
}

static int follow_spread(const struct dfw_context *context, struct arena *arena,
			 const struct spread_arguments *arguments, struct spread_result *result)
{
	_cleanup_(walk_free) struct spread_walk walk = {
		.context = context, .arena = arena, .arguments = arguments};
	int r = find_first_vms(&walk);

	if (r == 0 && !walk.reached.nr)
		r = fail_invalid("the walk needs a VM to begin at");
	if (r == 0)
		r = walk_flows(&walk);
	if (r == 0 && !arguments->brief)
		r = find_open(&walk, &result->open);
	if (r < 0)
		return r;
	list_sort(&walk.reached, by_time);
	list_for_each (item, &walk.reached) {
		const struct walk_node *node = *item;
		struct spread_step step = {.name = node->name, .service = node->service};

		if (node->via) {
			step.via = node->via->name;
			step.time = arguments->backwards ? -node->time : node->time;
		}
		*list_push(arena, &result->steps) = step;
		if (node->is_vm)
			*list_push(arena, &result->selection) = node->name;
	}
	result->coverage = walk.coverage;
	return 0;
}
OPERATION_RUNS(flow_spread, follow_spread);

const struct operation operation_flow_spread = {
	.name = "flow-spread",
	.help = "the VMs that an intruder may have reached from these, by the logged flows",
	.signature = signature_of_flow_spread,
	.run = stub_flow_spread,
};

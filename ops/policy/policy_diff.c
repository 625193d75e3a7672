// SPDX-License-Identifier: GPL-2.0
/* Operations that tell the effect of a policy without applying it. Diff and lint analyse the tables
 * that the compiler makes from dfwd's inventory. The kernel of each host judges its own flows.
 *
 * The inventory is the list of all vports in the cluster. */
#include <limits.h>

#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/policy/inventory.h"
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/model/policy/tested_tags.h"
#include "libdfw/model/policy/zones.h"
#include "libdfw/store/members.h"
#include "common/base/dict.h"
#include "ops/flows/flow_log.h"
#include "ops/policy/policy_change.h"
#include "ops/policy/revisions.h"
#include "common/base/hash_table.h"
#include "ops/rpc/instance.h"
#include "ops/flows/naming.h"
#include "policy/compile/vport_bitmaps.h"
#include "ops/policy/policy_diff.h"
#include "ops/policy/policy_follow.h"
#include "ops/policy/analysis.h"
#include "ops/vports/vport_view.h"
#include "policy/language/rule_ids.h"

#define MAX_TAG_CHANGES 64

/* ---- Policies -------------------------------------------------------------------------------- */

/* The policies of an analysis, with its inputs, which this struct owns. */
struct policy_pair {

	struct policy *policies[SIDES];
	struct analysis analysis;
};

static struct policy_pair pair_for(const struct dfw_context *context,
				   const struct inventory *inventory)
{
	return (struct policy_pair){.analysis = {.vports = inventory->vports,
						 .nr_vports = inventory->nr,
						 .naming.instance = context->instance,
						 .naming.is_offline = inventory->is_offline}};
}

static void pair_free(struct policy_pair *pair)
{
	analysis_free(&pair->analysis);
	for (int side = 0; side < SIDES; side++) {
		free((void *)pair->analysis.inputs[side].vports);
		free((void *)pair->analysis.inputs[side].members);
		policy_free(pair->policies[side]);
	}
}

/* Reads the given vports, or for NULL those of all hosts with their followers' parts. Returns 0 or
 * fail(). */
static int read_inventory(const struct dfw_context *context, struct arena *arena,
			  const struct vport_document_list *given, struct inventory *inventory,
			  struct parts_variants *variants)
{
	int r;

	if (given) {
		*variants = (struct parts_variants){};
		*list_push(arena, &variants->list) = arena_new(arena, struct host_parts, 1);
		r = assertions_read_vports(given, inventory);
		inventory->is_offline = true;
		return r;
	}
	r = inventory_ask(context, inventory);
	if (r < 0)
		return r;
	return parts_variants_read(context->instance, arena, variants);
}

/* Limits the next analysis to the vports that a variant decides, and reads the groups' members. */
static int select_variant(const struct dfw_context *context, const struct parts_variants *variants,
			  const struct host_parts *variant, struct inventory *inventory)
{
	int r;

	if (inventory->is_offline)
		return 0;
	for (size_t i = 0; i < inventory->nr; i++) {
		const void *own =
			hash_table_find_name(&variants->by_vport, inventory->vports[i].name);

		inventory->vports[i].here = variant == (own ? own : variants->list.items[0]) &&
					    !vport_is_machine(&inventory->vports[i]);
	}
	inventory->as_is = false;
	group_members_close(&inventory->members);
	r = saved_members_of(context->instance, &inventory->members);
	for (size_t i = 0; i < variant->members.nr && r == 0; i++) {
		_cleanup_prefixes_ struct prefix_list list = {};

		r = prefix_list_read(&list, variant->members.items[i].members, GROUP_MEMBERS_MAX);
		if (r == 0)
			group_members_change(&inventory->members, variant->members.items[i].group,
					     &list, true);
	}
	if (r < 0)
		return fail(-EIO, "cannot read the members of groups: %s", strerror(-r));
	return 0;
}

/* Another host's part must not make the whole analysis fail. */
static void forget_errors(const struct dfw_context *context)
{
	json_object_del(context->reply, "errors");
	failure_forget();
}

int policy_find_texts(const struct dfw_context *context, struct arena *arena,
		      const struct policy_choice *choice, bool offline, struct dated_policy *texts)
{
	struct policy_change change = {};
	struct policy_generation saved;
	int r;

	*texts = (struct dated_policy){.bundle = bundle_of_text(arena, "nothing", "")};
	if (choice->bundle && offline) {
		texts->bundle = *choice->bundle;
		return 0;
	}
	if (choice->bundle) {
		r = policy_change_begin(context, arena, &change);
		if (r == 0)
			r = policy_change_texts(context, arena, choice->bundle, &change);
		texts->bundle = bundle_without_followed(arena, &change.whole);
		return r;
	}
	r = revisions_read(context->instance, choice->generation, arena, &saved);
	if (r == 0)
		*texts = choice->generation ? saved.policy : *generation_in_force(&saved);
	return r == -ENOENT ? 0 : r;
}

int analysis_report_errors(const struct dfw_context *context, int r,
			   const struct policy_errors *errors)
{
	struct coded_error coded;

	if (!errors->nr)
		return r;
	json_object_set_new(context->reply, "errors", policy_errors_json(errors));
	coded = policy_errors_code(errors);
	return with_code(&coded, fail(-EINVAL, "the policy has errors"));
}

/* Lets a new policy take over the ids and the start times of the one that it would replace. */
static void continue_policy(struct policy *policy, const struct policy *before)
{
	policy_inherit_ids(policy, before);
	policy_inherit_starts(policy, before, 0);
}

/* Only timed rules depend on the active policy, so it is parsed only for them. */
static void continue_active(const char *instance, struct policy *policy)
{
	_cleanup_policy_ struct policy *active = NULL;

	if (!policy->timed)
		return;
	active = policy_enforced(instance, 0);
	continue_policy(policy, active);
}

/* Gives an analysis a policy, with its members and vports. */
static int set_input(const struct inventory *inventory, const struct policy *policy,
		     struct compile_input *input)
{
	struct policy_vport *vports = NULL;
	int r;

	input->policy = policy;
	input->members = policy_members(&inventory->members, inventory->management, input->policy,
					&input->nr_members);
	if (!input->members)
		return -ENOMEM;
	r = inventory_for(inventory, input->policy, &vports, &input->nr_vports);
	for (size_t i = 0; r == 0 && i < inventory->nr; i++)
		vports[i].here = inventory->vports[i].here;
	input->vports = vports;
	return r;
}

/* Parses a policy as one side of the pair. */
static int read_side(const struct dfw_context *context, const struct inventory *inventory,
		     const struct dated_policy *texts, struct policy_pair *pair, int side)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	int r = dated_policy_parse(texts, &pair->policies[side], &errors);

	if (r == 0 && side == SIDE_AFTER)
		r = policy_check_zones(pair->policies[side], pair->policies[SIDE_BEFORE],
				       &host_zones, &errors);
	if (r < 0)
		return analysis_report_errors(context, r, &errors);
	if (side == SIDE_AFTER)
		continue_policy(pair->policies[side], pair->policies[SIDE_BEFORE]);
	return set_input(inventory, pair->policies[side], &pair->analysis.inputs[side]);
}

/* Offline, the members that a group gets at run time are unknown. Gives each empty group an address
 * of 198.18.0.0/16 (RFC 2544) in their place, or its rules would seem to have no effect. */
static void add_example_members(struct naming *naming, struct compile_input *input)
{
	const size_t capacity = input->nr_members + input->policy->groups.nr;
	struct policy_member *members =
		must_have(reallocarray((void *)input->members, capacity, sizeof(*members)));

	input->members = members;
	list_for_each (group, &input->policy->groups) {
		const uint32_t hash = policy_rule_id("", (*group)->name);
		const struct dfw_addr address = {
			.bytes = {[10] = 0xff, 0xff, 198, 18, (uint8_t)(hash >> 8), (uint8_t)hash}};

		if ((*group)->built_in || (*group)->members.nr)
			continue;
		members[input->nr_members++] =
			(struct policy_member){*group, address, DFW_ADDR_BITS, DFW_SPACE_ALL};
		naming_add_owner(naming, DFW_SPACE_DEFAULT, &address,
				 arena_printf(&naming->arena, "group %s", (*group)->name));
	}
}

static void name_given_vport(struct naming *naming, const struct policy_vport *vport)
{
	for (size_t k = 0; k < vport_nr_spaces(vport); k++)
		for (size_t i = 0; i < vport->nr_addresses; i++)
			naming_add_owner(naming, vport_space(vport, k), &vport->addresses[i],
					 vport->name);
}

/* Leaves out the blocks and the quarantines. They come and go with incidents, and say nothing about
 * the policy. */
static void forget_incidents(struct arena *arena, struct compile_input *input)
{
	const struct group *blocked = policy_group(input->policy, POLICY_BLOCKED);
	struct policy_member *members = (struct policy_member *)input->members;
	struct policy_vport *vports = (struct policy_vport *)input->vports;
	struct string_entry removals[] = {{.key = POLICY_QUARANTINE}, {.key = POLICY_HELD}};
	size_t nr_kept = 0;

	for (size_t i = 0; i < input->nr_members; i++)
		if (members[i].group != blocked)
			members[nr_kept++] = members[i];
	input->nr_members = nr_kept;
	for (size_t i = 0; i < input->nr_vports; i++)
		if (tags_get(vports[i].tags, vports[i].nr_tags, POLICY_QUARANTINE) ||
		    tags_get(vports[i].tags, vports[i].nr_tags, POLICY_HELD))
			inventory_change_tags(arena, &vports[i],
					      &(struct string_map){LIST_ITEMS(removals, 2)});
}

/* ---- Flows that would end -------------------------------------------------------------------- */

void ending_flows_add(struct arena *arena, struct ending_flows *all,
		      const struct ending_flows *more, const char *host)
{
	all->ends = add_saturating(all->ends, more->ends);
	list_for_each (ending, &more->flows) {
		struct ending_flow *added = list_push(arena, &all->flows);

		*added = *ending;
		added->flow.host = host;
	}
}

static int compare_by_vport(const void *a, const void *b)
{
	const struct ending_flow *left = a, *right = b;

	return strcmp(left->flow.vport, right->flow.vport);
}

void ending_flows_finish(const char *instance, struct arena *arena, struct ending_flows *all)
{
	_cleanup_naming_ struct naming naming = {.instance = instance};

	list_sort(&all->flows, compare_by_vport);
	list_for_each (ending, &all->flows) {
		struct active_flow *flow = &ending->flow;
		const struct flow_names names =
			naming_tuple(&naming, flow->vport, flow->vlan, &flow->tuple);

		record_copy(flow_names, arena, &flow->names, &names);
	}
}

const struct operation operation_policy_flows = {
	.name = "policy-flows",
	.signature = signature_of_policy_flows,
	.large_request = true,
	.costly = true,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.timeout_ms = 15000, /* a host with thousands of vports compiles for seconds */
	.runner = IN_DFWD,
};

/* Adds to the diff the flows of all hosts that an apply of the texts would end. */
static int add_ending_flows(const struct dfw_context *context, struct arena *arena,
			    const struct dated_policy *texts, struct policy_diff_result *diff)
{
	struct ending_flows *all = arena_new(arena, struct ending_flows, 1);
	struct policy_flows_answers answers = {};
	int r = operation_gather(policy_flows, context, arena, texts, &answers);

	if (r < 0)
		return r;
	list_for_each (answer, &answers) {
		ending_flows_add(arena, all, &answer->result->ending, answer->origin.host);
		if (!diff->lockout)
			diff->lockout = answer->result->lockout;
	}
	ending_flows_finish(context->instance, arena, all);
	diff->flows = &all->flows;
	diff->ends = SOME_I64(all->ends);
	diff->flows_complete =
		all->ends == all->flows.nr && !json_object_get(context->reply, "missing");
	return 0;
}

/* ---- policy-diff ----------------------------------------------------------------------------- */

/* Applies the requested tag changes to the vports in `retagged`, but only for the new policy
 * (SIDE_AFTER), so that the diff shows their effect. */
static int retag_vports(struct arena *arena, const struct string_list *retagged,
			const struct string_map *changes, struct analysis *analysis)
{
	struct policy_vport *vports = (struct policy_vport *)analysis->inputs[SIDE_AFTER].vports;
	_cleanup_dict_ struct string_set wanted = {}, found = {};

	if (changes->nr > MAX_TAG_CHANGES)
		return fail_invalid("tag_changes: at most %d tags can change", MAX_TAG_CHANGES);
	list_for_each (name, retagged)
		string_set_add(&wanted, *name);
	for (size_t i = 0; i < analysis->nr_vports; i++) {
		if (!dict_has(&wanted, analysis->vports[i].name))
			continue;
		inventory_change_tags(arena, &vports[i], changes);
		string_set_add(&found, analysis->vports[i].name);
	}
	list_for_each (name, retagged)
		if (!dict_has(&found, *name))
			return fail_with(CODED(NO_VPORT, .vport = *name));
	return 0;
}

/* For an editor's diff: removes the schedules and `private-addresses` from the rules of tiers whose
 * applied-to selects none of the editor's vports. The diff says when a difference exists by quoting
 * such conditions, and would reveal those of other tenants. */
static void hide_foreign_conditions(const struct policy_view *view, struct arena *arena,
				    const struct compile_input *input)
{
	LIST_OF(const struct policy_vport *) own = {};

	for (size_t i = 0; i < input->nr_vports; i++)
		if (view->has_vport(view->data, input->vports[i].name))
			*list_push(arena, &own) = &input->vports[i];
	list_for_each (tier, &input->policy->tiers) {
		bool is_foreign = tier_is_confined(*tier);

		for (size_t i = 0; i < own.nr && is_foreign; i++)
			is_foreign = !tier_selects_vport(*tier, own.items[i]);
		if (!is_foreign)
			continue;
		list_for_each (rule, &(*tier)->rules) {
			(*rule)->times = NULL;
			(*rule)->private_addresses = false;
			if ((*rule)->implies)
				(*rule)->implies->times = NULL;
		}
	}
}

/* Parses the two policies into `pair`, and compares them. */
static int read_and_compare(const struct dfw_context *context, struct arena *arena,
			    const struct policy_diff_arguments *arguments,
			    const struct dated_policy texts[SIDES],
			    const struct inventory *inventory, struct policy_pair *pair,
			    struct policy_diff_result *result)
{
	int r;

	*pair = pair_for(context, inventory);
	r = read_side(context, inventory, &texts[SIDE_BEFORE], pair, SIDE_BEFORE);
	if (r < 0)
		return r;
	r = read_side(context, inventory, &texts[SIDE_AFTER], pair, SIDE_AFTER);
	if (r == 0)
		r = retag_vports(arena, &arguments->retagged, &arguments->tag_changes,
				 &pair->analysis);
	if (r < 0)
		return r;
	if (inventory->is_offline) {
		for (size_t i = 0; i < inventory->nr; i++)
			name_given_vport(&pair->analysis.naming, &inventory->vports[i]);
		for (int side = 0; side < SIDES; side++)
			add_example_members(&pair->analysis.naming, &pair->analysis.inputs[side]);
	}
	/* `policy history` shows what a generation changed at the time when it was applied. */
	if (arguments->before.generation && arguments->after.generation) {
		const int64_t applied_at = dated_policy_time(&texts[SIDE_AFTER]);

		policy_set_time(pair->policies[SIDE_BEFORE], &host_zones, 0, applied_at);
		policy_set_time(pair->policies[SIDE_AFTER], &host_zones, 0, applied_at);
	}
	for (int side = 0; context->view && side < SIDES; side++)
		hide_foreign_conditions(context->view, arena, &pair->analysis.inputs[side]);
	pair->analysis.refuses_closing = !texts[SIDE_AFTER].generation;
	r = analysis_diff(&pair->analysis, arena, result);
	return analysis_report_errors(context, r, &pair->analysis.errors);
}

static bool same_rule(const struct deciding_rule *a, const struct deciding_rule *b)
{
	return a->action == b->action && streq(a->rule, b->rule);
}

/* Whether one of the `nr` changes is between the same two rules as `change`. */
static bool has_same_rules(const struct verdict_change *changes, size_t nr,
			   const struct verdict_change *change)
{
	for (size_t i = 0; i < nr; i++)
		if (same_rule(&changes[i].before, &change->before) &&
		    same_rule(&changes[i].after, &change->after))
			return true;
	return false;
}

/* The diff treats stopped VMs as running. But while they are stopped, another machine may have
 * their addresses, and rules treat these more strictly. Adds the changes that exist only then. */
static int add_changes_while_stopped(const struct dfw_context *context, struct arena *arena,
				     const struct policy_diff_arguments *arguments,
				     const struct dated_policy texts[SIDES],
				     struct inventory *inventory,
				     struct verdict_change_list *changes)
{
	_cleanup_(pair_free) struct policy_pair pair = {};
	const size_t nr_known = changes->nr;
	struct policy_diff_result now;
	int r;

	inventory->as_is = true;
	r = read_and_compare(context, arena, arguments, texts, inventory, &pair, &now);
	if (r < 0)
		return r;
	list_for_each (change, &now.changes) {
		if (has_same_rules(changes->items, nr_known, change))
			continue;
		change->text = arena_printf(arena, "%s, while VMs are stopped", change->text);
		*list_push(arena, changes) = *change;
	}
	return 0;
}

/* Adds to the diff the traffic in the flow log that the new policy of `pair` would have blocked. */
static void add_past_traffic(const struct dfw_context *context, struct arena *arena,
			     const struct inventory *inventory, struct policy_pair *pair,
			     struct replay *replay, struct policy_diff_result *diff)
{
	struct denied_rules denied = {.unknown = !diff->complete};
	struct past_traffic past;

	list_for_each (change, &diff->changes)
		if (change->before.action == DFW_ACTION_ALLOW &&
		    change->after.action != DFW_ACTION_ALLOW)
			*list_push(&replay->arena, &denied.names) = change->before.rule;
	replay_flow_log(context, inventory, &pair->analysis, &denied, replay, &past);
	record_copy(past_traffic, arena, &diff->past, &past);
}

/* Active flows and past traffic are judged only if the diff starts from the active policy. */
static bool starts_from_active(const struct policy_diff_arguments *arguments)
{
	return !arguments->before.bundle && !arguments->before.generation && !arguments->vports;
}

static int diff_variant(const struct dfw_context *context, struct arena *arena,
			const struct policy_diff_arguments *arguments,
			const struct dated_policy shared[SIDES], const struct host_parts *variant,
			struct inventory *inventory, struct replay *replay,
			struct policy_diff_result *result)
{
	struct dated_policy texts[SIDES] = {shared[SIDE_BEFORE], shared[SIDE_AFTER]};
	_cleanup_(pair_free) struct policy_pair pair = {};
	int r;

	for (int side = 0; side < SIDES; side++)
		texts[side].bundle =
			bundle_with_followed(arena, &shared[side].bundle, &variant->parts);
	r = read_and_compare(context, arena, arguments, texts, inventory, &pair, result);
	if (r == 0)
		result->unknown_labels = tested_tags_unknown(arena, pair.policies[SIDE_BEFORE],
							     pair.policies[SIDE_AFTER],
							     inventory->vports, inventory->nr);
	if (r == 0 && inventory->any_stopped)
		r = add_changes_while_stopped(context, arena, arguments, texts, inventory,
					      &result->changes);
	if (r == 0 && starts_from_active(arguments))
		add_past_traffic(context, arena, inventory, &pair, replay, result);
	return r;
}

/* Adds the diff for other vports. */
static void join_diffs(struct arena *arena, struct policy_diff_result *all,
		       const struct policy_diff_result *more)
{
	list_for_each (change, &more->changes)
		*list_push(arena, &all->changes) = *change;
	list_for_each (change, &more->queries)
		*list_push(arena, &all->queries) = *change;
	list_for_each (name, &more->resolvers)
		*list_push(arena, &all->resolvers) = *name;
	list_for_each (name, &more->profiles)
		*list_push(arena, &all->profiles) = *name;
	list_for_each (row, &more->past.rows)
		*list_push(arena, &all->past.rows) = *row;
	list_for_each (row, &more->past.related)
		*list_push(arena, &all->past.related) = *row;
	all->past.more += more->past.more;
	list_for_each (note, &more->past.notes)
		string_list_add(arena, &all->past.notes, *note);
	if (more->past.hosts.nr) {
		all->past.hosts = more->past.hosts;
		all->past.since = more->past.since;
		all->past.gone = more->past.gone;
	}
	all->complete &= more->complete;
	all->past.complete &= more->past.complete;
}

static int diff_texts(const struct dfw_context *context, struct arena *arena,
		      const struct policy_diff_arguments *arguments,
		      const struct dated_policy *after, const struct string_list *near,
		      struct policy_diff_result *result)
{
	_cleanup_inventory_ struct inventory inventory = {};
	struct dated_policy texts[SIDES] = {[SIDE_AFTER] = *after};
	_cleanup_(replay_free) struct replay replay = {
		.after = &after->bundle,
		.near = near,
		.change = {.retagged = arguments->retagged, .tag_changes = arguments->tag_changes},
	};
	struct parts_variants variants;
	int r = read_inventory(context, arena, arguments->vports, &inventory, &variants);

	if (r < 0)
		return r;
	replay.change.parts_differ = variants.list.nr > 1;
	r = policy_find_texts(context, arena, &arguments->before, inventory.is_offline,
			      &texts[SIDE_BEFORE]);
	if (r == 0)
		r = select_variant(context, &variants, variants.list.items[0], &inventory);
	if (r == 0)
		r = diff_variant(context, arena, arguments, texts, variants.list.items[0],
				 &inventory, &replay, result);
	if (r < 0)
		return r;
	for (size_t i = 1; i < variants.list.nr; i++) {
		const struct host_parts *variant = variants.list.items[i];
		struct policy_diff_result more;

		if (select_variant(context, &variants, variant, &inventory) < 0 ||
		    diff_variant(context, arena, arguments, texts, variant, &inventory, &replay,
				 &more) < 0) {
			more = (struct policy_diff_result){};
			forget_errors(context);
		}
		join_diffs(arena, result, &more);
	}
	result->complete &= !variants.incomplete;
	return 0;
}

int policy_diff_with_active(const struct dfw_context *context, struct arena *arena,
			    const struct dated_policy *after, struct policy_diff_result *result)
{
	int r = diff_texts(context, arena, &(struct policy_diff_arguments){}, after, nullptr,
			   result);

	if (r == 0)
		r = add_ending_flows(context, arena, after, result);
	if (r == 0)
		reply_lacks_removed_hosts(context, &result->past.hosts);
	return r;
}

int policy_diff_of_monitored(const struct dfw_context *context, struct arena *arena,
			     const struct string_list *vports, struct policy_diff_result *result)
{
	struct dated_policy active;
	int r = policy_find_texts(context, arena, &(struct policy_choice){}, false, &active);

	if (r == 0)
		r = diff_texts(context, arena, &(struct policy_diff_arguments){}, &active, vports,
			       result);
	if (r < 0)
		return r;
	return add_ending_flows(context, arena, &active, result);
}

int policy_diff_without_flows(const struct dfw_context *context, struct arena *arena,
			      struct policy_bundle *after, struct policy_diff_result *result)
{
	struct dated_policy texts;
	const int r = policy_find_texts(context, arena, &(struct policy_choice){.bundle = after},
					false, &texts);

	if (r < 0)
		return r;
	return diff_texts(context, arena, &(struct policy_diff_arguments){}, &texts, nullptr,
			  result);
}

static int run_diff(const struct dfw_context *context, struct arena *arena,
		    const struct policy_diff_arguments *arguments,
		    struct policy_diff_result *result)
{
	struct dated_policy after;
	int r = policy_find_texts(context, arena, &arguments->after, arguments->vports != NULL,
				  &after);

	if (r < 0)
		return r;
	if (starts_from_active(arguments) && !arguments->retagged.nr)
		return policy_diff_with_active(context, arena, &after, result);
	r = diff_texts(context, arena, arguments, &after, nullptr, result);
	if (r == 0)
		reply_lacks_removed_hosts(context, &result->past.hosts);
	return r;
}
OPERATION_RUNS(policy_diff, run_diff);

const struct operation operation_policy_diff = {
	.name = "policy-diff",
	.help = "the packets and active flows that another policy decides differently",
	.signature = signature_of_policy_diff,
	.returns = "An object. Flows are judged only if A is the active policy:",
	.run = stub_policy_diff,
};

/* ---- policy-lint ----------------------------------------------------------------------------- */

#define MANY_FINDINGS 4

/* Checks the policy against the inventory's vports. Returns 0 or a negative errno. */
static int lint_inventory(const struct dfw_context *context, struct arena *arena,
			  const struct dated_policy *texts, const struct inventory *inventory,
			  struct policy_lint_result *result)
{
	_cleanup_(pair_free) struct policy_pair pair = pair_for(context, inventory);
	int r = read_side(context, inventory, texts, &pair, SIDE_AFTER);

	if (r < 0)
		return r;
	if (inventory->is_offline)
		add_example_members(&pair.analysis.naming, &pair.analysis.inputs[SIDE_AFTER]);
	else
		continue_active(context->instance, pair.policies[SIDE_AFTER]);
	forget_incidents(arena, &pair.analysis.inputs[SIDE_AFTER]);
	pair.analysis.vports = pair.analysis.inputs[SIDE_AFTER].vports;
	r = analysis_lint(&pair.analysis, arena, result);
	return analysis_report_errors(context, r, &pair.analysis.errors);
}

/* Whether the finding says that a rule can be removed. */
static bool calls_useless(const struct policy_finding *finding)
{
	return finding->kind == LINT_NEVER || finding->kind == LINT_SHADOWED ||
	       finding->kind == LINT_REDUNDANT;
}

/* Removes the findings that call a rule useless, unless another analysis does so too. */
static void spare_useful_rules(struct policy_finding_list *findings,
			       const struct policy_finding_list *others)
{
	_cleanup_arena_ struct arena arena = {};
	struct hash_table useless = {};
	size_t nr_kept = 0;

	list_for_each (finding, others)
		if (calls_useless(finding))
			hash_table_add_name(&arena, &useless, finding->name, finding);
	list_for_each (finding, findings)
		if (!calls_useless(finding) || hash_table_find_name(&useless, finding->name))
			findings->items[nr_kept++] = *finding;
	findings->nr = nr_kept;
}

static int lint_variant(const struct dfw_context *context, struct arena *arena,
			struct dated_policy texts, const struct parts_variants *variants,
			size_t index, struct inventory *inventory,
			struct policy_lint_result *result)
{
	const struct host_parts *variant = variants->list.items[index];
	struct policy_lint_result now;
	int r = select_variant(context, variants, variant, inventory);

	texts.bundle = bundle_with_followed(arena, &texts.bundle, &variant->parts);
	if (r == 0)
		r = lint_inventory(context, arena, &texts, inventory, result);
	if (r < 0 || !inventory->any_stopped)
		return r;
	/* Lint treats stopped VMs as running, but a rule may matter while they are stopped. */
	inventory->as_is = true;
	r = lint_inventory(context, arena, &texts, inventory, &now);
	if (r == 0)
		spare_useful_rules(&result->findings, &now.findings);
	return r;
}

static void join_findings(struct arena *arena, struct policy_lint_result *all,
			  const struct policy_lint_result *more)
{
	struct hash_table known = {};

	spare_useful_rules(&all->findings, &more->findings);
	list_for_each (finding, &all->findings)
		hash_table_add_name(arena, &known, finding->text, all);
	list_for_each (finding, &more->findings)
		if (!calls_useless(finding) && !hash_table_find_name(&known, finding->text))
			*list_push(arena, &all->findings) = *finding;
	all->unsure = MAX(all->unsure, more->unsure);
}

/* Returns what findings with the same remedy have in common. One about a tenant's value ends with
 * its remedy, and differs from others only in that value. */
static const char *remedy_of_finding(struct arena *arena, const struct policy_finding *finding)
{
	const char *remedy = finding->text;

	if (finding->kind == LINT_TENANT)
		remedy = string_or(strrchr(remedy, ':'), remedy);
	return arena_printf(arena, "%d %s", finding->kind, remedy);
}

/* A warning that holds for many rules is listed once, at the first of them. */
static void fold_findings(struct arena *arena, struct policy_finding_list *findings)
{
	struct alike {
		size_t nr;
		struct policy_finding *first;
	} **alike_of = arena_new(arena, struct alike *, findings->nr);
	struct hash_table by_remedy = {};
	size_t nr_kept = 0;

	for (size_t i = 0; i < findings->nr; i++) {
		alike_of[i] = hash_table_add_name(arena, &by_remedy,
						  remedy_of_finding(arena, &findings->items[i]),
						  arena_new(arena, struct alike, 1));
		alike_of[i]->nr++;
	}
	for (size_t i = 0; i < findings->nr; i++) {
		const struct policy_finding finding = findings->items[i];
		struct alike *alike = alike_of[i];

		if (alike->first && alike->nr >= MANY_FINDINGS) {
			*list_push(arena, &alike->first->likewise) =
				(struct like_finding){finding.name, finding.text};
			continue;
		}
		alike->first = &findings->items[nr_kept++];
		*alike->first = finding;
	}
	findings->nr = nr_kept;
}

static int run_lint(const struct dfw_context *context, struct arena *arena,
		    const struct policy_lint_arguments *arguments,
		    struct policy_lint_result *result)
{
	_cleanup_inventory_ struct inventory inventory = {};
	struct parts_variants variants = {};
	struct dated_policy texts;
	int r = read_inventory(context, arena, arguments->vports, &inventory, &variants);

	if (r == 0)
		r = policy_find_texts(context, arena, &arguments->policy, inventory.is_offline,
				      &texts);
	if (r == 0)
		r = lint_variant(context, arena, texts, &variants, 0, &inventory, result);
	for (size_t i = 1; r == 0 && i < variants.list.nr; i++) {
		struct policy_lint_result more;

		if (lint_variant(context, arena, texts, &variants, i, &inventory, &more) == 0) {
			join_findings(arena, result, &more);
			continue;
		}
		variants.incomplete = true;
		forget_errors(context);
	}
	if (variants.incomplete)
		reply_lacks(context, NULL, "the followers' parts of some hosts were not checked");
	if (r == 0)
		fold_findings(arena, &result->findings);
	return r;
}
OPERATION_RUNS(policy_lint, run_lint);

const struct operation operation_policy_lint = {
	.name = "policy-lint",
	.help = "rules that have no effect, or are probably mistakes",
	.signature = signature_of_policy_lint,
	.run = stub_policy_lint,
};

/* ---- policy-test ----------------------------------------------------------------------------- */

static void release_pair(void *pair)
{
	pair_free(pair);
}

static bool asserts_denial(const struct policy *policy)
{
	list_for_each (assertion, &policy->assertions)
		if (rule_denies(*assertion))
			return true;
	return false;
}

/* Parses the texts of a variant, unless the caller has done so. */
static int parse_variant(const struct dfw_context *context, struct proof_inputs *inputs,
			 const struct dated_policy *texts, struct policy **policy)
{
	const struct parsed_texts *parsed;
	struct policy_bundle bundle;

	record_copy(policy_bundle, inputs->cache_arena, &bundle, &texts->bundle);
	parsed = parse_cache_get(inputs->cache_arena, inputs->cache, &bundle);
	if (parsed->r < 0)
		return analysis_report_errors(context, parsed->r, &parsed->errors);
	*policy = parsed->policy;
	dated_policy_complete(texts, *policy);
	return 0;
}

/* A packet's ends may be on hosts with different followers' parts, so all variants are analysed
 * together. */
int proof_inputs_read(const struct dfw_context *context, const struct dated_policy *shared,
		      const struct policy_test_arguments *given, enum test_purpose purpose,
		      struct proof_inputs *inputs)
{
	struct inventory *inventory = &inputs->inventory;
	struct analysis *analysis = &inputs->analysis;
	struct arena *scratch = &inputs->arena;
	struct parts_variants variants = {};
	int r = read_inventory(context, scratch, given->vports, inventory, &variants);

	if (!inputs->cache) {
		inputs->cache = arena_new(scratch, struct parse_cache, 1);
		inputs->cache_arena = scratch;
	}
	for (size_t i = 0; r == 0 && i < variants.list.nr; i++) {
		const struct host_parts *variant = variants.list.items[i];
		struct policy_pair *pair = arena_new(scratch, struct policy_pair, 1);
		struct dated_policy texts = *shared;
		struct policy *policy = NULL;

		*pair = pair_for(context, inventory);
		arena_on_free(scratch, release_pair, pair);
		texts.bundle = bundle_with_followed(scratch, &shared->bundle, &variant->parts);
		r = select_variant(context, &variants, variant, inventory);
		if (r == 0)
			r = parse_variant(context, inputs, &texts, &policy);
		if (r == 0 && !inventory->is_offline && !texts.generation && i == 0)
			continue_active(context->instance, policy);
		if (r == 0)
			r = set_input(inventory, policy, &pair->analysis.inputs[SIDE_AFTER]);
		if (r == 0)
			r = retag_vports(scratch, &given->retagged, &given->tag_changes,
					 &pair->analysis);
		if (r == 0 && purpose != TEST_FOR_TRACE && purpose != TEST_FOR_INCIDENT)
			forget_incidents(scratch, &pair->analysis.inputs[SIDE_AFTER]);
		*list_push(scratch, &analysis->variants) = pair->analysis.inputs[SIDE_AFTER];
	}
	if (r < 0)
		return r;
	analysis->facts = (struct proof_facts){.is_offline = inventory->is_offline,
					       .modes = inventory->modes};
	if (!inventory->is_offline && purpose != TEST_FOR_TRACE &&
	    (purpose == TEST_FOR_REPORT || purpose == TEST_FOR_INCIDENT ||
	     asserts_denial(analysis->variants.items[0].policy)))
		assertions_find_kept_flows(context->instance, scratch, inventory,
					   purpose != TEST_IN_PASSING, &analysis->facts);
	return 0;
}

void proof_inputs_free(struct proof_inputs *inputs)
{
	analysis_free(&inputs->analysis);
	arena_free(&inputs->arena);
	inventory_free(&inputs->inventory);
}

/* Tests the texts with the vports and tags of `given`. `cache` may be NULL. */
static int test_texts(const struct dfw_context *context, struct arena *arena,
		      const struct dated_policy *shared, const struct policy_test_arguments *given,
		      enum test_purpose purpose, struct parse_cache *cache,
		      struct assertion_result_list *results)
{
	_cleanup_(proof_inputs_free) struct proof_inputs inputs = {.cache = cache,
								   .cache_arena = arena};
	int r = proof_inputs_read(context, shared, given, purpose, &inputs);

	if (r < 0)
		return r;
	r = analysis_test(&inputs.analysis, arena, results);
	return analysis_report_errors(context, r, &inputs.analysis.errors);
}

int policy_test_in_passing(const struct dfw_context *context, struct arena *arena,
			   const struct dated_policy *texts, struct parse_cache *cache,
			   struct assertion_result_list *results)
{
	return test_texts(context, arena, texts, &(struct policy_test_arguments){}, TEST_IN_PASSING,
			  cache, results);
}

static int run_test(const struct dfw_context *context, struct arena *arena,
		    const struct policy_test_arguments *arguments,
		    struct assertion_result_list *results)
{
	const enum test_purpose purpose = arguments->traffic ? TEST_FOR_TRACE : TEST_ON_REQUEST;
	struct dated_policy texts = {};
	const int r = policy_find_texts(context, arena, &arguments->policy,
					arguments->vports != NULL, &texts);

	if (r < 0)
		return r;
	if (arguments->traffic)
		assertions_add_traffic(arena, &texts.bundle, arguments->traffic);
	return test_texts(context, arena, &texts, arguments, purpose, NULL, results);
}
OPERATION_RUNS(policy_test, run_test);

const struct operation operation_policy_test = {
	.name = "policy-test",
	.help = "whether a policy's assertions hold",
	.signature = signature_of_policy_test,
	.returns = "An array with an object for each assertion:",
	.run = stub_policy_test,
};

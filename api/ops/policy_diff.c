// SPDX-License-Identifier: GPL-2.0
/* Operations that tell the effect of a policy without applying it. Diff and lint analyse the tables
 * that the compiler makes from dfwd's inventory. The kernel of each host judges its own flows.
 *
 * The inventory is the list of all vports in the cluster. A bundle is a JSON object with the source
 * files of a policy. */
#include <limits.h>

#include "api/model/bundle.h"
#include "api/model/inventory.h"
#include "api/model/policy_members.h"
#include "api/model/zones.h"
#include "api/pins/view.h"
#include "api/store/members.h"
#include "flow_log.h"
#include "revisions.h"
#include "hash_table.h"
#include "instance.h"
#include "naming.h"
#include "policy_diff.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"

#define MAX_ITEMS 12 /* maximum number of addresses or ports in the text of one change */

/* ---- Policies -------------------------------------------------------------------------------- */

/* A policy that is compiled for the vports of all hosts. */
struct side {
	json_t *bundle;
	struct policy *policy;
	struct compiled *compiled;
	struct policy_member *members; /* group members that were added at run time */
	size_t nr_members;
};

static void side_free(struct side *side)
{
	compiled_free(side->compiled);
	free(side->members);
	policy_free(side->policy);
	json_decref(side->bundle);
}

/* Asks this host's dfwd for the vports of all hosts. Returns 0 or fail(). */
static int ask_inventory(const struct dfw_context *context, struct inventory *inventory)
{
	_cleanup_json_ json_t *answer = NULL;
	int r = dfw_run(context, OPERATION(inventory), NULL, &answer);

	if (r < 0)
		return r;
	r = inventory_read(inventory, answer);
	if (r == 0)
		r = saved_members_of(context->instance, &inventory->members);
	if (r < 0)
		return fail(-EIO, "cannot read vports and groups: %s", strerror(-r));
	return 0;
}

/* Sets *bundle to the source files of the chosen policy. If there is no policy yet, an empty one is
 * used, which drops everything too. */
static int find_texts(const struct dfw_context *context, const struct policy_choice *choice,
		      json_t **bundle)
{
	const json_t *base;
	int r;

	if (choice->bundle && policy_view)
		return policy_view->merge(policy_view->data, context, choice->bundle, bundle,
					  &base);
	if (choice->bundle) {
		json_t *texts = revisions_with_followed(context->instance, choice->bundle);

		*bundle = json_copy(choice->bundle);
		if (json_object_update_new(*bundle, texts) < 0)
			return -ENOMEM;
		return 0;
	}
	r = revisions_read(context->instance, choice->generation, bundle);
	if (r != -ENOENT)
		return r;
	*bundle = must_have(bundle_of_text("nothing", json_string("")));
	return 0;
}

static int fail_with_errors(const struct dfw_context *context, const struct policy_errors *errors)
{
	const struct coded_error coded = policy_errors_code(errors);

	json_object_set_new(context->reply, "errors", policy_errors_json(errors));
	return with_code(&coded, fail(-EINVAL, "the policy has errors"));
}

/* Reads and compiles the chosen policy. Its temporary rules keep their start times from `previous`,
 * which may be NULL. Errors go into the context's reply. */
static int read_side(const struct dfw_context *context, const struct inventory *inventory,
		     const struct policy_choice *choice, const struct policy *previous,
		     struct side *side)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	int r = find_texts(context, choice, &side->bundle);

	if (r < 0)
		return r;
	r = bundle_parse(side->bundle, &side->policy, &errors);
	if (r == 0) {
		_cleanup_free_ struct policy_vport *vports = NULL;
		size_t nr;

		policy_inherit_starts(side->policy, previous, 0);
		side->members = policy_members(&inventory->members, inventory->management,
					       side->policy, &side->nr_members);
		if (!side->members || inventory_for(inventory, side->policy, &vports, &nr) < 0)
			return -ENOMEM;
		r = policy_admit(side->policy, vports, nr, side->members, side->nr_members, NULL,
				 &side->compiled, &errors);
	}
	if (r == -EBADMSG)
		return fail(-EINVAL, BUNDLE_FORM_TEXT);
	if (!errors.nr)
		return r;
	return fail_with_errors(context, &errors);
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
	.runner = IN_DFWD,
};

/* Adds to the diff the flows of all hosts that an apply of the bundle would end. */
static int add_ending_flows(const struct dfw_context *context, struct arena *arena, json_t *bundle,
			    struct policy_diff_result *diff)
{
	struct ending_flows *all = arena_new(arena, struct ending_flows, 1);
	struct policy_flows_answers answers = {};
	int r = operation_gather(policy_flows, context, arena, &(struct tried_policy){bundle},
				 &answers);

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

/* Returns the output of one of the writers in policy/analyse/diff.h, as a string in the arena. */
#define WRITTEN(arena, write, ...)                                       \
	({                                                               \
		_cleanup_free_ char *_text = NULL;                       \
		size_t _bytes;                                           \
		FILE *_out = must_have(open_memstream(&_text, &_bytes)); \
                                                                         \
		write(__VA_ARGS__, _out);                                \
		fclose(_out);                                            \
		arena_strdup(arena, must_have(_text));                   \
	})

/* Returns the vport name to show for an address in the diff, or NULL. */
static const char *word_of_address(void *naming, const char *address)
{
	return naming_address(naming, address);
}

/* Returns the service name to show for a port in the diff, or NULL. */
static const char *word_of_port(void *naming, const char *protocol, uint32_t port)
{
	return naming_port(naming, protocol, port);
}

/* Returns the names of the vports with these indices. */
static struct string_list vport_names(struct arena *arena, const struct inventory *inventory,
				      const uint32_t *indices, size_t nr)
{
	struct string_list names = {};

	for (size_t i = 0; i < nr; i++)
		*list_push(arena, &names) = arena_strdup(arena, inventory->vports[indices[i]].name);
	return names;
}

static struct string_list copy_names(struct arena *arena, const char *const *texts, size_t nr)
{
	struct string_list names = {};

	for (size_t i = 0; i < nr; i++)
		*list_push(arena, &names) = arena_strdup(arena, texts[i]);
	return names;
}

/* Returns a copy of the times at which a difference exists, or NULL if it always does. */
static const char *copy_times(struct arena *arena, const char *when)
{
	if (!when[0])
		return NULL;
	return arena_strdup(arena, when);
}

static struct dns_guard_change describe_queries(struct arena *arena,
						const struct inventory *inventory,
						const struct diff_queries *queries)
{
	return (struct dns_guard_change){
		.when = copy_times(arena, queries->when),
		.vports = vport_names(arena, inventory, queries->vports.items, queries->vports.nr),
		.names = copy_names(arena, queries->names.items, queries->names.nr),
		.except = copy_names(arena, queries->except.items, queries->except.nr),
		.refused = queries->refused,
	};
}

static struct verdict_change describe_change(struct arena *arena, const struct inventory *inventory,
					     const struct diff_change *change,
					     const struct diff_words *words)
{
	return (struct verdict_change){
		.when = copy_times(arena, change->when),
		.vports = vport_names(arena, inventory, change->vports.items, change->vports.nr),
		.direction = change->direction,
		.remote = WRITTEN(arena, diff_prefixes_write, &change->remote, NULL),
		.local = WRITTEN(arena, diff_prefixes_write, &change->local, NULL),
		.own = change->own,
		.service = WRITTEN(arena, diff_ranges_write, &change->services, NULL),
		.source_ports = WRITTEN(arena, diff_ranges_write, &change->sources, NULL),
		.fields = WRITTEN(arena, diff_fields_write, &change->fields),
		.before = {arena_strdup(arena, change->before->name), change->before->action},
		.after = {arena_strdup(arena, change->after->name), change->after->action},
		.text = WRITTEN(arena, diff_change_write, change, words),
	};
}

struct policy_pair {
	struct side before;
	struct side after;
};

static void pair_free(struct policy_pair *pair)
{
	side_free(&pair->before);
	side_free(&pair->after);
}

/* Returns the names of the vports that the two policies give different profiles. */
static struct string_list changed_profiles(struct arena *arena, const struct inventory *inventory,
					   const struct policy_pair *pair)
{
	struct string_list names = {};

	for (size_t i = 0; i < inventory->nr; i++)
		if (memcmp(&pair->before.compiled->vports[i].profile,
			   &pair->after.compiled->vports[i].profile,
			   sizeof(struct dfw_profile)) != 0)
			*list_push(arena, &names) = arena_strdup(arena, inventory->vports[i].name);
	return names;
}

/* Sets *result to the packets that the two policies decide differently. */
static int compare_pair(const char *instance, struct arena *arena,
			const struct inventory *inventory, const struct policy_pair *pair,
			struct policy_diff_result *result)
{
	_cleanup_naming_ struct naming naming = {.instance = instance};
	const struct diff_words words = {MAX_ITEMS, &naming, word_of_address, word_of_port};
	struct policy_diff *diff = NULL;

	if (policy_diff(pair->before.compiled, pair->after.compiled, inventory->vports, &diff) < 0)
		return -ENOMEM;
	*result = (struct policy_diff_result){
		.resolvers =
			vport_names(arena, inventory, diff->resolvers.items, diff->resolvers.nr),
		.complete = !diff->cut,
		.flows_complete = true,
		.profiles = changed_profiles(arena, inventory, pair),
		.nr_vports = inventory->nr,
	};
	list_for_each (change, &diff->changes) {
		naming.space = (*change)->space;
		*list_push(arena, &result->changes) =
			describe_change(arena, inventory, *change, &words);
	}
	list_for_each (queries, &diff->queries)
		*list_push(arena, &result->queries) = describe_queries(arena, inventory, queries);
	policy_diff_free(diff);
	return 0;
}

/* Reads the two policies of the arguments into `pair`, and compares them. */
static int read_and_compare(const struct dfw_context *context, struct arena *arena,
			    const struct policy_diff_arguments *arguments,
			    const struct inventory *inventory, struct policy_pair *pair,
			    struct policy_diff_result *result)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	int r = read_side(context, inventory, &arguments->before, NULL, &pair->before);

	if (r < 0)
		return r;
	r = read_side(context, inventory, &arguments->after, pair->before.policy, &pair->after);
	if (r < 0)
		return r;
	if (arguments->after.bundle)
		compiled_refuse_closing(pair->after.compiled, pair->before.compiled, &errors);
	if (errors.nr)
		return fail_with_errors(context, &errors);
	/* `policy history` shows what a generation changed at the time when it was applied. */
	if (arguments->before.generation && arguments->after.generation) {
		const int64_t applied_at = bundle_applied_at(pair->after.bundle);

		policy_set_time(pair->before.policy, &host_zones, 0, applied_at);
		policy_set_time(pair->after.policy, &host_zones, 0, applied_at);
	}
	return compare_pair(context->instance, arena, inventory, pair, result);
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
				     struct inventory *inventory,
				     struct verdict_change_list *changes)
{
	_cleanup_(pair_free) struct policy_pair pair = {};
	const size_t nr_known = changes->nr;
	struct policy_diff_result now;
	int r;

	inventory->as_is = true;
	r = read_and_compare(context, arena, arguments, inventory, &pair, &now);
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

/* Adds the traffic in the flow log that the second policy would have blocked. */
static void add_past_traffic(const struct dfw_context *context, struct arena *arena,
			     const struct inventory *inventory, const struct policy_pair *pair,
			     struct policy_diff_result *diff)
{
	const struct replayed_policy policies[] = {
		{pair->before.policy, pair->before.compiled},
		{pair->after.policy, pair->after.compiled},
	};
	struct denied_rules denied = {.unknown = !diff->complete};
	_cleanup_arena_ struct arena scratch = {};
	struct past_traffic past;

	list_for_each (change, &diff->changes)
		if (change->before.action == DFW_ACTION_ALLOW)
			*list_push(&scratch, &denied.names) = change->before.rule;
	replay_flow_log(context, &scratch, inventory, policies, &denied, &past);
	record_copy(past_traffic, arena, &diff->past, &past);
}

static int run_diff(const struct dfw_context *context, struct arena *arena,
		    const struct policy_diff_arguments *arguments,
		    struct policy_diff_result *result)
{
	_cleanup_inventory_ struct inventory inventory = {};
	_cleanup_(pair_free) struct policy_pair pair = {};
	int r = ask_inventory(context, &inventory);

	if (r < 0)
		return r;
	r = read_and_compare(context, arena, arguments, &inventory, &pair, result);
	if (r == 0 && inventory.any_stopped)
		r = add_changes_while_stopped(context, arena, arguments, &inventory,
					      &result->changes);
	if (r < 0)
		return r;
	/* Flows that would be ended can be found only if the diff starts from the active policy. */
	if (arguments->before.bundle || arguments->before.generation)
		return 0;
	r = add_ending_flows(context, arena, pair.after.bundle, result);
	if (r < 0)
		return r;
	add_past_traffic(context, arena, &inventory, &pair, result);
	return 0;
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

/* Checks the policy against the inventory's vports. Returns 0 or a negative errno. */
static int lint_inventory(const struct dfw_context *context, struct arena *arena,
			  const struct policy_choice *choice, const struct inventory *inventory,
			  struct policy_lint_result *result)
{
	_cleanup_(side_free) struct side side = {};
	_cleanup_policy_ struct policy *active = policy_enforced(context->instance, 0);
	struct policy_lint *lint = NULL;
	int r = read_side(context, inventory, choice, active, &side);

	if (r < 0)
		return r;
	if (policy_lint(side.policy, side.compiled, inventory->vports, inventory->nr, side.members,
			side.nr_members, &lint) < 0)
		return -ENOMEM;
	*result = (struct policy_lint_result){.unsure = lint->nr_unsure};
	list_for_each (found, &lint->findings) {
		struct policy_finding finding = {
			.kind = found->kind, .name = found->name, .text = found->text};

		finding.file = lint_place(found, &finding.line, &finding.column);
		record_copy(policy_finding, arena, list_push(arena, &result->findings), &finding);
	}
	policy_lint_free(lint);
	return 0;
}

/* Whether the finding says that a rule can be removed. */
static bool calls_useless(const struct policy_finding *finding)
{
	return finding->kind == LINT_NEVER || finding->kind == LINT_SHADOWED ||
	       finding->kind == LINT_REDUNDANT;
}

/* Lint treats stopped VMs as running. Removes the findings that call a rule useless although it
 * decides packets while these VMs are stopped. */
static int spare_rules_of_stopped_vms(const struct dfw_context *context,
				      const struct policy_choice *choice,
				      struct inventory *inventory,
				      struct policy_finding_list *findings)
{
	_cleanup_arena_ struct arena arena = {};
	struct hash_table useless = {};
	struct policy_lint_result now;
	size_t nr_kept = 0;
	int r;

	inventory->as_is = true;
	r = lint_inventory(context, &arena, choice, inventory, &now);
	if (r < 0)
		return r;
	list_for_each (finding, &now.findings)
		if (calls_useless(finding))
			table_add_name(&arena, &useless, finding->name, finding);
	list_for_each (finding, findings)
		if (!calls_useless(finding) || table_find_name(&useless, finding->name))
			findings->items[nr_kept++] = *finding;
	findings->nr = nr_kept;
	return 0;
}

static int run_lint(const struct dfw_context *context, struct arena *arena,
		    const struct policy_lint_arguments *arguments,
		    struct policy_lint_result *result)
{
	_cleanup_inventory_ struct inventory inventory = {};
	int r = ask_inventory(context, &inventory);

	if (r < 0)
		return r;
	r = lint_inventory(context, arena, &arguments->policy, &inventory, result);
	if (r < 0 || !inventory.any_stopped)
		return r;
	return spare_rules_of_stopped_vms(context, &arguments->policy, &inventory,
					  &result->findings);
}
OPERATION_RUNS(policy_lint, run_lint);

const struct operation operation_policy_lint = {
	.name = "policy-lint",
	.help = "rules that have no effect, or are probably mistakes",
	.signature = signature_of_policy_lint,
	.run = stub_policy_lint,
};

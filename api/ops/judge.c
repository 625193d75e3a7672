// SPDX-License-Identifier: GPL-2.0
/*
 * Operations that tell the effect of a policy without applying it. Diff and lint analyse the tables
 * that the compiler makes from dfwd's inventory. The kernel of each host judges its own flows.
 */
#include <limits.h>

#include "api/model/bundle.h"
#include "api/model/inventory.h"
#include "api/model/policy_members.h"
#include "api/model/zones.h"
#include "api/pins/view.h"
#include "flow_log.h"
#include "revisions.h"
#include "instance.h"
#include "naming.h"
#include "parts.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"

#define MAX_ITEMS 12 /* that a set in words lists */

/* clang-format off */
#define POLICY_ARGUMENT(name, required, role)                                                   \
	{name, IS_STRING | IS_INTEGER | IS_OBJECT | (required),                                  \
	 role ": \"active\", a generation, or texts as "                                         \
	      "{\"main\", \"files\": [{\"name\", \"text\"}]}"}
#define ENDING_FIELDS                                                                           \
	{"ends", IS_INTEGER, "number of the active flows that would or may end"},                \
	{"flows", IS_ARRAY | OR_NULL, "up to 10000 of them for each host, as in `flow list`"},   \
	{"flows[].after.rule", IS_STRING, "name of the rule that would decide it"},              \
	{"flows[].after.action", IS_STRING, "action of that rule"},                              \
	{"flows[].after.killed", IS_BOOLEAN, "true: it ends at any change, by on-change kill"},  \
	{"flows[].after.uncertain", IS_BOOLEAN, "true: a match field of the answers decides"},   \
	{"flows[].after.cause", IS_STRING, "why it ends, unless that is the rule's action"}
/* clang-format on */

/* ---- Policies -------------------------------------------------------------------------------- */

struct side {
	json_t *bundle;
	struct policy *policy;
	struct compiled *compiled;
	struct policy_member *members; /* those that the texts do not name */
	size_t nr_members;
};

/* Frees the contents. */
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
	char path[PATH_MAX];
	int r = dfw_run(context, OPERATION(inventory), NULL, &answer);

	if (r < 0)
		return r;
	r = inventory_read(inventory, answer,
			   state_path(context->instance, GROUP_MEMBERS_FILE, path));
	return r < 0 ? fail(-EIO, "cannot read vports and groups: %s", strerror(-r)) : 0;
}

/* Whether the argument names the active policy. */
static bool names_active(const json_t *which)
{
	return !which || (json_is_string(which) && strcmp(json_string_value(which), "active") == 0);
}

/* Finds the texts that a POLICY_ARGUMENT names. An empty policy stands for none: both drop all. */
static int find_texts(const char *instance, const json_t *which, json_t **bundle)
{
	const json_int_t generation = json_integer_value(which);
	int r;

	if (json_is_object(which)) {
		*bundle = json_copy((json_t *)which);
		return json_object_update_new(*bundle, revisions_with_followed(instance, which)) < 0
			       ? -ENOMEM
			       : 0;
	}
	if (!names_active(which) && (generation < 1 || generation > UINT_MAX))
		return fail(-EINVAL,
			    "a policy must be \"active\", a generation from 1 on, or texts");
	r = revisions_read(instance, (unsigned int)generation, bundle);
	if (r != -ENOENT)
		return r;
	*bundle = bundle_of_text("nothing", json_string(""));
	return *bundle ? 0 : -ENOMEM;
}

/* Reads and compiles the policy of an argument, to follow `previous`, which may be NULL. Its errors
 * go into the context's reply. */
static int read_side(const struct dfw_context *context, const struct inventory *inventory,
		     const json_t *which, const struct policy *previous, struct side *side)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	const json_t *base;
	int r = policy_view && json_is_object(which)
			? policy_view->merge(policy_view->data, context, which, &side->bundle,
					     &base)
			: find_texts(context->instance, which, &side->bundle);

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
	if (!errors.nr)
		return r == -EBADMSG ? fail(-EINVAL, BUNDLE_FORM_TEXT) : r;
	json_object_set_new(context->reply, "errors", policy_errors_json(&errors));
	return fail(-EINVAL, "the policy has errors");
}

const struct operation operation_inventory = {.name = "inventory", .runner = IN_DFWD};

/* ---- Flows that would end -------------------------------------------------------------------- */

/* Adds up the hosts' answers, and gives the flows their host and names. */
static int merge_endings(const struct dfw_context *context, const json_t *arguments,
			 json_t *answers, json_t **result)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	json_t *entry, *flow;
	size_t i, k;

	json_array_foreach (answers, i, entry)
		json_array_foreach (json_object_get(json_object_get(entry, "answer"), "flows"), k,
				    flow)
			naming_add(&naming, with_host(flow, entry));
	return merge_sums(context, arguments, answers, result)
		       ?: json_sort_by(json_object_get(*result, "flows"), "vport");
}

static const struct field flows_arguments[] = {PART_FIELDS};

/* The last part makes each dfwd load the policy, and answer as ENDING_FIELDS say. */
const struct operation operation_policy_flows = {
	.name = "policy-flows",
	ARGUMENTS(flows_arguments),
	.costly = true,
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.runner = IN_DFWD,
	.merge = merge_endings,
};

/* Adds to the result the flows of all hosts that an apply of the bundle would end. */
static int add_ending_flows(const struct dfw_context *context, const json_t *bundle, json_t *result)
{
	_cleanup_json_ json_t *endings = NULL;
	json_int_t sender;
	int r = send_in_parts(context, OPERATION(policy_flows), bundle, &sender, &endings);

	if (r < 0)
		return r;
	json_object_set(result, "flows", json_object_get(endings, "flows"));
	json_object_set(result, "lockout", json_object_get(endings, "lockout"));
	json_add_number(result, endings, "ends");
	return json_object_set_new(result, "flows_complete",
				   json_boolean(!json_object_get(context->reply, "missing") &&
						json_number(result, "ends") ==
							(json_int_t)json_array_size(
								json_object_get(result, "flows"))));
}

/* ---- policy-diff ----------------------------------------------------------------------------- */

/* Returns the output of a writer of diff.h as a JSON string. */
#define WRITTEN(write, ...)                                   \
	({                                                    \
		_cleanup_free_ char *_text = NULL;            \
		size_t _bytes;                                \
		FILE *_out = open_memstream(&_text, &_bytes); \
		if (_out) {                                   \
			write(__VA_ARGS__, _out);             \
			fclose(_out);                         \
		}                                             \
		json_string(_text);                           \
	})

/* Implements diff_words.address. */
static const char *word_of_address(void *naming, const char *address)
{
	return naming_address(naming, address);
}

/* Implements diff_words.port. */
static const char *word_of_port(void *naming, const char *protocol, uint32_t port)
{
	return naming_port(naming, protocol, port);
}

/* Returns {"rule", "action"}. */
static json_t *decider_json(const struct dfw_rule_info *rule)
{
	return json_pack("{s:s, s:s}", "rule", rule->name, "action", action_name(rule->action));
}

/* Returns the names of the vports with these indices. */
static json_t *vport_names_json(const struct inventory *inventory, const uint32_t *indices,
				size_t nr)
{
	json_t *names = json_array();

	for (size_t i = 0; i < nr; i++)
		json_array_append_new(names, json_string(inventory->vports[indices[i]].name));
	return names;
}

/* Returns the names of hosts as an array. */
static json_t *host_names_json(const char *const *texts, size_t nr)
{
	json_t *names = json_array();

	for (size_t i = 0; i < nr; i++)
		json_array_append_new(names, json_string(texts[i]));
	return names;
}

/* Returns "queries", or NULL without memory. */
static json_t *queries_json(const struct inventory *inventory, const struct policy_diff *diff)
{
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < diff->queries.nr; i++) {
		const struct diff_queries *one = &diff->queries.items[i];

		if (json_array_append_new(
			    list,
			    json_pack(
				    "{s:s?, s:o, s:o, s:o, s:b}", "when",
				    one->when[0] ? one->when : NULL, "vports",
				    vport_names_json(inventory, one->vports.items, one->vports.nr),
				    "names", host_names_json(one->names.items, one->names.nr),
				    "except", host_names_json(one->except.items, one->except.nr),
				    "refused", one->refused)) < 0)
			return NULL;
	}
	return json_incref(list);
}

/* Returns an element of "changes", or NULL without memory. */
static json_t *change_json(const struct inventory *inventory, const struct diff_change *change,
			   const struct diff_words *words)
{
	json_t *vports = vport_names_json(inventory, change->vports.items, change->vports.nr);

	return json_pack("{s:s?, s:o, s:s, s:o, s:o, s:b, s:o, s:o, s:o, s:o, s:o, s:o}", "when",
			 change->when[0] ? change->when : NULL, "vports", vports, "direction",
			 direction_name(change->direction), "remote",
			 WRITTEN(diff_prefixes_write, &change->remote, NULL), "local",
			 WRITTEN(diff_prefixes_write, &change->local, NULL), "own", change->own,
			 "service", WRITTEN(diff_ranges_write, &change->services, NULL),
			 "source_ports", WRITTEN(diff_ranges_write, &change->sources, NULL),
			 "fields", WRITTEN(diff_fields_write, &change->fields), "before",
			 decider_json(change->before), "after", decider_json(change->after), "text",
			 WRITTEN(diff_change_write, change, words));
}

/* Returns the names of the vports that the two policies give different profiles. */
static json_t *changed_profiles(const struct inventory *inventory, const struct side sides[2])
{
	json_t *names = json_array();

	for (size_t i = 0; i < inventory->nr; i++)
		if (memcmp(&sides[0].compiled->vports[i].profile,
			   &sides[1].compiled->vports[i].profile, sizeof(struct dfw_profile)) != 0)
			json_array_append_new(names, json_string(inventory->vports[i].name));
	return names;
}

/* Sets *result to the packets that the two policies decide differently. */
static int compare_sides(const char *instance, const struct inventory *inventory,
			 const struct side sides[2], json_t **result)
{
	_cleanup_naming_ struct naming naming = {.instance = instance};
	const struct diff_words words = {MAX_ITEMS, &naming, word_of_address, word_of_port};
	_cleanup_json_ json_t *changes = json_array();
	struct policy_diff *diff = NULL;
	int r = policy_diff(sides[0].compiled, sides[1].compiled, inventory->vports, &diff);

	for (size_t i = 0; r == 0 && i < diff->changes.nr; i++) {
		naming.space = diff->changes.items[i]->space;
		r = json_array_append_new(changes,
					  change_json(inventory, diff->changes.items[i], &words));
	}
	if (r == 0)
		*result = json_pack(
			"{s:O, s:o, s:o, s:b, s:n, s:b, s:o, s:I}", "changes", changes, "resolvers",
			vport_names_json(inventory, diff->resolvers.items, diff->resolvers.nr),
			"queries", queries_json(inventory, diff), "complete", !diff->cut, "flows",
			"flows_complete", true, "profiles", changed_profiles(inventory, sides),
			"nr_vports", (json_int_t)inventory->nr);
	policy_diff_free(diff);
	return r == 0 && *result ? 0 : -ENOMEM;
}

/* Reads the two policies of the arguments into `sides`, and compares them. */
static int diff_of_sides(const struct dfw_context *context, const json_t *arguments,
			 const struct inventory *inventory, struct side sides[2], json_t **found)
{
	const json_t *before = json_object_get(arguments, "before");
	const json_t *after = json_object_get(arguments, "after");
	int r = read_side(context, inventory, before, NULL, &sides[0]);

	if (r == 0)
		r = read_side(context, inventory, after, sides[0].policy, &sides[1]);
	/* Two saved generations are judged from the time of the second, as the history needs. */
	for (int i = 0; i < 2 && r == 0 && json_is_integer(before) && json_is_integer(after); i++)
		policy_set_time(sides[i].policy, &host_zones, 0,
				bundle_applied_at(sides[1].bundle));
	return r ?: compare_sides(context->instance, inventory, sides, found);
}

/* Whether one of the changes is between the same two rules as `change`. */
static bool has_same_rules(const json_t *changes, size_t nr, const json_t *change)
{
	bool same = false;

	for (size_t i = 0; i < nr && !same; i++) {
		const json_t *other = json_array_get(changes, i);

		same = json_equal(json_object_get(other, "before"),
				  json_object_get(change, "before")) &&
		       json_equal(json_object_get(other, "after"),
				  json_object_get(change, "after"));
	}
	return same;
}

/* Adds the changes that exist only while the addresses of stopped VMs are ambiguous. */
static int add_changes_of_ambiguity(const struct dfw_context *context, const json_t *arguments,
				    struct inventory *inventory, json_t *found)
{
	json_t *changes = json_object_get(found, "changes"), *change;
	const size_t nr = json_array_size(changes);
	_cleanup_json_ json_t *now = NULL;
	struct side sides[2] = {};
	size_t i;
	int r;

	inventory->as_is = true;
	r = diff_of_sides(context, arguments, inventory, sides, &now);
	json_array_foreach (json_object_get(now, "changes"), i, change)
		if (!has_same_rules(changes, nr, change)) {
			json_object_set_new(change, "text",
					    json_sprintf("%s, while VMs are stopped",
							 json_text(change, "text")));
			json_array_append(changes, change);
		}
	side_free(&sides[0]);
	side_free(&sides[1]);
	return r;
}

/* Adds the members of struct past_traffic to a diff. */
static int add_past_traffic(const struct dfw_context *context, const struct inventory *inventory,
			    const struct replayed_policy policies[2], json_t *diff)
{
	struct denied_rules denied = {.unknown = !json_is_true(json_object_get(diff, "complete"))};
	_cleanup_arena_ struct arena arena = {};
	struct past_traffic past;
	const json_t *change;
	size_t i;

	json_array_foreach (json_object_get(diff, "changes"), i, change) {
		const json_t *before = json_object_get(change, "before");

		if (streq(json_text(before, "action"), "allow"))
			*list_push(&arena, &denied.names) = json_text(before, "rule");
	}
	replay_flow_log(context, &arena, inventory, policies, &denied, &past);
	return json_object_update_new(diff, record_encode(past_traffic, &past)) < 0 ? -ENOMEM : 0;
}

/* Compares two policies. Only the active policy has flows that another can end. */
static int run_diff(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	const json_t *before = json_object_get(arguments, "before");
	_cleanup_inventory_ struct inventory inventory = {};
	_cleanup_json_ json_t *found = NULL;
	struct side sides[2] = {};
	int r = ask_inventory(context, &inventory);

	if (r == 0)
		r = diff_of_sides(context, arguments, &inventory, sides, &found);
	if (r == 0 && inventory.any_stopped)
		r = add_changes_of_ambiguity(context, arguments, &inventory, found);
	if (r == 0 && names_active(before))
		r = add_ending_flows(context, sides[1].bundle, found)
			    ?: add_past_traffic(context, &inventory,
						(struct replayed_policy[]){
							{sides[0].policy, sides[0].compiled},
							{sides[1].policy, sides[1].compiled}},
						found);
	side_free(&sides[0]);
	side_free(&sides[1]);
	*result = r == 0 ? TAKE_PTR(found) : NULL;
	return r;
}

static const struct field diff_arguments[] = {
	POLICY_ARGUMENT("before", 0, "policy A, by default the active one"),
	POLICY_ARGUMENT("after", REQUIRED, "policy B"),
};

static const struct field diff_fields[] = {
	{"changes", IS_ARRAY,
	 "array of sets of packets whose verdict changes; they do not overlap"},
	{"changes[].when", IS_STRING | OR_NULL,
	 "the times, as in \"on sat 02:00-04:00\"; null: always"},
	{"changes[].vports", IS_ARRAY, "names of the vports"},
	{"changes[].direction", IS_STRING, "\"in\": to the VM, \"out\": from it"},
	{"changes[].remote", IS_STRING, "addresses of the other end; the longest prefix decides"},
	{"changes[].local", IS_STRING, "addresses of the vport's end, likewise"},
	{"changes[].own", IS_BOOLEAN, "true: only the vport's own addresses, false: only others"},
	{"changes[].service", IS_STRING, "destination ports, ICMP types or protocols"},
	{"changes[].source_ports", IS_STRING, "source ports"},
	{"changes[].fields", IS_STRING,
	 "match fields as in a rule, \"or\" between parts; or \"any\""},
	{"changes[].before.rule", IS_STRING, "name of the rule that decides them in A"},
	{"changes[].before.action", IS_STRING, "action of that rule"},
	{"changes[].after", IS_OBJECT, "rule and action in B"},
	{"changes[].text", IS_STRING, "the packets in short, with names of vports and services"},
	{"queries", IS_ARRAY, "array of sets of names that `guard-dns` refuses in only one policy"},
	{"queries[].when", IS_STRING | OR_NULL, "the times; null: always"},
	{"queries[].vports", IS_ARRAY, "names of the vports that ask"},
	{"queries[].names", IS_ARRAY, "names and patterns as after `fqdn`; \"*\": all names"},
	{"queries[].except", IS_ARRAY, "names and patterns among those that are not meant"},
	{"queries[].refused", IS_BOOLEAN, "true: B refuses them, false: A does"},
	{"resolvers", IS_ARRAY, "names of the vports with rules by name and other resolvers in B"},
	{"complete", IS_BOOLEAN, "false: the lists are incomplete"},
	{"profiles", IS_ARRAY, "names of the vports whose profile has other settings in B"},
	{"nr_vports", IS_INTEGER, "number of all vports"},
	ENDING_FIELDS,
	{"lockout", IS_STRING, "why the lockout check would refuse B; missing: it would not"},
	{"flows_complete", IS_BOOLEAN, "false: more flows would end, or a host is missing"},
	{"past", IS_ARRAY,
	 "remembered traffic that A allows and B would have blocked, as in `flow history`"},
	{"past[].after", IS_OBJECT, "rule and action in B"},
	{"past_gone", IS_INTEGER, "rows that were not judged, since a vport of them is deleted"},
	COVERAGE_FIELDS("past_"),
};

const struct operation operation_policy_diff = {
	.name = "policy-diff",
	.help = "the packets and active flows that another policy decides differently",
	ARGUMENTS(diff_arguments),
	.returns = "An object. Flows are judged only if A is the active policy:",
	RESULT(diff_fields),
	.run = run_diff,
};

/* ---- policy-lint ----------------------------------------------------------------------------- */

/* Returns the result of policy-lint, or NULL without memory. */
static json_t *lint_json(const struct policy_lint *lint)
{
	json_t *findings = json_array();

	for (size_t i = 0; i < lint->findings.nr; i++) {
		const struct lint_finding *finding = &lint->findings.items[i];
		unsigned int line, column;
		const char *file = lint_place(finding, &line, &column);

		json_array_append_new(findings,
				      json_pack("{s:s, s:s, s:s?, s:i, s:i, s:s}", "kind",
						lint_kind_names[finding->kind], "name",
						finding->name, "file", file, "line", (int)line,
						"column", (int)column, "text", finding->text));
	}
	return json_pack("{s:o, s:I}", "findings", findings, "unsure", (json_int_t)lint->nr_unsure);
}

/* Sets *result as policy-lint does, for these vports. Returns 0 or a negative errno. */
static int lint_inventory(const struct dfw_context *context, const json_t *arguments,
			  const struct inventory *inventory, json_t **result)
{
	_cleanup_(side_free) struct side side = {};
	_cleanup_policy_ struct policy *active = policy_enforced(context->instance, 0);
	struct policy_lint *lint = NULL;
	int r = read_side(context, inventory, json_object_get(arguments, "policy"), active, &side);

	if (r < 0)
		return r;
	if (policy_lint(side.policy, side.compiled, inventory->vports, inventory->nr, side.members,
			side.nr_members, &lint) < 0)
		return -ENOMEM;
	*result = lint_json(lint);
	policy_lint_free(lint);
	return *result ? 0 : -ENOMEM;
}

/* Whether the finding says that a rule can be removed. */
static bool calls_useless(const json_t *finding)
{
	const char *kind = json_text(finding, "kind");

	return strcmp(kind, lint_kind_names[LINT_NEVER]) == 0 ||
	       strcmp(kind, lint_kind_names[LINT_SHADOWED]) == 0 ||
	       strcmp(kind, lint_kind_names[LINT_REDUNDANT]) == 0;
}

/* A rule is not useless if it decides packets while the addresses of stopped VMs are ambiguous. */
static int spare_rules_of_ambiguity(const struct dfw_context *context, const json_t *arguments,
				    struct inventory *inventory, json_t *findings)
{
	_cleanup_json_ json_t *now = NULL, *useless = json_object();
	const json_t *finding;
	size_t i;
	int r;

	inventory->as_is = true;
	r = lint_inventory(context, arguments, inventory, &now);
	json_array_foreach (json_object_get(now, "findings"), i, finding)
		if (calls_useless(finding))
			json_object_set_new(useless, json_text(finding, "name"), json_true());
	for (i = json_array_size(findings); i-- > 0;) {
		finding = json_array_get(findings, i);
		if (calls_useless(finding) && !json_object_get(useless, json_text(finding, "name")))
			json_array_remove(findings, i);
	}
	return r;
}

/* Checks the rules of a policy against the vports of all hosts. */
static int run_lint(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_inventory_ struct inventory inventory = {};
	_cleanup_json_ json_t *found = NULL;
	int r = ask_inventory(context, &inventory)
			?: lint_inventory(context, arguments, &inventory, &found);

	if (r == 0 && inventory.any_stopped)
		r = spare_rules_of_ambiguity(context, arguments, &inventory,
					     json_object_get(found, "findings"));
	*result = r == 0 ? TAKE_PTR(found) : NULL;
	return r;
}

static const struct field lint_arguments[] = {
	POLICY_ARGUMENT("policy", 0, "by default the active one"),
};

static const struct field lint_fields[] = {
	{"findings", IS_ARRAY, "array, in the order of the policy, groups and profiles first"},
	{"findings[].kind", IS_STRING,
	 "never, shadowed, redundant, conflict, wide, empty, nameless, dns or resolver"},
	{"findings[].name", IS_STRING,
	 "\"tier/name\" of the rule, or the name of a group or profile"},
	{"findings[].file", IS_STRING | OR_NULL, "the file that defines it"},
	{"findings[].line", IS_INTEGER, "line in the file, from 1"},
	{"findings[].column", IS_INTEGER, "byte in the line, from 1"},
	{"findings[].text", IS_STRING, "the problem"},
	{"unsure", IS_INTEGER, "number of rules that too many others overlap to be checked"},
};

const struct operation operation_policy_lint = {
	.name = "policy-lint",
	.help = "rules that have no effect, or are probably mistakes",
	ARGUMENTS(lint_arguments),
	RESULT(lint_fields),
	.run = run_lint,
};

/* ---- stage-report ---------------------------------------------------------------------------- */

/* Adds names to a row, and an "order" by which most packets come first. */
static void finish_row(struct naming *naming, json_t *row)
{
	const char *peer = json_text_or(row, "peer", ""),
		   *protocol = json_text_or(row, "proto", "");

	naming_network(naming, json_text(row, "vport"), 0);
	json_object_update_new(
		row,
		json_pack("{s:s*, s:s*, s:o}", "peer_name", naming_address(naming, peer), "service",
			  naming_port(naming, protocol, json_number(row, "dport")), "order",
			  json_sprintf("%016llx %016llx %s %s %s %s %5lld",
				       ~(unsigned long long)json_number(row, "packets"),
				       ~(unsigned long long)json_number(row, "flows"),
				       json_text_or(row, "vport", ""),
				       json_text_or(row, "direction", ""),
				       json_text_or(row, "query", peer), protocol,
				       (long long)json_number(row, "dport"))));
}

/* Joins the hosts' reports. A vport is on one host, so no row comes twice. */
static int merge_reports(const struct dfw_context *context, const json_t *arguments,
			 json_t *answers, json_t **result)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	int r = merge_endings(context, arguments, answers, result);
	json_t *rows = json_object_get(*result, "differences"), *row;
	size_t i;

	json_array_foreach (rows, i, row)
		finish_row(&naming, row);
	r = r ?: json_sort_by(rows, "order");
	json_array_foreach (rows, i, row)
		json_object_del(row, "order");
	return r;
}

static const struct field report_fields[] = {
	{"staged_at", IS_STRING, "time when it was staged"},
	{"decided", IS_INTEGER, "packets without a flow that were decided by both policies"},
	{"missed", IS_INTEGER, "packets that are in no row, because a host has 8192 rows"},
	{"profiles", IS_ARRAY, "names of the vports whose profile would have other settings"},
	{"differences", IS_ARRAY, "a row for each peer and service, those with most packets first"},
	{"differences[].vport", IS_STRING, "name of the vport"},
	{"differences[].direction", IS_STRING, "\"in\": to the VM, \"out\": from it"},
	{"differences[].before", IS_OBJECT, "object: rule, and allowed: whether it passes now"},
	{"differences[].after", IS_OBJECT, "likewise, for the staged policy"},
	{"differences[].peer", IS_STRING,
	 "address of the other end; missing in the row for all further peers and services"},
	{"differences[].query", IS_STRING,
	 "in place of peer: a name that `guard-dns` refuses in one policy; \"?\": not reported "
	 "yet"},
	{"differences[].peer_name", IS_STRING, "the vport that has this address"},
	{"differences[].proto", IS_STRING, "protocol"},
	{"differences[].dport", IS_INTEGER, "destination port"},
	{"differences[].icmp_type", IS_INTEGER, "for ICMP, in place of dport"},
	{"differences[].service", IS_STRING, "the service that has this port"},
	{"differences[].packets", IS_INTEGER, "number of packets"},
	{"differences[].samples", IS_ARRAY, "the last three reported packets, as in `watch`"},
	{"differences[].flows", IS_INTEGER, "active flows that would end"},
	ENDING_FIELDS,
};

const struct operation operation_stage_report = {
	.name = "stage-report",
	.help = "the packets and active flows that the staged policy decides differently",
	RESULT(report_fields),
	.costly = true,
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.runner = IN_DFWD,
	.merge = merge_reports,
};

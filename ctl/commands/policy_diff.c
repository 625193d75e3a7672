// SPDX-License-Identifier: GPL-2.0
/* policy diff, policy apply --dry-run: the effect of another policy on packets and active flows. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy/analyse/diff.h"
#include "policy_diff.h"
#include "policy_ends.h"
#include "policy_file.h"
#include "policy_world.h"
#include "ctl/cli/value.h"
#include "options.h"

#define _cleanup_errors_ _cleanup_(policy_errors_free)

/* Limits for a set in text output; -j lists all. */
#define MAX_ITEMS 12
#define MAX_NAMES 8

struct side {
	struct policy *policy;
	struct compiled *compiled;
	bool current;
};

static void free_side(struct side *side)
{
	compiled_free(side->compiled);
	policy_free(side->policy);
}
#define _cleanup_side_ _cleanup_(free_side)

static void cleanup_diff(struct policy_diff **diff)
{
	policy_diff_free(*diff);
}

/* ---- Which policies -------------------------------------------------------------------------- */

static bool is_number(const char *text)
{
	return text[0] && !text[strspn(text, "0123456789")];
}

static enum exit_status parse_saved(const json_t *bundle, struct policy **policy)
{
	_cleanup_errors_ struct policy_errors errors = {};

	if (bundle_parse(bundle, policy, &errors) == 0)
		return EXIT_DONE;
	policy_errors_print(&errors, stderr);
	complain("this policy cannot be read by this dfwctl: is dfwd of another version?");
	return EXIT_FAILED;
}

/* Reads the active policy. If there is none, uses an empty one: both drop everything. */
static enum exit_status read_active_policy(const struct invocation *call, struct policy **policy)
{
	_cleanup_errors_ struct policy_errors errors = {};
	_cleanup_json_ json_t *bundle = NULL;
	unsigned int generation = 0;
	enum exit_status status = generation_active(call, &generation);

	if (status != EXIT_DONE)
		return status;
	if (generation) {
		status = bundle_active(call, &bundle);
	} else {
		bundle = json_pack("{s:s, s:[{s:s, s:s}]}", "main", "nothing", "files", "name",
				   "nothing", "text", "");
		status = bundle ? EXIT_DONE : no_memory();
	}
	return status == EXIT_DONE ? parse_saved(bundle, policy) : status;
}

static enum exit_status read_generation(const struct invocation *call, unsigned int generation,
					struct policy **policy)
{
	_cleanup_json_ json_t *bundle = NULL;
	int r = bundle_saved(call->instance, generation, &bundle);

	if (r == 0)
		return parse_saved(bundle, policy);
	complain("%s: generation %u cannot be read: %s", call->command->name, generation,
		 r == -ENOENT ? "this host does not have it (any more)" : strerror(-r));
	return r == -ENOENT ? EXIT_INPUT : EXIT_FAILED;
}

static enum exit_status read_compared_file(const char *file, struct policy **policy)
{
	_cleanup_errors_ struct policy_errors errors = {};
	_cleanup_json_ json_t *bundle = NULL;
	enum exit_status status = bundle_read(file, &bundle, policy, &errors);

	policy_errors_print(&errors, stderr);
	return status;
}

enum exit_status policy_named(const struct invocation *call, const char *name,
			      struct policy **policy)
{
	if (strcmp(name, "active") == 0)
		return read_active_policy(call, policy);
	if (is_number(name))
		return read_generation(call, (unsigned int)number_value(name), policy);
	return read_compared_file(name, policy);
}

static enum exit_status read_side(const struct invocation *call, const char *name, bool file,
				  const struct policy_world *world, struct side *side)
{
	enum exit_status status = file ? read_compared_file(name, &side->policy)
				       : policy_named(call, name, &side->policy);

	side->current = !file && strcmp(name, "active") == 0;
	return status == EXIT_DONE ? world_compile(world, side->policy, &side->compiled) : status;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/* The output of a writer of <policy/analyse/diff.h> as a malloc'd string; NULL: no memory. */
#define WRITTEN(write, ...)                                   \
	({                                                    \
		char *_text = NULL;                           \
		size_t _bytes;                                \
		FILE *_out = open_memstream(&_text, &_bytes); \
		if (_out) {                                   \
			write(__VA_ARGS__, _out);             \
			fclose(_out);                         \
		}                                             \
		_text;                                        \
	})

static json_t *rule_json(const struct dfw_rule_info *rule)
{
	return json_pack("{s:s, s:s}", "rule", rule->name, "action", action_name(rule->action));
}

static json_t *change_json(const struct policy_world *world, const struct diff_change *change)
{
	_cleanup_free_ char *local = WRITTEN(diff_prefixes_write, &change->local, 0);
	_cleanup_free_ char *remote = WRITTEN(diff_prefixes_write, &change->remote, 0);
	_cleanup_free_ char *services = WRITTEN(diff_ranges_write, &change->services, 0);
	_cleanup_free_ char *sources = WRITTEN(diff_ranges_write, &change->sources, 0);
	json_t *vports = json_array();

	for (size_t i = 0; i < change->vports.nr; i++)
		json_array_append_new(vports,
				      json_string(world->vports[change->vports.items[i]].name));
	return json_pack("{s:o, s:s, s:s, s:s, s:b, s:s, s:s, s:o, s:o}", "vports", vports,
			 "direction", direction_name(change->direction), "remote", remote, "local",
			 local, "own", change->own, "service", services, "source_ports", sources,
			 "before", rule_json(change->before), "after", rule_json(change->after));
}

static enum exit_status print_all_json(const struct policy_world *world,
				       const struct policy_diff *diff, const struct ends *ends)
{
	json_t *changes = json_array();

	for (size_t i = 0; i < diff->changes.nr; i++)
		json_array_append_new(changes, change_json(world, diff->changes.items[i]));
	return print_json(json_pack("{s:o, s:b, s:O?, s:b}", "changes", changes, "complete",
				    !diff->cut, "flows", ends->flows, "flows_complete",
				    !ends->more));
}

/* ---- Words ----------------------------------------------------------------------------------- */

static void print_names(const struct policy_world *world, const struct diff_change *change)
{
	size_t nr = change->vports.nr, max = nr > MAX_NAMES + 1 ? MAX_NAMES : nr;

	if (nr == world->nr && nr > 1) {
		printf("all %zu vports", nr);
		return;
	}
	for (size_t i = 0; i < max; i++)
		printf("%s%s", i ? ", " : "", world->vports[change->vports.items[i]].name);
	if (max < nr)
		printf(" and %zu more", nr - max);
}

static bool same_vports(const struct diff_change *a, const struct diff_change *b)
{
	return a->direction == b->direction && a->vports.nr == b->vports.nr &&
	       memcmp(a->vports.items, b->vports.items, a->vports.nr * sizeof(*a->vports.items)) ==
		       0;
}

static const char *past(uint8_t action)
{
	static const char *const words[] = {[DFW_ACTION_ALLOW] = "allowed",
					    [DFW_ACTION_DROP] = "dropped",
					    [DFW_ACTION_REJECT] = "rejected"};

	return action < ARRAY_SIZE(words) && words[action] ? words[action] : "?";
}

static void print_change(const struct invocation *call, const struct diff_change *change)
{
	bool in = change->direction == DFW_IN, opens = change->after->action == DFW_ACTION_ALLOW;
	const char *color = call->color ? (opens ? "\033[32m" : "\033[31m") : "";

	printf("    %s ", in ? "from" : "to");
	diff_prefixes_write(&change->remote, MAX_ITEMS, stdout);
	if (!change->own || !change->local.all) {
		printf(", %s ", in ? "to" : "from");
		if (!change->own)
			printf("addresses of others: ");
		diff_prefixes_write(&change->local, MAX_ITEMS, stdout);
	}
	printf(", service ");
	diff_ranges_write(&change->services, MAX_ITEMS, stdout);
	if (!change->sources.all) {
		printf(" from-port ");
		diff_ranges_write(&change->sources, MAX_ITEMS, stdout);
	}
	printf("\n        %s by %s; %sthen %s by %s%s\n", past(change->before->action),
	       change->before->name, color, past(change->after->action), change->after->name,
	       call->color ? "\033[0m" : "");
}

static void print_changes(const struct invocation *call, const struct policy_world *world,
			  const struct policy_diff *diff)
{
	_cleanup_free_ bool *done = calloc(diff->changes.nr + 1, sizeof(*done));

	if (!diff->changes.nr)
		printf("no packet gets another verdict\n");
	for (size_t i = 0; done && i < diff->changes.nr; i++) {
		const struct diff_change *first = diff->changes.items[i];

		if (done[i])
			continue;
		print_names(world, first);
		printf(", %s:\n", first->direction == DFW_IN ? "to the VM" : "from the VM");
		for (size_t j = i; j < diff->changes.nr; j++) {
			if (done[j] || !same_vports(first, diff->changes.items[j]))
				continue;
			done[j] = true;
			print_change(call, diff->changes.items[j]);
		}
	}
	if (diff->cut)
		printf("and more: the policies differ in too much to list all of it\n");
}

/* ---- Both ------------------------------------------------------------------------------------ */

enum exit_status diff_policies(const struct invocation *call, const char *before, const char *after,
			       bool file)
{
	_cleanup_(cleanup_diff) struct policy_diff *diff = NULL;
	_cleanup_world_ struct policy_world world = {};
	_cleanup_side_ struct side now = {}, then = {};
	_cleanup_ends_ struct ends ends = {};
	enum exit_status status = world_read(call, &world);

	if (status == EXIT_DONE)
		status = read_side(call, before, false, &world, &now);
	if (status == EXIT_DONE)
		status = read_side(call, after, file, &world, &then);
	if (status != EXIT_DONE)
		return status;
	if (policy_diff(now.compiled, then.compiled, world.vports, &diff) < 0 ||
	    policy_diff_name(diff, now.policy, then.policy) < 0)
		return no_memory();
	/* Active flows were allowed by the active policy. */
	if (now.current)
		status = ends_find(call, &world, now.compiled, then.compiled, &ends);
	if (call->json)
		return print_all_json(&world, diff, &ends) == EXIT_DONE ? status : EXIT_FAILED;
	print_changes(call, &world, diff);
	if (now.current && status == EXIT_DONE)
		status = ends_print(call, &ends);
	return status;
}

static enum exit_status run_policy_diff(const struct invocation *call)
{
	return diff_policies(call, call->arguments[0], call->arguments[1], false);
}

#define POLICY_SIDE(letter)                                           \
	{.name = (letter),                                            \
	 .help = "a file, the number of a generation, or \"active\"", \
	 .check = check_policy,                                       \
	 .completion = COMPLETE_FILE}

static const struct field_spec diff_fields[] = {
	{"changes", "array of sets of packets whose verdict changes; the sets do not overlap"},
	{"changes[].vports", "names of the vports"},
	{"changes[].direction", "\"in\": to the VM, \"out\": from it"},
	{"changes[].remote",
	 "addresses of the other end; if several prefixes contain an address, the longest decides"},
	{"changes[].local", "addresses of the vport's end, likewise"},
	{"changes[].own", "true: only the vport's own addresses, false: only other addresses"},
	{"changes[].service", "destination ports, ICMP types or protocols"},
	{"changes[].source_ports", "source ports"},
	{"changes[].before.rule", "name of the rule that decides them in A"},
	{"changes[].before.action", "action of that rule"},
	{"changes[].after", "rule and action in B"},
	{"complete", "false: the list is incomplete"},
	{"flows", "living flows that would end: objects of `flow list`, in a cluster with host; "
		  "missing unless A is in force"},
	{"flows[].after.rule", "name of the rule that would decide it"},
	{"flows[].after.action", "action of that rule"},
	{"flows[].after.killed", "true: it ends at any change, since its rule says on-change kill"},
	{"flows_complete", "false: a vport has more flows than its host reports"},
};

const struct command policy_diff_command = {
	.name = "policy diff",
	.argument = POLICY_SIDE("A"),
	.more = POLICY_SIDE("B"),
	.help = "which packets, and which living flows, another policy decides differently",
	.details =
		"A and B are each a file, the number of a generation, or \"active\", the policy "
		"in force. The command compares verdicts, so a difference in wording is not a "
		"change. It covers the vports of all hosts, and group members added at run time.\n"
		"When A is \"active\", all hosts are asked for living flows, and those that would "
		"end are listed with the rule that allows them and the one that would not.\n"
		"Logging and limits are not compared. Packets that SpoofGuard drops are left out.",
	.json = "An object:",
	FIELDS(diff_fields),
	.run = run_policy_diff,
};

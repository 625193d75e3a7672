// SPDX-License-Identifier: GPL-2.0
/* Builds and checks the clauses `mirror` and `inspect`, which hand a rule's flows to a device. */
#include <string.h>

#include "policy/language/build.h"
#include "policy/followed.h"
#include "common/base/util.h"

bool tier_steers(const struct tier *tier)
{
	list_for_each (rule, &tier->rules)
		if (rule_steers(*rule))
			return true;
	return false;
}

bool steering_name_valid(const char *name, size_t longest)
{
	return name_valid(name) && strlen(name) <= longest;
}

static void check_name(struct parser *parser, const struct place *place, const char *what,
		       const char *name, size_t longest)
{
	if (!steering_name_valid(name, longest))
		parser_error(parser, place,
			     "'%.80s' is not a name for %s, it must be 1 to %zu letters, digits, "
			     "'_', '.' and '-', the last two not first",
			     name, what, longest);
}

void build_mirror(struct parser *parser, const struct place *place, const char *name,
		  struct rule *rule)
{
	check_name(parser, place, "a device", name, MODEL_MAX_MIRROR);
	rule->mirror = name;
}

void build_inspector(struct parser *parser, const struct place *place, const char *name,
		     struct rule *rule)
{
	check_name(parser, place, "an inspector", name, MODEL_MAX_INSPECTOR);
	rule->inspector = name;
}

void build_first(struct parser *parser, const struct place *place, const char *text,
		 struct rule *rule)
{
	if (size_parse(text, RULE_MAX_FIRST, &rule->first_bytes) < 0 || !rule->first_bytes)
		parser_error(parser, place,
			     "'%.80s' is not a size from 1 to 1024G: write a number of bytes with "
			     "an optional K, M or G, as in 'first 1M'",
			     text);
}

/* Whether the rule's author may write its clauses. The follower of Proxmox VE takes its inspector
 * from an operator's setting. */
static bool author_may_steer(const struct rule *rule)
{
	const char *file = rule->tier->place.file;

	if (!file_is_followed(file))
		return !rule->tier->has_part;
	return !rule->mirror && (streq(file, FOLLOWED_FOLDER PVE_FOLLOWER) ||
				 streq(file, FOLLOWED_FOLDER PVE_FOLLOWER FOLLOWED_LAST));
}

static void check_rule(struct parser *parser, const struct rule *rule)
{
	const char *clause = rule->mirror ? "mirror" : "inspect";

	if (rule->action != DFW_ACTION_ALLOW)
		parser_error(parser, &rule->place,
			     "rule '%s': %s hands over allowed packets, so it requires 'allow'",
			     rule->name, clause);
	if (rule->inspector && rule->stateless)
		parser_error(parser, &rule->place,
			     "rule '%s': inspect needs flows, so it cannot be 'stateless'",
			     rule->name);
	if (rule->inspector && rule->on_change == DFW_ON_CHANGE_KEEP)
		parser_error(
			parser, &rule->place,
			"rule '%s': its flows would outlive their inspection, so inspect cannot "
			"have 'on-change keep'",
			rule->name);
	if (!author_may_steer(rule))
		parser_error(parser, &rule->place,
			     "rule '%s': %s names a device, so it belongs in an operator's tier",
			     rule->name, clause);
}

/* Refuses a mirror on either end of an inspector's two veth pairs. */
static void check_mirror(struct parser *parser, const struct rule *rule,
			 const struct hash_table *inspectors)
{
	static const char *const suffixes[] = {"-in", "-out", "0", "1"};
	const char *device = rule->mirror;

	for (size_t stem = 1; device[stem - 1]; stem++)
		for (size_t i = 0; i < ARRAY_SIZE(suffixes); i++)
			if (streq(device + stem, suffixes[i]) &&
			    hash_table_find(inspectors, device, stem))
				parser_error(
					parser, &rule->place,
					"rule '%s': the device %s belongs to the inspector %.*s; "
					"mirror to another one",
					rule->name, device, (int)stem, device);
}

bool steering_names_add(struct arena *arena, struct steering_names *names, struct rule *rule)
{
	if (rule->mirror)
		hash_table_add_name(arena, &names->mirrors, rule->mirror, rule);
	if (rule->inspector)
		hash_table_add_name(arena, &names->inspectors, rule->inspector, rule);
	return names->mirrors.nr + names->inspectors.nr <= MODEL_MAX_STEERING;
}

void check_steering(struct parser *parser)
{
	struct policy *policy = parser->policy;
	struct steering_names names = {};

	for (size_t i = 0; i < policy->nr_rules; i++) {
		struct rule *rule = policy->rules[i];

		if (!rule_steers(rule))
			continue;
		check_rule(parser, rule);
		/* A tenant's clause must not put an error into the operator's part. */
		if (!author_may_steer(rule) || steering_names_add(&policy->arena, &names, rule))
			continue;
		parser_error(parser, &rule->place,
			     "a policy has at most %d mirror devices and inspectors: let rules "
			     "share them",
			     MODEL_MAX_STEERING);
		return;
	}
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (policy->rules[i]->mirror)
			check_mirror(parser, policy->rules[i], &names.inspectors);
}

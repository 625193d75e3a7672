// SPDX-License-Identifier: GPL-2.0
/* Finds the name of the rule that has allowed a flow, which keeps only the rule's id. */
#include "ops/flows/rule_names.h"
#include "common/base/util.h"

#include "libdfw/pins/view.h"
#include "ops/rpc/instance.h"

/* Keeps the name of a rule. A saved policy has it in full, and replaces the kernel's shortened
 * one. */
static void keep_rule_name(struct rule_names *names, uint32_t id, const char *name)
{
	struct arena *arena = &names->arena;
	const char **known = hash_table_find(&names->by_id, &id, sizeof(id));

	if (!known)
		known = hash_table_add(arena, &names->by_id, arena_copy(arena, &id, sizeof(id)),
				       sizeof(id), arena_new(arena, const char *, 1));
	if (!*known || strlen(name) > strlen(*known))
		*known = arena_strdup(arena, name);
}

/* Marks a vport or a generation as read, and returns whether it was new. Each is tried only once,
 * even if reading it fails. */
static bool read_first(struct rule_names *names, const char *source)
{
	uint32_t number;

	return hash_table_number(&names->arena, &names->read, source, strlen(source), &number);
}

/* Keeps the names of the vport's rules in the kernel. */
static void read_kernel_names(struct rule_names *names, const char *vport)
{
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		_cleanup_free_ struct view_rule *rules = NULL;
		struct dfw_ruleset header;
		_cleanup_arena_ struct arena scratch = {};
		size_t nr = 0;

		if (view_rules(names->instance, vport, direction, &rules, &nr, &header) < 0)
			continue;
		for (size_t i = 0; i < nr; i++)
			keep_rule_name(names, rules[i].info.id,
				       arena_printf(&scratch, "%.*s", DFW_RULE_NAME_LEN,
						    rules[i].info.name));
	}
}

/* Keeps the names of the rules of a saved generation. */
static void read_saved_names(struct rule_names *names, uint32_t generation)
{
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_arena_ struct arena scratch = {};
	struct policy_rule rule;
	char source[RULE_ID_TEXT_LEN];

	snprintf(source, sizeof(source), "/%u", generation);
	if (read_first(names, source))
		policy = policy_enforced(names->instance, generation);
	for (size_t i = 0; policy && policy_nth_rule(policy, i, &rule); i++)
		keep_rule_name(names, rule.id,
			       arena_printf(&scratch, "%s/%s", rule.tier, rule.name));
}

void rule_names_close(struct rule_names *names)
{
	arena_free(&names->arena);
}

const char *rule_name(struct rule_names *names, const char *vport, uint32_t id, uint32_t generation)
{
	const char **name;

	if (!hash_table_find(&names->by_id, &id, sizeof(id)) && read_first(names, vport))
		read_kernel_names(names, vport);
	if (!hash_table_find(&names->by_id, &id, sizeof(id)) && generation)
		read_saved_names(names, generation);
	name = hash_table_find(&names->by_id, &id, sizeof(id));
	if (name)
		return *name;
	snprintf(names->id, sizeof(names->id), "#%08x", id);
	return names->id;
}

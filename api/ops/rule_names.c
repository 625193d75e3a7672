// SPDX-License-Identifier: GPL-2.0
#include "rule_names.h"

#include "api/pins/view.h"
#include "instance.h"
#include "json.h"

/* Keeps the name, and takes its reference. */
static void keep_rule_name(struct rule_names *names, uint32_t id, json_t *name)
{
	char key[RULE_ID_TEXT_LEN];

	snprintf(key, sizeof(key), "#%08x", id);
	json_object_set_new(names->names, key, name);
}

/* Returns true only the first time for a source, even if reading it then fails. */
static bool read_first(struct rule_names *names, const char *source)
{
	return !json_object_get(names->read, source) &&
	       json_object_set_new(names->read, source, json_true()) == 0;
}

/* Keeps the names of the vport's rules in the kernel. */
static void read_kernel_names(struct rule_names *names, const char *vport)
{
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		_cleanup_free_ struct view_rule *rules = NULL;
		struct dfw_ruleset header;
		size_t nr = 0;

		if (view_rules(names->instance, vport, direction, &rules, &nr, &header) < 0)
			continue;
		for (size_t i = 0; i < nr; i++)
			keep_rule_name(names, rules[i].info.id,
				       json_sprintf("%.*s", DFW_RULE_NAME_LEN, rules[i].info.name));
	}
}

/* Keeps the names of the rules of a saved generation. */
static void read_saved_names(struct rule_names *names, uint32_t generation)
{
	_cleanup_policy_ struct policy *policy = NULL;
	struct policy_rule rule;
	char source[RULE_ID_TEXT_LEN];

	snprintf(source, sizeof(source), "/%u", generation);
	if (read_first(names, source))
		policy = policy_enforced(names->instance, generation);
	for (size_t i = 0; policy && policy_nth_rule(policy, i, &rule); i++)
		keep_rule_name(names, rule.id, json_sprintf("%s/%s", rule.tier, rule.name));
}

void rule_names_close(struct rule_names *names)
{
	json_decref(names->names);
	json_decref(names->read);
}

const char *rule_name(struct rule_names *names, const char *vport, uint32_t id, uint32_t generation)
{
	names->names = names->names ?: json_object();
	names->read = names->read ?: json_object();
	snprintf(names->id, sizeof(names->id), "#%08x", id);
	if (!json_object_get(names->names, names->id) && read_first(names, vport))
		read_kernel_names(names, vport);
	if (!json_object_get(names->names, names->id) && generation)
		read_saved_names(names, generation);
	return json_text_or(names->names, names->id, names->id);
}

// SPDX-License-Identifier: GPL-2.0
/* Compares the tags of two vports, for `same` and `different`. */
#include "policy/compile/comparison.h"
#include "common/base/util.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/tag_values.h"

bool comparison_has_value(const char *text)
{
	return text && text[strspn(text, TAG_VALUE_SEPARATOR)];
}

bool comparison_shares_value(const char *one, const char *other)
{
	char value[TAG_VALUE_BYTES], others[TAG_VALUE_BYTES];

	if (!*tag_values(one) && !*tag_values(other))
		return strcmp(one, other) == 0;
	while (tag_next_value(&one, value))
		for (const char *rest = other; tag_next_value(&rest, others);)
			if (strcmp(value, others) == 0)
				return true;
	return false;
}

struct compared_values comparison_values(const struct rule *rule, const struct policy_vport *vport)
{
	struct compared_values values = {};

	for (size_t i = 0; i < rule_nr_compared(rule); i++) {
		if (vport)
			values.of[i] =
				tags_get(vport->tags, vport->nr_tags, rule_compared_key(rule, i));
		if (!comparison_has_value(values.of[i]))
			return values;
	}
	values.is_complete = true;
	return values;
}

struct compared_values comparison_peer_values(const struct rule *rule,
					      const struct policy_vport *peer)
{
	if (peer && tier_is_delegated(rule->tier) && !tier_selects_vport(rule->tier, peer))
		peer = NULL;
	return comparison_values(rule, peer);
}

const char *comparison_text(struct arena *arena, const struct compared_values *values, size_t nr)
{
	size_t bytes = 1;
	char *text, *end;

	if (!values->is_complete)
		return "";
	for (size_t i = 0; i < nr; i++)
		bytes += strlen(values->of[i]) + 1;
	text = end = arena_alloc(arena, bytes);
	/* No UTF-8 text has the byte 0xff. */
	for (size_t i = 0; i < nr; i++)
		end = stpcpy(stpcpy(end, values->of[i]), "\xff");
	return text;
}

bool comparison_holds(const struct rule *rule, const struct compared_values *one,
		      const struct compared_values *other)
{
	if (!one->is_complete || !other->is_complete)
		return rule_denies(rule);
	for (size_t i = 0; i < rule->same.nr; i++)
		if (!comparison_shares_value(one->of[i], other->of[i]))
			return false;
	for (size_t i = rule->same.nr; i < rule_nr_compared(rule); i++)
		if (!comparison_shares_value(one->of[i], other->of[i]))
			return true;
	return rule->different.nr == 0;
}

bool comparison_matches(const struct rule *rule, const struct policy_vport *local,
			const struct policy_vport *peer)
{
	struct compared_values own, peers;

	if (!rule_compares(rule))
		return true;
	own = comparison_values(rule, local);
	peers = comparison_peer_values(rule, peer);
	return comparison_holds(rule, &own, &peers);
}

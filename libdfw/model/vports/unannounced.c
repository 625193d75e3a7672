// SPDX-License-Identifier: GPL-2.0
/* Tells whether a machine outside would shed a denial by coming as a VM without its tags, or
 * by sharing its address with another machine. */
#include "libdfw/model/vports/unannounced.h"
#include "common/base/util.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/language/model.h"

static bool selects_only(const struct operand_list *list, const struct vport_query *one,
			 const struct vport_query *other)
{
	return vport_meant_by_list(one, list) && !vport_meant_by_list(other, list);
}

static bool differ_in_compared_tag(const struct rule *rule, const struct policy_vport *one,
				   const struct policy_vport *other)
{
	for (size_t n = 0; n < rule_nr_compared(rule); n++) {
		const char *key = rule_compared_key(rule, n);
		const char *value = tags_get(one->tags, one->nr_tags, key);

		if (value && !streq(value, tags_get(other->tags, other->nr_tags, key)))
			return true;
	}
	return false;
}

static bool escapes_denial(const struct rule *rule, const struct vport_query *machine,
			   const struct vport_query *guest)
{
	if (selects_only(&rule->from, machine, guest) || selects_only(&rule->to, machine, guest) ||
	    selects_only(&rule->applied_to, machine, guest) ||
	    selects_only(&rule->tier->applied_to, machine, guest))
		return true;
	return differ_in_compared_tag(rule, machine->vport, guest->vport);
}

/* An allowance holds back whom it excludes. */
static bool escapes_exclusion(const struct operand_list *list, const struct vport_query *machine,
			      const struct vport_query *guest)
{
	list_for_each (operand, list)
		if (operand->negated || operand_has_exceptions(operand))
			return selects_only(list, guest, machine);
	return false;
}

bool guest_escapes_denial(const struct policy *policy, const struct policy_vport *machine,
			  const struct policy_vport *guest)
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_query was = {.vport = machine}, now = {.vport = guest};

	if (!policy)
		return false;
	was.known = arena_new(&arena, unsigned char, policy->groups.nr);
	now.known = arena_new(&arena, unsigned char, policy->groups.nr);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		/* A tenant must not put a VM of another into quarantine. */
		if (rule->disabled || tier_is_delegated(rule->tier))
			continue;
		if (rule_denies(rule) && escapes_denial(rule, &was, &now))
			return true;
		if (!rule_denies(rule) && (escapes_exclusion(&rule->from, &was, &now) ||
					   escapes_exclusion(&rule->to, &was, &now)))
			return true;
	}
	return false;
}

bool machines_are_alike(const struct policy *policy, const struct policy_vport *one,
			const struct policy_vport *other)
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_query first = {.vport = one}, second = {.vport = other};

	if (!policy)
		return true;
	first.known = arena_new(&arena, unsigned char, policy->groups.nr);
	second.known = arena_new(&arena, unsigned char, policy->groups.nr);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (!rule->disabled && (escapes_denial(rule, &first, &second) ||
					escapes_denial(rule, &second, &first)))
			return false;
	}
	return true;
}

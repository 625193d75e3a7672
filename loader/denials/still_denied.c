// SPDX-License-Identifier: GPL-2.0
/* Looks for an allowance that could admit what a denial no longer holds back. */
#include "loader/denials/still_denied.h"

#define DENIALS_MAX 32 /* each is compared with all rules */

/* The rows at the ends of a rule. */
struct sides {
	struct selection selection;
	struct samples samples;
	uint64_t *from, *to;
};

/* The retagged vports keep their rows, and all others follow. */
static void sides_init(struct sides *sides, const struct realised *realised,
		       const struct samples *retagged)
{
	*sides = (struct sides){.samples.arena = retagged->arena};
	list_for_each (vport, &retagged->vports)
		samples_add_vport(&sides->samples, vport);
	samples_add_estate(&sides->samples, realised);
	samples_add_named(&sides->samples, realised->policy, &realised->members, NULL);
	samples_drop_repeated(&sides->samples);
	sides->selection = (struct selection){&sides->samples, realised->policy,
					      .members = &realised->members};
	selection_init(&sides->selection);
	sides->from = selection_new_bitmap(&sides->selection);
	sides->to = selection_new_bitmap(&sides->selection);
}

static void sides_select(struct sides *sides, const struct rule *rule)
{
	selection_of_list(&sides->selection, &rule->from, sides->from);
	selection_of_list(&sides->selection, &rule->to, sides->to);
}

/* Whether both have one of the first `nr` rows. */
static bool meet_below(const uint64_t *a, const uint64_t *b, size_t nr)
{
	for (size_t word = 0; word * 64 < nr; word++) {
		const uint64_t both = a[word] & b[word];

		if (both)
			return word * 64 + (size_t)__builtin_ctzll(both) < nr;
	}
	return false;
}

/* The samples have only some addresses, so any two ends with addresses may share one. */
static bool may_meet(const struct samples *samples, const uint64_t *a, const uint64_t *b)
{
	const size_t first = samples->vports.nr, nr = samples_stranger(samples) + 1;

	return meet_below(a, b, first) ||
	       (next_set_bit(a, first, nr) < nr && next_set_bit(b, first, nr) < nr);
}

static bool may_admit(const struct sides *denied, const struct sides *allowed, size_t nr_retagged)
{
	const struct samples *samples = &denied->samples;

	if (meet_below(denied->from, allowed->from, nr_retagged) &&
	    may_meet(samples, denied->to, allowed->to))
		return true;
	return meet_below(denied->to, allowed->to, nr_retagged) &&
	       may_meet(samples, denied->from, allowed->from);
}

bool still_denied(const struct realised *realised, const struct samples *before,
		  const struct samples *after, const struct rule_list *denials)
{
	const struct policy *policy = realised->policy;
	struct sides denied, allowed;

	if (denials->nr > DENIALS_MAX || policy->defaults[DFW_IN].action == DFW_ACTION_ALLOW ||
	    policy->defaults[DFW_OUT].action == DFW_ACTION_ALLOW)
		return false;
	sides_init(&denied, realised, before);
	sides_init(&allowed, realised, after);
	list_for_each (denial, denials) {
		sides_select(&denied, *denial);
		for (size_t i = 0; i < policy->nr_rules; i++) {
			const struct rule *rule = policy->rules[i];

			if (rule->action != DFW_ACTION_ALLOW ||
			    !rule_pairs_share_service(rule, *denial))
				continue;
			sides_select(&allowed, rule);
			if (may_admit(&denied, &allowed, before->vports.nr))
				return false;
		}
	}
	return true;
}

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PERIOD_H
#define POLICY_PERIOD_H

#include "policy/language/model.h"

/* When a timed rule is active, in seconds since 1970. INT64_MAX: never. */
struct rule_period {
	int64_t begin; /* 0 if it is active now */
	int64_t end;
	int64_t next_begin;
};

/* Returns the present or next period of a timed rule, at the time of the last policy_set_time(). */
struct rule_period rule_next_period(const struct policy *policy, const struct rule *rule);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_METER_H
#define POLICY_METER_H

/* Counts what one run of the compiler uses, and stops a run that uses too much. */

#include "common/base/arena.h"
#include "policy/quota.h"

struct meter {
	struct quota_amounts use;
	struct quota_amounts stop_at;
	bool stopped;
};

/* Adds `amount` to the use of a resource. If the total exceeds `stop_at`, this does not return: it
 * sets `stopped` and aborts the compile through out_of_memory(). `meter` may be NULL. */
static inline void meter_add(struct meter *meter, enum quota_resource resource, uint64_t amount)
{
	if (!meter)
		return;
	meter->use.of[resource] += amount;
	if (meter->use.of[resource] > meter->stop_at.of[resource]) {
		meter->stopped = true;
		out_of_memory();
	}
}

/* Like meter_add(), for a resource that is measured by its peak: raises the use to `amount`. */
static inline void meter_raise(struct meter *meter, enum quota_resource resource, uint64_t amount)
{
	if (amount > meter->use.of[resource])
		meter_add(meter, resource, amount - meter->use.of[resource]);
}

#endif

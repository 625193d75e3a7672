/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ADVICE_H
#define DFW_ADVICE_H

#include "libdfw/pins/event_records.h"
#include "ops/flows/naming.h"

/* Returns the advice of <dfw/reason.h> for a dropped packet, with the placeholders filled in from
 * the packet. Only its reason is required. The text is in the arena. `host_name` is a name by
 * which a rule can allow the destination, or NULL. The rule also covers the replicas of its
 * vports, unless `naming` is NULL, as for a tenant, who may not know the others' tags. */
const char *drop_advice(struct arena *arena, struct naming *naming, const struct logged_drop *drop,
			const char *host_name);
/* Returns the rule of that advice, which allows the packet's flow at both ends. Returns NULL if too
 * little is known. */
const char *advised_rule(struct arena *arena, struct naming *naming, const struct logged_drop *drop,
			 const char *host_name);

#endif

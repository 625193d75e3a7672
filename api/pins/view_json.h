/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VIEW_JSON_H
#define DFW_VIEW_JSON_H

/* Flows and rules as `dfwctl -j` prints them and hosts exchange them. dfwctl(8) has the fields. */

#include <jansson.h>

#include "view.h"

/* Returns the flow with its initiator as the source. NULL: no memory. */
json_t *flow_to_json(const struct view_flow *flow, const char *vport, const char *rule);

/* Milliseconds since the last packet that the rule decided, -1: never. `now_ns` is of
 * CLOCK_MONOTONIC. */
int64_t rule_last_hit_ms(const struct view_rule *rule, uint64_t now_ns);
/* `text` is the rule in the language, or NULL. */
json_t *rule_to_json(enum dfw_direction direction, size_t slot, const struct view_rule *rule,
		     const char *text, uint64_t now_ns);

#endif

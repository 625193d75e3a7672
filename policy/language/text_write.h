/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TEXT_WRITE_H
#define POLICY_TEXT_WRITE_H

/* Writes parts of a model in the canonical text form: equal parts have equal texts. The names in
 * them need not be resolved. The results live in the arena. */

#include "policy/language/model.h"

/* Like policy_to_text(). Only the lists of definitions and the defaults need to be set. */
const char *model_text(struct arena *arena, const struct policy *model);
/* Returns a tier's first line, with the opening brace and the newline. */
const char *model_tier_head_text(struct arena *arena, const struct tier *tier);
/* Returns a rule without its name. */
const char *model_rule_text(struct arena *arena, const struct rule *rule);
/* Returns a rule's `mirror` and `inspect`, or NULL if it has neither. `rule` may be NULL. */
const char *model_steering_text(struct arena *arena, const struct rule *rule);
/* Returns one source or destination, such as "not tag env=prod". */
const char *model_operand_text(struct arena *arena, const struct operand *operand);
/* Returns one service, such as "tcp 80, 443". */
const char *model_item_text(struct arena *arena, const struct service_item *item);

struct policy_packet;
/* Whether the services have the packet's protocol and ports, or its ICMP type. */
bool traffic_has_packet(const struct traffic *traffic, const struct policy_packet *packet);

#endif

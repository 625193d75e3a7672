/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TRAFFIC_H
#define POLICY_TRAFFIC_H

/* Converts the items of services to values of the datapath's l4_classes. traffic_add() returns 0,
 * or:
 *   - -EDOM: a protocol's destination and source ports are not the product of two lists, as in "tcp
 *     80, tcp 443 from-port 53". One rule of a rule set cannot express that.
 *   - -E2BIG: the helpers have more ports than a rule can hold. */

#include "model.h"

/* Sorts the ranges, and merges those that overlap or touch. */
void range_list_normalise(struct range_list *list);

/* Adds the traffic of an item, or of the service that it names. */
int traffic_add(struct arena *arena, struct traffic *traffic, const struct service_item *item);

/* Fills in `values` and `sources`. Call it after the last item. */
void traffic_finish(struct arena *arena, struct traffic *traffic);

/* Adds the values that the rule's match fields accept to `values`, sorted. Adds none if the rule
 * asks for no field. */
void traffic_fields(struct arena *arena, const struct rule *rule, struct range_list *values);

/* Whether the rule asks for a match field of the IP header, which a flow may lack. */
bool rule_asks_header(const struct rule *rule);

#endif

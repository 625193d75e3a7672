/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TRAFFIC_H
#define POLICY_TRAFFIC_H

/* Converts the items of services (protocols, ports, ICMP types) to ranges of values, which are
 * indices of the datapath's map l4_classes. traffic_add() returns 0, or:
 *   - -EDOM: a protocol's destination and source ports are not the product of two lists, as in "tcp
 *     80, tcp 443 from-port 53". One rule of a rule set cannot express that.
 *   - -E2BIG: the helpers have more ports than a rule can hold. */

#include "policy/language/model.h"

/* Sorts the ranges, and merges those that overlap or touch. */
void range_list_normalise(struct range_list *list);

/* Adds the traffic of an item, or of the service that it names. */
int traffic_add(struct arena *arena, struct traffic *traffic, const struct service_item *item);

/* Computes traffic->values and traffic->sources, the sorted ranges that the compiler uses. Call it
 * after the last traffic_add(). */
void traffic_finish(struct arena *arena, struct traffic *traffic);

/* Adds to `values` the combinations of header fields (DSCP, VLAN, ...) that the rule accepts, as
 * sorted ranges. Adds none if the rule has no such condition. */
void traffic_fields(struct arena *arena, const struct rule *rule, struct range_list *values);

/* Whether the rule tests a field of the IP header, such as DSCP. Unlike the VLAN, such a field may
 * be unknown for a flow. */
bool rule_asks_header(const struct rule *rule);

/* Returns a number that is equal for rules whose only service is the same range of destination
 * ports, or 0 for any other rule. Such rules share one struct traffic. */
uint64_t traffic_key(const struct rule *rule);

#endif

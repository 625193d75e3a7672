/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_COUNTEREXAMPLE_H
#define POLICY_COUNTEREXAMPLE_H

/* Searches the packets between two addresses for one that breaks an assertion. */

#include "policy/analyse/prove.h"
#include "policy/analyse/regions.h"

/* A rule that can still match. */
struct path_rule {
	const struct dfw_rule_info *info;
	const struct rule *rule; /* NULL for a default */
	enum dfw_direction direction;
	bool by_name; /* it matches only if one of its host names resolves to the peer */
};

/* The sender's rules and then the receiver's, each in their order and ending with the default. */
struct path_rules {
	LIST_OF(struct path_rule);
};

/* The fields in the order in which the search fixes them. Each end may see another VLAN. */
enum search_level {
	SEARCH_SERVICE,
	SEARCH_SOURCE_PORT,
	SEARCH_FIELDS,
	SEARCH_VLAN_OUT = SEARCH_FIELDS + DFW_FIELD_VLAN,
	SEARCH_VLAN_IN,
	SEARCH_TIME,
	SEARCH_LEVELS,
};

struct counterexample {
	struct arena arena;
	const struct timeline *timeline;
	const struct rule *assertion;
	bool is_v4;
	int64_t work; /* the steps that are left; the search gives up below 0 */
	struct path_rules rules[SEARCH_LEVELS + 1]; /* the caller fills the first */
	struct hash_table searched; /* the states from which the search has found nothing */
	bool has_packets;	    /* the assertion has described a packet */
	uint32_t values[SEARCH_LEVELS];
	const struct path_rule *deciding[DFW_DIRECTIONS];
};

/* Whether a packet breaks the assertion. Calls for the same assertion share their work. */
bool counterexample_find(struct counterexample *search);
/* Likewise for a range of services, as indices of the map l4_classes, that no rule tells apart. */
bool counterexample_find_in(struct counterexample *search, struct range services);
/* Describes the packet that was found. The vports and addresses of result->packet must be set. */
void counterexample_describe(const struct counterexample *search, struct arena *arena,
			     struct assertion_result *result);

#endif

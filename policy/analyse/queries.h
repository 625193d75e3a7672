/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_QUERIES_H
#define POLICY_QUERIES_H

/* Finds the host names that the DNS filter (`guard-dns`) lets a vport query, under one policy or
 * under two that are compared. It mirrors bpf/names/dns_guard.h. */

#include "policy/analyse/regions.h"

/* A group of vports whose DNS queries are treated alike: they have `guard-dns` in one of the
 * policies, the same rules, and a source address of the same class. */
struct requester {
	struct {
		/* their rule sets in each of the two policies */
		size_t rulesets[2][DFW_DIRECTIONS];
		/* bit i is set if they have `guard-dns` in policy i */
		uint32_t guarded;
		uint32_t local; /* the class of their source address */
	} key;
	LIST_OF(uint32_t) vports; /* index in the list of vports given */
};

/* The caller sets the members up to `data`. policy_queries_find_requesters() fills in the
 * others, which are valid until regions_next_space(). */
struct requesters {
	struct regions *regions;
	size_t *work; /* the steps that are left; at 0 the list may be incomplete */
	/* Optional. policy_queries_times() calls it for each rule that allows the query at a time
	 * when no earlier rule does. */
	void (*granted)(void *data, uint32_t rule_id);
	void *data;
	LIST_OF(struct requester) list;
	const struct region *names;
	size_t nr_names;
};

/* Fills in all->list and all->names for the address space that is being analysed. */
void policy_queries_find_requesters(struct requesters *all);

/* Fills the bitmap `rows` with the periods in which the policy `side` lets the requester query
 * all->names[name]. The index all->nr_names stands for all other names. Returns false if there is
 * no such period. */
bool policy_queries_times(const struct requesters *all, const struct requester *requester,
			  size_t side, size_t name, uint64_t *rows);

static inline void queries_spend(size_t *work, size_t steps)
{
	*work -= steps < *work ? steps : *work;
}

#endif

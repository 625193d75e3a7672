/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_DIFF_H
#define POLICY_DIFF_H

/*
 * Which packets two policies decide differently. Exact: a packet is in one of the changes if and
 * only if its verdict (allow, drop, reject) changes. What a rule logs, limits or counts is no
 * verdict.
 */

#include "arena.h"
#include "policy.h"

/* Of the prefixes of an address's family that hold it, the innermost decides. */
struct diff_prefix {
	struct dfw_addr address;
	uint32_t bits; /* of 128 */
	bool out;      /* its addresses are not meant */
	const char *
		fqdn; /* what the address stands for, once policy_diff_name has said it; NULL: itself */
};

struct diff_prefixes {
	struct diff_prefix *items;
	size_t nr;
	size_t room;
	bool all; /* every address; then there are none */
};

/* Values of l4_classes, both included. */
struct diff_range {
	uint32_t low;
	uint32_t high;
};

struct diff_ranges {
	struct diff_range *items;
	size_t nr;
	size_t room;
	bool all;
};

/* Packets: every combination of what the parts say. */
struct diff_change {
	enum dfw_direction direction;
	struct {
		uint32_t *items; /* index in the list of vports given */
		size_t nr;
		size_t room;
	} vports;
	bool own; /* the local address is the vport's own; otherwise it is not */
	struct diff_prefixes local;
	struct diff_prefixes remote;
	struct diff_ranges services; /* destination ports, ICMP types, protocols */
	struct diff_ranges sources;  /* source ports */
	const struct dfw_rule_info *before;
	const struct dfw_rule_info *after;
};

struct policy_diff {
	struct arena arena;
	struct {
		struct diff_change **items;
		size_t nr;
		size_t room;
	} changes;
	/* There is more than is worth listing, or than can be found in a few seconds; what is
	 * listed is true. */
	bool cut;
};

/* Both were compiled with the same vports. The rules of the changes lie in them. Returns 0 or
 * -ENOMEM. */
int policy_diff(const struct compiled *before, const struct compiled *after,
		const struct policy_vport *vports, struct policy_diff **diff);
void policy_diff_free(struct policy_diff *diff);
/* Gives the addresses that stand for names of hosts the names that one of both policies has for
 * them. The policies must live as long as the changes. Returns 0 or -ENOMEM. */
int policy_diff_name(struct policy_diff *diff, const struct policy *before,
		     const struct policy *after);

/* In words: "any, not 10.20.0.0/16", "fqdn www.example.org", "tcp 80, 443, udp 53"; "any". At most
 * so many items, and how many more there are; 0: all. */
void diff_prefixes_write(const struct diff_prefixes *prefixes, size_t most, FILE *out);
void diff_ranges_write(const struct diff_ranges *ranges, size_t most, FILE *out);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_DIFF_H
#define POLICY_DIFF_H

/* Finds the packets that two policies decide differently. The result is exact: a packet is in one
 * of the changes if and only if its verdict (allow, drop, reject) changes, or its `mirror` or
 * `inspect`. Logging, limits and counters are not compared. A listed address is assumed not to have
 * been resolved from a host name; if it was, an `fqdn` rule may decide instead. The diff covers all
 * times from now on, see policy_select_all(). */

#include "common/base/arena.h"
#include "policy/policy.h"

/* An entry of an address set. The longest matching prefix decides whether an address is in the
 * set. */
struct diff_prefix {
	struct dfw_addr address;
	uint32_t bits;	  /* the prefix length, out of 128 */
	bool out;	  /* its addresses are excluded */
	const char *fqdn; /* if set, the entry stands for the addresses of this host name */
	bool at;	  /* only those addresses of the name that lie within the prefix */
};

struct diff_prefixes {
	struct diff_prefix *items;
	size_t nr;
	size_t capacity;
	bool all; /* every address; `items` is then empty */
};

/* An inclusive range of ports, ICMP types or other values, as indices of the map l4_classes. */
struct diff_range {
	uint32_t low;
	uint32_t high;
};

struct diff_ranges {
	struct diff_range *items;
	size_t nr;
	size_t capacity;
	bool all;
};

/* A set of packets: every combination of these vports, addresses and services. */
struct diff_change {
	uint64_t space; /* the address space of its addresses */
	enum dfw_direction direction;
	LIST_OF(uint32_t) vports; /* index in the list of vports given */
	bool own;		  /* the local address is the vport's own; otherwise it is not */
	struct diff_prefixes local;
	struct diff_prefixes remote;
	struct diff_ranges services; /* destination ports, ICMP types, protocols */
	struct diff_ranges sources;  /* source ports */
	struct diff_ranges fields;   /* VLANs, DSCP values and other header fields */
	/* the times, such as "on sat 02:00-04:00"; empty means always */
	const char *when;
	const struct dfw_rule_info *before;
	const struct dfw_rule_info *after;
};

/* Host names that the DNS filter (`guard-dns`) lets these vports query under only one policy. */
struct diff_queries {
	LIST_OF(uint32_t) vports;
	LIST_OF(const char *) names;  /* patterns in the syntax of `fqdn`; "*": all names */
	LIST_OF(const char *) except; /* exceptions to `names` */
	const char *when;
	bool refused; /* true: the second policy refuses them; false: the first does */
};

struct policy_diff {
	struct arena arena;
	LIST_OF(struct diff_change *) changes;
	LIST_OF(struct diff_queries) queries;
	/* The vports that have rules with host names, and whose trusted DNS resolvers change. */
	LIST_OF(uint32_t) resolvers;
	/* The list is correct but incomplete: the rest is too long, or too slow to find. */
	bool cut;
};

/* Compares two policies that were compiled with the same vports. The changes point to rules inside
 * `before` and `after`. Returns 0 or -ENOMEM. */
int policy_diff(const struct compiled *before, const struct compiled *after,
		const struct policy_vport *vports, struct policy_diff **diff);
void policy_diff_free(struct policy_diff *diff);

/* Options that make the text of a diff shorter and easier to read. */
struct diff_words {
	size_t max; /* after so many items of a set, the rest is only counted */
	void *data;
	/* These return the name of an address or a port, or NULL. */
	const char *(*address)(void *data, const char *address);
	const char *(*port)(void *data, const char *protocol, uint32_t port);
};

/* Writes the packets of a change: "from web1 (10.0.0.11), service tcp 22 (ssh)". */
void diff_change_write(const struct diff_change *change, const struct diff_words *words, FILE *out);
/* These write text such as "any, not 10.20.0.0/16", "fqdn www.example.org" or "tcp 80, 443, udp
 * 53". `words` may be NULL. */
void diff_prefixes_write(const struct diff_prefixes *prefixes, const struct diff_words *words,
			 FILE *out);
void diff_ranges_write(const struct diff_ranges *ranges, const struct diff_words *words, FILE *out);
/* Writes "any", or the conditions on header fields in the syntax of a rule. If one rule cannot
 * express them, alternatives are joined by " or ". */
void diff_fields_write(const struct diff_ranges *fields, FILE *out);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LINTER_H
#define POLICY_LINTER_H

/* The state of a lint, which its checks share. */

#include "policy/analyse/boxes.h"
#include "policy/analyse/lint.h"
#include "policy/language/words.h"

/* The results for one rule, over all vports. */
struct rule_record {
	const struct rule *rule; /* NULL in the record of the default rules */
	bool matches;		 /* it matches some packet */
	bool used;		 /* it decides some packet */
	bool needed;		 /* some packet would be decided differently without it */
	bool wide;
	/* it is the first rule that allows some DNS query under `guard-dns` */
	bool asks;
	/* a port for encrypted DNS that the rule opens to any address, so that `guard-dns` can be
	 * evaded; or NULL */
	const struct word *evades;
	bool unsure;			       /* the search for `used` or `needed` gave up */
	const struct dfw_rule_info *hidden_by; /* a single rule that hides all of it */
	const struct dfw_rule_info *conflict;
	const struct dfw_rule_info *bypass; /* it allows what this rule is meant to inspect */
	/* for a rule that closes some vports: a later rule for all vports that would allow some of
	 * their traffic */
	const struct dfw_rule_info *hides;
	bool only_to_vports; /* its `to` names no address */
	/* a vport on which the rule's host names cannot work, since it has no trusted resolver */
	const char *lacks_resolver;
};

struct linter {
	const struct policy *policy;
	const struct compiled *compiled;
	const struct policy_vport *vports;
	struct policy_lint *out;
	struct arena arena;
	struct regions regions;
	struct rule_record *records; /* one for each rule, in order, and one for the defaults */
	struct hash_table record_by_id;
	size_t nr_vports;
	const struct policy_member *members;
	size_t nr_members;
	struct boxes boxes;	  /* the rule set being checked; the search uses its arena, too */
	struct arena users_arena; /* for the addresses of the vports that use it */
	size_t work, dns_work;
	bool has_names; /* a rule of the policy has host names */
	/* for each profile: a vport whose DNS queries are all refused, or NULL */
	const char **mute;
	struct hash_table accepted;	/* the intended findings, see lint_accepted.c */
	struct lint_machines *machines; /* NULL until lint_machines.c needs it */
};

/* The first pass finds the rules that decide a packet. The second finds which of them make a
 * difference. */
enum lint_query {
	QUERY_USED,
	QUERY_NEEDED,
};

/* Returns the record of a rule, or NULL for a default. */
static inline struct rule_record *linter_record(const struct linter *linter, uint32_t id)
{
	return hash_table_find(&linter->record_by_id, &id, sizeof(id));
}

static inline bool record_inspects(const struct rule_record *record)
{
	return record->rule && record->rule->inspector;
}

__attribute__((format(printf, 5, 6))) void linter_add_finding(struct linter *linter,
							      enum lint_kind kind,
							      const struct place *place,
							      const char *name, const char *format,
							      ...);

/* Fills `accepted`. Call it before the first finding. */
void linter_find_accepted(struct linter *linter);
/* Whether such a finding on the rule or group of this name is intended. */
bool linter_accepts(struct linter *linter, enum lint_kind kind, const char *name);

/* Whether the rule is about machines outside, and would have packets if these were VMs. */
bool linter_awaits_machines(struct linter *linter, const struct rule *rule);

/* Answers the query for each rule, by the rule sets of the current address space. */
void linter_search(struct linter *linter, enum lint_query query);
/* Records what the rules do for `guard-dns` in the current address space. */
void linter_check_queries(struct linter *linter);
/* Finds the rules with names that apply to a vport without a trusted resolver. */
void linter_check_resolvers(struct linter *linter);
/* Finds the rules and tiers whose scope a tenant can enter or leave at will. */
void linter_check_tenants(struct linter *linter);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_QUOTA_H
#define DFW_POLICY_QUOTA_H

/*
 * The limits that all authors of a policy share, and each tenant's share of them. A tenant is an
 * editor's tier, or an object of a followed platform, such as a guest or a namespace.
 *
 * Invariants:
 *   - A tenant's use is measured by compiling its rules alone, so no other tenant's text changes
 *     it.
 *   - A tier's share depends only on which tiers exist, which the operator decides.
 *   - The tenants' shares of a pooled limit leave an eighth of it to the operator.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum quota_resource {
	QUOTA_TEXT_BYTES,
	QUOTA_RANGE_PREFIXES,
	QUOTA_MEMBERS,
	QUOTA_RULES,
	QUOTA_RULE_SETS,
	QUOTA_ENTRIES,
	QUOTA_CLASSES,
	QUOTA_FIELD_CLASSES,
	QUOTA_TABLE_BYTES,
	QUOTA_COMPILE_STEPS,
	QUOTA_NAME_MATCHES,
	QUOTA_NAME_STEPS,
	QUOTA_RESOURCES,
};

struct quota_amounts {
	uint64_t of[QUOTA_RESOURCES];
};

struct quota_limit {
	const char *name;
	const char *unit; /* follows a number in a message */
	uint64_t limit;
	uint64_t share;		 /* the most that one tenant gets */
	uint64_t platform_share; /* if not 0, it replaces `share` for a platform's object */
	bool pooled;		 /* the uses of all tenants add up */
};
extern const struct quota_limit quota_limits[QUOTA_RESOURCES];

/* The limit on the run-time members of all groups together. It lets a list of a million be replaced
 * by another. */
#define GROUP_MEMBERS_MAX (1U << 21)

#define QUOTA_TEXT_LEN 160

struct group;
struct policy;
struct policy_member;
struct policy_vport;
struct service;
struct tier;

/* Returns the limits themselves. */
struct quota_amounts quota_whole_limits(void);
/* Returns the share of each tenant's tier in this policy. */
struct quota_amounts quota_tier_share(const struct policy *policy);
/* Returns the share of one object of a followed platform. */
struct quota_amounts quota_object_share(void);
/* Returns how much all objects of a followed platform may use together. */
uint64_t quota_platform_pool(enum quota_resource resource);

/* Returns the first resource of which `use` has more than `allowed`, or QUOTA_RESOURCES. */
enum quota_resource quota_excess(const struct quota_amounts *use,
				 const struct quota_amounts *allowed);
/* Writes "more than 100 rules in one direction (limit rules)" to `text`, and returns it. */
const char *quota_excess_text(enum quota_resource resource, uint64_t allowed,
			      char text[QUOTA_TEXT_LEN]);

/* Whether the tier pays for the group or service of this name, which begins with the tier's name
 * and a dash. The longest such tier pays. A NULL tier stands for the whole policy, and pays for
 * all. */
bool quota_tier_pays(const struct policy *policy, const struct tier *tier, const char *name);
/* Returns the range prefixes and table entries of the addresses that the group itself lists. */
struct quota_amounts quota_group_use(const struct group *group);

struct quota_request {
	const struct policy *policy;
	const struct tier *tier;	   /* NULL: the whole policy is one tenant's */
	const struct policy_vport *vports; /* the tier's vports on all hosts, with distinct names */
	size_t nr_vports;
	const struct policy_member *members;
	size_t nr_members;
	struct quota_amounts stop_at; /* bounds the work of measuring */
};

/* Measures a tenant's use of all resources but QUOTA_TEXT_BYTES. Every rule counts, even if it
 * applies to no vport or not at this time. If one use exceeds `stop_at`, all are lower bounds.
 * Returns 0, or a negative errno as policy_compile() does. */
int quota_measure(const struct quota_request *request, struct quota_amounts *use);

#endif

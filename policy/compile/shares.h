/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_SHARES_H
#define POLICY_SHARES_H

/* Each tenant's share and use of the limits that policy/quota.h lists. */

#include "policy/language/model.h"
#include "policy/policy.h"

struct quota_limit {
	const char *name;
	const char *unit; /* follows a number in a message */
	uint64_t limit;
	uint64_t share;		 /* the most that one tenant gets */
	uint64_t platform_share; /* if not 0, it replaces `share` for a platform's object */
	bool pooled;		 /* the uses of all tenants add up */
};
extern const struct quota_limit quota_limits[QUOTA_RESOURCES];

#define QUOTA_TEXT_LEN 160

/* What the classes of all tenants may take in the rule sets of a host. With the rows themselves and
 * the encoded reply, this fits into a sandbox's default memory. */
#define MAX_CLASS_BYTES (256ULL << 20)

/* Returns the limits themselves. */
struct quota_amounts quota_whole_limits(void);
/* Returns the share of each tenant's tier in this policy, with so many vports on all hosts. */
struct quota_amounts quota_tier_share(const struct policy *policy, size_t nr_vports);
/* Returns each tier's share of MAX_CLASS_BYTES, in classes, on a host with so many vports. A tier
 * within it is neither closed nor refused for that limit. More vports never raise the result, so
 * that for all vports of a cluster holds on each host. */
uint64_t quota_assured_classes(const struct policy *policy, size_t nr_vports);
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
	const struct tier *tier; /* NULL: the whole policy is one tenant's */
	/* With distinct names: the tier's vports on all hosts, which are marked `here`, and those
	 * of the operator's groups within the tier's groups. */
	const struct policy_vport *vports;
	size_t nr_vports;
	const struct policy_member *members;
	size_t nr_members;
	struct quota_amounts stop_at; /* bounds the work of measuring */
};

/* Measures a tenant's use of the resources that the compiler counts: all but text, tags and times.
 * Every rule counts, even if it is disabled, or applies to no vport or not at this time. If one use
 * exceeds `stop_at`, all are lower bounds. Returns 0, or a negative errno as policy_compile()
 * does. */
int quota_measure(const struct quota_request *request, struct quota_amounts *use);

#endif

// SPDX-License-Identifier: GPL-2.0
/* Fills in the settings that a profile leaves out. */
#include <errno.h>
#include <string.h>

#include "policy/language/model.h"
#include "policy/followed.h"
#include "policy/policy.h"

#define NS_PER_SECOND 1000000000ULL

static const struct dfw_profile built_in = {
	.flags = 0
#define PROFILE_DEFAULT(symbol, name, on, help) | ((on) ? DFW_PROFILE_##symbol : 0)
	DFW_PROFILE_FLAGS(PROFILE_DEFAULT)
#undef PROFILE_DEFAULT
		,
#define PROFILE_DEFAULT(field, name, initial, lowest, highest) .field = (initial),
	PROFILE_LIMITS(PROFILE_DEFAULT)
#undef PROFILE_DEFAULT
		.resync_seconds = DFW_DEFAULT_RESYNC_SECONDS,
	.timeouts_ns =
		{
#define PROFILE_DEFAULT(symbol, name, seconds) [DFW_FLOW_##symbol] = (seconds) * NS_PER_SECOND,
			DFW_FLOW_STATES_LIST(PROFILE_DEFAULT)
#undef PROFILE_DEFAULT
		},
};

static const struct profile *find_profile(const struct policy *policy, const char *name)
{
	for (size_t i = 0; i < policy->profiles.nr; i++)
		if (strcmp(policy->profiles.items[i]->name, name) == 0)
			return policy->profiles.items[i];
	return NULL;
}

static void overlay(struct dfw_profile *complete, const struct profile *profile)
{
	uint32_t *const limits[] = {
#define PROFILE_FIELD(field, name, initial, lowest, highest) &complete->field,
		PROFILE_LIMITS(PROFILE_FIELD)
#undef PROFILE_FIELD
	};

	complete->flags = (complete->flags & ~profile->flags_given) | profile->flags;
	for (size_t i = 0; i < PROFILE_NR_LIMITS; i++)
		if (profile->limits_given & 1U << i)
			*limits[i] = profile->limits[i];
	if (profile->ethertypes_given)
		memcpy(complete->ethertypes, profile->ethertypes, sizeof(complete->ethertypes));
	if (profile->resync_given)
		complete->resync_seconds = profile->resync_seconds;
	for (size_t i = 0; i < DFW_FLOW_STATES; i++)
		if (profile->timeouts_given & 1U << i)
			complete->timeouts_ns[i] = profile->timeouts_ns[i];
}

static bool has_closed_follower(const struct policy *policy)
{
	list_for_each (tier, &policy->tiers)
		if (file_is_followed((*tier)->place.file) && strstr((*tier)->name, FOLLOWED_CLOSED))
			return true;
	return false;
}

/* Applies the policy's profile "default", and then the named one. */
static int overlay_named(const struct policy *policy, const char *name,
			 struct dfw_profile *complete)
{
	const struct profile *base = find_profile(policy, "default"), *profile;

	if (base)
		overlay(complete, base);
	if (!name || strcmp(name, "default") == 0)
		return 0;
	profile = find_profile(policy, name);
	/* The vports of a closed part still name its profiles. */
	if (!profile && has_closed_follower(policy))
		return 0;
	if (!profile)
		return -ENOENT;
	overlay(complete, profile);
	return 0;
}

int profile_complete(const struct policy *policy, const char *name, struct dfw_profile *complete)
{
	*complete = built_in;
	return overlay_named(policy, name, complete);
}

int profile_of_vport(const struct policy *policy, const struct policy_vport *vport,
		     struct dfw_profile *complete)
{
	*complete = built_in;
	if (vport->learns_by_default)
		complete->flags |= DFW_PROFILE_LEARN;
	return overlay_named(policy, vport->profile, complete);
}

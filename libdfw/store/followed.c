// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the followers' parts of the policy in state.db. */
#include "libdfw/store/followed.h"
#include "libdfw/store/policies.h"

int saved_followed_read(struct db *db, struct arena *arena, struct followed_part_list *parts)
{
	const int r = state_get(db, SETTING_FOLLOWED, followed_part_list, arena, parts);

	if (r == -ENOENT)
		return 0;
	return r;
}

int saved_followed_write(struct db *db, unsigned int mode, const struct followed_part_list *parts)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const int r = db_begin(db, mode, &transaction);

	if (r < 0)
		return r;
	state_set(db, SETTING_FOLLOWED, followed_part_list, parts);
	state_db_count_change(db);
	return db_commit(&transaction);
}

int saved_followed_join(struct db *db, struct arena *arena, struct policy_bundle *bundle)
{
	struct followed_part_list parts;
	const int r = saved_followed_read(db, arena, &parts);

	if (r == 0)
		*bundle = bundle_with_followed(arena, bundle, &parts);
	return r;
}

int saved_policy_in_force(struct db *db, uint32_t generation, struct arena *arena,
			  struct dated_policy *policy)
{
	struct policy_generation saved = generation_initial(arena);
	int r = 0;

	if (generation)
		r = saved_policy_read(db, generation, arena, &saved);
	if (r < 0)
		return r;
	*policy = *generation_in_force(&saved);
	r = saved_followed_join(db, arena, &policy->bundle);
	if (r == 0 && !generation && !bundle_nr_followed(&policy->bundle))
		return -ENOENT;
	return r;
}

// SPDX-License-Identifier: GPL-2.0
/* Saves the followers' parts, and closes one that does not build. */
#include "loader/change/followed_parts.h"
#include "libdfw/store/followed.h"
#include "loader/realise/realise.h"
#include "common/base/log.h"
#include "common/system/sandbox.h"

int followed_parts_save(struct realised *realised, unsigned int mode,
			const struct followed_part_list *parts)
{
	const int r = saved_followed_write(realised->instance->db, mode, parts);

	if (r == 0)
		realised->followed_changes++;
	return r;
}

/* Saves the parts if the policy builds with them, and returns whether it has. */
static bool try_parts(struct realised *realised, struct dated_policy texts,
		      const struct followed_part_list *parts)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_arena_ struct arena arena = {};

	texts.bundle = bundle_with_followed(&arena, &texts.bundle, parts);
	if (dated_policy_parse(&texts, &policy, &errors) < 0 ||
	    revision_prepare(realised, policy, 0, &revision, &errors) < 0 ||
	    sandbox_task_commit() < 0)
		return false;
	log_error(
		"a follower's part does not build with the policy, so its vports drop all traffic");
	return followed_parts_save(realised, DB_URGENT, parts) == 0;
}

bool followed_parts_give_way(struct realised *realised, const struct dated_policy *texts)
{
	_cleanup_arena_ struct arena arena = {};
	struct followed_part_list parts, all_closed;

	if (saved_followed_read(realised->instance->db, &arena, &parts) < 0)
		return false;
	all_closed = parts;
	list_for_each (part, &parts) {
		const struct followed_part closed = followed_part_closed(&arena, part->name);
		const struct followed_part_list one_closed =
			followed_parts_with(&arena, &parts, &closed);

		if (followed_part_is_empty(part))
			continue;
		if (try_parts(realised, *texts, &one_closed))
			return true;
		all_closed = followed_parts_with(&arena, &all_closed, &closed);
	}
	return parts.nr > 1 && try_parts(realised, *texts, &all_closed);
}

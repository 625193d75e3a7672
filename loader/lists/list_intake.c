// SPDX-License-Identifier: GPL-2.0
/* Prepares a long update of a group in a helper thread. */
#include <string.h>

#include "libdfw/model/policy/policy_members.h"
#include "loader/lists/list_intake.h"

/* ---- In the thread --------------------------------------------------------------------------- */

static void change_copies(struct list_intake *intake)
{
	const struct group_plan *plan = &intake->plan;
	const struct member_changes changes = {intake->group, policy_members_space(intake->group),
					       plan->joining, plan->leaving};

	packed_list_change(&intake->members, &plan->added, true);
	packed_list_change(&intake->members, &plan->leaving, false);
	member_rows_encode(&intake->rows, &intake->members);
	address_list_plan(&intake->list, &changes, &intake->members);
	listed_commit_copy(&intake->list);
}

static void *run_intake(void *data)
{
	struct list_intake *intake = data;

	group_plan_resolve(&intake->plan, &intake->members);
	if (intake->plan.added.nr || intake->plan.leaving.nr)
		change_copies(intake);
	return NULL;
}

/* ---- In dfwd's own thread -------------------------------------------------------------------- */

struct list_intake *list_intake_begin(struct realised *realised, struct group_plan *plan)
{
	const struct member_group *group = group_members_group(&realised->members, plan->group);
	struct list_intake *intake = must_have(malloc(sizeof(*intake)));

	*intake = (struct list_intake){
		.realised = realised,
		.group = group->name,
		.plan = *plan,
		.members = packed_list_copy(&group->list),
		.list = address_list_copy(&realised->lists.list),
	};
	*plan = (struct group_plan){};
	intake->plan.group = group->name;
	realised->journal = &intake->journal;
	intake->has_thread = pthread_create(&intake->thread, NULL, run_intake, intake) == 0;
	if (intake->has_thread)
		return intake;
	list_intake_free(intake);
	return NULL;
}

bool list_intake_is_done(struct list_intake *intake)
{
	if (intake->has_thread && pthread_tryjoin_np(intake->thread, NULL) == 0)
		intake->has_thread = false;
	return !intake->has_thread;
}

/* Waits for the thread, and ends the journal. */
static void end_preparation(struct list_intake *intake)
{
	if (intake->has_thread)
		pthread_join(intake->thread, NULL);
	intake->has_thread = false;
	intake->realised->journal = NULL;
}

static bool is_of_group(const struct list_intake *intake, const struct journaled_change *change)
{
	return strcmp(change->group, intake->group) == 0;
}

static void repeat_in_list(struct list_intake *intake, const struct journaled_change *change)
{
	struct member_changes changes = {change->group,
					 .space = policy_members_space(change->group)};
	const struct packed_list *members = &intake->members;

	if (!is_of_group(intake, change))
		members = group_members_of(&intake->realised->members, change->group);
	if (change->in)
		changes.added = change->members;
	else
		changes.removed = change->members;
	address_list_plan(&intake->list, &changes, members);
	address_list_commit(&intake->list);
}

/* Changes of different members have the same result in any order. */
bool list_intake_catch_up(struct list_intake *intake)
{
	const struct group_plan *plan = &intake->plan;

	end_preparation(intake);
	if (intake->journal.is_incomplete)
		return false;
	list_for_each (change, &intake->journal) {
		if (!is_of_group(intake, change))
			continue;
		if (prefix_lists_meet(&change->members, &plan->added) ||
		    prefix_lists_meet(&change->members, &plan->leaving))
			return false;
		packed_list_change(&intake->members, &change->members, change->in);
	}
	list_for_each (change, &intake->journal)
		repeat_in_list(intake, change);
	return true;
}

int list_intake_save(const struct list_intake *intake, unsigned int mode,
		     const struct prefix_list *leaving)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct db *db = intake->realised->instance->db;
	int r = db_begin(db, mode, &transaction);

	if (r == 0)
		r = saved_members_put(db, intake->group, &intake->rows);
	if (r == 0)
		r = saved_reasons_set(db, intake->group, leaving, NULL);
	list_for_each (change, &intake->journal)
		if (r == 0 && is_of_group(intake, change))
			r = saved_members_repeat(db, change->group, &change->members, change->in);
	if (r < 0)
		return r;
	return db_commit(&transaction);
}

void list_intake_free(struct list_intake *intake)
{
	if (!intake)
		return;
	end_preparation(intake);
	intake->realised->trim = true;
	list_for_each (change, &intake->journal)
		prefix_list_free(&change->members);
	free(intake->journal.items);
	group_plan_free(&intake->plan);
	packed_list_free(&intake->members);
	arena_free(&intake->rows.arena);
	address_list_free(&intake->list);
	free(intake);
}

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MEMBERS_H
#define DFW_STORE_MEMBERS_H

/* Stores in state.db the addresses that were added to groups at run time. Blocked addresses are
 * such members too, of a built-in group. The functions return 0 or an error of <db.h>. */

#include "libdfw/model/policy/group_members.h"
#include "libdfw/store/state_db.h"

/* Fills the empty `members`. The caller frees them, also after an error. */
int saved_members_read(struct db *db, struct group_members *members);
/* Likewise, from the database of an instance. One that has never run has no members. */
int saved_members_of(const char *instance, struct group_members *members);
/* Appends the names under which an instance has members. Returns 0 or fail(). */
int saved_members_names(const char *instance, struct arena *arena, struct string_list *names);

/* Adds (`in`) or removes the members of a sorted list, in one transaction of the enum db_mode
 * `mode`. An existing member gets the new expiry. The cost depends on the list, not on the
 * group. */
int saved_members_change(struct db *db, unsigned int mode, const char *group,
			 const struct prefix_list *list, bool in);
/* Replaces all saved members, in one durable transaction. */
int saved_members_replace(struct db *db, const struct group_members *members);

/* A group's members in the form of the database. */
struct member_rows {
	LIST_OF(struct member_row);
	struct arena arena;
};

/* Fills the empty rows. It may call out_of_memory(), and run in any thread. */
void member_rows_encode(struct member_rows *rows, const struct packed_list *members);
/* Within a transaction: replaces the group's members. It leaves the reasons alone. */
int saved_members_put(struct db *db, const char *group, const struct member_rows *rows);
/* Within a transaction: like saved_members_change(), but it leaves the reasons alone. */
int saved_members_repeat(struct db *db, const char *group, const struct prefix_list *list, bool in);

/* Whether any member of the group has a reason. */
bool saved_reasons_exist(struct db *db, const char *group);
/* Returns the reason for which a member was added, or NULL. */
const char *saved_reason_of(struct db *db, struct arena *arena, const char *group,
			    const struct group_prefix *member);
/* Gives the members of a sorted list this reason, or with NULL none. It does not sync. */
int saved_reasons_set(struct db *db, const char *group, const struct prefix_list *list,
		      const char *reason);
/* Whether any member is saved under this name. */
bool saved_members_exist(struct db *db, const char *name);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_GROUP_CHANGES_H
#define SYNC_DAEMON_GROUP_CHANGES_H

/* Records blocked addresses and the run-time members of address groups in the cluster log, and
 * passes them on to dfwd. See "Blocks and members of groups" in docs/dev/sync-design.md. */

#include "ops/groups/changes.h"
#include "sync/entries.h"

struct syncd;

/* The content of an entry of the kind "members". */
#define MEMBERS_ENTRY_FIELDS(F)                                                              \
	F(string, group, OPERATOR, "the group's name")                                       \
	F(boolean, in, OPERATOR, "true: the members are added; false: they are removed")     \
	F(u32, until, OPERATOR, "their expiry, in seconds since 1970; 0: none")              \
	F(optional_string, reason, OPERATOR, "why they are added", .omit_empty = true)       \
	F(optional_string, members, OPERATOR, "addresses and prefixes, separated by spaces", \
	  .omit_empty = true)                                                                \
	F(optional_string, packed, OPERATOR, "instead: as prefix_list_pack() writes them",   \
	  .omit_empty = true)
RECORD_DECLARE(members_entry, MEMBERS_ENTRY_FIELDS);

/* What dfwd has last answered about a group. */
struct group_delivery {
	bool skipped;	 /* dfwd's policy has no such group */
	char error[160]; /* why dfwd has not applied the change; "": no error */
};

struct group_changes {
	/* Changed members that were taken from the log's queue for delivery to dfwd. */
	struct changed_groups sent;    /* dfwd has not answered yet */
	struct changed_groups retries; /* dfwd has failed; they wait, while new ones go ahead */
	int64_t retry_ms;
	int64_t probe_ms; /* when to ask again whether dfwd takes the blocks that it has skipped */
	DICT_OF(struct group_delivery) groups;
	bool repeat;	 /* send all members again, since dfwd may have lost some */
	bool recount;	 /* the policy has changed, so ask dfwd which groups it has now */
	bool recounting; /* the pending request asks that */
	bool trim;	 /* a long list was processed, so malloc_trim() is due */
	/* Blocks that have overtaken the queue. The sets have the names of their entries. */
	struct express_blocks {
		uint64_t arrival;	/* the entries up to this one have been looked at */
		struct string_set sent; /* dfwd has not answered yet */
		struct string_set done;
		bool has_preceded; /* a long change lets them go first only once */
	} express;
	/* Corrects clock skew: `seconds` is added to the expiry of entries that the host `author`
	 * has signed from `since` on. */
	struct clock_skew {
		int64_t author, since, seconds;
	} skew;
	char error[160]; /* why dfwd lacks some changes; "": it has all */
};

/* Appends the update to the log. `who` may be NULL. Returns 0 or fail(). */
int group_changes_append(struct syncd *d, const struct group_update *update, const char *who);
/* Extends the expiry of newly added members, so that they last their full duration although this
 * host's clock is `seconds` ahead of the author's. */
void group_changes_correct_skew(struct syncd *d, const struct awaited_change *awaited,
				int64_t seconds);
/* Returns 0 if dfwd enforces the change of a group, -EINPROGRESS, or fail(). */
int group_changes_progress(struct syncd *d, const struct awaited_change *awaited);
/* Called once per event loop iteration. */
void group_changes_turn(struct syncd *d);
void group_changes_stop(struct syncd *d);

#endif

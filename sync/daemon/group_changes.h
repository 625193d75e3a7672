/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_GROUP_CHANGES_H
#define SYNC_DAEMON_GROUP_CHANGES_H

/* The blocks and run-time members of groups in the cluster log: records them, and gives them to
 * dfwd. See "Blocks and members of groups" in docs/sync-design.md. */

#include "api/ops/changes.h"
#include "sync/entries.h"

struct syncd;

/* The content of an entry of the kind "members". */
#define MEMBERS_ENTRY_FIELDS(F)                                                          \
	F(string, group, OPERATOR, "the group's name")                                   \
	F(boolean, in, OPERATOR, "true: the members are added; false: they are removed") \
	F(u32, until, OPERATOR, "their expiry, in seconds since 1970; 0: none")          \
	F(string, members, OPERATOR, "addresses and prefixes, separated by spaces")
RECORD_DECLARE(members_entry, MEMBERS_ENTRY_FIELDS);

/* What dfwd has last answered about a group. */
struct group_delivery {
	bool skipped;	 /* its policy lacked the group */
	char error[160]; /* "": none */
};

struct group_changes {
	/* Parts of entries.changed. */
	struct changed_groups sent;    /* dfwd has not answered yet */
	struct changed_groups retries; /* dfwd has failed; they wait, while new ones go ahead */
	int64_t retry_ms;
	DICT_OF(struct group_delivery) groups;
	bool repeat;	 /* dfwd may lack any member */
	bool recount;	 /* its policy has changed, and perhaps its groups */
	bool recounting; /* the request under way asks for them */
	/* The entries of this author since this time get so many seconds added to their times. */
	struct clock_skew {
		int64_t author, since, seconds;
	} skew;
	char error[160]; /* why dfwd lacks some changes; "": it has all */
};

/* Appends the update to the log. `who` may be NULL. Returns 0 or fail(). */
int group_changes_append(struct syncd *d, const struct group_update *update, const char *who);
/* Lets the members of a fresh change stay for their whole time, although this host's clock is
 * `seconds` ahead of the author's. */
void group_changes_correct_skew(struct syncd *d, const struct awaited_change *awaited,
				int64_t seconds);
/* Returns 0 if dfwd enforces the log's members of the group, -EINPROGRESS, or fail(). */
int group_changes_progress(const struct syncd *d, const char *group);
/* Once in each turn of the loop. */
void group_changes_turn(struct syncd *d);
void group_changes_stop(struct syncd *d);

#endif

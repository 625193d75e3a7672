/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_GROUP_MEMBERS_H
#define DFW_GROUP_MEMBERS_H

/*
 * Addresses and prefixes that were added to groups at run time. A journal stores them, one change
 * per line: "+ 10.0.0.1 web" or "- 10.0.0.1 web". An optional tab and time after the group's name
 * give the expiry. An unterminated last line was cut by a crash and is ignored.
 *
 * A change survives this process once members_change() returns. members_sync() makes it survive a
 * crash of the machine.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "prefix_list.h"

#define GROUP_MEMBERS_FILE "groups.journal" /* in the state directory */
/* Members of all groups together. A list of a million has space beside the one that it replaces. */
#define GROUP_MEMBERS_MAX (1U << 21)

struct group_members {
	struct member_group {
		char *name; /* lasts until members_close() */
		struct prefix_list list;
	} *groups;
	size_t nr_groups;
	size_t nr;
	char *path; /* NULL: read-only */
	int journal;
	size_t journal_bytes;
	size_t journal_lines;
	bool unsynced;
	bool outdated;	   /* the journal lacks a change, and must be rewritten */
	uint32_t next_end; /* the earliest `until`, or before it; 0: all stay */
};

/* Reads the file, if it is there. Errors are logged; -EBADMSG: a line cannot be understood. */
int members_read(struct group_members *members, const char *path);
/* Like members_read, and prepares for changes. */
int members_open(struct group_members *members, const char *path);
/* Frees the members, and closes their journal. */
void members_close(struct group_members *members);

/* Returns the group, which is added if it is missing; NULL without memory. Valid until the next
 * call. */
struct member_group *members_group(struct group_members *members, const char *name);
/* Returns the group's members, with their times; none for an unknown group. */
const struct prefix_list *members_of(const struct group_members *members, const char *group);
/* The member of that address and length; NULL: there is none. Valid until the next change. */
const struct group_prefix *members_lookup(const struct group_members *members, const char *group,
					  const struct group_prefix *prefix);

/* Fills the empty list `ended` with the members of one group, *name, that have expired by `now`,
 * for the caller to remove. Returns 0 or -ENOMEM. */
int members_ended(struct group_members *members, uint32_t now, const char **name,
		  struct prefix_list *ended);

/* Adds (`in`) or removes members. Adding an existing member updates its `until`. An error
 * changes nothing. Returns 0 or a negative errno. */
int members_change(struct group_members *members, const char *group, const struct prefix_list *list,
		   bool in);
/* Likewise, when the journal cannot be written. members_sync() saves the change once it can. */
int members_change_unsaved(struct group_members *members, const char *group,
			   const struct prefix_list *list, bool in);

/* Adds `seconds` to each `until`, after a jump of the clock. members_sync() saves that. */
void members_shift(struct group_members *members, int64_t seconds);

/* Syncs the journal, and compacts it if most of its lines are obsolete. */
int members_sync(struct group_members *members);

#endif

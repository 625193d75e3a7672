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

#include <dfw/types.h>

#define GROUP_MEMBERS_FILE "groups.journal" /* in the state directory */
#define GROUP_MEMBERS_MAX  (1U << 20)	    /* members of all groups together */

struct group_prefix {
	struct dfw_addr address;
	uint32_t bits;	/* the prefix length, out of 128 */
	uint32_t until; /* expiry in seconds since 1970; 0: never */
};

/* For qsort: orders by address, then by length. */
int group_prefix_compare(const void *a, const void *b);

struct group_members {
	struct {
		char *name;
		size_t nr; /* members */
	} *groups;
	size_t nr_groups;
	struct member_slot *slots; /* a hash table */
	size_t capacity;
	size_t nr;
	char *path; /* NULL: read-only */
	int journal;
	size_t journal_bytes;
	size_t journal_lines;
	bool unsynced;
	bool shifted;	   /* the journal has the times from before members_shift() */
	uint32_t next_end; /* the earliest `until`, or before it; 0: all stay */
};

/* Reads the file, if it is there. Errors are logged; -EBADMSG: a line cannot be understood. */
int members_read(struct group_members *members, const char *path);
/* Like members_read, and prepares for changes. */
int members_open(struct group_members *members, const char *path);
/* Frees the members, and closes their journal. */
void members_close(struct group_members *members);

/* The member of that address and length, with its time; NULL: there is none. Valid until the next
 * change. */
const struct group_prefix *members_lookup(const struct group_members *members, const char *group,
					  const struct group_prefix *prefix);
/* Returns the number of the group's members; 0 for an unknown group. */
size_t members_count(const struct group_members *members, const char *group);

/* Lists the members of one group, *name, that have expired by `now`, for the caller to remove.
 * *prefixes is malloc'd. Returns 0 or -ENOMEM. */
int members_ended(struct group_members *members, uint32_t now, const char **name,
		  struct group_prefix **prefixes, size_t *nr);

/* Adds (`in`) or removes members. Adding an existing member updates its `until`. An error changes
 * nothing. -ENOSPC: too many members. */
int members_change(struct group_members *members, const char *group,
		   const struct group_prefix *prefixes, size_t nr, bool in);
/* Removes all members of a group. Errors as of members_change(). */
int members_remove_group(struct group_members *members, const char *group);

/* Adds `seconds` to each `until`, after a jump of the clock. members_sync() saves that. */
void members_shift(struct group_members *members, int64_t seconds);

/* Syncs the journal, and compacts it if most of its lines are obsolete. */
int members_sync(struct group_members *members);

/* The group's members, in no order: *nr of them, malloc'd; NULL without memory. */
struct group_prefix *members_list(const struct group_members *members, const char *group,
				  size_t *nr);

/* Calls `each` for every member, of one group or of all (NULL), in no order, until it returns other
 * than 0. */
int members_each(const struct group_members *members, const char *group,
		 int (*each)(void *data, const char *group, const struct group_prefix *prefix),
		 void *data);

#endif

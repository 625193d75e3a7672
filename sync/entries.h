/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ENTRIES_H
#define SYNC_ENTRIES_H

#include "dict.h"
#include "sync/log_entry.h"

/* The set of the cluster log's entries, and the records and group members that follow from it.
 * Arguments named `now` are in seconds since 1970. See "Cluster log" in docs/sync-design.md. */

#define LOG_RECENT	2048 /* a checkpoint keeps so many of the newest entries, obsolete or not */
#define LOG_POLICIES	256  /* and so many that activate or renumber a policy */
#define LOG_ENTRIES_MAX 65536
#define LOG_BYTES_MAX	(256U << 20)

struct entry_dict {
	DICT_OF(const struct log_entry);
};

struct entry_dicts {
	DICT_OF(struct entry_dict);
};

/* For each member that has changed, until when it was to stay before the change: seconds since
 * 1970, INT64_MAX if for good, or 0 if it was no member. */
struct changed_members {
	DICT_OF(int64_t);
};

struct changed_groups {
	DICT_OF(struct changed_members);
};

struct checkpoint {
	const struct log_entry *entry;
	struct string_set keeps; /* the names of its parents */
};

/* A zeroed set is empty. */
struct entries {
	struct log_entry **items; /* by (clock, name) */
	size_t nr, capacity;
	size_t bytes;
	size_t kept, kept_bytes; /* by the last checkpoint */
	uint64_t changes;	 /* grows whenever entries come or go */
	uint64_t record_changes; /* grows with each change of `records` */
	uint64_t policy_changes; /* grows when entries about the policy may have come or gone */
	struct entry_dict names;
	struct string_set parents; /* the names that some entry has as a parent */
	struct string_set heads;   /* the names of all other entries */
	LIST_OF(struct checkpoint) checkpoints;
	struct entry_dicts records;    /* the newest entry, by kind and key */
	struct entry_dicts members;    /* the newest entry, by group and member */
	struct changed_groups changed; /* the caller removes what it has handled */
	struct digest seal;	       /* the caller sets it: no checkpoint ends this entry */
};

/* Adds the entry or frees it. Returns 1; 0 if the set has it already, or a checkpoint has ended it;
 * or -E2BIG if the set is full. */
int entries_add(struct entries *set, struct log_entry *entry, int64_t now);
/* Is the entry new, and has no checkpoint ended it? */
bool entries_lack(const struct entries *set, const struct log_entry *entry);
/* Removes the entries that a checkpoint has ended, and those that `is_void` names, if set. */
void entries_drop(struct entries *set, bool (*is_void)(void *data, const struct log_entry *entry),
		  void *data, int64_t now);
void entries_free(struct entries *set);
/* Returns the changed members of a group, which is added if it is missing. */
struct changed_members *changed_group(struct changed_groups *changed, const char *group);
/* Adds a member to `changed`. Of several times `until`, the latest stays. */
void changed_groups_add(struct changed_groups *changed, const char *group, const char *member,
			int64_t until);

/* Returns one hash over all names. It is never zero. */
struct digest entries_head(const struct entries *set);
/* Returns the clock for a new entry. `now_ms` counts from 1970. */
int64_t entries_next_clock(const struct entries *set, int64_t now_ms);

/* Marks describe a set to another host. Each is a number N, and the hash of the first N names. */
#define LOG_MARKS_MAX	8
#define LOG_MARKS_BYTES (LOG_MARKS_MAX * (sizeof(uint32_t) + sizeof(struct digest)))

/* Encodes the set's marks, and returns the part of `bytes` that they take. */
struct slice entries_marks(const struct entries *set, uint8_t bytes[LOG_MARKS_BYTES]);
/* Returns how many of the first entries the host with these untrusted marks has for certain. */
size_t entries_shared(const struct entries *set, struct slice marks);

/* Has the set grown enough for a checkpoint? */
bool entries_want_checkpoint(const struct entries *set);
/* Returns the content of a checkpoint, and adds the names of the entries that stay to `parents`. */
json_t *entries_checkpoint(const struct entries *set, int64_t now, struct string_set *parents);
/* Adds the names that a seal lists to `parents`. `revoked` is the host that is being revoked, or 0.
 * `now_ms` counts from 1970. */
void entries_seal(const struct entries *set, uint32_t revoked, int64_t now_ms,
		  struct string_set *parents);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ENTRIES_H
#define SYNC_ENTRIES_H

#include "common/base/dict.h"
#include "sync/log_entry.h"

/* The cluster log in memory: a replicated set of signed entries, and the state derived from them.
 * That state consists of key-value records and the run-time members of address groups.
 *
 * An entry's name is its hash, and its parents are the earlier entries that it refers to. A
 * checkpoint is an entry that compacts the log: it discards the older entries, except its parents.
 * A seal is an entry whose parents stay valid although their author is revoked.
 *
 * Arguments named `now` are in seconds since 1970. See "Cluster log" in docs/sync-design.md. */

#define LOG_RECENT	2048 /* a checkpoint keeps so many of the newest entries, obsolete or not */
#define LOG_POLICIES	256  /* it also keeps this many that activate or renumber a policy */
#define LOG_ENTRIES_MAX 65536
#define LOG_BYTES_MAX	(256U << 20)
/* Entries about the policy may exceed the log's limits on entries and bytes by 1/LOG_RESERVE_SHARE,
 * so that a rollback works in a full log. This reserve is larger than the recent entries that a
 * checkpoint keeps. */
#define LOG_RESERVE_SHARE 16

struct entry_dict {
	DICT_OF(const struct log_entry);
};

struct entry_dicts {
	DICT_OF(struct entry_dict);
};

/* Maps each changed member of a group to its expiry before the change: seconds since 1970,
 * INT64_MAX if it was permanent, or 0 if it was not a member. */
struct changed_members {
	DICT_OF(int64_t);
};

struct changed_groups {
	DICT_OF(struct changed_members);
};

struct checkpoint {
	const struct log_entry *entry;
	struct string_set keeps; /* the names of the older entries that survive it */
};

/* A zeroed set is empty. */
#define LOG_SEALS_MAX 9

/* The names of the seals in force: that of the trust bundle, and those of its rivals. A name of
 * zeros stands for a bundle without a seal. */
struct seals {
	size_t nr;
	struct digest names[LOG_SEALS_MAX];
};

struct entries {
	LIST_OF(struct log_entry *); /* sorted by clock, then by name */
	size_t bytes;
	size_t kept, kept_bytes; /* the set's size just after the last checkpoint */
	uint64_t changes;	 /* grows whenever entries come or go */
	uint64_t drops;		 /* grows whenever entries go */
	uint64_t record_changes; /* grows with each change of `records` */
	uint64_t policy_changes; /* grows when entries about the policy may have come or gone */
	struct entry_dict names;
	struct string_set parents; /* the names that some entry has as a parent */
	struct string_set heads;   /* the names of entries that are not yet any entry's parent */
	LIST_OF(struct checkpoint) checkpoints;
	struct entry_dicts records; /* the newest entry, by kind and key */
	struct entry_dicts members; /* the newest entry, by group and member */
	/* changed group members; the caller removes those that it has handled */
	struct changed_groups changed;
	struct seals seals; /* no checkpoint discards these; set by the caller */
};

bool seals_have(const struct seals *seals, const struct digest *name);

/* Takes ownership of the entry. Returns 1 if it was added; 0 if the set has it already, or a
 * checkpoint has discarded it; or -E2BIG if the set is full. */
int entries_add(struct entries *set, struct log_entry *entry, int64_t now);
/* Whether entries_add() would find room for the entry. */
bool entries_have_space(const struct entries *set, const struct log_entry *entry);
/* Whether a user of the API, "NAME@HOST/TOKEN", may add members to groups. Half of the log is open
 * to all. Beyond that each user has 1/64 of it, and the last eighth is reserved for other
 * changes. */
bool entries_user_has_space(const struct entries *set, const char *who);
/* Whether the entry is neither in the set nor discarded by a checkpoint. */
bool entries_lack(const struct entries *set, const struct log_entry *entry);
/* Removes the entries that a checkpoint discards, and those for which the optional `is_void`
 * returns true. */
void entries_drop(struct entries *set, bool (*is_void)(void *data, const struct log_entry *entry),
		  void *data, int64_t now);
void entries_free(struct entries *set);
/* Returns the changed members of a group, which is added if it is missing. */
struct changed_members *changed_group(struct changed_groups *changed, const char *group);
/* Records a member as changed, with its previous expiry `until`. If it is recorded already, the
 * later expiry wins. */
void changed_groups_add(struct changed_groups *changed, const char *group, const char *member,
			int64_t until);

/* Returns one hash over all names. It is zero for an empty set. */
struct digest entries_head(const struct entries *set);
/* Returns the timestamp that orders a new entry: `now_ms` (since 1970), raised if necessary above
 * that of every entry in the set. */
int64_t entries_next_clock(const struct entries *set, int64_t now_ms);

/* Marks describe a set to another host. Each is a number N, and the hash of the first N names. */
#define LOG_MARKS_MAX	8
#define LOG_MARKS_BYTES (LOG_MARKS_MAX * (sizeof(uint32_t) + sizeof(struct digest)))

/* Encodes the set's marks, and returns the part of `bytes` that they take. */
struct slice entries_marks(const struct entries *set, uint8_t bytes[LOG_MARKS_BYTES]);
/* Compares another host's marks, which are untrusted input, with this set. Returns N such that the
 * host is known to have our first N entries. */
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

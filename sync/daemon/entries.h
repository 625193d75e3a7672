/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_ENTRIES_H
#define SYNC_DAEMON_ENTRIES_H

#include <jansson.h>

#include "api/ops/cluster_log_records.h"
#include "sync/messages.h"

/*
 * The entries of the cluster log, and the state that follows from them. There is no I/O here. See
 * L1-L9 in docs/sync-design.md.
 *
 * On disk and between hosts an entry is one line, "NAME SIGNATURE TEXT". NAME is the hash of the
 * rest. TEXT is JSON: {"parents", "clock", "host", "serial", "where", "who", "at", "kind", "key",
 * "content"}. "serial" is that of the author's certificate.
 */

#define ENTRIES_RECENT	 2048 /* a checkpoint keeps so many of the newest, obsolete or not */
#define ENTRIES_POLICIES 256  /* and so many of the kind "policy" */
#define ENTRIES_MAX	 65536
#define ENTRIES_BYTES	 (256U << 20)
#define ENTRY_LINE_MAX	 (5U << 20)
#define ENTRY_NAME_LEN	 64 /* hexadecimal digits */

struct log_entry {
	struct digest name;
	int64_t clock;
	char *line;
	json_t *json; /* TEXT, and "name". It owns all that the members below point to. */

	const char *hex_name;
	const char *kind;
	const char *key;	/* the record that it sets; NULL: none */
	const json_t *content;	/* NULL: none; with a key, the record is deleted */
	int64_t host, serial;	/* its author's id, and the serial number of its certificate */
	const char *where, *at; /* its author's name and time; "?": unknown */
	const char *who;	/* "USER@HOST"; NULL: dfwsyncd has made it by itself */
};

/* All members are zero in an empty set. */
struct entries {
	struct log_entry *list; /* by (clock, name) */
	size_t nr, capacity;
	size_t bytes;
	size_t kept, kept_bytes; /* by the last checkpoint */
	uint64_t changes;	 /* grows with each entry */
	uint64_t record_changes; /* grows with each change of `records` */
	uint64_t policy_changes; /* grows when a policy or takeover is added, or entries go */
	json_t *names;		 /* {name: entry} */
	json_t *parents;	 /* {name: true} for each name that an entry has as a parent */
	json_t *heads;		 /* {name: true} for each other entry */
	json_t *checkpoints;	 /* [{"name", "covers", "keeps": {name: true}}] */
	json_t *records;	 /* {kind: {key: the newest entry}} */
	json_t *members;	 /* {group: {member: the newest entry}} */
	/* Changes that the caller has not taken yet: {group: {member: how long it was to stay}}.
	 * That is true (for good), seconds since 1970, or false (it was no member). */
	json_t *changed;
	char seal[ENTRY_NAME_LEN + 1]; /* the caller sets it: this entry always stays (L8) */
};

/* Reads a line without its newline. It checks the name and the form, but not the signature. Returns
 * 0, -EBADMSG or -ENOMEM. */
int log_entry_read(const char *line, size_t bytes, struct log_entry *entry);
/* Makes an entry of its two parts. Errors as of log_entry_read(). */
int log_entry_make(const char *signature, const char *text, struct log_entry *entry);
void log_entry_free(struct log_entry *entry);
/* Whether an entry of the kind "members" adds them, and their time has not ended by `now`. */
bool members_entry_holds(const json_t *entry, int64_t now);
/* Adds the strings of the array `names` to the keys of `object`, and returns that. */
json_t *names_as_keys(json_t *object, const json_t *names);
/* Returns object[key], which is made if it is missing. NULL: no memory. */
json_t *json_branch(json_t *object, const char *key);

/* Adds the entry, and takes its contents in any case. Returns 1; 0 if the set has it already, or a
 * checkpoint has ended it; -ENOSPC if the set is full; or -ENOMEM. */
int entries_add(struct entries *set, struct log_entry *entry);
/* Is the entry new, and has no checkpoint ended it? */
bool entries_lack(const struct entries *set, const json_t *entry);
/* Removes the entries that a checkpoint has ended, and those that `is_void` names, if set. */
void entries_drop(struct entries *set, bool (*is_void)(void *data, const struct log_entry *entry),
		  void *data);
void entries_free(struct entries *set);

/* Returns one hash over all names. It is never zero. */
struct digest entries_head(const struct entries *set);
/* Returns the clock and the parents for a new entry. `now_ms` counts from 1970. */
int64_t entries_next_clock(const struct entries *set, int64_t now_ms);
json_t *entries_next_parents(const struct entries *set);

/* Describes the set to another host, in a few hashes. */
struct log_mark_list entries_marks(const struct entries *set, struct arena *arena);
/* Returns how many of the first entries the host with these marks has for certain. */
size_t entries_shared(const struct entries *set, const struct log_mark_list *marks);

/* Has the set grown enough for a checkpoint? */
bool entries_want_checkpoint(const struct entries *set);
/* Returns the content of a checkpoint, and sets *parents to the entries that stay. `now` is in
 * seconds since 1970. NULL: no memory. */
json_t *entries_checkpoint(const struct entries *set, int64_t now, json_t **parents);
/* Returns the parents of a seal (L8). `revoked` is the host that is being revoked, or 0. `now_ms`
 * counts from 1970. */
json_t *entries_seal(const struct entries *set, json_int_t revoked, int64_t now_ms);

#endif

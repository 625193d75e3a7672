/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_AUDIT_H
#define DFW_STORE_AUDIT_H

/*
 * The audit logs in state.db. A host has one log of its changes, and one of the requests that
 * failed or were refused, so that a flood of those displaces no change. In a cluster it also keeps
 * copies of other hosts' changes. Nothing is dropped until a log is full. It then drops the entries
 * that are older than AUDIT_DAYS, and after those the diffs and at last the entries of the user who
 * has the most, the oldest first. Each lost entry extends its user's gap.
 *
 * A row is one whole record, so an entry can get further fields without a new schema. The functions
 * return as those of <db.h>.
 */

#include "libdfw/model/errors.h"
#include "libdfw/store/state_db.h"

#define AUDIT_DAYS	    400
#define AUDIT_CHANGES_BYTES (32 << 20) /* the size of the log of this host's changes */
#define AUDIT_LOG_BYTES	    (8 << 20)  /* and of each other log */

enum audit_outcome { AUDIT_DONE, AUDIT_REFUSED, AUDIT_FAILED };
ENUM_DECLARE(audit_outcome);

#define AUDIT_CHANGE_FIELDS(F)                                                                 \
	F(string, setting, TENANT, "such as \"mode\" or \"tags.app\"; in a policy, FILE:LINE") \
	F(optional_string, before, TENANT,                                                     \
	  "the old value, cut to 1 KiB, or the removed lines; null: none")                     \
	F(optional_string, after, TENANT, "the new value, or the added lines")
RECORD_DECLARE(audit_change, AUDIT_CHANGE_FIELDS);

/* A tenant gets only the entries that its own token has made; server/access/ selects them. */
#define AUDIT_ENTRY_FIELDS(F)                                                                    \
	F(string, time, TENANT, "time of the request by the clock of its host, RFC 3339, UTC",   \
	  .required = true)                                                                      \
	F(optional_string, who, TENANT,                                                          \
	  "the user as USER@HOST, or NAME@HOST/TOKEN for a user of the API, as the asking host " \
	  "names it; null: dfw itself, or not known")                                            \
	F(optional_string, from, TENANT,                                                         \
	  "the asking host, by its certificate; null: the same host")                            \
	F(string, operation, TENANT,                                                             \
	  "name of the operation; log-KIND for a decision of a host that does not answer")       \
	F(json, arguments, TENANT,                                                               \
	  "its arguments, each cut to 1 KiB, without the texts of a policy")                     \
	F(audit_change_list, changes, TENANT,                                                    \
	  "the first 32 changed settings of a vport, or the diff of a policy up to 24 KiB",      \
	  .omit_empty = true)                                                                    \
	F(audit_outcome, outcome, TENANT, "how the request has ended")                           \
	F(string, error, TENANT, "unless it was done: the reason", .omit_empty = true)           \
	F(coded_error, coded, TENANT, "", .embedded = true)                                      \
	F(u64, generation, TENANT, "the policy generation that it made", .omit_empty = true)     \
	F(string, host, TENANT, "the host that carried it out or refused it, in a cluster",      \
	  .omit_empty = true)                                                                    \
	F(string, copy_on, TENANT,                                                               \
	  "only if that host has not sent it: the host whose copy this is from",                 \
	  .omit_empty = true)
RECORD_DECLARE(audit_entry, AUDIT_ENTRY_FIELDS);

/* A period in which a log lacks entries. */
#define AUDIT_GAP_FIELDS(F)                                                 \
	F(string, who, VIEWER, "their user; empty: dfw itself, or several") \
	F(string, since, VIEWER, "time of the first; empty: not known")     \
	F(string, until, VIEWER, "time of the last")                        \
	F(u64, count, VIEWER, "their number, as far as it is known")
RECORD_DECLARE(audit_gap, AUDIT_GAP_FIELDS);

#define AUDIT_BATCH_FIELDS(F)                                                                     \
	F(audit_entry_list, entries, OPERATOR, "new entries, the oldest first", .required = true) \
	F(optional_audit_gap, lost, OPERATOR, "those that a full queue has dropped",              \
	  .omit_empty = true)
RECORD_DECLARE(audit_batch, AUDIT_BATCH_FIELDS);

/* A place in the log of this host's changes. */
#define AUDIT_PLACE_FIELDS(F)                                                           \
	F(i64, position, OPERATOR, "behind the entry with this position; 0: the start") \
	F(optional_string, time, OPERATOR, "instead: behind the entry of this time")
RECORD_DECLARE(audit_place, AUDIT_PLACE_FIELDS);

#define AUDIT_PAGE_BYTES 31000 /* so that a page fits into one request to another host */

#define AUDIT_PAGE_FIELDS(F)                                                \
	F(audit_entry_list, entries, OPERATOR, "changes, the oldest first") \
	F(i64, end, OPERATOR, "the position behind them")                   \
	F(boolean, more, OPERATOR, "true: further ones follow")
RECORD_DECLARE(audit_page, AUDIT_PAGE_FIELDS);

struct audit_log {
	const char *host; /* "": this host */
	bool failures;
};

/* Appends an entry of this host. On a full disk, changes may take half of the reserved space. */
int saved_audit_append(struct db *db, const struct audit_entry *entry);
/* Notes that a log lacks entries. On a full disk, it takes of the reserved space. */
int saved_audit_add_gap(struct db *db, struct audit_log log, const struct audit_gap *gap);
/* Returns the gaps of a log, one for each user. */
struct audit_gap_list saved_audit_gaps(struct db *db, struct arena *arena, struct audit_log log);
/* Reads this host's changes behind a place, or from the start if the log lacks that place. An entry
 * that exceeds a page loses its arguments. */
int saved_audit_page(struct db *db, struct arena *arena, const struct audit_place *after,
		     struct audit_page *page);
/* Appends copies of another host's changes, all or none. */
int saved_audit_append_copies(struct db *db, const char *host,
			      const struct audit_entry_list *entries);
/* Returns the time of the last copy of a host's changes, or "". */
const char *saved_audit_last_copy(struct db *db, struct arena *arena, const char *host);
/* Returns the names of the hosts of which there are copies. */
struct string_list saved_audit_hosts(struct db *db, struct arena *arena);

/* Gets an entry and its JSON text, which last for the call. Returns whether it wants more. */
typedef bool audit_visitor(const struct audit_entry *entry, const char *text, void *data);
/* Visits the entries of a log, the newest first: those that are not older than `since`, and whose
 * JSON contains `match`. Either may be "". */
int saved_audit_each(struct db *db, struct audit_log log, const char *since, const char *match,
		     audit_visitor *visit, void *data);

#endif

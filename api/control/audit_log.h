/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_AUDIT_LOG_H
#define DFW_AUDIT_LOG_H

/*
 * A host's part of the audit log: a JSON object a line, in the state directory. `audit.log` has the
 * changes. `audit-failed.log` has the requests that failed or were refused, so that a flood of them
 * displaces no change. A file that reaches AUDIT_FILE_BYTES replaces its predecessor, FILE.1.
 * Only root writes them: dfwsyncd hands its entries to dfwd. In a cluster, the next live host keeps
 * a copy of the changes, in `audit-of-HOST.log`.
 */

#include <jansson.h>
#include <stdbool.h>

#define AUDIT_FILE_BYTES (4 << 20)
#define AUDIT_CHANGES	 "audit"
#define AUDIT_FAILURES	 "audit-failed"
#define AUDIT_COPY	 "audit-of-" /* followed by the host's name */

/* Returns the user of this process as "USER@HOST", with the login name even after sudo or su. The
 * text is static. */
const char *audit_user(void);
/* Lets audit_user() return "NAME@HOST/TOKEN" for a user of the API, until `name` is NULL. */
void audit_act_as(const char *name, const char *token_id);
/* Returns the beginning of an entry for a request as in envelope.h. Long arguments are shortened.
 * NULL: no memory. */
json_t *audit_begin(const char *operation, const json_t *request);
/* Completes the entry by the reply, as in envelope.h. Returns false if the request has succeeded
 * without a change: a dry run or a repetition. */
bool audit_end(json_t *entry, const json_t *reply);
/* Writes a complete entry to the log of this process. */
void audit_tell(const json_t *entry);
/* Appends a complete entry to the instance's log of this name. Returns 0 or a negative errno,
 * which is logged. */
int audit_append_to(const char *instance, const char *log, const json_t *entry);
/* Does the same for the log that the outcome asks for. Returns whether that is AUDIT_CHANGES. */
bool audit_append(const char *instance, const json_t *entry);
/* Appends an entry to *queue, an array or NULL. A full queue loses its oldest entry. */
void audit_enqueue(json_t **queue, json_t *entry);
/* Tells and appends a complete entry. Puts a change into *queue too, for another host's copy. */
void audit_record(const char *instance, json_t *entry, json_t **queue);
/* Calls `each` for the entries of the log of this name, the newest first, until it returns nonzero.
 * Lines that are no JSON are left out. Returns 0 or a negative errno. */
int audit_each(const char *instance, const char *log, int (*each)(json_t *entry, void *data),
	       void *data);
/* Does the same for the `end` bytes of one file. Returns whether `each` has ended it. */
bool audit_lines(const char *text, size_t end, int (*each)(json_t *entry, void *data), void *data);

#endif

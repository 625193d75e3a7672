/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_AUDIT_LOG_H
#define DFW_AUDIT_LOG_H

/* Makes the entries of the audit log. dfwd saves them, so other programs hand theirs to dfwd. */

#include "libdfw/store/audit.h"
#include "libdfw/control/envelope.h"

#define AUDIT_WHO_BYTES 128

/* A user of the API, on whose behalf a call is made. */
struct acting_user {
	const char *name;
	char who[AUDIT_WHO_BYTES]; /* "NAME@HOST/TOKEN" */
};

/* Describes a user of this host's API. `name` is not copied. */
struct acting_user audit_api_user(const char *name, const char *token_id);
/* Returns acting->who. For NULL, returns the user of this process as a static "USER@HOST", with the
 * login name even after sudo or su. */
const char *audit_user(const struct acting_user *acting);

/* A request whose entry is being made. */
struct audited_request {
	struct arena arena;
	struct audit_entry entry;
	bool idle; /* a dry run, which is logged only if it fails */
};

/* Begins the entry for a request. Long arguments are shortened. */
struct audited_request audit_begin(const char *operation, const struct rpc_request *request);
/* Lets the entry have other arguments than its request. */
void audit_replace_arguments(struct audited_request *audited, const json_t *arguments);
/* Adds the old and new value of each setting that differs between two JSON objects. */
void audit_add_changes(struct audited_request *audited, json_t *before, json_t *after);

/* A VM's name, and the settings of one of its NICs before and after a change. */
struct audited_vm {
	const char *name;
	json_t *before, *after;
};

struct audited_vm_list {
	LIST_OF(struct audited_vm);
};

/* Like audit_add_changes(), for each NIC. A change that several have is listed once, and with the
 * names of their VMs unless the request has a "name". */
void audit_add_vm_changes(struct audited_request *audited, const struct audited_vm_list *vms);
/* Completes the entry with the outcome in `reply`. Returns false if the request has succeeded
 * without changing anything, as a dry run or a repeated request does. */
bool audit_end(struct audited_request *audited, const struct rpc_reply *reply);
/* Frees the entry. */
void audit_free(struct audited_request *audited);
#define _cleanup_audit_ _cleanup_(audit_free)

/* Writes an entry to the log of this process. */
void audit_tell(const struct audit_entry *entry);
/* Saves an entry in this host's audit log. A failure is logged, and saved as a gap. */
void audit_append(struct db *db, const struct audit_entry *entry);

#define AUDIT_BACKLOG_MAX 1024

/* Entries that wait for another process. A zeroed backlog is empty. */
struct audit_backlog {
	struct arena arena;
	struct audit_batch batch;
};

/* If the backlog is full, removes a quarter: the oldest entries of the users who have the most.
 * Unless `lose` is NULL, calls it for each of them, and counts them in batch.lost. */
void audit_backlog_make_room(struct audit_backlog *backlog,
			     void (*lose)(const struct audit_entry *entry));
/* Makes room, and appends a copy of the entry. */
void audit_backlog_push(struct audit_backlog *backlog, const struct audit_entry *entry);
/* Removes and frees the oldest `nr` entries. SIZE_MAX: all. */
void audit_backlog_drop(struct audit_backlog *backlog, size_t nr);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_AUDIT_H
#define DFW_OPS_AUDIT_H

/* The records of the operation `audit`: who has changed what, on all hosts. */

#include "operation.h"

#define AUDIT_ARGUMENTS_FIELDS(F)                                                  \
	F(u64, last, TENANT, "only the newest so many")                            \
	F(i64, ago_ms, TENANT, "only entries that are not older than this")        \
	F(string, who, TENANT, "only entries whose \"who\" begins so")             \
	F(string, operation, TENANT, "only entries whose \"operation\" begins so") \
	F(string, match, TENANT, "only entries whose JSON contains this text")     \
	F(boolean, failed, TENANT, "only requests that failed or were refused")
RECORD_DECLARE(audit_arguments, AUDIT_ARGUMENTS_FIELDS);

enum audit_outcome { AUDIT_DONE, AUDIT_REFUSED, AUDIT_FAILED };
ENUM_DECLARE(audit_outcome);

/* A tenant gets only the entries that its own token has made; api/access/ selects them. */
#define AUDIT_ENTRY_FIELDS(F)                                                                    \
	F(string, time, TENANT, "time of the request by the clock of its host, RFC 3339, UTC",   \
	  .required = true)                                                                      \
	F(optional_string, who, TENANT,                                                          \
	  "the user as USER@HOST, or NAME@HOST/TOKEN for a user of the API, as the asking host " \
	  "names it; null: dfw itself, or not known")                                            \
	F(optional_string, from, TENANT,                                                         \
	  "the asking host, by its certificate; null: the same host")                            \
	F(string, operation, TENANT,                                                             \
	  "name of the operation; history-KIND for a decision of a host that does not answer")   \
	F(json, arguments, TENANT,                                                               \
	  "its arguments, each cut to 1 KiB, without the texts of a policy")                     \
	F(audit_outcome, outcome, TENANT, "how the request has ended")                           \
	F(string, error, TENANT, "unless it was done: the reason", .omit_empty = true)           \
	F(u64, generation, TENANT, "the policy generation that it made", .omit_empty = true)     \
	F(string, host, TENANT, "the host that carried it out or refused it, in a cluster",      \
	  .omit_empty = true)                                                                    \
	F(string, copy_on, TENANT,                                                               \
	  "only if that host has not sent it: the host whose copy this is from",                 \
	  .omit_empty = true)
RECORD_DECLARE(audit_entry, AUDIT_ENTRY_FIELDS);
OPERATION_DECLARE(audit, audit_arguments, audit_entry_list);

#define HOST_AUDIT_FIELDS(F)                                                             \
	F(audit_entry_list, entries, VIEWER, "the host's own entries, the oldest first") \
	F(boolean, more, VIEWER, "older entries were left out for their size")           \
	F(audit_entry_list, copies, VIEWER, "the entries that it keeps for other hosts")
RECORD_DECLARE(host_audit, HOST_AUDIT_FIELDS);
OPERATION_DECLARE(host_audit, audit_arguments, host_audit);

#define AUDIT_COPY_FIELDS(F) \
	F(audit_entry_list, entries, OPERATOR, "the sender's new changes", .required = true)
RECORD_DECLARE(audit_copy, AUDIT_COPY_FIELDS);
OPERATION_DECLARE(audit_keep, audit_copy, empty);

/* Joins the hosts' answers into the result of `audit`. The context's reply names each host whose
 * entries are incomplete. */
struct audit_entry_list audit_merge(const struct dfw_context *context, struct arena *arena,
				    const struct audit_arguments *arguments,
				    const struct host_audit_answers *answers);

#endif

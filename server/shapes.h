/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_SHAPES_H
#define DFW_SERVER_SHAPES_H

/* The types of the REST API's query parameters, request bodies and responses, for validating
 * requests and for the OpenAPI description. Each F(...) line declares a field. The roles named here
 * (TENANT, OPERATOR) grant nothing: the server's privileged process checks the user's rights for
 * each operation that a request calls. */

#include "libdfw/model/errors.h"
#include "ops/policy/policy_records.h"
#include "ops/vports/machines.h"
#include "ops/vports/vms.h"

enum object_kind {
	OBJECT_RULE,
	OBJECT_GROUP,
	OBJECT_SERVICE,
	OBJECT_TIER,
	OBJECT_POLICY,
	OBJECT_VPORT,
	OBJECT_MACHINE,
	OBJECT_VM,
	OBJECT_RULE_LIST,
};

/* ---- Queries --------------------------------------------------------------------------------- */

#define PAGE_QUERY_FIELDS(F)                                             \
	F(u64, limit, TENANT, "the size of a page (100, at most 10000)") \
	F(u64, offset, TENANT, "the \"next\" of the previous page")
RECORD_DECLARE(page_query, PAGE_QUERY_FIELDS);

#define CALL_QUERY_FIELDS(F)                                               \
	F(string, host, TENANT, "ask only this host")                      \
	F(boolean, local, TENANT, "ask only the server's host")            \
	F(boolean, dry_run, TENANT, "change nothing, and tell the effect") \
	F(page_query, page, TENANT, "", .embedded = true)
RECORD_DECLARE(call_query, CALL_QUERY_FIELDS);

#define WRITE_QUERY_FIELDS(F)                                              \
	F(boolean, dry_run, TENANT, "change nothing, and tell the effect") \
	F(force, force, TENANT, FORCE_HELP)
RECORD_DECLARE(write_query, WRITE_QUERY_FIELDS);

#define VPORT_WRITE_QUERY_FIELDS(F)                         \
	F(write_query, write, TENANT, "", .embedded = true) \
	F(string, host, TENANT, "the host of a new vport (that of the server)")
RECORD_DECLARE(vport_write_query, VPORT_WRITE_QUERY_FIELDS);

#define POLICY_WRITE_QUERY_FIELDS(F)                                          \
	F(write_query, write, TENANT, "", .embedded = true)                   \
	F(optional_string, comment, TENANT, "the reason, for policy-history") \
	F(optional_i64, confirm_s, OPERATOR,                                  \
	  "roll back after so many seconds unless it is confirmed")           \
	F(optional_i64, wait_ms, TENANT, "wait so long until every active host enforces the policy")
RECORD_DECLARE(policy_write_query, POLICY_WRITE_QUERY_FIELDS);

#define API_POSITION_FIELDS(F)                                                   \
	F(optional_string, before, TENANT, "put it before the one of this name") \
	F(optional_string, after, TENANT, "put it after the one of this name")   \
	F(boolean, first, TENANT, "put it first")
RECORD_DECLARE(api_position, API_POSITION_FIELDS);

#define ORDERED_WRITE_QUERY_FIELDS(F)                              \
	F(policy_write_query, write, TENANT, "", .embedded = true) \
	F(api_position, position, TENANT, "", .embedded = true)
RECORD_DECLARE(ordered_write_query, ORDERED_WRITE_QUERY_FIELDS);

/* ---- Objects --------------------------------------------------------------------------------- */

#define API_RULE_FIELDS(F)                                                             \
	F(string, name, TENANT, "its name", .required = true)                          \
	F(string, tier, TENANT, "its tier; rules outside of tiers are in \"default\"", \
	  .required = true)                                                            \
	F(string, text, TENANT, "the rule in the policy language, without its name",   \
	  .required = true)
RECORD_DECLARE(api_rule, API_RULE_FIELDS);

#define API_GROUP_FIELDS(F)                                                                    \
	F(string, name, TENANT, "its name", .required = true)                                  \
	F(string_list, members, TENANT, "each a text in the policy language: \"tag app=web\"", \
	  .required = true)
RECORD_DECLARE(api_group, API_GROUP_FIELDS);

#define API_SERVICE_FIELDS(F)                                                                \
	F(string, name, TENANT, "its name", .required = true)                                \
	F(string_list, items, TENANT, "each a text in the policy language: \"tcp 80, 443\"", \
	  .required = true)
RECORD_DECLARE(api_service, API_SERVICE_FIELDS);

#define API_TIER_FIELDS(F)                                                                         \
	F(string, name, TENANT, "its name", .required = true)                                      \
	F(string, applied_to, TENANT, "the vports that it is confined to, in the policy language", \
	  .omit_empty = true)
RECORD_DECLARE(api_tier, API_TIER_FIELDS);

#define API_VPORT_FIELDS(F)                                   \
	F(string, name, TENANT, "its name", .required = true) \
	F(vport_update, settings, TENANT, "", .embedded = true)
RECORD_DECLARE(api_vport, API_VPORT_FIELDS);

#define API_VM_FIELDS(F)                                                                \
	F(string, name, TENANT, "its name or its id, as in the path", .required = true) \
	F(vm_update, settings, TENANT, "", .embedded = true)
RECORD_DECLARE(api_vm, API_VM_FIELDS);

#define API_MACHINE_FIELDS(F) F(machine, machine, VIEWER, "", .embedded = true)
RECORD_DECLARE(api_machine, API_MACHINE_FIELDS);

/* ---- Several changes in one generation ------------------------------------------------------- */

TYPE_DECLARE(changed_kind, enum object_kind); /* a rule, a group, a service or a tier */

#define API_CHANGE_FIELDS(F)                                                             \
	F(changed_kind, kind, TENANT, "the kind of the object", .required = true)        \
	F(optional_string, name, TENANT,                                                 \
	  "the object to replace or delete; without it, a new one is made")              \
	F(json, object, TENANT, "as for PUT; without it, the named one is deleted")      \
	F(optional_string, if_match, TENANT, "the ETag that the named object must have") \
	F(api_position, position, TENANT, "", .embedded = true)
RECORD_DECLARE(api_change, API_CHANGE_FIELDS);

#define API_CHANGES_FIELDS(F) \
	F(api_change_list, changes, TENANT, "the policy must be valid after each", .required = true)
RECORD_DECLARE(api_changes, API_CHANGES_FIELDS);

#define API_CHANGED_FIELDS(F)                                                                      \
	F(boolean, changed, TENANT, "false: all was like this already")                            \
	F(u32, generation, TENANT, "the generation that has the changes", .omit_empty = true)      \
	F(boolean, dry_run, TENANT, "true: nothing was changed", .omit_empty = true)               \
	F(optional_policy_diff_result, diff, TENANT, "after a dry run: the result of policy-diff", \
	  .omit_empty = true)                                                                      \
	F(optional_policy_bundle, policy, TENANT,                                                  \
	  "after a dry run: the texts that would be applied", .omit_empty = true)                  \
	F(optional_written_policy, result, TENANT, "the result of policy-edit", .omit_empty = true)
RECORD_DECLARE(api_changed, API_CHANGED_FIELDS);

/* ---- Logins, replies and errors -------------------------------------------------------------- */

#define API_LOGIN_FIELDS(F) F(string, token, TENANT, "from `dfwctl token add`", .required = true)
RECORD_DECLARE(api_login, API_LOGIN_FIELDS);

#define API_MISSING_HOST_FIELDS(F)                                          \
	F(optional_string, host, TENANT, "its name; null: all other hosts") \
	F(string, error, TENANT, "why its answer is missing")               \
	F(coded_error, coded, TENANT, "", .embedded = true)
RECORD_DECLARE(api_missing_host, API_MISSING_HOST_FIELDS);

#define API_REPLY_FIELDS(F)                                                          \
	F(u32, status, TENANT, "0; or 4, if the result lacks a host")                \
	F(json, result, TENANT, "of the operation's type")                           \
	F(api_missing_host_list, missing, TENANT, "the hosts that the result lacks", \
	  .omit_empty = true)                                                        \
	F(optional_i64, next, TENANT,                                                \
	  "with a limit: the offset of the next page; null: this is the last", .omit_empty = true)
RECORD_DECLARE(api_reply, API_REPLY_FIELDS);

#define API_TEXT_ERROR_FIELDS(F)                                                               \
	F(string, file, TENANT, "a file of the policy", .omit_empty = true)                    \
	F(string, pointer, TENANT, "or a member of the body: #/members/2", .omit_empty = true) \
	F(u32, line, TENANT, "from 1", .omit_empty = true)                                     \
	F(u32, column, TENANT, "from 1, in bytes", .omit_empty = true)                         \
	F(string, text, TENANT, "the error, and how to correct it")
RECORD_DECLARE(api_text_error, API_TEXT_ERROR_FIELDS);

/* See RFC 9457, section 3. */
#define API_PROBLEM_FIELDS(F)                                                         \
	F(string, type, TENANT, "about:blank")                                        \
	F(string, title, TENANT, "the phrase of the status")                          \
	F(u32, status, TENANT, "the HTTP status")                                     \
	F(string, detail, TENANT, "the reason")                                       \
	F(coded_error, coded, TENANT, "", .embedded = true)                           \
	F(api_text_error_list, errors, TENANT, "the places, if a text has errors",    \
	  .omit_empty = true)                                                         \
	F(api_missing_host_list, missing, TENANT, "the hosts that have not answered", \
	  .omit_empty = true)                                                         \
	F(string, daemon, TENANT, "the daemon that has reported the error", .omit_empty = true)
RECORD_DECLARE(api_problem, API_PROBLEM_FIELDS);

#endif

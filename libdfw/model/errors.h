/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_ERRORS_H
#define DFW_MODEL_ERRORS_H

/*
 * An error is a code with named arguments. Programs test the code, and never the text.
 *
 * Operators and viewers read the text of fail(), which may name anything. A tenant never does: its
 * text is made from the code's template and from those arguments that it may see. So a plain fail()
 * reveals nothing, and a failure that a tenant can correct needs a code.
 */

#include "libdfw/model/field_types.h"
#include "common/base/log.h"

/* E(symbol, name, errno, whether nothing was changed and a later attempt may succeed, template) */
#define ERRORS(E)                                                                              \
	E(OTHER, "unknown", EIO, false, "the reason lies outside your scope: ask an operator") \
	E(INVALID, "invalid", EINVAL, false, "{detail}")                                       \
	E(FORBIDDEN, "forbidden", EINVAL, false, "{detail}")                                   \
	E(PRECONDITION, "precondition", ECANCELED, false,                                      \
	  "the precondition failed: {detail}; nothing was changed")                            \
	E(NO_VPORT, "no-vport", EINVAL, false, "there is no vport \"{vport}\"")                \
	E(NO_GROUP, "no-group", EINVAL, false,                                                 \
	  "there is no group \"{group}\" in the active policy")                                \
	E(POLICY_ERRORS, "policy-errors", EINVAL, false,                                       \
	  "the policy has errors; nothing was changed")                                        \
	E(POLICY_REFUSED, "policy-refused", EINVAL, false,                                     \
	  "the whole policy would have errors; nothing was changed")                           \
	E(LIMIT, "limit", ENOSPC, false, "{detail}")                                           \
	E(VPORT_LIMIT, "vport-limit", EINVAL, false, "vport {vport}: {detail}")                \
	E(QUOTA, "quota", EINVAL, false, "tier {tier}: {detail}")                              \
	E(NO_MEMORY, "no-memory", ENOMEM, false, "the host has too little memory")             \
	E(LOCKOUT, "lockout", ENOLINK, false,                                                  \
	  "the change might cut the operators off from a host")                                \
	E(LOST_DENIAL, "lost-denial", EINVAL, false, "{detail}")                               \
	E(VOID_DENIAL, "void-denial", EINVAL, false, "{detail}")                               \
	E(STALE, "stale", ESTALE, true,                                                        \
	  "the policy is now at generation {generation}; nothing was changed")                 \
	E(UNCONFIRMED, "unconfirmed", EINVAL, true,                                            \
	  "generation {generation} is awaiting confirmation: try again later")                 \
	E(VPORT_MOVING, "vport-moving", EBUSY, true,                                           \
	  "vport {vport} is migrating to another host: try again")                             \
	E(POLICY_LAGS, "policy-lags", ESTALE, true,                                            \
	  "the destination of vport {vport} lacks the cluster's policy")                       \
	E(BUSY, "busy", EBUSY, true, "the firewall is busy: try again")                        \
	E(VPORT_UNREACHABLE, "vport-unreachable", EIO, false,                                  \
	  "none of the hosts that answer has vport {vport}")                                   \
	E(DAEMON_DOWN, "daemon-down", ECONNREFUSED, false,                                     \
	  "a daemon does not answer; a change may or may not have been made")                  \
	E(HOST_SILENT, "host-silent", EHOSTUNREACH, false,                                     \
	  "a host does not answer; a change may or may not have been made")                    \
	E(TRUNCATED, "truncated", E2BIG, false, "has too many results: narrow the query")      \
	E(RECORDS_LOST, "records-lost", EIO, false, "has lost some records of this time")      \
	E(HOST_LAGS, "host-lags", EIO, false, "has not applied the change yet")                \
	E(HOST_DOWN, "host-down", EHOSTDOWN, false, "is down")                                 \
	E(HOST_REMOVED, "host-removed", EIO, false, "its flow log has gone with it")

enum error_code {
#define ERROR_ENUMERATOR(symbol, ...) ERROR_##symbol,
	ERRORS(ERROR_ENUMERATOR)
#undef ERROR_ENUMERATOR
};
ENUM_DECLARE(error_code);

#define ERROR_ARGUMENTS_FIELDS(F)                                                                \
	F(string, vport, TENANT, "the vport concerned", .refers_to = REF_VPORT,                  \
	  .omit_empty = true)                                                                    \
	F(string, group, TENANT, "the group concerned", .refers_to = REF_GROUP,                  \
	  .omit_empty = true)                                                                    \
	F(string, tier, TENANT, "the tier concerned", .refers_to = REF_TIER, .omit_empty = true) \
	F(u32, generation, TENANT, "the active generation of the policy", .omit_empty = true)    \
	F(string, detail, TENANT, "a phrase about the request, or about that object",            \
	  .omit_empty = true)
RECORD_DECLARE(error_arguments, ERROR_ARGUMENTS_FIELDS);

#define CODED_ERROR_FIELDS(F)                                                                  \
	F(error_code, code, TENANT, "the kind of the error, for programs", .omit_empty = true) \
	F(error_arguments, about, TENANT, "the arguments of that code", .omit_empty = true)
RECORD_DECLARE(coded_error, CODED_ERROR_FIELDS);

/* A pointer to an error, as in CODED(NO_VPORT, .vport = name). */
#define CODED(symbol, ...) (&(struct coded_error){.code = ERROR_##symbol, .about = {__VA_ARGS__}})

/* ---- Failing --------------------------------------------------------------------------------- */

/* Like fail(), with the errno and the template of the error's code. */
int fail_with(const struct coded_error *error);
/* Like fail_with(), with a formatted `detail` as the error's only argument. Tenants read the
 * detail, so it may quote only the request, the objects that the request names, and constants. */
int fail_detail(enum error_code code, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Refuses wrong input with -EINVAL. Tenants read the text, as with fail_detail(). */
#define fail_invalid(...) fail_detail(ERROR_INVALID, __VA_ARGS__)

/* Gives a code to the latest failure `r`, whose text stays for operators. Returns r. */
int with_code(const struct coded_error *error, int r);
/* Marks a callee's failure as invalid input whose text tenants may read. Returns r, even if it is
 * 0. */
int as_invalid(int r);
/* Returns the code of the latest failure, or else one that fits its errno. The strings are valid
 * until the next failure that has a code. */
struct coded_error failure_error(int r);

/* A failure that may be reported after further calls. */
struct saved_failure {
	int r;
	const char *text;
	struct coded_error error;
};

/* Copies the latest failure into the arena. */
struct saved_failure failure_save(struct arena *arena, int r);
/* Makes it the latest failure again, and returns its errno. */
int failure_restore(const struct saved_failure *saved);

/* ---- Reading errors -------------------------------------------------------------------------- */

/* Whether the request has changed nothing, and may succeed later. */
bool error_is_transient(enum error_code code);
/* Removes the arguments that the audience may not see, and returns the text for the rest. */
const char *error_redact(struct arena *arena, struct coded_error *error,
			 const struct audience *audience);

/* Returns the code of a reply, which may be NULL. An unknown code is ERROR_OTHER. */
enum error_code reply_code(const json_t *reply);
/* Sets the members "error", "code" and "about" of a reply. */
void reply_set_error(json_t *reply, const struct coded_error *error, const char *text);
/* Like reply_set_error(), with the code and the text of the latest failure. */
void reply_set_failure(json_t *reply, int r);

#endif

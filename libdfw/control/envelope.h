/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CONTROL_ENVELOPE_H
#define DFW_CONTROL_ENVELOPE_H

/*
 * The envelope of every request and reply: on both control sockets, on the link between the two
 * daemons, and between hosts. Each message is one JSON object; see also attachments.h.
 *
 *   request  {"command": "vport-add", "arguments": {...}, "by": "USER@HOST"}
 *   reply    {"status": 0, "result": {...}}
 *            {"status": 2, "errno": 22, "error": "the reason"}
 */

#include "libdfw/control/context.h"
#include "libdfw/model/errors.h"

/* dfwsyncd sets `from` and `untrusted` from the sending host's certificate. dfwd accepts them only
 * on its link to dfwsyncd, and overwrites them in all other requests. */
#define RPC_REQUEST_FIELDS(F)                                                      \
	F(string, command, OPERATOR, "the name of an operation", .required = true) \
	F(json, arguments, OPERATOR, "its record of arguments")                    \
	F(optional_string, by, OPERATOR, "the user, for the audit log")            \
	F(optional_string, user, OPERATOR, "the name of that user in the API")     \
	F(optional_string, from, OPERATOR, "the other host that asks")             \
	F(boolean, untrusted, OPERATOR, "that is not an operator host")            \
	F(u64, id, OPERATOR, "on the link: names the request; 0: it needs no reply")
RECORD_DECLARE(rpc_request, RPC_REQUEST_FIELDS);

#define RPC_REPLY_FIELDS(F)                                                                        \
	F(u32, status, OPERATOR, "an enum dfw_status", .required = true)                           \
	F(json, result, OPERATOR, "the record of the result, if the status is 0")                  \
	F(u32, error_number, OPERATOR, "the failure as a positive errno", .key = "errno")          \
	F(coded_error, coded, OPERATOR, "", .embedded = true)                                      \
	F(optional_string, error, OPERATOR, "the failure, for people")                             \
	F(string_list, errors, OPERATOR, "the errors in a policy, as FILE:LINE:COLUMN: text")      \
	F(u64, unreported, OPERATOR, "if not 0, the last of these lines only counts so many more") \
	F(boolean, rejected, OPERATOR,                                                             \
	  "the failure comes from the server, not from the operation")                             \
	F(u64, id, OPERATOR, "on the link: the id of the request")
RECORD_DECLARE(rpc_reply, RPC_REPLY_FIELDS);

/* Returns a request as JSON, a new reference. */
json_t *rpc_request_encode(const struct rpc_request *request);
/* Returns a reply as JSON, a new reference. */
json_t *rpc_reply_encode(const struct rpc_reply *reply);

/* Parses the `nr` bytes of a message. The arena owns the result. NULL: it is no JSON. */
json_t *rpc_parse(struct arena *arena, const void *bytes, size_t nr);
/* Decodes a request; `json` may be NULL. Returns 0, or -EBADMSG by fail(). */
int rpc_request_decode(const json_t *json, struct arena *arena, struct rpc_request *request);
/* Decodes a reply likewise. It then has either a result, or an error and an errno. */
int rpc_reply_decode(const json_t *json, struct arena *arena, struct rpc_reply *reply);

/* Returns the reply for the latest fail(), whose negative errno is `r`. Its strings are valid until
 * the next failure. */
struct rpc_reply rpc_failure(int r);
/* Returns the reply to a request that has not reached its operation. `r` is a negative errno. */
struct rpc_reply rpc_rejection(int r, const char *why);
/* Returns the most specific reason of a failed reply: the policy's first error, if it has one. */
const char *rpc_reason(const struct rpc_reply *reply);

#endif

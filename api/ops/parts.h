/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PARTS_H
#define DFW_PARTS_H

/* Sends a policy to the dfwd of all hosts. A request to another host is short, so the policy goes
 * in parts. */

#include "operation.h"

/* The arguments of an operation that takes the parts. */
/* clang-format off */
#define PART_FIELDS                                                      \
	{"sender", IS_INTEGER | REQUIRED, "identifies the policy"},       \
	{"bytes", IS_INTEGER, "the size of the bundle as a JSON text"},   \
	{"offset", IS_INTEGER, "the position of this part in that text"}, \
	{"text", IS_STRING, "this part"}
/* clang-format on */

#define REQUEST_PART_FIELDS(F)                                                         \
	F(i64, sender, VIEWER, "a random number that all parts of a request share",    \
	  .required = true)                                                            \
	F(u64, offset, VIEWER, "the position of this part in the request's JSON text") \
	F(u64, bytes, VIEWER, "the size of that text")                                 \
	F(optional_string, text, VIEWER, "this part")
RECORD_DECLARE(request_part, REQUEST_PART_FIELDS);

/* Splits the request's JSON text into one or more parts. Returns 0 or fail(). */
int split_request(struct arena *arena, const json_t *request, struct request_part_list *parts);

/* Runs the operation for each part of the bundle, in order. Sets *sender to a random number, and
 * *result to the result for the last part. Returns as dfw_run(). */
int send_in_parts(const struct dfw_context *context, const struct operation *operation,
		  const json_t *bundle, json_int_t *sender, json_t **result);

#endif

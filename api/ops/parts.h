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

/* Runs the operation for each part of the bundle, in order. Sets *sender to a random number, and
 * *result to the result for the last part. Returns as dfw_run(). */
int send_in_parts(const struct dfw_context *context, const struct operation *operation,
		  const json_t *bundle, json_int_t *sender, json_t **result);

#endif

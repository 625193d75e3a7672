/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PARTS_H
#define DFW_PARTS_H

/* Sends a policy to the dfwd of all hosts. A request to another host is short, so the policy goes
 * in parts. */

#include "operation.h"

#define REQUEST_PART_FIELDS(F)                                                         \
	F(i64, sender, VIEWER, "a random number that all parts of a request share",    \
	  .required = true)                                                            \
	F(u64, offset, VIEWER, "the position of this part in the request's JSON text") \
	F(u64, bytes, VIEWER, "the size of that text")                                 \
	F(optional_string, text, VIEWER, "this part")
RECORD_DECLARE(request_part, REQUEST_PART_FIELDS);

/* Splits the request's JSON text into one or more parts. Returns 0 or fail(). */
int split_request(struct arena *arena, const json_t *request, struct request_part_list *parts);

#endif

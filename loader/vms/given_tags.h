/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GIVEN_TAGS_H
#define DFW_LOADER_GIVEN_TAGS_H

/* Reads the tags in an operator's request, whichever program has sent it. */

#include "libdfw/model/policy/tag_spellings.h"

/* Serves one command. */
struct given_tags {
	const struct tag_spellings *spellings;
	struct arena *arena;
};

/* Replaces *request by a copy in the arena, whose "tags" and "tag_changes" are parsed and checked,
 * except for the tags that `present` has already. Its "add_values" and "remove_values" become
 * "tag_changes". `present` may be NULL. Returns 0, or -EINVAL by fail(). */
int given_tags_read(struct given_tags *given, const struct policy_vport *present,
		    const json_t **request);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TAG_SPELLINGS_H
#define DFW_TAG_SPELLINGS_H

/*
 * The tags that a policy tests, in order to find their look-alikes: tags that match no test, but
 * would match one in another case, without their blanks, or with semicolons for their commas.
 *
 * Only the operator's part counts. A tenant or a platform must not decide how others spell.
 */

#include "common/base/hash_table.h"
#include "common/encoding/record.h"
#include "policy/policy.h"

struct tag_spellings {
	struct arena *arena;
	struct hash_table exact;    /* each "KEY" and "KEY=VALUE" */
	struct hash_table by_lower; /* one of them, by its text in lower case */
	struct hash_table patterns; /* the tests with wildcards, by their key */
};

/* Indexes the policy, which may be NULL. The result points into it and into the arena. */
struct tag_spellings tag_spellings_of(struct arena *arena, const struct policy *policy);

/* Returns the key as the policy spells it. That is `key` itself unless it is a look-alike. */
const char *tag_spellings_key(const struct tag_spellings *spellings, const char *key);
/* Returns the policy's "KEY" or "KEY=VALUE" of which the tag is a look-alike, or NULL. */
const char *tag_look_alike(const struct tag_spellings *spellings, const char *key,
			   const char *value);
/* Returns 0, or -EINVAL by fail() if one of an operator's tags is a look-alike. It skips the
 * entries whose value is NULL. */
int tag_spellings_check(const struct tag_spellings *spellings, const struct string_map *tags);

#endif

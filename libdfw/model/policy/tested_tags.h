/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_TESTED_TAGS_H
#define DFW_MODEL_TESTED_TAGS_H

#include "common/base/dict.h"
#include "policy/policy.h"

/* Adds the keys of the tags that a policy tests, outside the followers' parts. `policy` may be
 * NULL. */
void tested_tags_add(struct string_set *keys, const struct policy *policy);
/* Likewise, with the followers' parts. */
void tested_tags_add_all(struct string_set *keys, const struct policy *policy);
/* Returns the keys of the labels that only the policy `after` tests, and that some of the vports
 * may have without showing them. */
struct string_list tested_tags_unknown(struct arena *arena, const struct policy *before,
				       const struct policy *after,
				       const struct policy_vport *vports, size_t nr);

#endif

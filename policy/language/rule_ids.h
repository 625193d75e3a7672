/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_RULE_IDS_H
#define POLICY_RULE_IDS_H

/* Keeps the ids of rules whose names have the same hash; rule_ids.c explains them. */

#include "common/encoding/record.h"
#include "policy/language/model.h"

/* Continues the hash FNV-1a over a text. */
uint32_t rule_hash_extend(uint32_t hash, const char *text);
/* Returns the id that the rule has unless it is displaced. */
uint32_t rule_usual_id(const struct rule *rule);
/* Returns the name for a rule that is written without one: its action and a hash of its text. It
 * thus keeps its counters and its flows when other rules come and go. */
const char *rule_generated_name(struct arena *arena, const struct rule *rule);

/* Returns the ids of the displaced rules, by "TIER/NAME". */
struct u64_map policy_displaced_ids(struct arena *arena, const struct policy *policy);
/* Gives the operator's rules these ids, as far as they are free. Its other rules make way. */
void policy_keep_ids(struct policy *policy, const struct u64_map *ids);
/* Gives each rule of the operator the id that it has in `previous`, which may be NULL. */
void policy_inherit_ids(struct policy *policy, const struct policy *previous);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RULE_SUMS_H
#define DFW_RULE_SUMS_H

/* Hits of rules, added up over vports and hosts. A rule is one rule wherever it is realised: its id
 * is stable. */

#include <jansson.h>

/* Adds a rule from rule_to_json(), or another host's sum, to `sums`. That object is keyed by
 * rule_sum_key(), in insertion order. Each sum also counts its vports. */
void rule_sums_add(json_t *sums, json_t *rule);

#define RULE_SUM_KEY_LEN 32
const char *rule_sum_key(const char *direction, json_int_t id, char key[RULE_SUM_KEY_LEN]);

/* Merges only "last_hit_ms". */
void rule_sum_add_last_hit(json_t *sum, json_t *rule);

#endif

// SPDX-License-Identifier: GPL-2.0
#include <stdio.h>

#include "json.h"
#include "rule_sums.h"

void rule_sum_add_last_hit(json_t *sum, json_t *rule)
{
	json_t *hit = json_object_get(rule, "last_hit_ms"),
	       *last = json_object_get(sum, "last_hit_ms");

	if (json_is_integer(hit) &&
	    (!json_is_integer(last) || json_integer_value(hit) < json_integer_value(last)))
		json_object_set(sum, "last_hit_ms", hit);
}

static json_t *new_sum(json_t *rule)
{
	return json_pack("{s:O, s:O, s:O, s:O, s:O, s:O, s:i, s:i, s:i, s:n, s:i}", "direction",
			 json_object_get(rule, "direction"), "id", json_object_get(rule, "id"),
			 "name", json_object_get(rule, "name"), "action",
			 json_object_get(rule, "action"), "text", json_object_get(rule, "text"),
			 "default", json_object_get(rule, "default"), "packets", 0, "bytes", 0,
			 "flows", 0, "last_hit_ms", "vports", 0);
}

const char *rule_sum_key(const char *direction, json_int_t id, char key[RULE_SUM_KEY_LEN])
{
	snprintf(key, RULE_SUM_KEY_LEN, "%s %" JSON_INTEGER_FORMAT, direction, id);
	return key;
}

void rule_sums_add(json_t *sums, json_t *rule)
{
	char key[RULE_SUM_KEY_LEN];
	json_t *sum, *vports = json_object_get(rule, "vports");

	rule_sum_key(json_text(rule, "direction"), json_number(rule, "id"), key);
	sum = json_object_get(sums, key);
	if (!sum) {
		sum = new_sum(rule);
		json_object_set_new(sums, key, sum);
	}
	json_add_number(sum, rule, "packets");
	json_add_number(sum, rule, "bytes");
	json_add_number(sum, rule, "flows");
	rule_sum_add_last_hit(sum, rule);
	json_object_set_new(sum, "vports",
			    json_integer(json_number(sum, "vports") +
					 (vports ? json_integer_value(vports) : 1)));
}

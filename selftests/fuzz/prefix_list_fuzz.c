// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the packed form of a list of addresses. A list must either be refused, or be sorted and
 * survive a round trip. */
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/prefix_list.h"
#include "common/base/util.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_json_ json_t *text = json_stringn_nocheck((const char *)data, bytes);
	_cleanup_prefixes_ struct prefix_list list = {}, again = {};
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *dense = NULL;

	log_set_level(LOG_CRIT);
	if (prefix_list_read(&list, text, 2 * PREFIX_LIST_SHORT) < 0)
		return 0;
	for (size_t i = 0; i < list.nr; i++)
		if (prefix_list_seek(&list, &(size_t){0}, &list.items[i]) != &list.items[i])
			abort();
	dense = prefix_list_pack(&list);
	json = bytes % 2 ? json_string(dense) : prefix_list_json(&list);
	if (prefix_list_read(&again, json, SIZE_MAX) < 0 || again.nr != list.nr ||
	    (list.nr && memcmp(again.items, list.items, list.nr * sizeof(*list.items)) != 0))
		abort();
	return 0;
}

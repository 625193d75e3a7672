// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the reader of address lists. A refused list leaves nothing behind, and an exception takes
 * its addresses out of an accepted one. */
#include <stdlib.h>
#include <string.h>

#include "common/encoding/list_file.h"
#include "common/base/log.h"
#include "common/base/util.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_prefixes_ struct prefix_list list = {};
	_cleanup_free_ char *text = calloc(1, bytes + 1);
	struct list_file file = {.name = "list", .list = &list, .max = 1000};
	struct group_prefix hole;
	int r;

	log_set_level(LOG_CRIT);
	memcpy(text, data, bytes);
	/* A filter may follow the list, after a NUL and a question mark. */
	if (strlen(text) < bytes && text[strlen(text) + 1] == '?') {
		bytes = strlen(text);
		file.where = text + bytes + 2;
	} else if (strlen(text) < bytes && text[strlen(text) + 1] == '.') { /* or a field's name */
		bytes = strlen(text);
		file.field = text + bytes + 2;
	}
	r = list_file_read(&file, text, bytes);
	if (list.nr > file.max || (r < 0 && list.nr))
		abort();
	if (!list.nr)
		return 0;
	hole = list.items[0];
	r = prefix_list_subtract(&list, &(struct prefix_list){.items = &hole, .nr = 1}, SIZE_MAX);
	if (r < 0 || prefix_list_sort(&list) < 0 ||
	    prefix_list_covering(&list, &hole.address, NULL))
		abort();
	return 0;
}

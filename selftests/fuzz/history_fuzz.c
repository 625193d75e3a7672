// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the entries of the history. Each line of the input is read as it is, and as the text of an
 * entry with the right name. A checkpoint over all of them must keep the newest.
 */
#include <stdint.h>
#include <stdlib.h>

#include "json.h"
#include "sync/daemon/entries.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = strndup(size ? (const char *)data : "", size);
	_cleanup_json_ json_t *parents = NULL, *content = NULL;
	struct entries set = {};
	char *rest = text;

	for (const char *line; (line = strsep(&rest, "\n"));) {
		struct log_mark mark = {strtoull(line, NULL, 10), line};
		const struct log_mark_list marks = {.items = &mark, .nr = 1};
		struct log_entry entry;

		if (log_entry_read(line, strlen(line), &entry) == 0 ||
		    log_entry_make("signature", line, &entry) == 0)
			entries_add(&set, &entry);
		if (entries_shared(&set, &marks) > set.nr)
			abort();
	}
	content = entries_checkpoint(&set, 0, &parents);
	if (json_array_size(parents) + json_array_size(set.checkpoints) < set.nr &&
	    set.nr < ENTRIES_RECENT)
		abort();
	entries_free(&set);
	return 0;
}

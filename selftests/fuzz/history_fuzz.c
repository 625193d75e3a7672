// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the entries of the history. Each line of the input is read as it is, and as the text of an
 * entry with the right name. A checkpoint over all of them must keep the newest, and the active
 * policy must be in its own ancestry.
 */
#include <stdint.h>
#include <stdlib.h>

#include "common/base/json.h"
#include "sync/ancestry.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = strndup(size ? (const char *)data : "", size);
	_cleanup_dict_ struct string_set parents = {};
	struct ancestry ancestry = {};
	struct entries set = {};
	char *rest = text;

	for (const char *line; (line = strsep(&rest, "\n"));) {
		struct log_entry *entry = log_entry_read(line, strlen(line));

		if (!entry)
			entry = log_entry_make("signature", line);
		if (entry)
			entries_add(&set, entry, 0);
	}
	if (entries_shared(&set, (struct slice){data, (uint16_t)size}) > set.nr)
		abort();
	ancestry_trace(&ancestry, &set);
	if (ancestry.activation && !ancestry_has(&ancestry, &ancestry.manifest.active.object))
		abort();
	ancestry_free(&ancestry);
	json_decref(entries_checkpoint(&set, 0, &parents));
	if (dict_size(&parents) + set.checkpoints.nr < set.nr && set.nr < LOG_RECENT)
		abort();
	entries_free(&set);
	return 0;
}

// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the readers of the audit log. The input is a file of the log. Each of its entries is also
 * a request and a reply, whose record must be one line that reads back. The entries are then joined
 * as the answers of two hosts, and each is tried as a whole answer too.
 */
#include <stdint.h>
#include <stdlib.h>

#include "api/control/audit_log.h"
#include "api/ops/operation.h"
#include "json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int collect_entry(json_t *entry, void *entries)
{
	return json_array_append(entries, entry);
}

static void record_again(const json_t *request)
{
	_cleanup_json_ json_t *entry = audit_begin("fuzz", request), *again = json_array();
	_cleanup_free_ char *line = NULL;

	if (!audit_end(entry, request))
		return;
	line = json_dumps(entry, JSON_COMPACT);
	if (!line || audit_lines(line, strlen(line), collect_entry, again) ||
	    json_array_size(again) != 1)
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_json_ json_t *entries = json_array(), *reply = json_object(), *result = NULL;
	_cleanup_json_ json_t *arguments = json_pack("{s:i}", "last", 5), *answers = NULL;
	const struct dfw_context context = {.local = true, .reply = reply};
	json_t *entry;
	size_t i;

	audit_lines((const char *)data, size, collect_entry, entries);
	answers = json_pack("[{s:s, s:{s:O}}, {s:s, s:{s:o}}]", "host", "a", "answer", "entries",
			    entries, "host", "b", "answer", "entries", json_deep_copy(entries));
	json_array_foreach (entries, i, entry) {
		record_again(entry);
		json_array_append_new(answers, json_pack("{s:s, s:o}", "host", "c", "answer",
							 json_deep_copy(entry)));
	}
	if (OPERATION(audit)->merge(&context, arguments, answers, &result) < 0 ||
	    json_array_size(result) > 5)
		abort();
	return 0;
}

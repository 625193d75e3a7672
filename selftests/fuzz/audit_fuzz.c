// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the readers of the audit log. The input is a file of the log. Each of its entries is also
 * a request and a reply, whose record must be one line that reads back. The entries are then joined
 * as the answers of two hosts, and each is tried as a whole answer too.
 */
#include <stdint.h>
#include <stdlib.h>

#include "api/control/audit_log.h"
#include "api/ops/audit.h"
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

/* Decodes a host's answer. One that is malformed stays empty. */
static struct host_audit_answer answer_of(struct arena *arena, const char *host, const json_t *json)
{
	struct host_audit_answer answer = {.origin.host = host,
					   .result = arena_new(arena, struct host_audit, 1)};

	record_decode(host_audit, json, arena, answer.result);
	return answer;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_json_ json_t *entries = json_array(), *reply = json_object();
	_cleanup_json_ json_t *all = json_pack("{s:O, s:O}", "entries", entries, "copies", entries);
	const struct audit_arguments arguments = {.last = 5, .failed = true};
	const struct dfw_context context = {.reply = reply};
	_cleanup_arena_ struct arena arena = {};
	struct host_audit_answers answers = {};
	json_t *entry;
	size_t i;

	log_set_level(LOG_CRIT);
	audit_lines((const char *)data, size, collect_entry, entries);
	answers.items = arena_new(&arena, struct host_audit_answer, json_array_size(entries) + 2);
	answers.items[answers.nr++] = answer_of(&arena, "a", all);
	answers.items[answers.nr++] = answer_of(&arena, "b", all);
	json_array_foreach (entries, i, entry) {
		record_again(entry);
		answers.items[answers.nr++] = answer_of(&arena, "c", entry);
	}
	if (audit_merge(&context, &arena, &arguments, &answers).nr > arguments.last)
		abort();
	return 0;
}

// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the readers of the audit log. The input has an entry on each line. Each entry is also
 * a request and a reply, whose record must read back. The entries are then joined
 * as the answers of two hosts, and each is tried as a whole answer too.
 */
#include <stdint.h>
#include <stdlib.h>

#include "libdfw/control/audit_log.h"
#include "ops/audit/audit.h"
#include "common/base/json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void collect_entries(const char *text, size_t size, json_t *entries)
{
	for (size_t at = 0, length; at < size; at += length + 1) {
		const char *end = memchr(text + at, '\n', size - at);

		length = end ? (size_t)(end - text) - at : size - at;
		json_array_append_new(entries, json_loadb(text + at, length, JSON_ALLOW_NUL, NULL));
	}
}

static void record_again(const json_t *message)
{
	_cleanup_audit_ struct audited_request audited = {};
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *json = NULL;
	struct rpc_request request;
	struct audit_entry again;
	struct rpc_reply reply;

	record_decode(rpc_request, message, &arena, &request);
	record_decode(rpc_reply, message, &arena, &reply);
	request.arguments = json_object_get(message, "arguments");
	audited = audit_begin("fuzz", &request);
	audit_end(&audited, &reply);
	json = record_encode(audit_entry, &audited.entry);
	if (record_decode(audit_entry, json, &arena, &again) < 0)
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
	constexpr uint64_t LAST = 5;
	const struct dfw_context context = {.reply = reply};
	_cleanup_arena_ struct arena arena = {};
	struct host_audit_answers answers = {};
	struct audit_lines lines = {};
	json_t *entry;
	size_t i;

	log_set_level(LOG_CRIT);
	collect_entries((const char *)data, size, entries);
	answers.items = arena_new(&arena, struct host_audit_answer, json_array_size(entries) + 2);
	answers.items[answers.nr++] = answer_of(&arena, "a", all);
	answers.items[answers.nr++] = answer_of(&arena, "b", all);
	json_array_foreach (entries, i, entry) {
		record_again(entry);
		answers.items[answers.nr++] = answer_of(&arena, "c", entry);
	}
	audit_merge(&context, &arena, &answers, &lines);
	if (audit_list(&context, &arena, &lines, LAST).nr > LAST)
		abort();
	return 0;
}

// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the reader of a host's answer about the flow log. Two hosts give the input. */
#include <stdint.h>
#include <stdlib.h>

#include "api/ops/flow_log.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_json_ json_t *text = json_stringn_nocheck(size ? (const char *)data : "", size);
	_cleanup_json_ json_t *answers =
		json_pack("[{s:s, s:{s:O}}, {s:n, s:{s:O}}]", "host", "a", "answer", "text", text,
			  "host", "answer", "text", text);
	_cleanup_json_ json_t *reply = json_object(), *found = NULL, *rows = NULL;
	_cleanup_json_ json_t *asked = json_pack("{s:s}", "sum_by", "tag");
	const struct dfw_context context = {.instance = "no-such-instance", .reply = reply};
	json_int_t more = 0;

	if (OPERATION(host_flow_log)->merge(&context, asked, answers, &found) < 0 ||
	    describe_coverage(found, json_object_get(reply, "missing"), WEEK_S) < 0)
		abort();
	rows = join_flow_log(context.instance, json_object_get(found, "rows"), NULL, 3, &more);
	if (json_array_size(rows) > 3)
		abort();
	return 0;
}

// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the merge of policies. The input is three texts, separated by NULs. The outline of each
 * must have all of its bytes. */
#include <stdlib.h>

#include "libdfw/model/policy/bundle.h"
#include "policy/edit/merge.h"
#include "policy/edit/outline.h"
#include "common/base/util.h"

static size_t item_bytes(const struct outline_item *item)
{
	size_t bytes = strlen(item->lead) + strlen(item->body) + strlen(item->opening) +
		       strlen(item->closing) + strlen(item->trail);

	list_for_each (child, &item->children)
		bytes += item_bytes(*child);
	return bytes;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_arena_ struct arena arena = {};
	const char *text = arena_copy(&arena, data, bytes), *end = text + bytes;
	struct policy_bundle bundles[3];
	struct merge_sides sides = {&bundles[0], &bundles[1], &bundles[2], bytes % 2};

	for (size_t i = 0; i < ARRAY_SIZE(bundles); i++) {
		struct outline outline = {};

		bundles[i] = bundle_of_text(&arena, "p", text);
		outline_add_file(&arena, &outline, "p", text);
		if (item_bytes(outline.files.items[0]) != strlen(text))
			abort();
		text = MIN(text + strlen(text) + 1, end);
	}
	merge_part(&arena, &sides, OPERATOR_PART);
	return 0;
}

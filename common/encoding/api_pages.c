// SPDX-License-Identifier: GPL-2.0
/* Knows how APIs and publishers of lists count their rows, and how they name a further page. */
#include "common/base/log.h"
#include "common/encoding/api_pages.h"

/* NetBox, Azure, Microsoft Graph, Google, AWS and others. */
static const char *const next_members[] = {
	"next",	     "nextLink",	"@odata.nextLink", "nextPageToken",
	"NextToken", "next_page_token", "has_more",
};

static bool names_next_page(const json_t *object)
{
	for (size_t i = 0; i < ARRAY_SIZE(next_members); i++) {
		const json_t *next = json_object_get(object, next_members[i]);

		if (json_string_length(next) > 0 || json_is_true(next))
			return true;
	}
	return false;
}

void api_pages_add(struct api_pages *pages, const json_t *document)
{
	const json_t *results = json_object_get(document, "results");
	const char *key;
	json_t *member;

	/* Spamhaus counts the lines of its lists in the last one. */
	if (streq(json_text(document, "type"), "metadata") && json_number(document, "records")) {
		pages->nr_stated += json_number(document, "records");
		return;
	}
	if (json_is_array(results)) {
		pages->nr_rows += (json_int_t)json_array_size(results);
		pages->nr_stated = json_number(document, "count");
	} else {
		pages->nr_rows++;
	}
	/* In a document without any array, "next" is a cell of a row. */
	pages->has_next = false;
	json_object_foreach ((json_t *)document, key, member)
		if (json_is_array(member))
			pages->has_next = names_next_page(document) ||
					  names_next_page(json_object_get(document, "links"));
}

int api_pages_check(const struct api_pages *pages, const char *file)
{
	if (pages->has_next)
		return fail(
			-EINVAL,
			"%s: it names a next page, so it is only a part of a longer list: append "
			"the other pages, in their order",
			file);
	if (pages->nr_stated > pages->nr_rows)
		return fail(
			-EINVAL,
			"%s: it has only %lld of the %lld rows that it counts: it is cut off, or "
			"lacks a page",
			file, (long long)pages->nr_rows, (long long)pages->nr_stated);
	return 0;
}

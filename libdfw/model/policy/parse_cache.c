// SPDX-License-Identifier: GPL-2.0
/* Parses equal texts only once. */
#include "libdfw/model/policy/parse_cache.h"

bool parse_cache_same_texts(const struct policy_bundle *a, const struct policy_bundle *b)
{
	if (!streq(a->main, b->main) || a->files.nr != b->files.nr)
		return false;
	for (size_t i = 0; i < a->files.nr; i++)
		if (!streq(a->files.items[i].name, b->files.items[i].name) ||
		    !streq(a->files.items[i].text, b->files.items[i].text))
			return false;
	return true;
}

static void release_parsed(void *data)
{
	struct parsed_texts *parsed = data;

	policy_free(parsed->policy);
	policy_errors_free(&parsed->errors);
}

const struct parsed_texts *parse_cache_get(struct arena *arena, struct parse_cache *cache,
					   const struct policy_bundle *bundle)
{
	struct parsed_texts *parsed;

	list_for_each (known, cache)
		if (parse_cache_same_texts(&(*known)->bundle, bundle))
			return *known;
	parsed = arena_new(arena, struct parsed_texts, 1);
	arena_on_free(arena, release_parsed, parsed);
	parsed->bundle.main = bundle->main;
	list_for_each (file, &bundle->files)
		*list_push(arena, &parsed->bundle.files) = *file;
	parsed->r = bundle_parse_texts(bundle, &parsed->policy, &parsed->errors);
	*list_push(arena, cache) = parsed;
	return parsed;
}

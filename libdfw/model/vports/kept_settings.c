// SPDX-License-Identifier: GPL-2.0
/* Marks the settings of a follower's vport that are the operator's. */
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "common/base/json.h"
#include "libdfw/model/vports/kept_settings.h"

const char *kept_word(struct arena *arena, const char *item)
{
	return arena_printf(arena, "%x", (unsigned int)hash_bytes(0, item, strlen(item)));
}

int spec_keep_learned(struct vport_spec *spec)
{
	const char *words = string_or(tags_get(spec->tags, spec->nr_tags, KEPT_TAG), "");
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *change = NULL;
	char address[ADDR_TEXT_LEN];

	if (!spec_follower(spec) || spec->nr_learned == 0)
		return 0;
	for (size_t i = 0; i < spec->nr_learned; i++)
		words = arena_printf(&arena, "%s %s", words,
				     kept_word(&arena, addr_format(&spec->learned[i], address)));
	change = json_pack("{s:{s:s}}", "tag_changes", KEPT_TAG, words + strspn(words, " "));
	return spec_read(spec, must_have(change));
}

// SPDX-License-Identifier: GPL-2.0
/* Spells the names and tags of NSX as dfw takes them. */
#include <ctype.h>

#include "import/nsx/spelling.h"
#include "common/base/utf8.h"
#include "libdfw/model/vports/tag_syntax.h"
#include "policy/policy.h"
#include "policy/tag_values.h"

#define SEGMENTS   "/infra/segments/"
#define WORD_BYTES 128
/* These would end a tag in some command, be a wildcard, or look like a slip. */
#define NOT_IN_VALUES ",;=#*\"'\\"
#define NOT_IN_KEYS   NOT_IN_VALUES "?["

static bool is_plain(struct arena *arena, const char *text, const char *forbidden)
{
	return text[0] && !strpbrk(text, forbidden) && !strchr("+-", text[0]) &&
	       strlen(text) <= WORD_BYTES && tag_is_verbatim(arena, text);
}

/* A hash keeps altered texts distinct. Like NSX's groups, it ignores case. */
static const char *altered(struct arena *arena, const char *text)
{
	char *word = arena_printf(arena, "%.*s", WORD_BYTES, text);

	for (char *at = word; *at; at++)
		if (!isalnum((unsigned char)*at) && (at == word || !strchr(".-", *at)))
			*at = '_';
	return arena_printf(arena, "%s-%08x", word, policy_rule_id("", arena_lower(arena, text)));
}

const char *nsx_spell_key(struct arena *arena, const char *text)
{
	const char *lower = arena_lower(arena, text);

	if (!is_plain(arena, text, NOT_IN_KEYS))
		text = altered(arena, text);
	if (tag_key_is_platforms(lower))
		return arena_printf(arena, "nsx-%s", text);
	return text;
}

const char *nsx_spell_value(struct arena *arena, const char *text)
{
	if (is_plain(arena, text, NOT_IN_VALUES))
		return text;
	return altered(arena, text);
}

struct string_entry nsx_spell_tag(struct arena *arena, const char *scope, const char *tag)
{
	if (!scope[0])
		return (struct string_entry){nsx_spell_key(arena, tag), NSX_TAG_PRESENT};
	if (!tag[0])
		return (struct string_entry){nsx_spell_key(arena, scope), NSX_TAG_PRESENT};
	return (struct string_entry){nsx_spell_key(arena, scope), nsx_spell_value(arena, tag)};
}

const char *nsx_spell_name(struct arena *arena, const char *text)
{
	char *name = arena_printf(arena, "%.*s", DFW_VPORT_NAME_LEN - 1, text[0] ? text : "_");

	for (char *at = name; *at; at++)
		if (!isalnum((unsigned char)*at) && !strchr(".-:", *at))
			*at = '_';
	return name;
}

const char *nsx_spell_namesake(struct arena *arena, const char *name, const char *identity)
{
	constexpr int room = DFW_VPORT_NAME_LEN - sizeof("-01234567");

	return arena_printf(arena, "%.*s-%08x", room, name,
			    policy_rule_id("", arena_lower(arena, identity)));
}

const char *nsx_spell_segment(struct arena *arena, const char *path)
{
	if (begins_with(path, SEGMENTS))
		path += strlen(SEGMENTS);
	return nsx_spell_value(arena, path);
}

/* A further value of a key joins the others. */
static void add_tag(struct arena *arena, struct string_map *tags, struct string_entry tag)
{
	char value[TAG_VALUE_BYTES];

	list_for_each (known, tags) {
		if (!streq(known->key, tag.key))
			continue;
		for (const char *rest = known->value; tag_next_value(&rest, value);)
			if (streq(value, tag.value))
				return;
		known->value =
			arena_printf(arena, "%s" TAG_VALUE_SEPARATOR "%s", known->value, tag.value);
		return;
	}
	*list_push(arena, tags) = tag;
}

struct string_map nsx_tags_of(const struct nsx_export *export, const struct nsx_vm *vm)
{
	struct arena *arena = &export->firewall->arena;
	const json_t *guest = json_object_get(vm->json, "guest_info"), *tag;
	const char *os = json_text_or(guest, "os_name", "");
	const char *computer = json_text_or(guest, "computer_name", "");
	struct string_map tags = {};
	size_t i;

	json_array_foreach (json_object_get(vm->json, "tags"), i, tag) {
		const char *scope = json_text_or(tag, "scope", ""),
			   *text = json_text_or(tag, "tag", "");

		if (scope[0] || text[0])
			add_tag(arena, &tags, nsx_spell_tag(arena, scope, text));
	}
	if (os[0])
		add_tag(arena, &tags, (struct string_entry){NSX_TAG_OS, nsx_spell_name(arena, os)});
	if (computer[0])
		add_tag(arena, &tags,
			(struct string_entry){NSX_TAG_COMPUTER, nsx_spell_name(arena, computer)});
	list_for_each (path, &vm->segments) {
		const char *project = nsx_project_of(arena, *path), *vpc = nsx_vpc_of(arena, *path);

		add_tag(arena, &tags,
			(struct string_entry){NSX_TAG_SEGMENT, nsx_spell_segment(arena, *path)});
		if (project)
			add_tag(arena, &tags,
				(struct string_entry){NSX_TAG_PROJECT,
						      nsx_spell_value(arena, project)});
		if (vpc)
			add_tag(arena, &tags,
				(struct string_entry){NSX_TAG_VPC, nsx_spell_value(arena, vpc)});
	}
	return tags;
}

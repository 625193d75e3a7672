// SPDX-License-Identifier: GPL-2.0
/* Parses and checks the tags that an operator gives a VM or a machine outside. */
#include "loader/vms/given_tags.h"
#include "common/base/log.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/vports/tag_syntax.h"
#include "policy/language/model.h"
#include "policy/tag_values.h"

static const char *present_value(const struct policy_vport *present, const char *key)
{
	return present ? tags_get(present->tags, present->nr_tags, key) : NULL;
}

static int parse_new_tag(struct given_tags *given, const char *key, const char *value,
			 struct string_entry *tag)
{
	const int r = tag_parse(given->arena, key, value, tag);

	if (r < 0)
		return r;
	return tag_spellings_check(given->spellings, &(struct string_map){.items = tag, .nr = 1});
}

/* What is no text is left for the decoder to refuse. */
static int parse_member(struct given_tags *given, const struct policy_vport *present,
			json_t *request, const char *member)
{
	json_t *tags = json_object_get(request, member), *value;
	_cleanup_json_ json_t *parsed = must_have(json_object());
	const char *key;

	json_object_foreach (tags, key, value) {
		struct string_entry tag = {key, json_string_value(value)};
		const bool is_new = tag.value && !streq(present_value(present, key), tag.value);

		if (is_new && !begins_with(key, OWN_PREFIX)) {
			const int r = parse_new_tag(given, key, tag.value, &tag);

			if (r < 0)
				return r;
		}
		if (json_object_get(parsed, tag.key))
			return fail_invalid("the tag %.80s is given twice", tag.key);
		json_object_set_new(parsed, tag.key,
				    tag.value ? json_string(tag.value) : json_incref(value));
	}
	if (json_is_object(tags))
		json_object_set(request, member, parsed);
	return 0;
}

static struct string_list values_of(struct arena *arena, const char *text)
{
	struct string_list values = {};
	char value[TAG_VALUE_BYTES];

	for (const char *rest = string_or(text, ""); tag_next_value(&rest, value);)
		*list_push(arena, &values) = tag_trim(arena, value);
	return values;
}

/* Returns the values of a tag after the request's additions and removals; NULL if none is left. */
static const char *values_after(struct arena *arena, const char *present, const json_t *request,
				const char *key)
{
	const struct string_list before = values_of(arena, present);
	const struct string_list added =
		values_of(arena, json_text(json_object_get(request, "add_values"), key));
	const struct string_list removed =
		values_of(arena, json_text(json_object_get(request, "remove_values"), key));
	struct string_list after = {};

	list_for_each (value, &before)
		if (!string_list_has(&removed, *value))
			*list_push(arena, &after) = *value;
	list_for_each (value, &added)
		string_list_add(arena, &after, *value);
	return after.nr ? strings_joined(arena, &after, TAG_VALUE_SEPARATOR) : NULL;
}

static int change_values(struct given_tags *given, const struct policy_vport *present,
			 const json_t *request, const char *member, json_t *changes)
{
	const char *key;
	json_t *value;

	json_object_foreach (json_object_get(request, member), key, value) {
		const char *before = present_value(present, key);
		const char *after = values_after(given->arena, before, request, key);

		if (json_object_get(request, "tags") ||
		    json_object_get(json_object_get(request, "tag_changes"), key))
			return fail_invalid("the tag %.80s is given twice", key);
		if (!streq(before, after))
			json_object_set_new(changes, key, after ? json_string(after) : json_null());
	}
	return 0;
}

static int spell_value_changes(struct given_tags *given, const struct policy_vport *present,
			       json_t *request)
{
	_cleanup_json_ json_t *changes = must_have(json_object());
	int r;

	if (!json_object_get(request, "add_values") && !json_object_get(request, "remove_values"))
		return 0;
	r = change_values(given, present, request, "add_values", changes);
	if (r == 0)
		r = change_values(given, present, request, "remove_values", changes);
	json_object_update(changes, json_object_get(request, "tag_changes"));
	json_object_set(request, "tag_changes", changes);
	json_object_del(request, "add_values");
	json_object_del(request, "remove_values");
	return r;
}

int given_tags_read(struct given_tags *given, const struct policy_vport *present,
		    const json_t **request)
{
	json_t *copy = arena_take_json(given->arena, must_have(json_copy((json_t *)*request)));
	int r = spell_value_changes(given, present, copy);

	if (r == 0)
		r = parse_member(given, present, copy, "tags");
	if (r == 0)
		r = parse_member(given, present, copy, "tag_changes");
	*request = copy;
	return r;
}

// SPDX-License-Identifier: GPL-2.0
/* Moves the long strings of a message behind its JSON, and back. */
#include <string.h>

#include "common/base/arena.h"
#include "common/base/json.h"
#include "libdfw/control/attachments.h"
#include "common/base/utf8.h"

/* ---- Writing --------------------------------------------------------------------------------- */

struct attachments {
	LIST_OF(const json_t *); /* malloc'd */
	size_t bytes;
	bool has_nul; /* some string could be taken for a placeholder, or for two attachments */
};

static json_t *detach_string(const json_t *string, struct attachments *attachments)
{
	const size_t bytes = json_string_length(string);

	if (strlen(json_string_value(string)) != bytes)
		attachments->has_nul = true;
	if (bytes < ATTACHMENT_MIN_BYTES)
		return NULL;
	*list_push(NULL, attachments) = string;
	attachments->bytes += 1 + bytes;
	return must_have(json_stringn("", 1));
}

/* Returns a copy with placeholders, or NULL if the value has no long string. */
static json_t *detach(json_t *value, struct attachments *attachments)
{
	json_t *copy = NULL, *item, *changed;
	const char *key;
	size_t index;

	if (json_is_string(value))
		return detach_string(value, attachments);
	json_object_foreach (value, key, item) {
		changed = detach(item, attachments);
		if (changed && !copy)
			copy = must_have(json_copy(value));
		if (changed)
			json_object_set_new(copy, key, changed);
	}
	json_array_foreach (value, index, item) {
		changed = detach(item, attachments);
		if (changed && !copy)
			copy = must_have(json_copy(value));
		if (changed)
			json_array_set_new(copy, index, changed);
	}
	return copy;
}

char *attachments_dump(const json_t *json, size_t *bytes)
{
	struct attachments attachments = {};
	_cleanup_json_ json_t *head = detach((json_t *)json, &attachments);
	char *message;

	if (!head || attachments.has_nul) {
		free(attachments.items);
		return must_have(json_compact(json, bytes));
	}
	message = must_have(json_compact(head, bytes));
	message = must_have(realloc(message, *bytes + attachments.bytes + 1));
	list_for_each (string, &attachments) {
		memcpy(message + *bytes + 1, json_string_value(*string),
		       json_string_length(*string) + 1);
		*bytes += 1 + json_string_length(*string);
	}
	free(attachments.items);
	return message;
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* The unread part of a message. Unless it is empty, it begins with a NUL. */
struct unread {
	const char *start, *end;
};

static bool attach_string(json_t *placeholder, struct unread *unread)
{
	const char *text;
	size_t bytes;

	if (unread->start == unread->end)
		return false;
	text = unread->start + 1;
	bytes = strnlen(text, (size_t)(unread->end - text));
	unread->start = text + bytes;
	return utf8_valid(text, bytes) && json_string_setn_nocheck(placeholder, text, bytes) == 0;
}

/* Fills the placeholders. Returns false if an attachment is missing or is not UTF-8. */
static bool attach(json_t *value, struct unread *unread)
{
	const char *key;
	size_t index;
	json_t *item;

	if (json_string_length(value) == 1 && !json_string_value(value)[0])
		return attach_string(value, unread);
	json_object_foreach (value, key, item)
		if (!attach(item, unread))
			return false;
	json_array_foreach (value, index, item)
		if (!attach(item, unread))
			return false;
	return true;
}

json_t *attachments_load(const char *message, size_t bytes)
{
	const size_t json_bytes = strnlen(message, bytes);
	struct unread unread = {message + json_bytes, message + bytes};
	_cleanup_json_ json_t *json = json_loadb(message, json_bytes, JSON_ALLOW_NUL, NULL);

	if (json_bytes < bytes && !(attach(json, &unread) && unread.start == unread.end))
		return NULL;
	return TAKE_PTR(json);
}

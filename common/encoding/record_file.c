// SPDX-License-Identifier: GPL-2.0
/* Reads and writes a file that holds one typed record. */
#include "common/encoding/record_file.h"
#include "common/base/file.h"
#include "common/base/log.h"

#define FILE_BYTES_MAX (16 << 20)

int value_load(const struct value_type *type, const char *path, struct arena *arena, void *value)
{
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	json_error_t error;
	size_t bytes;
	int r = file_read(path, FILE_BYTES_MAX, &text, &bytes);

	value_clear(type, value);
	if (r < 0)
		return r;
	json = json_loadb(text, bytes, 0, &error);
	if (!json)
		return fail(-EBADMSG, "%s:%d:%d: %s", path, error.line, error.column, error.text);
	r = value_decode(type, json, NULL, arena, value);
	if (r < 0)
		return fail(-EBADMSG, "%s: %s", path, failure_text(r));
	return 0;
}

int json_save(const char *path, const json_t *json, size_t flags)
{
	_cleanup_free_ char *text = must_have(json_dumps(json, flags));

	return file_replace(path, text, strlen(text));
}

int value_save(const struct value_type *type, const char *path, const void *value)
{
	_cleanup_json_ json_t *json = value_encode(type, value, NULL);

	return json_save(path, json, JSON_INDENT(2));
}

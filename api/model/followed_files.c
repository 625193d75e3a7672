// SPDX-License-Identifier: GPL-2.0
/* Keeps the files that dfw-follow writes in a policy when an operator replaces the other files. */
#include "followed_files.h"
#include "json.h"
#include "log.h"
#include "rule_edit.h"

#define ADDED_MARK    " # placed by dfw\n"
#define ADDED_INCLUDE "include \"%s\"" ADDED_MARK

size_t bundle_nr_followed(const json_t *bundle)
{
	const json_t *file;
	size_t i, nr = 0;

	json_array_foreach (json_object_get(bundle, "files"), i, file)
		if (file_is_followed(json_text(file, "name")))
			nr++;
	return nr;
}

int bundle_check_followed(const json_t *edited, const json_t *active)
{
	const json_t *file;
	size_t i;

	json_array_foreach (json_object_get(active, "files"), i, file) {
		const char *name = json_text(file, "name");
		const json_t *text = file_is_followed(name)
					     ? bundle_text(json_object_get(edited, "files"), name)
					     : NULL;

		if (text && !json_equal(text, json_object_get(file, "text")))
			return fail(-EINVAL, "dfw-follow writes %s: change it on its platform",
				    name);
	}
	return 0;
}

/* Whether one of the operator's files has the statement `include "name"`. */
static bool is_included(const json_t *files, const char *name)
{
	const json_t *file;
	size_t i;

	json_array_foreach (files, i, file) {
		const char *text = json_text_or(file, "text", "");

		if (file_is_followed(json_text(file, "name")))
			continue;
		for (const char *at = text; (at = strstr(at, "include")); at++) {
			const char *line = memrchr(text, '\n', (size_t)(at - text)) ?: text;
			const char *quote = at + 7 + strspn(at + 7, " \t");

			if (*quote == '"' && strncmp(quote + 1, name, strlen(name)) == 0 &&
			    quote[1 + strlen(name)] == '"' &&
			    !memchr(line, '#', (size_t)(at - line)))
				return true;
		}
	}
	return false;
}

/* Removes the includes that an earlier call has added, so that they stay at the end. */
static void remove_added_includes(json_t *file, const char *name)
{
	_cleanup_json_ json_t *line = json_sprintf(ADDED_INCLUDE, name);
	const char *text = json_text_or(file, "text", "");
	const char *at = line ? strstr(text, json_string_value(line)) : NULL;

	if (at && (at == text || at[-1] == '\n'))
		json_object_set_new(
			file, "text",
			json_pack("s%+", text, (size_t)(at - text), at + json_string_length(line)));
}

int bundle_fix_followed_order(json_t *bundle)
{
	json_t *text = file_to_change(bundle, json_text(bundle, "main"));
	const char *mark;
	int r = 0;

	if (!text)
		return -ENOMEM;
	while (r == 0 && (mark = strstr(json_string_value(text), ADDED_MARK)))
		r = splice_text(text, mark, mark + strlen(ADDED_MARK), json_string("\n"));
	return r;
}

/* Appends an include to the main file. The JSON form has none, so it gets a main file above it. */
static int append_include(json_t *bundle, json_t **top, const char *name)
{
	const char *text = json_text(*top, "text"), *own = json_text(*top, "name");
	const char *start = text + (strncmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0);

	if (start[strspn(start, " \t\r\n")] == '{') {
		*top = json_pack("{s:s+, s:o}", "name", own, ".dfw", "text",
				 json_sprintf("include \"%s\"\n", basename(own)));
		if (json_array_insert_new(json_object_get(bundle, "files"), 0, *top) < 0 ||
		    json_object_set(bundle, "main", json_object_get(*top, "name")) < 0)
			return -ENOMEM;
		text = json_text(*top, "text");
	}
	return json_object_set_new(*top, "text",
				   json_sprintf("%s%s" ADDED_INCLUDE, text,
						*text && text[strlen(text) - 1] != '\n' ? "\n" : "",
						name));
}

/* Copies the operator's files into `files`. Returns the copy of the main file, or NULL. */
static json_t *copy_own_files(const json_t *bundle, json_t *files)
{
	_cleanup_free_ char *wanted = bundle_resolve(NULL, json_text_or(bundle, "main", ""));
	json_t *file, *top = NULL;
	size_t i;

	json_array_foreach (json_object_get(bundle, "files"), i, file) {
		_cleanup_free_ char *path = bundle_resolve(NULL, json_text_or(file, "name", ""));
		json_t *copy = file_is_followed(path) ? NULL : json_copy(file);

		if (json_array_append_new(files, copy) == 0 && !top && path && wanted &&
		    strcmp(path, wanted) == 0)
			top = copy;
	}
	json_array_foreach (json_object_get(bundle, "files"), i, file)
		if (file_is_followed(json_text(file, "name")))
			remove_added_includes(top, json_text(file, "name"));
	if (json_text(top, "name") && json_text(top, "text"))
		return top;
	return NULL;
}

/* Adds the followers' files of `active` to `result`, with an include for each that lacks one.
 * `last` selects the files whose tiers belong at the end of the policy, or else the others. 
 * Returns 0 or -1. */
static int add_followed(json_t *result, json_t **top, const json_t *active, bool last)
{
	json_t *files = json_object_get(result, "files"), *file;
	size_t i;

	json_array_foreach (json_object_get(active, "files"), i, file) {
		const char *name = json_text(file, "name");

		if (!file_is_followed(name) || (strstr(name, FOLLOWED_LAST) != NULL) != last)
			continue;
		if (!is_included(files, name)) {
			if (!*json_text_or(file, "text", ""))
				continue;
			if (append_include(result, top, name) < 0)
				return -1;
		}
		if (json_array_append(files, file) < 0)
			return -1;
	}
	return 0;
}

/* An operator may include a follower's file before the follower has written it. Adds each such file
 * of `bundle` to `files`, empty. Returns 0 or -1. */
static int add_placeholders(json_t *files, const json_t *bundle)
{
	const json_t *file;
	size_t i;

	json_array_foreach (json_object_get(bundle, "files"), i, file) {
		const char *name = json_text(file, "name");

		if (!file_is_followed(name) || bundle_text(files, name) ||
		    !is_included(files, name))
			continue;
		if (json_array_append_new(files,
					  json_pack("{s:s, s:s}", "name", name, "text", "")) < 0)
			return -1;
	}
	return 0;
}

json_t *bundle_with_followed(const json_t *bundle, const json_t *active)
{
	_cleanup_json_ json_t *files = json_array();
	_cleanup_json_ json_t *result =
		json_pack("{s:O*, s:O*}", "main", json_object_get(bundle, "main"), "files",
			  json_object_get(bundle, "files"));
	json_t *top = NULL;

	if (bundle_nr_followed(bundle) || bundle_nr_followed(active))
		top = copy_own_files(bundle, files);
	if (!top)
		return TAKE_PTR(result);
	if (json_object_set(result, "files", files) < 0 ||
	    add_followed(result, &top, active, false) < 0 ||
	    add_followed(result, &top, active, true) < 0 || add_placeholders(files, bundle) < 0)
		return NULL;
	return TAKE_PTR(result);
}

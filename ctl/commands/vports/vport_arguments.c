// SPDX-License-Identifier: GPL-2.0
/* Turns the options that describe a vport into the arguments of an operation. */
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/word_list.h"
#include "ctl/cli/client.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"
#include "ctl/cli/value.h"
#include "ctl/commands/vports/vport.h"
#include "libdfw/model/vports/tag_syntax.h"
#include "policy/tag_values.h"

static bool has_value(const json_t *list, const json_t *value)
{
	const json_t *item;
	size_t i;

	json_array_foreach (list, i, item)
		if (json_equal(item, value))
			return true;
	return false;
}

/* Returns the value in dfwd's canonical form, so that values can be compared. NULL: not UTF-8. */
static json_t *value_json(const struct vport_field *field, const char *text)
{
	json_t *json = json_string(text);
	union vport_element element = {};

	if (!field->max || !json || is_change(text) || field->kind->read(json, &element) < 0)
		return json;
	json_decref(json);
	return field->kind->json(&element);
}

static enum exit_status take_list(const struct invocation *call, const struct vport_field *field,
				  json_t *arguments)
{
	json_t *list = json_array();
	const char *text;

	json_object_set_new(arguments, field->key, list);
	for (size_t n = 0; (text = given_nth(call, field->option, n)); n++) {
		_cleanup_json_ json_t *value = text[0] ? value_json(field, text) : NULL;

		if (value && has_value(list, value))
			return input_error("%s: '%s' is given twice", field->option, text);
		if (value)
			json_array_append(list, value);
	}
	if (field->kind->set || json_array_size(list) <= field->max)
		return EXIT_DONE;
	return input_error("%s: a vport has at most %u %s", field->option, field->max,
			   field->kind->plural);
}

/* Adds one value of --tag to `tags`: "k=v" and "+k=v" set the tag, and "-k" stores null. */
static enum exit_status take_tag(const char *text, json_t *tags)
{
	const char *body = is_change(text) ? text + 1 : text;
	_cleanup_arena_ struct arena arena = {};
	struct string_entry tag;
	int r;

	log_set_level(LOG_CRIT); /* keep fail() from printing the error, too */
	if (text[0] == '-')
		r = tag_parse(&arena, body, NULL, &tag);
	else
		r = tag_parse_text(&arena, body, &tag);
	log_set_level(LOG_INFO);
	if (r < 0)
		return input_error("--tag: %s", failure_text(r));
	if (json_object_get(tags, tag.key))
		return input_error("--tag: '%s' is given twice", tag.key);
	if (json_object_set_new(tags, tag.key, tag.value ? json_string(tag.value) : json_null()) ==
	    0)
		return EXIT_DONE;
	return input_error("--tag: '%s' is not UTF-8 text", text);
}

enum exit_status vport_take_tags(const struct invocation *call, json_t *arguments)
{
	_cleanup_json_ json_t *plain = json_object(), *changes = json_object();
	enum exit_status status = EXIT_DONE;
	const char *value;

	for (size_t n = 0; status == EXIT_DONE && (value = given_nth(call, "--tag", n)); n++) {
		_cleanup_free_ char *copy = must_have(strdup(value));
		char *rest = copy, *text;

		/* Split "a=b,c=d" into two tags, since that is how listings print them. */
		while (status == EXIT_DONE && (text = strsep(&rest, ",")))
			status = take_tag(text, is_change(text) ? changes : plain);
	}
	if (status != EXIT_DONE)
		return status;
	if (json_object_size(plain) && json_object_size(changes))
		return input_error(
			"--tag: KEY=VALUE names all tags of the vport, +KEY=VALUE and -KEY change "
			"single ones: use one of the two");
	if (json_object_size(plain))
		json_object_set(arguments, "tags", plain);
	if (json_object_size(changes))
		json_object_set(arguments, "tag_changes", changes);
	return EXIT_DONE;
}

static enum exit_status take_values(const struct invocation *call, const char *option,
				    const char *member, json_t *arguments)
{
	_cleanup_json_ json_t *values = json_object();
	_cleanup_arena_ struct arena arena = {};
	const char *text;

	for (size_t n = 0; (text = given_nth(call, option, n)); n++) {
		char *value = arena_strdup(&arena, text);
		const char *key = strsep(&value, "=");

		if (!value)
			return input_error("%s: '%s' is not KEY=VALUE", option, text);
		if (json_text(values, key))
			value = arena_printf(&arena, "%s" TAG_VALUE_SEPARATOR "%s",
					     json_text(values, key), value);
		json_object_set_new(values, key, json_string(value));
	}
	json_object_del(arguments, member);
	if (json_object_size(values))
		json_object_set(arguments, member, values);
	return EXIT_DONE;
}

enum exit_status vport_take_values(const struct invocation *call, json_t *arguments)
{
	const enum exit_status status = take_values(call, "--add-value", "add_values", arguments);

	if (status != EXIT_DONE)
		return status;
	return take_values(call, "--remove-value", "remove_values", arguments);
}

static enum exit_status take_field(const struct invocation *call, const struct vport_field *field,
				   json_t *arguments)
{
	const char *text = field->option ? given_value(call, field->option) : NULL;

	if (!text)
		return EXIT_DONE;
	if (!field->kind)
		return vport_take_tags(call, arguments);
	if (field->max || field->kind->set)
		return take_list(call, field, arguments);
	if (json_object_set_new(arguments, field->key, value_json(field, text)) == 0)
		return EXIT_DONE;
	return input_error("%s: '%s' is not UTF-8 text", field->option, text);
}

enum exit_status vport_arguments(const struct invocation *call, json_t *arguments)
{
	json_t *others = given_arguments(call, call->command->operation);
	enum exit_status status = EXIT_DONE;

	for (size_t i = 0; i < nr_vport_fields && status == EXIT_DONE; i++) {
		status = take_field(call, &vport_fields[i], arguments);
		json_object_del(others, vport_fields[i].key);
	}
	json_object_update_missing_new(arguments, others);
	return status;
}

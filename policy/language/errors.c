// SPDX-License-Identifier: GPL-2.0
/* Collects and prints a policy's errors with their source locations. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "policy/language/parser.h"
#include "common/base/util.h"
#include "policy/language/words.h"

/* Replaces control characters and invalid UTF-8 with '?'. Messages quote the input and may cut it
 * inside a character. Control characters could command a terminal, and JSON cannot carry invalid
 * UTF-8. */
static void make_printable(char *text)
{
	unsigned char *from = (unsigned char *)text, *to = from;
	size_t bytes = strlen(text);

	while (bytes) {
		size_t length = character_length(from, bytes);

		if (length && !control_length(from)) {
			memmove(to, from, length);
			to += length;
		} else {
			*to++ = '?';
			/* One '?' also covers the continuation bytes. */
			length = 1;
			while ((from[length] & 0xc0) == 0x80)
				length++;
		}
		from += length;
		bytes -= length;
	}
	*to = '\0';
}

void errors_add(struct policy_errors *errors, const struct place *place, const char *format, ...)
{
	_cleanup_free_ char *copy = NULL;
	_cleanup_free_ char *text = NULL;
	va_list arguments;

	if (errors->nr < POLICY_MAX_ERRORS && !errors->list)
		errors->list = calloc(POLICY_MAX_ERRORS, sizeof(*errors->list));
	if (errors->nr < POLICY_MAX_ERRORS && errors->list) {
		copy = strdup(string_or(place->file, ""));
		va_start(arguments, format);
		if (vasprintf(&text, format, arguments) < 0)
			text = NULL;
		va_end(arguments);
	}
	if (!copy || !text) {
		errors->nr_unreported++;
		return;
	}
	make_printable(copy);
	make_printable(text);
	errors->list[errors->nr++] = (struct policy_error){
		.file = TAKE_PTR(copy),
		.line = place->line,
		.column = place->column,
		.text = TAKE_PTR(text),
	};
}

void policy_errors_free(struct policy_errors *errors)
{
	for (size_t i = 0; i < errors->nr; i++) {
		free(errors->list[i].file);
		free(errors->list[i].text);
	}
	free(errors->list);
	*errors = (struct policy_errors){0};
}

void policy_errors_print(const struct policy_errors *errors, FILE *out)
{
	for (size_t i = 0; i < errors->nr; i++) {
		const struct policy_error *error = &errors->list[i];

		if (*error->file)
			fprintf(out, "%s:", error->file);
		if (error->line)
			fprintf(out, "%u:%u:", error->line, error->column);
		fprintf(out, "%s%s\n", *error->file || error->line ? " " : "", error->text);
	}
	if (errors->nr_unreported)
		fprintf(out, "%zu more errors are not shown\n", errors->nr_unreported);
}

void parser_error(struct parser *parser, const struct place *place, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list arguments;

	/* Beyond the limit, errors are only counted, so that a file full of errors stays cheap to
	 * parse. */
	if (parser_errors_full(parser)) {
		parser->errors->nr_unreported++;
		return;
	}
	va_start(arguments, format);
	if (vasprintf(&text, format, arguments) < 0)
		text = NULL;
	va_end(arguments);
	if (!text)
		parser->errors->nr_unreported++;
	else if (place->path && *place->path)
		errors_add(parser->errors, place, "%s: %s", place->path, text);
	else
		errors_add(parser->errors, place, "%s", text);
}

const char *parser_place_text(struct parser *parser, const struct place *place)
{
	struct arena *arena = &parser->policy->arena;

	if (place->path)
		return arena_printf(arena, "%s %s", place->file, place->path);
	return arena_printf(arena, "%s:%u:%u", place->file, place->line, place->column);
}

// SPDX-License-Identifier: GPL-2.0
/* Prints dfwctl's error messages, and remembers them for the output of -j. */
#include <stdarg.h>

#include "libdfw/model/errors.h"
#include "ctl/cli/command.h"
#include "ctl/cli/error_output.h"
#include "common/base/util.h"

#define MESSAGES_MAX 65536 /* bytes; bounded since `watch` runs for days */

/* All error messages so far, one per line. -j prints them if there is no other output. */
static char *messages;
static json_t *coded; /* the error code of the latest failed reply, with its parameters */
static bool quiet;

void remember_error(const char *text)
{
	char *all;

	if (messages && strlen(messages) + strlen(text) > MESSAGES_MAX)
		return;
	if (asprintf(&all, "%s%s%s", string_or(messages, ""), messages ? "\n" : "", text) < 0)
		return;
	free(messages);
	messages = all;
}

void print_error(const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	if (vasprintf(&text, format, args) < 0)
		text = NULL;
	va_end(args);
	if (!quiet)
		fprintf(stderr, "dfwctl: %s\n", string_or(text, "no memory"));
	if (text)
		remember_error(text);
}

void print_error_line(const char *text)
{
	if (!quiet)
		fprintf(stderr, "%s\n", text);
	remember_error(text);
}

void remember_code(const json_t *reply)
{
	_cleanup_arena_ struct arena arena = {};
	struct coded_error error;

	record_decode(coded_error, reply, &arena, &error);
	json_decref(coded);
	coded = record_encode(coded_error, &error);
}

void error_output_mute(bool yes)
{
	quiet = yes;
}

char *error_output_take(void)
{
	json_decref(TAKE_PTR(coded));
	return TAKE_PTR(messages);
}

json_t *error_output_json(int status)
{
	json_t *json = json_pack("{s:o, s:i}", "error",
				 json_string(messages) ?: json_string("failed"), "status", status);

	json_object_update(json, coded);
	return json;
}

void error_output_free(void)
{
	free(error_output_take());
}

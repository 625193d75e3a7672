// SPDX-License-Identifier: GPL-2.0
/* Keeps the code and the arguments of the latest failure, and makes texts from them. */
#include <errno.h>
#include <stdio.h>

#include "libdfw/model/errors.h"

#define HIDDEN	     "(outside your scope)"
#define NAME_BYTES   256
#define DETAIL_BYTES 2048

#define ERROR_NAME(symbol, name, ...) [ERROR_##symbol] = name,
ENUM_DEFINE(error_code, ERRORS(ERROR_NAME));
RECORD_DEFINE(error_arguments, ERROR_ARGUMENTS_FIELDS);
RECORD_DEFINE(coded_error, CODED_ERROR_FIELDS);

static const struct {
	int r;
	bool transient;
	const char *text;
} kinds[] = {
#define ERROR_KIND(symbol, name, number, transient, text) {-(number), transient, text},
	ERRORS(ERROR_KIND)};

/* The latest failure that has a code. It is valid until another failure replaces its text. */
static struct {
	unsigned long serial;
	struct coded_error error;
	char vport[NAME_BYTES], group[NAME_BYTES], tier[NAME_BYTES], detail[DETAIL_BYTES];
} latest;

/* ---- Texts ----------------------------------------------------------------------------------- */

static const char *argument_text(struct arena *arena, const json_t *value)
{
	if (json_is_integer(value))
		return arena_printf(arena, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
	return string_or(json_string_value(value), HIDDEN);
}

/* Replaces each {NAME} in the template by that argument. */
static const char *render(struct arena *arena, const struct coded_error *error)
{
	_cleanup_json_ json_t *arguments = record_encode(error_arguments, &error->about);
	const char *rest = kinds[error->code].text, *text = "", *brace;

	while ((brace = strchr(rest, '{'))) {
		const size_t length = strcspn(brace + 1, "}");
		const json_t *value = json_object_getn(arguments, brace + 1, length);

		text = arena_printf(arena, "%s%.*s%s", text, (int)(brace - rest), rest,
				    argument_text(arena, value));
		rest = brace + length + strlen("{}");
	}
	return arena_printf(arena, "%s%s", text, rest);
}

const char *error_redact(struct arena *arena, struct coded_error *error,
			 const struct audience *audience)
{
	_cleanup_json_ json_t *visible =
		value_encode(&type_error_arguments, &error->about, audience);
	const struct error_arguments all = error->about;

	record_decode(error_arguments, visible, arena, &error->about);
	/* If any argument was hidden, drop the detail too, since it may describe that object. */
	if (!record_equal(error_arguments, &all, &error->about))
		error->about.detail = NULL;
	return render(arena, error);
}

/* ---- Failing --------------------------------------------------------------------------------- */

/* Copies a text, which may be NULL or the buffer itself. */
static const char *keep_text(char *buffer, size_t bytes, const char *text)
{
	if (text != buffer)
		snprintf(buffer, bytes, "%s", string_or(text, ""));
	return buffer;
}

int with_code(const struct coded_error *error, int r)
{
	const struct error_arguments *about = &error->about;

	latest.serial = failure_serial(r);
	latest.error.code = error->code;
	/* A positional initialiser, so that the compiler warns if a new member is not copied. */
	latest.error.about = (struct error_arguments){
		keep_text(latest.vport, NAME_BYTES, about->vport),
		keep_text(latest.group, NAME_BYTES, about->group),
		keep_text(latest.tier, NAME_BYTES, about->tier),
		about->generation,
		keep_text(latest.detail, DETAIL_BYTES, about->detail),
	};
	return r;
}

int fail_with(const struct coded_error *error)
{
	_cleanup_arena_ struct arena arena = {};

	return with_code(error, fail(kinds[error->code].r, "%s", render(&arena, error)));
}

int fail_detail(enum error_code code, const char *format, ...)
{
	char detail[DETAIL_BYTES];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(detail, sizeof(detail), format, arguments);
	va_end(arguments);
	return fail_with(&(struct coded_error){.code = code, .about.detail = detail});
}

int as_invalid(int r)
{
	if (r >= 0 || r == -ENOMEM)
		return r;
	return with_code(CODED(INVALID, .detail = failure_text(r)), r);
}

struct coded_error failure_error(int r)
{
	if (latest.serial && latest.serial == failure_serial(r))
		return latest.error;
	switch (-r) {
	case EBUSY:
	case EAGAIN:
		return *CODED(BUSY);
	case ENOMEM:
		return *CODED(NO_MEMORY);
	case ENOLINK:
		return *CODED(LOCKOUT);
	case ECONNREFUSED:
	case ECONNRESET:
	case ENOTCONN:
	case ETIMEDOUT:
		return *CODED(DAEMON_DOWN);
	case EHOSTUNREACH:
		return *CODED(HOST_SILENT);
	default:
		return *CODED(OTHER);
	}
}

struct saved_failure failure_save(struct arena *arena, int r)
{
	const struct coded_error error = failure_error(r);
	struct saved_failure saved = {.r = r, .text = arena_strdup(arena, failure_text(r))};

	record_copy(coded_error, arena, &saved.error, &error);
	return saved;
}

int failure_restore(const struct saved_failure *saved)
{
	return with_code(&saved->error, fail(saved->r, "%s", saved->text));
}

/* ---- Reading errors -------------------------------------------------------------------------- */

bool error_is_transient(enum error_code code)
{
	return kinds[code].transient;
}

enum error_code reply_code(const json_t *reply)
{
	const int code = enum_parse(&type_error_code, json_text(reply, "code"));

	if (code < 0)
		return ERROR_OTHER;
	return (enum error_code)code;
}

void reply_set_error(json_t *reply, const struct coded_error *error, const char *text)
{
	json_object_del(reply, "code");
	json_object_del(reply, "about");
	json_object_set_new(reply, "error", record_encode(string, &text));
	json_object_update_new(reply, record_encode(coded_error, error));
}

void reply_set_failure(json_t *reply, int r)
{
	const struct coded_error error = failure_error(r);

	reply_set_error(reply, &error, failure_text(r));
}

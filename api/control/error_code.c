// SPDX-License-Identifier: GPL-2.0
/* Converts between the error codes of replies, their names in JSON, and errnos. */
#include <errno.h>

#include "error_code.h"

ENUM_DEFINE(error_code, [ERROR_OTHER] = "unknown", [ERROR_FORBIDDEN] = "forbidden",
	    [ERROR_LOCKOUT] = "lockout", [ERROR_PRECONDITION] = "precondition",
	    [ERROR_STALE] = "stale", [ERROR_HOST_DOWN] = "host-down");

static const struct {
	enum error_code code;
	int r;
} errnos[] = {
	{ERROR_LOCKOUT, -ENOLINK},
	{ERROR_PRECONDITION, -ECANCELED},
};

enum error_code error_code_of(int r)
{
	for (size_t i = 0; i < ARRAY_SIZE(errnos); i++)
		if (errnos[i].r == r)
			return errnos[i].code;
	return ERROR_OTHER;
}

int error_code_errno(enum error_code code, int fallback)
{
	for (size_t i = 0; i < ARRAY_SIZE(errnos); i++)
		if (errnos[i].code == code)
			return errnos[i].r;
	return fallback;
}

enum error_code reply_code(const json_t *reply)
{
	const int code = enum_parse(&type_error_code, json_text(reply, "code"));

	if (code < 0)
		return ERROR_OTHER;
	return (enum error_code)code;
}

void reply_set_code(json_t *reply, enum error_code code)
{
	if (code != ERROR_OTHER)
		json_object_set_new(reply, "code", record_encode(error_code, &code));
}

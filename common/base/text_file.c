// SPDX-License-Identifier: GPL-2.0
/* Tells UTF-8 text from the other forms in which a file may have been saved. */
#include "common/base/file.h"
#include "common/base/log.h"
#include "common/base/text_file.h"
#include "common/base/utf8.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static const struct {
	const char *start, *cause;
} other_forms[] = {
	{"\xff\xfe", "UTF-16: save it as UTF-8"},
	{"\xfe\xff", "UTF-16: save it as UTF-8"},
	{"PK\x03\x04", "a ZIP archive or a workbook: unpack it, or save the sheet as CSV in UTF-8"},
	{"\xd0\xcf\x11\xe0", "a workbook: save the sheet as CSV in UTF-8"},
	{"\x1f\x8b", "compressed by gzip: unpack it"},
};

size_t text_mark_bytes(const char *text)
{
	return begins_with(text, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0;
}

size_t text_line_bytes(const char *text, const char *end)
{
	const char *at = text;

	while (at < end && *at != '\n' && *at != '\r')
		at++;
	/* A writer that adds its own CR to CRLF gives two. */
	if (at < end && (begins_with(at, "\r\n") || begins_with(at, "\r\r\n")))
		at = strchr(at, '\n');
	return (size_t)(MIN(at + 1, end) - text);
}

void text_end_lines(char *text, size_t bytes)
{
	const char *end = text + bytes;

	while (text < end) {
		text += text_line_bytes(text, end);
		if (text[-1] == '\r')
			text[-1] = '\n';
	}
}

size_t text_tidy(char *text, size_t bytes)
{
	size_t kept = 0;

	text_end_lines(text, bytes);
	for (size_t i = text_mark_bytes(text); i < bytes; i++)
		if (text[i] != '\r')
			text[kept++] = text[i];
	text[kept] = '\0';
	return kept;
}

int text_check_plain(const char *file, const char *text, size_t bytes)
{
	for (size_t i = 0; i < ARRAY_SIZE(other_forms); i++)
		if (begins_with(text, other_forms[i].start))
			return fail(-EINVAL, "%s: the file is %s", file, other_forms[i].cause);
	if (strlen(text) < bytes)
		return fail(-EINVAL, "%s:%zu: the line has a NUL, as UTF-16 does: save it as UTF-8",
			    file, file_nul_line(text, bytes));
	return 0;
}

int text_check_utf8(const char *file, const char *text, size_t bytes)
{
	const int r = text_check_plain(file, text, bytes);
	const char *end = text + bytes;
	unsigned int line = 1;

	if (r < 0 || utf8_valid(text, bytes))
		return r;
	for (; utf8_valid(text, text_line_bytes(text, end)); line++)
		text += text_line_bytes(text, end);
	return fail(-EINVAL, "%s:%u: the text is not UTF-8: save it in that encoding", file, line);
}

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TEXT_FILE_H
#define DFW_TEXT_FILE_H

/* Text as editors and other systems save it. Each `text` is followed by a NUL. */

#include <stddef.h>

/* Returns the length of UTF-8's byte order mark if the text begins with one, and otherwise 0. */
size_t text_mark_bytes(const char *text);
/* Returns the length of the first line with its end, which is LF, CRLF or CR. */
size_t text_line_bytes(const char *text, const char *end);

/* Turns each CR that ends a line by itself into LF. Otherwise a comment hides the next line. */
void text_end_lines(char *text, size_t bytes);
/* Also removes a byte order mark, and the CR of CRLF. Returns the new length. */
size_t text_tidy(char *text, size_t bytes);

/* These return 0, or -EINVAL by fail() with the cause. `file` is for the message. */

/* Refuses UTF-16, a workbook, a compressed file, and whatever else has a NUL. */
int text_check_plain(const char *file, const char *text, size_t bytes);
/* Also refuses other encodings than UTF-8. */
int text_check_utf8(const char *file, const char *text, size_t bytes);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_RECORDED_H
#define SELFTESTS_RECORDED_H

/*
 * A text file that holds a test's inputs together with its recorded results. Lines that begin with
 * ">" or "<" are results, "//" begins a comment, and the test interprets all other lines.
 * DFW_RECORD=1 writes the results anew; read the diff.
 */
#include <sys/stat.h>

#include "common/base/arena.h"
#include "selftests/support/check.h"
#include "common/base/file.h"
#include "common/encoding/record.h"

#define RECORDED_BYTES (16U << 20)

static struct arena recorded_arena; /* is freed after each file */

#define TEXT(...)	arena_printf(&recorded_arena, __VA_ARGS__)
#define ADD(lines, ...) (*list_push(&recorded_arena, (lines)) = TEXT(__VA_ARGS__))

static inline const char *replaced(const char *text, const char *old, const char *new)
{
	const char *at = strstr(text, old);

	if (!at)
		return text;
	return TEXT("%.*s%s%s", (int)(at - text), text, new, replaced(at + strlen(old), old, new));
}

/* Returns "" if the file is missing. */
static inline const char *text_of(const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	if (file_read(path, RECORDED_BYTES, &text, &bytes) < 0)
		return "";
	return TEXT("%s", text);
}

/* Writes a file, and makes its folders. */
static inline void put_file(const char *path, const char *text)
{
	FILE *file;

	for (const char *slash = path; (slash = strchr(slash + 1, '/'));)
		mkdir(TEXT("%.*s", (int)(slash - path), path), 0700);
	unlink(path);
	file = must_have(fopen(path, "we"));
	fputs(text, file);
	CHECK(fclose(file) == 0);
}

/* Writes the lines of `these` that `others` lacks, or has in another order. */
static inline void write_missing(FILE *out, char mark, const struct string_list *these,
				 const struct string_list *others)
{
	size_t next = 0;

	list_for_each (line, these) {
		size_t at = next;

		while (at < others->nr && !streq(*line, others->items[at]))
			at++;
		if (at < others->nr)
			next = at + 1;
		else
			fprintf(out, "%c %s\n", mark, *line);
	}
}

static inline void write_difference(FILE *out, const struct string_list *before,
				    const struct string_list *after)
{
	write_missing(out, '<', before, after);
	write_missing(out, '>', after, before);
}

/* Prints the first line in which the texts differ. */
static inline void show_difference(const char *path, const char *recorded, const char *now)
{
	size_t start = 0, line = 1;

	for (size_t i = 0; recorded[i] && recorded[i] == now[i]; i++) {
		if (recorded[i] == '\n') {
			start = i + 1;
			line++;
		}
	}
	printf("# %s:%zu\n", path, line);
	printf("#   recorded: %.*s\n", (int)strcspn(recorded + start, "\n"), recorded + start);
	printf("#   now:      %.*s\n", (int)strcspn(now + start, "\n"), now + start);
}

/* Passes each line of input in FOLDER/NAME.txt to `take`, which writes its results to `out`. */
static inline void check_recorded(const char *folder, const char *name,
				  void (*take)(const char *line, FILE *out))
{
	const char *path = TEXT("%s/%s.txt", folder, name), *recorded = text_of(path);
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));

	for (char *rest = TEXT("%s", recorded); rest && *rest;) {
		const char *line = strsep(&rest, "\n");

		if (*line == '>' || *line == '<')
			continue;
		fprintf(out, "%s\n", line);
		if (*line && strncmp(line, "//", 2) != 0)
			take(line, out);
	}
	CHECK(fclose(out) == 0 && bytes > 0);
	if (getenv("DFW_RECORD"))
		put_file(path, text);
	else if (!CHECK(streq(text, recorded)))
		show_difference(path, recorded, text);
	arena_free(&recorded_arena);
	recorded_arena = (struct arena){};
}

#endif

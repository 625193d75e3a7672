// SPDX-License-Identifier: GPL-2.0
/*
 * Keeps the programs from misreading the state directory of another release. The format is the name
 * of an empty file, such as "format-2": it has no content that a crash or a full disk could damage.
 */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/file.h"
#include "common/base/log.h"
#include "libdfw/model/state_format.h"

#define MARK_PREFIX "format-"

/* Returns the format that a file's name stands for, or 0. */
static int format_of_name(const char *name)
{
	char *end;
	long format;

	if (strncmp(name, MARK_PREFIX, strlen(MARK_PREFIX)) != 0)
		return 0;
	format = strtol(name + strlen(MARK_PREFIX), &end, 10);
	if (*end || format < 0 || format > INT_MAX)
		return 0;
	return (int)format;
}

int state_format_of(const char *directory)
{
	/* Every release creates one of these entries. Check them before the format file, because
	 * the other daemon may be creating both right now. */
	const bool used = directory_has(directory, "policy") ||
			  directory_has(directory, "state.db") || directory_has(directory, "sync");
	DIR *entries = opendir(directory);
	int highest = 0;

	if (!entries) {
		if (errno != ENOENT)
			return -errno;
		return STATE_FORMAT;
	}
	for (const struct dirent *entry; (entry = readdir(entries));) {
		const int format = format_of_name(entry->d_name);

		if (format > highest)
			highest = format;
	}
	closedir(entries);
	if (highest)
		return highest;
	return used ? STATE_FORMAT_UNMARKED : STATE_FORMAT;
}

int state_format_check(const char *directory)
{
	const int format = state_format_of(directory);

	if (format < 0)
		return fail_errno(format, "%s", directory);
	if (format == STATE_FORMAT)
		return 0;
	if (format == STATE_FORMAT_UNMARKED)
		return fail(-EPROTO,
			    "%s lacks the file " MARK_PREFIX
			    "%d, so its format is unknown, unless dfwd migrates it at its start",
			    directory, STATE_FORMAT);
	if (format < STATE_FORMAT)
		return fail(-EPROTO,
			    "%s has the earlier state format %d: start dfwd, which migrates it",
			    directory, format);
	return fail(-EPROTO,
		    "%s has state format %d, and this release writes format %d: install the "
		    "release that wrote it",
		    directory, format, STATE_FORMAT);
}

int state_format_record(const char *directory)
{
	char mark[PATH_MAX];
	int r;

	snprintf(mark, sizeof(mark), "%s/" MARK_PREFIX "%d", directory, STATE_FORMAT);
	if (access(mark, F_OK) == 0)
		return 0;
	r = file_replace(mark, "", 0);
	/* If both daemons create the file at once, the second rename fails. */
	if (r < 0 && access(mark, F_OK) < 0)
		return fail_errno(r, "%s", mark);
	return 0;
}

int state_format_claim(const char *directory)
{
	const int r = state_format_check(directory);

	if (r < 0)
		return r;
	return state_format_record(directory);
}

// SPDX-License-Identifier: GPL-2.0
/* Keeps a file for each source that has lost flow records. */
#include <glob.h>
#include <inttypes.h>
#include <time.h>

#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/encoding/record_file.h"
#include "libdfw/control/lost_records.h"
#include "libdfw/control/request.h"

#define FILE_PREFIX "lost-"

RECORD_DEFINE(lost_records, LOST_RECORDS_FIELDS);

static bool read_recent(const char *path, struct arena *arena, struct lost_records *lost)
{
	return record_load(lost_records, path, arena, lost) == 0 &&
	       llabs(time(NULL) - lost->last) < LOST_RECORDS_SECONDS;
}

void lost_records_note(const char *instance, const char *source, uint64_t count, const char *why)
{
	struct lost_records lost = {source, count, time(NULL), why}, earlier;
	_cleanup_arena_ struct arena arena = {};
	const char *file = arena_printf(&arena, FILE_PREFIX "%016" PRIx64 ".json",
					hash_bytes(0, source, strlen(source)));
	char path[PATH_MAX];
	int r;

	if (read_recent(run_path(instance, file, path), &arena, &earlier))
		lost.count += earlier.count;
	r = record_save(lost_records, path, &lost);
	if (r < 0)
		log_errno(r, "cannot tell `dfwctl status` of lost records: %s", path);
}

struct lost_records_list lost_records_recent(const char *instance, struct arena *arena)
{
	struct lost_records_list list = {};
	char pattern[PATH_MAX];
	glob_t found = {};

	glob(run_path(instance, FILE_PREFIX "*.json", pattern), 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		struct lost_records lost;

		if (read_recent(found.gl_pathv[i], arena, &lost))
			*list_push(arena, &list) = lost;
	}
	globfree(&found);
	return list;
}

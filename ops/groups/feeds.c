// SPDX-License-Identifier: GPL-2.0
/* Reads the status of this host's address feeds. */
#include <glob.h>

#include "ops/rpc/instance.h"
#include "ops/groups/feeds.h"

#define OVERDUE_S 3600LL

RECORD_DEFINE(feed, FEED_FIELDS);
RECORD_DEFINE(feed_status, FEED_STATUS_FIELDS);

struct feed_status_list feeds_status(const char *instance, struct arena *arena)
{
	struct feed_status_list list = {};
	char pattern[PATH_MAX];
	glob_t found = {};

	glob(state_path(instance, FEEDS_FOLDER "/*.json", pattern), 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *file = basename(found.gl_pathv[i]);
		struct feed_status *status = list_push(arena, &list);
		struct feed feed;

		if (record_load(feed, found.gl_pathv[i], arena, &feed) < 0)
			feed = (struct feed){.group = "?", .error = "the feed's file is damaged"};
		else if (time(NULL) - feed.tried > feed.every_s + OVERDUE_S)
			feed.error = "the feed's update is overdue: check dfw-feeds@.timer";
		status->name = arena_copy(arena, file, strcspn(file, "."));
		status->group = feed.group;
		status->entries = feed.entries;
		status->age_s = (uint32_t)MAX(time(NULL) - feed.updated, 0);
		status->error = feed.error;
	}
	globfree(&found);
	return list;
}

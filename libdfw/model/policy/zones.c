// SPDX-License-Identifier: GPL-2.0
/* Looks up time zones for the schedules of rules. */
#include <fcntl.h>
#include <limits.h>

#include "common/base/util.h"
#include "libdfw/model/policy/zones.h"

#define ZONES_DIR "/usr/share/zoneinfo"

/* Whether tzdata has the zone. The C library would take a folder or an empty file for UTC. */
static bool known(const char *zone)
{
	char path[PATH_MAX], magic[4];
	_cleanup_close_ int fd = -1;

	if (strcmp(zone, "UTC") == 0)
		return true;
	snprintf(path, sizeof(path), ZONES_DIR "/%s", zone);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	return fd >= 0 && read(fd, magic, sizeof(magic)) == sizeof(magic) &&
	       memcmp(magic, "TZif", sizeof(magic)) == 0;
}

/* Switches the process to `zone`. Returns the previous zone, for leave_zone(). */
static char *enter_zone(const char *zone)
{
	const char *now = getenv("TZ");
	char *previous = now ? strdup(now) : NULL;

	setenv("TZ", zone, 1);
	tzset();
	return previous;
}

/* Returns to the zone before enter_zone(), and frees its name. */
static void leave_zone(char *previous)
{
	if (previous)
		setenv("TZ", previous, 1);
	else
		unsetenv("TZ");
	tzset();
	free(previous);
}

/* Converts seconds since 1970 to the zone's local time. */
static void local(const char *zone, int64_t time, struct tm *local)
{
	const time_t at = time;
	char *previous;

	if (strcmp(zone, "UTC") == 0) {
		gmtime_r(&at, local);
		return;
	}
	previous = enter_zone(zone);
	localtime_r(&at, local);
	leave_zone(previous);
}

/* Converts the zone's local time to seconds since 1970. */
static int64_t time_there(const char *zone, const struct tm *local)
{
	struct tm copy = *local;
	int64_t time;
	char *previous;

	if (strcmp(zone, "UTC") == 0)
		return timegm(&copy);
	previous = enter_zone(zone);
	time = mktime(&copy);
	leave_zone(previous);
	return time;
}

const struct policy_zones host_zones = {.known = known, .local = local, .time = time_there};

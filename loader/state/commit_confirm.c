// SPDX-License-Identifier: GPL-2.0
/* Keeps the deadline of an unconfirmed policy, also across a restart or a reboot.
 *
 * With commit-confirm, a new policy is reverted unless the operator confirms it by that deadline. A
 * bundle is the JSON object with a policy's files and metadata. */
#include <stdlib.h>
#include <string.h>

#include "api/model/bundle.h"
#include "file.h"
#include "json.h"
#include "commit_confirm.h"

#define BOOT_ID	    "/proc/sys/kernel/random/boot_id"
#define MAX_SECONDS 86400
/* Seconds of clock skew between hosts that do not end a commit-confirm. */
#define CLOCKS_DIFFER 30

uint64_t boot_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_BOOTTIME, &now);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static char *boot_name(void)
{
	char *text = NULL;
	size_t bytes;

	if (file_read(BOOT_ID, 64, &text, &bytes) < 0)
		return strdup("unknown");
	text[strcspn(text, "\n")] = '\0';
	return text;
}

/* Seconds since the bundle was applied elsewhere in the cluster; 0 if it was applied here. */
static json_int_t age(const json_t *bundle)
{
	const char *text = json_text(bundle, "applied_at");
	struct tm tm = {};

	if (text && strptime(text, "%Y-%m-%dT%H:%M:%SZ", &tm))
		return time(NULL) - timegm(&tm);
	return 0;
}

json_t *commit_confirm_begin(const json_t *bundle)
{
	const json_t *given = json_object_get(bundle, "confirm");
	json_int_t seconds = json_number(given, "seconds");
	_cleanup_free_ char *boot = NULL;
	json_t *dated, *confirm;

	dated = json_copy((json_t *)bundle);
	if (!given || !dated)
		return dated;
	if (seconds < 1 || seconds > MAX_SECONDS ||
	    !json_is_object(json_object_get(given, "previous"))) {
		json_decref(dated);
		return NULL;
	}
	boot = boot_name();
	confirm = json_pack("{s:I, s:O, s:s?, s:I, s:I}", "seconds", seconds, "previous",
			    json_object_get(given, "previous"), "boot", boot, "boot_ms",
			    (json_int_t)boot_ms() + seconds * 1000, "until",
			    (json_int_t)time(NULL) + seconds);
	json_object_set_new(dated, "confirm", confirm);
	if (age(bundle) > seconds + CLOCKS_DIFFER)
		confirm_end(dated, time(NULL));
	return dated;
}

uint64_t commit_confirm_until_ms(const json_t *bundle)
{
	if (bundle_unconfirmed(bundle))
		return (uint64_t)json_number(json_object_get(bundle, "confirm"), "boot_ms");
	return 0;
}

/* Computes the deadline from the wall clock, after a reboot. If the clock was set back to before
 * the commit-confirm began, the deadline counts as passed. */
static uint64_t resume_by_day(const json_t *confirm)
{
	json_int_t left = json_number(confirm, "until") - time(NULL);

	if (left > 0 && left <= json_number(confirm, "seconds"))
		return boot_ms() + (uint64_t)left * 1000;
	return 1;
}

uint64_t commit_confirm_resume_ms(const json_t *saved)
{
	const json_t *confirm = json_object_get(saved, "confirm");
	const char *boot = json_text(confirm, "boot");
	_cleanup_free_ char *now = boot_name();
	uint64_t until = commit_confirm_until_ms(saved);

	if (!until)
		return 0;
	if (!boot || !now || strcmp(boot, now) != 0)
		until = resume_by_day(confirm);
	if (until > boot_ms())
		return until;
	return 1;
}

void confirm_end(json_t *saved, time_t at)
{
	char now[32];

	json_object_set_new(json_object_get(saved, "confirm"), "ended",
			    json_string(time_text(at, now)));
}

// SPDX-License-Identifier: GPL-2.0
/* Keeps the deadline of an unconfirmed policy, also across a restart or a reboot. */
#include <string.h>

#include "libdfw/model/policy/bundle.h"
#include "common/base/file.h"
#include "loader/state/commit_confirm.h"

#define BOOT_ID "/proc/sys/kernel/random/boot_id"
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

static const char *began_at(const struct policy_generation *generation)
{
	return string_or(generation->confirm->began_at, generation->policy.applied_at);
}

static bool inherits(const struct policy_generation *active, const struct policy_generation *next)
{
	const uint32_t began = next->confirm->began;

	if (!began || !active->confirm || !streq(began_at(active), began_at(next)))
		return false;
	return began == active->confirm->began || began == active->policy.generation;
}

void commit_confirm_begin(struct arena *arena, const struct policy_generation *active,
			  struct policy_generation *next)
{
	struct policy_confirm *confirm = next->confirm;
	const int64_t age = time(NULL) -
			    dated_policy_time(&(struct dated_policy){.applied_at = began_at(next)});
	const int64_t seconds = MIN(MAX(confirm->seconds, 1), CONFIRM_MAX_S);
	_cleanup_free_ char *boot = must_have(boot_name());

	if (inherits(active, next)) {
		confirm->deadline = active->confirm->deadline;
		if (commit_confirm_until_ms(active) == 1)
			confirm_end(arena, next);
		return;
	}
	confirm->deadline = (struct confirm_deadline){
		.boot = arena_strdup(arena, boot),
		.boot_ms = boot_ms() + (uint64_t)seconds * 1000,
		.until = time(NULL) + seconds,
	};
	if (age > seconds + CLOCKS_DIFFER)
		confirm_end(arena, next);
}

/* Computes the deadline from the wall clock, after a reboot. If the clock was set back to before
 * the commit-confirm began, the deadline counts as passed. */
static uint64_t resume_by_day(const struct policy_confirm *confirm)
{
	const int64_t left = confirm->deadline.until - time(NULL);

	if (left > 0 && left <= confirm->seconds)
		return boot_ms() + (uint64_t)left * 1000;
	return 1;
}

uint64_t commit_confirm_until_ms(const struct policy_generation *saved)
{
	_cleanup_free_ char *boot = NULL;
	uint64_t until;

	if (!generation_unconfirmed(saved))
		return 0;
	boot = boot_name();
	until = saved->confirm->deadline.boot_ms;
	if (!streq(saved->confirm->deadline.boot, boot))
		until = resume_by_day(saved->confirm);
	if (until > boot_ms())
		return until;
	return 1;
}

void confirm_end(struct arena *arena, struct policy_generation *saved)
{
	char now[32];

	if (saved->confirm)
		saved->confirm->deadline.ended = arena_strdup(arena, time_text(time(NULL), now));
}

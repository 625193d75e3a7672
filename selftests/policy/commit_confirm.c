// SPDX-License-Identifier: GPL-2.0
/* The deadline of an unconfirmed policy across a reboot, and on a host that gets it late. */
#include "loader/state/commit_confirm.h"
#include "libdfw/model/policy/bundle.h"
#include "selftests/support/check.h"

#define HOUR   3600
#define PASSED 1

static struct arena arena;

/* Returns a policy with an hour to be confirmed, which was applied `age` seconds ago. */
static struct policy_generation *arrives(time_t age)
{
	struct policy_generation *saved = arena_new(&arena, struct policy_generation, 1);

	saved->policy.generation = 2;
	saved->policy.applied_at = time_text(time(NULL) - age, arena_alloc(&arena, 32));
	saved->confirm = arena_new(&arena, struct policy_confirm, 1);
	saved->confirm->seconds = HOUR;
	commit_confirm_begin(&arena, &(struct policy_generation){}, saved);
	return saved;
}

/* Returns the deadline after a reboot, if the wall clock has advanced by `seconds`. */
static uint64_t after_reboot(time_t seconds)
{
	struct policy_generation *saved = arrives(0);

	saved->confirm->deadline.boot = "an earlier boot";
	saved->confirm->deadline.until -= seconds;
	return commit_confirm_until_ms(saved);
}

int main(void)
{
	TEST("a restart keeps the deadline, whatever the wall clock says")
	{
		struct policy_generation *saved = arrives(0);

		saved->confirm->deadline.until = 0;
		CHECK(commit_confirm_until_ms(saved) > boot_ms());
		CHECK(saved->confirm->deadline.boot_ms == commit_confirm_until_ms(saved));
	}
	TEST("after a reboot, the rest of the time is left")
	{
		const uint64_t before_ms = boot_ms(), rest_ms = (HOUR - 600) * 1000ULL;
		const uint64_t until_ms = after_reboot(600);

		/* The wall clock counts whole seconds. */
		CHECK(until_ms >= before_ms + rest_ms - 2000 && until_ms <= boot_ms() + rest_ms);
	}
	TEST("no time is left after a long downtime, or if the clock was set back")
	{
		CHECK(after_reboot(HOUR) == PASSED);
		CHECK(after_reboot(-HOUR) == PASSED);
	}
	TEST("a host that gets the policy after its deadline does not try it")
	{
		CHECK(generation_unconfirmed(arrives(HOUR / 2)));
		CHECK(!generation_unconfirmed(arrives(HOUR + 60)));
	}
	arena_free(&arena);
	return check_done();
}

// SPDX-License-Identifier: GPL-2.0
/* The deadline of an unconfirmed policy across a reboot, and on a host that gets it late. */
#include "loader/state/commit_confirm.h"
#include "api/model/bundle.h"
#include "check.h"
#include "json.h"

#define HOUR   3600
#define PASSED 1

/* Returns a policy with an hour to be confirmed, which was applied `age` seconds ago. */
static json_t *arrives(time_t age)
{
	char applied[32];
	_cleanup_json_ json_t *bundle = json_pack("{s:s, s:{s:i, s:{}}}", "applied_at",
						  time_text(time(NULL) - age, applied), "confirm",
						  "seconds", HOUR, "previous");

	return commit_confirm_begin(bundle);
}

/* Returns the deadline after a reboot, if the wall clock has advanced by `seconds`. */
static uint64_t after_reboot(time_t seconds)
{
	_cleanup_json_ json_t *saved = arrives(0);
	json_t *confirm = json_object_get(saved, "confirm");

	json_object_set_new(confirm, "boot", json_string("an earlier boot"));
	json_object_set_new(confirm, "until",
			    json_integer(json_number(confirm, "until") - seconds));
	return commit_confirm_resume_ms(saved);
}

int main(void)
{
	TEST("a restart keeps the deadline, whatever the wall clock says")
	{
		_cleanup_json_ json_t *saved = arrives(0);

		json_object_set_new(json_object_get(saved, "confirm"), "until", json_integer(0));
		CHECK(commit_confirm_until_ms(saved) > boot_ms());
		CHECK(commit_confirm_resume_ms(saved) == commit_confirm_until_ms(saved));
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
		_cleanup_json_ json_t *in_time = arrives(HOUR / 2), *late = arrives(HOUR + 60);

		CHECK(bundle_unconfirmed(in_time) && !bundle_unconfirmed(late));
	}
	return check_done();
}

// SPDX-License-Identifier: GPL-2.0
/* Checks the commands that start a process of their own, which a world test cannot do: the watchdog
 * of a commit-confirm, and the editor. */
#include "selftests/support/dfwd_ctl.h"

static bool tries(const char *command)
{
	return enforces("old: allow in service tcp 1\n") &&
	       writes(POLICY_FILE, "new: allow in service tcp 2\n") && does(command);
}

int main(void)
{
	host_begin();
	if (!dfwd_start() || !adds_vport(1, ""))
		host_fail("no dfwd");
	TEST("a restart keeps the deadline of `--confirm`, and `policy confirm` lifts it")
	{
		CHECK(tries("policy apply --confirm 1h " POLICY_FILE) && dfwd_restarts());
		CHECK(number_of("-j status", "confirm_left_s") > 0);
		CHECK(reaches(20, 1, 2) && !reaches(20, 1, 1));
		CHECK(does("policy confirm") && shows("-j status", "{'confirm_left_s':0}"));
		CHECK(reaches(20, 1, 2));
	}
	TEST("a policy that nobody confirms is rolled back")
	{
		CHECK(tries("policy apply --confirm 1s " POLICY_FILE));
		CHECK(soon_reaches(20, 1, 1, true) && !reaches(20, 1, 2));
	}
	TEST("...also while dfwd is dead")
	{
		CHECK(tries("policy apply --confirm 2s " POLICY_FILE));
		dfwd_end(SIGKILL);
		CHECK(soon_reaches(20, 1, 1, true) && !reaches(20, 1, 2));
		CHECK(dfwd_start() && shows("policy show", "old: allow") && reaches(20, 1, 1));
	}
	TEST("`policy edit` applies the editor's changes, and nothing if there are none")
	{
		json_int_t generation;

		CHECK(enforces("a: allow in service tcp 2\n"));
		generation = number_of("-j status", "generation");
		host->editor = "true";
		CHECK(shows("policy edit", "unchanged"));
		host->editor = "false";
		CHECK(fails("policy edit", 1, "the editor has failed"));
		CHECK(number_of("-j status", "generation") == generation);
		host->editor = "sed -i s/2/3/";
		CHECK(does("policy edit") && reaches(20, 1, 3) && !reaches(20, 1, 2));
	}
	TEST("`policy edit` keeps its copy, and applies nothing, if the policy changed meanwhile")
	{
		char path[PATH_MAX], *copy;
		_cleanup_free_ char *editor =
			host_text("sh -c '%s -i %s rule add allow 4/tcp && sed -i s/3/5/ $0'",
				  host_program("dfwctl", path), host->instance);

		host->editor = editor;
		CHECK(freopen("/dev/null", "r", stdin)); /* dfwctl may ask whether to edit again */
		CHECK(dfwctl("policy edit") > 0 && reaches(20, 1, 4) && !reaches(20, 1, 5));
		host->editor = NULL;
		copy = strstr(printed, "/tmp/dfw-edit.");
		if (!CHECK(or_show(copy, "policy edit")))
			continue;
		copy[strcspn(copy, "\n")] = '\0';
		CHECK(unlink(copy) == 0);
		*strrchr(copy, '/') = '\0';
		CHECK(rmdir(copy) == 0);
	}
	return host_end();
}

// SPDX-License-Identifier: GPL-2.0
/* The parts of server/access/ that need real processes: sandboxes, and the lock on the sessions. */
#include <sys/file.h>
#include <sys/time.h>

#include "server/access/access.h"
#include "libdfw/control/request.h"
#include "selftests/support/dfwd_ctl.h"
#include "common/system/sandbox.h"

static const struct api_user editor = {.name = "ed",
				       .id = "1",
				       .role = USER_EDITOR,
				       .tiers = {.items = (const char *[]){"a"}, .nr = 1}};

static bool adding_rule_gives(enum dfw_status wanted_status, const char *wanted)
{
	_cleanup_json_ json_t *reply = NULL;
	const enum dfw_status status = access_call(
		&(struct dfw_context){.instance = host->instance}, &editor, "rule-add",
		json_pack("{s:s, s:s}", "tier", "a", "rule", "allow in service tcp 80"), &reply);

	free(printed);
	printed = json_dumps(reply, JSON_COMPACT);
	return or_show(status == wanted_status && has_json(printed, wanted), "rule-add");
}

static void test_sandboxes(void)
{
	TEST("a call whose sandbox fails says why and changes nothing, and dfwd counts it")
	{
		CHECK(enforces("default in drop\ntier a applied-to vport vm1 { }\n"));
		CHECK(adds_vport(1, ""));
		sandbox_set_limits((struct sandbox_limits){.mib = 1024, .seconds = 0});
		CHECK(adding_rule_gives(DFW_FAILED, "{'code':'limit'}"));
		CHECK(or_show(has_words(printed, "time limit*nothing was changed"), "the reason"));
		CHECK(!reaches(20, 1, 80));
		CHECK(shows("-j status", "{'sandbox_failures':{'timeout':1}}"));
	}
	TEST("the next call does not inherit the failure")
	{
		sandbox_bypass(true); /* no sandbox works in a program with the simulated kernel */
		CHECK(adding_rule_gives(DFW_DONE, "{'status':0}") && reaches(20, 1, 80));
		CHECK(shows("-j status", "{'sandbox_failures':{'timeout':1}}"));
	}
}

static void interrupt(int number)
{
	(void)number;
}

static void test_sessions(void)
{
	TEST("no session begins or ends while another process has a lock on the sessions")
	{
		const struct itimerval often = {{.tv_usec = 10000}, {.tv_usec = 10000}};
		char path[PATH_MAX], session[SESSION_TEXT_LEN], other[SESSION_TEXT_LEN];
		_cleanup_close_ int folder =
			open(run_path(host->instance, "", path), O_RDONLY | O_CLOEXEC);

		CHECK(login_session_begin(host->instance, &editor, session) == 0);
		/* Even a shared lock must hold a writer up. The timer's signal ends its wait. */
		CHECK(flock(folder, LOCK_SH | LOCK_NB) == 0);
		sigaction(SIGALRM, &(struct sigaction){.sa_handler = interrupt}, NULL);
		setitimer(ITIMER_REAL, &often, NULL);
		CHECK(login_session_begin(host->instance, &editor, other) == -EIO);
		CHECK(login_session_end(host->instance, session) == -EIO);
		setitimer(ITIMER_REAL, &(struct itimerval){}, NULL);
		CHECK(flock(folder, LOCK_UN) == 0 &&
		      login_session_end(host->instance, session) == 0);
	}
}

int main(int argc, char **argv)
{
	(void)argc;
	sandbox_init(argv);
	host_begin();
	if (!dfwd_start())
		host_fail("no dfwd");
	test_sandboxes();
	test_sessions();
	return host_end();
}

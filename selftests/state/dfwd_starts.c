// SPDX-License-Identifier: GPL-2.0
/* Checks dfwd's commands by their effect on packets, in a simulated kernel and without root. */
#include "selftests/support/dfwd_host.h"

#define POLICY                                      \
	"default in drop\ndefault out allow\n"      \
	"group web { tag role=web }\n"              \
	"tier t {\n"                                \
	"  all: allow in service tcp 7000\n"        \
	"  web: allow in to web service tcp 7001\n" \
	"}\n"

#define ASK(command, arguments)                            \
	do {                                               \
		if (!CHECK(host_asks(command, arguments))) \
			printf("# %s\n", host->said);      \
	} while (0)

static bool closed(void)
{
	return !opens(2, 7002);
}

static bool is_blocked(void)
{
	return !opens(2, 7000);
}

int main(void)
{
	host_begin();
	TEST("a device without a vport passes everything, since dfw guards vports")
	{
		CHECK(dfwd_start());
		CHECK(opens(1, 7000) && opens(1, 7002));
	}
	TEST("a vport without a policy gets nothing")
	{
		ASK("vport-add", host_vport(1));
		CHECK(!opens(1, 7000));
		CHECK(opens(2, 7000));
	}
	TEST("a policy lets in the allowed packets, and nothing else")
	{
		if (!CHECK(applies(POLICY)))
			printf("# %s\n", host->said);
		CHECK(opens(1, 7000));
		CHECK(!opens(1, 7001));
		CHECK(!opens(1, 7002));
		CHECK(connects());
	}
	TEST("a tag makes a vport a member of a group")
	{
		ASK("vport-set", json_pack("{s:s,s:{s:s}}", "name", "vm1", "tags", "role", "web"));
		CHECK(opens(1, 7001));
		CHECK(connection_goes_on());
	}
	TEST("a device that appears is enforced, if it is a vport's")
	{
		kernel_remove_device(host->taps[2]);
		ASK("vport-add", host_vport(2));
		host->taps[2] = kernel_add_device("tap2");
		CHECK(until(closed));
	}
	TEST("while no dfwd runs, the policy stays active")
	{
		dfwd_end(SIGKILL);
		CHECK(opens(1, 7000) && opens(1, 7001) && !opens(1, 7002));
		CHECK(connection_goes_on());
	}
	TEST("the next dfwd takes all over: vport, policy, connection")
	{
		CHECK(dfwd_start());
		CHECK(opens(1, 7000) && opens(1, 7001) && !opens(1, 7002));
		CHECK(connection_goes_on());
	}
	TEST("a dfwd that cannot start blocks a vport's new device, until the next one enforces it")
	{
		int status;

		dfwd_end(SIGTERM);
		kernel_remove_device(host->taps[2]);
		host->taps[2] = kernel_add_device("tap2");
		CHECK(!is_blocked());
		host_configure("[odd\n");
		dfwd_spawn();
		CHECK(waitpid(host->dfwd, &status, 0) == host->dfwd && WEXITSTATUS(status) != 0);
		CHECK(until(is_blocked));
		host_configure("");
		CHECK(dfwd_start() && opens(2, 7000) && closed());
	}
	TEST("a vport that is deleted leaves its device as it was")
	{
		ASK("vport-del", json_pack("{s:s}", "name", "vm1"));
		CHECK(opens(1, 7002));
	}
	return host_end();
}

// SPDX-License-Identifier: GPL-2.0
/* One of three hosts hangs, is cut off, or is in maintenance. Times are of the world's clock. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "common/base/clock.h"

constexpr int AWAY = 2;
constexpr int64_t PROMPT_MS = 900; /* every timeout is longer */

/* Like fails(), if the command waits for no timeout. */
static bool promptly(const char *command, int status, const char *wanted)
{
	const int64_t begin_ms = monotonic_ms();
	const bool holds = fails(command, status, wanted);
	const int64_t took_ms = monotonic_ms() - begin_ms;

	printf("# %s: %jd ms\n", command, (intmax_t)took_ms);
	return holds && took_ms < PROMPT_MS;
}

/* Applies a policy that allows the port. */
static bool allows_port(int port, const char *options, int status, const char *wanted)
{
	_cleanup_free_ char *text = host_text(POLICY("%d"), port);
	_cleanup_free_ char *command = host_text("policy apply %s " POLICY_FILE, options);

	return writes(POLICY_FILE, text) && promptly(command, status, wanted);
}

static void test_hung_dfwd(void)
{
	TEST("among healthy hosts, nothing waits")
	{
		on(AWAY);
		host->taps[2] = kernel_add_device("tap2");
		CHECK(adds_vport(2, ""));
		on(0);
		CHECK(allows_port(7002, "--wait 30", 0, "active on 3 of 3"));
		CHECK(promptly("block 198.51.100.1", 0, "") && promptly("flow list", 0, ""));
	}
	TEST("a hung dfwd delays no policy, and is named")
	{
		kill(hosts[AWAY].dfwd, SIGSTOP);
		poll(nullptr, 0, 7000);
		CHECK(allows_port(7003, "", 0, "host h2: its dfwd does not answer"));
		CHECK(opens(VM, 7003) && !opens(VM, 7002));
		CHECK(allows_port(7004, "--wait 30", 1, "h2 has not activated*does not answer"));
	}
	TEST("...nor another change, nor a question")
	{
		CHECK(promptly("block 10.77.0.9", 4, "host h2: its dfwd does not answer"));
		CHECK(promptly("vport set vm1 --tag a=b", 0, "h2"));
		CHECK(promptly("flow list", 4, "host h2: its dfwd does not answer"));
		CHECK(promptly("flow history", 4, "host h2") && promptly("rules", 4, "host h2"));
		CHECK(promptly("status", 1, "dfwd-silent: host h2"));
		CHECK(promptly("bridge guard later0 --host h2", 4, "may or may not"));
	}
	TEST("it gets all changes when it wakes, and is waited for again")
	{
		kill(hosts[AWAY].dfwd, SIGCONT);
		on(AWAY);
		CHECK(soon_reaches(8, 2, 7004, true) && soon_reaches(9, 2, 7004, false));
		dfwctl("status");
		CHECK(or_show(strstr(printed, "later0"), "status") && does("bridge open later0"));
		on(0);
		CHECK(allows_port(7005, "--wait 30", 0, "active on 3 of 3") && does("flow list"));
	}
}

static void test_silent_dfwsyncd(void)
{
	TEST("a host that has missed one question is not waited for at the next")
	{
		kill(syncds[AWAY], SIGSTOP);
		CHECK(fails("status", 1, "host h2"));
		CHECK(promptly("flow list", 4, "host h2: does not answer"));
		CHECK(promptly("block 198.51.100.2", 4, "host h2"));
		kill(syncds[AWAY], SIGCONT);
		poll(nullptr, 0, 100);
		CHECK(does("flow list") && soon_shows("status", ""));
	}
	TEST("a host that has missed one policy is not waited for at the next")
	{
		on(AWAY);
		dfwd_end(SIGTERM);
		on(0);
		CHECK(enforces(POLICY("7006")) && allows_port(7007, "", 0, "host h2"));
		on(AWAY);
		CHECK(dfwd_start() && soon_reaches(8, 2, 7007, true));
		on(0);
	}
}

static bool switches_off(void)
{
	on(AWAY);
	dfwd_end(SIGTERM);
	syncd_end(AWAY, SIGKILL);
	on(0);
	return soon_shows("cluster status", "h2*dead");
}

static bool switches_on(void)
{
	on(AWAY);
	syncd_start(AWAY);
	if (!dfwd_start())
		return false;
	on(0);
	return soon_shows("flow history", "") && soon_shows("status", "");
}

static void test_maintenance(void)
{
	TEST("a maintenance needs a host, a reason, an end and an operator")
	{
		CHECK(fails("cluster maintenance h9 --reason disk --for 1h", 2, "no host \"h9\""));
		CHECK(fails("cluster maintenance h2 --for 1h", 2, "--reason"));
		CHECK(fails("cluster maintenance h2 --reason disk", 2, "--for"));
		CHECK(fails("cluster maintenance h2 --reason disk --for 91d", 2, "at most 90"));
		on(1);
		CHECK(fails("cluster maintenance h2 --reason disk --for 1h", 2, "operator host"));
		on(0);
	}
	TEST("it excuses no host on which a VM runs")
	{
		CHECK(shows("cluster maintenance h2 --reason disk --for 1h", "VMs still run"));
		CHECK(switches_off());
		CHECK(fails("status", 1, "host-down: host h2*despite its maintenance"));
		CHECK(fails("flow list", 4, "host h2") && switches_on());
	}
	TEST("without a VM, its absence fails no status, list or change, on any host")
	{
		on(AWAY);
		kernel_remove_device(host->taps[2]);
		on(0);
		CHECK(soon_shows("cluster status", "h2*in maintenance until*disk"));
		CHECK(switches_off());
		for (int i = 1; i >= 0; i--) {
			on(i);
			CHECK(soon_shows("status", "maintenance: host h2*disk"));
			CHECK(!strstr(printed, "lost-vports") && !strstr(printed, "host-down"));
			CHECK(shows("flow list", "host h2 is in maintenance"));
			CHECK(does("rules") && does("stats") && does("vport list") &&
			      does("drops"));
		}
		CHECK(does("block 198.51.100.3") && does("vport set vm1 --tag a=c"));
	}
	TEST("...but a history says what it lacks")
	{
		CHECK(fails("flow history", 4, "host h2: is down"));
		CHECK(fails("audit", 4, "host h2"));
		CHECK(fails("rules --unused 1s", 4, "host h2: is down"));
		CHECK(writes(POLICY_FILE, POLICY("7001")));
		CHECK(fails("policy apply --dry-run " POLICY_FILE, 4, "host h2: is down"));
		CHECK(does("token add ann --role viewer") && fails("token revoke ann", 4, "h2"));
	}
	TEST("it ends by a command, or by its time")
	{
		CHECK(shows("cluster maintenance h2 --end", "not in maintenance"));
		CHECK(fails("status", 1, "host-down: host h2") && fails("flow list", 4, "host h2"));
		CHECK(does("cluster maintenance h2 --reason again --for 5s") && does("status"));
		poll(nullptr, 0, 5000);
		CHECK(fails("status", 1, "host-down: host h2") && switches_on());
	}
}

int main(void)
{
	cluster_begin();
	test_hung_dfwd();
	test_silent_dfwsyncd();
	test_maintenance();
	return cluster_end();
}

// SPDX-License-Identifier: GPL-2.0
/* Checks that the kernel follows the times of rules and of members while dfwd is dead. */
#define PER_PROCESS thread_local
#include "common/base/arena.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define CLOSED "default in drop\ndefault out allow\nweb: allow in service tcp 80\n"
#define GROUPS "group helpers { 10.77.0.39 }\ngroup outer { helpers }\n"

extern bool world_is_sleepy; /* see selftests/support/world/world.h */

static struct arena arena;

static void wait_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

/* Returns a daily schedule. Its times are minutes after the start of the present one. */
static const char *minutes(int from, int to)
{
	const long now = time(NULL) / 60, begin = now + from, end = now + to;

	return text(" schedule \"%ld:%02ld-%ld:%02ld\"\n", begin / 60 % 24, begin % 60,
		    end / 60 % 24, end % 60);
}

static const char *until_in(int seconds)
{
	const time_t end = time(NULL) + seconds;
	char date[32];

	strftime(date, sizeof(date), "%F %T", gmtime(&end));
	return text(" until \"%s\"\n", date);
}

static void wait_for_full_minute(void)
{
	wait_seconds((int)(60 - time(NULL) % 60));
}

static bool calls(int peer, uint16_t port)
{
	return segment(&(struct conversation){.vm = 1, .peer = peer, .peer_port = port}, false,
		       TH_SYN, 0);
}

static bool reaches6(int peer, uint16_t port)
{
	return segment(&(struct conversation){.vm = 1, .peer = peer, .v6 = true, .vm_port = port},
		       true, TH_SYN, 0);
}

static bool is_empty(const char *map)
{
	_cleanup_close_ int fd = bpf_obj_get(text("/sys/fs/bpf/dfw/t/%s", map));
	char key[64];

	return bpf_map_get_next_key(fd, NULL, key) == -ENOENT;
}

static void test_rules(void)
{
	TEST("allowances end by `for` and `until`, although their verdicts were cached")
	{
		CHECK(enforces(text(CLOSED "a: allow in service tcp 21 for 20s\n"
					   "b: allow in service tcp 22 %s"
					   "c: allow in service tcp 23 for 1h\n"
					   "d: allow in from 10.77.0.21 service tcp 21\n",
				    until_in(40))));
		dfwd_end(SIGKILL);
		wait_seconds(17);
		CHECK(reaches(20, 1, 21) && reaches(20, 1, 22) && reaches(20, 1, 23));
		wait_seconds(4);
		CHECK(!reaches(20, 1, 21) && reaches(21, 1, 21) && reaches(20, 1, 22));
		wait_seconds(20);
		CHECK(!reaches(20, 1, 22) && reaches(20, 1, 23) && reaches(20, 1, 80));
		CHECK(dfwd_start() && !reaches(20, 1, 21) && reaches(20, 1, 23));
	}
	TEST("schedules end and begin, of allowances and of denials; no denial ends")
	{
		wait_for_full_minute();
		CHECK(enforces(text(CLOSED "a: allow in service tcp 21 %s"
					   "b: allow in service tcp 22 %s"
					   "c: drop in service tcp 23 %s"
					   "d: drop in service tcp 24 for 30s\n"
					   "e: allow in service tcp 23, tcp 24\n",
				    minutes(0, 1), minutes(1, 2), minutes(1, 2))));
		CHECK(does("rules vm1") && !strstr(printed, "tcp 22"));
		dfwd_end(SIGKILL);
		CHECK(reaches(20, 1, 21) && !reaches(20, 1, 22));
		CHECK(reaches(20, 1, 23) && !reaches(20, 1, 24));
		wait_seconds(61);
		CHECK(!reaches(20, 1, 21) && reaches(20, 1, 22));
		CHECK(!reaches(20, 1, 23) && !reaches(20, 1, 24));
		wait_seconds(60);
		CHECK(!reaches(20, 1, 22) && !reaches(20, 1, 23));
		CHECK(dfwd_start() && reaches(20, 1, 23) && reaches(20, 1, 24));
	}
	TEST("a `pass` ends, and denies once its schedule is not known")
	{
		wait_for_full_minute();
		CHECK(enforces(text("tier one {\na: pass in service tcp 21, tcp 22 %s"
				    "b: drop in service tcp 21\nc: allow in service tcp 22\n}\n"
				    "tier two {\nd: allow in service tcp 21\n}\ndefault in drop\n",
				    minutes(0, 1))));
		dfwd_end(SIGKILL);
		CHECK(reaches(20, 1, 21) && !reaches(20, 1, 22));
		wait_seconds(61);
		CHECK(!reaches(20, 1, 21) && reaches(20, 1, 22));
		wait_seconds(24 * 3600 + 120);
		CHECK(!reaches(20, 1, 21) && !reaches(20, 1, 22));
		CHECK(dfwd_start() && reaches(20, 1, 22));
	}
	TEST("a rule that loses its time, or gets a later one, is not ended by the former")
	{
		CHECK(enforces(CLOSED "a: allow in service tcp 21 for 5s\n"
				      "b: allow in service tcp 22 for 5s\n"));
		CHECK(enforces(CLOSED
			       "a: allow in service tcp 21\nb: allow in service tcp 22 for 1h\n"
			       "c: allow in service tcp 23 for 6s\n"));
		dfwd_end(SIGKILL);
		wait_seconds(10);
		CHECK(reaches(20, 1, 21) && reaches(20, 1, 22) && !reaches(20, 1, 23));
		CHECK(dfwd_start());
	}
	TEST("`until` follows a clock that is set while dfwd runs")
	{
		CHECK(enforces(text(CLOSED "a: allow in service tcp 21 %s", until_in(20))));
		world->clock_offset_s -= 100;
		wait_seconds(2);
		dfwd_end(SIGKILL);
		wait_seconds(100);
		CHECK(reaches(20, 1, 21));
		wait_seconds(20);
		CHECK(!reaches(20, 1, 21) && dfwd_start());
	}
}

static void test_members(void)
{
	TEST("a member's access ends; other members, rules and blocks stay")
	{
		CHECK(enforces(GROUPS CLOSED "a: allow in from outer service tcp 22\n"
					     "b: drop out to not helpers service tcp 25\n"));
		CHECK(does("group add helpers 10.77.0.30 fd77::1e 10.77.0.0/29 --for 20s"));
		CHECK(does("group add helpers 10.77.0.31 10.77.0.32 10.77.0.33 --for 1h"));
		CHECK(does("group add helpers 10.77.0.32") && does("block 10.77.0.40 --for 20s"));
		CHECK(dfwd_restarts());
		dfwd_end(SIGKILL);
		CHECK(reaches(30, 1, 22) && reaches6(30, 22) && reaches(5, 1, 22) && calls(30, 25));
		wait_seconds(22);
		CHECK(!reaches(30, 1, 22) && !reaches6(30, 22) && !reaches(5, 1, 22));
		CHECK(reaches(30, 1, 80) && !reaches(40, 1, 80));
		CHECK(reaches(31, 1, 22) && reaches(39, 1, 22));
	}
	TEST("its exception from a denial ends, too")
	{
		CHECK(!calls(30, 25) && calls(30, 26) && calls(31, 25) && !calls(20, 25));
		wait_seconds(3600);
		CHECK(!calls(31, 25) && calls(32, 25) && reaches(32, 1, 22) && !reaches(33, 1, 22));
		CHECK(dfwd_start() && soon_reaches(40, 1, 80, true) && !reaches(30, 1, 22));
	}
	TEST("a rule that comes after the member ends with it; a denial by its group stays")
	{
		CHECK(enforces(GROUPS "group late { }\ngroup bad { }\n" CLOSED));
		CHECK(does("group add late 10.77.0.30 --for 20s"));
		CHECK(does("group add bad 10.77.0.31 --for 20s") && is_empty("member_deadlines"));
		CHECK(enforces(GROUPS "group late { }\ngroup bad { }\nb: drop in from bad\n" CLOSED
				      "a: allow in from late service tcp 22\n"));
		dfwd_end(SIGKILL);
		CHECK(reaches(30, 1, 22) && !reaches(31, 1, 80));
		wait_seconds(22);
		CHECK(!reaches(30, 1, 22) && reaches(30, 1, 80) && !reaches(31, 1, 80));
		CHECK(dfwd_start() && soon_reaches(31, 1, 80, true));
	}
	TEST("a member that returns for good has no deadline, and none is left behind")
	{
		CHECK(does("group add late 10.77.0.30 --for 5s") &&
		      does("group del late 10.77.0.30"));
		CHECK(does("group add late 10.77.0.30") &&
		      does("group add late 10.77.0.31 --for 5s"));
		dfwd_end(SIGKILL);
		wait_seconds(7);
		CHECK(reaches(30, 1, 22) && !reaches(31, 1, 22) && dfwd_start());
		wait_seconds(2);
		CHECK(enforces(GROUPS CLOSED));
		CHECK(is_empty("member_deadlines") && is_empty("rule_deadlines"));
	}
	TEST("the members of a long list end")
	{
		char *list = arena_alloc(&arena, 6000 * 16);

		for (int i = 0, at = 0; i < 6000; i++)
			at += sprintf(list + at, "10.77.%d.%d\n", i / 100, i % 100 * 2 + 10);
		CHECK(enforces(GROUPS CLOSED "a: allow in from helpers service tcp 22\n"));
		CHECK(writes("/etc/dfw/list", "10.77.0.32\n"));
		CHECK(does("group add helpers --file /etc/dfw/list") &&
		      writes("/etc/dfw/list", list));
		CHECK(does("group add helpers --file /etc/dfw/list --for 20s"));
		dfwd_end(SIGKILL);
		CHECK(reaches(50, 1, 22));
		wait_seconds(22);
		CHECK(!reaches(50, 1, 22) && reaches(32, 1, 22) && dfwd_start());
	}
}

int main(void)
{
	world_is_sleepy = true;
	host_begin();
	if (!dfwd_start() || !adds_vport(1, ""))
		host_fail("no dfwd");
	test_rules();
	test_members();
	arena_free(&arena);
	return host_end();
}

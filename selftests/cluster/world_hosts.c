// SPDX-License-Identifier: GPL-2.0
/*
 * A cluster of hosts, each with the real dfwd and dfwsyncd on a simulated kernel. A VM moves,
 * policies change and daemons die, in an order that a seed gives. Usage: world_hosts [SEED [STEPS]]
 */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/classifier/random.h"

/* Makes the dfwd of a random host die after `calls` more calls. With 0 no dfwd dies. */
static void arm(int64_t calls)
{
	for (int i = 0; i < HOSTS; i++)
		__atomic_store_n(hosts[i].calls_left, 0, __ATOMIC_SEQ_CST);
	if (calls)
		__atomic_store_n(hosts[below(HOSTS)].calls_left, calls, __ATOMIC_SEQ_CST);
}

static bool kill_dfwd(void)
{
	on((int)below(HOSTS));
	dfwd_end(below(2) ? SIGKILL : SIGTERM);
	return is_closed() && goes_on_at_home();
}

static bool kill_syncd(void)
{
	int number = (int)below(HOSTS);

	on(number);
	syncd_end(number, SIGKILL);
	syncd_start(number);
	return true;
}

static const struct {
	const char *name;
	bool (*happens)(void);
} steps[] = {
	{"the VM moves", move},
	{"another policy", apply_policy},
	{"a dfwd ends", kill_dfwd},
	{"a dfwsyncd dies", kill_syncd},
};

/* Stops dfwd at a moment when it does not hold the simulated kernel's lock. */
static void freeze_dfwd(void)
{
	kernel_lock();
	kill(host->dfwd, SIGSTOP);
	waitpid(host->dfwd, NULL, WUNTRACED);
	kernel_unlock();
}

static void test_leaving(void)
{
	TEST("dfwsyncd survives an answer for another host that comes after `cluster leave`")
	{
		on(0);
		CHECK(until(sees_all));
		on(1);
		CHECK(until(sees_all));
		freeze_dfwd();
		on(0);
		ctl("rules");
		on(1);
		CHECK(say(ctl("cluster leave")));
		dfwd_end(SIGKILL);
		CHECK(dfwd_start());
		CHECK(waitpid(syncds[1], NULL, WNOHANG) == 0);
	}
}

int main(int argc, char **argv)
{
	const char *given = argc > 1 ? argv[1] : getenv("DFW_SEED");
	const uint64_t seed = given ? strtoull(given, NULL, 0) : 1;
	const int nr = argc > 2 ? atoi(argv[2]) : 12;

	random_state = seed * 0x9e3779b97f4a7c15ULL + 1;
	printf("# seed %llu\n", (unsigned long long)seed);
	cluster_begin();
	for (int i = 0; i < nr && !check_state.failed; i++) {
		const size_t step = below(sizeof(steps) / sizeof(steps[0]));

		TEST(steps[step].name)
		{
			arm(below(3) ? 1 + below(60) : 0);
			CHECK(say(steps[step].happens()));
			arm(0);
			CHECK(until(rise));
			collect();
			CHECK(until(goes_on_at_home));
			CHECK(until(has_policy));
		}
	}
	test_leaving();
	return cluster_end();
}

// SPDX-License-Identifier: GPL-2.0
/* Counts the work of dfwsyncd with few and with many vports. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define FEW  2
#define MANY 40

#define RULES POLICY("7001") "group web { tag app=web }\nweb: allow in from web service tcp 5432\n"

/* The sums over all hosts. */
struct work {
	json_int_t frames, turns, comparisons, hellos;
};

/* Returns the work since the last call. */
static struct work work_done(void)
{
	static struct work before;
	struct work sum = {}, done;

	for (int i = 0; i < HOSTS; i++) {
		_cleanup_json_ json_t *json = NULL;

		on(i);
		CHECK(does("-j sync status --counters --local"));
		json = json_within(printed);
		sum.frames += json_number(json_object_get(json, "network"), "frames_sent");
		sum.hellos += json_number(json_object_get(json, "network"), "hellos_sent");
		sum.turns += json_number(json_object_get(json, "core"), "vport_turns");
		sum.comparisons += json_number(json_object_get(json, "core"), "vports_compared");
	}
	done = (struct work){sum.frames - before.frames, sum.turns - before.turns,
			     sum.comparisons - before.comparisons, sum.hellos - before.hellos};
	before = sum;
	return done;
}

static void grow_to(int from, int vports)
{
	on(1);
	for (int i = from; i < vports; i++)
		CHECK(say(ctl("vport add p%1$d --mac 02:00:00:00:78:%1$02x --ip 10.78.0.%1$d",
			      i + 1)));
	poll(NULL, 0, 6000);
	work_done();
}

/* Changes a tag, and adds and removes a vport. */
static struct work change(void)
{
	static bool is_web;

	on(1);
	is_web = !is_web;
	CHECK(say(ctl("vport set vm2 --tag app=%s", is_web ? "web" : "other")));
	CHECK(does("vport add brief --mac 02:00:00:00:79:01") && does("vport del brief"));
	on(0);
	CHECK(soon_reaches(2, VM, 5432, is_web));
	poll(NULL, 0, 2000);
	return work_done();
}

static json_int_t hellos_printed(void)
{
	_cleanup_json_ json_t *json = json_within(printed);

	return json_number(json_object_get(json, "network"), "hellos_sent");
}

/* vm2 is the last vport of the list. */
static bool vm2_monitors(void)
{
	const char *line;

	dfwctl("vport list");
	line = strstr(printed, "\nvm2");
	return line && strstr(line, "monitoring");
}

static size_t nr_json_allocations;

static void *allocate_and_count(size_t bytes)
{
	nr_json_allocations++;
	return malloc(bytes);
}

/* Policies, records and requests are all JSON, so this measures most work of all daemons. */
static size_t json_allocations_within(int ms)
{
	json_malloc_t allocate;
	json_free_t release;

	nr_json_allocations = 0;
	json_get_alloc_funcs(&allocate, &release);
	json_set_alloc_funcs(allocate_and_count, release);
	poll(NULL, 0, ms);
	json_set_alloc_funcs(allocate, release);
	return nr_json_allocations;
}

int main(void)
{
	struct work few = {}, many = {};

	cluster_begin();
	TEST("a change takes some work")
	{
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		CHECK(does("flow kill --vport vm1"));
		on(1);
		CHECK(adds_vport(2, ""));
		grow_to(0, FEW);
		few = change();
		CHECK(few.turns > 0 && few.comparisons > 0);
	}
	TEST("idle hosts send no frames for their vports, and look at none")
	{
		grow_to(FEW, MANY);
		poll(NULL, 0, 15000);
		many = work_done();
		CHECK(many.frames == 0 && many.turns == 0 && many.comparisons == 0);
	}
	TEST("...and send no hellos")
	{
		CHECK(many.hellos == 0);
	}
	TEST("...and read no policy or record again")
	{
		/* The daemons' regular work takes about 500. */
		CHECK_LT(json_allocations_within(5000), 1500);
	}
	TEST("a change takes no more work with twenty times the vports")
	{
		many = change();
		printf("# turns: %lld, then %lld; comparisons: %lld, then %lld\n", few.turns,
		       many.turns, few.comparisons, many.comparisons);
		CHECK(many.turns < few.turns + MANY / 2 &&
		      many.comparisons < few.comparisons + MANY / 2);
	}
	TEST("a new policy gives dfwsyncd no work for each vport")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES "more: allow in service tcp 5433\n"));
		CHECK(does("policy apply --wait 30 " POLICY_FILE));
		poll(NULL, 0, 2000);
		many = work_done();
		printf("# turns: %lld\n", many.turns);
		CHECK(many.turns < MANY / 2);
	}
	TEST("...and later changes of vports still fit its tables")
	{
		change();
		on(0);
		CHECK(does("status --drift"));
	}
	TEST("other hosts still learn of a mode that only the policy changes")
	{
		CHECK(!vm2_monitors());
		CHECK(writes(POLICY_FILE, RULES "profile default { monitor on }\n"));
		CHECK(does("policy apply --wait 30 " POLICY_FILE));
		poll(NULL, 0, 2000);
		CHECK(vm2_monitors());
	}
	TEST("after a restart, dfwd hears of each vport once, and not first as a dead host's")
	{
		_cleanup_json_ json_t *json = NULL;
		json_int_t compared;

		on(0);
		syncd_end(0, SIGKILL);
		syncd_start(0);
		poll(NULL, 0, 5000);
		on(0);
		CHECK(does("-j sync status --counters --local"));
		json = json_within(printed);
		compared = json_number(json_object_get(json, "core"), "vports_compared");
		printf("# comparisons: %lld\n", compared);
		CHECK(compared >= MANY && compared < 2 * MANY);
	}
	TEST("a restarted host gets a missed change without waiting for a timer of one second")
	{
		syncd_end(0, SIGKILL);
		on(1);
		CHECK(does("vport add missed --mac 02:00:00:00:79:02"));
		on(0);
		syncd_start(0);
		poll(NULL, 0, 600); /* of the world's clock */
		CHECK(does("vport list") && strstr(printed, "missed"));
	}
	TEST("...and greets each connection at most once")
	{
		poll(NULL, 0, 5000);
		CHECK(does("-j sync status --counters --local"));
		CHECK(hellos_printed() > 0 && hellos_printed() <= HOSTS - 1);
	}
	return cluster_end();
}

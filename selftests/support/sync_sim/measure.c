// SPDX-License-Identifier: GPL-2.0
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "selftests/support/sync_sim/measure.h"
#include "selftests/support/sync_sim/scenario.h"
#include "selftests/support/sync_sim/policy.h"
#include "sync/members.h"

#define ROUND_MS	  200
#define RUMOURS		  100
#define TARGET_ROUNDS	  10
#define TARGET_ALL_MS	  60000
#define TARGET_IDLE_KBITS 300
#define IDLE_MS		  60000
#define SETTLE_MS	  60000
#define APPLIES		  1000 /* in worlds of WORLD_POLICIES - 1 each */
#define TARGET_APPLY_MS	  1000
#define FEW_HOSTS	  10
#define CHANGES		  4
#define CHANGE_MS	  5000

static void run_for(struct world *world, int64_t ms)
{
	int64_t until = world->now + ms;

	while (!world->failure[0] && world_step(world, until))
		;
	world->now = until;
}

static uint32_t nr_alike(const struct world *world, uint64_t hash)
{
	uint32_t nr = 0;

	for (uint32_t i = 0; i < world->nr_hosts; i++)
		nr += sync_hash(world->hosts[i].sync) == hash;
	return nr;
}

/* Boots all hosts at once. Returns the ms until they all agree, or -1. */
static int64_t come_together(struct world *world)
{
	world_boot(world);
	while (!world->failure[0] && world->now < 300000) {
		run_for(world, 1000);
		if (world->now > 4000 && sync_alive(world->hosts[0].sync) == world->nr_hosts &&
		    nr_alike(world, sync_hash(world->hosts[0].sync)) == world->nr_hosts)
			return world->now;
	}
	return -1;
}

static struct world *large_world(const struct measure *measure)
{
	struct world *world = world_new(measure->seed, measure->hosts, measure->vports);
	int64_t together;

	world->loss = measure->loss;
	together = come_together(world);
	printf("# %u hosts, %u vports, %.0f%% loss\n", measure->hosts, measure->vports,
	       measure->loss * 100);
	printf("%s each host knows all hosts and vports %.1f s after their common start\n",
	       together >= 0 ? "ok" : "not ok", (double)together / 1000);
	fflush(stdout);
	if (together >= 0)
		return world;
	if (world->failure[0])
		printf("# %s\n", world->failure);
	world_free(world);
	return NULL;
}

/* Hosts leave from the last to the first: those before `left` are still there. */
static uint32_t nr_heard(const struct world *world, uint32_t left)
{
	struct member_record member;
	uint32_t nr = 0;

	for (uint32_t i = 0; i + 1 < left; i++)
		if (!sync_member(world->hosts[i].sync, left, &member))
			nr += member.state == MEMBER_LEFT;
	return nr;
}

static int compare_times(const void *a, const void *b)
{
	int64_t left = *(const int64_t *)a, right = *(const int64_t *)b;

	return (left > right) - (left < right);
}

int measure_spread(const struct measure *measure)
{
	struct world *world = large_world(measure);
	int64_t max[RUMOURS], all[RUMOURS];
	bool ok;

	if (!world)
		return EXIT_FAILURE;
	/* Let the rumours of the beginning die down. */
	run_for(world, SETTLE_MS);
	for (uint32_t i = 0; i < RUMOURS; i++) {
		struct sim_host *host = &world->hosts[world->nr_hosts - 1 - i];
		uint32_t others = host->id - 1;
		int64_t begin = world->now;

		max[i] = -1;
		sync_leave(host->sync);
		host_schedule(world, host);
		for (uint32_t heard = 0; heard < others && world->now < begin + TARGET_ALL_MS;) {
			run_for(world, ROUND_MS / 4);
			heard = nr_heard(world, host->id);
			if (max[i] < 0 && heard * 100ULL >= others * 99ULL)
				max[i] = world->now - begin;
		}
		all[i] = world->now - begin;
		if (max[i] < 0)
			max[i] = all[i];
	}
	qsort(max, RUMOURS, sizeof(max[0]), compare_times);
	qsort(all, RUMOURS, sizeof(all[0]), compare_times);
	ok = max[RUMOURS * 99 / 100 - 1] <= TARGET_ROUNDS * ROUND_MS;
	printf("%s a rumour reaches 99%% of the hosts within %.1f rounds p50, %.1f p99 (target "
	       "%d)\n",
	       ok ? "ok" : "not ok", (double)max[RUMOURS / 2] / ROUND_MS,
	       (double)max[RUMOURS * 99 / 100 - 1] / ROUND_MS, TARGET_ROUNDS);
	printf("%s a rumour reaches all hosts within %.1f s p50, %.1f s at most (target %d)\n",
	       all[RUMOURS - 1] < TARGET_ALL_MS ? "ok" : "not ok", (double)all[RUMOURS / 2] / 1000,
	       (double)all[RUMOURS - 1] / 1000, TARGET_ALL_MS / 1000);
	ok &= all[RUMOURS - 1] < TARGET_ALL_MS;
	world_free(world);
	return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}

int measure_idle(const struct measure *measure)
{
	struct world *world = large_world(measure);
	double sum = 0, max = 0;
	uint64_t packets = 0;
	bool ok;

	if (!world)
		return EXIT_FAILURE;
	run_for(world, SETTLE_MS);
	for (uint32_t i = 0; i < world->nr_hosts; i++)
		world->hosts[i].bytes_out = world->hosts[i].bytes_in = world->hosts[i].packets_out =
			0;
	run_for(world, IDLE_MS);
	for (uint32_t i = 0; i < world->nr_hosts; i++) {
		const struct sim_host *host = &world->hosts[i];
		double kbits = (double)(host->bytes_out + host->bytes_in) * 8 / IDLE_MS;

		sum += kbits;
		max = kbits > max ? kbits : max;
		packets += host->packets_out;
	}
	ok = max <= TARGET_IDLE_KBITS;
	printf("%s an idle host exchanges %.1f kb/s, %.1f at most, and sends %.1f packets/s "
	       "(target %d)\n",
	       ok ? "ok" : "not ok", sum / world->nr_hosts, max,
	       (double)packets / world->nr_hosts * 1000 / IDLE_MS, TARGET_IDLE_KBITS);
	world_free(world);
	return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* Hosts that have not realised the world's generation. */
static uint32_t nr_late(const struct world *world)
{
	uint32_t nr = 0;

	for (uint32_t i = 0; i < world->nr_hosts; i++)
		nr += world->hosts[i].enforced.number != world->nr_policies;
	return nr;
}

/* For each apply, `took` gets the time until every host has realised the generation, and `alike`
 * the time until all know of it. */
static bool apply_often(struct world *world, int64_t *took, int64_t *alike, uint32_t nr)
{
	for (uint32_t i = 0; i < nr; i++) {
		int64_t begin = world->now, end = begin + TARGET_ALL_MS;

		if (!policy_apply(&world->hosts[0], false))
			return false;
		while (!world->failure[0] && nr_late(world) && world->now < end)
			run_for(world, 10);
		took[i] = world->now - begin;
		while (!world->failure[0] && world->now < end &&
		       nr_alike(world, sync_hash(world->hosts[0].sync)) < world->nr_hosts)
			run_for(world, 10);
		alike[i] = world->now - begin;
		if (world->failure[0] || world->now >= end)
			return false;
	}
	return true;
}

static void print_times(const char *what, int64_t *times, uint32_t nr)
{
	qsort(times, nr, sizeof(times[0]), compare_times);
	printf("# until %s: p50 %.0f ms, p99 %.0f, p99.9 %.0f, at most %.0f\n", what,
	       (double)times[nr / 2], (double)times[nr * 99 / 100 - 1],
	       (double)times[nr * 999 / 1000 - 1], (double)times[nr - 1]);
}

int measure_apply(const struct measure *measure)
{
	struct measure next = *measure;
	int64_t took[APPLIES], alike[APPLIES];
	uint32_t nr = 0, at_once;
	bool ok = true;

	for (; ok && nr < APPLIES; nr += at_once, next.seed++) {
		struct world *world = world_new(next.seed, next.hosts, next.vports);

		at_once = APPLIES - nr < WORLD_POLICIES - 1 ? APPLIES - nr : WORLD_POLICIES - 1;
		world->delay_max = 5;
		world->loss = next.loss;
		ok = come_together(world) >= 0 &&
		     apply_often(world, took + nr, alike + nr, at_once);
		if (!ok)
			printf("# seed %" PRIu64 ": %s\n", next.seed,
			       world->failure[0] ? world->failure : "a host got the policy late");
		world_free(world);
	}
	if (ok) {
		printf("# %u hosts, %.0f%% loss, %u generations applied\n", measure->hosts,
		       measure->loss * 100, nr);
		print_times("every host knows that all hosts have realised the generation", alike,
			    nr);
		print_times("every host has realised the generation", took, nr);
		ok = took[nr * 99 / 100 - 1] <= TARGET_APPLY_MS;
	}
	printf("%s 99 of 100 generations are realised everywhere within %d ms\n",
	       ok ? "ok" : "not ok", TARGET_APPLY_MS);
	return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* ---- Growth with the number of hosts --------------------------------------------------------- */

/* What the mean host sends, and the signed registry entries that each host gets. */
struct host_work {
	double messages, bytes, entries;
};

static struct host_work work_so_far(const struct world *world)
{
	struct host_work work = {};

	for (uint32_t i = 0; i < world->nr_hosts; i++) {
		const struct sim_host *host = &world->hosts[i];

		work.messages += (double)host->packets_out / world->nr_hosts;
		work.bytes += (double)host->bytes_out / world->nr_hosts;
		work.entries += (uint32_t)sync_version(host->sync, host->id);
	}
	return work;
}

static void change_vport(struct world *world)
{
	const struct sim_vport *vport = &world->vports[world_below(world, world->nr_vports)];
	struct sim_host *host = world_host(world, vport->vm);

	if (sync_vport_add(host->sync, vport->id,
			   (struct slice){vport->description, vport->description_nr}, false) < 0)
		world_fail(world, "a vport cannot be changed");
	host_schedule(world, host);
}

static void change_policy(struct world *world)
{
	if (!policy_apply(&world->hosts[0], false))
		world_fail(world, "a policy is refused");
}

/* Any operator host may append to the cluster log, as for a block. */
static void append_record(struct world *world)
{
	struct sim_host *host = &world->hosts[world_below(world, world->nr_hosts)];

	if (sync_log_append(host->sync, &(struct log_change){.kind = "merge"}) < 0)
		world_fail(world, "a record is refused");
	host_schedule(world, host);
}

static const struct {
	const char *name;
	void (*change)(struct world *world);
} loads[] = {
	{"at rest", NULL},
	{"with a changed vport", change_vport},
	{"with a new policy", change_policy},
	{"with a record in the log", append_record},
};
#define LOADS (sizeof(loads) / sizeof(loads[0]))

/* Returns the work within CHANGE_MS after a change. */
static struct host_work work_for(struct world *world, void (*change)(struct world *world))
{
	const struct host_work before = work_so_far(world);
	struct host_work after;

	for (int i = 0; i < CHANGES; i++) {
		if (change)
			change(world);
		run_for(world, CHANGE_MS);
	}
	for (uint32_t i = 0; i < world->nr_hosts; i++)
		if (policy_unsettled(&world->hosts[i]))
			world_fail(world, "host %u: %s", i + 1, policy_unsettled(&world->hosts[i]));
	after = work_so_far(world);
	return (struct host_work){(after.messages - before.messages) / CHANGES,
				  (after.bytes - before.bytes) / CHANGES,
				  (after.entries - before.entries) / CHANGES};
}

static bool measure_loads(const struct measure *measure, struct host_work work[LOADS])
{
	struct world *world = large_world(measure);
	bool ok;

	if (!world)
		return false;
	/* At the first change after its start, each host withdraws the head that it advertised. */
	change_policy(world);
	run_for(world, SETTLE_MS);
	for (size_t i = 0; i < LOADS; i++)
		work[i] = work_for(world, loads[i].change);
	ok = !world->failure[0];
	if (!ok)
		printf("not ok %s\n", world->failure);
	world_free(world);
	return ok;
}

int measure_growth(const struct measure *measure)
{
	const struct measure small = {measure->seed, FEW_HOSTS,
				      FEW_HOSTS * measure->vports / measure->hosts, measure->loss};
	struct host_work few[LOADS], many[LOADS];
	int status = EXIT_SUCCESS;

	if (!measure_loads(&small, few) || !measure_loads(measure, many))
		return EXIT_FAILURE;
	for (size_t i = 0; i < LOADS; i++) {
		const bool ok = many[i].messages <= 2 * few[i].messages &&
				many[i].bytes <= 2 * few[i].bytes &&
				many[i].entries <= 2 * few[i].entries;

		printf("%s a host's work in %d s %s is at most twice that among %d hosts\n",
		       ok ? "ok" : "not ok", CHANGE_MS / 1000, loads[i].name, FEW_HOSTS);
		printf("# messages %.1f, then %.1f; bytes %.0f, then %.0f; entries %.1f, then "
		       "%.1f\n",
		       few[i].messages, many[i].messages, few[i].bytes, many[i].bytes,
		       few[i].entries, many[i].entries);
		if (!ok)
			status = EXIT_FAILURE;
	}
	return status;
}

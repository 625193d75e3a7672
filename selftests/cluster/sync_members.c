// SPDX-License-Identifier: GPL-2.0
/* Tests the failure detector on a network that loses messages only between certain hosts. */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/idle_env.h"
#include "sync/core.h"

#define HOSTS_MAX 8
#define STEP_MS	  50

static struct host {
	uint32_t id;
	struct sync_env env;
	struct sync *core;
} hosts[HOSTS_MAX + 1]; /* by id */

static struct datagram {
	uint32_t from, to;
	size_t nr;
	uint8_t bytes[WIRE_DATAGRAM];
} queue[1024];

static size_t nr_queued;
static uint32_t nr_hosts;
static uint32_t last_up;  /* the hosts after this one are down */
static uint32_t last_cut; /* hosts 2 to this one have no link to host 1 */
static int64_t now = 1;

static uint64_t env_random(void *data)
{
	(void)data;
	return (uint64_t)random();
}

static void env_send(void *data, uint32_t to, const void *bytes, size_t nr)
{
	const struct host *from = data;

	if (from->id > last_up || to > last_up)
		return;
	if ((from->id == 1 && to <= last_cut) || (to == 1 && from->id <= last_cut))
		return;
	if (!CHECK(nr_queued < sizeof(queue) / sizeof(queue[0])))
		return;
	queue[nr_queued] = (struct datagram){.from = from->id, .to = to, .nr = nr};
	memcpy(queue[nr_queued++].bytes, bytes, nr);
}

static void start_host(uint32_t id)
{
	const struct sync_config config = {
		.host = id, .incarnation = 1, .name = "h", .address = "h"};
	struct host *host = &hosts[id];

	*host = (struct host){.id = id,
			      .env = {.data = host, .random = env_random, .send = env_send}};
	host->core = sync_new(&config, with_idle_callbacks(&host->env), now);
	sync_start(host->core);
	for (uint32_t other = 1; other <= nr_hosts; other++)
		members_learn(&host->core->members, now,
			      &(struct member_record){.host = other, .address = "h"});
}

static void step(void)
{
	now += STEP_MS;
	for (uint32_t id = 1; id <= nr_hosts; id++)
		sync_tick(hosts[id].core, now);
	for (size_t i = 0; i < nr_queued; i++)
		sync_on_message(hosts[queue[i].to].core, now, queue[i].from, queue[i].bytes,
				queue[i].nr);
	nr_queued = 0;
}

/* Runs `nr` hosts, of which the last `down` never answer. After three minutes, host 1 loses `links`
 * of its links for ten more. Returns the worst enum member_state that host 2 has seen it in. */
static uint8_t worst_state(uint32_t nr, uint32_t down, uint32_t links)
{
	uint8_t worst = MEMBER_ALIVE;

	nr_hosts = nr;
	last_up = nr - down;
	last_cut = 1;
	for (uint32_t id = 1; id <= nr; id++)
		start_host(id);
	for (int i = 0; i < 180000 / STEP_MS; i++)
		step();
	last_cut = 1 + links;
	for (int i = 0; i < 600000 / STEP_MS; i++) {
		const struct member *member = members_find(&hosts[2].core->members, 1);

		step();
		if (member->state > worst)
			worst = member->state;
	}
	for (uint32_t id = 1; id <= nr; id++)
		sync_free(hosts[id].core);
	return worst;
}

int main(void)
{
	TEST("one broken link makes no host a suspect")
	{
		for (uint32_t nr = 3; nr <= HOSTS_MAX; nr++)
			CHECK(worst_state(nr, 0, 1) == MEMBER_ALIVE);
	}
	TEST("nor do three, since a probe asks three different hosts for help")
	{
		for (uint32_t nr = 5; nr <= HOSTS_MAX; nr++)
			CHECK(worst_state(nr, 0, PROBE_INDIRECT) == MEMBER_ALIVE);
	}
	TEST("dead hosts do not take the place of a helper")
	{
		CHECK(worst_state(HOSTS_MAX, HOSTS_MAX - 3, 1) == MEMBER_ALIVE);
	}
	TEST("a host without any link is dead")
	{
		CHECK(worst_state(3, 0, 2) == MEMBER_DEAD);
	}
	return check_done();
}

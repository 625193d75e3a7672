// SPDX-License-Identifier: GPL-2.0
/* Counts the work of ten cores on a network without loss or delay, with few and many vports. */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/idle_env.h"
#include "sync/core.h"
#include "sync/hash.h"

#define HOSTS	10
#define CHANGES 60
#define BURST	18
#define FEW	2
#define MANY	200
#define FLOWS	100000 /* several times as many as fit the frames that a stream has in flight */

struct work {
	uint64_t messages, bytes, host_ticks, vport_ticks, vports_changed;
};

struct message {
	uint32_t from, to;
	size_t nr;
	struct message *next;
	uint8_t bytes[];
};

static struct host {
	struct sync *sync; /* NULL: it is down */
	struct sync_env env;
	char address[2];
	uint32_t starts;
	bool restored;
	struct ledger ledger; /* the only record on its disk, unless that has no role */
} hosts[HOSTS + 1];
static struct message *first, **last = &first;
static struct work work;
static uint64_t seed;
static int64_t now;
static uint32_t unconfirmed;	/* a host that gets no comparisons of registries, or 0 */
static uint32_t without_frames; /* a host that gets datagrams only, or 0 */

static uint64_t next_random(void *data)
{
	(void)data;
	return seed = sync_hash_mix(seed);
}

static int send_frame(void *data, uint32_t to, const void *bytes, size_t nr)
{
	struct message *message = malloc(sizeof(*message) + nr);

	if (!message)
		abort();
	*message = (struct message){(uint32_t)((struct host *)data - hosts), to, nr, NULL};
	memcpy(message->bytes, bytes, nr);
	*last = message;
	last = &message->next;
	work.messages++;
	work.bytes += nr;
	return 0;
}

/* Whether the datagram has the hash by which two hosts compare their registries. */
static bool is_comparison(const void *bytes, size_t nr)
{
	struct reader packet, body;
	uint16_t type;

	if (packet_open(&packet, bytes, nr) < 0)
		return false;
	while (tlv_next(&packet, &type, &body))
		if (type == MESSAGE_COMPARE)
			return true;
	return false;
}

static void send_datagram(void *data, uint32_t to, const void *bytes, size_t nr)
{
	if (to == unconfirmed && is_comparison(bytes, nr))
		return;
	send_frame(data, to, bytes, nr);
}

static int send_bulk(void *data, uint32_t to, const void *bytes, size_t nr)
{
	if (to == without_frames)
		return 0;
	return send_frame(data, to, bytes, nr);
}

static void send_seed(void *data, const char *address, const void *bytes, size_t nr)
{
	send_frame(data, (uint32_t)(address[0] - 'a'), bytes, nr);
}

static void count_tick(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	work.vport_ticks++;
}

static void count_change(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	work.vports_changed++;
}

static int flows_held(void *data, struct uuid vport)
{
	return (int)idle_none(data, vport);
}

static void start(uint32_t id)
{
	static const char *const seeds[] = {"b"};
	struct host *host = &hosts[id];

	host->address[0] = (char)('a' + id);
	host->env = (struct sync_env){.data = host,
				      .random = next_random,
				      .send = send_datagram,
				      .send_seed = send_seed,
				      .bulk = send_bulk,
				      .vport_changed = count_change,
				      .vport_ticked = count_tick,
				      .flows_held = flows_held};
	host->sync = sync_new(&(struct sync_config){.host = id,
						    .incarnation = ++host->starts,
						    .restored = host->restored,
						    .name = host->address,
						    .address = host->address,
						    .seeds = seeds,
						    .nr_seeds = id > 1,
						    .replicas = 1,
						    .replica_capacity = 2 * FLOWS},
			      with_idle_callbacks(&host->env), now);
	if (host->sync && host->ledger.role)
		CHECK(sync_restore(host->sync, &host->ledger) == 0);
	if (CHECK(host->sync) && !host->restored)
		sync_start(host->sync);
}

static void stop(uint32_t id)
{
	sync_free(hosts[id].sync);
	hosts[id].sync = NULL;
}

static void deliver(void)
{
	for (struct message *message; (message = first); free(message)) {
		first = message->next;
		last = first ? last : &first;
		if (hosts[message->to].sync)
			sync_on_message(hosts[message->to].sync, now, message->from, message->bytes,
					message->nr);
	}
}

/* Returns the work since the last call. */
static struct work run(int64_t ms)
{
	struct work done;

	for (const int64_t end = now + ms; now < end; deliver()) {
		now += 5;
		for (uint32_t id = 1; id <= HOSTS; id++) {
			if (!hosts[id].sync || now < sync_next(hosts[id].sync))
				continue;
			sync_tick(hosts[id].sync, now);
			work.host_ticks++;
		}
	}
	done = work;
	work = (struct work){};
	return done;
}

static struct uuid id_of(uint32_t host, uint32_t number)
{
	return (struct uuid){{(uint8_t)host, (uint8_t)number}};
}

static void put_vport(uint32_t host, struct uuid id, uint8_t mark)
{
	const uint8_t description[100] = {mark};

	sync_clock(hosts[host].sync, now);
	CHECK(sync_vport_add(hosts[host].sync, id, (struct slice){description, sizeof(description)},
			     false) == 0);
}

static bool all_have(struct uuid id, uint8_t mark)
{
	struct sync_vport vport;

	for (uint32_t host = 1; host <= HOSTS; host++)
		if (sync_vport_find(hosts[host].sync, id, &vport) < 0 ||
		    vport.description.bytes[0] != mark)
			return false;
	return true;
}

/* Counts the complete copies that the hosts have of other hosts' vports. */
static uint32_t copies(void)
{
	uint32_t nr = 0;

	for (uint32_t id = 1; id <= HOSTS; id++)
		for (size_t i = 0; i < hosts[id].sync->nr_vports; i++)
			nr += hosts[id].sync->vports[i]->role == VPORT_REPLICA &&
			      hosts[id].sync->vports[i]->reading.complete;
	return nr;
}

/* The last host has no vports. */
static void grow_to(uint32_t from, uint32_t vports)
{
	for (uint32_t host = 1; host < HOSTS; host++)
		for (uint32_t number = from; number < vports; number++)
			put_vport(host, id_of(host, number), 0);
	run(40000);
}

/* Makes changes, two a second. Counts in *slow those that some host lacks after 100 ms. */
static struct work change(uint32_t *slow)
{
	static uint8_t mark;
	struct work sum = {};

	for (uint32_t i = 0; i < 2 * CHANGES; i++) {
		const uint32_t host = 1 + i / 2 % (HOSTS - 1);
		struct work part;

		if (i % 2 == 0)
			put_vport(host, id_of(host, 0), ++mark);
		part = run(i % 2 ? 400 : 100);
		*slow += !all_have(id_of(host, 0), mark);
		sum.bytes += part.bytes;
		sum.vport_ticks += part.vport_ticks;
		sum.vports_changed += part.vports_changed;
	}
	return sum;
}

static void test_sizes(void)
{
	struct work idle[2], changes[2];
	uint32_t slow = 0;

	for (int large = 0; large < 2; large++) {
		grow_to(large ? FEW : 0, large ? MANY : FEW);
		idle[large] = run(60000);
		changes[large] = change(&slow);
	}
	TEST("idle hosts send and wake no more with a hundred times the vports")
	{
		CHECK(idle[1].messages < idle[0].messages * 11 / 10);
		CHECK(idle[1].bytes < idle[0].bytes * 11 / 10);
		CHECK(idle[1].host_ticks < idle[0].host_ticks * 11 / 10);
		CHECK(idle[1].vport_ticks == 0);
	}
	TEST("a change costs no more with a hundred times the vports")
	{
		CHECK(changes[1].bytes < changes[0].bytes * 12 / 10);
		CHECK(changes[1].vport_ticks <= CHANGES);
		CHECK(changes[1].vports_changed == (uint64_t)CHANGES * HOSTS);
	}
	TEST("each change reaches all hosts before the next round of gossip")
	{
		CHECK(slow == 0);
	}
	TEST("so do the changes of a host that fill three packets")
	{
		for (uint32_t host = 1; host < HOSTS; host++) {
			for (uint32_t number = 1; number <= BURST; number++)
				put_vport(host, id_of(host, number), 1);
			run(150);
			for (uint32_t number = 1; number <= BURST; number++)
				slow += !all_have(id_of(host, number), 1);
			run(10000);
		}
		CHECK(slow == 0);
	}
}

static void test_copies(void)
{
	TEST("an empty copy stays without heartbeats")
	{
		run(200000);
		CHECK(copies() == (HOSTS - 1) * MANY);
	}
	TEST("a replica host gets its empty copies again after a restart")
	{
		stop(HOSTS);
		start(HOSTS);
		CHECK(copies() < (HOSTS - 1) * MANY);
		run(5000);
		CHECK(copies() == (HOSTS - 1) * MANY);
	}
	TEST("a host that is no replica host any more drops its empty copy, even if nobody tells "
	     "it")
	{
		uint32_t nr;

		stop(HOSTS);
		run(30000);
		start(HOSTS);
		/* A host ignores a drop that is not from the copy's source. */
		for (uint32_t id = 1; id < HOSTS; id++)
			for (size_t i = 0; i < hosts[id].sync->nr_vports; i++)
				hosts[id].sync->vports[i]->reading.source = 0;
		run(10000);
		nr = copies();
		run(200000);
		CHECK(nr > (HOSTS - 1) * MANY && copies() == (HOSTS - 1) * MANY);
	}
}

/* The vport has moved on to the last host, which has removed it. Long afterwards, a backup of the
 * first host has brought it back with its old epoch. */
static void test_outdated_fence(void)
{
	struct sync *owner = hosts[1].sync;
	const struct core_vport *vport = NULL;
	uint32_t replica = HOSTS;

	for (uint32_t number = 0; replica == HOSTS; number++) {
		vport = vport_find(owner, id_of(1, number));
		replica = vport->peers[0].host;
	}
	TEST("a former owner refuses an earlier epoch as long as the later one's host is away")
	{
		hosts[replica].ledger = (struct ledger){.vport = vport->id,
							.epoch = epoch_next(vport->epoch, 2, HOSTS),
							.role = VPORT_RELEASED};
		stop(HOSTS);
		run(30000);
		stop(replica);
		start(replica);
		hosts[replica].ledger = (struct ledger){};
		run(2 * RELEASED_MS);
		CHECK(peer_fault(owner, &vport->peers[0]) == COPY_STALLS);
	}
	TEST("it takes the copy soon after that host has returned without the vport")
	{
		start(HOSTS);
		run(25000);
		CHECK(vport->peers[0].host == replica);
		CHECK(peer_fault(owner, &vport->peers[0]) == COPY_PROCEEDS);
		CHECK(vport_find(hosts[replica].sync, vport->id)->reading.complete);
	}
}

static void report_flows(struct uuid id, uint32_t from, uint32_t to, bool have_ended)
{
	static uint64_t version;

	sync_clock(hosts[1].sync, now);
	for (uint32_t number = from; number < to; number++) {
		const struct flow_record record = {
			.key = {.local_port = (uint16_t)number,
				.remote_port = (uint16_t)(number >> 16)},
			.version = ++version,
			.age_ms = 5000,
		};

		if (have_ended)
			CHECK(sync_flow_remove(hosts[1].sync, id, &record.key, version) == 0);
		else
			CHECK(sync_flow_update(hosts[1].sync, id, &record) == 0);
	}
}

static bool replica_has(const struct core_vport *vport, uint64_t flows)
{
	const struct core_vport *copy = vport_find(hosts[vport->peers[0].host].sync, vport->id);

	return copy && copy->reading.complete && copy->flows.count == flows;
}

static void test_long_streams(void)
{
	struct core_vport *vport = vport_find(hosts[1].sync, id_of(1, 0));

	TEST("a new stream of many idle flows completes, although a later flow has ended")
	{
		report_flows(vport->id, 0, FLOWS + 1, false);
		run(200);
		report_flows(vport->id, FLOWS, FLOWS + 1, true);
		run(200);
		CHECK(replica_has(vport, FLOWS) && vport->flows.dead == 0);
		peer_restart(hosts[1].sync, vport, &vport->peers[0]);
		run(200);
		CHECK(replica_has(vport, FLOWS));
	}
	TEST("flows that end during a stream leave the copy, even if their tombstones are dropped")
	{
		peer_restart(hosts[1].sync, vport, &vport->peers[0]);
		run(5);
		CHECK(!replica_has(vport, FLOWS));
		/* The flows that were sent end last, so that their tombstones must wait. */
		report_flows(vport->id, FLOWS / 2, FLOWS, true);
		report_flows(vport->id, 0, FLOWS / 2, true);
		run(200);
		CHECK(replica_has(vport, 0));
	}
}

/* Begins and ends so many flows in each of 120 steps, which take 3 s together. */
static void churn(const struct core_vport *vport, uint32_t flows)
{
	static uint32_t next = 2 * FLOWS;

	for (int i = 0; i < 120; i++, next += flows) {
		report_flows(vport->id, next, next + flows, false);
		report_flows(vport->id, next, next + flows, true);
		run(25);
	}
}

static void test_stuck_copy(void)
{
	struct sync *owner = hosts[1].sync;
	struct core_vport *vport = vport_find(owner, id_of(1, 0));
	const struct peer *replica = &vport->peers[0];

	TEST("a peer that gets no frames starts over, which is reported, and disturbs no other")
	{
		const uint32_t stream = replica->stream;

		without_frames = replica->host == 2 ? 3 : 2;
		peer_add(owner, vport, without_frames, true);
		churn(vport, 200);
		CHECK(peer_fault(owner, peer_find(vport, without_frames)) == COPY_RESTARTS);
		CHECK(replica->stream == stream && peer_fault(owner, replica) == COPY_PROCEEDS);
	}
	TEST("the report ends when the copy completes")
	{
		const struct peer *peer = peer_find(vport, without_frames);

		without_frames = 0;
		run(6000);
		CHECK(peer_fault(owner, peer) == COPY_PROCEEDS &&
		      peer_is_close(owner, vport, peer));
		peer_drop(owner, vport, peer_find(vport, peer->host));
	}
}

/* Tells all hosts for a while that host 2 has ended. Returns whether one of them believed it. */
static bool is_believed(uint8_t state, int every_ms, uint64_t incarnation)
{
	struct member_record report = {.host = 2, .state = state, .by = HOSTS, .address = "c"};
	bool believed = false;

	for (int ms = 0; ms < 20000; ms += 5, run(5))
		for (uint32_t id = 3; id <= HOSTS; id++) {
			struct members *members = &hosts[id].sync->members;

			report.incarnation =
				incarnation ?: members_find(members, 2)->incarnation + 1;
			sync_clock(hosts[id].sync, now);
			if (ms % every_ms == 0)
				members_learn(members, hosts[id].sync->now, &report);
			believed |= !members_alive(members, 2);
		}
	return believed;
}

/* Whether all other hosts have host 2 in that state. */
static bool all_see_state(uint8_t state)
{
	for (uint32_t id = 1; id <= HOSTS; id++)
		if (id != 2 && members_find(&hosts[id].sync->members, 2)->state != state)
			return false;
	return true;
}

static void test_reports(void)
{
	TEST("no member's word makes a host dead that answers")
	{
		CHECK(!is_believed(MEMBER_DEAD, 5000, 0) && !is_believed(MEMBER_DEAD, 5, 0));
		CHECK(!is_believed(MEMBER_LEFT, 5, 0));
	}
	TEST("...but one that is silent")
	{
		stop(2);
		CHECK(is_believed(MEMBER_DEAD, 5000, 0));
		start(2);
		run(20000);
	}
	TEST("a host refutes a report with the highest incarnation, and its death is still noticed")
	{
		CHECK(!is_believed(MEMBER_DEAD, 20000, UINT64_MAX) && all_see_state(MEMBER_ALIVE));
		stop(2);
		run(60000);
		CHECK(all_see_state(MEMBER_DEAD));
		start(2);
		run(20000);
		CHECK(all_see_state(MEMBER_ALIVE));
		stop(2);
	}
}

/* All hosts have generation 0. No request is delivered, so each one times out. */
static void test_fetch(void)
{
	TEST("after a timeout, another host is asked for a policy")
	{
		const struct log_entry entry = {};
		struct sync *sync = hosts[1].sync;
		uint32_t asked = 0, repeats = 0;

		for (int i = 0; i < 100; i++, now += 1000) {
			sync_clock(sync, now);
			objects_fetch(sync, &entry);
			repeats += sync->policy.fetch_from == asked;
			asked = sync->policy.fetch_from;
		}
		CHECK(asked > 1 && repeats == 0);
	}
	TEST("if the only host that is known to have it stays silent, others are asked in between")
	{
		const struct log_entry entry = {.host = 3, .policy.generation = {7, {{7}}}};
		struct sync *sync = hosts[1].sync;
		uint32_t others = 0;

		for (int i = 0; i < 20; i++, now += 1000) {
			sync_clock(sync, now);
			objects_fetch(sync, &entry);
			if (sync->policy.fetch_from != entry.host)
				others++;
			CHECK(i >= 3 || others == 0);
		}
		CHECK(others > 0 && others <= 10);
	}
}

static const struct entry *publish(uint32_t id, uint8_t number)
{
	struct registry *registry = &hosts[id].sync->registry;
	const struct uuid vport = {{0xee, (uint8_t)id, number}};

	registry_put(registry, ENTRY_VPORT, vport, epoch_next(0, 0, id), (struct slice){});
	return registry_get(registry, id, ENTRY_VPORT, vport);
}

/* A host dies after two writes. The first is lost, and the second, to the vport `number`, reaches
 * the first `nr_told` hosts. Returns whether the host gets in step with all after its restore. */
static bool recovers(uint32_t id, uint8_t number, uint32_t nr_told)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct sync_origin own;
	struct writer packet;

	publish(id, 1);
	run(5000);
	publish(id, 2);
	packet_begin(&packet, bytes, sizeof(bytes));
	registry_put_single(&packet, publish(id, number), false);
	stop(id);
	for (uint32_t to = 1; to <= nr_told; to++)
		if (to != id)
			send_frame(&hosts[id], to, bytes, writer_used(&packet));
	run(1000);
	hosts[id].restored = true;
	start(id);
	run(60000);
	own = sync_origin(hosts[id].sync, id);
	for (uint32_t peer = 1; peer <= HOSTS; peer++) {
		const struct sync_origin theirs = sync_origin(hosts[peer].sync, id);

		if (theirs.version != own.version || theirs.checksum != own.checksum)
			return false;
	}
	return sync_in_step(hosts[id].sync);
}

static void test_restores(void)
{
	for (uint32_t id = 1; id <= HOSTS; id++)
		if (!hosts[id].sync)
			start(id);
	run(30000);
	TEST("a restored host gets in step, although only one peer has its last entry")
	{
		CHECK(recovers(HOSTS, 3, 1));
	}
	TEST("...or although that has replaced the entry which the peers' `known` names")
	{
		CHECK(recovers(HOSTS - 1, 1, HOSTS));
		CHECK(recovers(HOSTS - 2, 1, 2));
	}
}

int main(void)
{
	TEST("ten hosts make a cluster")
	{
		for (uint32_t id = 1; id <= HOSTS; id++)
			start(id);
		run(10000);
		CHECK(sync_alive(hosts[HOSTS].sync) == HOSTS);
	}
	test_sizes();
	test_copies();
	test_outdated_fence();
	test_long_streams();
	test_stuck_copy();
	test_reports();
	test_fetch();
	TEST("a restarted host trusts its peers' log heads only once their registries match")
	{
		stop(HOSTS);
		unconfirmed = HOSTS;
		start(HOSTS);
		run(10000);
		CHECK(sync_log_status(hosts[HOSTS].sync).caught_up);
		CHECK(!sync_log_status(hosts[HOSTS].sync).informed);
		unconfirmed = 0;
		run(30000);
		CHECK(sync_log_status(hosts[HOSTS].sync).informed);
	}
	test_restores();
	for (uint32_t id = 1; id <= HOSTS; id++)
		stop(id);
	deliver();
	return check_done();
}

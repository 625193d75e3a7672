// SPDX-License-Identifier: GPL-2.0
/*
 * Runs the simulator's scenarios with sanitizers, and looks more closely than `sim` can afford to:
 * at each message, at all that a core tells its daemon, and at its counts of its own tables.
 *
 * Usage: sync_walk [FIRST..LAST [-v]]
 */
#include "selftests/support/sync_sim/scenario.h"
#include "selftests/support/walks.h"
#include "sync/core.h"

/* ---- Counts ---------------------------------------------------------------------------------- */

static void check_registry(const struct registry *registry)
{
	size_t nr_vports = 0;

	for (size_t i = 0; i < registry->origins.nr; i++) {
		const struct origin *origin = registry->origins.values[i];
		size_t nr_deleted = 0;
		uint64_t version = 0;

		for (size_t k = 0; k < origin->nr; k++) {
			const struct entry *entry = origin->entries[k];

			CHECK_GT(entry->version, version);
			version = entry->version;
			nr_deleted += entry->deleted;
			nr_vports += entry->kind == ENTRY_VPORT;
		}
		CHECK_EQ(origin->nr_deleted, nr_deleted);
	}
	CHECK_EQ(registry->nr_vports, nr_vports);
}

static void check_members(const struct members *members)
{
	size_t nr_alive = 1, nr_suspects = 0;

	for (size_t i = 0; i < members->map.nr; i++) {
		const struct member *member = members->map.values[i];

		nr_alive += member->state == MEMBER_ALIVE;
		nr_suspects += member->state == MEMBER_SUSPECT;
	}
	CHECK_EQ(members->nr_alive, nr_alive + nr_suspects);
	CHECK_EQ(members->nr_suspects, nr_suspects);
}

static void check_flows(const struct sync *sync, const struct core_vport *vport)
{
	uint64_t nr_live = 0, nr_dead = 0, nr_young = 0;

	for (uint32_t i = 0; i < WORLD_KEYS; i++) {
		const struct dfw_flow_key key = flow_key(i);
		uint64_t idle_ms = UINT64_MAX;
		struct flow_entry entry;
		const bool is_known = flows_find(&vport->flows, &key, &entry);

		if (is_known && entry.record.flags & FLOW_GONE) {
			nr_dead++;
		} else if (is_known) {
			nr_live++;
			nr_young += entry.sequence == 0;
			idle_ms = entry.record.idle_ms + (uint64_t)(sync->now - entry.changed_ms);
		}
		CHECK_EQ(sync_flow_idle_ms(sync, vport->id, &key), idle_ms);
	}
	CHECK_EQ(vport->flows.count, nr_live);
	CHECK_EQ(vport->flows.dead, nr_dead);
	CHECK_EQ(vport->flows.young, nr_young);
}

static void check_vports(const struct sync *sync)
{
	uint64_t replica_flows = 0;

	for (size_t i = 0; i < sync->nr_vports; i++) {
		check_flows(sync, sync->vports[i]);
		if (sync->vports[i]->role == VPORT_REPLICA)
			replica_flows += sync->vports[i]->flows.count;
	}
	CHECK_EQ(sync->replica_flows, replica_flows);
}

/* ---- What a core tells ----------------------------------------------------------------------- */

#define RECORD(topic, ...) \
	walk_bytes(topic, (int64_t[]){__VA_ARGS__}, sizeof((int64_t[]){__VA_ARGS__}))

static void record_entry(void *data, const struct sync_vport *vport)
{
	(void)data;
	RECORD("registry", vport->host, vport->epoch, vport->version, vport->duplicate,
	       vport->contested, vport->ended);
}

static void record_vport(const struct sync *sync, struct uuid id)
{
	struct sync_lag lags[PEERS_MAX];
	const size_t nr = sync_lag(sync, id, lags, ARRAY_SIZE(lags));
	struct sync_vport found;
	struct sync_move move;

	RECORD("roles", sync_vport_role(sync, id, NULL), sync_vport_epoch(sync, id),
	       sync_vport_followed(sync, id));
	if (sync_vport_find(sync, id, &found) == 0)
		record_entry(NULL, &found);
	if (sync_move_status(sync, id, &move) == 0)
		RECORD("moves", move.phase, move.peer, move.silent, move.strict, move.insists,
		       move.lacks_flows, move.copied, move.leaves, move.offer_uncertain);
	for (const struct sync_lag *lag = lags; lag < lags + nr; lag++)
		RECORD("lags", lag->peer, lag->changes, lag->ms, lag->safe, lag->shares,
		       lag->status, lag->fault);
}

static void record_host(const struct sim_host *host)
{
	const struct sync_log_status log = sync_log_status(host->sync);
	static uint8_t saved[WIRE_FRAME];

	RECORD("status", log.caught_up, log.informed, log.is_starting, sync_in_step(host->sync),
	       sync_previous_incarnation(host->sync), sync_origin(host->sync, 1).checksum);
	walk_bytes("counters", sync_counters(host->sync), sizeof(struct sync_counters));
	walk_bytes("saved", saved, sync_save(host->sync, one_in(20), saved));
	sync_each_vport_of(host->sync, 1 + below(host->world->nr_hosts), record_entry, NULL);
	for (uint32_t i = 0; i < host->world->nr_vports; i++)
		record_vport(host->sync, host->world->vports[i].id);
}

/* ---- Messages -------------------------------------------------------------------------------- */

/* Delivers the packet's first message without its last byte. */
static void deliver_cut(const struct sim_host *host, const struct packet *packet)
{
	const uint64_t before = sync_counters(host->sync)->malformed;
	_cleanup_free_ uint8_t *bytes = must_have(malloc(packet->nr));
	struct reader reader, value;
	struct writer writer;
	uint8_t *begin;
	uint16_t type;

	CHECK_EQ(packet_open(&reader, packet->bytes, packet->nr), 0);
	if (!tlv_next(&reader, &type, &value))
		return;
	packet_begin(&writer, bytes, packet->nr);
	begin = tlv_begin(&writer, type);
	put_bytes(&writer, value.at, reader_left(&value) - 1);
	tlv_end(&writer, begin);
	sync_on_message(host->sync, host_clock(host), packet->from, bytes, writer_used(&writer));
	/* These two may be refused for their head, before the rest is read. */
	if (type != MESSAGE_FLOWS && type != MESSAGE_ENTRIES)
		CHECK_EQ(sync_counters(host->sync)->malformed, before + 1);
}

static void before_delivery(const struct sim_host *host, const struct packet *packet)
{
	if (!check_state.ok)
		return;
	RECORD("arrivals", host->world->now, packet->from, packet->to);
	walk_bytes(packet->bulk ? "frames" : "datagrams", packet->bytes, packet->nr);
	check_registry(&host->sync->registry);
	check_members(&host->sync->members);
	if (one_in(8))
		record_host(host);
	if (one_in(50))
		check_vports(host->sync);
	if (one_in(30))
		deliver_cut(host, packet);
}

static void walk(uint64_t seed)
{
	const uint32_t nr_hosts = one_in(25) ? 12 : 2 + below(4);
	struct world *world = world_new(seed, nr_hosts, 1 + below(4));

	world->loss = AMONG(0, 1, 10, 30) / 100.0;
	world->duplicate = AMONG(0, 5) / 100.0;
	world->delay_max = AMONG(5, 5, 80);
	world->replicas = below(3);
	world->before_delivery = before_delivery;
	world->verbose = walks.is_verbose;
	scenario_run(world, seed % SCENARIOS);
	CHECK_TEXT(world->failure, "");
	world_free(world);
}

int main(int argc, char **argv)
{
	TEST("counts stay right, cut messages do no harm, and all messages are as recorded")
	{
		check_walks("sync", walk, argc, argv);
	}
	return check_done();
}

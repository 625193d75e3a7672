// SPDX-License-Identifier: GPL-2.0
/* Tests a host that pulls a vport, first from the owner and then from a replica host that lags.
 * Also tests a host whose disk is full when its vport has moved away. The test plays the other
 * hosts. */
#include <errno.h>

#include "selftests/support/check.h"
#include "selftests/support/native_bpf/idle_env.h"
#include "sync/core.h"

enum { OWNER = 1, HOST = 2, REPLICA_HOST = 3 };

#define KEYS	       2000
#define WAVES	       100   /* times that all of them begin and end */
#define MAX_TOMBSTONES 65536 /* tombstones; the core may keep fewer */

static struct sync *core;
static const struct uuid id = {.bytes = {7}};
static const uint64_t epoch = 5ULL << 24 | OWNER;
static int64_t now = 1;
static bool active;
static uint64_t version, sequence;
static bool disk_full, slow_pause;
static struct ledger written;
static uint32_t asked; /* the target of the last pull */

static uint64_t env_random(void *data)
{
	static uint64_t last = 1;

	(void)data;
	return last = last * 6364136223846793005ULL + 1442695040888963407ULL;
}

static void env_send(void *data, uint32_t to, const void *bytes, size_t nr)
{
	struct reader packet, body;
	uint16_t type;

	(void)data;
	if (packet_open(&packet, bytes, nr) < 0)
		return;
	while (tlv_next(&packet, &type, &body))
		if (type == MESSAGE_MOVE_PULL)
			asked = to;
}

static void env_send_seed(void *data, const char *address, const void *bytes, size_t nr)
{
	(void)data;
	(void)address;
	(void)bytes;
	(void)nr;
}

static int env_bulk(void *data, uint32_t to, const void *bytes, size_t nr)
{
	env_send(data, to, bytes, nr);
	return 0;
}

static int env_ledger_write(void *data, const struct ledger *ledger)
{
	(void)data;
	if (disk_full)
		return -ENOSPC;
	written = *ledger;
	return 0;
}

static void env_ledger_drop(void *data, struct uuid vport)
{
	(void)data;
	written = (struct ledger){.vport = vport};
}

static int env_vport_pause(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	active = false;
	return slow_pause ? -EINPROGRESS : 0;
}

static int env_vport_activate(void *data, struct uuid vport, uint64_t claimed, bool resync)
{
	(void)data;
	(void)vport;
	(void)claimed;
	(void)resync;
	active = true;
	return 0;
}

/* The datapath's two tables, for the flows with the lowest numbers. */
static struct slot {
	bool used;
	uint64_t idle_ms;
	uint8_t state;
} confirmed[4], half_open[4];

static void env_flow_apply(void *data, struct uuid vport, const struct flow_record *record)
{
	struct slot *table = record->flags & FLOW_HALF_OPEN ? half_open : confirmed;

	(void)data;
	(void)vport;
	if (record->key.local_port < 4)
		table[record->key.local_port] =
			(struct slot){!(record->flags & FLOW_GONE), record->idle_ms, record->state};
}

static struct sync_env env = {
	.random = env_random,
	.send = env_send,
	.send_seed = env_send_seed,
	.bulk = env_bulk,
	.ledger_write = env_ledger_write,
	.ledger_drop = env_ledger_drop,
	.vport_pause = env_vport_pause,
	.vport_activate = env_vport_activate,
	.flow_apply = env_flow_apply,
};

static void run(int64_t ms)
{
	for (int64_t until = now + ms; now < until; now += 20)
		sync_tick(core, now);
}

/* Announces the host as alive, overriding its previous state. */
static void meet(uint32_t host)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_member_record(&packet, &(struct member_record){.host = host,
							   .incarnation = (uint64_t)now,
							   .address = "x"});
	sync_on_message(core, now, host, bytes, writer_used(&packet));
}

static struct flow_record flow(uint32_t number, bool gone)
{
	struct flow_record record = {.epoch = epoch,
				     .version = ++version,
				     .flags = gone ? FLOW_GONE : 0,
				     .age_ms = 5000};

	record.key.local_port = (uint16_t)number;
	record.key.remote_port = (uint16_t)(number >> 16);
	return record;
}

/* One frame, of a stream that goes on. */
static void tell(uint32_t from, uint32_t stream, uint64_t before, const struct flow_record *records,
		 size_t nr, uint64_t head)
{
	struct flows_head about = {.vport = id,
				   .epoch = epoch,
				   .incarnation = 1,
				   .stream = stream,
				   .from = before,
				   .to = before + nr,
				   .head = head};
	static uint8_t bytes[WIRE_FRAME];
	struct writer packet;
	uint8_t *begin;

	packet_begin(&packet, bytes, sizeof(bytes));
	begin = tlv_begin(&packet, MESSAGE_FLOWS);
	put_flows_head(&packet, &about);
	for (size_t i = 0; i < nr; i++)
		CHECK(put_flow_record(&packet, &records[i], before + 1 + i));
	tlv_end(&packet, begin);
	sync_on_message(core, now, from, bytes, writer_used(&packet));
}

static void owner_tells(uint32_t first, uint32_t nr, bool gone)
{
	struct flow_record records[200];

	for (uint32_t at = 0; at < nr;) {
		uint32_t some = nr - at < 200 ? nr - at : 200;

		for (uint32_t i = 0; i < some; i++)
			records[i] = flow(first + at + i, gone);
		tell(OWNER, 1, sequence, records, some, sequence + some);
		sequence += some;
		at += some;
	}
}

static bool is_here(uint32_t number)
{
	const struct flow_record record = flow(number, false);
	const struct flow_entry *entry =
		flows_find(&vport_find(core, id)->flows, &record.key, &(struct flow_entry){0});

	return entry && !(entry->record.flags & FLOW_GONE);
}

static void begin(const struct ledger *ledger)
{
	const struct sync_config config = {.host = HOST,
					   .incarnation = 1,
					   .name = "host",
					   .address = "h",
					   .replicas = 1,
					   .replica_capacity = 1000000};
	uint8_t value[ENTRY_VALUE_MAX];
	struct writer writer;
	uint16_t nr = 0;

	core = sync_new(&config, with_idle_callbacks(&env), now);
	CHECK(core && sync_restore(core, ledger) == 0);
	sync_start(core);
	meet(OWNER);
	meet(REPLICA_HOST);
	writer_init(&writer, value, sizeof(value));
	put_text_value(&writer, VPORT_NAME, "vm");
	CHECK(value_end(&writer, &nr) == 0);
	CHECK(sync_vport_add(core, id, (struct slice){value, nr}, false) == 0);
}

static void claimed_by_owner(uint64_t claimed)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_claimed(&packet, &(struct move_claimed){.vport = id, .move = 9, .epoch = claimed});
	sync_on_message(core, now, OWNER, bytes, writer_used(&packet));
}

/* Begins a pull, in which the owner has sent the flows 0 to 3. */
static void begin_with_flows(const struct ledger *ledger, uint8_t flags)
{
	struct flow_record records[4];

	begin(ledger);
	asked = 0;
	for (int i = 0; i < 200 && !asked; i++)
		run(100);
	for (uint32_t i = 0; i < 4; i++) {
		records[i] = flow(i, false);
		records[i].flags = flags;
	}
	tell(OWNER, 1, 0, records, 4, 4);
	sequence = 4;
	CHECK(is_here(0) && is_here(3));
}

static void own_and_scan(void)
{
	become_owner(core, vport_find(core, id), 6ULL << 24 | HOST, false);
	CHECK(sync_scan_begin(core, id) == 0 && sync_scan_end(core, id, ++version) == 0);
}

static void test_first_scan(const struct ledger *ledger)
{
	TEST("the first scan after a move removes the flows that the datapath no longer has")
	{
		begin_with_flows(ledger, 0);
		own_and_scan();
		CHECK(!is_here(0));
		sync_free(core);
	}
	TEST("a scan takes the mark RESYNC from a flow that has not changed")
	{
		struct flow_record record;

		begin_with_flows(ledger, FLOW_RESYNC);
		become_owner(core, vport_find(core, id), 6ULL << 24 | HOST, false);
		record = flow(0, false);
		CHECK(sync_scan_begin(core, id) == 0 && sync_flow_update(core, id, &record) == 0);
		CHECK(!flows_find(&vport_find(core, id)->flows, &record.key,
				  &(struct flow_entry){0})
			       ->record.flags);
		sync_free(core);
	}
	TEST("a tombstone tells the datapath the last state of its flow")
	{
		struct flow_record record;

		begin_with_flows(ledger, 0);
		record = flow(0, false);
		record.state = DFW_FLOW_TCP_TIME_WAIT;
		tell(OWNER, 1, 4, &record, 1, ++sequence);
		owner_tells(0, 1, true);
		CHECK(!confirmed[0].used && confirmed[0].state == DFW_FLOW_TCP_TIME_WAIT);
		sync_free(core);
	}
}

static void replica_host_offers(const struct flow_record *records, size_t nr)
{
	struct move_final offer = {.vport = id,
				   .move = vport_find(core, id)->move.id,
				   .epoch = epoch,
				   .incarnation = 1,
				   .stream = 1,
				   .sequence = nr,
				   .count = nr};
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	tell(REPLICA_HOST, 1, 0, records, nr, nr);
	for (size_t i = 0; i < nr; i++)
		offer.hash += flow_record_hash(&records[i]);
	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_final(&packet, &offer);
	sync_on_message(core, now, REPLICA_HOST, bytes, writer_used(&packet));
}

static void test_idle_times(const struct ledger *ledger)
{
	TEST("a failover does not count the time of deferred traffic as idle")
	{
		struct flow_record copies[2];

		active = false;
		begin_with_flows(ledger, 0);
		/* The owner starts over, and falls silent. */
		tell(OWNER, 2, 0, NULL, 0, 4);
		for (int i = 0; i < 2000 && asked != REPLICA_HOST; i++) {
			run(20);
			meet(REPLICA_HOST);
		}
		CHECK(asked == REPLICA_HOST && !active);
		copies[0] = flow(0, false);
		copies[0].idle_ms = FLOW_DEFER_MS;
		copies[1] = flow(1, false);
		copies[1].idle_ms = 10 * FLOW_DEFER_MS;
		replica_host_offers(copies, 2);
		CHECK(active && confirmed[0].used && confirmed[0].idle_ms == 0);
		CHECK(confirmed[1].idle_ms > 8 * FLOW_DEFER_MS);
		sync_free(core);
	}
}

static void test_half_open(const struct ledger *ledger)
{
	struct sync_flows flows;

	TEST("half-open flows that arrive are counted as half-open")
	{
		begin_with_flows(ledger, FLOW_HALF_OPEN);
		CHECK(sync_flows(core, id, &flows) == 0 && flows.half_open == 4);
	}
	TEST("a half-open flow of a copy grows older until the datapath gets it")
	{
		run(100);
		vport_feed(core, vport_find(core, id));
		CHECK(half_open[0].used && half_open[0].idle_ms >= 80);
	}
	TEST("a flow leaves the half-open table if it ends, is confirmed, or is in no new stream")
	{
		struct flow_record last = flow(3, false);

		confirmed[0].used = true; /* by a VM that runs already */
		owner_tells(0, 1, true);
		CHECK(!half_open[0].used && confirmed[0].used);
		owner_tells(1, 1, false);
		CHECK(!half_open[1].used && confirmed[1].used);
		last.flags = FLOW_HALF_OPEN;
		tell(OWNER, 2, 0, &last, 1, 1);
		CHECK(!half_open[2].used && half_open[3].used);
	}
	TEST("the new owner's core forgets half-open flows, and its datapath keeps them")
	{
		own_and_scan();
		CHECK(sync_flows(core, id, &flows) == 0 && !flows.count && !flows.half_open);
		CHECK(half_open[3].used);
	}
	TEST("...and keeps no half-open flow that is reported before the next pause")
	{
		struct flow_record record = flow(1, false);

		CHECK(sync_flow_update(core, id, &record) == 0 && is_here(1));
		record = flow(1, false);
		record.flags = FLOW_HALF_OPEN;
		CHECK(sync_flow_update(core, id, &record) == 0 && !is_here(1));
	}
	sync_free(core);
}

/* Begins a move to the replica host, whose pause the datapath does not finish. */
static bool begins_to_pause(void)
{
	struct core_vport *vport = vport_find(core, id);

	vport->move = (struct move){.state = MOVE_COPYING, .id = 9, .peer = REPLICA_HOST};
	peer_add(core, vport, REPLICA_HOST, true);
	peer_find(vport, REPLICA_HOST)->answered = true;
	return sync_move_pause(core, id) == 0 && !active;
}

static void test_owner(const struct ledger *ledger)
{
	begin(ledger);
	own_and_scan();
	slow_pause = true;
	TEST("a vport passes packets again if its pause is rolled back, fails or takes too long")
	{
		CHECK(begins_to_pause() && sync_move_rollback(core, id) == 0 && active);
		CHECK(begins_to_pause());
		sync_vport_paused(core, now, id, -EIO);
		CHECK(active && begins_to_pause());
		run(60000);
		CHECK(active);
	}
	TEST("a removed vport leaves the ledger")
	{
		written = (struct ledger){.vport = id, .role = VPORT_ACTIVE};
		sync_vport_remove(core, id);
		CHECK(!vport_find(core, id) && written.role == VPORT_NONE);
	}
	sync_free(core);
}

int main(void)
{
	const struct ledger released = {.vport = id, .role = VPORT_RELEASED, .epoch = epoch};
	const struct ledger offered = {.vport = id,
				       .role = VPORT_HANDOVER,
				       .epoch = 4ULL << 24 | HOST,
				       .move = 9,
				       .peer = OWNER};
	struct flow_record old[2];
	uint64_t max = 0;

	begin(&released);
	TEST("a host that finds a VM with another host's vport asks that host")
	{
		run(200);
		for (int i = 0; i < 200 && !asked; i++)
			run(100);
		CHECK(asked == OWNER && !active);
		CHECK(vport_find(core, id)->role == VPORT_PULLING);
	}
	TEST("...and keeps a bounded number of tombstones, however long it waits")
	{
		owner_tells(1, 100, false);
		old[0] = flow(1, false);
		old[1] = flow(50, false);
		owner_tells(1, 50, true);
		for (uint32_t wave = 0; wave < WAVES; wave++) {
			owner_tells(1000 + wave * KEYS, KEYS, false);
			owner_tells(1000 + wave * KEYS, KEYS, true);
			if (vport_find(core, id)->flows.dead > max)
				max = vport_find(core, id)->flows.dead;
		}
		CHECK(vport_find(core, id)->role == VPORT_PULLING);
		CHECK(vport_find(core, id)->flows.count == 50);
		CHECK(max < MAX_TOMBSTONES);
		CHECK(sync_counters(core)->tombstones_dropped >= KEYS * WAVES - MAX_TOMBSTONES);
	}
	TEST("a replica host that has not heard of the ends brings nothing back; its newer flows "
	     "are taken")
	{
		struct flow_record newer[1], again[1];

		/* The owner starts over, and falls silent. */
		again[0] = flow(60, false);
		tell(OWNER, 2, 0, again, 1, 50);
		for (int i = 0; i < 400 && asked != REPLICA_HOST; i++) {
			run(20);
			meet(REPLICA_HOST);
		}
		CHECK(asked == REPLICA_HOST);
		newer[0] = flow(KEYS * WAVES + 2000, false);
		tell(REPLICA_HOST, 1, 0, old, 2, 3);
		tell(REPLICA_HOST, 1, 2, newer, 1, 3);
		CHECK(!is_here(1) && !is_here(50));
		CHECK(is_here(KEYS * WAVES + 2000));
		CHECK(sync_counters(core)->flows_maybe_ended == 2);
	}
	sync_free(core);

	TEST("a vport that has gone is written down as soon as the disk takes it, however late "
	     "that is")
	{
		begin(&offered);
		written = offered;
		disk_full = true;
		claimed_by_owner(epoch);
		CHECK(vport_find(core, id)->role == VPORT_RELEASED);
		run(300000);
		CHECK(written.role == VPORT_HANDOVER);
		disk_full = false;
		run(2000);
		CHECK(written.role == VPORT_RELEASED && written.epoch == epoch);
		CHECK(sync_counters(core)->ledger_errors > 100);
		sync_free(core);
	}
	test_first_scan(&released);
	test_half_open(&released);
	test_owner(&released);
	test_idle_times(&released);
	return check_done();
}

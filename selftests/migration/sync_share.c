// SPDX-License-Identifier: GPL-2.0
/* Tests two cores that are members of a share group: which of one member's flows reach the other's
 * datapath. */
#include <errno.h>

#include "selftests/support/check.h"
#include "selftests/support/native_bpf/idle_env.h"
#include "sync/sync.h"

#define WIRE_CAPACITY 512

struct message {
	uint32_t to, nr;
	uint8_t *bytes;
};

struct update {
	struct flow_record record;
	enum share_how how;
};

struct host {
	struct sync *sync;
	uint32_t id;
	struct uuid vport;
	uint64_t version;
	/* The incarnation of the datapath's flow, or of the next one; above the tombstoned
	 * incarnations. */
	uint64_t incarnation;
	uint64_t buried; /* lower incarnations are tombstoned */
	struct ledger ledger;
	struct update updates[64]; /* to its datapath */
	size_t nr_updates;
};

static struct host hosts[2];
static struct sync_env envs[2];
static struct message wire[WIRE_CAPACITY];
static size_t nr_wire;
static int64_t now;
static bool cut;

static uint64_t random_number(void *data)
{
	static uint64_t last = 1;

	(void)data;
	return last = last * 6364136223846793005ULL + 1442695040888963407ULL;
}

static void send_to(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	if (cut || nr_wire == WIRE_CAPACITY || to < 1 || to > 2)
		return;
	wire[nr_wire] = (struct message){.to = to, .nr = (uint32_t)nr, .bytes = malloc(nr)};
	memcpy(wire[nr_wire++].bytes, bytes, nr);
}

static void send_seed(void *data, const char *address, const void *bytes, size_t nr)
{
	send_to(data, (uint32_t)(address[0] - 'a' + 1), bytes, nr);
}

static int bulk(void *data, uint32_t to, const void *bytes, size_t nr)
{
	send_to(data, to, bytes, nr);
	return 0;
}

static int ledger_write(void *data, const struct ledger *ledger)
{
	struct host *host = data;

	host->ledger = *ledger;
	return 0;
}

static uint64_t vport_epoch(void *data, struct uuid vport)
{
	const struct host *host = data;

	(void)vport;
	return host->ledger.epoch;
}

static void flow_share(void *data, struct uuid vport, const struct flow_record *record,
		       enum share_how how)
{
	struct host *host = data;

	(void)vport;
	if (record->version > host->version)
		host->version = record->version;
	if (record->flags & FLOW_KILLED && record->incarnation >= host->buried)
		host->incarnation = host->buried = record->incarnation + 1;
	else if (!(record->flags & FLOW_GONE))
		host->incarnation = record->incarnation;
	host->updates[host->nr_updates++ % 64] = (struct update){*record, how};
}

static void deliver(void)
{
	for (size_t i = 0; i < nr_wire; i++) {
		struct host *to = &hosts[wire[i].to - 1];

		sync_on_message(to->sync, now, 3 - wire[i].to, wire[i].bytes, wire[i].nr);
		free(wire[i].bytes);
	}
	nr_wire = 0;
}

static void run(int64_t ms)
{
	for (int64_t until = now + ms; now < until; now += 5) {
		for (int i = 0; i < 2; i++)
			sync_tick(hosts[i].sync, now);
		/* Answers are delivered in the next turn. */
		for (int i = 0; i < 4 && nr_wire; i++) {
			struct message batch[WIRE_CAPACITY];
			size_t nr = nr_wire;

			memcpy(batch, wire, nr * sizeof(*batch));
			nr_wire = 0;
			for (size_t k = 0; k < nr; k++) {
				sync_on_message(hosts[batch[k].to - 1].sync, now, 3 - batch[k].to,
						batch[k].bytes, batch[k].nr);
				free(batch[k].bytes);
			}
		}
	}
}

static void join(struct host *host, const char *share)
{
	uint8_t value[ENTRY_VALUE_MAX];
	struct writer writer;
	char name[32];
	uint16_t nr = 0;

	snprintf(name, sizeof(name), "router%u", host->id);
	writer_init(&writer, value, sizeof(value));
	put_text_value(&writer, VPORT_NAME, name);
	if (share[0])
		put_text_value(&writer, VPORT_SHARE, share);
	CHECK(value_end(&writer, &nr) == 0);
	CHECK(sync_vport_add(host->sync, host->vport, (struct slice){value, nr}, false) == 0);
}

static void start(struct host *host, uint32_t incarnation)
{
	static const char *const seeds[] = {"a", "b"};
	const struct sync_config config = {.host = host->id,
					   .incarnation = incarnation,
					   .name = seeds[host->id - 1],
					   .address = seeds[host->id - 1],
					   .seeds = seeds,
					   .nr_seeds = 2,
					   .min_age_ms = 2000,
					   .replica_capacity = 1000};

	host->sync = sync_new(&config, with_idle_callbacks(&envs[host->id - 1]), now);
	if (!host->sync || (host->ledger.role && sync_restore(host->sync, &host->ledger)))
		abort();
	sync_start(host->sync);
}

static void begin(void)
{
	for (uint32_t i = 0; i < 2; i++) {
		hosts[i] = (struct host){.id = i + 1, .vport.bytes = {(uint8_t)(i + 1)}};
		envs[i] = (struct sync_env){
			.data = &hosts[i],
			.random = random_number,
			.send = send_to,
			.send_seed = send_seed,
			.bulk = bulk,
			.ledger_write = ledger_write,
			.vport_epoch = vport_epoch,
			.flow_share = flow_share,
		};
		start(&hosts[i], 1);
	}
	for (int i = 0; i < 2; i++)
		join(&hosts[i], "pair");
	run(8000);
}

static void end(void)
{
	cut = false;
	deliver();
	nr_wire = 0;
	for (int i = 0; i < 2; i++)
		sync_free(hosts[i].sync);
}

static const struct dfw_flow_key key = {.local_port = 40000, .remote_port = 443, .protocol = 6};

static int64_t born; /* the flow of that key */

static struct flow_record record_of(uint8_t state, uint32_t number)
{
	struct flow_record record = {
		.key = key, .state = state, .initiator = DFW_OUT, .age_ms = (uint64_t)(now - born)};

	record.leg_flags[DFW_ORIG] = DFW_LEG_SYN;
	record.legs[DFW_ORIG].end = number;
	return record;
}

static void report(struct host *host, uint8_t state, uint32_t number)
{
	struct flow_record record = record_of(state, number);

	record.version = ++host->version;
	record.incarnation = host->incarnation;
	CHECK(sync_flow_update(host->sync, host->vport, &record) == 0);
}

static void kill_unheard(struct host *host)
{
	host->buried = ++host->incarnation;
}

static void kill_flow(struct host *host)
{
	kill_unheard(host);
	CHECK(sync_flow_kill(host->sync, host->vport, &key, host->incarnation - 1,
			     ++host->version) == 0);
}

static const struct update *last_update(const struct host *host)
{
	return &host->updates[(host->nr_updates - 1) % 64];
}

static uint64_t count_of(const struct host *host)
{
	struct sync_flows flows = {};

	sync_flows(host->sync, host->vport, &flows);
	return flows.count;
}

static struct host *const a = &hosts[0], *const b = &hosts[1];

static void members_are_peers(void)
{
	TEST("members are each other's peers, without a replica host")
	{
		struct sync_lag lag[4];

		begin();
		CHECK(sync_lag(a->sync, a->vport, lag, 4) == 1 && lag[0].peer == 2 &&
		      lag[0].shares);
		CHECK(sync_lag(b->sync, b->vport, lag, 4) == 1 && lag[0].peer == 1 &&
		      lag[0].shares);
		CHECK(strcmp(sync_vport_share(a->sync, a->vport), "pair") == 0);
	}
}

static void told_at_once(void)
{
	TEST("a flow of any age is sent at once, and made on the other member")
	{
		born = now;
		report(a, DFW_FLOW_TCP_SYN_SENT, 100);
		run(10);
		CHECK(b->nr_updates == 1 && last_update(b)->how == SHARE_MAKE);
		CHECK(last_update(b)->record.state == DFW_FLOW_TCP_SYN_SENT && count_of(b) == 1);
	}
}

static void no_echo(void)
{
	TEST("an update here is joined into the flow there; an echo dies out")
	{
		run(1000);
		CHECK(a->nr_updates == 0);
		report(b, DFW_FLOW_TCP_ESTABLISHED, 100);
		run(1000);
		CHECK(a->nr_updates == 1 && last_update(a)->how == SHARE_JOIN);
		CHECK(last_update(a)->record.state == DFW_FLOW_TCP_ESTABLISHED);
		CHECK(b->nr_updates == 1);
	}
}

static void better_knowledge_stays(void)
{
	TEST("a member that knows less does not undo newer state")
	{
		report(a, DFW_FLOW_TCP_ESTABLISHED, 500);
		run(100);
		CHECK(last_update(b)->record.legs[DFW_ORIG].end == 500);
		report(b, DFW_FLOW_TCP_ESTABLISHED, 300);
		run(100);
		CHECK(a->nr_updates == 1 && count_of(a) == 1 && count_of(b) == 1);
	}
}

static void expires_on_one(void)
{
	TEST("a flow that expires here lives on there")
	{
		CHECK(sync_flow_remove(a->sync, a->vport, &key, ++a->version) == 0);
		run(100);
		CHECK(count_of(a) == 0 && count_of(b) == 1);
		CHECK(!(last_update(b)->record.flags & FLOW_GONE));
		report(b, DFW_FLOW_TCP_ESTABLISHED, 600);
		run(100);
		CHECK(count_of(a) == 1 && last_update(a)->how == SHARE_MAKE);
	}
}

static void killed_on_all(void)
{
	TEST("a flow killed here ends there, and messages in flight do not bring it back")
	{
		const uint64_t buried = sync_counters(a->sync)->buried;

		report(b, DFW_FLOW_TCP_ESTABLISHED, 700);
		kill_flow(a);
		run(200);
		CHECK(last_update(b)->record.flags & FLOW_GONE);
		CHECK(count_of(a) == 0 && count_of(b) == 0);
		CHECK(sync_counters(a->sync)->buried == buried + 1);
	}
}

static void new_flow_of_a_key(void)
{
	TEST("a new flow of that key is another one")
	{
		born = now;
		report(b, DFW_FLOW_TCP_SYN_SENT, 9000);
		run(100);
		CHECK(count_of(a) == 1 && last_update(a)->record.incarnation == 1);
	}
}

static void begins_where_one_was_over(void)
{
	TEST("a connection that begins where one was over replaces it")
	{
		report(b, DFW_FLOW_TCP_TIME_WAIT, 9000);
		run(100);
		born = now;
		report(b, DFW_FLOW_TCP_SYN_SENT, 20000);
		run(100);
		CHECK(last_update(a)->how == SHARE_REPLACE &&
		      last_update(a)->record.incarnation == 2);
		CHECK(last_update(a)->record.state == DFW_FLOW_TCP_SYN_SENT);
	}
}

static void datapath_hears_the_incarnation(void)
{
	TEST("...and the datapath, which outlives the core, hears which life it is")
	{
		CHECK(last_update(b)->how == SHARE_JOIN &&
		      last_update(b)->record.incarnation == 2 &&
		      !(last_update(b)->record.flags & FLOW_GONE));
	}
}

static void killed_while_cut_off(void)
{
	TEST("a member that was cut off during a kill learns of it, and brings nothing back")
	{
		cut = true;
		kill_flow(a);
		run(500);
		report(b, DFW_FLOW_TCP_ESTABLISHED, 20000);
		run(60000);
		CHECK(count_of(b) == 1);
		cut = false;
		run(60000);
		CHECK(count_of(a) == 0 && count_of(b) == 0);
		CHECK(last_update(b)->record.flags & FLOW_GONE);
	}
}

static void killed_unheard(void)
{
	TEST("a flow killed while no daemon listened ends there too, once the datapath reports the "
	     "tombstone")
	{
		born = now;
		report(b, DFW_FLOW_TCP_SYN_SENT, 30000);
		run(100);
		CHECK(count_of(a) == 1 && count_of(b) == 1);
		sync_free(a->sync);
		kill_unheard(a);
		start(a, 2);
		join(a, "pair");
		CHECK(sync_flow_tombstone(a->sync, a->vport, &key, a->incarnation - 1) == 0);
		run(20000);
		CHECK(count_of(a) == 0 && count_of(b) == 0);
		CHECK(last_update(b)->record.flags & FLOW_KILLED);
	}
}

static void killed_and_reported(void)
{
	TEST("a tombstoned flow that is still in the datapath is not sent, and ends")
	{
		const uint64_t updates = b->nr_updates;

		born = now;
		a->incarnation--;
		report(a, DFW_FLOW_TCP_ESTABLISHED, 30000);
		run(1000);
		CHECK(last_update(a)->record.flags & FLOW_KILLED && b->nr_updates == updates);
		CHECK(count_of(a) == 0 && count_of(b) == 0);
	}
}

static void new_flow_lives_on_all(void)
{
	TEST("a new flow of that key lives on all")
	{
		born = now;
		a->incarnation = a->buried;
		report(a, DFW_FLOW_TCP_SYN_SENT, 40000);
		run(1000);
		CHECK(count_of(a) == 1 && count_of(b) == 1);
		CHECK(last_update(b)->record.incarnation == b->buried);
		kill_flow(a);
		run(1000);
		CHECK(count_of(a) == 0 && count_of(b) == 0);
	}
}

static void leaves_the_group(void)
{
	TEST("a member that leaves the group gets no more updates")
	{
		size_t updates = b->nr_updates;

		join(b, "");
		run(3000);
		report(a, DFW_FLOW_TCP_SYN_SENT, 1);
		run(1000);
		CHECK(b->nr_updates == updates && count_of(b) == 0);
	}
	TEST("a flow that began just before its vport joined the group is shared, too")
	{
		struct flow_record record;
		bool shared = false;

		born = now;
		record = record_of(DFW_FLOW_TCP_ESTABLISHED, 1);
		record.key.local_port++;
		record.version = ++b->version;
		record.incarnation = b->incarnation;
		CHECK(sync_flow_update(b->sync, b->vport, &record) == 0);
		a->nr_updates = 0;
		join(b, "pair");
		run(5000);
		for (size_t i = 0; i < a->nr_updates; i++)
			if (a->updates[i].record.key.local_port == record.key.local_port)
				shared = true;
		CHECK(shared);
	}
}

int main(void)
{
	now = 1;
	members_are_peers();
	told_at_once();
	no_echo();
	better_knowledge_stays();
	expires_on_one();
	killed_on_all();
	new_flow_of_a_key();
	begins_where_one_was_over();
	datapath_hears_the_incarnation();
	killed_while_cut_off();
	killed_unheard();
	killed_and_reported();
	new_flow_lives_on_all();
	leaves_the_group();
	end();
	return check_done();
}

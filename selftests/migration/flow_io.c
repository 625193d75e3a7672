// SPDX-License-Identifier: GPL-2.0
/* Tests the conversion of flows to the records that hosts exchange, and back. */
#include <errno.h>

#include <bpf/bpf.h>

#include "selftests/support/check.h"
#include "sync/daemon/flows/flow_io.h"

#define NOW_NS	 5000000000000ULL
#define MS_NS	 1000000ULL
#define OTHER_NS 17000000ULL /* the other host was started a moment ago */
#define VM_LOCAL {.bytes = {[10] = 0xff, 0xff, 10, 0, 0, 2}}
#define OUTSIDE	 {.bytes = {[10] = 0xff, 0xff, 10, 1, 0, 1}}
#define TCP_KEY \
	{.local = VM_LOCAL, .remote = OUTSIDE, .local_port = 80, .remote_port = 999, .protocol = 6}

static const struct dfw_flow_key key = TCP_KEY;

static struct dfw_flow established(void)
{
	return (struct dfw_flow){
		.lock = 1,
		.generation = 7,
		.incarnation = 4,
		.last_seen_ns = NOW_NS - 1500 * MS_NS,
		.rule = 99,
		.state = DFW_FLOW_TCP_ESTABLISHED,
		.initiator = DFW_IN,
		.on_change = DFW_ON_CHANGE_KEEP,
		.start = DFW_START_GUESSED,
		.orig_scale = 7,
		.reply_scale = 3,
		.leg_flags = {DFW_LEG_SYN | DFW_LEG_SYN_ACKED, DFW_LEG_SYN | DFW_LEG_SYN_ACKED},
		.flags = DFW_FLOW_COUNTED | DFW_FLOW_TOUCHED,
		.created_cs = (int64_t)((NOW_NS - 60000 * MS_NS) / DFW_NS_PER_CS),
		.rule_slot = 3,
		.revision = 12,
		.legs = {{.packets = 10,
			  .bytes = 1000,
			  .end = 5000,
			  .max_end = 9000,
			  .ack = 70,
			  .max_window = 8000},
			 {.packets = 8,
			  .bytes = 900,
			  .end = 71,
			  .max_end = 4000,
			  .ack = 5000,
			  .max_window = 4000}},
	};
}

static void test_there_and_back(void)
{
	struct dfw_flow flow = established(), back;
	struct flow_record record = {};

	flow_to_record(&key, &flow, false, NOW_NS, &record);
	TEST("a record holds ages, not timestamps")
	{
		CHECK(record.idle_ms == 1500 && record.age_ms == 60000);
		flow.last_seen_ns = NOW_NS + MS_NS; /* another CPU's clock */
		flow_to_record(&key, &flow, true, NOW_NS, &record);
		CHECK(record.idle_ms == 0 && record.flags == FLOW_HALF_OPEN);
		flow = established();
		flow_to_record(&key, &flow, false, NOW_NS, &record);
	}
	TEST("the other host has the same flow, by its own clock, even if that has hardly begun")
	{
		CHECK(flow_from_record(&record, OTHER_NS, &back) == 0);
		CHECK(OTHER_NS - back.last_seen_ns == 1500 * MS_NS);
		CHECK((int64_t)(OTHER_NS / DFW_NS_PER_CS) - back.created_cs == 6000);
		CHECK(back.state == flow.state && back.initiator == flow.initiator);
		CHECK_EQ(back.start, DFW_START_GUESSED);
		CHECK(record.incarnation == 4 && back.incarnation == 4);
		CHECK(back.orig_scale == 7 && back.reply_scale == 3 && back.rule == 99);
		CHECK(!memcmp(back.legs, flow.legs, sizeof(back.legs)));
		CHECK(!memcmp(back.leg_flags, flow.leg_flags, sizeof(back.leg_flags)));
	}
	TEST("but it has neither the verdict nor the state that is local to this host")
	{
		CHECK(back.lock == 0 && back.generation == 0 && back.revision == 0);
		CHECK(back.flags == 0 && back.on_change == DFW_ON_CHANGE_REVALIDATE);
	}
	TEST("legs that may be behind are given the window of a pickup, from now on")
	{
		record.flags = FLOW_RESYNC;
		CHECK(flow_from_record(&record, OTHER_NS, &back) == 0);
		for (int leg = 0; leg < DFW_LEGS; leg++) {
			CHECK(back.leg_flags[leg] & DFW_LEG_RESYNC);
			CHECK(back.legs[leg].max_end == flow.legs[leg].max_end + DFW_RESYNC_WINDOW);
			CHECK(back.legs[leg].end == flow.legs[leg].end);
		}
		CHECK(back.created_cs == OTHER_NS / DFW_NS_PER_CS);
	}
	TEST("such a flow was last seen before its creation, however busy it has been")
	{
		record.idle_ms = 0;
		CHECK(flow_from_record(&record, OTHER_NS, &back) == 0);
		CHECK(back.created_cs == OTHER_NS / DFW_NS_PER_CS);
		CHECK((int64_t)(OTHER_NS - back.last_seen_ns) > 3 * (int64_t)DFW_NS_PER_CS);
	}
	TEST("the windows of a quiet connection do not grow with each such move")
	{
		for (int move = 0; move < 200; move++) {
			flow_to_record(&key, &back, false, OTHER_NS, &record);
			record.flags = FLOW_RESYNC;
			CHECK(flow_from_record(&record, OTHER_NS, &back) == 0);
		}
		CHECK(back.legs[DFW_ORIG].max_end == 5000 + 4000 + DFW_RESYNC_WINDOW);
		CHECK(back.legs[DFW_REPLY].max_end == 70 + 8000 + DFW_RESYNC_WINDOW);
	}
}

static void test_known_address(void)
{
	const struct dfw_flow_key name = {
		.local = VM_LOCAL, .remote = OUTSIDE, .vlan = DFW_KEY_EXPECTED, .protocol = 255};
	struct dfw_flow known = {.state = DFW_FLOW_OTHER_REPLIED,
				 .initiator = DFW_OUT,
				 .last_seen_ns = NOW_NS + 3600000 * MS_NS},
			back;
	struct flow_record record = {};

	TEST("an address keeps its name for as long as DNS has said")
	{
		flow_to_record(&name, &known, true, NOW_NS, &record);
		record.idle_ms += 2000; /* on the way */
		CHECK(flow_from_record(&record, OTHER_NS, &back) == 0);
		CHECK(back.last_seen_ns - OTHER_NS == 3598000 * MS_NS);
		CHECK(back.legs[DFW_ORIG].packets == 0);
		record.legs[DFW_ORIG].packets = 86401;
		CHECK(flow_from_record(&record, OTHER_NS, &back) == -EBADMSG);
	}
}

static bool taken(void (*spoil)(struct flow_record *record))
{
	struct dfw_flow flow = established();
	struct flow_record record = {};

	flow_to_record(&key, &flow, false, NOW_NS, &record);
	spoil(&record);
	return flow_from_record(&record, NOW_NS, &flow) == 0;
}

static void spoil_nothing(struct flow_record *record)
{
	(void)record;
}

static void spoil_state(struct flow_record *record)
{
	record->state = DFW_FLOW_STATES;
}

static void spoil_dead(struct flow_record *record)
{
	record->state = DFW_FLOW_DEAD;
}

static void spoil_protocol(struct flow_record *record)
{
	record->key.protocol = 17;
}

static void spoil_initiator(struct flow_record *record)
{
	record->initiator = 2;
}

static void spoil_scale(struct flow_record *record)
{
	record->scale[DFW_REPLY] = 15;
}

static void spoil_legs(struct flow_record *record)
{
	record->leg_flags[DFW_ORIG] = 0x80;
}

static void spoil_key(struct flow_record *record)
{
	record->key.zero = 1;
}

static void spoil_incarnation(struct flow_record *record)
{
	record->incarnation = FLOW_INCARNATION_MAX + 1ULL;
}

/* ---- A backlog of events --------------------------------------------------------------------- */

static int backlog_pauses; /* dfwd has caught up after so many more pauses */
static int nr_pauses;

int __wrap_bpf_prog_test_run_opts(int program, struct bpf_test_run_opts *options);
int __wrap_bpf_prog_test_run_opts(int program __attribute__((unused)),
				  struct bpf_test_run_opts *options)
{
	options->retval = backlog_pauses > 0 ? DFW_EXCHANGE_BACKLOG : 0;
	return 0;
}

int __wrap_usleep(useconds_t us);
int __wrap_usleep(useconds_t us __attribute__((unused)))
{
	nr_pauses++;
	backlog_pauses--;
	return 0;
}

/* Runs a batch of one request, and returns how often that has paused. */
static int pauses_of_batch(struct flow_exchange *exchange, int backlog)
{
	const struct flow_record end = {.key = key, .flags = FLOW_GONE};

	backlog_pauses = backlog;
	nr_pauses = 0;
	CHECK_EQ(flow_exchange_put(exchange, 0, &end, NOW_NS), 0);
	CHECK_EQ(flow_exchange_flush(exchange), 0);
	return nr_pauses;
}

static void test_backlog(void)
{
	const int stalled = 1000000;
	struct dfw_exchange cell = {};
	struct flow_exchange exchange = {.cells = &cell};

	TEST("a batch waits until dfwd has read the events")
	{
		CHECK_EQ(pauses_of_batch(&exchange, 0), 0);
		CHECK_EQ(pauses_of_batch(&exchange, 3), 3);
	}
	TEST("a stalled dfwd holds up only one batch, until it has caught up")
	{
		CHECK(pauses_of_batch(&exchange, stalled) < stalled);
		CHECK_EQ(pauses_of_batch(&exchange, stalled), 0);
		CHECK_EQ(pauses_of_batch(&exchange, 0), 0);
		CHECK_EQ(pauses_of_batch(&exchange, 3), 3);
	}
}

int main(void)
{
	test_there_and_back();
	test_backlog();
	test_known_address();
	TEST("a record that no datapath would write is refused")
	{
		CHECK(taken(spoil_nothing));
		CHECK(!taken(spoil_state));
		CHECK(!taken(spoil_dead));
		CHECK(!taken(spoil_protocol));
		CHECK(!taken(spoil_initiator));
		CHECK(!taken(spoil_scale));
		CHECK(!taken(spoil_legs));
		CHECK(!taken(spoil_key));
		CHECK(!taken(spoil_incarnation));
	}
	return check_done();
}

// SPDX-License-Identifier: GPL-2.0
/* Checks that a flood of one vport or user displaces nothing of another from the queues that they
 * share. */
#include "libdfw/control/audit_log.h"
#include "selftests/support/check.h"
#include "loader/state/kept_events.h"
#include "loader/exports/reported_flows.h"
#include "common/base/util.h"

static size_t nr_lost_entries;

static void count_lost_entry(const struct audit_entry *entry)
{
	CHECK(streq(entry->who, "loud"));
	nr_lost_entries++;
}

static void test_audit(void)
{
	TEST("a full audit backlog loses the oldest entries of the user who has the most")
	{
		const size_t nr = 3 * AUDIT_BACKLOG_MAX;
		struct audit_backlog backlog = {};
		const struct audit_entry_list *kept = &backlog.batch.entries;

		for (size_t i = 0; i < nr; i++) {
			const struct audit_entry entry = {.who = i < 300 ? "quiet" : "loud",
							  .generation = i};

			audit_backlog_make_room(&backlog, count_lost_entry);
			audit_backlog_push(&backlog, &entry);
		}
		CHECK(kept->nr <= AUDIT_BACKLOG_MAX && kept->nr + nr_lost_entries == nr);
		for (size_t i = 0; i < kept->nr; i++)
			CHECK(kept->items[i].generation == (i < 300 ? i : i + nr_lost_entries));
		audit_backlog_drop(&backlog, SIZE_MAX);
	}
}

static size_t nr_kept_of(const struct kept_events *kept, uint32_t slot)
{
	_cleanup_arena_ struct arena arena = {};
	const struct kept_event_list events = kept_events_list(kept, &arena, 0);
	size_t nr = 0;

	list_for_each (event, &events)
		nr += event->slot == slot;
	return nr;
}

static void test_events(void)
{
	TEST("the kept events include all of a quiet vport, and the newest of a flood, in order")
	{
		_cleanup_arena_ struct arena arena = {};
		struct kept_events *kept = kept_events_new(0);
		int previous = 0, nr_quiet = 0;
		struct kept_event_list events;

		for (int i = 1; i <= 20000; i++)
			kept_events_add(kept, (uint64_t)i, i % 20 ? 7 : 8,
					arena_printf(&arena, "%d", i));
		events = kept_events_list(kept, &arena, 0);
		list_for_each (event, &events) {
			const int number = (int)strtol(event->message, NULL, 10);

			CHECK(number > previous);
			previous = number;
			if (number % 20 == 0)
				nr_quiet++;
		}
		CHECK(nr_quiet == 1000 && events.nr == 2 * KEPT_EVENTS);
		CHECK_EQ(kept_events_list(kept, &arena, 20000 - KEPT_EVENTS).nr, KEPT_EVENTS);
		kept_events_free(kept);
	}
	TEST("a vport's burst stays for KEPT_SECONDS, also beside another's flood")
	{
		struct kept_events *kept = kept_events_new(70000);

		for (uint64_t i = 1; i <= 200000; i++)
			kept_events_add(kept, i, i <= 30000 ? 8 : 7, "");
		for (int i = 0; i < KEPT_SECONDS; i++)
			kept_events_tick(kept);
		CHECK_EQ(nr_kept_of(kept, 8), 30000);
		CHECK_EQ(nr_kept_of(kept, 7), 40000 + KEPT_EVENTS);
		kept_events_tick(kept);
		CHECK(nr_kept_of(kept, 8) >= KEPT_EVENTS / 2 - 64);
		CHECK_EQ(nr_kept_of(kept, 7) + nr_kept_of(kept, 8), 2 * KEPT_EVENTS);
		for (uint64_t i = 200001; i <= 270000; i++)
			kept_events_add(kept, i, 9, "");
		CHECK_EQ(nr_kept_of(kept, 9), 70000);
		kept_events_free(kept);
	}
}

static struct reported_flows reported;

/* Returns the packets that dfwd exports of a flow that has had `packets` in all. */
static uint64_t exported_packets(const char *vport, uint32_t number, bool active, uint64_t packets)
{
	const struct dfw_event event = {
		.type = active ? DFW_EVENT_FLOW_READ : DFW_EVENT_FLOW_CLOSED,
		.key = {.local_port = (uint16_t)number, .remote_port = (uint16_t)(number >> 16)},
		.packets = {packets},
	};
	const uint8_t uuid[16] = {(uint8_t)vport[0]};
	struct reported_flow change;
	struct flow_delta delta;

	if (!reported_flows_take(&reported, &(struct flow_reading){uuid, &event, 0}, &delta,
				 &change))
		return 0;
	return delta.packets.orig;
}

static void test_long_flows(void)
{
	TEST("a vport with too many long flows delays only its own reports, and loses no count")
	{
		uint32_t nr = 0;

		while (nr < 1000000 && exported_packets("loud", nr, true, 5) == 5)
			nr++;
		CHECK(nr == 200000 && exported_packets("loud", nr, false, 7) == 7);
		CHECK(exported_packets("quiet", 0, true, 5) == 5);
		CHECK(exported_packets("quiet", 0, true, 7) == 2);
		CHECK(exported_packets("quiet", 0, false, 8) == 1);
		reported_flows_clear(&reported);
	}
}

int main(void)
{
	test_audit();
	test_events();
	if (!check_quickly())
		test_long_flows();
	return check_done();
}

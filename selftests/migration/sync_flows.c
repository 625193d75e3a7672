// SPDX-License-Identifier: GPL-2.0
#include "selftests/support/check.h"
#include "sync/flows.h"
#include "sync/hash.h"

/* The table and its log against a naive twin: an array of flows, and a list of all changes ever
 * made. */

#define KEYS	64
#define CHANGES 20000

static struct flow_entry found;

static struct flow_record flow(uint32_t key, uint64_t version, uint8_t flags)
{
	struct flow_record record = {.version = version, .flags = flags, .age_ms = 5000};

	record.key.local_port = (uint16_t)key;
	return record;
}

static void readers_follow(void)
{
	TEST("a reader that follows the log from any place ends with the writer's set")
	{
		struct flow_table writer = {0}, reader = {0};
		uint64_t random = 1, position = 0;
		uint64_t versions[KEYS] = {0};
		bool live[KEYS] = {0};
		uint64_t count = 0;

		for (uint64_t change = 1; change <= CHANGES; change++) {
			uint32_t key = (uint32_t)((random = sync_hash_mix(random)) % KEYS);
			bool gone = live[key] && random >> 60 < 6;
			struct flow_record record = flow(key, change, gone ? FLOW_GONE : 0);

			CHECK(flows_put(&writer, 0, &record, false) == 0);
			versions[key] = change;
			count += !gone && !live[key];
			count -= gone;
			live[key] = !gone;

			/* The reader comes by now and then, and takes a few. */
			for (uint32_t take = random >> 32 & 15; take > 8; take--) {
				struct flow_entry *entry = flows_after(&writer, position, &found);

				if (!entry)
					break;
				CHECK(flows_put(&reader, 0, &entry->record, false) == 0);
				position = entry->sequence;
			}
			if (change % 100 == 0)
				flows_trim(&writer, position);
		}
		for (struct flow_entry *entry; (entry = flows_after(&writer, position, &found));) {
			flows_put(&reader, 0, &entry->record, false);
			position = entry->sequence;
		}
		CHECK(writer.count == count && reader.count == count);
		CHECK(writer.hash == reader.hash);
		for (uint32_t key = 0; key < KEYS; key++) {
			struct flow_record record = flow(key, 0, 0);
			const struct flow_entry *entry = flows_find(&reader, &record.key, &found);

			CHECK((entry && !(entry->record.flags & FLOW_GONE)) == live[key]);
			CHECK(!live[key] || entry->record.version == versions[key]);
		}
		flows_trim(&writer, writer.head);
		CHECK(writer.dead == 0 && writer.count == count);
		flows_free(&writer);
		flows_free(&reader);
	}
}

static void young_flows_wait(void)
{
	TEST("a young flow has no place in the log until it is old enough")
	{
		struct flow_table table = {0};
		struct flow_record record = flow(1, 1, 0);

		record.age_ms = 0;
		flows_put(&table, 1000, &record, true);
		CHECK(table.count == 1 && table.young == 1 && !flows_after(&table, 0, &found));
		CHECK(flows_admit_ms(&table, 2000) == 3000);
		flows_admit(&table, 2999, 2000);
		CHECK(!flows_after(&table, 0, &found));
		flows_admit(&table, 3000, 2000);
		CHECK(flows_after(&table, 0, &found) && !table.young);
		flows_free(&table);
	}
}

/* Reports that a flow has carried `bytes`. Returns whether the report was deferred. */
static bool carries(struct flow_table *table, int64_t now, struct flow_record *record,
		    uint32_t bytes)
{
	struct flow_entry *entry = flows_find(table, &record->key, &found);

	record->version++;
	record->legs[DFW_ORIG].bytes += bytes;
	record->legs[DFW_ORIG].end += bytes;
	if (entry && flows_defer(table, now, entry, record))
		return true;
	CHECK(flows_put(table, now, record, false) == 0);
	return false;
}

static void check_lag(const struct flow_entry *own, const struct flow_entry *copy, int64_t now)
{
	CHECK(copy->record.state == own->record.state);
	CHECK(own->record.legs[DFW_ORIG].end - copy->record.legs[DFW_ORIG].end <= FLOW_DEFER_BYTES);
	CHECK(own->changed_ms - copy->changed_ms <= FLOW_DEFER_MS);
	if (flow_record_at(own, now).idle_ms >= FLOW_IDLE_MS)
		CHECK(flow_record_same(&own->record, &copy->record, true));
}

static void light_traffic_waits(void)
{
	TEST("a flow with light, steady traffic is logged once in a period")
	{
		struct flow_table table = {0};
		struct flow_record record = flow(1, 1, 0);

		for (int64_t now = 0; now <= 3 * FLOW_DEFER_MS; now += 2000) {
			flows_admit(&table, now, 2000);
			carries(&table, now, &record, 300);
		}
		CHECK(table.head == 1 + 3);
		flows_free(&table);
	}
	TEST("a copy has each flow's state, lags within bounds, and is exact if idle or in a move")
	{
		struct flow_table owner = {0}, copy = {0};
		struct flow_record records[KEYS];
		uint64_t random = 1, position = 0, deferred = 0;

		for (uint32_t key = 0; key < KEYS; key++)
			records[key] = flow(key, 0, 0);
		for (int64_t now = 0; now < 4 * FLOW_DEFER_MS; now += 1000) {
			const bool moves = now == 3 * FLOW_DEFER_MS;
			struct flow_entry *entry;

			/* A higher key has more pauses, more changes and more traffic. */
			for (uint32_t key = 0; key < KEYS; key++) {
				random = sync_hash_mix(random);
				if (random % 100 < key)
					continue;
				if ((random >> 16) % 1000 < key)
					records[key].state++;
				if ((random >> 32) % 1000 < key)
					records[key].legs[DFW_ORIG].end = (uint32_t)random;
				if (carries(&owner, now, &records[key], 1 + 8 * key * key))
					deferred++;
			}
			CHECK(flows_admit(&owner, now, moves ? FLOWS_ADMIT_ALL : 2000) == 0);
			for (; (entry = flows_after(&owner, position, &found));
			     position = entry->sequence)
				flows_put(&copy, now, &entry->record, false);
			flows_for_each (own, &owner)
				check_lag(own, flows_find(&copy, &own->record.key, &found), now);
			CHECK(!moves || copy.hash == owner.hash);
		}
		CHECK(deferred > owner.head);
		flows_free(&owner);
		flows_free(&copy);
	}
}

static void no_tombstone(void)
{
	TEST("a flow that dies young leaves no tombstone")
	{
		struct flow_table table = {0};
		struct flow_record record = flow(1, 1, 0);

		flows_put(&table, 0, &record, true);
		record = flow(1, 2, FLOW_GONE);
		flows_put(&table, 0, &record, true);
		CHECK(!table.count && !table.dead && !table.young && !table.hash && !table.head);
		flows_free(&table);
	}
}

static void hash_of_a_set(void)
{
	TEST("the hash of a set does not depend on the order, and sees every field")
	{
		struct flow_table forth = {0}, back = {0};
		struct flow_record record = flow(1, 1, 0), other = record;

		for (uint32_t i = 0; i < 100; i++) {
			struct flow_record a = flow(i, i, 0), b = flow(99 - i, 99 - i, 0);

			flows_put(&forth, 0, &a, false);
			flows_put(&back, 0, &b, false);
		}
		CHECK(forth.hash == back.hash);
		other.legs[DFW_REPLY].ack++;
		CHECK(flow_record_hash(&record) != flow_record_hash(&other));
		other = record;
		other.scale[1]++;
		CHECK(flow_record_hash(&record) != flow_record_hash(&other));
		flows_free(&forth);
		flows_free(&back);
	}
}

static void fill(struct flow_table *table, uint32_t nr, bool young)
{
	for (uint32_t key = 0; key < nr; key++) {
		const struct flow_record record = flow(key, 1, 0);

		CHECK(flows_put(table, 0, &record, young) == 0);
	}
}

static void blocks_are_replaced(void)
{
	struct flow_table table = {0};
	uint32_t visited = 0;

	TEST("all young flows enter the log of a full table, and keep their marks")
	{
		fill(&table, 5000, true);
		flows_shrink(&table, flows_shrink(&table, 0));
		flows_unmark(&table);
		flows_mark(&table, &(struct dfw_flow_key){.local_port = 7});
		CHECK(flows_admit(&table, 0, FLOWS_ADMIT_ALL) == 0 && table.head == 5000);
		flows_for_each (entry, &table)
			CHECK(entry->marked == (entry->record.key.local_port == 7));
	}
	TEST("a walk visits each flow once, although its changes replace the block")
	{
		flows_for_each (entry, &table) {
			CHECK(entry->record.key.local_port == visited++);
			memset(entry->record.legs, 0xff, sizeof(entry->record.legs));
			CHECK(flows_rewrite(&table, entry) == 0);
			if (visited % 100)
				flows_remove(&table, &entry->record.key);
		}
		CHECK(visited == 5000 && table.count == 50);
	}
	TEST("a table gives back the memory of ended flows, and keeps the others")
	{
		uint64_t hash = 0;

		fill(&table, 5000, true);
		flows_unmark(&table);
		flows_remove_unmarked_young(&table);
		CHECK(table.count == 50 && table.block.capacity > 5000);
		CHECK(flows_shrink(&table, flows_shrink(&table, 0)) == INT64_MAX);
		CHECK(table.block.capacity < 100 && flows_shrink(&table, 0) == INT64_MAX);
		flows_for_each (entry, &table)
			hash += flow_record_hash(
				&flows_find(&table, &entry->record.key, &found)->record);
		CHECK(hash && hash == table.hash);
	}
	flows_free(&table);
}

static void common_numbers(void)
{
	struct flow_record record = {.epoch = 1 << 24, .version = 1ULL << 33, .rule = UINT32_MAX};
	struct flow_table table = {0};
	struct flow_entry entry;

	TEST("the numbers that flows have in common take no space, and others are kept")
	{
		for (; record.key.local_port < 100; record.key.local_port++, record.version++)
			CHECK(flows_put(&table, 0, &record, false) == 0);
		CHECK(table.block.bytes_used <= 100 * (FLOW_KEY_BYTES + 2));
		record = (struct flow_record){.epoch = UINT64_MAX, .generation = 7};
		CHECK(flows_put(&table, 0, &record, false) == 0);
		CHECK(flows_find(&table, &record.key, &entry));
		CHECK(flow_record_same(&entry.record, &record, true));
		CHECK(flows_after(&table, 0, &entry) && entry.record.rule == UINT32_MAX);
	}
	flows_free(&table);
}

int main(void)
{
	common_numbers();
	blocks_are_replaced();
	readers_follow();
	young_flows_wait();
	light_traffic_waits();
	no_tombstone();
	hash_of_a_set();
	return check_done();
}

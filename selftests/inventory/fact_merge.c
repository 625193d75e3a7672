// SPDX-License-Identifier: GPL-2.0
/* Checks that the hosts agree on a record, and on its lost writes, in whichever order the facts
 * reach them. */
#include "libdfw/model/vports/facts.h"
#include "selftests/support/check.h"
#include "selftests/support/classifier/random.h"

#define WRITES 5

static struct arena arena;

static struct fact write_of(const char *host, const char *value, int64_t clock, int64_t replaces)
{
	return (struct fact){.record = "r",
			     .key = "vm/tags.app",
			     .value = value,
			     .host = host,
			     .clock = clock,
			     .replaces = replaces};
}

/* Merges the writes as they arrive. */
static struct facts merge_each(const struct fact *writes, size_t nr)
{
	struct facts record = {};

	for (size_t i = 0; i < nr; i++) {
		*list_push(&arena, &record) = writes[i];
		facts_merge(&record);
	}
	return record;
}

static const char *losers(const struct fact *writes, size_t nr)
{
	const struct facts record = merge_each(writes, nr);
	const char *hosts = "";

	list_for_each (fact, &record)
		if (fact_has_lost(&record, fact))
			hosts = arena_printf(&arena, "%s%s", hosts, fact->host);
	return hosts;
}

static const char *record_text(const struct fact *writes, size_t nr)
{
	const struct facts record = merge_each(writes, nr);

	return facts_format(&arena, &record);
}

/* Each host knows its own writes, and may have learned of all the others. */
static void draw_writes(struct fact writes[WRITES])
{
	static const char *const hosts[] = {"a", "b", "c"}, *const values[] = {"web", "db", NULL};
	int64_t known[ARRAY_SIZE(hosts)] = {};

	for (int64_t i = 0; i < WRITES; i++) {
		const uint32_t host = below(ARRAY_SIZE(hosts));

		if (below(3) == 0)
			known[host] = i;
		writes[i] = write_of(hosts[host], values[below(3)], i + 1, known[host]);
	}
}

static void shuffle(struct fact writes[WRITES])
{
	for (uint32_t i = 1; i < WRITES; i++) {
		const uint32_t other = below(i + 1);
		const struct fact write = writes[i];

		writes[i] = writes[other];
		writes[other] = write;
	}
}

int main(void)
{
	TEST("a write loses to a newer one that did not know it, unless their values are equal")
	{
		const struct fact first = write_of("a", "web", 1, 0);

		CHECK_TEXT(losers((struct fact[]){first, write_of("b", "db", 2, 0)}, 2), "a");
		CHECK_TEXT(losers((struct fact[]){first, write_of("b", "db", 2, 1)}, 2), "");
		CHECK_TEXT(losers((struct fact[]){first, write_of("b", "web", 2, 0)}, 2), "");
	}
	TEST("the order in which writes arrive makes no difference")
	{
		for (int round = 0; round < 2000 && check_state.ok; round++) {
			struct fact writes[WRITES];
			const char *in_order;

			draw_writes(writes);
			in_order = record_text(writes, WRITES);
			shuffle(writes);
			CHECK_TEXT(record_text(writes, WRITES), in_order);
		}
	}
	arena_free(&arena);
	return check_done();
}

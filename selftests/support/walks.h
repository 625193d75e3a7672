/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_WALKS_H
#define SELFTESTS_WALKS_H

/*
 * Random walks with recorded results (characterisation tests); see "Walks" in selftests/README.md.
 * A line of selftests/data/walks/NAME.txt is a range of seeds, followed by a summary of all that
 * the code has put out for them.
 *
 * C leaves the order of operands and arguments open, so a walk draws once in an expression.
 */
#include <inttypes.h>

#include "common/base/util.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/recorded.h"

#define WALK_TOPICS 16

static struct {
	void (*run)(uint64_t seed);
	bool is_verbose;
	struct walk_topic {
		const char *name;
		uint64_t nr, hash;
	} topics[WALK_TOPICS];
} walks;

static inline uint64_t walk_hash(uint64_t hash, const void *bytes, size_t nr)
{
	for (size_t at = 0; at < nr; at += sizeof(hash)) {
		uint64_t word = 0;

		if (nr - at >= sizeof(word))
			memcpy(&word, (const char *)bytes + at, sizeof(word));
		else
			memcpy(&word, (const char *)bytes + at, nr - at);
		hash = (hash + word + 1) * 0x9e3779b97f4a7c15ULL;
		hash ^= hash >> 29;
	}
	return hash;
}

static inline void walk_summarise(const char *name, const void *bytes, size_t nr)
{
	struct walk_topic *topic = walks.topics;

	while (topic->name && topic->name != name && !streq(topic->name, name))
		if (++topic == walks.topics + WALK_TOPICS)
			abort();
	topic->name = name;
	topic->nr++;
	topic->hash = walk_hash(topic->hash, bytes, nr);
}

/* These add a result to the summary. `topic` must be a constant, and `bytes` have no padding. */
static inline void walk_text(const char *topic, const char *text)
{
	walk_summarise(topic, text, strlen(text));
	if (walks.is_verbose)
		printf("# %s: %s\n", topic, text);
}

static inline void walk_bytes(const char *topic, const void *bytes, size_t nr)
{
	walk_summarise(topic, bytes, nr);
	if (!walks.is_verbose)
		return;
	printf("# %s:", topic);
	for (size_t i = 0; i < nr; i++)
		printf("%s%02x", i % 8 ? "" : " ", ((const uint8_t *)bytes)[i]);
	printf("\n");
}

static inline void walk_number(const char *topic, int64_t number)
{
	walk_bytes(topic, &number, sizeof(number));
}

/* Returns the text with each "<one|other|..>" replaced by one alternative. They may be nested. */
static inline const char *walk_expand(struct arena *arena, const char *pattern)
{
	char *text = arena_strdup(arena, pattern);

	for (char *begin; (begin = strrchr(text, '<'));) {
		const char *end = strchr(begin, '>'), *choice = begin + 1;
		uint32_t nr = 1;
		size_t bytes;

		for (const char *at = begin; at < end; at++)
			if (*at == '|' && one_in(++nr))
				choice = at + 1;
		bytes = strcspn(choice, "|>");
		memmove(begin, choice, bytes);
		memmove(begin + bytes, end + 1, strlen(end));
	}
	return text;
}

static inline void walk_range(const char *range, FILE *out)
{
	uint64_t first = 1, last = 0;

	CHECK_EQ(sscanf(range, "%" SCNu64 "..%" SCNu64, &first, &last), 2);
	memset(walks.topics, 0, sizeof(walks.topics));
	for (uint64_t seed = first; seed <= last && check_state.ok; seed++) {
		if (walks.is_verbose)
			printf("# seed %" PRIu64 "\n", seed);
		random_state = seed * 0x9e3779b97f4a7c15ULL | 1;
		walks.run(seed);
		if (!check_state.ok)
			printf("# seed %" PRIu64 " of %s fails\n", seed, range);
	}
	for (size_t i = 0; i < WALK_TOPICS && walks.topics[i].name; i++)
		fprintf(out, "> %-10s %8" PRIu64 " %016" PRIx64 "\n", walks.topics[i].name,
			walks.topics[i].nr, walks.topics[i].hash);
}

/* Runs the recorded seeds and compares their results. With the arguments "FIRST..LAST [-v]" it runs
 * those seeds instead, so that only the walk's own checks apply. -v prints each result. */
static inline void check_walks(const char *name, void (*run)(uint64_t seed), int argc, char **argv)
{
	walks.run = run;
	walks.is_verbose = argc > 2;
	if (argc > 1)
		walk_range(argv[1], stdout);
	else
		check_recorded("selftests/data/walks", name, walk_range);
}

#endif

// SPDX-License-Identifier: GPL-2.0
/* Lets the authors of the policy take turns, once one of them keeps losing the race to write. */
#include <string.h>

#include "hash.h"
#include "write_turns.h"

#define LOSSES_FOR_TURN 2
#define RETURN_MS	1000  /* for each loss, the author has this long to send the change again */
#define MAX_WAIT_MS	15000 /* below the timeout of a request to the writer */

static uint64_t author_hash(const char *who)
{
	return hash_bytes(0, who, strlen(who));
}

/* Returns the index of the author's turn, or turns->nr. */
static size_t find_turn(const struct write_turns *turns, const char *who)
{
	for (size_t i = 0; who && i < turns->nr; i++)
		if (turns->items[i].author == author_hash(who))
			return i;
	return turns->nr;
}

static bool is_forgotten(const struct write_turn *turn, int64_t now_ms)
{
	return now_ms - turn->seen_ms >= MAX_WAIT_MS;
}

void write_turns_renew(struct write_turns *turns, const char *who, int64_t now_ms)
{
	const size_t index = find_turn(turns, who);

	if (index < turns->nr)
		turns->items[index].seen_ms = now_ms;
}

void write_turns_end(struct write_turns *turns, const char *who, bool stale, int64_t now_ms)
{
	size_t index = find_turn(turns, who), nr_kept = 0;

	for (size_t i = 0; i < turns->nr; i++) {
		const bool is_used_up = i == index && !stale;

		if (!is_used_up && !is_forgotten(&turns->items[i], now_ms))
			turns->items[nr_kept++] = turns->items[i];
	}
	turns->nr = nr_kept;

	index = find_turn(turns, who);
	if (!stale || !who || index == WRITE_TURNS_MAX)
		return;
	if (index == turns->nr)
		turns->items[turns->nr++] = (struct write_turn){.author = author_hash(who)};
	turns->items[index].nr_lost++;
	turns->items[index].seen_ms = now_ms;
}

bool write_turns_must_wait(const struct write_turns *turns, const char *who, int64_t arrived_ms,
			   int64_t now_ms)
{
	if (now_ms - arrived_ms >= MAX_WAIT_MS)
		return false;
	for (size_t i = 0; i < turns->nr; i++) {
		const struct write_turn *turn = &turns->items[i];
		const bool is_awaited = now_ms - turn->seen_ms < (int64_t)turn->nr_lost * RETURN_MS;

		if (turn->nr_lost >= LOSSES_FOR_TURN && is_awaited && !is_forgotten(turn, now_ms))
			return i != find_turn(turns, who);
	}
	return false;
}

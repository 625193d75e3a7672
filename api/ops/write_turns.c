// SPDX-License-Identifier: GPL-2.0
/* Prevents starvation among concurrent authors of the policy. An author loses a race if another
 * change is applied first, and must then send its change again. After repeated losses it gets a
 * turn, during which the other authors' changes wait. */
#include <string.h>

#include "hash.h"
#include "write_turns.h"

#define LOSSES_FOR_TURN 2
#define MAX_LOSSES	5
/* a turn stays reserved for this long, multiplied by the author's number of losses */
#define RETURN_MS 1000
/* the longest wait for another author; shorter than the timeout of the waiting request */
#define MAX_WAIT_MS 15000

/* Returns the hash that identifies an author. For an API user, `who` is NAME@HOST/TOKEN and only
 * NAME is hashed, so that all logins of one user are one author. */
static uint64_t author_hash(const char *who)
{
	const char *host = strrchr(who, '@');

	if (host && strchr(host, '/'))
		return hash_bytes(1, who, (size_t)(host - who));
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

static void count_loss(struct write_turns *turns, const char *who, int64_t now_ms)
{
	const size_t index = find_turn(turns, who);
	struct write_turn *turn;

	if (index == WRITE_TURNS_MAX || author_hash(who) == turns->latest_author)
		return;
	if (index == turns->nr)
		turns->items[turns->nr++] = (struct write_turn){.author = author_hash(who)};
	turn = &turns->items[index];
	if (!turn->lost_to_latest && turn->nr_lost < MAX_LOSSES)
		turn->nr_lost++;
	turn->lost_to_latest = true;
	turn->seen_ms = now_ms;
}

void write_turns_end(struct write_turns *turns, const char *who, enum write_outcome outcome,
		     int64_t now_ms)
{
	const size_t index = find_turn(turns, who);
	size_t nr_kept = 0;

	for (size_t i = 0; i < turns->nr; i++) {
		const bool is_used_up = i == index && outcome != WRITE_STALE;

		if (outcome == WRITE_DONE)
			turns->items[i].lost_to_latest = false;
		if (!is_used_up && !is_forgotten(&turns->items[i], now_ms))
			turns->items[nr_kept++] = turns->items[i];
	}
	turns->nr = nr_kept;

	if (outcome == WRITE_DONE)
		turns->latest_author = who ? author_hash(who) : 0;
	if (outcome == WRITE_STALE && who)
		count_loss(turns, who, now_ms);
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

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MEMORY_H
#define DFW_LOADER_MEMORY_H

/*
 * The memory of flows. dfwd's thread sums them in RAM (tour.h, batch.h). Once a minute, and for
 * each question, a helper thread takes the sums to the disk (archive.h) and answers (question.h).
 * dfwd's thread never waits for it. While the disk hangs, the sums grow up to their limit, further
 * flows are counted as lost, and questions are refused after some seconds.
 */

#include "loader/state/listener.h"
#include "tour.h"

#define MAX_QUESTIONS 16

/* The way back to an asker: nanomsg's header, or else the id of dfwsyncd's request. */
struct memory_asker {
	void *header;
	json_int_t id;
	uint64_t connection;
	bool waits; /* memory_ask() has taken the request */
};

struct memory {
	struct tour tour; /* set its `realised`, and zero the rest */
	bool touring;
	uint64_t tour_ns;  /* when the next tour is due; while `touring`, when it began */
	uint64_t write_ns; /* when the next write is due */
	uint64_t expire_ns;
	int64_t credit_ns; /* the time that tours have not used lately */
	/* Seconds since 1970. */
	int64_t batch_began;
	int64_t written; /* the last write, or else the start */
	int64_t off_at;	 /* the last tick while the history is switched off, else 0 */
	uint64_t events_lost;
	struct loss unstored[NR_LOSSES];
	int64_t totals[NR_LOSSES]; /* since the start, without those of the batch */
	struct memory_job *job;	   /* the helper thread's work, or NULL */
	struct memory_question *questions[MAX_QUESTIONS];
	char trouble[256]; /* why the last write has failed, or "" */
};

/* Its part is the struct memory. */
extern const struct listener listener_memory;

/* Called in each tick. */
void memory_tick(struct memory *memory);
/* Called between ticks. Goes on with a tour that a question waits for. Returns whether it has. */
bool memory_hurry(struct memory *memory);
/* Returns "flow_history" of a status, or NULL without memory. */
json_t *memory_status(const struct memory *memory);
/* Answers first-hosts. `names` is an object. Returns NULL without memory. */
json_t *memory_first_hosts(const struct memory *memory, const json_t *names);
/* Takes the arguments of host-flow-history, and answers later. Returns 0 or fail(). */
int memory_ask(struct memory *memory, const json_t *arguments, bool untrusted,
	       struct memory_asker *asker);
/* Returns the next reply that is ready, as in control.h, or NULL. */
json_t *memory_next_reply(struct memory *memory, struct memory_asker *asker);

#endif

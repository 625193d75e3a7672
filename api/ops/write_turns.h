/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_WRITE_TURNS_H
#define DFW_OPS_WRITE_TURNS_H

/*
 * A change of the policy is refused as stale if another one has come first, and its author then
 * repeats it. A slow author would always lose to a fast one. So the daemon that numbers the
 * generations reserves a turn for an author who has lost twice: the changes of others wait while
 * that author's is on its way. Several such authors get their turns in the order of their losses.
 *
 * An author loses at most once in each generation, and never in one that it has written itself.
 * So sending many changes at once earns no turn.
 *
 * `who` names a user as the policy's history does, or a follower. All logins of one user of the API
 * are one author. NULL gets no turn. Times are those of the event loop.
 *
 * A generation is a numbered version of the policy. A follower is a dfw-follow process, which
 * mirrors a platform such as Kubernetes into dfw.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WRITE_TURNS_MAX 64

/* A zeroed struct has no turns. */
struct write_turns {
	struct write_turn {
		uint64_t author; /* a hash of `who` */
		unsigned int nr_lost;
		/* `nr_lost` already includes a loss to the latest generation */
		bool lost_to_latest;
		int64_t seen_ms;
	} items[WRITE_TURNS_MAX];
	size_t nr;
	uint64_t latest_author; /* hash of the author who has written the latest generation */
};

enum write_outcome {
	WRITE_UNCHANGED, /* also if the change has failed */
	WRITE_DONE,
	WRITE_STALE,
};

/* Keeps the author's turn from expiring. Call it regularly for each change that the daemon has. */
void write_turns_renew(struct write_turns *turns, const char *who, int64_t now_ms);
/* Notes that a change has ended. Unless it was stale, that uses up the author's turn. */
void write_turns_end(struct write_turns *turns, const char *who, enum write_outcome outcome,
		     int64_t now_ms);
/* Whether a change must wait for another author's. It waits for 15 seconds at most. */
bool write_turns_must_wait(const struct write_turns *turns, const char *who, int64_t arrived_ms,
			   int64_t now_ms);

#endif

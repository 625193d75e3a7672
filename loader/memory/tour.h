/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TOUR_H
#define DFW_LOADER_TOUR_H

/*
 * A tour reads the flow tables of all vports, and adds their news to a batch. So packets pay for no
 * event. By default an ended flow stays in its table for 30 s or more, and tours come much more
 * often. A flow counts in the one tour whose time includes its start. The datapath counts all new
 * flows, so the number of those that no tour has seen is known, also after a restart.
 */

#include "api/pins/flow_table.h"
#include "batch.h"

/* The end of a tour, for the next dfwd. Its file has it as it is. */
struct tour_marks {
	uint64_t until_ns;
	uint64_t events_lost; /* the datapath's count */
	uint64_t nr;
	struct tour_mark {
		uint8_t uuid[16];
		uint64_t begun; /* the datapath's count of the flows before `until_ns` */
	} slots[];		/* all other vports have had no flow */
};

#define TOUR_MARKS_BYTES(nr) (sizeof(struct tour_marks) + (nr) * sizeof(struct tour_mark))

struct tour {
	const struct realised *realised;
	struct batch *batch;
	uint64_t since_ns; /* the previous dfwd has counted the flows before this time */
	uint64_t until_ns; /* this tour counts the flows that began before this time */
	struct visit *visit;
	uint32_t slot;		  /* DFW_MAX_VPORTS: the tour is over */
	struct tour_marks *marks; /* the previous dfwd's, or NULL */
	struct toured *vports[DFW_MAX_VPORTS];
};

void tour_begin(struct tour *tour);
/* Goes on until that time of CLOCK_MONOTONIC. Returns whether the tour is over. */
bool tour_step(struct tour *tour, uint64_t end_ns);
/* Reads the last flows of a vport that is deleted or has moved away. */
void tour_last_visit(struct tour *tour, const struct vport *vport);
/* Adds a packet that a rule has denied. */
void tour_take_drop(struct tour *tour, const struct event_view *view);
/* Must be called before the batch is replaced. */
void tour_leave_batch(struct tour *tour);
/* Returns the malloc'd marks of the tour that has ended, without `events_lost`. NULL: no memory. */
struct tour_marks *tour_mark(const struct tour *tour);
void tour_close(struct tour *tour);

#endif

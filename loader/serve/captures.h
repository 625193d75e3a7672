/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CAPTURES_H
#define DFW_LOADER_CAPTURES_H

#include <dfw/capture.h>

#include "ops/flows/capture.h"
#include "loader/realise/realised.h"

/* This host's part of each packet capture in the cluster. A capture has its ring even while it
 * selects no vport here, so that a vport that migrates here always finds one. */

struct capture {
	struct arena arena;
	const char *id; /* NULL: this index is free */
	struct capture_selection selection;
	struct ring_buffer *ring;
	uint64_t until_ns; /* the end of its lease */
	uint64_t fetched;  /* packets that were taken from the ring */
	uint64_t changes;  /* of vports and rules, when its vports were chosen; 0: choose again */
	bool selects;	   /* it selects a vport */
	bool is_stopped;
};

struct captures {
	const struct realised *realised;
	struct dfw_capture *in_kernel; /* the map `captures`, mapped */
	struct capture list[DFW_MAX_CAPTURES];
	/* where a ring's packets go, during a request */
	struct packet_fetch {
		struct arena *arena;
		struct captured_packet_list *packets;
		size_t bytes;
	} answer;
};

/* Ends the captures of a previous dfwd. Returns 0 or fail(). */
int captures_open(struct captures *captures);
void captures_close(struct captures *captures);
/* Ends the captures whose lease is over, and lets the others follow changed vports and rules. */
void captures_turn(struct captures *captures);

#endif

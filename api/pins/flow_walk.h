/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_WALK_H
#define DFW_FLOW_WALK_H

#include <stdbool.h>
#include <stdint.h>

#include <dfw/flow.h>

/* Reads all flows of a vport, a part at a time. */

#define FLOW_WALK_PART 1024U

/* Walks a table and then its `more_flows`. */
struct flow_walk {
	int maps[2]; /* the array and `more_flows`; the caller owns them */
	struct dfw_overflow overflow;
	bool overflows;
	unsigned int at;
	bool begun;
	uint32_t capacity;
	uint32_t index; /* the kernel's batch cursor */
	uint32_t *keys;
	struct dfw_flow_page *values;
	/* The current part: pointers into `values`. */
	uint32_t nr;
	const struct dfw_flow_entry **entries;
};

int flow_walk_begin(struct flow_walk *walk, int table, int more);
void flow_walk_end(struct flow_walk *walk);
/* Reads the next part. Returns 1 if more follows, 0 for the last part, or a negative errno. The
 * part may include DEAD flows. A flow that changes meanwhile may be torn, which is harmless if its
 * change is reported afterwards. */
int flow_walk_next(struct flow_walk *walk);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SIBLING_RING_H
#define DFW_LOADER_SIBLING_RING_H

/* Walks the ring of a vport's siblings, which loader/change/siblings.c links. */

#include "loader/state/vports.h"

/* Returns the sibling of `first` that follows `at`, or NULL after the last. `steps` counts the
 * calls, since a ring that is being linked anew may not lead back to `first`. */
static inline struct vport *sibling_after(const struct vports *vports, const struct vport *first,
					  const struct vport *at, int *steps)
{
	struct vport *next;

	if (!at->config.next_sibling || ++*steps > DFW_MAX_SIBLINGS)
		return NULL;
	next = vports->slots[at->config.next_sibling - 1];
	if (next == first)
		return NULL;
	return next;
}

/* Declares `sibling`, and sets it to each other NIC of the VM of `first`. */
#define EACH_SIBLING(vports, first, sibling)                                        \
	for (int sibling##_steps = 0; !sibling##_steps; sibling##_steps++)          \
		for (struct vport *sibling =                                        \
			     sibling_after(vports, first, first, &sibling##_steps); \
		     sibling; sibling = sibling_after(vports, first, sibling, &sibling##_steps))

#endif

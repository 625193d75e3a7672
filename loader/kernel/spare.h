/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SPARE_H
#define DFW_LOADER_SPARE_H

#include "vport_maps.h"

/*
 * The spare is a set of maps for the next vport. dfwd makes and installs it between requests, so a
 * starting VM waits neither for memory nor for a grace period. Invariants:
 *
 *   - The spare's config has no name and denies everything. No device leads to its slot.
 *   - The next vport gets the spare's slot, even if it needs other maps. If dfwd dies just then,
 *     the maps stay until that slot is used again.
 *   - Only the dfwd that made a spare uses its maps. A later one just reads the slot from its pins.
 */
struct spare {
	enum { SPARE_NONE, SPARE_WANTED, SPARE_READY } state;
	/* These are from the last vport, since the next one is probably alike. */
	uint32_t hits_count;
	struct dfw_profile profile;
};

/* Returns the slot of the pinned spare, or a negative errno. The caller checks that it is free. */
int spare_slot(const struct object *object);

/* Makes the spare in a free slot, if the last vport had the table sizes of `profile`. An error is
 * logged, and the next vport then makes its own maps. */
void spare_make(const struct object *object, struct spare *spare, uint32_t slot,
		const struct dfw_profile *profile);

/* As vport_create_with(), but with the spare's maps if they fit. Afterwards there is no spare. */
int spare_create_vport(const struct object *object, struct spare *spare, struct vport_spec **spec,
		       const struct dfw_vport_config *config, struct vport **vport);

/* Unpins the spare, because a vport with other maps takes its slot. */
void spare_drop(const struct object *object, struct spare *spare);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FAIR_RING_H
#define DFW_FAIR_RING_H

/* Assigns the positions of a fixed array of records that several owners share. Once all are used,
 * the owner with the most records loses its oldest one, so a flood displaces only its own. */

#include <stddef.h>
#include <stdint.h>

#define FAIR_RING_UNUSED UINT32_MAX /* in place of an owner */

struct fair_ring;

/* Returns a ring for so many positions and owners, both numbered from 0. The caller must then put
 * each position into it once. */
struct fair_ring *fair_ring_new(uint32_t nr_positions, uint32_t nr_owners);
/* Accepts NULL. */
void fair_ring_free(struct fair_ring *ring);
/* Makes the position the owner's newest one. */
void fair_ring_put(struct fair_ring *ring, uint32_t position, uint32_t owner);
/* Returns the position for the owner's next record, which replaces the one that is there. */
uint32_t fair_ring_take(struct fair_ring *ring, uint32_t owner);
/* Finds the owner's oldest position. Returns false if it has none. */
bool fair_ring_oldest(const struct fair_ring *ring, uint32_t owner, uint32_t *position);
/* Frees the owner's oldest position. The owner must have one. */
void fair_ring_release(struct fair_ring *ring, uint32_t owner);

#endif

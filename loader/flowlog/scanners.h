/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SCANNERS_H
#define DFW_LOADER_SCANNERS_H

/* Finds the VMs of this host that scan other VMs, by the test of `policy suggest`. It reads the
 * flow log's batches while they are in memory, and remembers a few minutes of each suspect. */

#include "common/base/dict.h"
#include "loader/flowlog/batch.h"

/* A zeroed one knows of none. */
struct scanners {
	DICT_OF(struct suspect) suspects; /* by vport: those that have called a VM in vain */
	uint64_t due_ns;
};

/* Judges the present batch every few seconds, and reports new scanners. */
void scanners_tick(struct scanners *scanners, const struct batch *batch,
		   const struct realised *realised);
/* Takes what it needs of a batch that is about to be written. */
void scanners_leave_batch(struct scanners *scanners, const struct batch *batch);
/* Maps each vport that has scanned lately, and is not in quarantine, to what it has done. */
struct string_map scanners_list(const struct scanners *scanners, struct arena *arena,
				const struct realised *realised);

#endif

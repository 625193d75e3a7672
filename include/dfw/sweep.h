/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SWEEP_H
#define DFW_SWEEP_H

/* While the ends of flows are reported, a sweep stops after so many. Their events fill about a
 * quarter of the ring. */
#define DFW_SWEEP_BATCH 4096

#endif

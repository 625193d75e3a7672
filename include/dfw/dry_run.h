/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DRY_RUN_H
#define DFW_DRY_RUN_H

#include <dfw/types.h>

/* The input of bpf/dfw_dry.bpf.c: the frame that it passes to the datapath. */
#define DFW_DRY_FRAME_BYTES 9216 /* a jumbo frame */

struct dfw_dry_frame {
	__u32 bytes;
	__u32 direction; /* enum dfw_direction: selects the inbound or outbound program */
	__u8 frame[DFW_DRY_FRAME_BYTES];
};
DFW_ASSERT_SIZE(struct dfw_dry_frame, 8 + DFW_DRY_FRAME_BYTES);

#define DFW_DRY_FAILED 1000 /* no program ran; differs from all tc actions */

#endif

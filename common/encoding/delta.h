/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DELTA_H
#define DFW_DELTA_H

/*
 * Describes a long text by its difference from another one, its base.
 *
 * A text is cut into blocks of about 2 KiB by content-defined chunking (FastCDC: Xia et al., USENIX
 * ATC 2016). An edit thus changes only the block that it is in, even if it moves all later bytes.
 * The functions may call out_of_memory().
 */

#include <stddef.h>
#include <stdint.h>

#include "common/base/arena.h"

struct byte_span {
	const uint8_t *data;
	size_t bytes;
};

/* Removes the first block from *rest, which must not be empty, and returns it. */
struct byte_span delta_next_block(struct byte_span *rest);

/* Returns the delta that turns `base` into `text`. Both must be shorter than 4 GiB. */
struct byte_span delta_make(struct arena *arena, struct byte_span base, struct byte_span text);
/* Makes *text of a delta, which is untrusted input. Returns 0, or -EBADMSG if the delta is
 * malformed or gives more than `max_bytes`. Only a checksum can tell whether `base` was right. */
[[nodiscard]] int delta_apply(struct arena *arena, struct byte_span base, struct byte_span delta,
			      size_t max_bytes, struct byte_span *text);

#endif

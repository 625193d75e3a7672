/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PACKED_FILES_H
#define DFW_PACKED_FILES_H

/* The files of a policy as one text, to store it or to make a delta of it. Each name and each
 * content ends with a NUL. */

#include "common/encoding/delta.h"
#include "policy/edit/texts.h"

struct packed_files {
	struct byte_span text;
	uint64_t checksum; /* at most INT64_MAX */
};

/* Copies the files into one text. */
struct packed_files packed_files_make(struct arena *arena, const struct bundle_file_list *files);
/* Appends the files to *files, which then points into the packed text. Returns false if that is
 * damaged, or has no file. */
[[nodiscard]] bool packed_files_read(struct arena *arena, const struct packed_files *packed,
				     struct bundle_file_list *files);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_FILES_H
#define DFW_FOLLOW_FILES_H

/* Helpers for readers whose platforms keep their objects in files. */

#include "follow.h"
#include "json.h"
#include "log.h"

#define PLATFORM_FILE_BYTES (4U << 20)

struct platform_files {
	json_t *texts;	/* path: its text, which need not be UTF-8; null: it is too long */
	json_t *stamps; /* path: its size, inode and time */
	json_t *held;	/* path: the time of monotonic_ns() until which it keeps its old text */
	/* An editor empties or removes a file before it writes it. So a file's change counts only
	 * if it is still there after this time. The reader sets it. */
	uint64_t patience_ns;
	bool changed; /* the reader clears it */
};

/* Reads the files that match the shell patterns, which end with NULL, as far as they have changed.
 * A folder has an empty text. It repeats that until no file comes or goes, so that a file that
 * moves is not missed. Returns 0 or fail(). */
int platform_files_scan(struct platform_files *files, const char *const *patterns);
void platform_files_free(struct platform_files *files);

/* Returns the name of the vport for a machine's NIC; the first NIC has the number 0. */
json_t *nic_vport_name(const char *machine, unsigned int nic);
/* Returns the text as a JSON string, with '?' for each byte that is not printable ASCII. */
json_t *ascii_json(const char *text, size_t bytes);

#endif

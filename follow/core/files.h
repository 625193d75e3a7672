/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_FILES_H
#define DFW_FOLLOW_FILES_H

/* Helpers for readers whose platforms keep their objects in files. */

#include "follow.h"

#define PLATFORM_FILE_BYTES (4U << 20)

/* The cached content of a configuration file. Reference counted. */
struct platform_file {
	char *text;	       /* it need not be UTF-8; NULL: it is too long */
	unsigned long version; /* changes with the text; never 0 */
	char stamp[80];	       /* its size, inode and time; "": it must be read at the next scan */
	/* debounce: a changed or deleted file keeps its old text until then; or 0 */
	uint64_t held_until_ns;
};

struct platform_file_dict {
	DICT_OF(struct platform_file);
};

struct platform_files {
	struct platform_file_dict by_path; /* in the order of the patterns */
	unsigned long last_version;
	/* An editor empties or removes a file before it writes it. So a file's change counts only
	 * if it is still there after this time. The reader sets it. */
	uint64_t debounce_ns;
	bool has_held_files;
	bool changed; /* set by a scan that finds a change; cleared by the caller */
};

/* Reads the files that match the shell patterns, which end with NULL, as far as they have changed.
 * A folder has an empty text. It repeats that until no file comes or goes, so that a file that
 * moves is not missed. Returns 0 or fail(). */
int platform_files_scan(struct platform_files *files, const char *const *patterns);
void platform_files_free(struct platform_files *files);
/* Returns 0 for NULL, which stands for a missing file. */
unsigned long platform_file_version(const struct platform_file *file);

/* Returns the name of the vport for a machine's NIC; the first NIC has the number 0. */
const char *nic_vport_name(struct arena *arena, const char *machine, unsigned int nic);

#endif

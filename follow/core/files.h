/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_FILES_H
#define DFW_FOLLOW_FILES_H

/* A cache of configuration files, for following platforms such as libvirt and Proxmox VE. */

#include "follow/core/follow.h"

#define PLATFORM_FILE_BYTES (4U << 20)

/* The cached content of a configuration file. Reference counted. */
struct platform_file {
	/* not necessarily UTF-8; NULL if the file exceeds PLATFORM_FILE_BYTES */
	char *text;
	unsigned long version; /* changes with the text; never 0 */
	char stamp[80];	       /* size, inode and mtime, to detect a change; "" forces a reread */
	/* debounce: a changed or deleted file keeps its old text until then; or 0 */
	uint64_t held_until_ns;
};

struct platform_file_dict {
	DICT_OF(struct platform_file);
};

struct platform_files {
	struct platform_file_dict by_path; /* ordered like the glob patterns of the scan */
	unsigned long last_version;
	/* Editors truncate or remove a file before they rewrite it, so a change takes effect only
	 * after this delay. Set by the caller. */
	uint64_t debounce_ns;
	bool has_held_files;
	bool changed; /* set by a scan that finds a change; cleared by the caller */
};

/* Updates the cache from the files that match a NULL-terminated list of glob patterns. A directory
 * gets an empty text. The scan is repeated until no file appears or disappears, so that a file
 * being moved is not missed. Returns 0 or fail(). */
int platform_files_scan(struct platform_files *files, const char *const *patterns);
void platform_files_free(struct platform_files *files);
/* Returns 0 for NULL, which stands for a missing file. */
unsigned long platform_file_version(const struct platform_file *file);

/* Returns the name of the vport for a machine's NIC; the first NIC has the number 0. */
const char *nic_vport_name(struct arena *arena, const char *machine, unsigned int nic);
/* Returns the guest's name with '_' for each character that the name of a VM cannot have. */
const char *guest_vm_name(struct arena *arena, const char *guest);

#endif

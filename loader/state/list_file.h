/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LIST_FILE_H
#define DFW_LOADER_LIST_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include <jansson.h>

#include "util.h"

/*
 * A file with a JSON list of objects, which takes one more entry without being rewritten:
 *
 *	{"NAME": [ENTRY, ENTRY, ...   blank sectors   ]}
 *
 * A new entry and its comma replace the first blank sector. A disk writes a sector whole or not at
 * all, and the file's size does not change. So the file is plain JSON after any crash, and a reader
 * needs to know nothing of this layout. A reader that meets the write itself must read again.
 */

#define SECTOR_BYTES 512

/* The whole text of such a file, malloc'd, or NULL without memory. */
char *list_file_text(const char *name, const json_t *list, size_t *bytes);

/* An entry that is ready to be written. */
struct list_append {
	int fd; /* starts at -1 */
	off_t offset;
	char sector[SECTOR_BYTES];
};

static inline void list_append_close(struct list_append *append)
{
	cleanup_close(&append->fd);
}
#define _cleanup_append_ _cleanup_(list_append_close)

/* Finds a sector for the entry, and writes nothing. False: the caller must write the whole file. */
bool list_append_prepare(const char *path, const json_t *entry, struct list_append *append);
/* Writes and syncs the entry. After a negative errno the file may or may not have the entry. */
int list_append_commit(const struct list_append *append);

#endif

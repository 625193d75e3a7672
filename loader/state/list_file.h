/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LIST_FILE_H
#define DFW_LOADER_LIST_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include <jansson.h>

#include "util.h"

/*
 * A file with a JSON list of objects, whose entries come, change and go without a rewrite:
 *
 *	{"NAME": [   | ENTRY   |,ENTRY   |  blank  |,ENTRY   |  blank  |]}
 *
 * Each entry begins with its member "name", and has a sector of its own. A disk writes a sector
 * whole or not at all, and the file's size does not change. So the file is plain JSON after any
 * crash, and a reader needs to know nothing of this layout. A reader that meets the write itself
 * must read again.
 */

#define SECTOR_BYTES 512

/* The whole text of such a file, malloc'd, or NULL without memory. */
char *list_file_text(const char *name, const json_t *list, size_t *bytes);

/* Where a file has its entries. It is zeroed until the file has been read. */
struct list_file {
	json_t *sectors; /* by the entries' names; 0: the entry is longer than a sector */
	json_t *blanks;	 /* an array of sectors, the first one last */
};

/* Call it when the file is replaced, and at the end. */
void list_file_forget(struct list_file *file);

/* A sector that is ready to be written. */
struct list_write {
	int fd; /* starts at -1 */
	json_int_t sector;
	char text[SECTOR_BYTES];
};

/* Prepares to add or replace the entry of this name, or with NULL to remove it. Writes nothing.
 * False: the caller must write the whole file. */
bool list_write_prepare(struct list_file *file, const char *path, const char *name,
			const json_t *entry, struct list_write *write);
/* Writes and syncs the sector. After a negative errno the file may have the change or not. */
int list_write_commit(struct list_file *file, const char *name, const struct list_write *write);

#endif

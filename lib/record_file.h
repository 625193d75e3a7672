/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RECORD_FILE_H
#define DFW_RECORD_FILE_H

/* A file that holds one typed record as JSON. This is for configuration, and for notes in /run that
 * end with a boot. State belongs in a database, see <db.h>. */

#include "record.h"

/* Returns 0; -EBADMSG by fail() if the file is no such record; or an error of file_read(). */
#define record_load(name, path, arena, value) \
	value_load(&type_##name, path, arena, (ctype_##name *){value})
/* Replaces the file atomically. Returns as file_replace(). */
#define record_save(name, path, value) value_save(&type_##name, path, (const ctype_##name *){value})

int value_load(const struct value_type *type, const char *path, struct arena *arena, void *value);
int value_save(const struct value_type *type, const char *path, const void *value);

#endif

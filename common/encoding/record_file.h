/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RECORD_FILE_H
#define DFW_RECORD_FILE_H

/* A file that holds one typed record (<record.h>) as JSON. This is for configuration, and for files
 * in /run that need not survive a reboot. Persistent state belongs in a database, see <db.h>. */

#include "common/encoding/record.h"

/* Reads the file into *value. Returns 0, -EBADMSG (logged) if it holds no valid record of this
 * type, or an error of file_read(). */
#define record_load(name, path, arena, value) \
	value_load(&type_##name, path, arena, (ctype_##name *){value})
/* Writes *value, replacing the file atomically. Returns 0 or a negative errno. */
#define record_save(name, path, value) value_save(&type_##name, path, (const ctype_##name *){value})

int value_load(const struct value_type *type, const char *path, struct arena *arena, void *value);
int value_save(const struct value_type *type, const char *path, const void *value);

/* Like record_save(), for any JSON, with these flags of json_dumps(). */
int json_save(const char *path, const json_t *json, size_t flags);

#endif

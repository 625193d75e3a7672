/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REMOTE_FILE_H
#define DFW_REMOTE_FILE_H

/*
 * The vports of other hosts on disk, so that groups keep their meaning while dfwsyncd is down.
 *
 *	REMOTE_VPORTS_FILE     {"vports": [VPORT], "unknown": true, "journal": NUMBER}
 *	REMOTE_VPORTS_JOURNAL  lines: NUMBER, then {UUID: VPORT or null} for each change
 *
 * Each version of the list has a random number, and a journal counts only for the list of its
 * number. A last line without its end is an interrupted write, and does not count.
 */

#include "json_index.h"
#include "remote_list.h"

#define REMOTE_VPORTS_FILE    "remote-vports.json"
#define REMOTE_VPORTS_JOURNAL "remote-vports.journal"

/* The writer's state. It starts as zeros. */
struct remote_file {
	json_int_t number;
	size_t changes, bytes; /* in the journal */
};

/* Reads the list with the changes of its journal, in the form of REMOTE_VPORTS_FILE. Returns 0,
 * -ENOENT, -EBADMSG if a file is damaged, or another negative errno. Nothing is logged. */
int remote_file_read(const char *state_dir, json_t **json);

/* Like remote_file_read(), but only indexes the list. Adds the journal's {UUID: VPORT or null} to
 * `changes`: they replace those vports of the list. */
int remote_file_index(const char *state_dir, struct json_index *index, json_t *changes);

/* Fills an empty list from the files. Returns 0, -EBADMSG if one is damaged, or another error of
 * fail(). */
int remote_file_restore(struct remote_vports *remote, const char *state_dir);

/* Saves the changes in remote->unsaved. With `whole`, it leaves no journal. Errors are logged. */
void remote_file_save(struct remote_file *file, struct remote_vports *remote, const char *state_dir,
		      bool whole);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FILE_H
#define DFW_FILE_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/util.h"

/* Atomic file updates that survive a power failure. All functions return 0 or a negative errno. */

/* New content, synced under a temporary name, so that the commit cannot run out of space. */
struct prepared_file {
	char path[PATH_MAX];
	char temporary[PATH_MAX]; /* the temporary file's path; empty if there is none */
};

#define _cleanup_prepared_ _cleanup_(file_discard)

/* Writes `bytes` of `data` beside `path`, mode 0600, and syncs them. */
int file_prepare(const char *path, const void *data, size_t bytes, struct prepared_file *prepared);
/* Renames the prepared file to its `path`. */
int file_commit(struct prepared_file *prepared);
/* Removes the prepared file unless it was committed. */
void file_discard(struct prepared_file *prepared);

/* Writes all bytes, also if that takes several calls. */
int write_all(int fd, const char *data, size_t bytes);

/* Replaces a file atomically, by file_prepare() and file_commit(). */
int file_replace(const char *path, const void *data, size_t bytes);

/* Reads a whole file; *data is malloc'd and NUL-terminated. -EFBIG: longer than `longest`.
 * A file of /proc tells no size, and only its first 4 KiB are read. */
int file_read(const char *path, size_t longest, char **data, size_t *bytes);
/* Like file_read(), for a descriptor whose size is unknown, such as a pipe. */
int file_read_stream(int fd, size_t longest, char **text, size_t *nr);
/* Like file_read(), but the path "-" means the standard input. */
int file_read_input(const char *path, size_t longest, char **text, size_t *nr);
/* Like file_read(), with further flags for open(2). */
int file_read_flags(const char *path, int flags, size_t longest, char **data, size_t *bytes);
/* Returns the number of the first line with a NUL, which would hide the rest of a text, or 0. */
size_t file_nul_line(const char *text, size_t bytes);

/* Returns the bytes that any user may still write to the file system of `path`. 0: it is full,
 * read-only or out of inodes, or it cannot be examined. */
int64_t file_system_free(const char *path);

/* Makes a directory and its missing parents. The directory gets `mode`, even if it existed. */
int directory_make(const char *path, mode_t mode);
/* Removes a directory's files, except names that begin with a dot or with `but`, and then the
 * directory if it is empty. It does not recurse: any other subdirectory is an error. A missing
 * directory is not. */
int directory_clear(const char *path, const char *but);
/* Removes a directory tree without following symbolic links. The directory may be missing. */
int directory_remove(const char *path);

/* Returns "FOLDER/NAME" in `path`. */
const char *path_in(const char *folder, const char *name, char path[PATH_MAX]);
/* Whether the folder has an entry of this name. */
bool directory_has(const char *folder, const char *name);

#endif

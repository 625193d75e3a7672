/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_PRIVATE_FILE_H
#define DFWCTL_PRIVATE_FILE_H

#include "common/base/file.h"

/* Writes secrets into a folder of the user's choice, such as /tmp. Temporary files get random
 * names, since another user could create a file with a predictable name first. */

/* Whether `path` exists as something that must not be replaced: a device, a pipe, a folder, or a
 * symbolic link such as /dev/stdout. */
bool private_file_is_special(const char *path);
/* Creates the temporary file for `path`, mode 0600. Returns its descriptor, or a negative errno.
 * file_commit() gives it its name. */
int private_file_open(const char *path, struct prepared_file *file);
/* Replaces `path` by `text`. Returns 0 or a negative errno. */
int private_file_write(const char *path, const char *text);

#endif

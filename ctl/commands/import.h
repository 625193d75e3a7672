/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_IMPORT_H
#define DFWCTL_IMPORT_H

#include "import/firewall.h"

/* Reads files with answers of NSX's API. Returns 0, or -EINVAL by fail(). */
int import_read_nsx(struct firewall *firewall, const char *const *files, size_t nr);
/* Writes a result of an import to a file, or prints why that has failed. */
bool import_written(const char *file, const char *text);

#endif

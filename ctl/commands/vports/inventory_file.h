/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_INVENTORY_FILE_H
#define DFWCTL_INVENTORY_FILE_H

/* Both functions print any error. */

#include "ctl/cli/command.h"
#include "import/assets.h"

enum exit_status inventory_file_read(struct arena *arena, const char *file,
				     const struct asset_columns *columns, struct assets *assets);
/* For an analysis without dfwd: gives each row's tags to its VM in the array `vports`, and appends
 * the other rows as machines outside. */
enum exit_status inventory_file_join(struct arena *arena, const char *file, json_t *vports);

#endif

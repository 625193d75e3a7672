/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_VPORT_ROWS_H
#define IMPORT_VPORT_ROWS_H

/* The output of another cluster's `vport list -j`, as an inventory. */

#include "import/assets.h"

/* Whether the rows are such a list. */
bool vport_rows_match(const struct table_rows *rows);
/* Drops the vports that are no VM's, or that no other host can reach. Gives each other row its
 * VM's name, all its addresses and its network, and fills in the columns for these. */
void vport_rows_prepare(struct arena *arena, struct table_rows *rows,
			struct asset_columns *columns);
/* Reads the identity and the state of a prepared row's VM. */
void vport_rows_describe(struct arena *arena, json_t *cells, struct asset *asset);

#endif

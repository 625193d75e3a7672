/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_RVTOOLS_H
#define IMPORT_RVTOOLS_H

/* The sheets vInfo and vNetwork that RVTools saves of a vSphere, as an inventory. */

#include "import/assets.h"

/* Whether the rows are such a sheet. */
bool rvtools_is_sheet(const struct table_rows *rows);
/* Drops the templates, and removes what is no address of a VM. Fills
 * in those of the columns that the user has not chosen. */
void rvtools_prepare(struct arena *arena, struct table_rows *rows, struct asset_columns *columns);
/* Reads the identity and the state of a row's VM. */
void rvtools_describe(struct arena *arena, json_t *cells, struct asset *asset);

#endif

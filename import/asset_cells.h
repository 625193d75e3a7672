/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_IMPORT_ASSET_CELLS_H
#define DFW_IMPORT_ASSET_CELLS_H

#include <jansson.h>

/* The cells of an inventory's row, for the readers of its formats. */

/* If the path begins with the member's name, returns the rest of the path; otherwise NULL. */
const char *asset_path_after(const char *path, const char *member);
/* Returns the cell with this header, or NULL. */
json_t *asset_find_cell(json_t *cells, const char *column);
/* Returns a text cell. NULL if it is missing or empty. */
const char *asset_cell_text(json_t *cells, const char *column);
/* Whether an address that a hypervisor reports is one by which other machines reach the VM. */
bool asset_address_is_usable(const char *text);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_MACHINE_ROWS_H
#define IMPORT_MACHINE_ROWS_H

/* Brings the machines outside into line with the rows of an inventory. */

#include "common/base/hash_table.h"
#include "import/assets.h"
#include "ops/vports/machines.h"

enum row_use : uint8_t {
	ROW_OTHER,    /* it describes a VM, or is not used */
	ROW_MACHINE,  /* it describes a machine outside */
	ROW_MOVED_IN, /* its machine is a VM by now, and is to be deleted */
};

struct machine_row {
	struct asset *asset;
	const struct machine_info *known; /* the machine that it is, or NULL */
	/* A machine without a row that it may be, and whose address it has. */
	const struct machine_info *doubted;
	enum row_use use;  /* set by the caller */
	bool has_namesake; /* likewise: a VM has its name, and is another */
};

struct machine_rows {
	LIST_OF(struct machine_row);
};

/* Returns a row for each asset, with its machine. No two rows get the same one. */
struct machine_rows machine_rows_match(struct arena *arena, const struct assets *assets,
				       const struct machine_info_list *machines);

/* Whether two sources are of one kind, such as RVTools. Either may be NULL. */
bool sources_are_alike(const char *one, const char *other);

enum file_extent : uint8_t { EXTENT_UNKNOWN, EXTENT_WHOLE, EXTENT_PARTIAL };

struct machine_sync {
	const char *file;
	const char *source; /* the operator's name for it; NULL: find it by the rows' machines */
	enum file_extent extent;
	bool prunes;
	const struct hash_table *former_names; /* those that VMs have had as machines */
};

/* Returns the edits for the rows, and for the machines that their source no longer lists. Appends
 * to `notes` what the operator should know of these. */
struct machine_edit_list machine_sync_plan(struct arena *arena, const struct machine_sync *sync,
					   const struct machine_rows *rows,
					   const struct machine_info_list *machines,
					   struct string_list *notes);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_IMPORT_ASSETS_H
#define DFW_IMPORT_ASSETS_H

/* Takes names, tags and addresses from the export of an inventory, such as NetBox. Each row
 * describes an asset: a VM, or a machine outside. */

#include "common/encoding/table_file.h"

struct tag_spellings;

/* The kinds of sources. */
#define SOURCE_TABLE   "table" /* any file that is none of the others */
#define SOURCE_RVTOOLS "rvtools"
#define SOURCE_NSX     "nsx"
#define SOURCE_NETBOX  "netbox"
#define SOURCE_CLUSTER "cluster"

/* Which columns to use. Their names match regardless of case, and '_' matches a space. In JSON, a
 * name such as "role.slug" leads into objects and arrays. */
struct asset_columns {
	const char *name;	 /* NULL: "name" */
	struct string_map tags;	 /* by the key of a tag */
	struct string_map lists; /* likewise, for columns with several values between commas */
	struct string_list ips;
	struct string_list macs;
	const char *network;
	/* Optional. A column that is a tag of its own name gets the case that the policy tests. */
	const struct tag_spellings *spellings;
	/* Without `tags` and `lists`, the columns "ip", "ips" and "network" are the defaults of
	 * `ips` and `network`, "tags" has whole tags, and any other column is a tag of its name. */
};

struct asset {
	unsigned int line;
	const char *name;	/* as dfw spells it; or a VM's id, or machine/NAME */
	const char *given_name; /* as the file has it */
	struct string_map tags; /* the value of an empty cell is NULL */
	bool has_ips;		/* the row has a cell for addresses, perhaps an empty one */
	struct string_list ips; /* without the lengths of their subnets */
	struct string_list macs;
	const char *network; /* NULL: the row has no such cell */
	const char *source;  /* its kind, and ':' with the server if the row names that */
	const char *uuid;    /* in lower case; may be NULL */
	const char *id;	     /* unique only within its source, and may be reused; may be NULL */
	bool is_of_export; /* files of this form list all that their source has, unless filtered */
	bool is_stopped;
	bool is_quarantined;
	bool is_retired; /* it has only its denials in the cluster that lists it */
	/* It is a row of RVTools, `import nsx` or `vport list`, and so may lack addresses. */
	bool is_from_hypervisor;
	bool has_all_tags;	  /* it is a row of `import nsx` or `vport list` */
	bool has_only_primary_ip; /* it is a row of RVTools' vInfo */
};

struct assets {
	LIST_OF(struct asset);
	struct string_list unused; /* the columns from which nothing was taken */
};

/* Reads a file as table_file_read() does, and joins the rows of a VM's NICs.
 * The result is in the arena. Returns 0, or -EINVAL by
 * fail() with `file` and the line. */
int assets_read(struct arena *arena, const char *file, const char *text, size_t bytes,
		const struct asset_columns *columns, struct assets *assets);

/* Returns the text that best tells the asset from others of its name. */
const char *asset_identity(const struct asset *asset);

#endif

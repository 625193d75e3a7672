/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_COLUMNS_H
#define DFWCTL_COLUMNS_H

/* Prints the objects of a result as a table, a row each. Any member may be missing. */

#include "libdfw/pins/flow_records.h"
#include "ctl/cli/output.h"
#include "common/encoding/record.h"

/* Prints a list of records as a table, with each field that is declared with a `.column`. The
 * column HOST is left out if the first row has no host, as outside a cluster. */
enum exit_status print_columns(const struct invocation *call, const json_t *result);

/* Like table_new(), for `columns` that begin with HOST. The HOST column is shown only if `hosts` is
 * true. */
struct table *host_table_new(const struct invocation *call, const struct column *columns, size_t nr,
			     bool hosts);

/* These add a cell without colour. It is "-" for NULL, an empty text or a negative time. */
void text_cell(struct table *table, const char *text);
void list_cell(struct table *table, const struct string_list *list); /* "a, b" */
void quantity_cell(struct table *table, uint64_t number);
void duration_cell(struct table *table, int64_t ms);

#define END_TEXT_LEN 136

/* These format a flow's source or destination into `text`, with names where known: "web1:38924",
 * "db1:postgres", "[2001:db8::1]:80"; without a port, "10.0.0.1"; without an address, "-". */
const char *source_text(const struct flow_tuple *tuple, const struct flow_names *names,
			char text[END_TEXT_LEN]);
const char *destination_text(const struct flow_tuple *tuple, const struct flow_names *names,
			     char text[END_TEXT_LEN]);
/* Adds two cells: the source, and the destination with `server_name`, which may be NULL. */
void tuple_cells(struct table *table, const struct flow_tuple *tuple,
		 const struct flow_names *names, const char *server_name);

#endif

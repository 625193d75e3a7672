/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_TABLE_H
#define DFW_FLOW_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include <dfw/flow.h>
#include <dfw/port.h>

/* Tables of flows (bpf/table.h) as user space sees them. */

/* The sizes of a vport's maps: the pages for `flows` flows, and the entries of `more_flows`. */
uint32_t flow_table_pages(uint32_t flows);
uint32_t flow_table_more(const struct dfw_profile *profile);

/* Calls `each` for every entry of `table`, including DEAD ones, and then of `more` (-1: none) if
 * the table has overflowed. Stops at the first nonzero result and returns it. A flow that changes
 * meanwhile may be torn. */
int flow_table_each(int table, int more,
		    int (*each)(const struct dfw_flow_entry *entry, void *data), void *data);

/* Lists the page's tagged entries in entries[FLOW_PAGE_ENTRIES]. Returns their number. */
#define FLOW_PAGE_ENTRIES (DFW_PAGE_BUCKETS * DFW_BUCKET_ENTRIES)
unsigned int flow_page_entries(const struct dfw_flow_page *page,
			       const struct dfw_flow_entry **entries);

/* Does the page have any flow or stray? */
bool flow_page_used(const struct dfw_flow_page *page);

/* Inserts a new flow into an in-memory table of `nr` pages. Returns false if the page is full; the
 * page then counts the flow as stored in `more_flows`. */
bool flow_table_put(struct dfw_flow_page *pages, uint32_t nr, const __u64 *secret,
		    const struct dfw_flow_entry *entry);
/* Inserts a half-open flow, which cannot stray. Returns false if its bucket is full. */
bool flow_table_put_half_open(struct dfw_flow_page *pages, uint32_t nr, const __u64 *secret,
			      const struct dfw_flow_entry *entry);

#endif

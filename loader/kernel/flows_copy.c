// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>

#include "flow_table.h"
#include "flows_copy.h"
#include "maps.h"
#include "util.h"

struct copying {
	const struct object *object;
	struct dfw_flow_page *pages;
	uint32_t nr;
	int more;
};

static int copy_one(const struct dfw_flow_entry *entry, void *data)
{
	const struct copying *copying = data;
	const __u64 *secret = copying->object->secret_words.flows;
	struct dfw_flow_entry copy = *entry;

	if (entry->flow.state == DFW_FLOW_DEAD)
		return 0;
	copy.flow.lock = 0;
	/* A full bucket costs a half-open flow, as it does in the datapath. */
	if (copying->more < 0) {
		flow_table_put_half_open(copying->pages, copying->nr, secret, &copy);
		return 0;
	}
	return flow_table_put(copying->pages, copying->nr, secret, &copy)
		       ? 0
		       : map_put(copying->more, &copy.key, &copy);
}

static int write_pages(int table, const struct dfw_flow_page *pages, uint32_t nr)
{
	for (uint32_t i = 0; i < nr; i++) {
		int r;

		if (!flow_page_used(&pages[i]))
			continue;
		r = map_put(table, &i, &pages[i]);
		if (r < 0)
			return r;
	}
	return 0;
}

int flows_copy(const struct object *object, struct flow_maps from, struct flow_maps to)
{
	struct copying copying = {.object = object, .more = to.more};
	_cleanup_free_ struct dfw_flow_page *pages = NULL;
	struct bpf_map_info info;
	int r = map_info(to.table, &info);

	if (r < 0)
		return r;
	pages = calloc(info.max_entries, sizeof(*pages));
	if (!pages)
		return -ENOMEM;
	copying.pages = pages;
	copying.nr = info.max_entries;
	r = flow_table_each(from.table, from.more, copy_one, &copying);
	return r < 0 ? r : write_pages(to.table, pages, info.max_entries);
}

// SPDX-License-Identifier: GPL-2.0
/* Keeps an index of the host's devices by MAC address. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "loader/kernel/link_macs.h"

/* Entries are so small that a walk over 10,000 takes a few microseconds. */
struct link_mac {
	uint32_t ifindex;
	uint8_t mac[6];
};

static void append_link(const struct link_event *link, void *data)
{
	struct link_macs *macs = data;
	struct link_mac *entry = list_push(NULL, &macs->list);

	entry->ifindex = link->ifindex;
	memcpy(entry->mac, link->mac, sizeof(link->mac));
}

static void follow_link(const struct link_event *link, void *data)
{
	struct link_macs *macs = data;
	size_t i = 0;

	while (i < macs->list.nr && macs->list.items[i].ifindex != link->ifindex)
		i++;
	if (i < macs->list.nr && link->gone)
		memmove(&macs->list.items[i], &macs->list.items[i + 1],
			(--macs->list.nr - i) * sizeof(struct link_mac));
	else if (i < macs->list.nr)
		memcpy(macs->list.items[i].mac, link->mac, sizeof(link->mac));
	else if (!link->gone)
		append_link(link, macs);
}

void link_macs_close(struct link_macs *macs)
{
	links_close(&macs->links);
	free(macs->list.items);
	*macs = (struct link_macs){};
}

int link_macs_update(struct link_macs *macs)
{
	int r;

	if (macs->links.socket && links_read(&macs->links, follow_link, macs) == 0)
		return 0;
	/* Rebuild the index with a new socket, since the old one may still hold outdated
	 * messages. */
	link_macs_close(macs);
	r = links_open(&macs->links);
	if (r == 0)
		r = links_list(append_link, macs);
	if (r < 0)
		link_macs_close(macs);
	return r;
}

int link_macs_find(struct link_macs *macs, const uint8_t mac[6], link_handler handler, void *data)
{
	int r = link_macs_update(macs);

	for (size_t i = 0; i < macs->list.nr && r == 0; i++) {
		struct link_event link;

		if (memcmp(macs->list.items[i].mac + 1, mac + 1, 5) != 0)
			continue;
		r = links_get(macs->list.items[i].ifindex, &link);
		if (r == 0)
			handler(&link, data);
		else if (r == -ENODEV)
			r = 0;
	}
	return r;
}

// SPDX-License-Identifier: GPL-2.0
/* Reads from netfilter's connection tracking where DNAT has sent each connection. */
#include "loader/services/conntrack.h"
#include "common/base/log.h"
#include "libdfw/model/netfilter.h"

static void take_conntrack_entry(const struct netfilter_connection *connection, void *data)
{
	const struct dfw_flow_key key = connection->original, reply = connection->reply;
	struct dfw_flow_key translated = key;
	struct conntrack *table = data;
	struct arena *arena = &table->arena;

	translated.remote = reply.local;
	translated.remote_port = reply.local_port;
	if (memcmp(&translated, &key, sizeof(key)) != 0)
		hash_table_add(arena, &table->by_key, arena_copy(arena, &key, sizeof(key)),
			       sizeof(key), arena_copy(arena, &translated, sizeof(key)));
}

const struct dfw_flow_key *conntrack_translate(struct conntrack *table,
					       const struct dfw_flow_key *key)
{
	if (!table->is_read) {
		const int r = netfilter_each_connection(take_conntrack_entry, table);

		if (r < 0)
			log_errno(r, "cannot read the endpoints of connections from conntrack");
		table->is_read = true;
		table->is_incomplete = r < 0;
	}
	return hash_table_find(&table->by_key, key, sizeof(*key));
}

void conntrack_forget(struct conntrack *table)
{
	arena_free(&table->arena);
	*table = (struct conntrack){};
}

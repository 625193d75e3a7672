// SPDX-License-Identifier: GPL-2.0
/* Remembers other hosts' addresses, to use them as seeds at the next start. */
#include <string.h>

#include "common/base/log.h"
#include "sync/daemon/daemon.h"

#define WRITE_MS 10000 /* batches changes of the membership */

void peers_read(struct syncd *d, const char **seeds, size_t *nr, size_t capacity)
{
	_cleanup_query_ struct db_query query = sync_db_get(d->disk.db, SYNC_PEERS);
	struct string_list addresses = {};

	peers_free(&d->peers);
	if (db_next(&query))
		db_record(&query, 0, string_list, &d->peers.arena, &addresses);
	list_for_each (address, &addresses)
		if (strlen(*address) < WIRE_TEXT_LEN && *nr < capacity &&
		    !streq(*address, d->cluster.config.address))
			seeds[(*nr)++] = *address;
}

struct peer_scan {
	struct arena *arena;
	struct string_list addresses;
};

static void add_member_as_peer(void *data, const struct member_record *member)
{
	struct peer_scan *scan = data;

	if (member->state == MEMBER_LEFT || !member->address[0] || scan->addresses.nr == PEERS_KEPT)
		return;
	*list_push(scan->arena, &scan->addresses) = arena_strdup(scan->arena, member->address);
}

static void write_list(struct syncd *d)
{
	_cleanup_arena_ struct arena arena = {};
	struct peer_scan scan = {.arena = &arena};
	int r;

	sync_each_member(d->cluster.sync, add_member_as_peer, &scan);
	r = sync_db_set(d->disk.db, DB_URGENT, SYNC_PEERS, DB_RECORD(string_list, &scan.addresses));
	if (r < 0)
		log_errno(r, "cannot save the addresses of other hosts");
}

void peers_changed(struct syncd *d)
{
	d->peers.changed = true;
}

void peers_turn(struct syncd *d)
{
	if (!d->peers.changed || !d->cluster.sync)
		return;
	if (d->loop.now_ms < d->peers.write_ms) {
		loop_wake(&d->loop, d->peers.write_ms);
		return;
	}
	d->peers.changed = false;
	d->peers.write_ms = d->loop.now_ms + WRITE_MS;
	write_list(d);
}

void peers_free(struct peers *peers)
{
	arena_free(&peers->arena);
	*peers = (struct peers){};
}

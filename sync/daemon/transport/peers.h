/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_PEERS_H
#define SYNC_DAEMON_PEERS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/arena.h"

struct syncd;

#define PEERS_KEPT 16

/*
 * The last known addresses of other hosts, which are kept in sync.db. They are seeds at the
 * next start. Otherwise the first host of a cluster, which has no seeds, would have to wait until
 * it is found.
 */
struct peers {
	struct arena arena; /* owns the seeds' strings */
	bool changed;
	int64_t write_ms; /* earliest next write */
};

/* Appends the saved addresses to `seeds`, which has *nr of `capacity` elements in use. The strings
 * are valid until the next read. */
void peers_read(struct syncd *d, const char **seeds, size_t *nr, size_t capacity);
void peers_changed(struct syncd *d);
/* Called once per event loop iteration. */
void peers_turn(struct syncd *d);
void peers_free(struct peers *peers);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_REMOTE_H
#define SYNC_DAEMON_REMOTE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct syncd;

/* Sends the vports of other hosts to dfwd, which needs them for the policy's groups. */
struct remote {
	bool changed;	   /* since dfwd was told */
	bool under_way;	   /* dfwd has not answered yet */
	bool left;	   /* the cluster was left: there are no remote vports */
	int64_t due_ms;	   /* when to send the changes */
	int64_t pause_ms;  /* earliest next send */
	int64_t settle_ms; /* when the next host's list counts as whole, or INT64_MAX */
	int64_t sent_ms;
	uint64_t conflicts; /* vports that claim another vport's name or address */
	struct settling *settling;
	size_t nr_settling;
};

/* The registry or the membership has changed. */
void remote_changed(struct syncd *d);
void remote_left(struct syncd *d);
/* Once in each turn of the loop. */
void remote_turn(struct syncd *d);
void remote_free(struct remote *remote);

/* Returns all vports of the cluster, local ones too, sorted by name. Each is as from vport_to_json,
 * plus "host" and "conflict". "conflict" is null, or the host with the better right to the name or
 * an address. */
json_t *remote_all(const struct syncd *d);
/* Like remote_all(), but only the open vports. */
json_t *remote_open(const struct syncd *d);

#endif

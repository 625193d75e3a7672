/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_REMOTE_H
#define SYNC_DAEMON_REMOTE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "sync/sync.h"

struct syncd;

/* Sends the changes of other hosts' vports to dfwd, which needs them for the policy's groups. */
struct remote {
	bool changed;	   /* since dfwd was told */
	bool resend;	   /* dfwd's list is not known */
	bool under_way;	   /* dfwd has not answered yet */
	bool left;	   /* the cluster was left: there are no remote vports */
	int64_t due_ms;	   /* when to send the changes */
	int64_t pause_ms;  /* earliest next send */
	int64_t vacant_ms; /* when a vport of this host may become vacant, or INT64_MAX */
	int64_t sent_ms;
	struct told_vport *told; /* the registry as dfwd was told, sorted by id */
	size_t nr_told;
};

/* The registry or the membership has changed. */
void remote_changed(struct syncd *d);
/* The core has started, and has loaded its registry. */
void remote_start(struct syncd *d);
/* dfwd has started, or the registry has become whole: dfwd gets all vports. */
void remote_resend(struct syncd *d);
void remote_left(struct syncd *d);
/* Once in each turn of the loop. */
void remote_turn(struct syncd *d);
void remote_free(struct remote *remote);

/* Returns all vports of the cluster, local ones too, sorted by name. Each is as from vport_to_json,
 * plus "host", "ended", "lost", "plain", "grant" and the members of inventory_name_conflicts().
 * NULL: no memory. */
json_t *remote_all(const struct syncd *d);
/* Like remote_all(), but only the open vports. */
json_t *remote_open(const struct syncd *d);
/* Whether an operator has removed the vport in this epoch or a later one. */
bool vport_is_removed(const struct syncd *d, const struct sync_vport *vport);
/* Returns the vport's grant as in vport_grant(), or NULL. */
json_t *vport_granted(const struct syncd *d, struct uuid vport);
/* Finds the listed vport of that name with the highest epoch. Returns whether there is one. */
bool remote_find(const struct syncd *d, const char *name, struct sync_vport *vport);
/* Whether the host is dead, and not merely unheard of since this start. */
bool remote_host_lost(const struct syncd *d, uint32_t host);
/* Sets "conflicts" and "lost_vports" of the cluster's status. */
void remote_count(const struct syncd *d, json_t *status);

#endif

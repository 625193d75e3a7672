/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_VPORTS_H
#define SYNC_DAEMON_VPORTS_H

#include <jansson.h>

#include "sync/messages.h"

struct arena;
struct string_list;
struct syncd;

/* The vports of this host. dfwd reports them, and dfwsyncd publishes them in the registry, the
 * table that all hosts replicate. */

struct local_vport {
	struct uuid id;
	char name[DFW_VPORT_NAME_LEN];
	json_t *json; /* as dfwd reported it */
	bool seen;    /* its VM has sent packets while the vport was blocking traffic */
	/* when its VM will count as stopped; 0: it has a device, or is stopped already */
	int64_t vm_stopped_ms;
	bool oversized; /* `value` was too large, and omits learned addresses or is empty */
	uint8_t value[ENTRY_VALUE_MAX];
	uint16_t nr; /* length of `value`, the encoded vport; 0: too large for the registry */
};

struct local_vports {
	struct local_vport **list; /* sorted by id */
	size_t nr;
	size_t capacity;
	uint32_t hash; /* the sum of their stamps */
	bool known;    /* dfwd has sent the list since this start */
	/* dfwd is silent, so other hosts are told that nobody confirms the learned addresses. */
	bool are_unconfirmed;
	int64_t confirmation_ms; /* when that follows a change of dfwd's state; 0: there is none */
	int64_t sweep_ms;	 /* when to drop the ledger's needless records of deleted vports */
};

/* Passes the saved ownership records and all vports to the cluster's state machine, at its
 * start. */
void vports_start(struct syncd *d);
/* Called once per event loop iteration. */
void vports_turn(struct syncd *d);

/* ---- vport_list.c ---- */

/* Whether dfwd has sent its list of vports since this daemon started. */
bool vports_known(const struct syncd *d);
/* Parses a vport as dfwd reports it. On success *vport has a reference to `json`. Returns 0, or a
 * negative errno such as -EBADMSG. */
int local_vport_read(json_t *json, struct local_vport *vport);
/* Finds or adds the vport with this id. A new one has a NULL `json`. */
struct local_vport *vports_get(struct local_vports *vports, struct uuid id);
void vports_remove(struct local_vports *vports, struct uuid id);
void vports_free(struct local_vports *vports);

/* Looks up a vport of this host. Returns NULL if there is none. */
const struct local_vport *find_local_vport(const struct syncd *d, struct uuid id);
const struct local_vport *vports_find_name(const struct syncd *d, const char *name);

/* If the vport has no device, starts the timer after which its VM counts as stopped. `old` is its
 * previous state, or NULL. */
void vport_await_device(struct syncd *d, struct local_vport *vport, const struct local_vport *old);
/* Appends to `uuids` the vports whose VM counts as ended by now. Returns when to look again, or
 * INT64_MAX. */
int64_t vports_vm_stopped(struct syncd *d, struct arena *arena, struct string_list *uuids);

#endif

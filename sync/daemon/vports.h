/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_VPORTS_H
#define SYNC_DAEMON_VPORTS_H

#include <jansson.h>

#include "sync/messages.h"

struct arena;
struct string_list;
struct syncd;

/* The vports of this host. dfwd reports them, and the changes are passed on to the core. */

struct local_vport {
	struct uuid id;
	char name[DFW_VPORT_NAME_LEN];
	json_t *json;	       /* as dfwd reported it */
	bool seen;	       /* the vport is held, but its VM has sent packets */
	int64_t vm_stopped_ms; /* when its VM counts as ended; 0: it has a device, or is stopped */
	bool oversized;	       /* `value` was too large, and omits learned addresses or is empty */
	uint8_t value[ENTRY_VALUE_MAX];
	uint16_t nr; /* 0: it does not fit into the registry */
};

struct local_vports {
	struct local_vport **list; /* sorted by id */
	size_t nr;
	size_t capacity;
	bool known; /* dfwd has sent the list since this start */
};

/* Gives a new core the ledger and all vports. */
void vports_start(struct syncd *d);

/* ---- vport_list.c ---- */

/* Whether dfwd has sent its list of vports since this daemon started. */
bool vports_known(const struct syncd *d);
/* Parses a vport of dfwd's notice. On success *vport has a reference to `json`. -EBADMSG. */
int local_vport_read(json_t *json, struct local_vport *vport);
/* Returns the vport of this id. A new one is empty: its `json` is NULL. NULL: no memory. */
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

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REALISED_H
#define DFW_LOADER_REALISED_H

#include "api/model/group_members.h"
#include "conflicts.h"
#include "listed.h"
#include "live.h"
#include "loader/state/events.h"
#include "loader/state/policy_store.h"
#include "loader/state/vports.h"
#include "api/model/inventory.h"

/* The active state: the active revision in the kernel, and its inputs. */
struct realised {
	const struct instance *instance;
	const struct object *object;
	struct vports *vports;
	struct events *events;
	const struct policy_store *store;

	struct dfw_revision revision;
	uint64_t active_since_ns;
	struct policy *policy; /* NULL: none, every vport denies */
	struct live live;
	char failure[512]; /* why the kernel lacks the wanted state; empty: it has that state */
	bool unreadable;   /* there is a saved policy, but `policy` is NULL: it cannot be read */
	/* A policy whose commit-confirm ended while no dfwd ran. The kernel still has it. */
	struct policy *unconfirmed;
	struct {
		bool changed;	 /* overrides were written, but are not in effect yet */
		bool incomplete; /* a write has failed */
	} overrides;
	uint32_t serial; /* the serial number of the newest rule set */
	bool stale_pins; /* some vports' pins still name the previous revision's maps */
	bool untidy;	 /* the kernel still holds the previous revision's tables */
	bool listed;	 /* the pin `rules` has this policy */
	bool unwatched;	 /* an RCU grace period has passed since the previous revision */
	/* Changes of groups and vports since the start. */
	struct {
		uint64_t in_place;
		uint64_t rebuilt;
		uint64_t no_space; /* rebuilt for lack of space */
	} changes;
	int64_t booted;		      /* the wall-clock time of the boot, to detect clock jumps */
	struct group_members members; /* added to groups at run time */
	/* a power failure would undo the last changes of members */
	bool members_unsynced;
	bool members_unsaved;		       /* the database lacks a change of members */
	struct listed lists;		       /* the members that are single addresses */
	bool trim;			       /* malloc_trim() is due after a long list */
	char policy_object[POLICY_OBJECT_LEN]; /* the policy's name in the cluster, or "" */
	struct remote_vports remote;
	struct conflicts conflicts;
};

/* Whether the kernel lacks the wanted state, because a realisation has failed. */
static inline bool realised_lags(const struct realised *realised)
{
	return realised->failure[0] != '\0';
}

#endif

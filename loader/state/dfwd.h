/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DFWD_H
#define DFW_LOADER_DFWD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/maps.h>

#include "config.h"
#include "events.h"
#include "group_members.h"
#include "loader/kernel/former.h"
#include "loader/kernel/hooks.h"
#include "loader/kernel/link_macs.h"
#include "loader/kernel/links.h"
#include "loader/kernel/object.h"
#include "loader/kernel/port.h"
#include "loader/kernel/uplink.h"
#include "news.h"
#include "policy/policy.h"
#include "policy_store.h"
#include "remote_list.h"
#include "vport_index.h"

/* These types belong to higher rooms, and are opaque here. */
struct bridges;
struct cluster_link;
struct control;
struct learn;
struct live;

/* One instance: everything that dfwd knows. A single thread runs it all, from one epoll loop. */
struct dfwd {
	const char *instance;
	const char *config_path;
	bool config_wanted; /* -c: a missing file is an error */
	char run_dir[256];
	char state_dir[256];
	struct config config;
	struct object object;
	struct hooks hooks;
	bool shut;	      /* devices are shut, see <guard.h> */
	struct former former; /* another build's datapath beside ours, during an upgrade */
	struct links links;
	struct link_macs link_macs;
	struct events events;
	struct learn *learn;
	struct policy_store store;
	struct control *control;
	struct cluster_link *cluster;
	bool cluster_member; /* dfwsyncd says that this host is in a cluster */
	struct news news;

	struct port **ports; /* sorted by name, so that equal input compiles to equal tables */
	size_t nr_ports;
	struct port *slots[DFW_MAX_PORTS];
	struct vport_index *index;		 /* of `slots`: see ports_reindex() */
	bool ports_unsaved;			 /* the last write of vports.json has failed */
	struct uplink *uplinks[DFW_MAX_UPLINKS]; /* by their numbers */
	struct bridges *bridges;

	/* The active revision in the kernel. */
	struct dfw_revision revision;
	uint64_t active_since_ns;
	struct policy *policy; /* NULL: none, every vport denies */
	struct live *live;
	uint32_t serial; /* the newest rule set's */
	bool untidy;	 /* the kernel still holds the former revision's tables */
	bool unwatched;	 /* a grace period has passed since that revision was active */
	/* Changes of groups and vports since the start. */
	struct {
		uint64_t in_place;
		uint64_t staged;
		uint64_t no_room; /* staged for lack of space */
	} changes;
	struct group_members members;	       /* added to groups at run time */
	char policy_object[POLICY_OBJECT_LEN]; /* the policy's name in the cluster, or "" */

	/* The cluster's next generation, ready to be flipped to. */
	struct {
		struct new_generation new; /* number 0: none */
		struct policy *policy;
		char cause[64];
		char object[POLICY_OBJECT_LEN];
	} staged;
	struct remote_ports remote;

	/* Devices for which a pattern could make no vport. */
	struct {
		bool any;
		int pause; /* seconds between two attempts */
		int wait;
	} unmade;

	uint64_t started_ns;
	bool ready;
	bool detached; /* enforcement was taken away: nothing is left to be done */
	bool stop;
	bool once;	  /* start, apply due changes, and exit: see <keeper.h> */
	uint64_t stop_ns; /* when to exit; leaves time for the last reply */

	size_t sweep_next;  /* index in `ports` */
	uint64_t sweep_ns;  /* when the next sweep is due */
	uint64_t graves_ns; /* when `graves` was swept last */
	uint64_t slow_ns;   /* when the once-a-second tasks are due */
	int epoll;
	int signals;
	int timer;
};

#endif

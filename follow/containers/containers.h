/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_CONTAINERS_H
#define DFW_FOLLOW_CONTAINERS_H

/*
 * The readers of Incus, Docker and Podman, which are called engines here. Each engine has an HTTP
 * API on a Unix socket, with a stream of events. They differ only in a struct engine.
 *
 *	engine -> watch.c -> docker.c or incus.c -> struct container -> translate.c -> the core
 *
 * A container's device passes packets only through a vport that was made for that very device:
 *
 * - Guards, which are rules in nftables, block every bridge port with a name of the kind that the
 *   engine generates, until that port has a vport.
 * - A vport is bound to the index of its device, since an engine may reuse the device's name.
 *   A VM's tap with a random name needs no such bond, and so its vport can migrate.
 * - The device is identified on the host's side. A container can change its own MAC and addresses.
 */

#include "libdfw/model/vports/link_table.h"
#include "follow/core/follow.h"
#include "follow/core/platform_json.h"

struct container_nic {
	const char *key;     /* unique within the container */
	const char *network; /* the name of the engine's network or of the host's bridge, or "" */
	const char *type;    /* such as "macvlan"; NULL: that of its network */
	const char *dev;     /* the device on the host; NULL: the engine does not name it */
	const char *chosen_dev; /* the name that an operator has configured for it, or NULL */
	const char *mac;
	struct string_list ips;
	struct string_list routes;
	struct string_list vlans;
	bool has_own_ips; /* it never gets those of its container */
	bool learns;	  /* it may get further addresses by DHCP or SLAAC */
	/* It can migrate live, and no other device of the cluster has its device's name. */
	bool migrates;
};

struct container {
	const char *id;	   /* outlasts a rename and a restart; has neither '/' nor '.' */
	const char *name;  /* unique on the engine */
	bool runs;	   /* on this host */
	bool is_elsewhere; /* another host of the cluster has it */
	uint32_t pid;	   /* of a process in its network namespace, or 0 */
	const char *profile;
	struct string_list ips; /* of the container as a whole */
	const char *first_nic;	/* the key of the NIC that gets them, or NULL */
	struct string_map tags;
	LIST_OF(struct container_nic) nics;
	struct string_list warnings; /* shown while it runs */
};

struct engine_network {
	const char *name; /* the key of the sorted list */
	const char *type;
	const char *bridge; /* NULL: it is no bridge */
	bool is_local;	    /* its addresses have a meaning only on this host */
	bool is_managed;    /* the engine has made the bridge */
	bool is_used;	    /* an instance or a profile of Incus names it */
};

struct engine_project {
	const char *name; /* the key of the sorted list */
	bool is_restricted;
	struct string_map tags;
};

/* The endpoints of the network in which the engine builds images. */
struct engine_builds {
	const char *network; /* NULL: the engine does not tell */
	size_t nr_steps;
	struct string_list ips;	       /* of all steps */
	struct string_list other_nics; /* the ids of the containers' NICs in that network */
};

/* All that is known of an engine, except for the details of its containers. */
struct engine_overview {
	const char *member; /* this host's name in a cluster of Incus; NULL: there is no cluster */
	LIST_OF(struct engine_network) networks;
	LIST_OF(struct engine_project) projects;
	struct string_list containers; /* their paths in the API */
	struct engine_builds builds;
	const char *refusal; /* why dfw cannot follow this engine, or NULL */
	uint64_t serial;     /* counts the overviews in the order of their requests, from 1 */
};

struct engine_request {
	const char *path;
	/* Adds an answer to the overview, which may point into it. False: it is not valid. */
	bool (*decode)(struct arena *arena, const json_t *answer, struct engine_overview *overview);
	bool is_optional; /* the engine may answer "not found" */
};

/* What must be read again after an event. */
struct engine_change {
	bool everything;
	const char *container; /* its path in the API, or NULL */
};

struct engine {
	const char *name;
	const char *socket; /* the default */
	const char *events_path;
	bool uses_websocket; /* for the events */
	/* The requests that give the overview. Both arrays end with an empty element. */
	const struct engine_request *requests;
	const struct port_guard *guards; /* cover the names that the engine gives to devices */
	bool allows_device_names;	 /* a user may choose another name for a device */
	bool uses_dhcp;
	const char *rootless_files; /* a pattern of files that show a user's own engine, or NULL */
	struct engine_change (*decode_event)(struct arena *arena, const json_t *event);
	/* Fills in *container, which may point into the arguments. False: it is not valid. */
	bool (*decode_container)(struct arena *arena, const struct engine_overview *overview,
				 const json_t *answer, struct container *container);
};

extern const struct engine docker_engine, incus_engine, podman_engine;

/* ---- translate.c ----------------------------------------------------------------------------- */

struct container_host {
	const struct engine *engine;
	const struct engine_overview *overview;
	const char *profile; /* for containers that name none; NULL: the follower chooses */
	struct link_table devices;
};

/* Adds the tag PREFIXKEY. Labels are free text, so it is cut to the length of a tag, and characters
 * that a tag cannot have become '?'. */
void container_add_tag(struct arena *arena, struct string_map *tags, const char *prefix,
		       const char *key, const char *value);
/* Returns a container's vports and warnings. With a `fault`, the vports are quarantined. */
struct follow_object container_object(struct arena *arena, const struct container_host *host,
				      const struct container *container, const char *fault);
/* Returns the guards and the profile that all containers of the engine need. */
struct follow_object engine_object(struct arena *arena, const struct container_host *host);

#endif

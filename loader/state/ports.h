/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PORTS_H
#define DFW_LOADER_PORTS_H

#include "file.h"
#include "instance.h"
#include "list_file.h"
#include "loader/kernel/former.h"
#include "loader/kernel/hooks.h"
#include "loader/kernel/links.h"
#include "loader/kernel/port.h"
#include "loader/kernel/spare.h"
#include "news.h"
#include "vport_index.h"
#include "wanted.h"

/* The vports of an instance: the list, its file vports.json, and their state in the kernel. */

struct ports {
	const struct instance *instance;
	const struct object *object;
	const struct hooks *hooks;
	const struct former *former;
	struct uplink *const *uplinks; /* see <uplink_list.h> */

	struct port **list; /* sorted by name, so that equal input compiles to equal tables */
	size_t nr;
	struct port *slots[DFW_MAX_PORTS];
	struct vport_index index; /* the index of `slots`: see ports_reindex() */
	bool unsaved;		  /* the last write of vports.json has failed */
	struct spare spare;
	struct news news;
};

struct port *ports_find(const struct ports *ports, const char *name);
struct port *ports_find_uuid(const struct ports *ports, const uint8_t uuid[16]);
struct port *ports_find_device(const struct ports *ports, const char *device);
/* Finds the vport of a device. A tap with a guest's MAC belongs to that guest, regardless of its
 * name. Other devices are matched by name. */
struct port *ports_find_owner(const struct ports *ports, const struct link_event *link);
struct port *ports_find_ifindex(const struct ports *ports, uint32_t ifindex);

/* Returns -EEXIST (logged) if the spec conflicts with an uplink or a vport other than `except`. */
int ports_conflict(const struct ports *ports, const struct vport_spec *spec,
		   const struct port *except);
/* Whether a vport has learned an address that the spec claims. */
bool ports_must_unlearn(const struct ports *ports, const struct vport_spec *spec);

/* -ENOSPC (logged): the host cannot take that many more vports. */
int ports_check_room(const struct ports *ports, size_t nr_new);

/* Finds the slot for the next vport: the spare's, or else the first free one. -ENOSPC: logged. */
int ports_free_slot(const struct ports *ports, uint32_t *slot);
/* Makes a new spare if the last vport has asked for one. */
void ports_renew_spare(struct ports *ports);

/* Inserts the vport. The list takes ownership. */
int ports_insert(struct ports *ports, struct port *port);
/* Removes the vport from the list. The caller takes ownership. */
void ports_take(struct ports *ports, struct port *port);
/* Must follow each change that gives a listed vport another device, MAC or address. Until then the
 * searches above miss the new value. A value that is only taken away needs no call. */
void ports_reindex(struct ports *ports, const struct port *port);

/* The path of vports.json, in `path` of PATH_MAX bytes. */
const char *ports_file(const struct instance *instance, char *path);
/* Writes `wanted` to a temporary file, which file_commit renames to vports.json. */
int ports_stage_file(const struct instance *instance, const struct wanted_port *wanted, size_t nr,
		     struct staged_file *staged);
/* Puts the staged file in its place. An error (logged) means a broken disk, not a full one. */
int ports_commit_file(struct ports *ports, struct staged_file *staged);

/* These append one vport to vports.json, in two steps. False: the whole file must be written. */
bool ports_prepare_append(const struct ports *ports, const struct vport_spec *spec,
			  struct list_append *append);
int ports_commit_append(struct ports *ports, const struct list_append *append);

/* Writes the current list to vports.json after a change in the kernel. Errors are only logged. */
void ports_save(struct ports *ports);

/* Detaches the vport, removes it from the kernel and frees it. It must be in neither the list nor
 * the active revision. */
void port_remove(const struct ports *ports, struct port *port);

#endif

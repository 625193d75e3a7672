/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PORTS_H
#define DFW_LOADER_PORTS_H

#include "dfwd.h"
#include "list_file.h"
#include "wanted.h"

/* The vports of an instance: the list, its file vports.json, and their state in the kernel. */

struct port *ports_find(const struct dfwd *d, const char *name);
struct port *ports_find_uuid(const struct dfwd *d, const uint8_t uuid[16]);
struct port *ports_find_device(const struct dfwd *d, const char *device);
/* Finds the vport of a device. A tap with a guest's MAC belongs to that guest, regardless of its
 * name. Other devices are matched by name. */
struct port *ports_find_owner(const struct dfwd *d, const struct link_event *link);
struct port *ports_find_ifindex(const struct dfwd *d, uint32_t ifindex);

/* Returns -EEXIST (logged) if the spec conflicts with an uplink or a vport other than `except`. */
int ports_conflict(const struct dfwd *d, const struct vport_spec *spec, const struct port *except);
/* Whether a vport has learned an address that the spec claims. */
bool ports_must_unlearn(const struct dfwd *d, const struct vport_spec *spec);

/* -ENOSPC (logged): the host cannot take that many more vports. */
int ports_check_room(const struct dfwd *d, size_t nr_new);

/* -ENOSPC: logged. */
int ports_free_slot(const struct dfwd *d, uint32_t *slot);

/* Inserts the vport. The list takes ownership. */
int ports_insert(struct dfwd *d, struct port *port);
/* Removes the vport from the list. The caller takes ownership. */
void ports_take(struct dfwd *d, struct port *port);
/* Must follow each change that gives a listed vport another device, MAC or address. Until then the
 * searches above miss the new value. A value that is only taken away needs no call. */
void ports_reindex(struct dfwd *d, const struct port *port);

/* The path of vports.json, in `path` of PATH_MAX bytes. */
const char *ports_file(const struct dfwd *d, char *path);
/* Writes `wanted` to a temporary file, which file_commit renames to vports.json. */
int ports_stage_file(const struct dfwd *d, const struct wanted_port *wanted, size_t nr,
		     struct staged_file *staged);
/* Puts the staged file in its place. An error (logged) means a broken disk, not a full one. */
int ports_commit_file(struct dfwd *d, struct staged_file *staged);

/* These append one vport to vports.json, in two steps. False: the whole file must be written. */
bool ports_prepare_append(const struct dfwd *d, const struct vport_spec *spec,
			  struct list_append *append);
int ports_commit_append(struct dfwd *d, const struct list_append *append);

/* Writes the current list to vports.json after a change in the kernel. Errors are only logged. */
void ports_save(struct dfwd *d);

/* Detaches the vport, removes it from the kernel and frees it. It must be in neither the list nor
 * the active revision. */
void port_remove(struct dfwd *d, struct port *port);

#endif

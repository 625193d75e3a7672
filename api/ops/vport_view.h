/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VPORT_VIEW_H
#define DFW_VPORT_VIEW_H

/* A vport of this host, read from the kernel, its device and dfwd's file. */

#include <jansson.h>

#include "api/pins/view.h"
#include "api/pins/view_device.h"
#include "vport_records.h"

/* A vport: as dfwd keeps it on disk, and as the kernel has it. One of the two may be missing. */
struct shown_vport {
	const char *name;
	const json_t *stored; /* borrowed */
	struct view_vport view;
	struct view_device device;
	bool realised; /* `view` is valid */
};

/* The vports of vports.json by their names; none when there is no such file. 0 or fail(). */
int vports_stored(const char *instance, json_t **stored);

/* Looks up a vport in the kernel and in `stored`, which must outlive *vport. -ENOENT: it is in
 * neither, or no bpffs is mounted. */
int vport_read(struct device_probe *probe, const char *name, const json_t *stored,
	       struct shown_vport *vport);

/* Reads the status of one vport. `entry` is its entry of vports.json; if it is NULL, that file is
 * read. Returns 0 or fail(). */
int vport_read_status(const char *instance, const char *name, const json_t *entry,
		      struct arena *arena, struct vport_reading *reading);

/* Whether the "tags" of a vport's JSON put it in quarantine. */
bool vport_json_quarantined(const json_t *vport);

/* Whether the kernel has the vport in monitor mode now. */
bool vport_is_monitoring(const struct shown_vport *vport);
/* Returns the seconds for which an unconfirmed host's vport still enforces, or 0. */
json_int_t vport_confirm_left_s(const struct shown_vport *vport);

/* Fills *info from the vport's entry, its maps and its device. Returns 0, or fail() if the entry is
 * damaged. */
int vport_describe(const struct shown_vport *vport, struct arena *arena, struct vport_info *info);
/* Sets `attached`, `blocked` and `open` from an inspection of the vport's device. */
void vport_describe_device(const struct view_device *device, struct vport_status *status);

/* Calls `each` for the vports of this host, in the kernel or in `stored`, by name, but not for the
 * first `skip`. `each` returns 0, 1 if it has enough, or a negative errno. Returns 0, or the first
 * error: see view.h. */
int vports_each_shown(const char *instance, const json_t *stored, size_t skip,
		      int (*each)(const struct shown_vport *vport, void *data), void *data);
/* Like vports_each_shown(), and several times as fast for a vport without a device: its state is
 * not read, and its config may lag behind a flip. */
int vports_each_device(const char *instance, const json_t *stored,
		       int (*each)(const struct shown_vport *vport, void *data), void *data);

/* Returns the names of the vports that have a device in the kernel, as the keys of an object. NULL:
 * they cannot be read. */
json_t *vports_with_devices(const char *instance);

/* Selects the vports that the arguments of vport-list ask for, from a sorted sequence. */
struct vport_page {
	const struct vport_list_arguments *arguments;
	bool filters; /* the selection depends on the vports, and not only on their positions */
	size_t first; /* the position of the first vport that must be offered */
	size_t skip;  /* matching vports that are still to be left out */
	size_t left;  /* vports that are still wanted */
};

/* Returns an empty page. `arguments` must outlive it. */
struct vport_page vport_page_begin(const struct vport_list_arguments *arguments);
/* Offers the next vport, and returns whether it belongs on the page. Stop when `left` is 0. The
 * vport is looked at only if the page `filters`. */
bool vport_page_takes(struct vport_page *page, const struct vport_info *vport);

#endif

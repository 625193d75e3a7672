/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VPORT_VIEW_H
#define DFW_VPORT_VIEW_H

/* A vport of this host, read from the kernel, its device and dfwd's file. */

#include <jansson.h>

#include "api/pins/view.h"
#include "api/pins/view_device.h"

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

/* Sets *json to vport_json() of one vport. `entry` is its entry of vports.json; NULL: that file is
 * read. It still picks up older connections for *adopts_s. Returns 0 or fail(). */
int vport_read_json(const char *instance, const char *name, const json_t *entry, json_t **json,
		    json_int_t *adopts_s);

/* Whether the "tags" of a vport's JSON put it in quarantine. */
bool vport_json_quarantined(const json_t *vport);

/* Whether the kernel has the vport in monitor mode now. */
bool vport_is_monitoring(const struct shown_vport *vport);
/* Returns the seconds for which an unconfirmed host's vport still enforces, or 0. */
json_int_t vport_confirm_left_s(const struct shown_vport *vport);
/* Returns "enforcing", "no policy", ... for a vport of vport_json() or of dfwsyncd's registry. */
const char *vport_state_text(const json_t *vport, enum device_state device, bool realised);

/* Returns the object that `vport show -j` prints. */
json_t *vport_json(const struct shown_vport *vport);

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

/* The vports that the arguments of vport-list ask for. */
struct vport_page {
	const char *match, *on;
	size_t skip, most;
	json_t *list; /* the caller frees it */
};

/* Returns an empty page. The caller offers it the sorted vports, from the index *first on. */
struct vport_page vport_page_begin(const json_t *arguments, size_t *first);
/* Offers the next vport. Returns 0, 1 if the page is full, or -ENOMEM. */
int vport_page_add(struct vport_page *page, json_t *vport);
/* Returns a new array with those `vports` that the arguments of vport-list ask for. NULL: no
 * memory. */
json_t *vports_narrowed(const json_t *vports, const json_t *arguments);

#endif

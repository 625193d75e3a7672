/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VPORT_VIEW_H
#define DFW_VPORT_VIEW_H

/* A vport of this host, read from the kernel, its device and state.db. */

#include <jansson.h>

#include "api/pins/view.h"
#include "api/pins/view_device.h"
#include "api/pins/view_pins.h"
#include "dict.h"
#include "vport_records.h"

/* A vport: as dfwd keeps it on disk, and as the kernel has it. One of the two may be missing. */
struct shown_vport {
	const char *name;
	const struct vport_spec *spec;
	struct view_vport view;
	struct view_device device;
	bool realised; /* `view` is valid */
};

/* Reads vports from the kernel and from their devices. It enters their network namespace. */
struct vport_reader {
	struct device_probe probe;
	struct config_reader configs;
	bool reads_state; /* otherwise `view.state` stays zero */
};

#define _cleanup_reader_ _cleanup_(vport_reader_close)
/* Opens the reader. Any error is reported later, by vport_read(). */
void vport_reader_open(struct vport_reader *reader, const char *instance, bool reads_state);
/* Closes the reader, which may be all zero. */
void vport_reader_close(struct vport_reader *reader);

/* Looks up a vport. `spec` may be NULL, and must outlive *vport. -ENOENT: it is NULL and the kernel
 * lacks the vport, or no bpffs is mounted. */
int vport_read(struct vport_reader *reader, const char *name, const struct vport_spec *spec,
	       struct shown_vport *vport);

/* Reads the status of one vport. Returns 0 or fail(). */
int vport_read_status(const char *instance, const char *name, struct arena *arena,
		      struct vport_reading *reading);

/* Whether the kernel has the vport in monitor mode now. */
bool vport_is_monitoring(const struct shown_vport *vport);
/* Returns the seconds for which an unconfirmed host's vport still enforces, or 0. */
json_int_t vport_confirm_left_s(const struct shown_vport *vport);

/* Fills *info from the vport's spec, its maps and its device. */
void vport_describe(const struct shown_vport *vport, struct arena *arena, struct vport_info *info);
/* Sets `attached`, `blocked` and `open` from an inspection of the vport's device. */
void vport_describe_device(const struct view_device *device, struct vport_status *status);

struct vport_page;

/* Calls `each` for the vports of this host, in the kernel or in state.db, by name. With a page,
 * only for those that it wants. `each` returns 0, 1 if it has enough, or a negative errno. Returns
 * 0, or the first error of view.h. If state.db cannot be read, the walk goes on with the kernel's
 * vports, and then returns -EBADMSG by fail(). */
int vports_each_shown(const char *instance, struct vport_page *page,
		      int (*each)(const struct shown_vport *vport, void *data), void *data);
/* Like vports_each_shown() without a page, but faster: no vport's state is read, and the config of
 * one without a device may lag behind a flip. */
int vports_each_device(const char *instance,
		       int (*each)(const struct shown_vport *vport, void *data), void *data);

/* Returns the names of the vports that have a device in the kernel, as the keys of an object. NULL:
 * they cannot be read. */
json_t *vports_with_devices(const char *instance);

/* Selects the vports that the arguments of vport-list ask for, from a sorted sequence. */
struct vport_page {
	const struct vport_list_arguments *arguments;
	struct string_set names; /* the names given in the arguments */
	const char *own_host;	 /* for vports_each_shown() */
	size_t skip;		 /* matching vports that are still to be left out */
	size_t left;		 /* vports that are still wanted */
};

/* Returns an empty page. `arguments` must outlive it. */
struct vport_page vport_page_begin(const struct vport_list_arguments *arguments);
/* Frees the contents. */
void vport_page_end(struct vport_page *page);
/* Offers the next vport by its name and its host, which may be NULL. Returns whether the vport must
 * be read and given to vport_page_takes(). Stop when `left` is 0. */
bool vport_page_wants(struct vport_page *page, const char *name, const char *host);
/* Returns whether the vport belongs on the page. It is looked at only for the argument `match`. */
bool vport_page_takes(struct vport_page *page, const struct vport_info *vport);

#endif

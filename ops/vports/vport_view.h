/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VPORT_VIEW_H
#define DFW_VPORT_VIEW_H

/* A vport of this host, read from the kernel, its device and state.db. */

#include <jansson.h>

#include "libdfw/pins/view.h"
#include "libdfw/pins/view_device.h"
#include "libdfw/pins/view_pins.h"
#include "common/base/dict.h"
#include "ops/vports/vport_records.h"

/* A vport: as dfwd keeps it on disk, and as the kernel has it. One of the two may be missing. */
struct shown_vport {
	const char *name;
	const struct vport_spec *spec;
	struct view_vport view;
	struct view_device device;
	bool realised; /* the vport is in the kernel, so `view` is valid */
};

/* Reads vports from the kernel and from their devices. It enters their network namespace. */
struct vport_reader {
	struct device_probe probe;
	struct config_reader configs;
	bool reads_state; /* also read each vport's counters into `view.state` */
};

#define _cleanup_reader_ _cleanup_(vport_reader_close)
/* Opens the reader. Any error is reported later, by vport_read(). */
void vport_reader_open(struct vport_reader *reader, const char *instance, bool reads_state);
/* Closes the reader, which may be all zero. */
void vport_reader_close(struct vport_reader *reader);

/* Reads a vport from the kernel, and inspects its device. `spec` is its stored configuration or
 * NULL, and must outlive *vport. Returns -ENOENT if there is neither a `spec` nor a vport in the
 * kernel, or if no bpffs is mounted. */
int vport_read(struct vport_reader *reader, const char *name, const struct vport_spec *spec,
	       struct shown_vport *vport);

/* Reads the status of one vport. Returns 0 or fail(). */
int vport_read_status(const char *instance, const char *name, struct arena *arena,
		      struct vport_reading *reading);

/* Whether the kernel has the vport in monitor mode now. */
bool vport_is_monitoring(const struct shown_vport *vport);
/* For a vport that filters the host's own traffic: returns the seconds left until it falls back to
 * monitor mode unless the operator confirms it, or 0. */
json_int_t vport_confirm_left_s(const struct shown_vport *vport);

/* Fills *info from the vport's spec, its maps and its device. */
void vport_describe(const struct shown_vport *vport, struct arena *arena, struct vport_info *info);
/* Sets `attached`, `blocked` and `open` from an inspection of the vport's device. */
void vport_describe_device(const struct view_device *device, struct vport_status *status);

struct vport_page;

/* Specs by the names of their vports. */
struct spec_dict {
	DICT_OF(struct vport_spec);
};

/* Calls `each` for this host's vports, whether in the kernel or in state.db, sorted by name.
 * `page`, unless NULL, selects among them. `each` returns 0 to continue, 1 to stop, or a negative
 * errno. Returns 0 or the first error. If state.db cannot be read, the walk covers the kernel's
 * vports, and then returns -EBADMSG with an error message. */
int vports_each_shown(const char *instance, struct vport_page *page,
		      int (*each)(const struct shown_vport *vport, void *data), void *data);
/* Like vports_each_shown() without a page, but faster: `view.state` is not read, and the
 * configuration of a vport without a device may predate the latest policy switch. The specs in
 * `known`, which may be NULL, are not read from state.db. */
int vports_each_device(const char *instance, const struct spec_dict *known,
		       int (*each)(const struct shown_vport *vport, void *data), void *data);

struct dfw_context;
struct inventory;
/* Asks this host's dfwd for the vports of all hosts. Returns 0 or fail(). Call inventory_free() in
 * both cases. */
int inventory_ask(const struct dfw_context *context, struct inventory *inventory);

/* The state of filtering and paging a sorted sequence of vports by the arguments of vport-list. */
struct vport_page {
	const struct vport_list_arguments *arguments;
	struct string_set names; /* the names given in the arguments */
	/* this host's name, to which vports_each_shown() attributes its vports */
	const char *own_host;
	size_t skip; /* matching vports that are still to be left out */
	size_t left; /* vports that are still wanted */
};

/* Returns an empty page. `arguments` must outlive it. */
struct vport_page vport_page_begin(const struct vport_list_arguments *arguments);
/* Frees the page's set of names. */
void vport_page_end(struct vport_page *page);
/* Offers the next vport by its name and its host, which may be NULL. Returns whether the vport must
 * be read and given to vport_page_takes(). Stop when `left` is 0. */
bool vport_page_wants(struct vport_page *page, const char *name, const char *host);
/* Returns whether the vport belongs on the page, and counts it if so. *vport is read only if the
 * argument `match` was given. */
bool vport_page_takes(struct vport_page *page, const struct vport_info *vport);

/* Returns the vport as a part of its VM. It points into `vport` and the arena. */
struct vm_nic vport_info_nic(struct arena *arena, const struct vport_info *vport);
/* Whether one of the selectors of vm_selector.h means the vport. */
bool vport_is_selected(const struct vport_info *vport, const struct string_list *selectors);

#endif

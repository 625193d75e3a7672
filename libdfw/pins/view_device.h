/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VIEW_DEVICE_H
#define DFW_VIEW_DEVICE_H

#include "libdfw/pins/hook_state.h"
#include "libdfw/model/vports/link_table.h"
#include "libdfw/model/vports/open_reason.h"
#include "libdfw/model/vports/vport.h"
#include "common/base/dict.h"

/* Checks on a vport's device whether dfw really filters its frames. A device is open if frames pass
 * without a verdict. This needs no daemon. */

enum device_state {
	DEVICE_ABSENT,
	DEVICE_FILTERED,
	DEVICE_BLOCKED, /* dfw drops all frames, since it cannot filter them */
	DEVICE_OPEN,
};

struct view_device {
	enum device_state state;
	enum open_reason open;
};

/* Inspects many devices. It caches what it reads, so open a new one for each pass. */
struct device_probe {
	const char *instance; /* NULL: the probe is not open */
	int error;	      /* if not 0, the negative errno for which no device can be examined */
	int home;	      /* the network namespace to return to, or -1 */
	int port_slots;
	struct hook_probe hooks;
	struct link_table table;
	bool has_table;			    /* `table` has been read */
	DICT_OF(struct link_event) by_name; /* its devices */
	uint32_t *devices; /* the ifindex of each slot's device; NULL: not read yet */
};

/* Enters the network namespace of the instance's devices until device_probe_close(). If that or a
 * later step fails, the answers are OPEN_UNKNOWN. */
void device_probe_open(struct device_probe *probe, const char *instance);
/* Returns to the caller's network namespace. */
void device_probe_close(struct device_probe *probe);
#define _cleanup_probe_ _cleanup_(device_probe_close)

/* Reads all devices with one request, unless that is done. Call it before examining most of them:
 * the probe otherwise asks for each one. */
void device_probe_read_all(struct device_probe *probe);
/* Like links_get(), but needs no request for a device that has been read. */
int device_probe_get(const struct device_probe *probe, uint32_t ifindex, struct link_event *link);

/* Returns the index of each slot's device, or NULL if they cannot be read. */
const uint32_t *device_probe_slots(struct device_probe *probe);

/* Examines one device. */
struct view_device device_probe_link(struct device_probe *probe, const struct link_event *link);
/* Like device_probe_link(), for the device of a host's vport. */
struct view_device device_probe_host(struct device_probe *probe, const struct link_event *link);

/* Finds a vport's device, also one that dfwd has not seen, and examines it. `slot` is
 * DFW_MAX_VPORTS if the kernel lacks the vport. `spec` is NULL if state.db lacks it. */
struct view_device device_probe_vport(struct device_probe *probe, uint32_t slot,
				      const struct vport_spec *spec);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_UPLINK_H
#define DFW_LOADER_UPLINK_H

#include <net/if.h>
#include <stdint.h>

#include <dfw/path.h>

#include "libdfw/model/host_records.h"
#include "common/system/device_name.h"
#include "loader/hooks/hooks.h"

/* An uplink enforces nothing that the vports would not. Its XDP program only refuses frames
 * earlier. */

/* An uplink's settings, from a command or the configuration. */
struct uplink_spec {
	char name[DEVICE_NAME_LEN];
	enum uplink_mode mode;
};

struct uplink {
	char name[DEVICE_NAME_LEN];
	enum uplink_mode mode;
	bool configured; /* it was added by dfwd's configuration, not by a command */
	bool strips;	 /* we turned VLAN tag stripping off, and restore it when we detach */
	uint32_t number; /* index in `uplink_list`; also selects its counters */

	uint32_t ifindex;   /* 0: the device is not there */
	bool attach_failed; /* the device exists, but attaching failed; retried each second */
	enum dfw_uplink_hook hook;
	enum dfw_uplink_cause cause;
	uint32_t dispatcher; /* id of libxdp's dispatcher program; 0: there is none */
	enum dfw_xdp_blocker blocker;
};

/* `uplinks` has DFW_MAX_UPLINKS elements. Unused ones are NULL. */
struct uplink *uplinks_find(struct uplink *const *uplinks, const char *name);
struct uplink *uplinks_find_ifindex(struct uplink *const *uplinks, uint32_t ifindex);

/* Runs an ethtool command on any device. -EOPNOTSUPP: the driver lacks the command. */
int uplink_ethtool(const char *device, void *command);

struct hook_owner uplink_owner(const struct uplink *uplink);

/* Attaches to the device. After an error nothing is attached. Errors are logged, unless the
 * previous attempt failed too. */
int uplink_attach(const struct hooks *hooks, struct uplink *uplink, uint32_t ifindex);
int uplink_detach(const struct hooks *hooks, struct uplink *uplink);
/* Like uplink_detach, for a caller that cannot try again: it gives up the device in any case. */
void uplink_leave(const struct hooks *hooks, struct uplink *uplink);
/* Cleans up after the device has gone. */
void uplink_forget(const struct hooks *hooks, struct uplink *uplink);

/* Sets `ifindex` and `hook` if the previous dfwd left the uplink attached. */
int uplink_find(const struct hooks *hooks, struct uplink *uplink);
/* Replaces the previous dfwd's programs on the uplink by ours. Errors are logged. */
int uplink_upgrade(const struct hooks *hooks, struct uplink *uplink);
void uplink_go_back(const struct hooks *hooks, const struct uplink *uplink);

/* Renews the lease of the uplink's XDP program, if it has one, and sets `blocker`. */
void uplink_renew(const struct object *object, struct uplink *uplink);

/* Writes the uplink's state to `uplink_list`, for readers of the pins. */
int uplink_publish(const struct object *object, const struct uplink *uplink);

/* Detaches all uplinks of a previous dfwd of any version. */
int uplinks_end_all(const char *instance, const char *run_dir);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CONFIG_H
#define DFW_LOADER_CONFIG_H

#include <stddef.h>

#include <jansson.h>

#include "libdfw/model/vports/vport.h"
#include "loader/hooks/uplink.h"
#include "common/system/sandbox.h"

/* dfwd's configuration file; dfwd(8) describes it. */

#define CONFIG_PATTERNS 64

/* Each device whose name matches the pattern gets a vport of that name. */
struct vport_pattern {
	char pattern[DEVICE_NAME_LEN];
	struct vport_spec *template; /* profile, tags, VLANs and networks for each such vport */
};

struct config {
	unsigned int sweep_interval; /* seconds between two sweeps of a vport for expired flows */
	unsigned int log_limit;	     /* logged verdicts a second; 0: none are logged */
	/* seconds between two events of a long-lived flow; 0: none */
	unsigned int flow_interval;
	unsigned int history_days; /* retention of the flow log; 0 turns it off */
	unsigned int history_size; /* size limit of the flow log, in MiB */
	bool clsact;		   /* attach through the clsact qdisc, even if the kernel has tcx */
	bool no_bypass;
	struct sandbox_limits compiler; /* for a new policy */
	enum rate_limits rate_limits;
	struct uplink_spec uplinks[DFW_MAX_UPLINKS];
	size_t nr_uplinks;
	struct vport_pattern patterns[CONFIG_PATTERNS];
	size_t nr_patterns;
	json_t *management; /* addresses and prefixes that no policy locks out; NULL: none */
	/* The guarded bridges, on which a port without a vport is blocked, each with the devices
	 * that are exempt: {"br0": ["eth0"]}. */
	json_t *bridges;
};

/* Reads the file. A missing file means defaults, unless it is `wanted`. Errors are logged as
 * file:line:column. */
int config_read(const char *path, bool wanted, struct config *config);
void config_free(struct config *config);

/* The first pattern that the device's name matches, NULL: none. */
const struct vport_pattern *config_match(const struct config *config, const char *device);

/* Returns the uplink's section, or NULL. */
const struct uplink_spec *config_uplink(const struct config *config, const char *name);

/* The prefix of a key in `bridges` that comes from a [routed] section, and so names routed devices
 * instead of a bridge. No device has a colon in its name. */
#define CONFIG_ROUTED	     "routed:"
#define CONFIG_ROUTED_ADVICE "is neither a device's name nor a prefix and an asterisk, as tap* is"
/* Whether a [routed] section can have this name: nftables must match the same devices as dfwd. */
bool config_routed_valid(const char *name);

#endif

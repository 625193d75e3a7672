/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STATE_FILE_H
#define DFW_STATE_FILE_H

#include <jansson.h>

/* The daemons' directories. libdfw/control/control.h lists the files in them. */
#define CONTROL_RUN_DIR	   "/run/dfw"
#define CONTROL_STATE_DIR  "/var/lib/dfw"
#define CONTROL_CONFIG_DIR "/etc/dfw"
/* Counts the frames that were dropped on guarded devices, which are blocked until they have a
 * vport. The file is in the run directory, and is rewritten each second. */
#define CONTROL_GUARD_DROPS_FILE "guard-drops.json"
/* In the run directory while dfwd cannot start: {"why": text, "blocked": whether devices are
 * blocked}. */
#define CONTROL_REFUSAL_FILE "refusal.json"
/* The cluster settings. A host has this file in its state directory only if it is a member. */
#define CONTROL_CLUSTER_FILE "cluster/cluster.json"
/* An empty file in the state directory: the host's first policy of a cluster must pass the lockout
 * check. */
#define CONTROL_JOINING_FILE  "joining"
#define CONTROL_MAX_BYTES     (64 << 20) /* size limit of a request or reply */
#define POLICY_REVISIONS_KEPT 100	 /* generations kept on disk */

#endif

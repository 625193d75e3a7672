/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STATE_FILE_H
#define DFW_STATE_FILE_H

#include <jansson.h>

/* api/control/control.h lists the files. */
#define CONTROL_RUN_DIR	   "/run/dfw"
#define CONTROL_STATE_DIR  "/var/lib/dfw"
#define CONTROL_CONFIG_DIR "/etc/dfw"
/* In the run directory while there are guards: "guard_drops" of status, renewed each second. */
#define CONTROL_GUARD_DROPS_FILE "guard-drops.json"
/* In the run directory while dfwd cannot start: {"why": text, "blocked": whether devices are
 * blocked}. */
#define CONTROL_REFUSAL_FILE "refusal.json"
/* In the state directory of a host that is in a cluster. */
#define CONTROL_CLUSTER_FILE  "cluster/cluster.json"
#define CONTROL_MAX_BYTES     (64 << 20) /* the size of a request or reply */
#define POLICY_REVISIONS_KEPT 100	 /* generations kept on disk */

#endif

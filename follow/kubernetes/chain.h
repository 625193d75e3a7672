/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_CHAIN_H
#define DFW_KUBERNETES_CHAIN_H

/* Keeps the plugin dfw-cni in the CNI configuration of the pod network. */

#include <limits.h>

struct cni_chain {
	const char *folder; /* such as /etc/cni/net.d */
	const char *instance;
	/* Also keep a copy of the configuration, which the runtime prefers. An installer that runs
	 * before dfw, as after a reboot, then cannot let pods start unfiltered. */
	bool keeps_copy;
	/* A copy of the plugin's entry, so that its options outlast the installer's next run. */
	char entry_path[PATH_MAX];
	bool is_configured; /* cni_chain_keep() has found a configuration in the folder */
};

/* Appends dfw-cni to the plugins of the pod network, if it is missing there. Returns 0, also if the
 * network has no configuration yet, or fail(). */
int cni_chain_keep(struct cni_chain *chain);
/* Removes dfw-cni and the copy. Plugins that others have added to the copy move to the original.
 * Returns 0, or fail() after it has done what it can. */
int cni_chain_leave(const struct cni_chain *chain);

#endif

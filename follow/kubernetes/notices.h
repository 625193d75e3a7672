/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_NOTICES_H
#define DFW_KUBERNETES_NOTICES_H

/* Texts for `dfwctl status` that come from `dfw-follow --join`, or must outlast a restart of the
 * follower. Each is a file in the follower's run folder. */

#include "follow/core/follow.h"

enum kube_notice {
	NOTICE_UNJOINED,  /* why this node is not a member */
	NOTICE_POLICY,	  /* why the chart's policy is not applied */
	NOTICE_BYPASS,	  /* the last pod that has started without dfw-cni */
	NOTICE_CA_WORKER, /* the node that has the CA although it is not selected */
	KUBE_NOTICES
};

/* Sets a notice, or ends it if `text` is NULL. */
void kube_notice_set(const struct follow *follow, enum kube_notice notice, const char *text);
/* Gives the core an object for each notice that is set. */
void kube_notices_put(struct follow *follow);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CLUSTER_REPLY_H
#define DFW_LOADER_CLUSTER_REPLY_H

#include "policy/policy.h"
#include "api/control/sync_link.h"

/* The answer to a request of dfwsyncd, beside its status. */
struct cluster_reply {
	json_t *result;		     /* members of the answer; NULL: none */
	json_t *text;		     /* sent as a memfd, of any length; NULL: none */
	struct policy_errors errors; /* the policy's errors */
	int fds[SYNC_LINK_FDS];	     /* owned: closed when they are sent */
	size_t nr_fds;
};

#endif

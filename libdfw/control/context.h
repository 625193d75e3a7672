/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CONTROL_CONTEXT_H
#define DFW_CONTROL_CONTEXT_H

/* The context in which an operation is called, and its outcome. ops/rpc/ makes the calls. */

#include <jansson.h>

/* The outcome of a call, and the exit status of dfwctl. */
enum dfw_status {
	DFW_DONE = 0,
	DFW_FAILED = 1,
	DFW_WRONG_INPUT = 2, /* nothing was changed */
	DFW_UNREACHABLE = 3, /* a daemon of this host does not run, or does not answer */
	DFW_INCOMPLETE = 4,  /* at least one host did not answer */
};

struct dfw_context {
	const char *instance; /* which of the host's firewalls to use; NULL: "default" */
	const char *host;     /* ask only the host of this name; NULL: the cluster */
	bool local;	      /* ask only this host */
	/* Optional callback that streams results: flow-list and watch pass each element to it
	 * instead of collecting them. It borrows the element, and returns 0 to continue or 1 to end
	 * the call. While watch waits, it is called with NULL. A policy change first passes its
	 * "blockers": the hosts that may hold it up, and why. */
	int (*each)(json_t *element, void *data);
	void *data;

	/* The remaining members are set by the daemons, the API and the operations themselves. */
	bool others;			/* skip this host when querying all hosts */
	bool remote;			/* another host has asked, so the answer must be small */
	json_t *reply;			/* the reply so far, or NULL; copies share it */
	const struct acting_user *user; /* the user of the API who calls; NULL: a local program */
	const struct policy_view *view; /* what an editor sees of the policy; NULL: all */
};

#endif

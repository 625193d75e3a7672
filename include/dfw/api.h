/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_API_H
#define DFW_API_H

/*
 * libdfw: each operation of the firewall, with JSON in and out. One host is a cluster of one.
 * `dfwctl --schema` describes the operations, their arguments and their results.
 * Link with -ldfw -lbpf -lcap-ng -ljansson -lmnl -lnanomsg -lseccomp -lsodium -lsqlite3.
 */

#include <jansson.h>
#include <stdbool.h>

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

	/* The remaining members are internal to libdfw. */
	bool others;			/* skip this host when querying all hosts */
	bool remote;			/* another host has asked, so the answer must be small */
	json_t *reply;			/* the reply so far, or NULL; copies share it */
	const struct acting_user *user; /* the user of the API who calls; NULL: a local program */
	const struct policy_view *view; /* what an editor sees of the policy; NULL: all */
};

/*
 * Runs the operation `name` and prints nothing. Takes the reference of `arguments`, an object or
 * NULL. Not for several threads at once. Returns the status, and sets *reply (NULL: no memory):
 *
 *   "status"   the status
 *   "result"   with DFW_DONE; with DFW_INCOMPLETE unless no host has answered
 *   "error"    without a result: the reason
 *   "code"     with some errors: a fixed word, such as "stale" or "lockout", for programs to test
 *   "about"    the arguments of that code, such as "vport" or "generation"
 *   "errors"   lines "FILE:LINE:COLUMN: text", if a text has errors
 *   "daemon"   the daemon that has reported the error, if any
 *   "missing"  [{"host", "error"}]: the hosts that the result lacks. "host" is null for all others.
 */
enum dfw_status dfw_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply);

/* Returns the JSON schema of all operations, a new reference. NULL: no memory. */
json_t *dfw_schema(void);

#endif

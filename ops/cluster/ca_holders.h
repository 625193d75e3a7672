/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CA_HOLDERS_H
#define DFW_CA_HOLDERS_H

/* Finds the hosts that have the cluster's CA. */

#include "ops/rpc/operation.h"

/* In the state folder: this node's membership is left to Kubernetes, whose Secret has the CA. */
#define AUTOMATIC_MARK "joins-by-itself"

struct ca_holders {
	bool is_here;
	bool is_elsewhere; /* another host has it, or is of a release that does not tell */
	size_t nr_answers; /* of the hosts' dfwd, this one's included */
};

/* Whether this host has the CA. Only root can tell. */
bool ca_is_here(const char *instance);
/* Asks all hosts. One that does not answer is left out. */
struct ca_holders ca_holders_find(const char *instance);

#endif

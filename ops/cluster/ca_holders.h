/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CA_HOLDERS_H
#define DFW_CA_HOLDERS_H

/* Finds the hosts that have the cluster's CA. */

#include "ops/cluster/cluster_records.h"

/* In the state folder: this node's membership is left to Kubernetes, whose Secret has the CA. */
#define AUTOMATIC_MARK "joins-by-itself"

/* In the state folder: a copy of the CA that nothing uses until `cluster recover`. Beside the files
 * of the CA, it has the public key in hex. */
#define STANDBY_CA_FOLDER "standby-ca"
#define STANDBY_CA_KEY	  "public-key"

struct ca_copy {
	const struct member_status *host;
	bool is_standby;
};

struct ca_copy_list {
	LIST_OF(struct ca_copy);
};

struct ca_holders {
	bool is_here;
	bool is_elsewhere; /* another host has it, or is of a release that does not tell */
	size_t nr_answers; /* of the hosts' dfwd, this one's included */
};

/* Whether this host has the CA. Only root can tell. */
bool ca_is_here(const char *instance);
/* Returns the public key of this host's standby copy, in hex, or NULL. Only root can tell. */
const char *ca_standby_key(const char *instance, struct arena *arena);
/* Returns the members that say that they have the CA, or a standby copy with its present key. */
struct ca_copy_list ca_copies_find(const char *instance, struct arena *arena,
				   const struct member_status_list *hosts);
/* Asks all hosts. One that does not answer is left out. */
struct ca_holders ca_holders_find(const char *instance);

#endif

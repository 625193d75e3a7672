/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_JOIN_H
#define DFW_FOLLOW_JOIN_H

/* Makes a platform's nodes one cluster, through a secret text that the platform shares among them.
 * Whoever can read that text can join as an operator host. */

#include "common/base/arena.h"

struct join_store {
	const char *place;	 /* where the text is kept */
	const char *name;	 /* this node's name */
	const char *address;	 /* the IP address at which the other nodes reach it */
	const char *port_advice; /* how to open the cluster's ports on this platform */
	const void *data;
	/* Reads the text, which is "" at first. Returns 0 or fail(). */
	int (*read)(const struct join_store *store, struct arena *arena, const char **text);
	/* Replaces the text atomically. Returns 0 or fail(); -ESTALE: it differs from `old`, or
	 * another node is changing it. */
	int (*replace)(const struct join_store *store, const char *old, const char *text);
};

/* Creates the cluster or joins it, unless this host is a member, and waits until another member
 * answers, if there is any. It needs root, and may be repeated. Returns 0 or fail(). */
int follow_join(const char *instance, const struct join_store *store);

/* Runs `cluster WORDS` with the dfwctl beside this program, which prints its own errors. Returns
 * its output, or NULL after fail(). */
const char *join_command(struct arena *arena, const char *instance, const char *input,
			 const char *const *words);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SSH_SOURCES_H
#define DFW_LOADER_SSH_SOURCES_H

/*
 * A source is a place from which an operator may log in: a management address, or an address, a
 * prefix or a selector of vports in a rule that allows ssh to a host. Each member of a group is a
 * source, unless the group is a long list. A source is represented by some sample addresses, and
 * has access as long as one of them has. So blocking one address does not end a wide source.
 */

#include "loader/host/proposed_state.h"

#define SSH_PORT       22
#define SOURCE_SAMPLES 8

enum source_origin {
	SOURCE_OF_RULE,
	SOURCE_OF_MANAGEMENT_GROUP, /* a management address for all hosts */
	SOURCE_OF_CONFIGURATION,    /* a management address for this host only */
};

struct ssh_source {
	struct dfw_addr samples[SOURCE_SAMPLES];
	size_t nr_samples;
	enum source_origin origin;
	char name[96]; /* for messages */
};

struct ssh_sources {
	LIST_OF(struct ssh_source); /* malloc'd */
};

void ssh_sources_free(struct ssh_sources *sources);

/* Fills an empty list with the sources that the state's policy names for one of the `nr` hosts.
 * Other rules may deny them. */
void ssh_sources_find(struct ssh_sources *sources, struct proposed_state *state,
		      const struct peer *hosts, size_t nr);

#endif

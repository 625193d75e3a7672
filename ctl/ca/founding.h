/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_FOUNDING_H
#define DFWCTL_FOUNDING_H

/* `cluster init` signs the records of the first host into the new cluster's log. The functions
 * print their errors. */

#include "api/ops/changes.h"
#include "ctl/cli/command.h"

struct founding_records {
	json_t *policy;		    /* the active texts; NULL: there are none */
	struct state_change change; /* a change that adds all group members and tokens */
};

/* Reads the host's policy, group members and tokens before the cluster is created. Fails if they
 * could not be imported afterwards. */
enum exit_status founding_read(const struct invocation *call, struct arena *arena,
			       struct founding_records *records);
/* Signs the records and the earlier policy generations into the cluster log. *generation gets the
 * number of the cluster's active policy. */
enum exit_status founding_sign(const struct invocation *call,
			       const struct founding_records *records, json_int_t *generation);

#endif

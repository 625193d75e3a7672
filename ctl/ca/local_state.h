/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_LOCAL_STATE_H
#define DFWCTL_LOCAL_STATE_H

#include <jansson.h>

#include "ctl/cli/command.h"

/* The decisions that a host takes into the cluster that it makes. The functions complain. */

/* Before the cluster is made: sets *policy to the active texts, or leaves it NULL. Fails if they
 * could not be taken along. */
enum exit_status local_state_check(const struct invocation *call, json_t **policy);
/* Afterwards: makes `policy`, which may be NULL, the cluster's *generation. Adds the newest earlier
 * generations, the blocked addresses and the added members of groups to the cluster log. */
enum exit_status local_state_import(const struct invocation *call, json_t *policy,
				    json_int_t *generation);
/* Ends the tokens that this host had alone. With `keep` they first enter the cluster log. */
void local_state_end_tokens(const struct invocation *call, bool keep);

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_RULES_CLUSTER_H
#define DFWCTL_RULES_CLUSTER_H

#include <jansson.h>

#include "ctl/cli/command.h"

/* Rules of vports of other hosts, and hits summed over vports. */

#include "policy/policy.h"

/* Fetches the array of a vport's rules from its host. Complains and returns EXIT_INPUT if no host
 * has the vport. */
enum exit_status rules_elsewhere(const struct invocation *call, const char *vport, json_t **rules);

/* Prints each rule once, with its hits on all vports (or on `vport`) of this host, in a cluster of
 * all hosts. `policy`, the active one, gives the order and the rules that no vport has; NULL: it
 * is not there. */
enum exit_status rules_summed(const struct invocation *call, const char *vport,
			      const struct policy *policy);

#endif

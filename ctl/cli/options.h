/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_OPTIONS_H
#define DFWCTL_OPTIONS_H

/* Options and arguments that the commands of several files share. */

#include "command.h"
#include "value.h"
#include "util.h"

#define OPTIONS(list) .options = (list), .nr_options = ARRAY_SIZE(list)
#define FIELDS(list)  .fields = (list), .nr_fields = ARRAY_SIZE(list)

#define HOST_OPTION                                  \
	{.name = "--host",                           \
	 .argument = "HOST",                         \
	 .help = "only on that host of the cluster", \
	 .check = check_vport}
static const struct option_spec host_options[] = {HOST_OPTION};

#define NUMERIC_OPTION \
	{.name = "--numeric", .letter = 'n', .help = "addresses and ports, in place of their names"}
/* Accepted because people type it by habit. */
#define IDLE_NUMERIC_OPTION \
	{.name = "--numeric", .letter = 'n', .help = "has no effect here", .rare = true}

#define OWN_ADDRESS(needed)                                                               \
	{.name = "--address",                                                             \
	 .argument = "ADDR[:PORT]",                                                       \
	 .help = "where this host listens for other hosts: PORT (7472) and the next one", \
	 .check = check_cluster_address,                                                  \
	 .required = needed}

#define REPLICAS                                                                    \
	{.name = "--replicas",                                                      \
	 .argument = "N",                                                           \
	 .help = "number of other hosts that keep copies of this host's flows (1)", \
	 .check = check_replicas}

#define OWN_STORE(words) \
	{.name = "--store", .argument = "STORE", .help = words, .check = check_store}

#define VPORT_ARGUMENT(described) \
	{.name = "NAME", .help = described, .check = check_vport, .completion = COMPLETE_VPORT}

#endif

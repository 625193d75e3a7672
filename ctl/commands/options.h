/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_OPTIONS_H
#define DFWCTL_OPTIONS_H

/* Options and arguments that the commands of several files share. */

#include "ctl/cli/command.h"
#include "ctl/cli/value.h"
#include "util.h"

#define OPTIONS(list) .options = (list), .nr_options = ARRAY_SIZE(list)
#define FIELDS(list)  .fields = (list), .nr_fields = ARRAY_SIZE(list)

#define HOST_OPTION                                                  \
	{.name = "--host",                                           \
	 .argument = "HOST",                                         \
	 .help = "on that host of the cluster, instead of this one", \
	 .check = check_vport}
static const struct option_spec host_options[] = {HOST_OPTION};

#define FLOW_FILTER_OPTIONS                                                                     \
	{.name = "--proto",                                                                     \
	 .argument = "P",                                                                       \
	 .help = "only this IP protocol: a name or a number",                                   \
	 .check = check_protocol,                                                               \
	 .completion = COMPLETE_PROTOCOL},                                                      \
		{.name = "--addr",                                                              \
		 .argument = "A",                                                               \
		 .help = "only with this address, or an address of this prefix, at either end", \
		 .check = check_prefix},                                                        \
	{                                                                                       \
		.name = "--port", .argument = "N", .help = "only with this port at either end", \
		.check = check_port                                                             \
	}

/* Accepted because people type it by habit. Addresses and ports are always numeric. */
#define NUMERIC_OPTION                                   \
	{.name = "--numeric",                            \
	 .letter = 'n',                                  \
	 .help = "has no effect: all output is numeric", \
	 .rare = true}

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

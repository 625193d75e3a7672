/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_FILTER_H
#define DFWCTL_FILTER_H

/* The options of the commands that select flows, drops and events. */

#include <jansson.h>

#include "ctl/cli/options.h"

/* clang-format off */
#define FILTER_END(option, text)                                                      \
	{.name = (option), .argument = "VPORT|ADDR", .help = (text), .check = check_end, \
	 .completion = COMPLETE_VPORT}
#define FILTER_OPTIONS                                                                          \
	{.name = "--vport", .argument = "V", .help = "only this vport", .check = check_vport,   \
	 .completion = COMPLETE_VPORT},                                                         \
	{.name = "--proto", .argument = "P", .help = "only this IP protocol: a name or a number", \
	 .check = check_protocol, .completion = COMPLETE_PROTOCOL},                             \
	FILTER_END("--addr", "only with this vport, address or prefix at either end"),          \
	FILTER_END("--from", "only from this vport, address or prefix"),                        \
	FILTER_END("--to", "only to this vport, address or prefix"),                            \
	{.name = "--tag", .argument = "K=V", .check = check_tag,                                \
	 .help = "only with a vport of this tag at either end; commas join several tags"},      \
	{.name = "--port", .argument = "PORT", .check = check_named_port,                       \
	 .help = "only with this port at either end: a number, or a service such as https"},    \
	{.name = "--service", .argument = "SERVICE",                                            \
	 .help = "only to this service, as in a rule: https, \"tcp 5432\", ping"}
/* clang-format on */

const char *check_end(const char *value);
const char *check_named_port(const char *value);

/* Returns the arguments of an operation for the given options of such a command. */
json_t *filter_arguments(const struct invocation *call);

#endif

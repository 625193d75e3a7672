/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_TOPIC_H
#define DFWCTL_TOPIC_H

#include "ctl/cli/command.h"

/* Related commands, which share a heading in the help, and the man page dfwctl-NAME(8). */
struct help_topic {
	const char *name;
	const char *title;
	const struct command *const *commands; /* ends with NULL */
};

/* Set by commands_register(). */
extern const struct help_topic *help_topics;
extern size_t nr_help_topics;

#endif

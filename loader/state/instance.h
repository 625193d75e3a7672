/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_INSTANCE_H
#define DFW_LOADER_INSTANCE_H

#include "config.h"

/* The instance's name, paths and configuration. */
struct instance {
	const char *name;
	const char *config_path;
	bool config_wanted; /* -c: a missing file is an error */
	char run_dir[256];
	char state_dir[256];
	struct config config;
	bool ready;
	bool detached; /* enforcement was taken away: nothing is left to be done */
};

#endif

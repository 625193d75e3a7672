/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_INSTANCE_H
#define DFW_LOADER_INSTANCE_H

#include <limits.h>
#include <stdio.h>

#include "loader/state/config.h"

/* The instance's name, paths, configuration and database. */
struct instance {
	const char *name;
	const char *config_path;
	bool config_wanted; /* the file was given with -c, so it must exist */
	char run_dir[256];
	char state_dir[256];
	struct config config;
	struct db *db; /* state.db; in the commit-confirm watchdog, a copy in memory */
	bool ready;
	bool detached; /* the firewall was removed from the kernel, and dfwd only has to exit */
};

/* These write the path of one of the instance's files into `path`, and return it. */
static inline const char *state_dir_path(const struct instance *instance, const char *file,
					 char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%s", instance->state_dir, file);
	return path;
}

static inline const char *run_dir_path(const struct instance *instance, const char *file,
				       char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%s", instance->run_dir, file);
	return path;
}

#endif

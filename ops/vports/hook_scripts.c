// SPDX-License-Identifier: GPL-2.0
/* Finds the scripts of contrib/hooks, wherever dfw is installed. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/file.h"
#include "ops/vports/hook_scripts.h"
#include "common/base/log.h"

/* The hooks' folder relative to the programs: when installed, and in the build tree. */
static const char *const places[] = {"../share/dfw/hooks", "../contrib/hooks"};

int hook_scripts_find(char folder[PATH_MAX])
{
	char self[PATH_MAX] = "", place[PATH_MAX];

	if (access(HOOK_SCRIPTS_PYTHON, X_OK) < 0)
		return fail(-ENOENT, "the hooks are written in Python: install python3");
	if (readlink("/proc/self/exe", self, sizeof(self) - 1) < 0)
		return fail_errno(-errno, "/proc/self/exe");
	*strrchr(self, '/') = '\0';
	for (size_t i = 0; i < ARRAY_SIZE(places); i++)
		if (realpath(path_in(self, places[i], place), folder))
			return 0;
	return fail(-ENOENT, "the hooks, /usr/share/dfw/hooks, are missing");
}

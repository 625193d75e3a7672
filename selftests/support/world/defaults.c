// SPDX-License-Identifier: GPL-2.0
/* The functions that a single test may REPLACE() for the programs. These are linked once for all
 * tests, so each such function needs a default here. */
#include <ifaddrs.h>
#include <jansson.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "selftests/support/world/world.h"

#define DEFAULT(name, type, ...)                  \
	[[gnu::weak]] typeof(name) __wrap_##name; \
	REPLACE(name, type, __VA_ARGS__)

DEFAULT(posix_spawnp, int, pid_t *pid, const char *file, const posix_spawn_file_actions_t *actions,
	const posix_spawnattr_t *options, char *const *words, char *const *environment)
{
	return REAL(posix_spawnp)(pid, file, actions, options, words, environment);
}

DEFAULT(popen, FILE *, const char *command, const char *mode)
{
	return REAL(popen)(command, mode);
}

DEFAULT(readlink, ssize_t, const char *path, char *target, size_t capacity)
{
	return REAL(readlink)(path, target, capacity);
}

DEFAULT(realpath, char *, const char *path, char *resolved)
{
	return REAL(realpath)(path, resolved);
}

DEFAULT(getifaddrs, int, struct ifaddrs **all)
{
	return REAL(getifaddrs)(all);
}

DEFAULT(freeifaddrs, void, struct ifaddrs *all)
{
	REAL(freeifaddrs)(all);
}

DEFAULT(json_loadb, json_t *, const char *text, size_t bytes, size_t flags, json_error_t *error)
{
	return REAL(json_loadb)(text, bytes, flags, error);
}

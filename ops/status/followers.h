/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWERS_H
#define DFW_FOLLOWERS_H

/* The files that show the status of this host's followers.
 *
 * Each keeps FOLLOWERS_FOLDER/NAME.json in the state directory, so that its absence is noticed
 * after a reboot. It locks FOLLOWER_LOCK in the run directory, and touches that file every second
 * as a heartbeat. */

#include <jansson.h>

#include "common/base/arena.h"

#define FOLLOWERS_FOLDER "follow"
#define FOLLOWER_LOCK	 "follow-%s" /* name of the lock; %s is the follower's name */
/* In the state directory: what `dfw-follow --setup` has found, and its deadline. It lies outside
 * FOLLOWERS_FOLDER, since the daemon must not be able to change it. */
#define FOLLOWER_SETUP_FILE "setup-%s.json"
/* In the run directory: the warnings of hooks that run without a follower, by the vport's uuid. */
#define HOOK_WARNINGS_FILE "hook-warnings.json"

/* Reads a follower's status file, which is not trusted. Returns NULL if it is damaged, too large or
 * not a regular file. */
json_t *follower_load_report(const char *path);
/* Whether the follower of this name is set up with rules=all, which is the default. */
bool follower_has_all_rules(const char *instance, struct arena *arena, const char *name);

#endif

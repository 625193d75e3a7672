/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWERS_H
#define DFW_FOLLOWERS_H

/*
 * The state of this host's followers, see dfw-follow(8). Each keeps FOLLOWERS_FOLDER/NAME.json in
 * the state folder, so that it is missed after a boot. It holds FOLLOWER_LOCK in the run folder,
 * and touches that file each second.
 */

#include "operation.h"

#define FOLLOWERS_FOLDER "follow"
#define FOLLOWER_LOCK	 "follow-%s" /* for daemon_lock() */

/* clang-format off */
#define FOLLOWER_FIELDS \
	{"followers", IS_ARRAY, "array of the followed platforms, see dfw-follow(8)"}, \
	{"followers[].name", IS_STRING, "the platform"}, \
	{"followers[].running", IS_BOOLEAN, "false: its dfw-follow has ended, or hangs"}, \
	{"followers[].lag_ms", IS_INTEGER, "time since dfw was last known to equal the platform"}, \
	{"followers[].why", IS_STRING | OR_NULL, "the reason for a lag; null: there is none"}, \
	{"followers[].away", IS_BOOLEAN, "true: the platform cannot be read"}, \
	{"followers[].objects", IS_INTEGER, "number of the platform's objects"}, \
	{"followers[].vports", IS_INTEGER, "number of its vports on this host"}, \
	{"followers[].nr_warnings", IS_INTEGER, "number of warnings about objects"}, \
	{"followers[].warnings", IS_ARRAY, "array of the first hundred"}, \
	{"followers[].warnings[].object", IS_STRING, "name of the object"}, \
	{"followers[].warnings[].text", IS_STRING, "its fault"}
/* clang-format on */

/* Returns the array "followers" of FOLLOWER_FIELDS. NULL: no memory. */
json_t *followers_read(const char *instance);

#endif

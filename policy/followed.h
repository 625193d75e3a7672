/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_FOLLOWED_H
#define DFW_POLICY_FOLLOWED_H

#include <stdbool.h>
#include <string.h>

/* The tiers of dfw-follow(8) are two files of the policy, which are on no disk: FOLLOWED_FOLDER
 * "NAME", and the same with FOLLOWED_LAST behind it. */
#define FOLLOWED_FOLDER "/dfw-follow/"
#define FOLLOWED_LAST	".last"

#define FOLLOW_TAG    "dfw-follow" /* marks a follower's vports; its value is the follower's name */
#define FOLLOW_ID_TAG "dfw-id"

/* Whether a follower writes the file of this name, which may be NULL. */
static inline bool file_is_followed(const char *name)
{
	return name && strncmp(name, FOLLOWED_FOLDER, strlen(FOLLOWED_FOLDER)) == 0;
}

#endif

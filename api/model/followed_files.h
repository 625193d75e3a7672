/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWED_FILES_H
#define DFW_FOLLOWED_FILES_H

/* A bundle (<bundle.h>) has the operator's files and those of the followers. Each side changes only
 * its own. */

#include "bundle.h"
#include "policy/followed.h"

/* Returns {"main", "files"} with the operator's files of `bundle`, and the followers' files of
 * `active`, which may be NULL. The main file gets an include at its end for each that the operator
 * has not included. A malformed bundle stays as it is. NULL: no memory. */
json_t *bundle_with_followed(const json_t *bundle, const json_t *active);

/* Turns the includes that bundle_with_followed() has added into the operator's own, so that they no
 * longer move to the end of the main file. Changes the bundle in place. Returns 0 or -ENOMEM. */
int bundle_fix_followed_order(json_t *bundle);

/* Returns the number of the followers' files. */
size_t bundle_nr_followed(const json_t *bundle);

/* Returns 0, or -EINVAL by fail() if `edited` has changed a follower's file of `active`. */
int bundle_check_followed(const json_t *edited, const json_t *active);

#endif

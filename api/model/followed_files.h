/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWED_FILES_H
#define DFW_FOLLOWED_FILES_H

/* A bundle (<bundle.h>) has the operator's files and those of the followers. Each side changes only
 * its own. */

#include "bundle.h"
#include "policy/followed.h"

/* Returns the texts that an apply makes active, as {"main", "files"}: the operator's files of
 * `bundle` in the text form, and the followers' files of `active`, which may be NULL. The main file
 * gets an include at its end for each that the operator has not included. A bundle that the parser
 * refuses may stay as it is. */
json_t *bundle_with_followed(const json_t *bundle, const json_t *active);

struct splices;
struct syntax_file;

/* Turns the includes that bundle_with_followed() has added into the operator's own, so that they no
 * longer move to the end of the main file. */
void pin_followed_includes(struct splices *splices, const struct syntax_file *main_file);

/* Returns the number of the followers' files. */
size_t bundle_nr_followed(const json_t *bundle);

/* Returns 0, or -EINVAL by fail() if `edited` has changed a follower's file of `active`. */
int bundle_check_followed(const json_t *edited, const json_t *active);

#endif

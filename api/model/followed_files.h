/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWED_FILES_H
#define DFW_FOLLOWED_FILES_H

/* A bundle holds all files of a policy. The operator writes some of them. The others are generated
 * by followers: dfw-follow processes that mirror a platform such as Kubernetes. Each side changes
 * only its own files. */

#include "bundle.h"
#include "policy/followed.h"

/* Returns the policy to apply, as {"main", "files"}: the operator's files of `bundle`, converted
 * from JSON to text if needed, and the followers' files of `active`, which may be NULL. An include
 * is appended to the main file for each follower's file that the operator has not included. A
 * bundle with errors may be returned unchanged. */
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

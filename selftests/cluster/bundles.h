/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_BUNDLES_H
#define SELFTESTS_BUNDLES_H

/* Policies of one file. */

#include "libdfw/model/policy/bundle.h"

/* A pointer to a bundle, which lasts until the end of the block. */
#define BUNDLE(name, text) \
	(&(struct policy_bundle){name, {&(struct bundle_file){name, text}, 1, 1}})

/* Returns a bundle as a request has it, and takes the reference of `text`. */
static inline json_t *json_bundle(const char *name, json_t *text)
{
	return json_pack("{s:s, s:[{s:s, s:o}]}", "main", name, "files", "name", name, "text",
			 text);
}

#endif

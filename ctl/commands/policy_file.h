/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_FILE_H
#define DFWCTL_POLICY_FILE_H

/* Policies as files: those that the operator names, and those that dfwd has saved. */

#include <jansson.h>

#include "api/model/bundle.h"
#include "ctl/cli/command.h"

/* Reads and parses `file` ("-": the standard input) with its includes. Returns EXIT_INPUT if they
 * are unreadable or invalid. The caller prints and frees *errors. */
enum exit_status bundle_read(const char *file, json_t **bundle, struct policy **policy,
			     struct policy_errors *errors);

/* Like bundle_read(), and takes the files that the bundle `known` has from there. */
enum exit_status bundle_read_over(const char *file, const json_t *known, json_t **bundle,
				  struct policy **policy, struct policy_errors *errors);

/* Returns the bundle's file of this name, whose folder may be left out. Else complains. */
json_t *bundle_file_named(const json_t *bundle, const char *name);

/* "policy/GENERATION.json", in the state folder. Returns `file`. */
#define GENERATION_FILE_LEN 32
const char *generation_file(unsigned int generation, char *file);

/* The saved generation. 0 or a negative errno, as state_json(). */
int bundle_saved(const char *instance, unsigned int generation, json_t **bundle);

/* The generation that the kernel enforces; 0: none. It may briefly be ahead of the disk, and is
 * behind it after boot. */
enum exit_status generation_active(const struct invocation *call, unsigned int *generation);
/* The texts of the active policy. Both complain. */
enum exit_status bundle_active(const struct invocation *call, json_t **bundle);

#endif

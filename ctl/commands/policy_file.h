/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_FILE_H
#define DFWCTL_POLICY_FILE_H

/* Reads the policy files that the operator names. */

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

/* Reads a file without includes, and does not parse it. Returns NULL if the file may have includes
 * or cannot be read: use bundle_read() then. */
json_t *bundle_read_alone(const char *file);

/* Returns the bundle's file of this name, whose folder may be left out. Else complains. */
json_t *bundle_file_named(const json_t *bundle, const char *name);

#endif

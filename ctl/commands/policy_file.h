/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_FILE_H
#define DFWCTL_POLICY_FILE_H

/* Policies as files: those that the operator names, and those that dfwd has saved. */

#include <jansson.h>

#include "api/model/bundle.h"
#include "ctl/cli/command.h"

/* the staged policy, see loader/change/staged_policy.h */
#define STAGED_POLICY_FILE "policy/candidate.json"

/* Reads and parses `file` ("-": the standard input) with its includes. Returns EXIT_INPUT if they
 * are unreadable or invalid. The caller prints and frees *errors. */
enum exit_status bundle_read(const char *file, json_t **bundle, struct policy **policy,
			     struct policy_errors *errors);

/* Reads a file without includes, and does not parse it. Returns a negative errno if the file may
 * have includes or cannot be read: use bundle_read() then. */
int bundle_read_alone(const char *file, json_t **bundle);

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

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_TEXTS_H
#define POLICY_EDIT_TEXTS_H

/* A bundle holds the texts of a policy: its main file, and the files that this includes. */

#include "record.h"
#include "policy/policy.h"

#define BUNDLE_FILE_FIELDS(F)                                        \
	F(string, name, TENANT, "the file's name", .required = true) \
	F(string, text, TENANT, "its text", .required = true)
RECORD_DECLARE(bundle_file, BUNDLE_FILE_FIELDS);

#define POLICY_BUNDLE_FIELDS(F)                                                             \
	F(string, main, TENANT, "the name of the main file", .required = true)              \
	F(bundle_file_list, files, TENANT, "the main file, and all files that it includes", \
	  .required = true)
RECORD_DECLARE(policy_bundle, POLICY_BUNDLE_FIELDS);

/* Like bundle_resolve(), with the result in an arena. */
const char *bundle_path(struct arena *arena, const char *from, const char *name);

struct hash_table;

/* Enters each struct bundle_file under its canonical name. The first file of a name counts. */
void bundle_index(struct arena *arena, const struct policy_bundle *bundle,
		  struct hash_table *index);

#endif

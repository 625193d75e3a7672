/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_STORE_H
#define DFWCTL_STORE_H

#include <jansson.h>

#include "ctl/cli/command.h"

/* Where a cluster keeps its policy: "local", or "etcd=URL[,URL]..." as people type it, and as
 * cluster.json has it. */

/* The options that go with it, see store_files_copy. */
#define STORE_OPTIONS                                                                      \
	{.name = "--etcd-ca",                                                              \
	 .argument = "FILE",                                                               \
	 .help = "with etcd: the CA that certifies its endpoints, PEM; needed for https",  \
	 .check = check_file,                                                              \
	 .completion = COMPLETE_FILE},                                                     \
		{.name = "--etcd-cert",                                                    \
		 .argument = "FILE",                                                       \
		 .help = "with etcd: this host's client certificate, PEM",                 \
		 .check = check_file,                                                      \
		 .completion = COMPLETE_FILE},                                             \
		{.name = "--etcd-key",                                                     \
		 .argument = "FILE",                                                       \
		 .help = "with etcd: the key of --etcd-cert, PEM",                         \
		 .check = check_file,                                                      \
		 .completion = COMPLETE_FILE},                                             \
	{                                                                                  \
		.name = "--etcd-password", .argument = "FILE",                             \
		.help = "with etcd: the first line is USER:PASSWORD", .check = check_file, \
		.completion = COMPLETE_FILE                                                \
	}

const char *check_store(const char *value);

/* Converts a value that passed check_store() to "store" of cluster.json. NULL: no memory. */
json_t *store_json(const char *value);

/* The inverse of store_json(); malloc'd. NULL: no memory. */
char *store_text(const json_t *store);

/* Complains and returns EXIT_INPUT if options are missing or do not fit this store. */
enum exit_status store_check(const struct invocation *call, const json_t *store,
			     const char *directory);
/* Runs store_check(), then copies the files of the options into the cluster folder. For the local
 * store, removes those files. Complains. */
enum exit_status store_files_copy(const struct invocation *call, const json_t *store,
				  const char *directory);

/* Replaces a file of the cluster folder; it gets the folder's owner. 0 or a negative errno. */
int cluster_file_write(const char *directory, const char *name, const void *bytes, size_t nr);
/* Changes a member of `config`, and writes that as cluster.json. Takes `value`. Complains. */
enum exit_status cluster_config_set(const char *directory, json_t *config, const char *key,
				    json_t *value);

#endif

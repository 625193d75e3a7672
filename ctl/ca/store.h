/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_STORE_H
#define DFWCTL_STORE_H

#include "libdfw/model/cluster_settings.h"
#include "ctl/cli/command.h"

/* Parses and saves a cluster's store setting, which says how the host that writes the policy is
 * chosen: by hand ("local"), or by election ("etcd=URL[,URL]..."). */

/* The options that accompany --store, with the credentials for etcd. */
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

/* Sets *urls to etcd's URLs, or to none for "local". Returns whether `value` is valid. */
bool cluster_store_parse(const char *value, struct arena *arena, struct string_list *urls);
/* The inverse of cluster_store_parse(). */
const char *cluster_store_text(struct arena *arena, const struct string_list *urls);

/* Prints an error and returns EXIT_INPUT if options are missing or do not fit this store. */
enum exit_status cluster_store_check(const struct invocation *call, const struct string_list *urls,
				     const char *directory);
/* Runs cluster_store_check(), then copies the files of the options into the cluster folder. For
 * the local store, removes those files. Prints any error. */
enum exit_status cluster_store_files_copy(const struct invocation *call,
					  const struct string_list *urls, const char *directory);

/* Writes cluster.json. Prints any error. */
enum exit_status cluster_config_save(const char *directory,
				     const struct cluster_settings *settings);

#endif

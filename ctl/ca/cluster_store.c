// SPDX-License-Identifier: GPL-2.0
/* The command `cluster store`: shows or changes how the host that writes the policy is chosen, by
 * hand or through etcd. */
#include <limits.h>
#include <stdio.h>

#include "ctl/ca/cluster_folder.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"
#include "ctl/ca/store.h"
#include "ctl/ca/results.h"

static enum exit_status change_store(const struct invocation *call, struct arena *arena,
				     struct cluster_settings *settings)
{
	char directory[PATH_MAX];
	enum exit_status status;

	/* cannot fail: the command-line parser has validated the value */
	cluster_store_parse(given_argument(call), arena, &settings->store);
	status = cluster_store_files_copy(call, &settings->store,
					  cluster_folder(call->instance, directory));
	if (status != EXIT_DONE)
		return status;
	return cluster_config_save(directory, settings);
}

static enum exit_status run_cluster_store(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	struct cluster_settings settings;
	enum exit_status status = cluster_folder_config(call, &arena, &settings);

	if (status == EXIT_DONE && given_argument(call))
		status = change_store(call, &arena, &settings);
	if (status != EXIT_DONE)
		return status;
	if (given_argument(call))
		cluster_folder_changed(call);
	if (call->json)
		return print_record(store_setting, .store = settings.store);
	puts(cluster_store_text(&arena, &settings.store));
	return EXIT_DONE;
}

static const struct option_spec cluster_store_options[] = {
	STORE_OPTIONS,
};

const struct command cluster_store_command = {
	.name = "cluster store",
	.audited = true,
	.argument = {.name = "STORE",
		     .help = "local, or etcd=URL[,URL].. (shows it)",
		     .check = check_store,
		     .optional = true},
	OPTIONS(cluster_store_options),
	.help = "show or change how the policy's writer is chosen",
	.details = "Run it on every host, see dfw-etcd(7). The files are copied into the cluster "
		   "folder; a switch to the local store deletes them.",
	.signature = signature_of_store_setting,
	.run = run_cluster_store,
};

// SPDX-License-Identifier: GPL-2.0
/* cluster store: shows or changes how the policy's writer is chosen. */
#include <limits.h>
#include <stdio.h>

#include "api/ops/instance.h"
#include "cluster_folder.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"
#include "json.h"
#include "store.h"
#include "results.h"

static enum exit_status print_store(const struct invocation *call, const json_t *store)
{
	_cleanup_free_ char *text = NULL;

	if (call->json)
		return print_record(store_setting, .store = (json_t *)store);
	text = store_text(store);
	if (!text)
		return no_memory();
	puts(text);
	return EXIT_DONE;
}

static enum exit_status run_cluster_store(const struct invocation *call)
{
	const char *value = given_argument(call);
	_cleanup_json_ json_t *config = NULL, *store = NULL;
	char directory[PATH_MAX];
	enum exit_status status;

	status = cluster_folder_config(call, &config);
	if (status != EXIT_DONE)
		return status;
	state_path(call->instance, "cluster", directory);
	if (!value) {
		store = json_incref(json_object_get(config, "store"));
		if (!store)
			store = json_string("local");
		return print_store(call, store);
	}
	store = store_json(value);
	if (!store)
		return no_memory();
	status = store_files_copy(call, store, directory);
	if (status == EXIT_DONE)
		status = cluster_config_set(directory, config, "store", json_incref(store));
	if (status != EXIT_DONE)
		return status;
	return print_store(call, store);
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
	.details = "With etcd the operators' hosts elect the writer; with the local store only "
		   "`cluster takeover` changes it. dfwsyncd switches within a second. "
		   "Run the same command on every host of the cluster. The given files are "
		   "copied into the cluster folder, and files that are not given stay. A switch "
		   "to the local store deletes them. See dfw-etcd(7).",
	.signature = signature_of_store_setting,
	.run = run_cluster_store,
};

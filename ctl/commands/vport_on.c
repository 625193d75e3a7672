// SPDX-License-Identifier: GPL-2.0
/* vport on */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "vport.h"

static void cell_found(struct table *table, const json_t *found, const char *key)
{
	if (json_text(found, key))
		cell_bold(table, found, key);
	else
		table_cell(table, COLOR_RED, "%s: it is %s", json_text_or(found, "name", "none"),
			   json_is_true(json_object_get(found, "blocked")) ? "blocked" : "open");
}

static enum exit_status run_vport_on(const struct invocation *call)
{
	static const struct json_column columns[] = {
		TEXT_COLUMN("DEVICE", "dev"), LEFT_COLUMN("VPORT", "vport", cell_found), {}};
	const char *wait = given_value(call, "--wait");
	_cleanup_json_ json_t *list = NULL;
	json_t *devices = json_array(), *found;
	enum exit_status status;
	size_t i;

	for (i = 0; i < call->nr_arguments; i++)
		json_array_append_new(devices, json_string(call->arguments[i]));
	status = call_operation(call, "vport-on",
				json_pack("{s:o, s:I}", "devices", devices, "wait_ms",
					  (json_int_t)(wait ? seconds_value(wait) * 1000 : 0)),
				&list)
			 ?: call->json ? print_json(json_incref(list))
				       : print_rows_of(call, columns, list);
	json_array_foreach (list, i, found) {
		if (json_text(found, "open"))
			complain_open(json_text(found, "name"), NULL,
				      open_reason_parse(json_text(found, "open")));
		if (!json_text(found, "vport"))
			status = EXIT_FAILED;
	}
	return status;
}

static const struct option_spec vport_on_options[] = {
	{.name = "--wait",
	 .argument = "SECONDS",
	 .help = "wait until each device has a vport, but no longer than this",
	 .check = check_seconds},
};

const struct command vport_on_command = {
	.name = "vport on",
	.argument = {.name = "IF",
		     .help = "a device of this host",
		     .check = check_device,
		     .completion = COMPLETE_DEVICE,
		     .repeats = true},
	OPTIONS(vport_on_options),
	.help = "which vport is enforced on a device",
	.details = "The kernel is asked, so this works without dfwd. Exits with 1 when a device "
		   "has no vport, or its vport is open or blocked. A program that starts VMs can "
		   "use --wait before it lets a VM run, as the hooks in share/dfw do.",
	.operation = "vport-on",
	.run = run_vport_on,
};

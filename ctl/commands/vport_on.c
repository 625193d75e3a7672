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
	_cleanup_json_ json_t *list = NULL;
	enum exit_status status = call_command(call, &list)
					  ?: call->json ? print_json(json_incref(list))
							: print_rows_of(call, columns, list);
	const json_t *found;
	size_t i;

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
	SECONDS_OPTION("--wait", "SECONDS",
		       "wait until each device has a vport, but no longer than this"),
};

const struct command vport_on_command = {
	.name = "vport on",
	.argument = DEVICE_ARGUMENT("IF", "a device of this host", .repeats = true),
	OPTIONS(vport_on_options),
	.details = "The kernel is asked, so this works without dfwd. Exits with 1 when a device "
		   "has no vport, or its vport is open or blocked. A program that starts VMs can "
		   "use --wait before it lets a VM run, as the hooks in share/dfw do.",
	.operation = "vport-on",
	.run = run_vport_on,
};

// SPDX-License-Identifier: GPL-2.0
/* The command `vport on`: which vport is enforced on a device. Hooks that start VMs wait on it. */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "ctl/commands/vports/vport.h"

static enum exit_status print_devices(const struct invocation *call,
				      const struct device_vport_list *devices)
{
	static const struct column columns[] = {COLUMN("DEVICE"), COLUMN("VPORT")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	list_for_each (device, devices) {
		const char *name = string_or(device->name, "none");

		text_cell(table, device->dev);
		if (device->vport)
			table_cell(table, COLOR_BOLD, "%s", device->vport);
		else if (device->blocked)
			table_cell(table, COLOR_RED, "%s: it is blocked", name);
		else
			table_cell(table, COLOR_RED, "%s: it is open", name);
	}
	return finish_table(table);
}

static enum exit_status run_vport_on(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_on_arguments arguments;
	struct device_vport_list devices;
	enum exit_status status = command_arguments(vport_on, call, &arena, &arguments);

	if (status == EXIT_DONE)
		status = command_invoke(vport_on, call, &arena, &arguments, &devices);
	if (status != EXIT_DONE)
		return status;
	if (call->json)
		status = print_json(record_encode(device_vport_list, &devices));
	else
		status = print_devices(call, &devices);

	list_for_each (device, &devices) {
		if (device->open != OPEN_NOT)
			warn_of_open_vport(device->name, NULL, device->open);
		if (!device->vport)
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
	.details = "Needs no dfwd. Exits with 1 if a device has no vport, or is open or blocked. A "
		   "hook can use --wait before it lets a VM run.",
	.operation = "vport-on",
	.run = run_vport_on,
};

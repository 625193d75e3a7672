// SPDX-License-Identifier: GPL-2.0
/* vport on */
#include <errno.h>
#include <net/if.h>
#include <stdio.h>

#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "ctl/cli/value.h"
#include "api/pins/view_pins.h"
#include "vport.h"
#include "options.h"

#define POLL_MS 10

struct found_vport {
	char name[DFW_VPORT_NAME_LEN]; /* empty: the device has no vport */
	struct view_device device;
};

static int find_on(struct device_probe *probe, const char *device, struct found_vport *found)
{
	struct link_event link;
	char bytes[IF_NAMESIZE];
	int r = probe->error ?: links_get(if_nametoindex(device_name_bytes(device, bytes)), &link);

	*found = (struct found_vport){};
	if (r < 0)
		return r == -ENODEV || r == -EINVAL ? 0 : r;
	found->device = device_probe_link(probe, &link);
	r = view_device(probe->instance, link.ifindex, found->name);
	return r == -ENOENT ? 0 : r;
}

static bool is_enforced_on(const struct found_vport *found)
{
	return found->name[0] && found->device.state == DEVICE_FILTERED;
}

/* Finds the vport of each device. Retries until all are enforced, or until `wait_ns`
 * (CLOCK_MONOTONIC). Returns 0 or a negative errno. */
static int find_all(const struct invocation *call, uint64_t wait_ns, struct found_vport *found,
		    size_t *missing)
{
	for (;;) {
		_cleanup_probe_ struct device_probe probe = {};

		device_probe_open(&probe, call->instance);
		*missing = 0;
		for (size_t i = 0; i < call->nr_arguments; i++) {
			int r = find_on(&probe, call->arguments[i], &found[i]);

			if (r < 0)
				return r;
			*missing += !is_enforced_on(&found[i]);
		}
		if (!*missing || monotonic_ns() >= wait_ns)
			return 0;
		sleep_ms(POLL_MS);
	}
}

static enum exit_status print_found_json(const struct invocation *call,
					 const struct found_vport *found)
{
	json_t *list = json_array();

	for (size_t i = 0; i < call->nr_arguments; i++, found++)
		json_array_append_new(
			list,
			json_pack("{s:s, s:s?, s:s?}", "dev", call->arguments[i], "vport",
				  is_enforced_on(found) ? found->name : NULL, "open",
				  found->name[0] ? open_reason_name(found->device.open) : NULL));
	return print_json(list);
}

static enum exit_status print_found(const struct invocation *call, const struct found_vport *found)
{
	static const struct column columns[] = {COLUMN("DEVICE"), COLUMN("VPORT")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	for (size_t i = 0; table && i < call->nr_arguments; i++, found++) {
		table_cell(table, COLOR_NONE, "%s", call->arguments[i]);
		if (is_enforced_on(found))
			table_cell(table, COLOR_BOLD, "%s", found->name);
		else
			table_cell(table, COLOR_RED, "%s: it is %s",
				   found->name[0] ? found->name : "none",
				   found->device.state == DEVICE_BLOCKED ? "shut" : "open");
	}
	return table ? finish_table(table) : no_memory();
}

static enum exit_status run_vport_on(const struct invocation *call)
{
	const char *wait = given_value(call, "--wait");
	_cleanup_free_ struct found_vport *found = calloc(call->nr_arguments, sizeof(*found));
	uint64_t end = monotonic_ns() + (uint64_t)((wait ? seconds_value(wait) : 0) * 1e9);
	enum exit_status status;
	size_t missing;
	int r = found ? find_all(call, end, found, &missing) : -ENOMEM;

	if (r < 0)
		return view_failed(call, NULL, r);
	status = (call->json ? print_found_json : print_found)(call, found);
	for (size_t i = 0; i < call->nr_arguments; i++)
		if (found[i].name[0] && found[i].device.open)
			complain_open(found[i].name, NULL, found[i].device.open);
	return status == EXIT_DONE && missing ? EXIT_FAILED : status;
}

static const struct option_spec vport_on_options[] = {
	{.name = "--wait",
	 .argument = "SECONDS",
	 .help = "wait until each device has a vport, but no longer than this",
	 .check = check_seconds},
};

static const struct field_spec vport_on_fields[] = {
	{"dev", "the device"},
	{"vport", "the vport that is enforced on it; null: none is"},
	{"open", "the reason why the device's vport is open, see OPEN VPORTS; or null"},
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
		   "has no vport, or its vport is open or shut. A program that starts VMs can use "
		   "--wait before it lets a VM run, as the hooks in share/dfw do.",
	.json = "An array of objects, in the order of the arguments:",
	FIELDS(vport_on_fields),
	.run = run_vport_on,
};

// SPDX-License-Identifier: GPL-2.0
/* vport on */
#include <errno.h>
#include <net/if.h>
#include <stdio.h>

#include "client.h"
#include "instance.h"
#include "json.h"
#include "output.h"
#include "value.h"
#include "view_pins.h"
#include "vport.h"

#define POLL_MS 10

/* Finds the vport of each device; a name is empty if there is none. Retries until each device has
 * one, or until `wait_ns` (CLOCK_MONOTONIC). Returns 0 or a negative errno. */
static int find_all(const struct invocation *call, uint64_t wait_ns,
		    char (*names)[DFW_VPORT_NAME_LEN], size_t *missing)
{
	for (;;) {
		*missing = 0;
		for (size_t i = 0; i < call->nr_arguments; i++) {
			char bytes[IF_NAMESIZE];
			int r = view_device(
				call->instance,
				if_nametoindex(device_name_bytes(call->arguments[i], bytes)),
				names[i]);

			if (r < 0 && r != -ENOENT)
				return r;
			*missing += r == -ENOENT;
		}
		if (!*missing || monotonic_ns() >= wait_ns)
			return 0;
		sleep_ms(POLL_MS);
	}
}

static enum exit_status print_found(const struct invocation *call,
				    char (*names)[DFW_VPORT_NAME_LEN])
{
	static const struct column columns[] = {COLUMN("DEVICE"), COLUMN("VPORT")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	json_t *list = json_array();

	for (size_t i = 0; i < call->nr_arguments; i++)
		json_array_append_new(list, json_pack("{s:s, s:s?}", "dev", call->arguments[i],
						      "vport", names[i][0] ? names[i] : NULL));
	if (call->json)
		return print_json(list);
	json_decref(list);
	for (size_t i = 0; table && i < call->nr_arguments; i++) {
		table_cell(table, COLOR_NONE, "%s", call->arguments[i]);
		table_cell(table, names[i][0] ? COLOR_BOLD : COLOR_RED, "%s",
			   names[i][0] ? names[i] : "none: it is open");
	}
	return table ? finish_table(table) : no_memory();
}

enum exit_status run_vport_on(const struct invocation *call)
{
	const char *wait = given_value(call, "--wait");
	_cleanup_free_ char(*names)[DFW_VPORT_NAME_LEN] =
		calloc(call->nr_arguments, sizeof(*names));
	uint64_t end = monotonic_ns() + (uint64_t)((wait ? seconds_value(wait) : 0) * 1e9);
	enum exit_status status;
	size_t missing;
	int r = names ? find_all(call, end, names, &missing) : -ENOMEM;

	if (r < 0)
		return view_failed(call, NULL, r);
	status = print_found(call, names);
	return status == EXIT_DONE && missing ? EXIT_FAILED : status;
}

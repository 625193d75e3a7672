// SPDX-License-Identifier: GPL-2.0
/* Open vports: `status` lists them, and commands that miss them say so. */
#include <errno.h>

#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "vport.h"

#define NAMED_AT_MOST 10

void complain_open(const char *vport, const char *host, enum open_reason reason)
{
	complain("vport %s%s%s is open: %s", vport, host ? " on host " : "", host ? host : "",
		 open_reason_text(reason));
}

/* ---- status ---------------------------------------------------------------------------------- */

static void count_device(json_t *status, const struct shown_vport *vport)
{
	const struct view_device *device = &vport->device;
	const bool open = device->state == DEVICE_OPEN;

	if (device->state == DEVICE_FILTERED)
		json_object_set_new(status, "attached",
				    json_integer(json_number(status, "attached") + 1));
	else if (device->state != DEVICE_ABSENT)
		json_array_append_new(json_object_get(status, open ? "open" : "shut"),
				      json_pack("{s:s, s:s?, s:s*, s:s*}", "vport", vport->name,
						"dev", json_text(vport->stored, "dev"), "reason",
						open_reason_name(device->open), "why",
						open_reason_text(device->open)));
}

int status_read_back(const struct invocation *call, json_t *status)
{
	_cleanup_probe_ struct device_probe probe = {};
	_cleanup_json_ json_t *stored = NULL, *names = NULL;
	struct shown_vport vport;
	const char *name;
	char **kernel = NULL;
	size_t nr = 0;
	json_t *entry;
	int r = view_vports(call->instance, &kernel, &nr);

	if (r < 0 && r != -ENOENT)
		return r;
	/* The kernel's vports can be examined even if the file is damaged. */
	if (vports_stored(call, &stored) != EXIT_DONE)
		stored = json_object();
	names = json_copy(stored);
	for (size_t i = 0; i < nr; i++)
		json_object_set_new(names, kernel[i], json_null());
	names_free(kernel, nr);
	json_object_update_new(status,
			       json_pack("{s:i, s:[], s:[]}", "attached", 0, "open", "shut"));
	device_probe_open(&probe, call->instance);
	json_object_foreach (names, name, entry) {
		r = vport_read(&probe, name, stored, &vport);
		if (r == 0)
			count_device(status, &vport);
		else if (r != -ENOENT)
			return r;
	}
	return 0;
}

/* ---- After a change -------------------------------------------------------------------------- */

/* Returns the open vports of this host, and in a cluster those of the others with "host". */
static json_t *ask_open(const struct invocation *call)
{
	_cleanup_json_ json_t *here = NULL, *cluster = NULL;
	json_t *list = json_array(), *result, *vport;
	size_t i;

	if (client_request(call->instance, "vport-open", NULL, &here) == 0)
		json_array_extend(list, json_object_get(json_object_get(here, "result"), "vports"));
	if (!in_cluster(call->instance) || daemon_running(call->instance, DFWSYNCD) <= 0 ||
	    sync_request(call->instance, "vport-list", json_pack("{s:b}", "open", 1), &cluster) < 0)
		return list;
	result = json_object_get(cluster, "result");
	json_array_foreach (json_object_get(result, "vports"), i, vport)
		if (json_text(vport, "open") &&
		    !json_equal(json_object_get(vport, "host"), json_object_get(result, "host")))
			json_array_append(list, vport);
	return list;
}

enum exit_status tell_open_vports(const struct invocation *call)
{
	const char *only = given_value(call, "--vport");
	_cleanup_json_ json_t *list = NULL;
	const json_t *vport;
	bool fails = false;
	size_t i, nr = 0;

	if (!call->command->if_open || given(call, "--dry-run"))
		return EXIT_DONE;
	list = ask_open(call);
	json_array_foreach (list, i, vport) {
		const char *name = json_text_or(vport, "name", "?"),
			   *host = json_text(vport, "host");

		if (only && strcmp(only, name) != 0)
			continue;
		if (nr++ < NAMED_AT_MOST)
			complain_open(name, host, open_reason_parse(json_text(vport, "open")));
		fails |= only || (!host && call->command->if_open == IF_OPEN_FAILS);
	}
	if (nr)
		complain("%s: frames pass %zu open vport%s regardless", call->command->name, nr,
			 plural((json_int_t)nr));
	return fails ? EXIT_FAILED : EXIT_DONE;
}

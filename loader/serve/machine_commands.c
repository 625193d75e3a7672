// SPDX-License-Identifier: GPL-2.0
/* Serves the requests that change the machines outside. */
#include "loader/outside/machines.h"
#include "loader/change/remote_vports.h"
#include "loader/serve/dfwd.h"
#include "loader/serve/request.h"

static int write_machines(const struct dfwd_request *request, struct arena *arena,
			  const struct machine_apply_arguments *arguments,
			  struct machine_outcome *result)
{
	struct dfwd *d = request->d;
	struct machine_list after;
	int r;

	result->dry_run = arguments->options.dry_run;
	if (!result->dry_run && remote_vports_have_cluster(&d->instance))
		return fail_invalid(
			"in a cluster, machines outside change through the cluster log");
	r = machines_plan(&d->editor, arena, arguments, &result->changes, &after);
	result->changed = result->changes.nr > 0;
	if (r < 0 || result->dry_run || !result->changed)
		return r;
	machine_changes_audit(&request->reply->call->audited, &result->changes);
	return machines_replace(&d->realised, &after, false);
}
DFWD_SERVES(machine_write, write_machines);

static int follow_machines(const struct dfwd_request *request, struct arena *arena,
			   const struct all_machines *arguments, struct empty *result)
{
	const char *previous = "";

	(void)arena, (void)result;
	list_for_each (machine, &arguments->machines) {
		const int r = machine_check(machine);

		if (r < 0)
			return r;
		if (strcmp(previous, machine->name) >= 0)
			return fail_invalid("machines: are not sorted by name");
		previous = machine->name;
	}
	return machines_replace(&request->d->realised, &arguments->machines, true);
}
DFWD_SERVES(link_machines, follow_machines);

// SPDX-License-Identifier: GPL-2.0
/* Warns after a change that it has no effect on open vports, whose traffic passes unfiltered. */
#include "ctl/cli/client.h"
#include "ctl/cli/output.h"
#include "ctl/commands/vports/vport.h"

#define NAMED_MAX 10

void warn_of_open_vport(const char *vport, const char *host, enum open_reason reason)
{
	if (host)
		print_error("vport %s on host %s is open: %s", vport, host,
			    open_reason_text(reason));
	else
		print_error("vport %s is open: %s", vport, open_reason_text(reason));
}

/* ---- After a change -------------------------------------------------------------------------- */

enum exit_status tell_open_vports(const struct invocation *call)
{
	const char *only = given_value(call, "--vport");
	_cleanup_arena_ struct arena arena = {};
	struct unfiltered_vport_list list;
	bool fails = false;
	size_t nr = 0;

	if (!call->command->if_open || given(call, "--dry-run"))
		return EXIT_DONE;
	if (command_invoke(open_vports, call, &arena, NULL, &list) != EXIT_DONE)
		return EXIT_FAILED;
	list_for_each (vport, &list) {
		if (only && !streq(only, vport->name))
			continue;
		if (nr++ < NAMED_MAX)
			warn_of_open_vport(vport->name, vport->host, vport->open);
		if (only || (!vport->host && call->command->if_open == IF_OPEN_FAILS))
			fails = true;
	}
	if (nr)
		print_error("%s: frames pass %zu open vport%s regardless", call->command->name, nr,
			    plural((json_int_t)nr));
	if (fails)
		return EXIT_FAILED;
	return EXIT_DONE;
}

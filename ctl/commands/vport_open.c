// SPDX-License-Identifier: GPL-2.0
/* Open vports: `status` lists them, and commands that miss them say so. */
#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "vport.h"

#define NAMED_AT_MOST 10

void complain_open(const char *vport, const char *host, enum open_reason reason)
{
	complain("vport %s%s%s is open: %s", vport, host ? " on host " : "", host ? host : "",
		 open_reason_text(reason));
}

/* ---- After a change -------------------------------------------------------------------------- */

enum exit_status tell_open_vports(const struct invocation *call)
{
	const char *only = given_value(call, "--vport");
	_cleanup_json_ json_t *list = NULL;
	const json_t *vport;
	bool fails = false;
	size_t i, nr = 0;

	if (!call->command->if_open || given(call, "--dry-run"))
		return EXIT_DONE;
	if (call_operation(call, "open-vports", NULL, &list) != EXIT_DONE)
		return EXIT_FAILED;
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

// SPDX-License-Identifier: GPL-2.0
/* The commands quarantine and unquarantine, which isolate a VM and end its isolation. */
#include "ctl/cli/client.h"
#include "ops/vports/quarantine.h"
#include "ctl/cli/options.h"

static enum exit_status print_quarantine(const struct invocation *call,
					 const struct quarantine_result *result)
{
	const char *state = result->changed ? "released from quarantine" : "not quarantined";

	printf("vport %s: %s", given_argument(call), result->quarantined ? "quarantined" : state);
	if (!result->changed)
		printf(", unchanged");
	putchar('\n');
	if (result->reason_lost)
		print_error("warning: the vport's tags leave no room for the reason; see `audit`");
	if (result->unsaved)
		print_error("warning: this is enforced but not saved, so a restart of dfwd would "
			    "undo it; check the host's disk");
	return EXIT_DONE;
}
RESULT_PRINTER(quarantine, print_quarantine);

static const struct option_spec quarantine_options[] = {LOCKOUT_OPTION, REASON_OPTION};
static const struct option_spec unquarantine_options[] = {LOCKOUT_OPTION};

const struct command quarantine_command = {
	.name = "quarantine",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "isolate a VM: drop its traffic, regardless of the policy",
	.details =
		"A quarantine applies to all addresses and both directions, and terminates active "
		"flows. Only connections from `management` of dfwd's configuration pass, and the "
		"frames that the vport's profile passes without a rule, such as ARP and DHCP.\n"
		"The vport gets the tag dfw-quarantine, which only `unquarantine` removes. The tag "
		"persists across restarts, live migrations and `vport apply`, until the vport is "
		"deleted. Its value includes the reason. `status` lists the quarantined vports.",
	.if_open = IF_OPEN_WARNS,
	OPTIONS(quarantine_options),
	.operation = "quarantine",
	.print = print_quarantine_stub,
};

const struct command unquarantine_command = {
	.name = "unquarantine",
	.argument = VPORT_ARGUMENT("name of the vport"),
	OPTIONS(unquarantine_options),
	.operation = "unquarantine",
	.print = print_quarantine_stub,
};

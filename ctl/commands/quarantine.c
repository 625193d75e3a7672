// SPDX-License-Identifier: GPL-2.0
/* quarantine, unquarantine */
#include "ctl/cli/client.h"
#include "ctl/cli/value.h"
#include "json.h"
#include "ctl/cli/options.h"

static enum exit_status print_quarantine(const struct invocation *call, const json_t *result)
{
	printf("vport %s: %s%s\n", given_argument(call),
	       json_is_true(json_object_get(result, "quarantined")) ? "quarantined"
								    : "not quarantined",
	       json_is_true(json_object_get(result, "changed")) ? "" : ", unchanged");
	return EXIT_DONE;
}

static const struct option_spec quarantine_options[] = {LOCKOUT_OPTION};

const struct command quarantine_command = {
	.name = "quarantine",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "isolate a VM: drop its traffic, regardless of the policy",
	.details =
		"It holds for all addresses, in both directions, and active flows end. Only "
		"connections from `management` of dfwd's configuration pass, and the frames that "
		"the vport's "
		"profile passes without a rule, such as ARP and DHCP.\n"
		"The vport gets the tag dfw-quarantine, which only `unquarantine` removes. The tag "
		"stays through restarts, live migrations and `vport apply`. It goes when the vport "
		"is deleted.",
	.if_open = IF_OPEN_WARNS,
	OPTIONS(quarantine_options),
	.operation = "quarantine",
	.print = print_quarantine,
};

const struct command unquarantine_command = {
	.name = "unquarantine",
	.argument = VPORT_ARGUMENT("name of the vport"),
	OPTIONS(quarantine_options),
	.operation = "unquarantine",
	.print = print_quarantine,
};

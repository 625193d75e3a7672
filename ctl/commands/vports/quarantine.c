// SPDX-License-Identifier: GPL-2.0
/* The commands quarantine and unquarantine, which isolate a VM and end its isolation. */
#include "ctl/cli/client.h"
#include "ops/vports/quarantine.h"
#include "ctl/cli/options.h"

static enum exit_status print_quarantine(const struct invocation *call,
					 const struct quarantine_result *result)
{
	const char *state = result->changed ? "released from quarantine" : "not quarantined";
	const char *unchanged = result->changed ? "" : ", unchanged";

	if (result->quarantined)
		state = "quarantined";
	list_for_each (vport, &result->vports)
		printf("vport %s: %s%s\n", *vport, state, unchanged);
	if (!result->vports.nr)
		printf("%s %s: %s%s\n", result->vm ? "VM" : "vport", given_argument(call), state,
		       unchanged);
	list_for_each (vport, &result->other_nics)
		print_error("warning: vport %s of the same VM, %s, stays open", *vport,
			    string_or(result->vm, "?"));
	if (result->local)
		print_error("warning: this holds only while the VM stays on its host; repeat the "
			    "command on an operator host");
	if (result->reason_lost)
		print_error("warning: the vport's tags leave no room for the reason; see `audit`");
	if (result->unsaved)
		print_error("warning: this is enforced but not saved, so a restart of dfwd would "
			    "undo it; check the host's disk");
	return EXIT_DONE;
}
RESULT_PRINTER(quarantine, print_quarantine);

#define VM_ARGUMENT                                             \
	{.name = "NAME",                                        \
	 .help = "name or id of a VM, or the vport of one NIC", \
	 .check = check_vm_or_nic,                              \
	 .completion = COMPLETE_VPORT}

static const struct option_spec quarantine_options[] = {LOCKOUT_OPTION, REASON_OPTION, NIC_OPTION};
static const struct option_spec unquarantine_options[] = {
	LOCKOUT_OPTION,
	NIC_OPTION,
	TEXT_OPTION("--base", "REASON", "change nothing if its reason is another by now; '': none",
		    .repeats = true),
};

const struct command quarantine_command = {
	.name = "quarantine",
	.argument = VM_ARGUMENT,
	.help = "isolate a VM: drop its traffic, regardless of the policy",
	.details = "Open flows end. Only connections from dfwd's `management` addresses pass, and "
		   "what the profile passes without a rule, such as ARP and DHCP. The quarantine "
		   "covers all NICs, follows the VM's id to new vports and hosts, and lasts until "
		   "`unquarantine`.",
	.if_open = IF_OPEN_WARNS,
	OPTIONS(quarantine_options),
	.operation = "quarantine",
	.print = print_quarantine_stub,
};

const struct command unquarantine_command = {
	.name = "unquarantine",
	.argument = VM_ARGUMENT,
	OPTIONS(unquarantine_options),
	.operation = "unquarantine",
	.print = print_quarantine_stub,
};

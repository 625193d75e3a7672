// SPDX-License-Identifier: GPL-2.0
/* The commands `vm list`, `vm show`, `vm settle` and `vm forget`. */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "ctl/cli/value.h"
#include "ctl/commands/vports/vport.h"
#include "ops/vports/vm_settle.h"
#include "ops/vports/vms.h"

#define VM_ARGUMENT(text) \
	{.name = "VM", .help = text, .check = check_vm_or_nic, .completion = COMPLETE_VPORT}

static enum exit_status print_vms(const struct invocation *call, const struct vm_info_list *vms)
{
	static const struct column columns[] = {COLUMN("NAME"),	   COLUMN("ID"),   COLUMN("VPORTS"),
						COLUMN("PROFILE"), COLUMN("MODE"), COLUMN("TAGS"),
						COLUMN("HOST")};
	const bool has_hosts = vms->nr && vms->items[0].hosts.nr;
	_cleanup_table_ struct table *table =
		table_new(columns, ARRAY_SIZE(columns) - (has_hosts ? 0 : 1), call->color);

	list_for_each (vm, vms) {
		table_cell(table, COLOR_BOLD, "%s%s", vm->name, vm->may_be ? " (doubtful)" : "");
		text_cell(table, vm->id);
		list_cell(table, &vm->vports);
		text_cell(table, vm->in_force.profile);
		text_cell(table, vm->in_force.mode);
		tags_cell(table, &vm->in_force.tags);
		if (has_hosts)
			list_cell(table, &vm->hosts);
	}
	return finish_table(table);
}
RESULT_RUNNER(vm_list, print_vms);

static const struct option_spec list_options[] = {
	{.name = "--gone", .help = "list the VMs that have a record, but no vport any more"},
};

const struct command vm_list_command = {
	.name = "vm list",
	.argument = SELECTOR_ARGUMENT(.optional = true),
	OPTIONS(list_options),
	.operation = "vm-list",
	.run = run_print_vms,
};

static enum exit_status print_sources(const struct invocation *call, const struct vm_info *vm)
{
	static const struct column columns[] = {COLUMN("SETTING"), COLUMN("VALUE"), COLUMN("FROM"),
						COLUMN("NIC")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_arena_ struct arena arena = {};

	printf("VM %s has the id %s, and the vports %s\n", vm->name, vm->id,
	       strings_joined(&arena, &vm->vports, ", "));
	if (vm->may_be)
		printf("it is doubtful: it may be %s, and has only that VM's denials until `dfwctl "
		       "vm "
		       "settle`\n",
		       vm->may_be);
	printf("its settings have the version %u\n", vm->version);
	list_for_each (setting, &vm->settings) {
		table_cell(table, COLOR_BOLD, "%s", setting->setting);
		text_cell(table, setting->value);
		if (setting->overrides)
			table_cell(table, COLOR_YELLOW, "%s, in place of the platform's %s",
				   setting->source, setting->overrides);
		else
			text_cell(table, setting->source);
		text_cell(table, string_or(setting->vport, "all"));
	}
	return finish_table(table);
}
RESULT_PRINTER(vm_show, print_sources);

const struct command vm_show_command = {
	.name = "vm show",
	.argument = VM_ARGUMENT("the name or id of a VM, or one of its vports"),
	.details = "An operator's setting overrides the platform's. To hand it back, give `vport "
		   "set` an empty value, as in --profile '', or --tag -KEY.",
	.operation = "vm-show",
	.print = print_sources_stub,
};

static enum exit_status print_settled(const struct invocation *call,
				      const struct settled_vm_list *settled)
{
	(void)call;
	list_for_each (vm, settled) {
		vport_print_lagging(&vm->lagging);
		if (vm->same)
			printf("VM %s (%s) is %s, and has its settings%s\n", vm->name, vm->id,
			       vm->original, vm->quarantined ? " and its quarantine" : "");
		else
			printf("VM %s (%s) is a new VM, and has nothing of %s\n", vm->name, vm->id,
			       vm->original);
	}
	if (!settled->nr)
		puts("no VM is doubtful");
	return EXIT_DONE;
}
RESULT_PRINTER(vm_settle, print_settled);

static const struct option_spec settle_options[] = {
	{.name = "--same",
	 .help = "each is the VM that it resembles, and gets its settings and its quarantine"},
	{.name = "--new", .help = "each is another VM, and keeps neither"},
	{.name = "--all", .help = "settle every doubtful VM"},
};

const struct command vm_settle_command = {
	.name = "vm settle",
	.argument = {.name = "VM",
		     .help = "the name or id of a doubtful VM, or one of its vports",
		     .check = check_vm_or_nic,
		     .completion = COMPLETE_VPORT,
		     .optional = true,
		     .repeats = true},
	.details = "A guest that may be a known VM, or is a copy of one, has that VM's denials and "
		   "none of its rights until this command. `status` lists such guests.",
	OPTIONS(settle_options),
	.operation = "vm-settle",
	.print = print_settled_stub,
};

static enum exit_status print_forgotten(const struct invocation *call,
					const struct forgotten_vm_list *forgotten)
{
	list_for_each (vm, forgotten)
		vport_print_lagging(&vm->lagging);
	if (forgotten->nr)
		printf("the earlier settings of %s are forgotten\n", forgotten->items[0].id);
	else
		printf("no earlier settings of %s are remembered\n", given_argument(call));
	return EXIT_DONE;
}
RESULT_PRINTER(vm_forget, print_forgotten);

const struct command vm_forget_command = {
	.name = "vm forget",
	.argument = VM_ARGUMENT("the name or id of a VM, which need not exist any more"),
	.details = "An operator's settings outlive a VM's vports, and return when the VM is "
		   "restored. This command deletes them, and ends no quarantine. A doubtful VM "
		   "with this id becomes a new one.",
	.operation = "vm-forget",
	.print = print_forgotten_stub,
};

// SPDX-License-Identifier: GPL-2.0
/* Settles who doubtful VMs are, and waits until their hosts have followed. */
#include "ops/vports/vm_settle.h"
#include "ops/rpc/cluster_operation.h"
#include "ops/vports/inventory_sync.h"

RECORD_DEFINE(vm_settle_arguments, VM_SETTLE_ARGUMENTS_FIELDS);
RECORD_DEFINE(settled_vm, SETTLED_VM_FIELDS);

static int await_settling(const struct dfw_context *context, struct arena *arena,
			  const struct vm_settle_arguments *arguments,
			  const struct vm_settle_answers *answers, struct settled_vm_list *result)
{
	(void)arguments;
	join_by_host(arena, answers, result);
	list_for_each (vm, result)
		if (vm->fact)
			vm->lagging = inventory_wait(
				context, arena,
				&(struct inventory_change){.fact = TAKE_PTR(vm->fact)});
	return 0;
}
OPERATION_MERGES(vm_settle, await_settling);

const struct operation operation_vm_settle = {
	.name = "vm-settle",
	.help = "say whether doubtful VMs are the known ones that they resemble, or new ones",
	.signature = signature_of_vm_settle,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_of_vm_settle,
};

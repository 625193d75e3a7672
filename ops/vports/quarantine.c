// SPDX-License-Identifier: GPL-2.0
/* The operations that isolate VMs and end their isolation. */
#include "ops/rpc/instance.h"
#include "common/base/json.h"
#include "ops/vports/inventory_sync.h"
#include "ops/vports/quarantine.h"

RECORD_DEFINE(quarantine_arguments, QUARANTINE_ARGUMENTS_FIELDS);
RECORD_DEFINE(quarantine_result, QUARANTINE_RESULT_FIELDS);
RECORD_DEFINE(selected_vm, SELECTED_VM_FIELDS);
RECORD_DEFINE(vm_target, VM_TARGET_FIELDS);
RECORD_DEFINE(quarantine_copy, QUARANTINE_COPY_FIELDS);
RECORD_DEFINE(logged_quarantines, LOGGED_QUARANTINES_FIELDS);
RECORD_DEFINE(quarantine_changes, QUARANTINE_CHANGES_FIELDS);

static bool is_missing_host(const struct dfw_context *context, const char *host)
{
	const json_t *missing;
	size_t i;

	json_array_foreach (json_object_get(context->reply, "missing"), i, missing)
		if (streq(json_text_or(missing, "host", host), host))
			return true;
	return false;
}

/* Waits until the other hosts enforce what this one has decided, and notes which do not. */
static void await_hosts(const struct dfw_context *context, struct arena *arena,
			struct quarantine_result *result)
{
	struct inventory_change change = {.fact = TAKE_PTR(result->awaited),
					  .await = &operation_quarantine_await,
					  .nr_records = result->vms.nr};

	list_for_each (vm, &result->vms)
		if (vm->host)
			string_list_add(arena, &change.owners, vm->host);
	result->lagging = inventory_wait(context, arena, &change);
	list_for_each (vm, &result->vms)
		vm->pending = vm->host && (context->local || is_missing_host(context, vm->host) ||
					   string_map_get(&result->lagging, vm->host));
}

/* Completes *result, which holds the answer of the VM's host. */
static int repeat_here(const struct dfw_context *context, struct arena *arena,
		       const struct answer_origin *origin, struct quarantine_copy copy,
		       struct quarantine_result *result)
{
	_cleanup_free_ char *own = own_host_name(context->instance);
	struct quarantine_result here;
	int r;

	copy.id = TAKE_PTR(result->id);
	if (result->vms.nr) {
		await_hosts(context, arena, result);
		return 0;
	}
	if (streq(origin->host, own) || !own || copy.request.vm.target.dry_run)
		return 0;
	r = operation_invoke(quarantine_repeat, context, arena, &copy, &here);
	if (r < 0) {
		/* The VM's host submits the change, too. */
		failure_forget();
		return 0;
	}
	result->local = false;
	return 0;
}

static int merge_beginning(const struct dfw_context *context, struct arena *arena,
			   const struct quarantine_arguments *arguments,
			   const struct quarantine_answers *answers,
			   struct quarantine_result *result)
{
	const struct quarantine_copy copy = {.request = *arguments};

	*result = *answers->items[0].result;
	return repeat_here(context, arena, &answers->items[0].origin, copy, result);
}
OPERATION_MERGES(quarantine, merge_beginning);

static int merge_end(const struct dfw_context *context, struct arena *arena,
		     const struct vm_target *arguments, const struct unquarantine_answers *answers,
		     struct quarantine_result *result)
{
	const struct quarantine_copy copy = {.request.vm = *arguments, .ends = true};

	*result = *answers->items[0].result;
	return repeat_here(context, arena, &answers->items[0].origin, copy, result);
}
OPERATION_MERGES(unquarantine, merge_end);

const struct operation operation_quarantine = {
	.name = "quarantine",
	.help = "isolate VMs",
	.signature = signature_of_quarantine,
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_of_quarantine,
};

const struct operation operation_unquarantine = {
	.name = "unquarantine",
	.help = "undo `quarantine`",
	.signature = signature_of_unquarantine,
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_of_unquarantine,
};

const struct operation operation_quarantine_show = {
	.name = "quarantine-list",
	.help = "the VMs that are in quarantine, and why",
	.signature = signature_of_quarantine_show,
	.runner = IN_DFWD,
};

const struct operation operation_quarantine_await = {
	.name = "quarantine-await",
	.signature = signature_of_quarantine_await,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
	.timeout_ms = 2000,
};

const struct operation operation_quarantine_repeat = {
	.name = "quarantine-repeat",
	.signature = signature_of_quarantine_repeat,
	.runner = IN_DFWD,
};

const struct operation operation_quarantine_submit = {
	.name = "quarantine-submit",
	.signature = signature_of_quarantine_submit,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};

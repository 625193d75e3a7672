// SPDX-License-Identifier: GPL-2.0
/* The operations that isolate a VM and end its isolation. */
#include "ops/rpc/instance.h"
#include "ops/vports/quarantine.h"

RECORD_DEFINE(quarantine_arguments, QUARANTINE_ARGUMENTS_FIELDS);
RECORD_DEFINE(quarantine_result, QUARANTINE_RESULT_FIELDS);
RECORD_DEFINE(vm_target, VM_TARGET_FIELDS);
RECORD_DEFINE(quarantine_copy, QUARANTINE_COPY_FIELDS);
RECORD_DEFINE(logged_quarantines, LOGGED_QUARANTINES_FIELDS);
RECORD_DEFINE(quarantine_changes, QUARANTINE_CHANGES_FIELDS);

/* Completes *result, which holds the answer of the VM's host. */
static int repeat_here(const struct dfw_context *context, struct arena *arena,
		       const struct answer_origin *origin, struct quarantine_copy copy,
		       struct quarantine_result *result)
{
	_cleanup_free_ char *own = own_host_name(context->instance);
	struct quarantine_result here;
	int r;

	copy.id = TAKE_PTR(result->id);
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
	.help = "isolate a VM",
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

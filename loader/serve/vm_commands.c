// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that change the records of VMs and of machines outside. */
#include "libdfw/model/etag.h"
#include "libdfw/store/vports.h"
#include "loader/vms/vm_edit.h"
#include "loader/serve/commands.h"
#include "loader/serve/dfwd.h"
#include "loader/serve/request.h"
#include "loader/vms/vm_forget.h"
#include "loader/vms/vm_settle.h"

/* ---- vm-set-here ----------------------------------------------------------------------------- */

/* A change of vm-set is a request of vport-set that has only the settings of a VM. */
static int plan_change(struct vm_edit *edit, const struct vm_set_arguments *common,
		       const struct vm_change *change)
{
	_cleanup_json_ json_t *request = value_encode_request(&type_vm_change, change);
	struct vport_edit_arguments arguments;
	int r;

	if (change->confirms)
		return vm_edit_plan_confirm(edit, change);
	/* Even a change that sets nothing, or only single values, names a VM. */
	if (!vm_request_is_for_vm(request))
		json_object_set_new(request, "tag_changes", json_object());
	r = record_decode(vport_edit_arguments, request, edit->arena, &arguments);
	if (r < 0)
		return r;
	arguments.confirm = common->confirm;
	return vm_edit_plan(edit, &arguments, request);
}

static int check_etag_under(const struct vm_set_arguments *arguments, const char *name,
			    const struct vm_record *record)
{
	_cleanup_json_ json_t *present = vm_object(name, &record->vm);

	if (arguments->tenant_etag)
		etag_narrow_to_tenant(present, &type_vm_settings);
	return etag_check(arguments->if_match, present);
}

/* Checks the ETag of the VM that the edit means. A client may have read it by its name or id. */
static int check_vm_etag(const struct vm_edit *edit, const struct vm_set_arguments *arguments)
{
	const struct vport *first = vports_find(edit->editor->vports, edit->vports.items[0]);
	const struct vm_nic nic = vm_nic_of_spec(edit->arena, first->spec);
	const struct vm_vports vports = vm_vports_of(edit->editor, edit->arena, nic.vm_id, NULL);
	const struct vm_record record = vm_record_of_vports(edit->arena, &vports);

	if (check_etag_under(arguments, nic.vm, &record) == 0)
		return 0;
	failure_forget();
	return check_etag_under(arguments, nic.vm_id, &record);
}

static int plan_remote_changes(struct vm_edit *edit, const struct vm_set_arguments *common,
			       const struct remote_changes *remote)
{
	int r = 0;

	edit->host = remote->host;
	list_for_each (change, &remote->vms) {
		if (change->confirms || change->update.learning || common->confirm.set)
			return fail_invalid("%s: only its own host can make this change",
					    string_or(change->name, ""));
		r = plan_change(edit, common, change);
		if (r < 0)
			break;
	}
	edit->host = NULL;
	return r;
}

/* A plan that starts from an older record than the VM's host has could miss a change. */
static bool is_behind(const struct dfwd *d, const struct vm_batch *batch)
{
	list_for_each (remote, &batch->elsewhere)
		list_for_each (vport, &remote->expected) {
			const json_t *entry =
				remote_vports_named(&d->realised.remote, vport->vport);

			if (!streq(json_text(entry, "host"), remote->host) ||
			    json_number(json_object_get(entry, "record"), "version") <
				    vport->version)
				return true;
		}
	return false;
}

static bool ends_commit_confirm(const struct vm_edit *edit)
{
	list_for_each (change, &edit->changes)
		if (change->spec->host.asked)
			return true;
	return false;
}

/* The audit log has the command as it was given, whichever hosts have its VMs. */
static void audit_as_given(struct audited_request *audited, struct arena *arena,
			   const struct vm_batch *batch)
{
	struct vm_set_arguments given = batch->request;
	_cleanup_json_ json_t *arguments = NULL;

	given.vms = (struct vm_change_list){};
	list_for_each (change, &batch->request.vms)
		*list_push(arena, &given.vms) = *change;
	list_for_each (remote, &batch->elsewhere)
		list_for_each (change, &remote->vms)
			*list_push(arena, &given.vms) = *change;
	if (given.vms.nr == 1 && !given.change.name)
		given.change = given.vms.items[--given.vms.nr];
	arguments = value_encode_request(&type_vm_set_arguments, &given);
	audit_replace_arguments(audited, arguments);
}

static int set_vms_here(const struct dfwd_request *request, struct arena *arena,
			const struct vm_batch *batch, struct vm_batch_answer *answer)
{
	struct audited_request *audited = &request->reply->call->audited;
	_cleanup_vm_edit_ struct vm_edit edit = vm_edit_begin(&request->d->editor, arena);
	const struct vm_set_arguments *arguments = &batch->request;
	struct vm_change_list changes = arguments->vms;
	struct force force = arguments->force;
	bool only_confirms;
	int r = 0;

	if (batch->elsewhere.nr)
		audit_as_given(audited, arena, batch);
	answer->is_behind = is_behind(request->d, batch);
	if (answer->is_behind)
		return 0;
	if (arguments->change.name)
		*list_push(arena, &changes) = arguments->change;
	edit.is_import = arguments->machines.nr > 0;
	only_confirms = changes.nr && !batch->elsewhere.nr && !arguments->machines.nr;
	list_for_each (change, &changes)
		only_confirms &= change->confirms;
	/* What is confirmed is in force already. */
	if (only_confirms) {
		audited->entry.operation = operation_vport_confirm.name;
		force.checks = CHECK_LOCKOUT;
	}
	for (size_t i = 0; i < changes.nr && r == 0; i++)
		r = plan_change(&edit, arguments, &changes.items[i]);
	if (r == 0 && arguments->if_match && edit.vports.nr)
		r = check_vm_etag(&edit, arguments);
	for (size_t i = 0; i < batch->elsewhere.nr && r == 0; i++)
		r = plan_remote_changes(&edit, arguments, &batch->elsewhere.items[i]);
	if (r == 0)
		r = vm_edit_plan_machines(&edit, &arguments->machines);
	if (r == 0)
		r = vm_edit_check(&edit, force);
	if (r < 0)
		return r;
	*answer = (struct vm_batch_answer){.changed = edit.changed.nr || edit.machines.changes.nr,
					   .vports = edit.vports,
					   .earlier = edit.changed,
					   .machines = edit.machines.changes,
					   .notes = edit.machines.notes,
					   .needs_host = ends_commit_confirm(&edit)};
	if (arguments->dry_run)
		return vm_edit_try(&edit);
	r = vm_edit_commit(&edit, audited, &request->reply->errors);
	answer->changed |= edit.is_written;
	answer->fact = edit.fact;
	return r;
}
DFWD_SERVES(vm_set_here, set_vms_here);

/* ---- machine-write --------------------------------------------------------------------------- */

static int write_machines(const struct dfwd_request *request, struct arena *arena,
			  const struct machine_apply_arguments *arguments,
			  struct machine_answer *answer)
{
	_cleanup_vm_edit_ struct vm_edit edit = vm_edit_begin(&request->d->editor, arena);
	struct force force = arguments->options.force;
	int r = vm_edit_plan_machines(&edit, &arguments->machines);

	force_spend(&force, CHECK_LOCKOUT);
	if (r == 0)
		r = vm_edit_check(&edit, force);
	if (r == 0 && !arguments->options.dry_run)
		r = vm_edit_commit(&edit, &request->reply->call->audited, &request->reply->errors);
	answer->outcome =
		(struct machine_outcome){edit.machines.changes.nr || edit.is_written,
					 edit.machines.changes, arguments->options.dry_run};
	answer->fact = edit.fact;
	return r;
}
DFWD_SERVES(machine_write, write_machines);

/* ---- vm-settle ------------------------------------------------------------------------------- */

static int settle_vms(const struct dfwd_request *request, struct arena *arena,
		      const struct vm_settle_arguments *arguments, struct settled_vm_list *result)
{
	const int r = vm_settle(&request->d->editor, arena, arguments, result);

	request->reply->call->audited.idle = r == 0 && !result->nr;
	return r;
}
DFWD_SERVES(vm_settle, settle_vms);

/* ---- vm-forget ------------------------------------------------------------------------------- */

static int forget_vm(const struct dfwd_request *request, struct arena *arena,
		     const struct vm_forget_arguments *arguments, struct forgotten_vm_list *result)
{
	const int r = vm_forget(&request->d->editor, arena, arguments->name, result);

	request->reply->call->audited.idle = !result->nr;
	return r;
}
DFWD_SERVES(vm_forget, forget_vm);

// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that change the records of this host's VMs. */
#include "libdfw/model/etag.h"
#include "libdfw/store/vports.h"
#include "loader/vms/vm_edit.h"
#include "loader/serve/commands.h"
#include "loader/serve/dfwd.h"
#include "loader/serve/request.h"

/* ---- vm-set-here ----------------------------------------------------------------------------- */

/* A change of vm-set is a request of vport-set that has only the settings of a VM. */
static int plan_change(struct vm_edit *edit, const struct vm_set_arguments *common,
		       const struct vm_change *change)
{
	_cleanup_json_ json_t *request = value_encode_request(&type_vm_change, change);
	struct vport_edit_arguments arguments;
	int r;

	if (change->confirms)
		return vm_edit_plan_confirm(edit, string_or(change->name, ""), change->nic);
	/* Even a change that sets nothing names a VM. */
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

static void note_earlier_records(const struct vm_edit *edit, struct vm_batch_answer *answer)
{
	list_for_each (change, &edit->changes) {
		const struct vport_spec *spec = change->vport->spec;

		*list_push(edit->arena, &answer->earlier) =
			(struct earlier_record){.vport = arena_strdup(edit->arena, spec->name),
						.record = vm_record_of(edit->arena, spec),
						.was_unconfirmed = spec->host.confirm_until_s != 0};
	}
}

static int set_vms_here(const struct dfwd_request *request, struct arena *arena,
			const struct vm_batch *batch, struct vm_batch_answer *answer)
{
	struct audited_request *audited = &request->reply->call->audited;
	_cleanup_vm_edit_ struct vm_edit edit = {.editor = &request->d->editor, .arena = arena};
	const struct vm_set_arguments *arguments = &batch->request;
	struct vm_change_list changes = arguments->vms;
	struct force force = arguments->force;
	bool only_confirms = true;
	int r = 0;

	if (!changes.nr)
		*list_push(arena, &changes) = arguments->change;
	list_for_each (change, &changes)
		only_confirms &= change->confirms;
	/* What is confirmed is in force already. */
	if (only_confirms) {
		audited->entry.operation = operation_vport_confirm.name;
		force.checks = CHECK_LOCKOUT;
	}
	for (size_t i = 0; i < changes.nr && r == 0; i++)
		r = plan_change(&edit, arguments, &changes.items[i]);
	if (r == 0 && arguments->if_match)
		r = check_vm_etag(&edit, arguments);
	if (r == 0)
		r = vm_edit_check(&edit, force);
	if (r < 0)
		return r;
	answer->changed = edit.changes.nr > 0;
	answer->vports = edit.vports;
	note_earlier_records(&edit, answer);
	if (arguments->dry_run)
		return vm_edit_try(&edit);
	return vm_edit_commit(&edit, audited, &request->reply->errors);
}
DFWD_SERVES(vm_set_here, set_vms_here);

static int undo_changes(const struct dfwd_request *request, struct arena *arena,
			const struct vm_undo_arguments *arguments, struct empty *result)
{
	_cleanup_vm_edit_ struct vm_edit edit = {.editor = &request->d->editor, .arena = arena};
	int r = 0;

	(void)result;
	for (size_t i = 0; i < arguments->earlier.nr && r == 0; i++)
		r = vm_edit_plan_undo(&edit, &arguments->earlier.items[i]);
	if (r == 0)
		r = vm_edit_check(&edit,
				  (struct force){.checks = CHECK_LOCKOUT | CHECK_LOST_DENIAL});
	if (r < 0)
		return r;
	return vm_edit_commit(&edit, &request->reply->call->audited, &request->reply->errors);
}
DFWD_SERVES(vm_undo, undo_changes);

/* ---- vm-forget ------------------------------------------------------------------------------- */

/* The name of a present VM means its id. Otherwise the name is that of a former one. */
static int find_former_id(struct db *db, struct arena *arena, const char *name, const char **id)
{
	const struct vm_nics known = store_nics_named(db, arena, name);
	struct string_list ids;
	struct vm_selection vm;
	const int r = vm_select(arena, &known, name, false, &vm);

	if (r < 0)
		return r;
	ids = store_former_ids(db, arena, vm.nics.nr ? vm.nics.items[0].vm_id : name);
	if (ids.nr > 1)
		return fail_invalid("the name %s is ambiguous: give the id of one of its VMs (%s)",
				    name, strings_joined(arena, &ids, ", "));
	*id = ids.nr ? ids.items[0] : NULL;
	return 0;
}

static int forget_vm(const struct dfwd_request *request, struct arena *arena,
		     const struct vm_forget_arguments *arguments, struct forgotten_vm_list *result)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct db *db = request->d->instance.db;
	const char *id = NULL;
	int r = find_former_id(db, arena, arguments->name, &id);

	request->reply->call->audited.idle = !id;
	if (r < 0 || !id)
		return r;
	r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	store_forget_vm(db, id);
	list_push(arena, result)->id = id;
	return db_commit(&transaction);
}
DFWD_SERVES(vm_forget, forget_vm);

// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that begin and end the quarantine of a VM. */
#include <time.h>

#include "loader/change/vms.h"
#include "loader/host/lockout.h"
#include "loader/realise/save.h"
#include "loader/serve/commands.h"
#include "loader/serve/request.h"
#include "loader/serve/vport_commands.h"
#include "ops/groups/group_records.h"
#include "ops/rpc/instance.h"
#include "policy/followed.h"

/* The state of one request. */
struct quarantine_job {
	struct dfwd *d;
	struct reply *reply;
	struct arena *arena;
	const struct vm_target *arguments;
	struct quarantine_result *result;
	struct vm_nics known;
	struct vm_selection vm;
	LIST_OF(struct vport *) here; /* the selected vports of this host */
	struct quarantine_list next;  /* the quarantines after the request */
};

static bool is_handed_over(const struct quarantine_job *job)
{
	list_for_each (vport, &job->here) {
		const bool awaits_recovery = job->d->vports.restored && !(*vport)->spec->arriving;

		if (!((*vport)->config.flags & DFW_VPORT_HELD) || awaits_recovery)
			return false;
	}
	return job->here.nr > 0;
}

/* Refuses the request if a NIC is in a quarantine that the caller has not seen. */
static int check_seen_reasons(const struct quarantine_job *job)
{
	const struct string_list *seen = job->arguments->base;

	for (size_t i = 0; seen && i < job->vm.nics.nr; i++) {
		const struct vm_nic *nic = &job->vm.nics.items[i];
		const struct quarantine *present = quarantine_find(&job->next, nic);
		const struct vport *vport = vports_find(&job->d->vports, nic->vport);
		const char *reason;

		if (!present)
			continue;
		reason = present->reason;
		/* The caller has seen the tag, which may have no room for the reason. */
		if (vport)
			reason = quarantine_tag_reason(spec_quarantine_tag(vport->spec));
		if (!string_list_has(seen, string_or(reason, "")))
			return with_code(CODED(PRECONDITION,
					       .detail = "the quarantine has changed meanwhile"),
					 fail(-ECANCELED,
					      "somebody has put %s into quarantine for another "
					      "reason in the "
					      "meantime; nothing was changed",
					      nic->vm));
	}
	return 0;
}

/* Finds the NICs that the request means; there may be none. Returns 0 or fail(). */
static int select_nics(struct quarantine_job *job)
{
	const char *name = job->arguments->target.name;
	struct dfwd *d = job->d;
	int r = vport_check_etag(d, &job->arguments->target);

	if (r < 0)
		return r;
	record_copy(quarantine_list, job->arena, &job->next, &d->editor.quarantines.list);
	job->known = vms_list_nics(&d->editor, job->arena, false);
	r = vm_select(job->arena, &job->known, name, job->arguments->nic, &job->vm);
	if (r < 0)
		return r;
	list_for_each (nic, &job->vm.nics)
		if (!nic->host)
			*list_push(job->arena, &job->here) = vports_find(&d->vports, nic->vport);
	if (job->arguments->without_host)
		return check_seen_reasons(job);
	if (job->vm.nics.nr && !job->here.nr)
		return fail_with(CODED(NO_VPORT, .vport = name));
	if (is_handed_over(job))
		return with_code(
			CODED(VPORT_MOVING, .vport = name),
			fail(-EBUSY,
			     "vport %s is held here, as in a live migration: name its owner with "
			     "--host, or try again",
			     name));
	return check_seen_reasons(job);
}

static int fail_as_plain_host(const struct quarantine_job *job)
{
	return fail(-EPERM, "%s is not on this host, so only an operator host may decide that",
		    job->arguments->target.name);
}

/* Refuses a change that would lock out operators who log in to the hosts from this VM. */
static int check_lockout(const struct quarantine_job *job, bool on)
{
	struct proposed_vport *vports = arena_new(job->arena, struct proposed_vport, job->here.nr);
	struct proposed_change change = {.vports = vports};

	list_for_each (vport, &job->here) {
		struct vport_spec *spec;

		if (spec_is_quarantined((*vport)->spec) == on)
			continue;
		spec = spec_copy((*vport)->spec);
		arena_on_free(job->arena, spec_release, spec);
		if (spec_quarantine(spec, on) < 0)
			return -EINVAL;
		vports[change.nr_vports++] =
			(struct proposed_vport){.old = (*vport)->spec, .spec = spec};
	}
	if (!change.nr_vports || is_waived(job->arguments->target.force, CHECK_LOCKOUT))
		return 0;
	return lockout_check(&job->d->editor, &change);
}

/* Also true for vports without a VM, which only their names or a tag link. */
static bool seems_same_vm(const struct quarantine_job *job, const struct vm_nic *first,
			  const struct vm_nic *nic)
{
	const struct vport *one = vports_find(&job->d->vports, first->vport);
	const struct vport *other = vports_find(&job->d->vports, nic->vport);
	const char *guest;

	if (streq(nic->vm_id, first->vm_id))
		return true;
	if (!one || !other || other->spec->vm[0] || other->spec->vm_id[0])
		return false;
	guest = tags_get(one->spec->tags, one->spec->nr_tags, SIBLINGS_TAG);
	if (guest && streq(guest, tags_get(other->spec->tags, other->spec->nr_tags, SIBLINGS_TAG)))
		return true;
	return begins_with(nic->vport, arena_printf(job->arena, "%s:", first->vport));
}

static void name_nics(const struct quarantine_job *job)
{
	const struct vm_nic *first = job->vm.nics.items;
	struct quarantine_result *result = job->result;

	result->name = job->arguments->target.name;
	if (!job->vm.nics.nr)
		return;
	result->name = first->vport;
	result->vm = first->vm;
	list_for_each (nic, &job->vm.nics)
		string_list_add(job->arena, &result->vports, nic->vport);
	list_for_each (nic, &job->known)
		if (result->quarantined && seems_same_vm(job, first, nic) && !nic->quarantined &&
		    !string_list_has(&result->vports, nic->vport))
			*list_push(job->arena, &result->other_nics) = nic->vport;
}

/* Lets a search of the audit log for the VM's name find a request that has given its id. */
static void audit_vm_name(const struct quarantine_job *job)
{
	json_t *logged = job->reply->call->audited.entry.arguments;
	const char *vm = job->result->vm;

	if (logged && vm && !streq(vm, job->arguments->target.name))
		json_object_set_new(logged, "vm", json_string(vm));
}

/* Checks the change, and makes it unless this is a dry run. */
static int commit(struct quarantine_job *job)
{
	struct vport_editor *editor = &job->d->editor;
	const bool has_log = in_cluster(editor->instance->name);
	struct quarantine_list kept = {};
	int r = check_lockout(job, job->result->quarantined);

	name_nics(job);
	audit_vm_name(job);
	if (r < 0 || job->arguments->target.dry_run)
		return r;
	list_for_each (one, &job->next)
		if (has_log || !one->ended)
			*list_push(job->arena, &kept) = *one;
	r = vms_set_quarantines(editor, &kept, &job->reply->errors);
	editor->quarantines.untold = true;
	job->result->unsaved = editor->quarantines.unsaved || vports_failed_to_save(editor->vports);
	return r;
}

/* ---- quarantine ------------------------------------------------------------------------------ */

static int check_space(const struct quarantine_list *list, const char *editor)
{
	size_t nr = 0;

	if (list->nr >= (editor ? QUARANTINES_SHARED : QUARANTINES_MAX))
		return fail_detail(ERROR_LIMIT, "there are too many quarantines: an operator must "
						"end those of deleted VMs, which `status` lists");
	list_for_each (one, list)
		if (editor && streq(one->editor, editor))
			nr++;
	if (nr >= QUARANTINES_EACH)
		return fail_detail(ERROR_LIMIT, "an editor may have %d quarantines",
				   QUARANTINES_EACH);
	return 0;
}

/* Adds the quarantine, unless there is such a one. For another reason, it replaces that. */
static int add_quarantine(struct quarantine_job *job, const struct quarantine *new)
{
	const struct vm_nic *first = job->vm.nics.items;
	int r;

	list_for_each (one, &job->next) {
		if (!streq(one->vm_id, new->vm_id) || !quarantine_covers(one, first) ||
		    (one->nic && !new->nic))
			continue;
		if (!new->reason || streq(new->reason, one->reason)) {
			job->result->id = one->id;
			return 0;
		}
	}
	r = check_space(&job->next, new->editor);
	if (r < 0)
		return r;
	list_for_each (one, &job->next)
		if (streq(one->vm_id, new->vm_id) && !one->nic == !new->nic &&
		    quarantine_covers(one, first))
			one->ended = new->began;
	*list_push(job->arena, &job->next) = *new;
	job->result->id = new->id;
	job->result->changed = true;
	return 0;
}

static bool is_unused_id(const struct quarantine_list *list, const char *id)
{
	uint8_t uuid[16];

	list_for_each (one, list)
		if (streq(one->id, id))
			return false;
	return id && uuid_parse(id, uuid) == 0;
}

/* `id` is the one that the VM's host has chosen, or NULL. */
static int begin(struct quarantine_job *job, const struct quarantine_arguments *arguments,
		 const char *id)
{
	const char *user = string_or(job->reply->call->request->user, "");
	const char *name = job->arguments->target.name;
	struct quarantine new;
	int r = 0;

	/* The VMs of a revoked host may start elsewhere. */
	if (!job->vm.nics.nr) {
		job->known = vms_list_nics(&job->d->editor, job->arena, true);
		r = vm_select(job->arena, &job->known, name, job->arguments->nic, &job->vm);
	}
	if (r < 0)
		return r;
	if (!job->vm.nics.nr)
		return fail_with(CODED(NO_VPORT, .vport = name));
	if (!job->here.nr && job->d->editor.quarantines.plain)
		return fail_as_plain_host(job);

	new = vms_new_quarantine(job->arena, &job->known, job->vm.nics.items);
	new.reason = arguments->reason;
	if (!job->vm.is_whole)
		new.nic = job->vm.nics.items[0].id;
	if (arguments->keeps_reason)
		new.editor = arena_copy(job->arena, user, strcspn(user, "@"));
	/* A tenant chooses its guests' names, and must not close another's future VM. */
	if (new.editor && !begins_with(new.vm_id, VM_MANUAL))
		new.by_name = false;
	/* If several hosts claim the VM, the one that has answered may be a thief. */
	list_for_each (nic, &job->vm.nics)
		if (new.host && !streq(nic->host, new.host))
			new.host = NULL;
	if (new.host && is_unused_id(&job->next, id))
		new.id = id;
	r = add_quarantine(job, &new);
	if (r < 0)
		return r;
	job->result->quarantined = true;
	return commit(job);
}

static int begin_quarantine(const struct dfwd_request *request, struct arena *arena,
			    const struct quarantine_arguments *arguments,
			    struct quarantine_result *result)
{
	struct quarantine_job job = {.d = request->d,
				     .reply = request->reply,
				     .arena = arena,
				     .arguments = &arguments->vm,
				     .result = result};
	const struct vport *named = vports_find(&job.d->vports, arguments->vm.target.name);
	int r = given_reason_check(arguments->reason);

	if (named && spec_is_host(named->spec))
		return fail_invalid("vport %s protects the host, and cannot be in quarantine",
				    named->spec->name);
	if (r == 0)
		r = select_nics(&job);
	if (r < 0)
		return r;
	list_for_each (nic, &job.vm.nics)
		if (arguments->keeps_reason && arguments->reason &&
		    (nic->quarantined || quarantine_find(&job.next, nic)))
			return fail_detail(
				ERROR_FORBIDDEN,
				"an editor cannot change the reason of an existing quarantine");
	r = begin(&job, arguments, NULL);
	list_for_each (vport, &job.here)
		if (arguments->reason && streq(spec_quarantine_tag((*vport)->spec), "yes"))
			result->reason_lost = !arguments->vm.target.dry_run;
	return r;
}
DFWD_SERVES(quarantine, begin_quarantine);

/* ---- unquarantine ---------------------------------------------------------------------------- */

static int end_one(struct quarantine_job *job, struct quarantine *quarantine)
{
	_cleanup_free_ char *own = own_host_name(job->d->instance.name);
	const bool began_elsewhere = own && quarantine->host && !streq(quarantine->host, own);

	if (job->d->editor.quarantines.plain && began_elsewhere) {
		if (!job->here.nr)
			return fail_as_plain_host(job);
		job->result->local = true;
	}
	quarantine->ended = (uint32_t)time(NULL);
	job->result->vm = quarantine->vm;
	job->result->changed = true;
	return 0;
}

/* A quarantine may cover several VMs by their name. If the one for which it began has a vport, the
 * release of another replaces it by a quarantine of that id alone. */
static void keep_for_own_vm(struct quarantine_job *job, struct quarantine former)
{
	list_for_each (nic, &job->known) {
		if (!streq(nic->vm_id, former.vm_id))
			continue;
		former.id = quarantine_new(job->arena, nic).id;
		former.by_name = false;
		former.logged = false;
		former.ended = 0;
		*list_push(job->arena, &job->next) = former;
		return;
	}
}

static int end_selected(struct quarantine_job *job, const struct vm_selection *vm)
{
	const struct vm_nic *first = vm->nics.items;

	for (size_t i = 0; vm->nics.nr && i < job->next.nr; i++) {
		struct quarantine *one = &job->next.items[i];
		const bool is_of_vm = !one->ended && streq(one->vm_id, first->vm_id);
		int r;

		if (!quarantine_covers(one, first) && !(vm->is_whole && is_of_vm))
			continue;
		if (!vm->is_whole && !one->nic)
			return fail_invalid("vport %s is in quarantine with its whole VM: run "
					    "`dfwctl unquarantine %s`",
					    first->vport, first->vm);
		r = end_one(job, one);
		if (r < 0)
			return r;
		if (!is_of_vm)
			keep_for_own_vm(job, *one);
	}
	return 0;
}

/* Ends a quarantine by the id or a name that it began with, and that no vport has now. */
static int end_without_vport(struct quarantine_job *job)
{
	struct vm_nics absent = {};
	struct vm_selection vm;
	int r;

	list_for_each (one, &job->next)
		if (!one->ended)
			*list_push(job->arena, &absent) = (struct vm_nic){.vport = one->vport,
									  .id = one->nic,
									  .vm = one->vm,
									  .vm_id = one->vm_id};
	r = vm_select(job->arena, &absent, job->arguments->target.name, false, &vm);
	if (r < 0)
		return r;
	vm.is_whole |= vm.nics.nr && !vm.nics.items[0].id;
	return end_selected(job, &vm);
}

/* When a follower leaves, its VMs are known by name, but their quarantines still have its ids. */
static int end_former_ids(struct quarantine_job *job)
{
	const struct vm_nic *first = job->vm.nics.items;
	int r = 0;

	if (!job->vm.is_whole || !begins_with(first->vm_id, VM_MANUAL))
		return 0;
	list_for_each (one, &job->next) {
		bool is_former = !one->ended && streq(one->vport, first->vport);

		for (size_t i = 0; is_former && i < job->known.nr; i++)
			is_former = !quarantine_covers(one, &job->known.items[i]);
		if (is_former && r == 0)
			r = end_one(job, one);
	}
	return r;
}

/* Removes a tag behind which no quarantine stands, such as a follower's. */
static int remove_bare_tag(struct quarantine_job *job, struct vport *vport)
{
	const char *tag = spec_quarantine_tag(vport->spec);
	const bool is_named = streq(vport->spec->name, job->result->name);

	if (!tag || (!is_named && !quarantine_tag_lasts(tag)))
		return 0;
	job->result->changed = true;
	if (job->arguments->target.dry_run)
		return 0;
	return vport_quarantine(&job->d->editor, vport, NULL, &job->reply->errors);
}

static int end(struct quarantine_job *job)
{
	int r = end_selected(job, &job->vm);

	if (r == 0 && job->result->changed)
		r = end_former_ids(job);
	if (r == 0 && !job->vm.nics.nr && !job->arguments->nic)
		r = end_without_vport(job);
	if (r < 0)
		return r;
	if (!job->vm.nics.nr && !job->result->changed)
		return fail_with(CODED(NO_VPORT, .vport = job->arguments->target.name));
	r = commit(job);
	for (size_t i = 0; i < job->here.nr && r == 0; i++)
		r = remove_bare_tag(job, job->here.items[i]);
	return r;
}

static int end_quarantine(const struct dfwd_request *request, struct arena *arena,
			  const struct vm_target *arguments, struct quarantine_result *result)
{
	struct vm_target target = *arguments;
	struct quarantine_job job = {.d = request->d,
				     .reply = request->reply,
				     .arena = arena,
				     .arguments = &target,
				     .result = result};
	int r;

	/* admit_follower() has checked only the vport of this name. */
	if (request->reply->call->service == request->d->followers.service)
		target = (struct vm_target){.target = arguments->target, .nic = true};
	r = select_nics(&job);
	if (r < 0)
		return r;
	return end(&job);
}
DFWD_SERVES(unquarantine, end_quarantine);

/* ---- The cluster ----------------------------------------------------------------------------- */

static int repeat_request(const struct dfwd_request *request, struct arena *arena,
			  const struct quarantine_copy *copy, struct quarantine_result *result)
{
	const struct vm_target *given = &copy->request.vm;
	const struct vm_target target = {
		.target = {.name = given->target.name, .force = given->target.force},
		.nic = given->nic,
		.without_host = true};
	struct quarantine_job job = {.d = request->d,
				     .reply = request->reply,
				     .arena = arena,
				     .arguments = &target,
				     .result = result};
	const int r = select_nics(&job);

	if (r < 0)
		return r;
	if (copy->ends)
		return end(&job);
	return begin(&job, &copy->request, copy->id);
}
DFWD_SERVES(quarantine_repeat, repeat_request);

static int follow_logged(const struct dfwd_request *request, struct arena *arena,
			 const struct logged_quarantines *log, struct quarantine_changes *result)
{
	*result = vms_follow_log(&request->d->editor, arena, log);
	return 0;
}
DFWD_SERVES(link_quarantines, follow_logged);

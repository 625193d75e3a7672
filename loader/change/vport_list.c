// SPDX-License-Identifier: GPL-2.0
/* Makes this host's vports match a given list, by adding, changing and removing vports. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "libdfw/model/vports/packed_tags.h"
#include "loader/guards/bridge_guard.h"
#include "loader/change/devices.h"
#include "loader/change/enforce.h"
#include "loader/state/vports.h"
#include "loader/denials/change_gate.h"
#include "common/base/log.h"
#include "loader/change/remote_vports.h"
#include "loader/change/vport_list.h"
#include "loader/change/list_drift.h"
#include "loader/change/vms.h"
#include "loader/vms/vm_entries.h"

/* The planned change of one vport. */
struct plan {
	struct vport_spec *spec; /* the new settings; NULL: remove the vport */
	struct vport *vport;	 /* the existing vport; NULL: add one */
};

struct plans {
	struct plan *list;
	size_t nr;
	size_t unchanged;
	struct list_drift drift;
	struct vport_index *index; /* finds entries of `list` by name, device, MAC or address */
};

static void plans_free(struct plans *plans)
{
	for (size_t i = 0; i < plans->nr; i++)
		spec_free(plans->list[i].spec);
	free(plans->list);
	free(plans->index);
}
#define _cleanup_plans_ _cleanup_(plans_free)

/* ---- Planning -------------------------------------------------------------------------------- */

/* Keeps the fields that a list cannot set: the vport's identity, learned addresses and
 * quarantine. */
static int inherit(struct vport_spec *spec, const struct vport_spec *from)
{
	memcpy(spec->uuid, from->uuid, sizeof(spec->uuid));
	spec->epoch = from->epoch;
	spec->arriving = from->arriving;
	spec->released = from->released;
	spec->leaving = from->leaving;
	spec->vm_stopped = from->vm_stopped;
	spec->no_carrier = from->no_carrier;
	spec->attached = from->attached;
	/* Keep the name of a tap that was found by its MAC. The tap may be gone for now, so that a
	 * new search would not find it. */
	if (from->found && !spec_names_device(spec)) {
		strcpy(spec->dev, from->dev);
		spec->found = true;
	}
	memcpy(spec->learned, from->learned, sizeof(spec->learned));
	spec->nr_learned = spec_enters_space(spec, from) ? 0 : from->nr_learned;
	spec->pending = from->pending;
	spec->vouched = from->vouched;
	spec->predates_learning = from->predates_learning;
	spec_derive_addresses(spec);
	spec->host = from->host;
	if (spec_is_host(from) && spec_host_tag(from))
		return spec_tag_host(spec, spec_host_tag(from));
	if (spec_is_quarantined(from))
		return spec_tag_quarantine(spec, spec_quarantine_tag(from));
	return 0;
}

const struct vport *vport_equal(const struct vports *vports, const struct vport_spec *wanted)
{
	const struct vport *vport = vports_find(vports, wanted->name);
	_cleanup_spec_ struct vport_spec *same = vport ? spec_copy(wanted) : NULL;

	if (!same || inherit(same, vport->spec) < 0)
		return NULL;
	spec_take_record(same, vport->spec);
	if (spec_equal(same, vport->spec))
		return vport;
	return NULL;
}

/* Keeps the tags that dfw-follow has set, so that a list cannot remove a vport from the tiers that
 * select it by them. spec_read() preserves these tags. The vport also stays with its VM. */
static int copy_follower_tags(struct vport_spec *spec, const struct vport *old)
{
	int r = 0;

	if (!old || !spec_follower(old->spec))
		return 0;
	strcpy(spec->vm, old->spec->vm);
	strcpy(spec->vm_id, old->spec->vm_id);
	for (size_t i = 0; i < old->spec->nr_tags && r == 0; i++)
		if (strncmp(old->spec->tags[i].key, "dfw-", 4) == 0)
			r = spec_add_tag(spec, old->spec->tags[i].key, old->spec->tags[i].value);
	return r;
}

/* An entry that names no VM leaves the vport with the one that its platform has. Otherwise a
 * quarantine or a tag of that VM would miss this NIC. */
static void keep_platforms_vm(struct vport_spec *spec, const struct vport *old)
{
	if (!old || !old->spec->vm_id[0] || spec->vm[0] || spec->vm_id[0])
		return;
	strcpy(spec->vm, old->spec->vm);
	strcpy(spec->vm_id, old->spec->vm_id);
}

static int read_vport_entry(const struct vports *vports, const char *name, const json_t *json,
			    struct vport_spec **spec)
{
	_cleanup_spec_ struct vport_spec *read = must_have(spec_new());
	int r = spec_set_name(read, name);

	if (r == 0)
		r = copy_follower_tags(read, vports_find(vports, read->name));
	if (r == 0)
		r = spec_read(read, json);
	if (r < 0)
		return r;
	if (!read->dev[0] && !read->nr_macs)
		return fail(-EINVAL,
			    "vport %s: a vport needs the MAC of its VM, or the name of its device",
			    read->name);
	keep_platforms_vm(read, vports_find_described(vports, read));
	vms_find_id(vports, read);
	*spec = TAKE_PTR(read);
	return 0;
}

static int check_entry(struct realised *realised, const struct vport_list *list,
		       const struct plan *plan)
{
	int r = remote_vports_conflict(&realised->remote, plan->spec,
				       plan->vport ? plan->vport->spec : NULL);

	if (r == 0 && plan->vport)
		r = vport_must_be_ours(realised->instance, plan->vport);
	/* A list sent by another host may predate a migration, or mean another VM of the same
	 * name. */
	if (r == 0 && list->forwarded &&
	    !is_waived_by_name(list->request->force, CHECK_RUNNING_VM) && plan->vport &&
	    plan->vport->ifindex && !spec_is_same_guest(plan->spec, plan->vport->spec))
		r = fail(-EEXIST,
			 "vport %s filters a running VM on %s of another host, and the list has "
			 "another device or MAC: correct the list, or give --force=running-vm",
			 plan->spec->name, plan->vport->spec->dev);
	if (r == 0 && plan->vport)
		r = vport_may_change(plan->vport, plan->spec);
	if (r == 0 && plan->vport)
		r = vport_check_quarantine(plan->vport, plan->spec);
	if (r == 0)
		r = vports_conflict(realised->vports, plan->spec, plan->vport);
	if (r == 0)
		r = device_check(plan->spec);
	if (r == 0 && !is_waived(list->request->force, CHECK_WRONG_DEVICE) &&
	    !spec_is_host(plan->spec))
		r = device_check_guest(realised->vports, plan->spec->dev);
	if (r == 0 && plan->vport)
		r = vport_check_release(plan->vport, plan->spec, list->request->force);
	return r;
}

static int plans_conflict(const struct plans *plans, const struct vport_spec *spec)
{
	uint32_t keys[VPORT_KEYS];
	uint64_t space;
	int r = 0;

	for (size_t n = 0; conflicting_space(spec, n, &space); n++)
		for (size_t i = 0, nr = keys_of_spec(spec, space, keys); i < nr; i++) {
			struct vport_search search = {.key = keys[i]};

			while (r == 0 && vport_index_next(plans->index, &search))
				r = spec_conflict(spec, plans->list[search.number].spec);
		}
	return r;
}

static int plan_entry(struct vport_editor *editor, const struct vport_list *list,
		      struct vm_entry *entry, struct plans *plans)
{
	struct plan plan = {.vport = vports_find_described(editor->vports, entry->spec)};
	int r = 0;

	if (plan.vport && vport_equal(editor->vports, entry->spec) &&
	    spec_has_record_of(entry->spec, plan.vport->spec)) {
		plans->unchanged++;
		return 0;
	}
	plan.spec = TAKE_PTR(entry->spec);
	if (plan.vport) {
		/* An existing vport must keep its device throughout. New vports find theirs in one
		 * scan, after all are created. */
		r = inherit(plan.spec, plan.vport->spec);
		if (r == 0)
			r = device_find(editor->enforcer, plan.spec);
	}
	if (r == 0 && editor->cluster_member)
		r = spec_check_entry(plan.spec, plan.vport ? plan.vport->spec : NULL);
	if (r == 0)
		r = check_entry(editor->realised, list, &plan);
	if (r == 0 && list->request->dry_run)
		r = vport_try(editor, plan.vport, plan.spec);
	if (r == 0)
		r = plans_conflict(plans, plan.spec);
	if (r == 0 && plan.vport && !list->request->if_match &&
	    !may_undo_work(list->request->force))
		list_drift_compare(&plans->drift, entry->json, plan.vport->spec, plan.spec);
	vport_index_set(plans->index, (uint32_t)plans->nr, plan.spec, 0);
	plans->list[plans->nr++] = plan;
	return r;
}

static int plan_removals(const struct vports *vports, const struct vport_list *list,
			 struct plans *plans)
{
	bool listed[DFW_MAX_VPORTS] = {};

	list_for_each (entry, &list->request->vports) {
		const struct vport *vport = vports_find(vports, entry->name);

		if (vport)
			listed[vport->slot] = true;
	}
	for (size_t i = 0; i < vports->nr; i++) {
		struct vport *vport = vports->list[i];

		/* Pruning spares the host's own vports and those that are managed automatically. */
		if (vport->spec->pattern[0] || vport->spec->arriving || spec_is_host(vport->spec) ||
		    spec_follower(vport->spec) || listed[vport->slot])
			continue;
		if (vport_check_quarantine(vport, NULL) < 0)
			return -EINVAL;
		if (vport->ifindex && !is_waived(list->request->force, CHECK_RUNNING_VM))
			return fail_invalid(
				"vport %s filters a running VM on %s, and pruning would release "
				"that device: list the vport, or give --force=running-vm",
				vport->spec->name, vport->spec->dev);
		plans->list[plans->nr++] = (struct plan){.vport = vport};
	}
	return 0;
}

static int fail_in_entry(int r, const struct vport_document_list *documents, size_t index)
{
	return fail_errno(r, "vport %s, entry %zu of the list",
			  string_or(documents->items[index].name, "?"), index + 1);
}

/* Reads all entries, and derives each vport from its VM's record as the list leaves that. */
static int read_entries(const struct vport_document_list *documents, struct vm_entries *entries)
{
	struct given_tags tags = {.spellings = &entries->editor->realised->spellings,
				  .arena = &entries->arena};
	const struct vports *vports = entries->editor->vports;

	for (size_t i = 0; i < documents->nr; i++) {
		struct vm_entry *entry = list_push(&entries->arena, entries);
		const char *name = documents->items[i].name;
		int r;

		entry->json = documents->items[i].json;
		r = vm_entry_read_tags(&tags, vports, name, &entry->json);
		if (r == 0)
			r = read_vport_entry(vports, name, entry->json, &entry->spec);
		if (r < 0)
			return fail_in_entry(r, documents, i);
	}
	vm_entries_plan(entries);
	for (size_t i = 0; i < documents->nr; i++) {
		const int r = vm_entries_derive(entries, &entries->items[i]);

		if (r < 0)
			return fail_in_entry(r, documents, i);
	}
	return 0;
}

/* Plans the NICs that the list does not have, but whose VMs it changes. */
static int plan_unlisted_nics(struct vm_entries *entries, struct plans *plans)
{
	const struct vport_editor *editor = entries->editor;
	const struct vm_vports nics = vm_entries_unlisted(entries);
	bool is_planned[DFW_MAX_VPORTS] = {};
	int r = 0;

	for (size_t i = 0; i < plans->nr; i++)
		if (plans->list[i].vport)
			is_planned[plans->list[i].vport->slot] = true;
	for (size_t i = 0; i < nics.nr && r == 0; i++) {
		struct plan plan = {.vport = nics.items[i]};

		if (is_planned[plan.vport->slot])
			continue;
		plan.spec = spec_copy(plan.vport->spec);
		plans->list[plans->nr++] = plan;
		r = vm_entries_derive_unlisted(entries, plan.spec);
		if (r == 0)
			r = vport_may_change(plan.vport, plan.spec);
		if (r == 0 && editor->cluster_member)
			r = spec_check_entry(plan.spec, plan.vport->spec);
	}
	return r;
}

static int make_plans(struct vport_editor *editor, const struct vport_list *list,
		      struct plans *plans)
{
	const struct vport_document_list *entries = &list->request->vports;
	_cleanup_(vm_entries_free) struct vm_entries read = {.editor = editor};
	int r;

	if (entries->nr > DFW_MAX_VPORTS)
		return fail(-ENOSPC, "a host can have at most %d vports: the list has %zu",
			    DFW_MAX_VPORTS, entries->nr);
	plans->index = must_have(calloc(1, sizeof(*plans->index)));
	plans->list = must_have(calloc(entries->nr + editor->vports->nr + 1, sizeof(*plans->list)));
	r = read_entries(entries, &read);
	if (r < 0)
		return r;
	for (size_t i = 0; i < entries->nr; i++) {
		r = plan_entry(editor, list, &read.items[i], plans);
		if (r < 0)
			return fail_in_entry(r, entries, i);
	}
	if (list->request->prune)
		r = plan_removals(editor->vports, list, plans);
	if (r < 0)
		return r;
	return plan_unlisted_nics(&read, plans);
}

static int pass_gate(const struct vport_editor *editor, const struct plans *plans,
		     const struct vport_apply_arguments *request)
{
	_cleanup_free_ struct proposed_vport *vports =
		must_have(calloc(plans->nr + 1, sizeof(*vports)));
	const struct proposed_change change = {.vports = vports,
					       .nr_vports = plans->nr,
					       .is_list = !request->if_match,
					       .undone = plans->drift.undone};

	for (size_t i = 0; i < plans->nr; i++) {
		vports[i].spec = plans->list[i].spec;
		if (plans->list[i].vport)
			vports[i].old = plans->list[i].vport->spec;
	}
	return change_gate(editor, &change, request->force);
}

/* Names the vports that will be added, changed and removed. */
static void report_plans(const struct plans *plans, struct arena *arena,
			 struct vport_apply_result *result)
{
	for (size_t i = 0; i < plans->nr; i++) {
		const struct plan *plan = &plans->list[i];

		if (!plan->spec)
			*list_push(arena, &result->removed) =
				arena_strdup(arena, plan->vport->spec->name);
		else if (plan->vport)
			*list_push(arena, &result->changed) = arena_strdup(arena, plan->spec->name);
		else
			*list_push(arena, &result->added) = arena_strdup(arena, plan->spec->name);
	}
	result->unchanged = plans->unchanged;
}

/* ---- Applying the plans ---------------------------------------------------------------------- */

static int add_new(struct vport_editor *editor, struct plans *plans, struct policy_errors *errors)
{
	_cleanup_free_ struct vport_spec **specs =
		must_have(calloc(plans->nr + 1, sizeof(struct vport_spec *)));
	size_t nr = 0;
	int r;

	for (size_t i = 0; i < plans->nr; i++)
		if (!plans->list[i].vport)
			specs[nr++] = TAKE_PTR(plans->list[i].spec);
	r = vports_add(editor, specs, nr, errors);
	/* Free the specs that no vport has taken over. */
	for (size_t i = 0; i < nr; i++)
		spec_free(specs[i]);
	return r;
}

/* `opened` gets the devices that nothing filters any more. */
static int remove_vport(struct vport_editor *editor, struct vport *vport, struct arena *arena,
			struct string_list *opened, struct policy_errors *errors)
{
	char device[DEVICE_NAME_LEN] = "";
	int r;

	if (vport->ifindex)
		strcpy(device, vport->spec->dev);
	vport_forget_migrated(editor, vport->spec->name, vport->spec);
	r = remote_vports_end(editor, vport, errors);
	if (r == 0 && device_is_open(editor->bridge_guard, device))
		*list_push(arena, opened) = arena_strdup(arena, device);
	return r;
}

/* The NICs of a VM change together, unless one gets another MAC, address or device. */
static int change_settings_of_vms(struct vport_editor *editor, struct plans *plans,
				  struct arena *arena, struct policy_errors *errors)
{
	_cleanup_(spec_changes_free) struct spec_changes changes = {};

	for (size_t i = 0; i < plans->nr; i++) {
		struct plan *plan = &plans->list[i];

		if (!plan->vport || !plan->spec ||
		    !vm_entries_keep_nic(plan->vport->spec, plan->spec))
			continue;
		*list_push(arena, &changes) =
			(struct spec_change){TAKE_PTR(plan->vport), TAKE_PTR(plan->spec)};
	}
	if (!changes.nr)
		return 0;
	return vports_set(editor, &changes, errors);
}

static int change_old(struct vport_editor *editor, struct plans *plans, struct arena *arena,
		      struct string_list *opened, struct policy_errors *errors)
{
	int r = change_settings_of_vms(editor, plans, arena, errors);

	for (size_t i = 0; i < plans->nr && r == 0; i++) {
		struct plan *plan = &plans->list[i];

		if (!plan->vport)
			continue;
		if (plan->spec)
			r = vport_set(editor, plan->vport, &plan->spec, errors);
		else
			r = remove_vport(editor, plan->vport, arena, opened, errors);
	}
	return r;
}

/* The list is in force, so a failure only lets the next one be refused in vain. */
static void note_listed(const struct vports *vports, const struct vport_document_list *entries,
			struct list_drift *drift)
{
	struct string_list names = {};

	list_for_each (entry, entries)
		*list_push(drift->arena, &names) = entry->name;
	if (list_drift_save(drift, vports, &names) < 0)
		failure_forget();
}

int vports_apply(struct devices *devices, const struct vport_list *list, struct arena *arena,
		 struct vport_apply_result *result, struct policy_errors *errors)
{
	_cleanup_plans_ struct plans plans = {
		.drift = list_drift_begin(devices->editor->instance->db, arena)};
	int r = make_plans(devices->editor, list, &plans);

	if (r == 0)
		r = pass_gate(devices->editor, &plans, list->request);
	if (r < 0)
		return r;
	report_plans(&plans, arena, result);
	if (list->request->dry_run)
		return 0;
	r = add_new(devices->editor, &plans, errors);
	if (r == 0)
		r = change_old(devices->editor, &plans, arena, &result->opened, errors);
	if (r == 0 && plans.nr)
		r = devices_scan(devices);
	if (r == 0 && !list->request->if_match)
		note_listed(devices->editor->vports, &list->request->vports, &plans.drift);
	return r;
}

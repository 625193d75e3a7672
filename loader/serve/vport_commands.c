// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that add, change and delete the vports of this host. */
#include "common/base/addr.h"
#include "ops/flows/flow_log_gaps.h"
#include "policy/followed.h"
#include "libdfw/model/vports/kept_settings.h"
#include "libdfw/model/etag.h"
#include "libdfw/model/vports/packed_tags.h"
#include "ops/vports/vport_records.h"
#include "ops/policy/readiness.h"
#include "loader/serve/commands.h"
#include "loader/change/adoption.h"
#include "loader/guards/bridge_guard.h"
#include "loader/change/devices.h"
#include "loader/change/enforce.h"
#include "loader/host/host_spec.h"
#include "loader/host/lockout.h"
#include "loader/change/moves.h"
#include "loader/change/remote_vports.h"
#include "loader/change/vms.h"
#include "loader/change/vport_list.h"
#include "loader/state/vports.h"
#include "loader/realise/save.h"
#include "loader/serve/guard_drops.h"
#include "loader/serve/request.h"
#include "loader/serve/vport_commands.h"

#define CONFIRM_SECONDS_MAX 86400

static int no_such_vport(const char *name)
{
	return fail_with(CODED(NO_VPORT, .vport = name));
}

/* Returns the settings of a vport as the API shows them, as a new reference. */
static json_t *settings_of_vport(const struct vport *vport)
{
	_cleanup_json_ json_t *stored = must_have(spec_to_json(vport->spec));

	return must_have(vport_object(stored));
}

int vport_check_etag(const struct dfwd *d, const struct vport_target *target)
{
	_cleanup_json_ json_t *present = NULL;
	const struct vport *vport = vports_find(&d->vports, target->name);

	if (target->if_match && vport) {
		present = settings_of_vport(vport);
		if (target->tenant_etag)
			etag_narrow_to_tenant(present, &type_vport_settings);
	}
	return etag_check(target->if_match, present);
}

/* ---- vport-add and vport-set ----------------------------------------------------------------- */

/* The state of one `vport-add` or `vport-set` request. */
struct edit {
	struct dfwd *d;
	struct arena *arena;
	const struct vport_edit_arguments *arguments;
	const json_t *json; /* the same arguments, for spec_read() */
	struct policy_errors *errors;
	struct audited_request *audited;
	struct vport_edit_answer answer;
};

static void answer_with_vport(struct edit *edit, const struct vport *vport)
{
	edit->answer.attached = vport_has_device(vport);
	edit->answer.awaits_cluster = vport->answer_ns != 0;
}

/* Refuses a device or a MAC that carries the host's own traffic, unless the operator forces it. */
static int check_guest(const struct edit *edit, const struct vport_spec *spec)
{
	const struct vport_update *update = &edit->arguments->update;
	int r = 0;

	if (is_waived(edit->arguments->target.force, CHECK_WRONG_DEVICE) || spec_is_host(spec))
		return 0;
	if (update->dev && update->dev[0])
		r = device_check_guest(&edit->d->vports, update->dev);
	if (r == 0 && (update->dev || update->macs))
		r = device_check_macs(&edit->d->enforcer, spec);
	return r;
}

/* Reads the time within which a vport must be confirmed, or else falls back to monitor mode. The
 * countdown begins if the operator gives a time, or lets a host's unconfirmed vport enforce. */
static int read_confirm_time(struct vport_spec *spec, bool is_new,
			     const struct vport_edit_arguments *arguments)
{
	const bool is_unconfirmed_host = spec_is_host(spec) && !spec->host.confirmed;
	const bool is_to_enforce = arguments->update.mode && !streq(spec->mode, MODE_MONITOR);
	int64_t seconds = spec_is_host(spec) ? HOST_CONFIRM_SECONDS : 0;

	if (arguments->confirm.set)
		seconds = arguments->confirm.value;
	if (seconds < 0 || seconds > CONFIRM_SECONDS_MAX)
		return fail(-EINVAL, "confirm: a commit-confirm lasts a day at most");
	spec->host.asked_s = (uint32_t)seconds;
	spec->host.asked = arguments->confirm.set || (is_unconfirmed_host && is_to_enforce);
	if (spec_is_host(spec))
		return 0;
	if (arguments->confirm.set && (is_new || !streq(arguments->update.mode, MODE_ENFORCE)))
		return fail(-EINVAL,
			    "confirm: a VM's vport takes it only in `vport set --mode enforce`");
	/* Any mode replaces a running commit-confirm. */
	spec->host.asked = arguments->update.mode && (seconds || spec->host.confirm_until_s);
	return 0;
}

/* Puts the request's values into `spec`. `previous` is NULL for a new vport. */
static int read_request(const struct edit *edit, struct vport_spec *spec,
			const struct vport_spec *previous)
{
	int r = spec_read(spec, edit->json);

	if (edit->arguments->update.vm && !edit->arguments->update.vm_id)
		vms_find_id(&edit->d->vports, spec);
	if (r == 0)
		r = read_confirm_time(spec, !previous, edit->arguments);
	if (r == 0 && edit->d->editor.cluster_member)
		r = spec_check_entry(spec, previous);
	return r;
}

/* Serves `vport add --moved` if dfwd has re-created the vport already, because the VM's device came
 * back to this host. The VM's flows may still be on their way, so the vport is changed in place. */
static int confirm_return(struct edit *edit, struct vport *vport)
{
	_cleanup_spec_ struct vport_spec *spec = spec_copy(vport->spec);
	struct dfwd *d = edit->d;
	int r = spec_read(spec, edit->json);

	if (r == 0)
		r = device_find(&d->enforcer, spec);
	if (r == 0 && !vport_equal(&d->vports, spec)) {
		r = spec_check_entry(spec, vport->spec);
		if (r == 0)
			r = check_guest(edit, spec);
		if (r == 0)
			r = remote_vports_conflict(&d->realised.remote, spec, vport->spec);
		if (r == 0)
			r = vport_set(&d->editor, vport, &spec, edit->errors);
	}
	if (r == 0)
		r = moves_confirm_return(&d->editor, vport);
	if (r < 0)
		return r;
	edit->answer.changed = true;
	answer_with_vport(edit, vport);
	return 0;
}

/* Checks a new vport against the host and the cluster, and adds it unless this is a dry run. */
static int add_checked_vport(const struct edit *edit, struct vport_spec **spec)
{
	const struct vport_edit_arguments *arguments = edit->arguments;
	struct dfwd *d = edit->d;
	int r = check_guest(edit, *spec);

	if (r == 0)
		r = remote_vports_conflict(&d->realised.remote, *spec, NULL);
	/* A VM that has moved runs here already. A refusal would leave it without a vport. */
	if (r == 0 && !arguments->moved &&
	    !is_waived_by_name(arguments->target.force, CHECK_LOCKOUT))
		r = lockout_check_vport(&d->editor, NULL, *spec);
	if (r < 0)
		return r;
	if (arguments->target.dry_run)
		return vport_try(&d->editor, NULL, *spec);
	return vport_add(&d->editor, spec, edit->errors);
}

/* Whether an earlier command has added this very vport. One that dfwd has re-created for a
 * returning VM, and that still drops all traffic, does not count. */
static bool is_added_already(const struct dfwd *d, const struct vport_spec *spec)
{
	const struct vport *same = vport_equal(&d->vports, spec);

	return same && !(same->returned && same->spec->released);
}

/* Any host can send a vport here, but none with a device. */
static bool speaks_for_vm(const struct vport *vport)
{
	return vport->ifindex || (!vport->spec->arriving && !EPOCH_HAS_MOVED(vport->spec->epoch));
}

/* Gives a new NIC that is added by hand the tags and the mode on which the VM's other NICs agree,
 * unless the request has its own. */
static int inherit_from_vm(const struct edit *edit, struct vport_spec *spec)
{
	const struct vport_update *given = &edit->arguments->update;
	const char *vm_id = vm_nic_of_spec(edit->arena, spec).vm_id;
	const struct vports *vports = &edit->d->vports;
	LIST_OF(const struct vport_spec *) others = {};
	const struct vport_spec *first;
	bool takes_mode = !given->mode;
	int r = 0;

	if (!spec->vm[0] || spec_follower(spec) || edit->arguments->moved)
		return 0;
	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport_spec *other = vports->list[i]->spec;

		if (speaks_for_vm(vports->list[i]) && !spec_is_host(other) &&
		    !streq(other->name, spec->name) &&
		    streq(vm_nic_of_spec(edit->arena, other).vm_id, vm_id))
			*list_push(edit->arena, &others) = other;
	}
	if (!others.nr)
		return 0;
	first = others.items[0];
	list_for_each (other, &others)
		takes_mode &= streq((*other)->mode, first->mode);
	if (takes_mode)
		strcpy(spec->mode, first->mode);
	if (given->tags || spec->nr_tags)
		return 0;
	for (size_t i = 0; i < first->nr_tags && r == 0; i++) {
		const struct policy_tag *tag = &first->tags[i];
		bool is_common = !begins_with(tag->key, "dfw-");

		list_for_each (other, &others)
			is_common &= streq(tags_get((*other)->tags, (*other)->nr_tags, tag->key),
					   tag->value);
		if (is_common)
			r = spec_add_tag(spec, tag->key, tag->value);
	}
	if (r == 0 && edit->d->editor.cluster_member)
		r = spec_check_entry(spec, NULL);
	return r;
}

static int add_vport(struct edit *edit)
{
	const struct vport_edit_arguments *arguments = edit->arguments;
	_cleanup_spec_ struct vport_spec *spec = must_have(spec_new());
	struct dfwd *d = edit->d;
	struct vport *vport;
	bool was_here_before;
	int r;

	if (arguments->moved && arguments->target.dry_run)
		return fail(-EINVAL, "moved: the arrival of a VM has no dry run");
	r = spec_set_name(spec, arguments->target.name);
	if (r == 0 && arguments->moved)
		r = moves_inherit(&d->editor, spec);
	if (r < 0)
		return r;
	vport = vports_find_uuid(&d->vports, spec->uuid);
	if (vport && vport->returned)
		return confirm_return(edit, vport);

	r = read_request(edit, spec, NULL);
	if (r == 0)
		r = device_find(&d->enforcer, spec);
	if (r == 0 && !is_added_already(d, spec))
		r = inherit_from_vm(edit, spec);
	if (r < 0)
		return r;
	if (arguments->adopt.set)
		spec->adopt_seconds = (uint32_t)arguments->adopt.value;
	was_here_before = arguments->moved && migrated_of_uuid(&d->vports.migrated, spec->uuid);
	edit->answer.changed = !is_added_already(d, spec);
	if (edit->answer.changed)
		r = add_checked_vport(edit, &spec);
	if (r < 0 || arguments->target.dry_run)
		return r;

	vport = vports_find(&d->vports, arguments->target.name);
	vport->returned = was_here_before && vport->config.flags & DFW_VPORT_HELD;
	if (arguments->moved)
		moves_vm_came(&d->editor, vport);
	/* A pod starts as soon as this reply arrives. So first update the rules that block devices
	 * without a vport, or they could drop its first packet. */
	if (vport->ifindex && spec_follower(vport->spec))
		bridge_guard_refresh(&d->bridge_guard);
	answer_with_vport(edit, vport);
	return 0;
}

/* Removes these learned addresses, or "all". The vport learns them again if the VM uses them. */
static int forget_learned(struct vport_spec *spec, const struct string_list *addresses)
{
	list_for_each (text, addresses) {
		struct dfw_addr address;

		if (streq(*text, "all")) {
			spec->nr_learned = 0;
			spec_derive_addresses(spec);
			continue;
		}
		if (addr_parse(*text, &address) < 0 || !spec_has_learned(spec, &address))
			return fail(-EINVAL, "forget: vport %s has not learned \"%s\"", spec->name,
				    *text);
		spec_forget(spec, &address);
	}
	return 0;
}

/* A bare --force releases a running VM's device only if it need not waive another check. */
static int check_release(const struct edit *edit, const struct vport *vport,
			 const struct vport_spec *spec)
{
	struct force force = edit->arguments->target.force;

	if (force.checks == CHECKS_UNNAMED && device_check_guest(&edit->d->vports, spec->dev) == 0)
		force.checks = CHECK_RUNNING_VM;
	return vport_check_release(vport, spec, force);
}

/* Serves `--learn`. The VM keeps its addresses for as long as it answers for them. */
static int unpin_addresses(const struct policy *policy, struct vport_spec *spec)
{
	_cleanup_spec_ struct vport_spec *given = spec_copy(spec);

	for (size_t i = 0; i < spec->nr_ips; i++)
		if (spec->ips[i].bits)
			return fail(-EINVAL,
				    "learn: vport %s has a prefix, which cannot be learned; remove "
				    "it, or give it by --shared-ip",
				    spec->name);
	spec->nr_ips = 0;
	spec->predates_learning = false;
	spec_derive_addresses(spec);
	if (policy && !spec_learns(spec, policy))
		return fail(-EINVAL, "learn: the profile of vport %s has `learn-addresses off`",
			    spec->name);
	for (size_t i = 0; i < given->nr_addresses - given->nr_learned; i++)
		spec_learn(spec, &given->addresses[i]);
	return 0;
}

/* A guest has a link-local address long before the one that it works with. */
static bool has_learned_beyond_link(const struct vport_spec *spec)
{
	for (size_t i = 0; i < spec->nr_learned; i++)
		if (!addr_is_link_local6(&spec->learned[i]))
			return true;
	return false;
}

/* Turns learned addresses into given ones, or the reverse, as the request says. */
static int convert_addresses(const struct edit *edit, struct vport_spec *spec,
			     const struct vport_spec *previous)
{
	const struct vport_edit_arguments *arguments = edit->arguments;
	const struct string_list *ips = arguments->update.ips;
	const struct policy *policy = edit->d->realised.policy;
	const bool adds_address = ips && ips->nr && ips->items[0][0] == '+';
	const bool ends_learning = spec_learns(previous, policy) && !spec_learns(spec, policy);

	if (arguments->pin && arguments->learn)
		return fail(-EINVAL, "pin and learn are opposites: use one of the two");
	if ((arguments->pin || arguments->learn) && spec_is_host(spec))
		return fail(-EINVAL, "vport %s is a host's own, and follows its devices' addresses",
			    spec->name);
	if (arguments->learn)
		return unpin_addresses(policy, spec);
	if (arguments->pin && !has_learned_beyond_link(spec) && !spec->nr_ips)
		return fail(
			-EINVAL,
			"pin: vport %s has not learned an address yet, apart from link-local ones",
			spec->name);
	/* Adding one address must not take the others away. */
	if (!arguments->pin && !(adds_address && ends_learning))
		return 0;
	if (arguments->pin && spec_keep_learned(spec) < 0)
		return -EINVAL;
	spec_pin(spec);
	if (edit->d->editor.cluster_member)
		return spec_check_entry(spec, previous);
	return 0;
}

/* Checks a change against the host and the cluster, and makes it unless this is a dry run. */
static int set_checked_vport(const struct edit *edit, struct vport *vport, struct vport_spec **spec)
{
	_cleanup_json_ json_t *before = NULL, *after = NULL;
	struct dfwd *d = edit->d;
	int r = vport_may_change(vport, *spec);

	if (r == 0)
		r = vport_check_quarantine(vport, *spec);
	if (r == 0)
		r = check_guest(edit, *spec);
	if (r == 0)
		r = remote_vports_conflict(&d->realised.remote, *spec, vport->spec);
	if (r == 0 && !is_waived_by_name(edit->arguments->target.force, CHECK_LOCKOUT))
		r = lockout_check_vport(&d->editor, vport->spec, *spec);
	if (r == 0)
		r = check_release(edit, vport, *spec);
	if (r < 0)
		return r;
	if (edit->arguments->target.dry_run)
		return vport_try(&d->editor, vport, *spec);
	before = settings_of_vport(vport);
	r = vport_set(&d->editor, vport, spec, edit->errors);
	after = settings_of_vport(vport);
	audit_add_changes(edit->audited, before, after);
	return r;
}

static int set_vport(struct edit *edit)
{
	const struct vport_edit_arguments *arguments = edit->arguments;
	struct dfwd *d = edit->d;
	struct vport *vport = vports_find(&d->vports, arguments->target.name);
	_cleanup_spec_ struct vport_spec *spec = NULL;
	const char *previous_device;
	int r;

	if (!vport)
		return no_such_vport(arguments->target.name);
	previous_device = arena_strdup(edit->arena, vport->spec->dev);
	spec = spec_copy(vport->spec);
	r = read_request(edit, spec, vport->spec);
	if (r == 0 && (arguments->update.dev || arguments->update.macs))
		r = device_find(&d->enforcer, spec);
	if (r == 0 && arguments->forget)
		r = forget_learned(spec, arguments->forget);
	if (r == 0)
		r = convert_addresses(edit, spec, vport->spec);
	if (r < 0)
		return r;

	edit->answer.changed = arguments->forget || spec->host.asked ||
			       !vport_equal(&d->vports, spec) ||
			       spec->predates_learning != vport->spec->predates_learning;
	if (edit->answer.changed)
		r = set_checked_vport(edit, vport, &spec);
	if (r == 0 && arguments->adopt.set && !arguments->target.dry_run)
		r = adoption_begin(&d->vports, vport, (uint32_t)arguments->adopt.value);
	edit->answer.changed |= arguments->adopt.set;
	if (r < 0)
		return r;
	answer_with_vport(edit, vport);
	if (!streq(previous_device, vport->spec->dev) &&
	    device_is_open(&d->bridge_guard, previous_device))
		edit->answer.opened = previous_device;
	return 0;
}

/* Stands in for DFWD_SERVES(), since dfwd's answer is not yet the result of these two operations:
 * the caller makes that by reading the vport from the kernel. */
static int serve_edit(struct dfwd *d, const json_t *json, struct reply *reply,
		      int (*handler)(struct edit *edit))
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_edit_arguments arguments;
	struct edit edit = {.d = d,
			    .arena = &arena,
			    .arguments = &arguments,
			    .json = json,
			    .audited = &reply->call->audited,
			    .errors = &reply->errors};
	int r = record_decode(vport_edit_arguments, json, &arena, &arguments);

	if (r == 0 && (arguments.adopt.value < 0 || arguments.adopt.value > INT32_MAX))
		return fail(-EINVAL, "adopt: must be between 0 and %d seconds", INT32_MAX);
	if (r == 0)
		r = vport_check_etag(d, &arguments.target);
	if (r == 0)
		r = handler(&edit);
	if (r >= 0)
		reply->result = record_encode(vport_edit_answer, &edit.answer);
	return r;
}

int serve_vport_add(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return serve_edit(d, arguments, reply, add_vport);
}

int serve_vport_set(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return serve_edit(d, arguments, reply, set_vport);
}

/* ---- vport-confirm, vport-del and vport-open ------------------------------------------------- */

static int confirm_vport(const struct dfwd_request *request, struct arena *arena,
			 const struct vport_confirm_arguments *arguments,
			 struct vport_confirmation *result)
{
	struct vport *vport = vports_find(&request->d->vports, arguments->name);

	(void)arena;
	if (!vport)
		return no_such_vport(arguments->name);
	result->name = arguments->name;
	result->changed = vport->spec->host.confirm_until_s != 0;
	return own_host_confirm(&request->d->editor, vport, &request->reply->errors);
}
DFWD_SERVES(vport_confirm, confirm_vport);

static int list_monitored(const struct dfwd_request *request, struct arena *arena,
			  const struct monitored_query *query, struct monitored_vport_list *result)
{
	const uint32_t now_s = confirm_clock_s();

	for (size_t i = 0; i < request->d->vports.nr; i++) {
		const struct vport *vport = request->d->vports.list[i];
		const uint32_t left_s = MAX(vport->config.confirm_until_s, now_s) - now_s;

		if (vport->config.flags & DFW_VPORT_MONITOR && !vport->spec->arriving &&
		    (left_s || !query->unconfirmed))
			*list_push(arena, result) =
				(struct monitored_vport){.vport = vport->spec->name,
							 .vm = vport->spec->vm,
							 .vm_id = vport->spec->vm_id,
							 .confirm_left_s = left_s};
	}
	if (result->nr && !query->unconfirmed)
		guard_drops_find(&request->d->vports, arena, result);
	return 0;
}
DFWD_SERVES(monitored_vports, list_monitored);

/* Checks that the vport may go, and deletes it unless this is a dry run. */
static int delete_checked_vport(const struct dfwd_request *request,
				const struct vport_target *target, struct vport *vport)
{
	struct dfwd *d = request->d;
	int r = vport_must_be_ours(&d->instance, vport);

	if (r == 0 && !is_waived_by_name(target->force, CHECK_QUARANTINE))
		r = vport_check_quarantine(vport, NULL);
	if (r == 0 && !is_waived(target->force, CHECK_LOCKOUT))
		r = lockout_check_vport(&d->editor, vport->spec, NULL);
	if (r < 0 || target->dry_run)
		return r;
	vport_forget_migrated(&d->editor, target->name, vport->spec);
	return remote_vports_end(&d->editor, vport, &request->reply->errors);
}

/* Deletes a vport of this host, or the record that it keeps of a vport that has migrated away. */
static int delete_vport(const struct dfwd_request *request, struct arena *arena,
			const struct vport_target *target, struct vport_deletion *result)
{
	struct dfwd *d = request->d;
	struct vport *vport = vports_find(&d->vports, target->name);
	int r = vport_check_etag(d, target);

	if (r < 0)
		return r;
	if (vport) {
		if (spec_is_host(vport->spec))
			result->type = TYPE_HOST;
		if (vport_has_device(vport))
			result->device = arena_strdup(arena, vport->spec->dev);
		r = delete_checked_vport(request, target, vport);
	} else if (target->dry_run || !vport_forget_migrated(&d->editor, target->name, NULL)) {
		r = no_such_vport(target->name);
	}
	if (r < 0)
		return r;
	result->deleted = target->name;
	result->open = streq(result->device, ALL_DEVICES) ||
		       device_is_open(&d->bridge_guard, string_or(result->device, ""));
	return 0;
}
DFWD_SERVES(vport_del, delete_vport);

/* Inspects the devices that have changed, and some others in turn. Then lists the vports whose
 * traffic is known to pass unfiltered. */
static int find_open_vports(const struct dfwd_request *request, struct arena *arena,
			    const struct empty *arguments, struct vport_inspection *result)
{
	struct dfwd *d = request->d;

	(void)arguments;
	inspect_vports(&d->enforcer);
	for (size_t i = 0; i < d->vports.nr; i++) {
		const struct vport *vport = d->vports.list[i];

		if (vport->open != OPEN_NOT)
			*list_push(arena, &result->vports) = (struct unfiltered_vport){
				.name = vport->spec->name, .open = vport->open};
	}
	return 0;
}
DFWD_SERVES(vport_open, find_open_vports);

/* ---- vport-apply ----------------------------------------------------------------------------- */

static int apply_list(const struct dfwd_request *request, struct arena *arena,
		      const struct vport_list *list, struct vport_apply_result *result)
{
	const struct vport_document_list *vports = &list->request->vports;

	if (list->request->if_match) {
		int r;

		if (vports->nr != 1 || !vports->items[0].name)
			return fail(-EINVAL,
				    "an ETag belongs to one vport, so the list must have just one");
		r = vport_check_etag(request->d,
				     &(struct vport_target){.name = vports->items[0].name,
							    .if_match = list->request->if_match});
		if (r < 0)
			return r;
	}
	return vports_apply(&request->d->devices, list, arena, result, &request->reply->errors);
}

static int apply_given_list(const struct dfwd_request *request, struct arena *arena,
			    const struct vport_apply_arguments *arguments,
			    struct vport_apply_result *result)
{
	const struct vport_list list = {.request = arguments,
					.forwarded = request->reply->from != NULL};

	return apply_list(request, arena, &list, result);
}
DFWD_SERVES(apply_here, apply_given_list);

/* ---- inventory ------------------------------------------------------------------------------- */

/* A host's own vport monitors until the operator confirms that it may enforce. */
static void add_mode(struct arena *arena, struct string_map *modes, const char *vport,
		     const char *mode, bool awaits_operator)
{
	if (awaits_operator)
		mode = MODE_MONITOR;
	if (mode[0])
		*list_push(arena, modes) = (struct string_entry){vport, mode};
}

static int list_inventory(const struct dfwd_request *request, struct arena *arena,
			  const struct empty *arguments, struct inventory_result *result)
{
	const struct dfwd *d = request->d;
	const struct vport_spec **specs = arena_new(arena, const struct vport_spec *, d->vports.nr);

	(void)arguments;
	for (size_t i = 0; i < d->realised.remote.nr; i++) {
		const struct remote_vport *remote = d->realised.remote.list[i];
		const bool monitors = json_is_true(json_object_get(remote->json, "monitoring"));

		add_mode(arena, &result->modes, remote->vport.name,
			 json_text_or(remote->json, "mode", ""), remote->is_host && monitors);
	}
	for (size_t i = 0; i < d->vports.nr; i++) {
		const struct vport_spec *spec = d->vports.list[i]->spec;

		specs[i] = spec;
		add_mode(arena, &result->modes, spec->name, spec->mode,
			 spec_is_host(spec) &&
				 (!spec->host.confirmed || spec->host.confirm_until_s));
	}
	result->vports = inventory_pack(arena, specs, d->vports.nr, &d->realised.remote);
	result->management = d->instance.config.management;
	return 0;
}
DFWD_SERVES(inventory, list_inventory);

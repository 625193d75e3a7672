// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "api/model/packed_tags.h"
#include "addr.h"
#include "api/model/etag.h"
#include "api/model/policy_members.h"
#include "api/model/tokens.h"
#include "api/ops/status_records.h"
#include "api/ops/proxied.h"
#include "api/ops/operation.h"
#include "cluster_link.h"
#include "commands.h"
#include "api/control/audit_log.h"
#include "api/control/control.h"
#include "api/model/bundle.h"
#include "api/pins/drop_log.h"
#include "api/pins/event_text.h"
#include "file.h"
#include "json.h"
#include "policy.h"
#include "loader/change/bridge_guard.h"
#include "loader/change/staged_policy.h"
#include "loader/change/devices.h"
#include "loader/change/enforce.h"
#include "loader/change/groups.h"
#include "loader/change/lockout.h"
#include "loader/change/moves.h"
#include "loader/change/policies.h"
#include "loader/change/remote_vports.h"
#include "loader/change/uplinks.h"
#include "loader/change/vport_list.h"
#include "loader/change/vport_editor.h"
#include "loader/kernel/attach.h"
#include "loader/kernel/blocker.h"
#include "loader/kernel/maps.h"
#include "loader/realise/drift.h"
#include "loader/state/listener.h"
#include "loader/state/rule_stats.h"
#include "loader/state/vports.h"
#include "loader/state/commit_confirm.h"
#include "log.h"
#include "request.h"
#include "api/pins/view_pins.h"

#define MS_NS	 1000000
#define LEAVE_MS 200 /* how long a last reply has to get out */

/* ---- vport-* --------------------------------------------------------------------------------- */

static json_t *vport_status_json(const struct vport *vport)
{
	json_t *json = spec_to_json(vport->spec);

	json_object_set_new(json, "slot", json_integer(vport->slot));
	json_object_set_new(json, "ifindex", json_integer(vport->ifindex));
	json_object_set_new(json, "attached", json_boolean(vport->ifindex));
	json_object_set_new(json, "asks", json_boolean(vport->answer_ns));
	json_object_set_new(json, "ready", json_boolean(vport->config.flags & DFW_VPORT_READY));
	return json;
}

static int find_named_vport(struct dfwd *d, const json_t *arguments, struct vport **vport)
{
	const char *name = json_text(arguments, "name");

	*vport = name ? vports_find(&d->vports, name) : NULL;
	if (*vport)
		return 0;
	return fail(-EINVAL, "there is no vport \"%s\"", name ? name : "");
}

static bool only_tries(const json_t *arguments)
{
	return json_is_true(json_object_get(arguments, "dry_run"));
}

static bool is_forced(const json_t *arguments)
{
	return json_is_true(json_object_get(arguments, "force"));
}

/* Checks "if_match" against the vport of "name", or the only one of "vports". */
static int check_vport_match(const struct dfwd *d, const json_t *arguments)
{
	const json_t *list = json_object_get(arguments, "vports");
	const char *name = json_text(list ? json_array_get(list, 0) : arguments, "name");
	_cleanup_json_ json_t *stored = NULL, *present = NULL;
	const struct vport *vport;

	if (!json_text(arguments, "if_match"))
		return 0;
	if (!name || json_array_size(list) > 1)
		return fail(-EINVAL,
			    "an ETag belongs to one vport, so the list must have just one");
	vport = vports_find(&d->vports, name);
	if (vport && !(present = vport_object(stored = spec_to_json(vport->spec))))
		return -ENOMEM;
	return etag_check(json_text(arguments, "if_match"), present);
}

static json_t *changed_json(const struct vport *vport, bool changed)
{
	json_t *json = vport_status_json(vport);

	json_object_set_new(json, "changed", json_boolean(changed));
	return json;
}

/* Checks that the given device and MACs are a guest's, unless the operator says "force". */
static int check_guest(struct dfwd *d, const struct vport_spec *spec, const json_t *arguments)
{
	const char *dev = json_text(arguments, "dev");
	int r;

	if (is_forced(arguments) || spec_is_host(spec))
		return 0;
	r = dev && dev[0] ? device_check_guest(&d->vports, dev) : 0;
	return r == 0 && (dev || json_object_get(arguments, "macs"))
		       ? device_check_macs(&d->enforcer, spec)
		       : r;
}

/* "confirm" asks for a commit-confirm. So does "mode" for a host's vport that is not confirmed. */
static int read_confirm_time(struct vport_spec *spec, const json_t *arguments)
{
	const bool given = json_is_integer(json_object_get(arguments, "confirm"));
	const json_int_t seconds = given ? json_number(arguments, "confirm") : HOST_CONFIRM_SECONDS;

	if (seconds < 0 || seconds > 86400)
		return fail(-EINVAL, "confirm: a commit-confirm lasts a day at most");
	spec->host.asked_s = (uint32_t)seconds;
	spec->host.asked =
		given || (spec_is_host(spec) && !spec->host.confirmed &&
			  json_text(arguments, "mode") && strcmp(spec->mode, MODE_MONITOR) != 0);
	return 0;
}

/* `vport add --moved` for a vport that has returned by itself. Its flows may be on their way. */
static int confirm_return(struct dfwd *d, struct vport *vport, const json_t *arguments,
			  struct reply *reply)
{
	_cleanup_spec_ struct vport_spec *spec = spec_copy(vport->spec);
	int r = spec ? spec_read(spec, arguments) ?: device_find(&d->enforcer, spec) : -ENOMEM;

	if (r == 0 && !vport_equal(&d->vports, spec))
		r = spec_check_entry(spec, vport->spec)
			    ?: check_guest(d, spec, arguments)
			    ?: remote_vports_conflict(&d->realised.remote, spec, vport->spec)
			    ?: vport_set(&d->editor, vport, &spec, &reply->errors);
	r = r ?: moves_confirm_return(&d->editor, vport);
	if (r == 0)
		reply->result = changed_json(vport, true);
	return r;
}

static int add_checked_vport(struct dfwd *d, struct vport_spec **spec, const json_t *arguments,
			     struct reply *reply)
{
	/* A VM that has moved runs here already. A refusal would leave it without a vport. */
	const bool moved = json_is_true(json_object_get(arguments, "moved"));
	int r = check_guest(d, *spec, arguments);

	if (r == 0)
		r = remote_vports_conflict(&d->realised.remote, *spec, NULL);
	if (r == 0 && !moved && !is_forced(arguments))
		r = lockout_check_vport(&d->editor, NULL, *spec);
	if (r < 0)
		return r;
	if (only_tries(arguments))
		return vport_try(&d->editor, NULL, *spec);
	return vport_add(&d->editor, spec, &reply->errors);
}

static int serve_vport_add(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	_cleanup_spec_ struct vport_spec *spec = spec_new();
	char name[DFW_VPORT_NAME_LEN];
	const bool moved = json_is_true(json_object_get(arguments, "moved"));
	struct vport *vport;
	bool changed, returns;
	int r;

	if (!spec)
		return fail_errno(-ENOMEM, "vport-add");
	if (moved && only_tries(arguments))
		return fail(-EINVAL, "moved: the arrival of a VM has no dry run");
	r = spec_set_name(spec, json_text(arguments, "name"));
	if (r == 0 && moved)
		r = moves_inherit(&d->editor, spec);
	vport = r == 0 ? vports_find_uuid(&d->vports, spec->uuid) : NULL;
	if (vport && vport->returned)
		return confirm_return(d, vport, arguments, reply);
	if (r == 0)
		r = spec_read(spec, arguments) ?: read_confirm_time(spec, arguments);
	if (r == 0 && d->editor.cluster_member)
		r = spec_check_entry(spec, NULL);
	if (r == 0)
		r = device_find(&d->enforcer, spec);
	if (r < 0)
		return r;
	strcpy(name, spec->name);
	if (json_object_get(arguments, "adopt"))
		spec->adopt_seconds = (uint32_t)json_number(arguments, "adopt");
	vport = vports_find(&d->vports, name);
	returns = moved && migrated_of_uuid(&d->vports.migrated, spec->uuid);
	/* No command has added a vport that is held since its return. */
	changed = !vport_equal(&d->vports, spec) ||
		  (vport && vport->returned && vport->spec->released);
	if (changed)
		r = add_checked_vport(d, &spec, arguments, reply);
	if (r == 0 && only_tries(arguments))
		reply->result = json_pack("{s:b}", "changed", changed);
	if (r < 0 || only_tries(arguments))
		return r;
	vport = vports_find(&d->vports, name);
	vport->returned = returns && vport->config.flags & DFW_VPORT_HELD;
	if (moved)
		moves_vm_came(&d->editor, vport);
	reply->result = changed_json(vport, changed);
	return 0;
}

/* "forget": learned addresses, or ["all"]. The VM may have them again, if it uses them. */
static int forget_learned(struct vport_spec *spec, const json_t *addresses)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (addresses, i, entry) {
		const char *text = json_string_value(entry);
		struct dfw_addr address;

		if (text && strcmp(text, "all") == 0) {
			spec->nr_learned = 0;
			spec_derive_addresses(spec);
		} else if (!text || addr_parse(text, &address) < 0 ||
			   !spec_has_learned(spec, &address)) {
			return fail(-EINVAL, "forget: vport %s has not learned \"%s\"", spec->name,
				    text ? text : "");
		} else {
			spec_forget(spec, &address);
		}
	}
	return 0;
}

/* The VM may be the one from which operators log in to the hosts. */
static int check_quarantine(const struct dfwd *d, const struct vport *vport, bool on)
{
	_cleanup_spec_ struct vport_spec *spec = spec_copy(vport->spec);
	int r;

	if (!spec)
		return -ENOMEM;
	r = spec_quarantine(spec, on);
	if (r < 0)
		return r;
	return lockout_check_vport(&d->editor, vport->spec, spec);
}

static int set_quarantine(struct dfwd *d, const json_t *arguments, bool on, struct reply *reply)
{
	struct vport *vport;
	int r = find_named_vport(d, arguments, &vport);

	if (r < 0)
		return r;
	if (vport->config.flags & DFW_VPORT_HELD && (!d->vports.restored || vport->spec->arriving))
		return fail(-EBUSY,
			    "vport %s is held here, as in a live migration: name its owner with "
			    "--host, or try again",
			    vport->spec->name);
	if (!is_forced(arguments) && spec_is_quarantined(vport->spec) != on)
		r = check_quarantine(d, vport, on);
	if (r < 0)
		return r;
	reply->result = json_pack("{s:s, s:b, s:b}", "name", vport->spec->name, "quarantined", on,
				  "changed", spec_is_quarantined(vport->spec) != on);
	return only_tries(arguments) ? 0 : vport_quarantine(&d->editor, vport, on, &reply->errors);
}

static int serve_quarantine(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return set_quarantine(d, arguments, true, reply);
}

static int serve_unquarantine(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return set_quarantine(d, arguments, false, reply);
}

static int serve_vport_set(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	char device[DEVICE_NAME_LEN];
	struct vport *vport;
	int r = find_named_vport(d, arguments, &vport);

	if (r < 0)
		return r;
	strcpy(device, vport->spec->dev);
	spec = spec_copy(vport->spec);
	if (!spec)
		return fail_errno(-ENOMEM, "vport-set");
	r = spec_read(spec, arguments) ?: read_confirm_time(spec, arguments);
	if (r == 0 && d->editor.cluster_member)
		r = spec_check_entry(spec, vport->spec);
	if (r == 0 && (json_object_get(arguments, "dev") || json_object_get(arguments, "macs")))
		r = device_find(&d->enforcer, spec);
	if (r == 0)
		r = forget_learned(spec, json_object_get(arguments, "forget"));
	if (r == 0 && !json_object_get(arguments, "forget") && !spec->host.asked &&
	    vport_equal(&d->vports, spec)) {
		reply->result = changed_json(vport, false);
		return 0;
	}
	if (r == 0)
		r = vport_may_change(vport, spec) ?: check_guest(d, spec, arguments);
	if (r == 0)
		r = remote_vports_conflict(&d->realised.remote, spec, vport->spec);
	if (r == 0 && !is_forced(arguments))
		r = lockout_check_vport(&d->editor, vport->spec, spec);
	if (r == 0)
		r = only_tries(arguments) ? vport_try(&d->editor, vport, spec)
					  : vport_set(&d->editor, vport, &spec, &reply->errors);
	if (r < 0)
		return r;
	reply->result = changed_json(vport, true);
	if (strcmp(device, vport->spec->dev) != 0 && device_is_open(&d->bridge_guard, device))
		json_object_set_new(reply->result, "opened", json_string(device));
	return r;
}

static int serve_vport_confirm(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	struct vport *vport;
	int r = find_named_vport(d, arguments, &vport);

	if (r < 0)
		return r;
	reply->result = json_pack("{s:s, s:b}", "name", vport->spec->name, "changed",
				  !vport->spec->host.confirmed);
	return own_host_confirm(&d->editor, vport, &reply->errors);
}

static int serve_vport_del(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	char device[DEVICE_NAME_LEN] = "";
	const char *name = json_text_or(arguments, "name", "");
	struct vport *vport = vports_find(&d->vports, name);
	const char *type = vport && spec_is_host(vport->spec) ? TYPE_HOST : NULL;
	const bool dry = only_tries(arguments);
	int r = vport ? vport_must_be_ours(&d->instance, vport) : 0;

	if (r == 0 && vport && !is_forced(arguments))
		r = lockout_check_vport(&d->editor, vport->spec, NULL);
	if (r < 0)
		return r;
	if ((dry || !vport_forget_migrated(&d->editor, name, vport ? vport->spec : NULL)) && !vport)
		return find_named_vport(d, arguments, &vport);
	if (vport && vport->ifindex)
		strcpy(device, vport->spec->dev);
	if (vport && !dry)
		r = remote_vports_end(&d->editor, vport, &reply->errors);
	if (r == 0)
		reply->result = json_pack("{s:O, s:s?, s:b, s:s*}", "deleted",
					  json_object_get(arguments, "name"), "device",
					  device[0] ? device : NULL, "open",
					  device_is_open(&d->bridge_guard, device), "type", type);
	return r;
}

static int apply_vport_list(struct dfwd *d, const json_t *arguments, bool forwarded,
			    struct reply *reply)
{
	const struct vport_list list = {
		.entries = json_object_get(arguments, "vports"),
		.prune = json_is_true(json_object_get(arguments, "prune")),
		.dry_run = only_tries(arguments),
		.force = is_forced(arguments),
		.forwarded = forwarded,
	};

	return vports_apply(&d->devices, &list, &reply->result, &reply->errors);
}

static int serve_apply_here(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return apply_vport_list(d, arguments, false, reply);
}

static int serve_apply_part(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	_cleanup_json_ json_t *whole = NULL;
	_cleanup_arena_ struct arena arena = {};
	struct request_part part;
	int r = record_decode(request_part, arguments, &arena, &part);

	if (r == 0)
		r = staged_policy_gather(&part, reply->untrusted, &whole);
	if (r < 0 || !whole)
		return r;
	return operation_check(OPERATION(apply_here), whole)
		       ?: check_vport_match(d, whole)
		       ?: apply_vport_list(d, whole, true, reply);
}

static int serve_vport_open(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	(void)arguments;
	inspect_vports(&d->enforcer);
	reply->result = json_pack("{s:o}", "vports", open_vports_json(&d->vports));
	return 0;
}

/* ---- group-* --------------------------------------------------------------------------------- */

static int check_members(const struct dfwd *d, const json_t *arguments,
			 const struct prefix_list *list, enum members_action action)
{
	const struct proposed_change change = {
		.group = json_text(arguments, "name"), .members = list, .action = action};

	if (is_forced(arguments))
		return 0;
	return lockout_check(&d->editor, &change);
}

static int change_group(struct dfwd *d, const json_t *arguments, bool in, struct reply *reply)
{
	const char *name = json_text(arguments, "name");
	const json_int_t seconds = json_number(arguments, "seconds");
	const bool lenient = !in && json_is_true(json_object_get(arguments, "recorded"));
	const int64_t now = groups_time(&d->realised);
	const struct prefix_list *members = members_of(&d->realised.members, name);
	_cleanup_prefixes_ struct prefix_list list = {};
	size_t nr = 0, changed, permanent = 0;
	int r = prefix_list_read(&list, json_object_get(arguments, "members"), GROUP_MEMBERS_MAX);

	if (r < 0)
		return r;
	if (list.nr == 0)
		return fail(-EINVAL, "must name a group and have a list \"members\"");
	if (seconds > UINT32_MAX - now)
		return fail(-EINVAL, "seconds: the time is too long");
	for (size_t i = 0, at = 0; i < list.nr; i++) {
		const struct group_prefix *there = prefix_list_seek(members, &at, &list.items[i]);

		if (in && seconds > 0 && there && !there->until)
			permanent++;
		else if (in && seconds > 0)
			list.items[i].until = (uint32_t)(now + seconds);
		if (there || !lenient)
			list.items[nr++] = list.items[i];
	}
	list.nr = nr;
	r = check_members(d, arguments, &list, in ? MEMBERS_ADD : MEMBERS_REMOVE);
	if (r == 0)
		r = groups_change(&d->realised, name, &list, in, &changed);
	if (r == 0)
		reply->result = json_pack("{s:s, s:I, s:I}", "group", name,
					  in ? "added" : "removed", (json_int_t)changed, "members",
					  (json_int_t)members_of(&d->realised.members, name)->nr);
	if (r == 0 && permanent)
		json_object_set_new(reply->result, "permanent",
				    json_integer((json_int_t)permanent));
	return r;
}

static int serve_members_add(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return change_group(d, arguments, true, reply);
}

static int serve_members_del(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return change_group(d, arguments, false, reply);
}

static int serve_audit_keep(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	char log[NAME_MAX];
	const json_t *entry;
	size_t i;

	if (!reply->from || strchr(reply->from, '/'))
		return fail(-EINVAL, "only another host leaves a copy of its audit log");
	snprintf(log, sizeof(log), AUDIT_COPY "%s", reply->from);
	json_array_foreach (json_object_get(arguments, "entries"), i, entry)
		if (audit_append_to(d->instance.name, log, entry) < 0)
			return fail(-EIO, "cannot write the copy of the audit log");
	return 0;
}

static int serve_members_compare(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	const char *name = json_text(arguments, "name");
	_cleanup_prefixes_ struct prefix_list list = {};
	enum members_action action = MEMBERS_ADD;
	int r = 0;

	if (!members_target(d->realised.policy, name, NULL))
		return fail(-EINVAL, "there is no group \"%s\" in the active policy", name);
	d->realised.trim = true;
	if (json_is_true(json_object_get(arguments, "replace")))
		action = MEMBERS_REPLACE;
	else if (json_is_true(json_object_get(arguments, "remove")))
		action = MEMBERS_REMOVE;
	if (lockout_possible(&d->editor))
		r = prefix_list_read(&list, json_object_get(arguments, "members"),
				     GROUP_MEMBERS_MAX);
	if (r == 0)
		r = check_members(d, arguments, &list, action);
	if (r < 0)
		return r;
	return members_compare(members_of(&d->realised.members, name),
			       json_object_get(arguments, "members"), &reply->result);
}

/* ---- inventory ------------------------------------------------------------------------------- */

static int serve_inventory(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	json_t *specs = json_array();

	(void)arguments;
	for (size_t i = 0; i < d->vports.nr; i++) {
		json_t *spec = spec_to_json(d->vports.list[i]->spec);

		json_object_set_new(spec, "attached", json_boolean(d->vports.list[i]->ifindex));
		json_array_append_new(specs, spec);
	}
	reply->result = json_pack("{s:o, s:o*, s:O*}", "vports", specs, "remote",
				  remote_vports_json(&d->realised.remote), "management",
				  d->instance.config.management);
	return json_array_size(specs) == d->vports.nr ? 0 : -ENOMEM;
}

/* ---- token-add, token-revoke ----------------------------------------------------------------- */

static int serve_token_store(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	char path[PATH_MAX];

	(void)reply;
	return refuse_in_cluster(d)
		       ?: tokens_file_change(state_dir_path(&d->instance, TOKENS_FILE, path),
					     json_text(arguments, "id"),
					     json_object_get(arguments, "token"));
}

/* Its row has no "token". */
static int serve_token_drop(struct dfwd *d, const json_t *arguments, struct reply *reply)
{
	return serve_token_store(d, arguments, reply);
}

/* ---- cluster-leave --------------------------------------------------------------------------- */

static int check_leave(const struct dfwd_request *request, struct arena *arena,
		       const struct empty *arguments, struct empty *result)
{
	(void)arena, (void)arguments, (void)result;
	return lockout_check(&request->d->editor,
			     &(struct proposed_change){.leaves_cluster = true});
}
DFWD_SERVES(leave_check, check_leave);

/* ---- shutdown -------------------------------------------------------------------------------- */

/* Ends enforcement and removes every trace of the instance in the kernel, and its run directory. */
static int instance_detach(struct dfwd *d)
{
	struct instance *instance = &d->instance;
	const struct vports *vports = &d->vports;
	int r = 0, one;

	early_block_pause(&d->early_block);
	rule_stats_flush(vports, d->realised.policy);
	for (size_t i = 0; i < vports->nr; i++) {
		one = vports->list[i]->ifindex ? detach_device(vports->hooks, vports->list[i]) : 0;
		r = r < 0 ? r : one;
	}
	one = uplinks_detach(&d->uplinks);
	r = r < 0 ? r : one;
	if (r == 0)
		r = bridge_guard_end(instance->name, instance->run_dir);
	if (r == 0)
		r = blocker_end(instance->name, instance->run_dir, NULL, NULL);
	if (r == 0)
		r = object_unpin(instance->name);
	if (r == 0)
		r = directory_clear(instance->run_dir, "sync");
	if (r < 0)
		return r;
	instance->detached = true;
	instance->ready = false;
	log_notice("detached: enforcement has ended");
	return 0;
}

static int begin_exit(const struct dfwd_request *request, struct arena *arena,
		      const struct shutdown_arguments *arguments, struct empty *result)
{
	struct dfwd *d = request->d;

	(void)arena, (void)result;
	if (arguments->detach) {
		int r = instance_detach(d);

		if (r < 0)
			return r;
	}
	d->stop = true;
	d->stop_ms = (int64_t)(monotonic_ns() / MS_NS) + LEAVE_MS;
	return 0;
}
DFWD_SERVES(dfwd_exit, begin_exit);

/* ---- All of them ----------------------------------------------------------------------------- */

#define CALLER(name)
#define DFWD(name) int serve_##name(struct dfwd *d, const json_t *arguments, struct reply *reply);
#define DFWSYNCD   CALLER
#define EITHER	   DFWD
#include "api/ops/list.h"

/* The function for each of `operations`; NULL: dfwd does not run it. */
static int (*const served[])(struct dfwd *d, const json_t *arguments, struct reply *reply) = {
#define CALLER(name) NULL,
#define DFWD(name)   serve_##name,
#define DFWSYNCD     CALLER
#define EITHER	     DFWD
#include "api/ops/list.h"
};

static json_t *failed_reply(int r, const struct reply *reply)
{
	enum dfw_status status = r == -EINVAL || r == -EEXIST || r == -EBADMSG || r == -ENOLINK
					 ? DFW_WRONG_INPUT
					 : DFW_FAILED;
	const char *text = failure_text(r);
	json_t *json;

	if (reply->errors.nr)
		text = "the policy has errors; nothing was changed";
	json = json_pack("{s:i, s:s}", "status", status, "error", text);
	if (r == -ENOLINK)
		json_object_set_new(json, "lockout", json_true());
	if (reply->errors.nr)
		json_object_set_new(json, "errors", policy_errors_json(&reply->errors));
	return json;
}

/* Ends a request with the result `r`, and returns its reply. */
static json_t *finish_reply(int r, struct reply *reply)
{
	json_t *json = r < 0 ? failed_reply(r, reply)
			     : json_pack("{s:i, s:o}", "status", DFW_DONE, "result",
					 reply->result ? TAKE_PTR(reply->result) : json_object());

	json_decref(reply->result);
	policy_errors_free(&reply->errors);
	return json;
}

/* Runs the n-th of `operations`. */
static int run_row(struct dfwd *d, size_t n, const json_t *arguments, struct reply *reply)
{
	const struct operation *operation = operations[n];
	_cleanup_json_ json_t *unused = json_object();
	const struct dfw_context context = {
		.instance = d->instance.name, .local = true, .remote = true, .reply = unused};
	const bool charged = reply->untrusted && operation->costly;
	const uint64_t begin_ns = monotonic_ns();
	int r = operation_check(operation, arguments)
			?: check_vport_match(d, arguments)
			?: charged ? time_budget_check(&d->budget)
				   : 0;

	if (r < 0)
		return r;
	r = served[n] ? served[n](d, arguments, reply)
		      : operation->run(&context, arguments, &reply->result);
	if (charged)
		time_budget_charge(&d->budget, begin_ns);
	if (reply->untrusted)
		drops_redact_frames(json_object_get(reply->result, "drops"));
	return r;
}

/* Returns the reply of the n-th of `operations`. A write gets an entry in the audit log. */
static json_t *run_audited(struct dfwd *d, size_t n, const json_t *request, struct reply *reply)
{
	_cleanup_json_ json_t *entry =
		operations[n]->writes ? audit_begin(operation_audit_name(operations[n]), request)
				      : NULL;
	json_t *json =
		finish_reply(run_row(d, n, json_object_get(request, "arguments"), reply), reply);

	if (entry && audit_end(entry, json))
		audit_record(d->instance.name, entry, &d->cluster.audited);
	return json;
}

/* For another host dfwd also runs the rows that a caller runs by itself. */
static json_t *run_request(struct dfwd *d, const json_t *request, bool for_host)
{
	const char *name = json_text_or(request, "command", "");
	const bool runs_for_caller =
		for_host ? operation_for_hosts(name) != NULL : operation_is_proxied(name);
	struct reply reply = {.untrusted = for_host &&
					   !json_is_true(json_object_get(request, "operator")),
			      .from = for_host ? json_text(request, "from") : NULL};

	failure_forget();
	for (size_t i = 0; i < nr_operations; i++) {
		if (strcmp(operations[i]->name, name) != 0)
			continue;
		if (served[i] || (operations[i]->runner == IN_CALLER && runs_for_caller))
			return run_audited(d, i, request, &reply);
	}
	return finish_reply(fail(-EINVAL, "there is no command \"%s\"", name), &reply);
}

json_t *command_run(struct dfwd *d, const json_t *request)
{
	return run_request(d, request, false);
}

json_t *command_run_for_host(struct dfwd *d, const json_t *request)
{
	return run_request(d, request, true);
}

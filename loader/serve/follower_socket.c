// SPDX-License-Identifier: GPL-2.0
/* Serves the socket for followers: dfw-follow processes, which mirror a platform such as
 * Kubernetes. They parse what tenants write, so they get only the operations that they need, and
 * change only the vports, groups and policy files of followers. */
#include <fcntl.h>

#include "libdfw/model/valid_names.h"
#include "libdfw/control/follower_socket.h"
#include "libdfw/model/policy/followed_files.h"
#include "libdfw/model/policy/policy_members.h"
#include "ops/policy/policy_follow.h"
#include "ops/rpc/instance.h"
#include "ops/status/status_records.h"
#include "ops/vports/owner_changes.h"
#include "ops/vports/vport_records.h"
#include "libdfw/store/followed.h"
#include "libdfw/store/policies.h"
#include "libdfw/store/vports.h"
#include "common/base/addr.h"
#include "loader/serve/dfwd.h"
#include "common/base/dict.h"
#include "common/base/file.h"
#include "loader/serve/evadable_denials.h"
#include "loader/serve/follower_socket.h"
#include "loader/services/endpoint_denials.h"
#include "loader/change/staged_policy.h"
#include "policy/language/model.h"
#include "loader/serve/request.h"
#include "loader/vms/withheld_labels.h"

/* ---- Admission ------------------------------------------------------------------------------- */

static int check_followed_vport(const struct dfwd *d, const char *name)
{
	const struct vport *vport = vports_find(&d->vports, name);

	if (!vport || spec_follower(vport->spec))
		return 0;
	return fail(-EACCES, "vport %s belongs to the operator, not to a follower", name);
}

/* The operator may have taken a quarantine over since the follower last read the vport. */
static int check_followers_quarantine(const struct dfwd *d, const char *name)
{
	const struct vport *vport = vports_find(&d->vports, name);
	const int r = check_followed_vport(d, name);

	if (r < 0 || !vport)
		return r;
	for (size_t i = 0; i < vport->spec->nr_tags; i++)
		if (streq(vport->spec->tags[i].key, POLICY_QUARANTINE) &&
		    !streq(vport->spec->tags[i].value, FOLLOW_FAULT))
			return fail(-EACCES, "the operator has quarantined vport %s", name);
	return 0;
}

static int check_followed_group(const struct dfwd *d, const char *name)
{
	if (policy_members_are_followed(d->realised.policy, name))
		return 0;
	return fail(-EACCES, "no follower has defined the group %.64s", name);
}

static const struct {
	const char *operation;
	/* Checks the object in the argument "name". NULL: there is nothing to check. */
	int (*check)(const struct dfwd *d, const char *name);
} follower_operations[] = {
	{"followed-guards", NULL},
	{"follower-blocks", NULL},
	{"follower-changes", NULL},
	{"follower-groups", NULL},
	{"follower-owner-change", NULL},
	{"follower-parts", NULL},
	{"follower-stops", NULL},
	{"follower-write", NULL},
	{"guards-follow", NULL},
	{"members-add", check_followed_group},
	{"members-compare", check_followed_group},
	{"members-del", check_followed_group},
	{"unquarantine", check_followers_quarantine},
	{"vport-add", check_followed_vport},
	{"vport-del", check_followed_vport},
	{"vport-list", NULL},
	{"vport-read-back", NULL},
	{"vport-set", check_followed_vport},
};

int admit_follower(const struct control_call *call)
{
	const char *name = json_text_or(call->request->arguments, "name", "");

	for (size_t i = 0; i < ARRAY_SIZE(follower_operations); i++) {
		if (!streq(follower_operations[i].operation, call->operation->name))
			continue;
		if (!follower_operations[i].check)
			return 0;
		return follower_operations[i].check(call->daemon, name);
	}
	return fail(-EACCES, "%s is closed to followers", call->operation->name);
}

/* ---- The folders ----------------------------------------------------------------------------- */

static const char *const folders[] = {FOLLOWER_RUN_FOLDER, FOLLOWER_SOCKET_FOLDER};

int follower_folders_remove(const char *run_dir)
{
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(folders) && r == 0; i++) {
		char path[PATH_MAX];

		snprintf(path, sizeof(path), "%s/%s", run_dir, folders[i]);
		r = directory_clear(path, ".");
	}
	return r;
}

int follower_socket_open(struct rpc_socket *socket, const char *run_dir)
{
	_cleanup_close_ int lock = -1;
	char path[PATH_MAX];
	int r;

	for (size_t i = 0; i < ARRAY_SIZE(folders); i++) {
		snprintf(path, sizeof(path), "%s/%s", run_dir, folders[i]);
		r = directory_make(path, 0700);
		if (r < 0)
			return fail_errno(r, "%s", path);
	}
	/* Create the followers' lock file for them, since one that does not run as root cannot. */
	snprintf(path, sizeof(path), "%s/" FOLLOWER_VPORTS_LOCK, run_dir);
	lock = open(path, O_RDONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (lock < 0 && errno != EEXIST)
		log_errno(-errno, "%s", path);
	r = rpc_socket_open(socket, run_dir, FOLLOWER_SOCKET);
	if (r == 0)
		follower_socket_permit(run_dir, FOLLOWER_SOCKET);
	return r;
}

/* ---- The followers' parts -------------------------------------------------------------------- */

/* The follower of Proxmox VE must not dissolve these address spaces. */
static struct string_map scoped_groups(struct arena *arena, const struct group_members *members)
{
	struct string_map groups = {};

	for (size_t i = 0; i < members->nr_groups; i++) {
		const char *name = members->groups[i].name, *mark = strchr(name, MEMBERS_ZONE);
		const char *space;

		if (!mark || !members->groups[i].list.nr)
			continue;
		space = arena_copy(arena, mark + 1, strcspn(mark + 1, "/"));
		if (!string_map_get(&groups, space))
			*list_push(arena, &groups) = (struct string_entry){
				space, arena_copy(arena, name, (size_t)(mark - name))};
	}
	return groups;
}

static int count_changes(const struct dfwd_request *request, struct arena *arena,
			 const struct empty *arguments, struct change_counters *result)
{
	struct db *db = request->d->instance.db;
	struct saved_generations saved = {};
	_cleanup_free_ char *host = own_host_name(request->d->instance.name);

	(void)arguments;
	if (host)
		result->host = arena_strdup(arena, host);
	result->tested_tags =
		withheld_labels_wanted(&request->d->realised, staged_policy_parsed(), arena);
	result->scoped_groups = scoped_groups(arena, &request->d->realised.members);
	saved_generations_read(db, &saved);
	result->generation = saved.active;
	result->policy = saved.serial + request->d->realised.followed_changes;
	result->vports = store_vport_changes(db);
	return 0;
}
DFWD_SERVES(follower_changes, count_changes);

static void confirm_stops(const struct vports *vports, const struct string_list *names,
			  bool stopped)
{
	list_for_each (name, names) {
		struct vport *vport = vports_find(vports, *name);

		if (vport && !vport_has_device(vport))
			vport->stop_is_confirmed = stopped;
	}
}

static int note_stops(const struct dfwd_request *request, struct arena *arena,
		      const struct guest_stops *arguments, struct empty *result)
{
	(void)arena, (void)result;
	confirm_stops(&request->d->vports, &arguments->stopped, true);
	confirm_stops(&request->d->vports, &arguments->departed, false);
	return 0;
}
DFWD_SERVES(follower_stops, note_stops);

static int find_blocked(const struct dfwd_request *request, struct arena *arena,
			const struct block_query *query, struct block_answer *result)
{
	endpoint_denials_find(&request->d->editor, arena, query, result);
	return 0;
}
DFWD_SERVES(follower_blocks, find_blocked);

static int read_owned_spec(const struct owner_change *change, struct vport_spec *spec)
{
	struct string_list networks = change->networks;
	_cleanup_json_ json_t *json =
		record_encode(vport_update, (&(struct vport_update){.networks = &networks}));

	snprintf(spec->name, sizeof(spec->name), "%s", change->name);
	return spec_read(spec, json);
}

static int check_owner_change(const struct dfwd_request *request, struct arena *arena,
			      const struct owner_change *change, struct owner_refusals *result)
{
	_cleanup_spec_ struct vport_spec *spec = must_have(spec_new());
	const int r = read_owned_spec(change, spec);
	const struct policy_vport vport = vport_of_spec(spec);

	if (r < 0)
		return r;
	list_for_each (text, &change->addresses) {
		struct group_prefix declared = {};
		enum privilege privilege;
		uint32_t bits;

		if (prefix_parse(*text, &declared.address, &bits) < 0)
			continue;
		declared.bits = (uint8_t)bits;
		privilege = privileges_of_declared(request->d->learn.privileges, &vport, &declared);
		if (privilege)
			*list_push(arena, &result->addresses) =
				(struct string_entry){*text, privilege_text(privilege)};
	}
	result->tags = evadable_denials_keep_tags(&request->d->realised, arena, &vport,
						  &change->former_tags, &change->tags);
	return 0;
}
DFWD_SERVES(follower_owner_change, check_owner_change);

static int write_followed_part(const struct dfwd_request *request, struct arena *arena,
			       const struct followed_part *part, struct change_counters *result)
{
	struct dfwd *d = request->d;
	struct policy_errors *errors = &request->reply->errors;
	_cleanup_policy_ struct policy *policy = NULL;
	struct followed_part_list before, after;
	int r = saved_followed_read(d->instance.db, arena, &before);

	if (r < 0)
		return r;
	if (!instance_name_valid(part->name))
		return fail(-EINVAL, "name: no follower can have it");
	after = followed_parts_with(arena, &before, part);
	if (after.nr > FOLLOWED_PARTS_MAX)
		return fail(-EINVAL, "a host has at most %d followers", FOLLOWED_PARTS_MAX);
	r = policies_parse_followed(&d->policies, &after, &policy, errors);
	if (r == 0)
		r = policies_apply_followed(&d->policies, part->name, &before, &after, &policy,
					    errors);
	if (r < 0)
		return r;
	staged_policy_refresh(&d->realised);
	return count_changes(request, arena, NULL, result);
}
DFWD_SERVES(follower_write, write_followed_part);

static int forget_followed(const struct dfwd_request *request, struct arena *arena,
			   const struct followed_part *part, struct empty *result)
{
	(void)arena, (void)result;
	migrated_forget_followed(&request->d->vports.migrated, part->name);
	request->d->vports.changes++;
	return 0;
}
DFWD_SERVES(follower_forget, forget_followed);

static int read_followed_parts(const struct dfwd_request *request, struct arena *arena,
			       const struct known_parts *known, struct host_parts *result)
{
	const struct realised *realised = &request->d->realised;
	struct followed_part_list parts;
	const int r = saved_followed_read(request->d->instance.db, arena, &parts);
	uint64_t hash = 0;

	if (r < 0)
		return r;
	list_for_each (part, &parts)
		hash = followed_part_hash(hash, part);
	result->hash = arena_printf(arena, "%016llx", (unsigned long long)hash);
	if (streq(known->hash, result->hash))
		return 0;
	result->parts = parts;
	for (size_t i = 0; known->hash && i < realised->members.nr_groups; i++) {
		const struct member_group *group = &realised->members.groups[i];
		_cleanup_prefixes_ struct prefix_list list = {};

		if (!policy_members_are_followed(realised->policy, group->name))
			continue;
		list = packed_list_unpack(&group->list);
		*list_push(arena, &result->members) =
			(struct followed_members){group->name, encode_prefixes(arena, &list)};
	}
	return 0;
}
DFWD_SERVES(follower_parts, read_followed_parts);

static int read_guest_rules(const struct dfwd_request *request, struct arena *arena,
			    const struct guest_rules_arguments *arguments,
			    struct guest_rules *result)
{
	const struct dfwd *d = request->d;
	const struct vport *own = vports_find(&d->vports, arguments->vport);
	const json_t *vport = own ? arena_take_json(arena, spec_to_json(own->spec))
				  : remote_vports_named(&d->realised.remote, arguments->vport);
	const char *follower = json_text(json_object_get(vport, "tags"), FOLLOW_TAG);
	const char *id = json_text_or(json_object_get(vport, "tags"), FOLLOW_ID_TAG, "");
	const struct followed_platform_list platforms = followers_read(d->instance.name, arena);
	const struct followed_part *part;
	struct followed_part_list parts;
	const int r = saved_followed_read(d->instance.db, arena, &parts);

	if (r < 0 || !follower)
		return r;
	result->followed = true;
	part = followed_part_find(&parts, follower);
	if (!part)
		return 0;
	result->hash =
		string_map_get(&part->guests, arena_copy(arena, id, followed_guest_length(id)));
	list_for_each (platform, &platforms)
		if (streq(platform->name, follower))
			result->current = platform->running && !platform->report.why;
	return 0;
}
DFWD_SERVES(follower_rules, read_guest_rules);

static int list_followed_groups(const struct dfwd_request *request, struct arena *arena,
				const struct empty *arguments, struct group_summary_list *result)
{
	const struct realised *realised = &request->d->realised;

	(void)arguments;
	if (!realised->policy)
		return fail(-EIO, "no policy is active");
	list_for_each (group, &realised->policy->groups) {
		if (!file_is_followed((*group)->place.file))
			continue;
		*list_push(arena, result) = (struct group_summary){
			.name = (*group)->name,
			.added = group_members_of(&realised->members, (*group)->name)->nr,
		};
	}
	return 0;
}
DFWD_SERVES(follower_groups, list_followed_groups);

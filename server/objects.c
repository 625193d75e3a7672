// SPDX-License-Identifier: GPL-2.0
/* Serves the policy, its parts, VMs and vports as REST objects, with ETags and dry runs. Policy
 * changes are made in a draft, an editable copy of the active policy, which is then applied as a
 * new generation (version). */
#include "libdfw/model/policy/followed_files.h"
#include "server/objects.h"
#include "libdfw/control/request.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/vports/vport.h"
#include "server/rule_lists.h"

#define MAX_CHANGES 1000
#define AWAIT_TRIES 100
#define AWAIT_MS    50
#define MAX_RACES   1000 /* attempts at a write; each that fails has lost to another write */

/* A function here that returns false has already sent an error response. */

/* Runs an operation. *result is allocated from the arena. */
#define call_operation(name, request, arena, arguments, result)                             \
	call_row(request, OPERATION(name), arena, (const arguments_of_##name *){arguments}, \
		 (result_of_##name *){result})

/* Returns an operation's result as the user may see it, or NULL after an error response. */
static json_t *result_of_call(const struct api_request *request, const struct operation *row,
			      struct arena *arena, const void *arguments)
{
	json_t *call = call_request(request, row->name, operation_encode_arguments(row, arguments));
	json_t *reply = arena_take_json(arena, monitor_reply(request->http, MONITOR_CALL, call));

	return json_object_get(reply, "result");
}

static bool call_row(const struct api_request *request, const struct operation *row,
		     struct arena *arena, const void *arguments, void *result)
{
	const json_t *json = result_of_call(request, row, arena, arguments);
	const int r = value_decode(row->signature().result, json, NULL, arena, result);

	if (json && r < 0)
		return answer_problem(request->http, 500, "%s: %s", row->name, failure_text(r));
	return json;
}

static unsigned int http_status_of_errno(int r)
{
	switch (-r) {
	case ENOENT:
		return 404;
	case EEXIST:
	case ENOTSUP:
		return 409;
	case ECANCELED:
		return 412;
	case ENOMEM:
		return 503;
	default:
		return 422;
	}
}

/* Sends the error response for a negative errno, with the message that fail() has recorded.
 * `errors` may be NULL. Returns false. */
static bool answer_errno(struct http_exchange *http, int r, const struct policy_errors *errors)
{
	_cleanup_json_ json_t *reply = json_object();

	reply_set_failure(reply, r);
	if (errors)
		json_object_set_new(reply, "errors", policy_errors_json(errors));
	return answer_failed_reply(http, http_status_of_errno(r), reply);
}

/* The state of one request that changes objects. */
struct api_write {
	const struct api_request *request;
	struct arena *arena;
	struct ordered_write_query query;
	const char *if_match; /* the ETag that the whole policy must have, or NULL */
	struct api_change_list changes;
	bool is_list;	 /* the body is a list of changes */
	const char *id;	 /* "NAME" or "TIER/NAME" of the last object written */
	bool created;	 /* the last object written is new */
	bool incomplete; /* some host does not enforce the new policy yet */
	struct api_changed outcome;
};

/* Checks a change's preconditions against the existing object, `present`, which may be NULL. `name`
 * is for the error message. Returns 0 or fail(). */
static int check_conditions(const struct api_change *change, const char *name,
			    const json_t *present)
{
	const int r = etag_check(change->if_match, present);

	if (r < 0)
		return r;
	if (!change->name && present)
		return fail(-EEXIST, "\"%s\" exists already", name);
	if (!change->object && !present)
		return fail(-ENOENT, "\"%s\" does not exist", change->name);
	return 0;
}

static int refuse_name(const char *name)
{
	return fail(-EINVAL, "the object's name, \"%s\", is not that of its path", name);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Looks up a vport. Sets *object to its JSON, or to NULL if it does not exist. */
static bool find_vport(struct http_exchange *http, struct arena *arena, const char *name,
		       json_t **object)
{
	const struct vport_show_arguments arguments = {name};
	const json_t *shown = result_of_call(&(struct api_request){.http = http},
					     OPERATION(vport_show), arena, &arguments);

	*object = NULL;
	if (shown)
		*object = arena_take_json(arena, vport_object(shown));
	if (http->status == 422)
		http->status = 0;
	return !http->status;
}

/* Waits until this host knows a vport that was added on another, since a client may GET it at
 * once. */
static void await_new_vport(const struct api_write *write)
{
	json_t *object;

	for (int i = 0; i < AWAIT_TRIES; i++) {
		if (!find_vport(write->request->http, write->arena, write->id, &object) || object)
			return;
		sleep_ms(AWAIT_MS);
	}
}

/* Checks that the vport is in the canonical form that GET would return. Returns 0 or fail(). */
static int check_vport_spelling(const char *name, const json_t *object)
{
	_cleanup_spec_ struct vport_spec *spec = must_have(spec_new());
	_cleanup_json_ json_t *stored = NULL, *read_back = NULL;
	_cleanup_free_ char *text = NULL;
	int r = spec_set_name(spec, name);

	if (r < 0)
		return r;
	r = spec_read(spec, object);
	if (r < 0)
		return r;
	stored = spec_to_json(spec);
	read_back = vport_object(stored);
	if (json_equal(object, read_back))
		return 0;
	text = must_have(json_dumps(read_back, JSON_SORT_KEYS));
	return fail(-EINVAL, "it would not read back as it was sent, but as %s", text);
}

/* Creates or replaces a vport. Here and in delete_vport(), the vport's dfwd checks If-Match again,
 * atomically with the change. */
static bool put_vport(struct api_write *write, const struct api_change *change)
{
	const struct api_request *request = write->request;
	const char *name = json_text(change->object, "name");
	struct vport_apply_arguments arguments = {
		.dry_run = write->outcome.dry_run,
		.force = write->query.write.write.force,
		.if_match = change->name ? change->if_match : ETAG_ABSENT,
	};
	struct vport_apply_result result;
	json_t *present;
	int r;

	write->id = string_or(change->name, name);
	if (!find_vport(request->http, write->arena, write->id, &present))
		return false;
	r = check_conditions(change, name, present);
	if (r == 0 && !streq(write->id, name))
		r = refuse_name(name);
	if (r == 0)
		r = check_vport_spelling(name, change->object);
	if (r < 0)
		return answer_errno(request->http, r, NULL);

	list_push(write->arena, &arguments.vports)->json = change->object;
	if (!call_operation(vport_apply, request, write->arena, &arguments, &result)) {
		if (!change->name && request->http->status == 412)
			answer_problem(request->http, 409, "\"%s\" exists already", name);
		return false;
	}
	write->created = !present;
	write->outcome.changed = !result.unchanged;
	if (!present && !arguments.dry_run && json_text(request->query, "host"))
		await_new_vport(write);
	return true;
}

static bool delete_vport(struct api_write *write, const struct api_change *change)
{
	struct http_exchange *http = write->request->http;
	const struct vport_target target = {
		.name = change->name,
		.dry_run = write->outcome.dry_run,
		.if_match = change->if_match,
		.force = write->query.write.write.force,
	};
	json_t *present;

	if (find_vport(http, write->arena, change->name, &present)) {
		const int r = check_conditions(change, change->name, present);

		if (r < 0)
			return answer_errno(http, r, NULL);
	} else if (http->status == 502) {
		/* discard the error: the operation `vport-del` works even if the vport's host is
		 * unreachable */
		http->status = 0;
	} else {
		return false;
	}
	write->outcome.changed = true;
	return result_of_call(&(struct api_request){.http = http}, OPERATION(vport_del),
			      write->arena, &target);
}

static void list_vports(const struct api_request *request)
{
	_cleanup_json_ json_t *reply = page_of_call(request, "vport-list", json_object());
	json_t *items = json_object_get(reply, "result");

	/* Fail if a host did not answer, since its objects would look deleted. */
	if (json_object_get(reply, "missing")) {
		json_object_set_new(reply, "error", json_string("the list of vports lacks a host"));
		answer_failed_reply(request->http, 502, reply);
	} else if (reply) {
		for (size_t i = 0; i < json_array_size(items); i++)
			json_array_set_new(items, i, vport_object(json_array_get(items, i)));
		answer_json(request->http, 200,
			    json_pack("{s:O, s:O}", "items", items, "next",
				      json_object_get(reply, "next")));
	}
}

/* ---- VMs ------------------------------------------------------------------------------------- */

/* Looks up a VM by its name or id. Sets *object to its JSON, or to NULL if it does not exist. */
static bool find_vm(struct http_exchange *http, struct arena *arena, const char *name,
		    struct vm_info *vm, json_t **object)
{
	const struct api_worker *worker = http->site->data;
	const struct vm_show_arguments arguments = {name};

	*object = NULL;
	if (call_operation(vm_show, &(struct api_request){.http = http}, arena, &arguments, vm)) {
		if (streq(vm->name, name) || streq(vm->id, name))
			*object = arena_take_json(arena, vm_object(name, &vm->by_operator));
		return true;
	}
	if (worker->last_error == ERROR_NO_VPORT)
		http->status = 0;
	return !http->status;
}

/* Returns the VM's name, or its id if that is ambiguous. The list is sorted by name. */
static const char *name_in_path(const struct vm_info_list *all, size_t at)
{
	const struct vm_info *vm = &all->items[at];

	if (at > 0 && streq(all->items[at - 1].name, vm->name))
		return vm->id;
	if (at + 1 < all->nr && streq(all->items[at + 1].name, vm->name))
		return vm->id;
	return vm->name;
}

static void list_vms(const struct api_request *request)
{
	_cleanup_arena_ struct arena arena = {};
	struct vm_info_list all;
	json_t *items, *next;
	size_t first, end;

	if (!call_operation(vm_list, &(struct api_request){.http = request->http}, &arena, NULL,
			    &all))
		return;
	next = page_range(request, all.nr, &first, &end);
	items = json_array();
	for (size_t i = first; i < end; i++)
		json_array_append_new(items,
				      vm_object(name_in_path(&all, i), &all.items[i].by_operator));
	answer_json(request->http, 200, json_pack("{s:o, s:o}", "items", items, "next", next));
}

static bool has_platforms_profile(const struct vm_info *vm)
{
	list_for_each (setting, &vm->settings)
		if (streq(setting->setting, "profile") &&
		    (setting->overrides || !streq(setting->source, SOURCE_OPERATOR)))
			return true;
	return false;
}

/* Checks that the object is as GET would return it. Returns 0 or fail(). */
static int check_vm_spelling(struct arena *arena, const struct vm_info *vm, const char *name,
			     const json_t *object)
{
	const struct string_map settings = settings_read(arena, object);
	const bool had_default =
		streq(string_map_get(&vm->by_operator, "profile"), DEFAULT_PROFILE);

	if (!streq(json_text(object, "name"), name))
		return refuse_name(json_text_or(object, "name", ""));
	if (!json_equal(object, arena_take_json(arena, vm_object(name, &settings))))
		return fail(-EINVAL,
			    "it would not read back as it was sent: leave out empty values, "
			    "and dfw's own tags");
	if (streq(json_text(object, "profile"), DEFAULT_PROFILE) && !had_default &&
	    !has_platforms_profile(vm))
		return fail(-EINVAL, "it would not read back as it was sent: leave out the profile "
				     "\"" DEFAULT_PROFILE "\", since no platform gives another");
	return 0;
}

/* Returns the change of vm-set that turns one object into another. It names only what differs, so
 * that a NIC keeps its own settings, and an editor can send the operator's back unchanged. */
static json_t *vm_difference(struct arena *arena, json_t *before, json_t *after)
{
	json_t *change = arena_take_json(arena, must_have(json_pack("{s:{}}", "tag_changes")));
	json_t *old_tags = json_object_get(before, "tags"), *tags = json_object_get(after, "tags");
	json_t *tag_changes = json_object_get(change, "tag_changes"), *value;
	const char *key;

	json_object_foreach (before, key, value)
		if (!json_object_get(after, key))
			json_object_set_new(change, key,
					    setting_is_list(key) ? json_array() : json_string(""));
	json_object_foreach (after, key, value)
		if (!json_equal(value, json_object_get(before, key)))
			json_object_set(change, key, value);
	json_object_del(change, "tags");

	json_object_foreach (old_tags, key, value)
		if (!json_object_get(tags, key))
			json_object_set_new(tag_changes, key, json_null());
	json_object_foreach (tags, key, value)
		if (!json_equal(value, json_object_get(old_tags, key)))
			json_object_set(tag_changes, key, value);
	return change;
}

/* Replaces the operator's settings of a VM, or removes them. Its dfwd checks If-Match again. */
static bool write_vm(struct api_write *write, const struct api_change *change)
{
	struct http_exchange *http = write->request->http;
	struct vm_set_arguments arguments = {.dry_run = write->outcome.dry_run,
					     .if_match = change->if_match,
					     .force = write->query.write.write.force};
	json_t *present, *wanted = json_deep_copy(change->object);
	struct arena *arena = write->arena;
	struct vm_set_result result;
	struct vm_info vm;
	int r;

	if (!wanted)
		wanted = vm_object(change->name, &(struct string_map){});
	arena_take_json(arena, wanted);
	if (!find_vm(http, arena, change->name, &vm, &present))
		return false;
	r = etag_check(change->if_match, present);
	if (r == 0 && !present)
		r = fail(-ENOENT, "\"%s\" does not exist; a VM begins with its first vport",
			 change->name);
	if (r == 0)
		r = check_vm_spelling(arena, &vm, change->name, wanted);
	if (r == 0)
		r = record_decode(vm_change, vm_difference(arena, present, wanted), arena,
				  &arguments.change);
	if (r < 0)
		return answer_errno(http, r, NULL);

	arguments.change.name = vm.id;
	if (!call_operation(vm_set, &(struct api_request){.http = http}, arena, &arguments,
			    &result))
		return false;
	write->outcome.changed = result.changed;
	return true;
}

/* ---- Machines outside ------------------------------------------------------------------------ */

/* Like find_vport(). */
static bool find_machine(struct http_exchange *http, struct arena *arena, const char *name,
			 json_t **object)
{
	struct machine_info_list all;

	*object = NULL;
	if (!call_operation(machine_list, &(struct api_request){.http = http}, arena, NULL, &all))
		return false;
	list_for_each (info, &all)
		if (streq(info->machine.name, name))
			*object = arena_take_json(arena, record_encode(machine, &info->machine));
	return true;
}

static void list_machines(const struct api_request *request)
{
	_cleanup_arena_ struct arena arena = {};
	struct machine_info_list all;
	json_t *items, *next;
	size_t first, end;

	if (!call_operation(machine_list, &(struct api_request){.http = request->http}, &arena,
			    NULL, &all))
		return;
	next = page_range(request, all.nr, &first, &end);
	items = json_array();
	for (size_t i = first; i < end; i++)
		json_array_append_new(items, record_encode(machine, &all.items[i].machine));
	answer_json(request->http, 200, json_pack("{s:o, s:o}", "items", items, "next", next));
}

/* Reads the object of a PUT or POST, which must be as GET would return it. Returns 0 or fail(). */
static int read_machine_object(struct arena *arena, const json_t *object,
			       struct machine_settings *settings)
{
	struct machine *machine = arena_new(arena, struct machine, 1);
	int r = record_decode(machine, object, arena, machine);

	if (r == 0)
		r = machine_check(machine);
	if (r < 0)
		return r;
	if (!streq(machine->name, settings->name))
		return refuse_name(machine->name);
	list_for_each (ip, &machine->ips)
		*ip = machine_spell_address(arena, *ip);
	list_for_each (mac, &machine->macs)
		*mac = machine_spell_mac(arena, *mac);
	if (!json_equal(object, arena_take_json(arena, record_encode(machine, machine))))
		return fail(-EINVAL,
			    "it would not read back as it was sent: leave out empty values, "
			    "write MACs in lower case, and IPv6 addresses as RFC 5952 does");
	settings->ips = &machine->ips;
	settings->macs = &machine->macs;
	settings->wave = string_or(machine->wave, "");
	settings->network = string_or(machine->network, "");
	settings->tags = &machine->tags;
	settings->imported = machine->imported;
	if (!machine->imported)
		settings->imported = arena_new(arena, struct machine_import, 1);
	return 0;
}

/* Creates, replaces or deletes a machine. dfwd checks If-Match again. */
static bool write_machine(struct api_write *write, const struct api_change *change)
{
	struct http_exchange *http = write->request->http;
	struct machine_apply_arguments arguments = {
		.options = {write->outcome.dry_run, write->query.write.write.force}};
	struct machine_edit *edit = list_push(write->arena, &arguments.machines);
	struct machine_outcome outcome;
	json_t *present;
	int r;

	write->id = string_or(change->name, json_text(change->object, "name"));
	edit->settings.name = write->id;
	edit->if_match = change->name ? change->if_match : ETAG_ABSENT;
	edit->action = change->object ? MACHINE_PUT : MACHINE_DEL;
	if (!find_machine(http, write->arena, write->id, &present))
		return false;
	r = check_conditions(change, write->id, present);
	if (r == 0 && change->object)
		r = read_machine_object(write->arena, change->object, &edit->settings);
	if (r < 0)
		return answer_errno(http, r, NULL);
	if (!call_operation(machine_apply, &(struct api_request){.http = http}, write->arena,
			    &arguments, &outcome))
		return false;
	write->created = !present;
	write->outcome.changed = outcome.changed;
	return true;
}

/* ---- Rules, groups, services and tiers ------------------------------------------------------- */

static const struct {
	enum syntax_kind syntax;
	const struct value_type *type;
	const char *values; /* name of the JSON field that holds policy-language text */
} kinds[] = {
	[OBJECT_RULE] = {SYNTAX_RULE, &type_api_rule, "text"},
	[OBJECT_GROUP] = {SYNTAX_GROUP, &type_api_group, "members"},
	[OBJECT_SERVICE] = {SYNTAX_SERVICE, &type_api_service, "items"},
	[OBJECT_TIER] = {SYNTAX_TIER, &type_api_tier, "applied_to"},
};

union api_object {
	struct api_rule rule;
	struct api_group group;
	struct api_service service;
	struct api_tier tier;
};

/* Returns the object as GET gives it, in the arena; NULL if `entry` is NULL. */
static json_t *encode_entry(struct arena *arena, enum object_kind kind,
			    const struct draft_entry *entry)
{
	struct draft_object object;
	union api_object shown;

	if (!entry)
		return NULL;
	object = draft_get(arena, entry);
	if (kind == OBJECT_RULE)
		shown.rule = (struct api_rule){object.name, object.tier, object.value};
	else if (kind == OBJECT_GROUP)
		shown.group = (struct api_group){object.name, object.members};
	else if (kind == OBJECT_SERVICE)
		shown.service = (struct api_service){object.name, object.members};
	else
		shown.tier = (struct api_tier){object.name, object.value};
	return arena_take_json(arena, value_encode(kinds[kind].type, &shown, NULL));
}

/* Returns 0, or fail() if the change's object is missing or has another shape. */
static int decode_object(struct arena *arena, const struct api_change *change,
			 struct draft_object *object)
{
	const struct audience any_field = {.role = VISIBLE_TO_OPERATOR};
	const struct value_type *type = kinds[change->kind].type;
	union api_object sent;
	const int r = value_decode(type, change->object, &any_field, arena, &sent);

	if (r < 0)
		return r;
	if (!json_equal(change->object, arena_take_json(arena, value_encode(type, &sent, NULL))))
		return fail(-EINVAL,
			    "it would not read back as it was sent: leave out empty values");
	object->kind = kinds[change->kind].syntax;
	object->name = sent.rule.name; /* the name is the first member of every kind of object */
	if (change->kind == OBJECT_RULE) {
		object->tier = sent.rule.tier;
		object->value = sent.rule.text;
	} else if (change->kind == OBJECT_GROUP) {
		object->members = sent.group.members;
	} else if (change->kind == OBJECT_SERVICE) {
		object->members = sent.service.items;
	} else if (*sent.tier.applied_to) {
		object->value = sent.tier.applied_to;
	}
	return 0;
}

/* Converts the result of editing the draft into 0, or fail() with the draft's error text. */
static int explained(const struct policy_draft *draft, int r)
{
	if (r < 0)
		return fail(r, "%s", draft->refusal);
	return 0;
}

static int change_rule_list(struct policy_draft *draft, const struct api_change *change)
{
	_cleanup_arena_ struct arena arena = {};
	const json_t *present = rule_list_object(&arena, draft, change->name);
	const int r = check_conditions(change, change->name, present);

	if (r < 0)
		return r;
	if (!present)
		return fail(-ENOENT, "the tier \"%s\" does not exist", change->name);
	return rule_list_put(draft, change->name, change->object);
}

/* Applies one change to the draft. `pointer` locates its object in the request body (RFC 6901), for
 * error messages. Returns 0 or fail(). */
static int make_change(struct api_write *write, struct policy_draft *draft,
		       const struct api_change *change, const char *pointer)
{
	const struct draft_position position = {change->position.before, change->position.after,
						change->position.first};
	_cleanup_arena_ struct arena arena = {};
	const struct draft_entry *present;
	struct draft_object object = {};
	int r;

	if (change->kind == OBJECT_RULE_LIST)
		return change_rule_list(draft, change);
	if (change->object || !change->name) {
		r = decode_object(&arena, change, &object);
		if (r < 0)
			return r;
		if (object.tier)
			write->id = arena_printf(write->arena, "%s/%s", object.tier, object.name);
		else
			write->id = arena_strdup(write->arena, object.name);
	}
	r = draft_find(draft, kinds[change->kind].syntax, string_or(change->name, write->id),
		       &present);
	if (r < 0)
		return explained(draft, r);
	r = check_conditions(change, object.name, encode_entry(&arena, change->kind, present));
	if (r < 0)
		return r;
	if (!change->object)
		return explained(draft, draft_delete(draft, present));
	if (change->name && !streq(change->name, object.name) && !streq(change->name, write->id))
		return refuse_name(write->id);

	write->created = !present;
	object.origin = arena_printf(&arena, "#%s/%s", pointer, kinds[change->kind].values);
	if (present)
		r = draft_move(draft, present, object.tier, position);
	if (r == 0)
		r = draft_put(draft, &object, position);
	return explained(draft, r);
}

/* ---- The policy ------------------------------------------------------------------------------ */

static bool read_active(const struct api_request *request, struct arena *arena,
			struct policy_text_result *active)
{
	const struct policy_show_arguments arguments = {.to_edit = true};

	return call_operation(policy_text, request, arena, &arguments, active);
}

static bool open_active(const struct api_request *request, struct policy_draft *draft)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy_text_result active;

	if (!read_active(request, &arena, &active))
		return false;
	if (draft_open(draft, &active.bundle) < 0)
		return answer_problem(request->http, 500, "the active policy cannot be read");
	return true;
}

/* Opens the draft, and makes all changes in it. Returns 0 or fail(). */
static int make_changes(struct api_write *write, const struct policy_bundle *active,
			struct policy_draft *draft)
{
	int r = explained(draft, draft_open(draft, active));

	for (size_t i = 0; r == 0 && i < write->changes.nr; i++) {
		char pointer[48] = "";

		if (write->is_list)
			snprintf(pointer, sizeof(pointer), "/changes/%zu/object", i);
		r = make_change(write, draft, &write->changes.items[i], pointer);
		if (r < 0 && write->is_list) {
			struct saved_failure failure = failure_save(write->arena, r);

			failure.text =
				arena_printf(write->arena, "changes[%zu]: %s", i, failure.text);
			failure_restore(&failure);
		}
	}
	return r;
}

static bool try_texts(struct api_write *write, const struct policy_bundle *before,
		      const struct policy_bundle *after)
{
	struct policy_bundle texts = bundle_without_followed(write->arena, after);
	const struct policy_diff_arguments arguments = {.after.bundle = &texts};
	struct api_changed *outcome = &write->outcome;

	outcome->changed = !record_equal(policy_bundle, before, &texts);
	outcome->policy = arena_new(write->arena, struct policy_bundle, 1);
	record_copy(policy_bundle, write->arena, outcome->policy, &texts);
	outcome->diff = arena_new(write->arena, struct policy_diff_result, 1);
	return call_operation(policy_diff, write->request, write->arena, &arguments, outcome->diff);
}

static bool states_position(const struct api_write *write)
{
	list_for_each (change, &write->changes)
		if (change->position.before || change->position.after || change->position.first)
			return true;
	return false;
}

static bool write_texts(struct api_write *write, const struct policy_bundle *after, int64_t base)
{
	const struct policy_write_query *query = &write->query.write;
	const struct http_exchange *http = write->request->http;
	const char *request_line =
		arena_printf(write->arena, "%s %.160s", http->method, http->path);
	const struct policy_edit_arguments arguments = {
		.bundle = *after,
		.options.force = query->write.force,
		.options.comment = string_or(query->comment, request_line),
		.options.confirm_s = query->confirm_s,
		.options.wait_ms = query->wait_ms,
		.options.base.generation = SOME_I64(base),
		.is_file = write->request->kind == OBJECT_POLICY,
		.is_placed = states_position(write),
	};
	struct policy_apply_result *result = arena_new(write->arena, struct policy_apply_result, 1);
	struct written_policy *written = &result->written;

	if (!call_operation(policy_edit, write->request, write->arena, &arguments, result))
		return false;
	write->outcome.changed = !written->changed.set || written->changed.value;
	write->outcome.generation = written->generation;
	write->outcome.result = written;
	write->incomplete = written->rollout.realised.set && !written->rollout.realised.value;
	return true;
}

/* Makes one attempt to write the policy: `active` with the changes, or else the texts in the
 * body. */
static bool change_once(struct api_write *write, const struct policy_text_result *active)
{
	const struct policy_bundle own = bundle_without_followed(write->arena, &active->bundle);
	_cleanup_json_ json_t *present = record_encode(policy_bundle, &own);
	const struct api_request *request = write->request;
	_cleanup_draft_ struct policy_draft draft = {};
	int r = etag_check(write->if_match, present);

	if (r < 0)
		return answer_errno(request->http, r, NULL);
	if (request->kind == OBJECT_POLICY)
		r = record_decode(policy_bundle, request->body, &draft.arena, &draft.bundle);
	else
		r = make_changes(write, &active->bundle, &draft);
	if (r < 0)
		return answer_errno(request->http, r, &draft.errors);
	if (request->kind == OBJECT_POLICY && !write->if_match) {
		/* The body may be an old copy, which must not undo the tenants' changes. */
		draft.bundle = bundle_with_tenants(&draft.arena, &draft.bundle, &active->bundle);
	}
	if (write->outcome.dry_run)
		return try_texts(write, &own, &draft.bundle);
	return write_texts(write, &draft.bundle, active->generation.value);
}

/* Applies the changes to the active policy. Starts over if another client changes the same part. */
static bool change_policy(struct api_write *write)
{
	struct api_worker *worker = write->request->http->site->data;
	int64_t previous = -1;

	for (int i = 0; i < MAX_RACES; i++) {
		_cleanup_arena_ struct arena arena = {};
		struct policy_text_result active;

		if (!read_active(write->request, &arena, &active) ||
		    active.generation.value == previous)
			break;
		if (change_once(write, &active))
			return true;
		if (worker->last_error != ERROR_STALE)
			break;
		previous = active.generation.value;
	}
	return false;
}

/* ---- The routes ------------------------------------------------------------------------------ */

void api_objects_list(const struct api_request *request)
{
	_cleanup_draft_ struct policy_draft draft = {};
	const struct draft_entries *entries;
	json_t *items, *next;
	size_t first, end;

	if (request->kind == OBJECT_MACHINE) {
		list_machines(request);
		return;
	}
	if (request->kind == OBJECT_VM) {
		list_vms(request);
		return;
	}
	if (request->kind == OBJECT_VPORT) {
		list_vports(request);
		return;
	}
	if (!open_active(request, &draft))
		return;
	entries = &draft.entries[kinds[request->kind].syntax];
	next = page_range(request, entries->nr, &first, &end);
	items = json_array();
	for (size_t i = first; i < end; i++)
		json_array_append(items,
				  encode_entry(&draft.arena, request->kind, &entries->items[i]));
	answer_json(request->http, 200, json_pack("{s:o, s:o}", "items", items, "next", next));
}

/* Sets *object to the one that the path names, or to NULL. */
static bool find_object(const struct api_request *request, struct arena *arena, json_t **object)
{
	_cleanup_draft_ struct policy_draft draft = {};
	struct policy_text_result active;
	const struct draft_entry *entry;
	int r;

	if (request->kind == OBJECT_MACHINE)
		return find_machine(request->http, arena, request->name, object);
	if (request->kind == OBJECT_VM)
		return find_vm(request->http, arena, request->name, &(struct vm_info){}, object);
	if (request->kind == OBJECT_VPORT)
		return find_vport(request->http, arena, request->name, object);
	if (request->kind == OBJECT_POLICY) {
		if (!read_active(request, arena, &active))
			return false;
		active.bundle = bundle_without_followed(arena, &active.bundle);
		*object = arena_take_json(arena, record_encode(policy_bundle, &active.bundle));
		return true;
	}
	if (!open_active(request, &draft))
		return false;
	if (request->kind == OBJECT_RULE_LIST) {
		*object = rule_list_object(arena, &draft, request->name);
		return true;
	}
	r = draft_find(&draft, kinds[request->kind].syntax, request->name, &entry);
	if (r < 0)
		return answer_errno(request->http, explained(&draft, r), NULL);
	*object = encode_entry(arena, request->kind, entry);
	return true;
}

void api_objects_get(const struct api_request *request)
{
	_cleanup_arena_ struct arena arena = {};
	json_t *object = NULL;

	if (!find_object(request, &arena, &object))
		return;
	if (object)
		answer_json(request->http, 200, json_incref(object));
	else
		answer_problem(request->http, 404, "\"%s\" does not exist", request->name);
}

/* Reads the already validated query parameters, and the If-Match or If-None-Match header. */
static struct api_write begin_write(const struct api_request *request, struct arena *arena)
{
	struct api_write write = {.request = request, .arena = arena};

	record_decode(ordered_write_query, request->query, arena, &write.query);
	write.if_match =
		json_string_value(arena_take_json(arena, request_condition(request->http)));
	write.outcome.dry_run = write.query.write.write.dry_run;
	return write;
}

/* Sets the Dfw-Generation header. Returns the HTTP status: 202 if some host does not enforce that
 * generation yet, and otherwise `usual`. */
static unsigned int status_of_write(const struct api_write *write, unsigned int usual)
{
	if (write->outcome.result)
		http_set(write->request->http, "Dfw-Generation",
			 arena_printf(write->arena, "%u", write->outcome.generation));
	if (write->incomplete)
		return 202;
	return usual;
}

/* Encodes the result of a write. Fields that are hidden from the user are omitted, not zeroed. */
static json_t *encode_outcome(const struct api_write *write)
{
	const json_t *user = json_object_get(write->request->http->state, "result");
	struct audience audience = {.role = VISIBLE_TO_OPERATOR};

	if (enum_parse(&type_user_role, json_text_or(user, "role", "")) == USER_EDITOR)
		audience.role = VISIBLE_TO_TENANT;
	return value_encode(&type_api_changed, &write->outcome, &audience);
}

static void answer_written(const struct api_write *write)
{
	const struct api_request *request = write->request;
	struct http_exchange *http = request->http;
	char tag[ETAG_LEN];

	if (write->is_list || write->outcome.dry_run) {
		answer_json(http, status_of_write(write, 200), encode_outcome(write));
		return;
	}
	if (streq(http->method, "DELETE")) {
		http_say(http, status_of_write(write, 204), "");
		return;
	}
	if (streq(http->method, "POST"))
		http_set(http, "Location",
			 arena_printf(write->arena, "%s/%s", http->path, write->id));
	if (request->kind != OBJECT_POLICY)
		http_set(http, "ETag", etag_of(request->body, tag));
	answer_json(http, status_of_write(write, write->created ? 201 : 200),
		    json_incref(request->body));
}

static bool write_object(struct api_write *write)
{
	const struct api_request *request = write->request;
	struct api_change *change = list_push(write->arena, &write->changes);

	if (!arena_take_json(write->arena, json_string(request->name)))
		return answer_problem(request->http, 400, "the path is not UTF-8");
	if (request->kind == OBJECT_POLICY)
		return change_policy(write);
	change->kind = request->kind;
	change->if_match = TAKE_PTR(write->if_match);
	change->position = write->query.position;
	if (*request->name)
		change->name = request->name;
	if (!streq(request->http->method, "DELETE"))
		change->object = request->body;
	if (request->kind == OBJECT_MACHINE)
		return write_machine(write, change);
	if (request->kind == OBJECT_VM)
		return write_vm(write, change);
	if (request->kind != OBJECT_VPORT)
		return change_policy(write);
	if (change->object)
		return put_vport(write, change);
	return delete_vport(write, change);
}

void api_objects_write(const struct api_request *request)
{
	_cleanup_arena_ struct arena arena = {};
	struct api_write write = begin_write(request, &arena);

	if (write_object(&write))
		answer_written(&write);
}

void api_objects_change(const struct api_request *request)
{
	_cleanup_arena_ struct arena arena = {};
	struct api_write write = begin_write(request, &arena);
	struct api_changes body;

	record_decode(api_changes, request->body, &arena, &body);
	write.changes = body.changes;
	write.is_list = true;
	if (write.changes.nr > MAX_CHANGES)
		answer_problem(request->http, 422,
			       "at most %d changes: use PUT on /policy for more", MAX_CHANGES);
	else if (change_policy(&write))
		answer_written(&write);
}

// SPDX-License-Identifier: GPL-2.0
/* Stores the objects that a platform's reader supplies: guests, namespaces and the like, each with
 * its vports, group members and part of the policy. Each policy is validated on its own, so an
 * invalid one affects no other object. */
#include "common/base/clock.h"
#include "follow/core/loop.h"
#include "common/system/sandbox.h"

#define ERROR_AFTER_NS (10 * SECOND_NS) /* until then, an object's error counts as a warning */
/* per object, so that one object cannot crowd out the others' warnings */
#define MAX_OBJECT_WARNINGS 10
#define SANDBOX_ATTEMPTS    3

RECORD_DEFINE(object_warning, OBJECT_WARNING_FIELDS);

const char *follow_setting(const struct follow *follow, const char *key, const char *otherwise)
{
	const char *value = string_map_get(&follow->settings, key);

	if (has_text(value))
		return value;
	return otherwise;
}

const char *follow_instance(const struct follow *follow)
{
	return follow->instance;
}

bool follow_is_daemon(const struct follow *follow)
{
	return !follow->once;
}

void follow_wake_on(struct follow *follow, int fd)
{
	follow->wake_fd = fd;
}

void follow_wake_in(struct follow *follow, long ms)
{
	if (ms >= 0 && ms < follow->wake_ms)
		follow->wake_ms = ms;
}

void follow_limit_nics(struct follow *follow, size_t max)
{
	follow->vports.max_nics = max;
}

/* ---- Policies -------------------------------------------------------------------------------- */

static bool same_policy(const json_t *a, const json_t *b)
{
	return a == b || json_equal(a, b);
}

bool follow_tries_again(unsigned int *attempts)
{
	if (!sandbox_any_failed() || ++*attempts == SANDBOX_ATTEMPTS)
		return false;
	sandbox_forget_failure();
	failure_forget();
	return true;
}

static const struct policy_fragment *fragment_of(struct arena *arena, const json_t *policy)
{
	const struct policy_fragment *fragment;
	unsigned int attempts = 0;

	sandbox_forget_failure();
	do
		fragment = follow_make_fragment(arena, policy);
	while (follow_tries_again(&attempts));
	return fragment;
}

/* Parses the object's policy and its fallback, which replaces an invalid policy. The results are
 * cached until they change. */
static void take_policy(struct tracked_object *object, const struct follow_object *given)
{
	struct arena *arena = &object->policy_arena;

	arena_free(arena);
	object->policy = NULL;
	object->fallback = NULL;
	object->invalid = NULL;
	if (!given->policy)
		return;
	if (given->fallback && !same_policy(given->policy, given->fallback))
		object->fallback = fragment_of(arena, given->fallback);
	if (!sandbox_any_failed())
		object->policy = fragment_of(arena, given->policy);
	/* The sandboxed parser process has failed. Going on would leave the object's guests without
	 * rules, so exit. dfwd keeps enforcing the present rules. */
	if (sandbox_any_failed() && !object->fallback) {
		log_error("cannot read the platform's rules: %s", sandbox_failure_text());
		exit(EXIT_FAILURE);
	}
	if (!object->policy) {
		object->invalid =
			arena_printf(arena, "its rules are not valid: %s", failure_text(-EINVAL));
		object->policy = TAKE_PTR(object->fallback);
	}
}

/* Charges a failure of the sandbox since the last call to this object. */
static void note_sandbox_failure(struct follow *follow, struct tracked_object *object)
{
	if (!sandbox_any_failed())
		return;
	object->needs_retry = true;
	follow->round.sandbox_failed = true;
	sandbox_forget_failure();
}

bool follow_retry_is_due(const struct follow *follow)
{
	return follow->round.retries;
}

void follow_retry_objects(struct follow *follow)
{
	dict_for_each (object, &follow->objects) {
		if (!object->needs_retry)
			continue;
		free(TAKE_PTR(object->version));
		if (!object->invalid)
			continue;
		object->needs_retry = false;
		take_policy(object, &object->given);
		note_sandbox_failure(follow, object);
		follow->tiers.stale = true;
	}
}

int follow_check_host_rules(const struct follow *follow)
{
	dict_for_each (object, &follow->objects)
		list_for_each (vport, &object->given.vports)
			if (object->needs_retry && streq(vport->settings.type, "host"))
				return fail(-ECHILD, "cannot read the rules of %s: %s",
					    dict_key(object), sandbox_failure_text());
	return 0;
}

int follow_check_refusals(const struct follow *follow)
{
	dict_for_each (object, &follow->objects)
		if (object->given.refusal)
			return fail(-EOPNOTSUPP, "%s", object->given.refusal);
	return 0;
}

/* ---- Objects --------------------------------------------------------------------------------- */

static void free_object(void *data)
{
	struct tracked_object *object = data;

	arena_free(&object->arena);
	arena_free(&object->policy_arena);
	dict_clear(&object->members);
	free(object->version);
	free(object);
}

static struct tracked_object *keep_object(struct follow *follow, const char *name)
{
	struct tracked_object *object = dict_ensure(&follow->objects, name, free_object);

	object->kept = true;
	return object;
}

/* Updates the object's copy of its groups' members. Returns whether any have changed. */
static bool take_members(struct tracked_object *object, const struct followed_addresses_map *given)
{
	_cleanup_dict_ struct member_lists before = object->members;
	bool changed = dict_size(&before) != given->nr;

	object->members = (struct member_lists){};
	list_for_each (group, given) {
		const struct string_list *list = dict_get(&before, group->key);
		_cleanup_counted_ struct string_list *copy = NULL;

		if (!list || !strings_equal(list, &group->value)) {
			copy = counted_new(struct string_list);
			record_copy(string_list, counted_arena(copy), copy, &group->value);
			list = copy;
			changed = true;
		}
		dict_put_counted(&object->members, group->key, list);
	}
	return changed;
}

/* Copies the object, but shares the lists that take_members() has copied already. */
static void copy_given(struct tracked_object *object, struct follow_object given)
{
	arena_free(&object->arena);
	given.members = (struct followed_addresses_map){};
	record_copy(follow_object, &object->arena, &object->given, &given);
	dict_for_each (list, &object->members)
		*list_push(&object->arena, &object->given.members) =
			(struct followed_addresses_entry){dict_key(list), *list};
}

static void note_changed_vports(struct follow *follow, struct tracked_object *object)
{
	object->vports_serial = ++follow->vports.last_serial;
	follow->vports.stale = true;
}

void follow_put(struct follow *follow, const char *name, const struct follow_object *given)
{
	struct tracked_object *object = keep_object(follow, name);
	const struct follow_object *before = &object->given;
	const bool was_unreadable = object->unreadable;

	object->unreadable = !given;
	if (object->unreadable != was_unreadable)
		note_changed_vports(follow, object);
	if (!given)
		return;
	if (!record_equal(wanted_vport_list, &before->vports, &given->vports) ||
	    !strings_equal(&before->ips, &given->ips) ||
	    !streq(before->first_nic, given->first_nic))
		note_changed_vports(follow, object);
	if (!strings_equal(&before->departed, &given->departed))
		follow->vports.stale = true;
	if (!record_equal(port_guard_list, &before->guards, &given->guards) ||
	    !strings_equal(&before->bridges, &given->bridges))
		follow->guards.stale = true;
	if (given->errors.nr && !before->errors.nr)
		object->errors_ns = monotonic_ns();
	if (!streq(before->tenant, given->tenant))
		follow->tiers.stale = true;
	if (take_members(object, &given->members))
		follow->members.stale = true;
	if (!same_policy(before->policy, given->policy) ||
	    !same_policy(before->fallback, given->fallback)) {
		object->needs_retry = false;
		note_sandbox_failure(follow, object); /* the reader's */
		take_policy(object, given);
		follow->tiers.stale = true;
	} else if (!object->invalid) {
		object->needs_retry = false;
	}
	note_sandbox_failure(follow, object);
	copy_given(object, *given);
	object->was_read = true;
}

bool follow_unchanged(struct follow *follow, const char *name, const char *version)
{
	struct tracked_object *object = keep_object(follow, name);

	if (streq(object->version, version))
		return true;
	free(object->version);
	object->version = must_have(strdup(version));
	return false;
}

void follow_keep(struct follow *follow, const char *name)
{
	keep_object(follow, name);
}

void follow_remove(struct follow *follow, const char *name)
{
	const struct tracked_object *object = dict_get(&follow->objects, name);

	if (!object)
		return;
	if (object->given.policy)
		follow->tiers.stale = true;
	if (object->given.vports.nr > 0 || object->given.guest)
		follow->vports.stale = true;
	if (object->given.guards.nr > 0)
		follow->guards.stale = true;
	dict_remove(&follow->objects, name);
}

void follow_sweep(struct follow *follow)
{
	dict_for_each (object, &follow->objects) {
		if (object->kept)
			object->kept = false;
		else
			follow_remove(follow, dict_key(object));
	}
}

struct wanted_vport_list follow_wanted_vports(const struct follow *follow, struct arena *arena)
{
	struct wanted_vport_list vports = {};

	dict_for_each (object, &follow->objects)
		list_for_each (vport, &object->given.vports)
			*list_push(arena, &vports) = *vport;
	return vports;
}

/* ---- Warnings -------------------------------------------------------------------------------- */

struct warning_collector {
	struct arena *arena;
	struct object_warning_list list;
	struct string_set about_files;
};

static void add_finding(struct warning_collector *collector, const char *object, const char *text,
			bool is_error)
{
	if (!has_text(text))
		return;
	/* A text "FILE:LINE: text" about a shared file comes from many objects. Show it once. */
	if (text[strcspn(text, " :")] == ':' && !string_set_add(&collector->about_files, text))
		return;
	*list_push(collector->arena, &collector->list) =
		(struct object_warning){.object = object, .text = text, .is_error = is_error};
}

static void add_findings(struct warning_collector *collector, const char *object,
			 const struct string_list *texts, bool is_error)
{
	const size_t limit = collector->list.nr + MAX_OBJECT_WARNINGS;

	list_for_each (text, texts) {
		if (collector->list.nr == limit) {
			add_finding(collector, object,
				    "it has more warnings: see `dfw-follow --print`", is_error);
			return;
		}
		add_finding(collector, object, *text, is_error);
	}
}

static void add_object_errors(struct warning_collector *collector, const char *name,
			      const struct tracked_object *object)
{
	if (object->unreadable)
		add_finding(collector, name, "it cannot be read", true);
	add_finding(collector, name, object->given.refusal, true);
	add_finding(collector, name, object->invalid, true);
	add_finding(collector, name, object->denial, true);
	add_findings(collector, name, &object->given.bad_rules, true);
	add_findings(collector, name, &object->given.errors,
		     monotonic_ns() >= object->errors_ns + ERROR_AFTER_NS);
}

/* The NICs of one guest often have the same warning, which is listed once. */
static void add_vport_warnings(struct warning_collector *collector, const struct follow *follow)
{
	struct string_set listed = {};

	dict_for_each (outcome, &follow->vports.outcomes) {
		const struct object_warning *warning = &outcome->warning;
		const char *line;

		if (!warning->text)
			continue;
		line = arena_printf(collector->arena, "%s: %s", warning->object, warning->text);
		if (string_set_add(&listed, line))
			*list_push(collector->arena, &collector->list) = *warning;
	}
	dict_clear(&listed);
}

struct object_warning_list follow_warnings(const struct follow *follow, struct arena *arena)
{
	struct warning_collector collector = {.arena = arena};

	dict_for_each (object, &follow->objects)
		add_object_errors(&collector, dict_key(object), object);
	add_vport_warnings(&collector, follow);
	dict_for_each (object, &follow->objects)
		add_findings(&collector, dict_key(object), &object->given.warnings, false);
	dict_clear(&collector.about_files);
	return collector.list;
}

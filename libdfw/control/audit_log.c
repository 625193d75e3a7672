// SPDX-License-Identifier: GPL-2.0
/* Makes the entries of a host's audit log, and queues them for other processes. */
#include "libdfw/control/context.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/pins/view_pins.h"
#include "libdfw/control/audit_log.h"
#include "common/base/dict.h"
#include "common/base/json.h"
#include "common/base/prefix_list.h"
#include "common/base/log.h"

#define NAME_BYTES	 128
#define ARGUMENT_BYTES	 1024 /* a longer argument is truncated in the log */
#define MOST_ARGUMENTS	 32
#define VM_CHANGES_BYTES (24 << 10) /* an entry must fit into one request to another host */

/* ---- Entries --------------------------------------------------------------------------------- */

/* Returns a copy of at most `most` bytes of a text, with "..." for the rest. NULL if empty. */
static const char *clipped_text(struct arena *arena, const char *text, size_t most)
{
	if (!text || !text[0])
		return NULL;
	if (strlen(text) <= most)
		return arena_strdup(arena, text);
	while (most && (text[most] & 0xc0) == 0x80)
		most--;
	return arena_printf(arena, "%.*s...", (int)most, text);
}

/* Returns a copy of a token, or of an update of tokens, without the hashes of their secrets. */
static json_t *without_hashes(struct arena *arena, const json_t *value)
{
	json_t *copy = arena_take_json(arena, must_have(json_deep_copy(value))), *token;
	const char *id;

	json_object_del(copy, "hash");
	json_object_foreach (json_object_get(copy, "added"), id, token)
		json_object_del(token, "hash");
	return copy;
}

/* Returns an argument as the log shows it. Of a long one, that is the start of its JSON. */
static json_t *logged_value(struct arena *arena, const char *key, json_t *value)
{
	const char *string = json_string_value(value);
	char text[ARGUMENT_BYTES + 2] = "";

	if (streq(key, "token") || streq(key, "tokens"))
		value = without_hashes(arena, value);
	if ((streq(key, "members") || streq(key, "removed")) && string)
		return json_sprintf("... (%zu in all)", prefix_list_packed(value));
	if (string && string[0])
		return json_string(clipped_text(arena, string, ARGUMENT_BYTES));
	if (json_dumpb(value, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY) <= ARGUMENT_BYTES)
		return json_incref(value);
	/* On overflow, jansson stops after the last whole token. */
	json_dumpb(value, text, ARGUMENT_BYTES, JSON_COMPACT);
	return json_sprintf("%s... (%zu in all)", text,
			    json_array_size(value) + json_object_size(value));
}

static json_t *logged_arguments(struct arena *arena, const json_t *given)
{
	/* Arguments that are not logged: policy texts, which the revisions keep, a guest's withheld
	 * labels, and protocol fields. */
	static const char left_out[] = ",files,platform,who,base,by_editor,sender,";
	json_t *arguments = arena_take_json(arena, must_have(json_object())), *value;
	const char *key;
	char word[40];

	json_object_foreach ((json_t *)given, key, value)
		if (snprintf(word, sizeof(word), ",%s,", key) < (int)sizeof(word) &&
		    !strstr(left_out, word) && !json_is_null(value) &&
		    json_object_size(arguments) < MOST_ARGUMENTS)
			json_object_set_new(arguments, key, logged_value(arena, key, value));
	return arguments;
}

struct audited_request audit_begin(const char *operation, const struct rpc_request *request)
{
	const json_t *given = request->arguments;
	struct audited_request audited = {};
	struct audit_entry *entry = &audited.entry;
	struct arena *arena = &audited.arena;
	char time[EVENT_TIME_LEN];

	entry->time = arena_strdup(arena, event_time(event_time_us(monotonic_ns()), time));
	entry->who = clipped_text(arena, request->by, NAME_BYTES);
	entry->from = clipped_text(arena, request->from, NAME_BYTES);
	entry->operation = arena_strdup(arena, operation);
	entry->arguments = logged_arguments(arena, given);
	audited.idle = json_is_true(json_object_get(given, "dry_run"));
	return audited;
}

void audit_replace_arguments(struct audited_request *audited, const json_t *arguments)
{
	audited->entry.arguments = logged_arguments(&audited->arena, arguments);
}

static const char *setting_text(struct arena *arena, const json_t *value)
{
	_cleanup_free_ char *text = NULL;

	if (!value)
		return NULL;
	if (json_is_string(value))
		return string_or(clipped_text(arena, json_string_value(value), ARGUMENT_BYTES), "");
	text = must_have(json_dumps(value, JSON_ENCODE_ANY));
	return clipped_text(arena, text, ARGUMENT_BYTES);
}

/* Compares two objects, either of which may be NULL. `prefix` is their path, such as "tags.". */
static void compare_settings(struct audited_request *audited, const char *prefix, json_t *before,
			     json_t *after)
{
	_cleanup_json_ json_t *keys = must_have(json_object());
	struct audit_change_list *changes = &audited->entry.changes;
	struct arena *arena = &audited->arena;
	const char *key;
	json_t *value;

	json_object_update(keys, before);
	json_object_update(keys, after);
	json_object_foreach (keys, key, value) {
		json_t *old = json_object_get(before, key), *new = json_object_get(after, key);

		if (json_is_object(value))
			compare_settings(audited, arena_printf(arena, "%s%s.", prefix, key), old,
					 new);
		else if (!json_equal(old, new) && changes->nr < MOST_ARGUMENTS)
			*list_push(arena, changes) = (struct audit_change){
				.setting = arena_printf(arena, "%s%s", prefix, key),
				.before = setting_text(arena, old),
				.after = setting_text(arena, new),
			};
	}
}

void audit_add_changes(struct audited_request *audited, json_t *before, json_t *after)
{
	compare_settings(audited, "", before, after);
}

struct shared_change {
	struct audit_change change;
	struct string_list names;
};

struct shared_changes {
	DICT_OF(struct shared_change);
};

static void share_changes(struct arena *arena, struct shared_changes *shared,
			  const struct audited_vm *vm)
{
	_cleanup_audit_ struct audited_request one = {};

	compare_settings(&one, "", vm->before, vm->after);
	list_for_each (change, &one.entry.changes) {
		_cleanup_json_ json_t *json = record_encode(audit_change, change);
		_cleanup_free_ char *key = must_have(json_dumps(json, JSON_COMPACT));
		struct shared_change *same = dict_ensure(shared, key, free);

		if (!same->names.nr)
			record_copy(audit_change, arena, &same->change, change);
		/* The NICs of a VM follow each other. */
		if (!same->names.nr || !streq(same->names.items[same->names.nr - 1], vm->name))
			*list_push(arena, &same->names) = vm->name;
	}
}

void audit_add_vm_changes(struct audited_request *audited, const struct audited_vm_list *vms)
{
	const bool is_named = json_text(audited->entry.arguments, "name");
	_cleanup_dict_ struct shared_changes shared = {};
	struct arena *arena = &audited->arena;
	size_t bytes = 0, nr_omitted = 0;

	list_for_each (vm, vms)
		share_changes(arena, &shared, vm);
	dict_for_each (same, &shared) {
		struct audit_change *change = &same->change;

		if (bytes >= VM_CHANGES_BYTES) {
			nr_omitted++;
			continue;
		}
		if (!is_named)
			change->setting = arena_printf(
				arena, "%s: %s",
				clipped_text(arena, strings_joined(arena, &same->names, " "),
					     VM_CHANGES_BYTES - bytes),
				change->setting);
		bytes += strlen(change->setting) + strlen(string_or(change->before, "")) +
			 strlen(string_or(change->after, "")) + 64;
		*list_push(arena, &audited->entry.changes) = *change;
	}
	if (nr_omitted)
		list_push(arena, &audited->entry.changes)->setting =
			arena_printf(arena, "%zu further changes exceed 24 KiB", nr_omitted);
}

bool audit_end(struct audited_request *audited, const struct rpc_reply *reply)
{
	const json_t *result = reply->result;
	struct audit_entry *entry = &audited->entry;

	entry->generation = (uint64_t)json_number(result, "generation");
	if (reply->status == DFW_DONE) {
		entry->outcome = AUDIT_DONE;
		return !audited->idle && !json_is_false(json_object_get(result, "changed"));
	}
	entry->outcome = reply->status == DFW_WRONG_INPUT ? AUDIT_REFUSED : AUDIT_FAILED;
	record_copy(coded_error, &audited->arena, &entry->coded, &reply->coded);
	entry->coded.about.detail =
		clipped_text(&audited->arena, entry->coded.about.detail, ARGUMENT_BYTES);
	entry->error = clipped_text(&audited->arena, reply->error, ARGUMENT_BYTES);
	return true;
}

void audit_free(struct audited_request *audited)
{
	arena_free(&audited->arena);
	*audited = (struct audited_request){};
}

/* ---- Recording ------------------------------------------------------------------------------- */

void audit_tell(const struct audit_entry *entry)
{
	_cleanup_json_ json_t *json = record_encode(audit_entry, entry);
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT | JSON_ENSURE_ASCII);
	_cleanup_arena_ struct arena arena = {};

	/* With a rate limit, a flood of requests could keep a change out of the log. */
	log_unlimited(LOG_INFO, arena_printf(&arena, "audit: %s", string_or(text, "no memory")));
}

void audit_append(struct db *db, const struct audit_entry *entry)
{
	const struct audit_log log = {.host = "", .failures = entry->outcome != AUDIT_DONE};
	int r = saved_audit_append(db, entry);

	if (r == 0)
		return;
	log_errno(r, "an entry of the audit log is lost");
	saved_audit_add_gap(db, log, &(struct audit_gap){entry->who, entry->time, entry->time, 1});
}

static void push_copy(struct audit_backlog *backlog, const struct audit_entry *entry)
{
	struct audit_entry *copy = list_push(&backlog->arena, &backlog->batch.entries);

	record_copy(audit_entry, &backlog->arena, copy, entry);
}

void audit_backlog_drop(struct audit_backlog *backlog, size_t nr)
{
	struct audit_backlog rest = {};

	for (size_t i = nr; i < backlog->batch.entries.nr; i++)
		push_copy(&rest, &backlog->batch.entries.items[i]);
	arena_free(&backlog->arena);
	*backlog = rest;
}

struct ranked_entry {
	size_t index;
	size_t nr_later; /* number of newer entries by the same user */
};

/* Sorts the entries in the order in which they are removed. */
static int compare_ranked_entries(const void *a, const void *b)
{
	const struct ranked_entry *left = a, *right = b;

	if (left->nr_later != right->nr_later)
		return COMPARE(right->nr_later, left->nr_later);
	return COMPARE(left->index, right->index);
}

static void count_lost(struct audit_backlog *backlog, const struct audit_entry *entry)
{
	const char *time = arena_strdup(&backlog->arena, string_or(entry->time, ""));
	struct audit_gap *lost = backlog->batch.lost;

	if (!lost) {
		lost = backlog->batch.lost = arena_new(&backlog->arena, struct audit_gap, 1);
		*lost = (struct audit_gap){.who = "", .since = time, .until = time};
	}
	if (strcmp(time, lost->since) < 0)
		lost->since = time;
	if (strcmp(time, lost->until) > 0)
		lost->until = time;
	lost->count++;
}

void audit_backlog_make_room(struct audit_backlog *backlog,
			     void (*lose)(const struct audit_entry *entry))
{
	const struct audit_entry *entries = backlog->batch.entries.items;
	_cleanup_dict_ DICT_OF(size_t) nr_by_user = {};
	struct ranked_entry ranked[AUDIT_BACKLOG_MAX];
	bool is_lost[AUDIT_BACKLOG_MAX] = {};
	struct audit_backlog rest = {};

	if (backlog->batch.entries.nr < AUDIT_BACKLOG_MAX)
		return;
	for (size_t i = AUDIT_BACKLOG_MAX; i-- > 0;) {
		size_t *nr = dict_ensure(&nr_by_user, string_or(entries[i].who, ""), free);

		ranked[i] = (struct ranked_entry){i, (*nr)++};
	}
	qsort(ranked, AUDIT_BACKLOG_MAX, sizeof(*ranked), compare_ranked_entries);
	/* Removing entries copies the remaining ones, so remove many at once. */
	for (size_t i = 0; i < AUDIT_BACKLOG_MAX / 4; i++)
		is_lost[ranked[i].index] = true;
	record_copy(optional_audit_gap, &rest.arena, &rest.batch.lost, &backlog->batch.lost);
	for (size_t i = 0; i < AUDIT_BACKLOG_MAX; i++) {
		if (!is_lost[i]) {
			push_copy(&rest, &entries[i]);
		} else if (lose) {
			lose(&entries[i]);
			count_lost(&rest, &entries[i]);
		}
	}
	arena_free(&backlog->arena);
	*backlog = rest;
}

void audit_backlog_push(struct audit_backlog *backlog, const struct audit_entry *entry)
{
	audit_backlog_make_room(backlog, NULL);
	push_copy(backlog, entry);
}

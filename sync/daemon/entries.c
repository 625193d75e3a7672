// SPDX-License-Identifier: GPL-2.0
/* Keeps the cluster log's entries in order, and derives records and group members from them. */
#include <errno.h>
#include <time.h>

#include <sodium.h>

#include "json.h"
#include "sync/daemon/entries.h"

#define CLOCK_MAX     (INT64_MAX / 2)
#define EXPIRED_FOR_S 86400 /* a checkpoint drops an expired member after this: clocks differ */
#define BYTES_RECENT  (8U << 20)

/* ---- One entry ------------------------------------------------------------------------------- */

static bool entry_is_kind(const json_t *entry, const char *kind)
{
	return strcmp(json_text(entry, "kind"), kind) == 0;
}

static const json_t *content_of(const json_t *entry)
{
	return json_object_get(entry, "content");
}

static bool is_well_formed(const json_t *json)
{
	const json_t *parents = json_object_get(json, "parents"), *parent;
	size_t i;

	json_array_foreach (parents, i, parent)
		if (json_string_length(parent) != ENTRY_NAME_LEN)
			return false;
	if (!json_is_array(parents) || !json_text(json, "kind") || json_number(json, "host") < 1 ||
	    json_number(json, "clock") < 1 || json_number(json, "clock") > CLOCK_MAX)
		return false;
	return !entry_is_kind(json, "members") ||
	       (json_text(content_of(json), "group") && json_text(content_of(json), "members"));
}

static void name_line(const char *line, size_t bytes, struct digest *name,
		      char text[ENTRY_NAME_LEN + 1])
{
	crypto_generichash(name->bytes, sizeof(name->bytes),
			   (const uint8_t *)line + ENTRY_NAME_LEN + 1, bytes - ENTRY_NAME_LEN - 1,
			   NULL, 0);
	sodium_bin2hex(text, ENTRY_NAME_LEN + 1, name->bytes, sizeof(name->bytes));
}

int log_entry_read(const char *line, size_t bytes, struct log_entry *entry)
{
	_cleanup_json_ json_t *json = NULL;
	char name[ENTRY_NAME_LEN + 1];
	const char *text;

	*entry = (struct log_entry){};
	if (bytes <= ENTRY_NAME_LEN || bytes > ENTRY_LINE_MAX || line[ENTRY_NAME_LEN] != ' ' ||
	    memchr(line, '\n', bytes) || memchr(line, '\0', bytes))
		return -EBADMSG;
	name_line(line, bytes, &entry->name, name);
	text = memchr(line + ENTRY_NAME_LEN + 1, ' ', bytes - ENTRY_NAME_LEN - 1);
	if (!text || memcmp(line, name, ENTRY_NAME_LEN) != 0)
		return -EBADMSG;
	json = json_loadb(text, bytes - (size_t)(text - line), 0, NULL);
	if (!is_well_formed(json))
		return -EBADMSG;
	if (json_object_set_new(json, "name", json_string(name)) < 0 ||
	    !(entry->line = strndup(line, bytes)))
		return -ENOMEM;
	entry->clock = json_number(json, "clock");
	entry->hex_name = json_text(json, "name");
	entry->kind = json_text(json, "kind");
	entry->key = json_text(json, "key");
	entry->content = content_of(json);
	entry->host = json_number(json, "host");
	entry->serial = json_number(json, "serial");
	entry->where = json_text_or(json, "where", "?");
	entry->at = json_text_or(json, "at", "?");
	entry->who = json_text(json, "who");
	entry->json = TAKE_PTR(json);
	return 0;
}

int log_entry_make(const char *signature, const char *text, struct log_entry *entry)
{
	const size_t bytes = ENTRY_NAME_LEN + strlen(signature) + strlen(text) + 2;
	_cleanup_free_ char *line = malloc(bytes + 1);

	if (!line)
		return -ENOMEM;
	sprintf(line + ENTRY_NAME_LEN + 1, "%s %s", signature, text);
	name_line(line, bytes, &entry->name, line);
	line[ENTRY_NAME_LEN] = ' ';
	return log_entry_read(line, bytes, entry);
}

void log_entry_free(struct log_entry *entry)
{
	free(entry->line);
	json_decref(entry->json);
	*entry = (struct log_entry){};
}

bool members_entry_holds(const json_t *entry, int64_t now)
{
	const json_int_t until = json_number(content_of(entry), "until");

	return json_is_true(json_object_get(content_of(entry), "in")) && (!until || until > now);
}

/* Invariant L3: the highest (clock, name) wins. Every entry is later than none. */
static bool is_later(const json_t *entry, const json_t *other)
{
	if (json_number(entry, "clock") != json_number(other, "clock"))
		return json_number(entry, "clock") > json_number(other, "clock");
	return strcmp(json_text(entry, "name"), json_text(other, "name")) > 0;
}

/* Steps through members that spaces separate. Begin with *bytes 0. */
static bool next_member(const char **at, size_t *bytes)
{
	*at += *bytes + strspn(*at + *bytes, " ");
	*bytes = strcspn(*at, " ");
	return *bytes;
}

/* ---- The state ------------------------------------------------------------------------------- */

json_t *json_branch(json_t *object, const char *key)
{
	if (!json_object_get(object, key))
		json_object_set_new(object, key, json_object());
	return json_object_get(object, key);
}

static void note_member(json_t *changed, const char *member, size_t bytes, const json_t *former)
{
	const json_t *noted = json_object_getn(changed, member, bytes);
	const json_int_t until = json_number(content_of(former), "until");

	if (!changed || json_is_true(noted))
		return;
	if (members_entry_holds(former, INT64_MAX))
		json_object_setn_new(changed, member, bytes, json_true());
	else if (until > json_integer_value(noted) && members_entry_holds(former, time(NULL)))
		json_object_setn_new(changed, member, bytes, json_integer(until));
	else if (!noted)
		json_object_setn_new(changed, member, bytes, json_false());
}

static void fold_members(struct entries *set, json_t *entry, bool notes)
{
	const char *group = json_text(content_of(entry), "group");
	const char *at = json_text(content_of(entry), "members");
	json_t *members = json_branch(set->members, group);
	json_t *changed = notes ? json_branch(set->changed, group) : NULL;

	for (size_t bytes = 0; next_member(&at, &bytes);) {
		const json_t *former = json_object_getn(members, at, bytes);

		if (!is_later(entry, former))
			continue;
		note_member(changed, at, bytes, former);
		json_object_setn(members, at, bytes, entry);
	}
}

json_t *names_as_keys(json_t *object, const json_t *names)
{
	const json_t *name;
	size_t i;

	json_array_foreach (names, i, name)
		json_object_set_new(object, json_string_value(name), json_true());
	return object;
}

/* Invariant L6: a checkpoint covers no clock from its own on, even if it names one. */
static json_t *covered_by(const json_t *checkpoint)
{
	const json_int_t last = json_number(checkpoint, "clock") - 1;
	json_t *covers = json_object(), *clock;
	const char *host;

	json_object_foreach (json_object_get(content_of(checkpoint), "covers"), host, clock)
		json_object_set_new(covers, host,
				    json_integer(sooner_of(json_integer_value(clock), last)));
	return covers;
}

static void fold_entry(struct entries *set, json_t *entry, bool notes)
{
	const char *name = json_text(entry, "name"), *key = json_text(entry, "key");
	const json_t *parents = json_object_get(entry, "parents"), *parent;
	json_t *records = key ? json_branch(set->records, json_text(entry, "kind")) : NULL;
	size_t i;

	json_object_set(set->names, name, entry);
	names_as_keys(set->parents, parents);
	json_array_foreach (parents, i, parent)
		json_object_del(set->heads, json_string_value(parent));
	if (!json_object_get(set->parents, name))
		json_object_set_new(set->heads, name, json_true());
	if (key && is_later(entry, json_object_get(records, key))) {
		json_object_set(records, key, entry);
		set->record_changes++;
	}
	if (entry_is_kind(entry, "members"))
		fold_members(set, entry, notes);
	if (entry_is_kind(entry, "checkpoint"))
		json_array_append_new(set->checkpoints,
				      json_pack("{s:s, s:o, s:o}", "name", name, "covers",
						covered_by(entry), "keeps",
						names_as_keys(json_object(), parents)));
}

static void forget_state(struct entries *set)
{
	json_decref(TAKE_PTR(set->names));
	json_decref(TAKE_PTR(set->parents));
	json_decref(TAKE_PTR(set->heads));
	json_decref(TAKE_PTR(set->checkpoints));
	json_decref(TAKE_PTR(set->records));
	json_decref(TAKE_PTR(set->members));
}

static void fold_anew(struct entries *set)
{
	forget_state(set);
	set->names = json_object();
	set->parents = json_object();
	set->heads = json_object();
	set->checkpoints = json_array();
	set->records = json_object();
	set->members = json_object();
	set->changed = set->changed ?: json_object();
	for (size_t i = 0; i < set->nr; i++)
		fold_entry(set, set->list[i].json, false);
}

/* ---- Adding ---------------------------------------------------------------------------------- */

static const char *author_key(const json_t *entry, char key[24])
{
	snprintf(key, 24, "%" JSON_INTEGER_FORMAT, json_number(entry, "host"));
	return key;
}

/* Invariant L6: a checkpoint covers the entry, and does not keep it. */
static bool is_dropped(const struct entries *set, const json_t *entry)
{
	const json_t *checkpoint;
	char key[24];
	size_t i;

	if (strcmp(json_text(entry, "name"), set->seal) == 0)
		return false;
	json_array_foreach (set->checkpoints, i, checkpoint)
		if (json_number(entry, "clock") <=
			    json_number(json_object_get(checkpoint, "covers"),
					author_key(entry, key)) &&
		    !json_object_get(json_object_get(checkpoint, "keeps"),
				     json_text(entry, "name")))
			return true;
	return false;
}

/* A host that was away may have members whose removal a checkpoint has dropped. */
static void note_differences(struct entries *set, json_t *before)
{
	const int64_t now = time(NULL);
	const char *group, *member;
	json_t *members, *former;

	json_object_foreach (before, group, members) {
		const json_t *after = json_object_get(set->members, group);

		json_object_foreach (members, member, former) {
			const json_t *entry = json_object_get(after, member);

			if (entry != former && (entry || members_entry_holds(former, now)))
				note_member(json_branch(set->changed, group), member,
					    strlen(member), former);
		}
	}
}

bool entries_lack(const struct entries *set, const json_t *entry)
{
	return !json_object_get(set->names, json_text(entry, "name")) && !is_dropped(set, entry);
}

void entries_drop(struct entries *set, bool (*is_void)(void *data, const struct log_entry *entry),
		  void *data)
{
	_cleanup_json_ json_t *before = json_incref(set->members);
	size_t nr = 0;

	for (size_t i = 0; i < set->nr; i++) {
		if (!is_dropped(set, set->list[i].json) &&
		    !(is_void && is_void(data, &set->list[i]))) {
			set->list[nr++] = set->list[i];
			continue;
		}
		set->bytes -= strlen(set->list[i].line);
		log_entry_free(&set->list[i]);
	}
	if (nr == set->nr)
		return;
	set->nr = nr;
	set->changes++;
	set->record_changes++;
	set->policy_changes++;
	fold_anew(set);
	note_differences(set, before);
}

int entries_add(struct entries *set, struct log_entry *entry)
{
	_cleanup_(log_entry_free) struct log_entry own = *entry;
	const bool checkpoint = streq(own.kind, "checkpoint");
	size_t at = set->nr;

	*entry = (struct log_entry){};
	if (!set->names)
		fold_anew(set);
	if (!entries_lack(set, own.json))
		return 0;
	if (!checkpoint && strcmp(own.hex_name, set->seal) != 0 &&
	    (set->nr >= ENTRIES_MAX || set->bytes >= ENTRIES_BYTES))
		return -ENOSPC;
	if (ARRAY_GROW(&set->list, set->nr, &set->capacity, 64) < 0)
		return -ENOMEM;
	for (; at && is_later(set->list[at - 1].json, own.json); at--)
		set->list[at] = set->list[at - 1];
	set->list[at] = own;
	set->nr++;
	set->bytes += strlen(own.line);
	set->changes++;
	if (streq(own.kind, "policy") || streq(own.kind, "takeover"))
		set->policy_changes++;
	own = (struct log_entry){};
	fold_entry(set, set->list[at].json, true);
	if (checkpoint) {
		entries_drop(set, NULL, NULL);
		set->kept = set->nr;
		set->kept_bytes = set->bytes;
	}
	return 1;
}

void entries_free(struct entries *set)
{
	while (set->nr)
		log_entry_free(&set->list[--set->nr]);
	free(set->list);
	forget_state(set);
	json_decref(set->changed);
	*set = (struct entries){.changes = set->changes + 1,
				.policy_changes = set->policy_changes + 1};
}

int64_t entries_next_clock(const struct entries *set, int64_t now_ms)
{
	const int64_t last = set->nr ? set->list[set->nr - 1].clock : 0;

	return now_ms > last ? now_ms : last + 1;
}

static json_t *keys_as_names(json_t *object)
{
	json_t *names = json_array(), *value;
	const char *name;

	json_object_foreach (object, name, value)
		json_array_append_new(names, json_string(name));
	return names;
}

json_t *entries_next_parents(const struct entries *set)
{
	return keys_as_names(set->heads);
}

/* ---- Comparing ------------------------------------------------------------------------------- */

/* Hashes the names of the first `nr` entries. */
static struct digest hash_first(const struct entries *set, size_t nr)
{
	crypto_generichash_state state;
	struct digest hash;

	crypto_generichash_init(&state, NULL, 0, sizeof(hash.bytes));
	for (size_t i = 0; i < nr; i++)
		crypto_generichash_update(&state, set->list[i].name.bytes, sizeof(hash.bytes));
	crypto_generichash_final(&state, hash.bytes, sizeof(hash.bytes));
	return hash;
}

struct digest entries_head(const struct entries *set)
{
	return hash_first(set, set->nr);
}

/* Returns `text`: hash_first() in hex. */
static const char *mark_text(const struct entries *set, size_t nr, char text[ENTRY_NAME_LEN + 1])
{
	const struct digest hash = hash_first(set, nr);

	return sodium_bin2hex(text, ENTRY_NAME_LEN + 1, hash.bytes, sizeof(hash.bytes));
}

/* Hosts mostly differ in their newest entries, so the marks are densest there. */
#define MARKS_MAX 8

struct log_mark_list entries_marks(const struct entries *set, struct arena *arena)
{
	struct log_mark_list marks = {};
	char text[ENTRY_NAME_LEN + 1];

	for (size_t back = 0; back < set->nr; back = back ? 8 * back : 2) {
		struct log_mark *mark = list_push(arena, &marks);

		mark->nr = set->nr - back;
		mark->hash = arena_strdup(arena, mark_text(set, mark->nr, text));
	}
	return marks;
}

size_t entries_shared(const struct entries *set, const struct log_mark_list *marks)
{
	for (size_t i = 0; i < marks->nr && i < MARKS_MAX; i++) {
		const struct log_mark *mark = &marks->items[i];
		char text[ENTRY_NAME_LEN + 1];

		if (mark->nr <= set->nr && streq(mark->hash, mark_text(set, mark->nr, text)))
			return mark->nr;
	}
	return 0;
}

/* ---- Checkpoints ----------------------------------------------------------------------------- */

bool entries_want_checkpoint(const struct entries *set)
{
	/* Half of the room that is left, so that a set near its limit still gets one. */
	return set->nr >= set->kept + (size_t)2 * ENTRIES_RECENT ||
	       (set->nr > set->kept + 16 && set->nr > (set->kept + ENTRIES_MAX) / 2) ||
	       (set->nr > set->kept &&
		set->bytes > 2 * set->kept_bytes + (size_t)2 * BYTES_RECENT) ||
	       (set->nr > set->kept && set->bytes > (set->kept_bytes + ENTRIES_BYTES) / 2);
}

static void keep_entry(json_t *keeps, const json_t *entry)
{
	if (entry)
		json_object_set_new(keeps, json_text(entry, "name"), json_true());
}

/* Keeps the entry if one of its members holds. An entry that stays needs the later ones that
 * overrule its members. */
static void keep_members(const struct entries *set, json_t *keeps, const json_t *entry, int64_t now)
{
	const json_t *members =
		json_object_get(set->members, json_text(content_of(entry), "group"));
	const char *list = json_text(content_of(entry), "members"), *at = list;
	size_t bytes = 0;

	while (members_entry_holds(entry, now - EXPIRED_FOR_S) && next_member(&at, &bytes))
		if (json_object_getn(members, at, bytes) == entry) {
			keep_entry(keeps, entry);
			break;
		}
	if (!json_object_get(keeps, json_text(entry, "name")))
		return;
	for (at = list, bytes = 0; next_member(&at, &bytes);)
		keep_entry(keeps, json_object_getn(members, at, bytes));
}

static void keep_recent(const struct entries *set, json_t *keeps)
{
	size_t policies = 0, bytes = 0;

	for (size_t back = 0; back < set->nr; back++) {
		const struct log_entry *entry = &set->list[set->nr - 1 - back];

		if (streq(entry->kind, "checkpoint"))
			continue;
		if ((back < ENTRIES_RECENT && bytes < BYTES_RECENT) ||
		    (streq(entry->kind, "policy") && policies++ < ENTRIES_POLICIES))
			keep_entry(keeps, entry->json);
		bytes += strlen(entry->line);
	}
}

static void cover(json_t *covers, const char *host, json_int_t clock)
{
	if (clock > json_number(covers, host))
		json_object_set_new(covers, host, json_integer(clock));
}

json_t *entries_checkpoint(const struct entries *set, int64_t now, json_t **parents)
{
	_cleanup_json_ json_t *keeps = json_object();
	json_t *covers = json_object(), *checkpoint, *clock;
	const char *host;
	char author[24];
	size_t i;

	json_array_foreach (set->checkpoints, i, checkpoint)
		json_object_foreach (json_object_get(checkpoint, "covers"), host, clock)
			cover(covers, host, json_integer_value(clock));
	keep_recent(set, keeps);
	for (i = 0; i < set->nr; i++) {
		const json_t *entry = set->list[i].json;
		const json_t *records = json_object_get(set->records, json_text(entry, "kind"));
		const char *key = json_text(entry, "key");

		cover(covers, author_key(entry, author), set->list[i].clock);
		if (key && json_object_get(records, key) == entry && content_of(entry))
			keep_entry(keeps, entry);
		if (key && json_object_get(keeps, json_text(entry, "name")))
			keep_entry(keeps, json_object_get(records, key));
		if (entry_is_kind(entry, "members"))
			keep_members(set, keeps, entry, now);
	}
	*parents = keys_as_names(keeps);
	return json_pack("{s:o}", "covers", covers);
}

json_t *entries_seal(const struct entries *set, json_int_t revoked, int64_t now_ms)
{
	json_t *parents = json_array();
	size_t nr = 0, bytes = 0;

	for (size_t i = 0; i < set->nr; i++) {
		const struct log_entry *entry = &set->list[i];

		/* A thief leaves neither a full cluster log, nor a checkpoint of the future. */
		if (entry->host == revoked &&
		    (++nr > (size_t)ENTRIES_MAX / 4 * 3 ||
		     (bytes += strlen(entry->line)) > (size_t)ENTRIES_BYTES / 4 * 3 ||
		     (streq(entry->kind, "checkpoint") && entry->clock > now_ms)))
			continue;
		if (!streq(entry->kind, "seal"))
			json_array_append(parents, json_object_get(entry->json, "name"));
	}
	return parents;
}

// SPDX-License-Identifier: GPL-2.0
/* Reads rules, groups, services and tiers from the policy's text, and writes them into it. */
#include "api/model/rule_edit.h"
#include "json.h"
#include "log.h"
#include "policy/language/model.h"
#include "policy/language/words.h"
#include "policy_text.h"
#include "util.h"

#define SHORT_BODY 60 /* members of so many bytes stay on one line */

static const char *const keywords_of_kinds[] = {"rule", "group", "service", "tier"};
static const char *const values_of_kinds[] = {"text", "members", "items", "applied_to"};

/* ---- Scanning -------------------------------------------------------------------------------- */

/* Returns the byte at a place, and sets text->content to its file. */
static const char *locate_place(struct policy_text *text, const struct place *place)
{
	if (text->file != place->file || text->number > place->line) {
		text->file = place->file;
		text->content = file_to_change(text->bundle, place->file);
		text->line = text_at(json_string_value(text->content),
				     &(struct place){.line = 1, .column = 1});
		text->number = 1;
	}
	for (; text->number < place->line; text->number++)
		text->line = strchr(text->line, '\n') + 1;
	return text->line + place->column - 1;
}

/* Returns the start of the line if only blanks stand before `at`; else NULL. */
static const char *line_begun_by(const struct policy_text *text, const char *at)
{
	const char *begin = json_string_value(text->content);

	while (at > begin && strchr(BLANKS, at[-1]))
		at--;
	if (at == begin || at[-1] == '\n')
		return at;
	return NULL;
}

/* Returns the start of the next line if only blanks and a comment follow `at`; else NULL. */
static const char *line_after(const char *at)
{
	at += strspn(at, BLANKS);
	if (*at != '#' && *at != '\n' && *at)
		return NULL;
	at = strchrnul(at, '\n');
	if (*at == '\n')
		at++;
	return at;
}

/* Returns the words between two bytes as one line, without comments and without separators at its
 * end. *end is the byte after the last word. */
static json_t *words_between(const char *from, const char *to, const char **end)
{
	_cleanup_free_ char *line = malloc((size_t)(to - from) + 1);
	size_t used = 0, kept = 0;

	for (*end = from; line && from < to;) {
		const char *next = next_in_code(from);

		if (*from == '#' || *from == '\n') {
			while (used && strchr(BLANKS, line[used - 1]))
				used--;
			line[used++] = ' ';
			next += strspn(next, BLANKS);
		} else {
			memcpy(line + used, from, (size_t)(next - from));
			used += (size_t)(next - from);
		}
		if (!strchr(BLANKS "\n#,;", *from)) {
			kept = used;
			*end = next;
		}
		from = next;
	}
	if (!line)
		return NULL;
	return json_stringn(line, kept);
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* An object of the model. */
struct text_entry {
	const char *name, *tier;
	const struct place *place;
	const struct rule *rule; /* one of these three, or none for a tier */
	const struct group *group;
	const struct service *service;
	bool built_in; /* for a tier: it has no braces */
	size_t nr;     /* members, items, or rules */
};

static size_t nr_in_model(const struct policy *policy, enum object_kind kind)
{
	switch (kind) {
	case OBJECT_RULE:
		return policy->nr_rules;
	case OBJECT_GROUP:
		return policy->groups.nr;
	case OBJECT_SERVICE:
		return policy->services.nr;
	default:
		return policy->tiers.nr;
	}
}

static struct text_entry entry_in_model(const struct policy *policy, enum object_kind kind,
					size_t n)
{
	const struct tier *tier;

	if (kind == OBJECT_RULE) {
		const struct rule *rule = policy->rules[n];

		return (struct text_entry){rule->name, rule->tier->name, &rule->place,
					   .rule = rule};
	}
	if (kind == OBJECT_GROUP) {
		const struct group *group = policy->groups.items[n];

		return (struct text_entry){group->name,
					   "",
					   &group->place,
					   .group = group,
					   .built_in = group->built_in,
					   .nr = group_size(group)};
	}
	if (kind == OBJECT_SERVICE) {
		const struct service *service = policy->services.items[n];

		return (struct text_entry){service->name,
					   "",
					   &service->place,
					   .service = service,
					   .built_in = service->built_in,
					   .nr = service->items.nr};
	}
	tier = policy->tiers.items[n];
	return (struct text_entry){
		tier->name, "", &tier->place, .nr = tier->rules.nr,
		.built_in = tier->rules.nr &&
			    tier->place.file == tier->rules.items[0]->place.file &&
			    tier->place.line == tier->rules.items[0]->place.line &&
			    tier->place.column == tier->rules.items[0]->place.column};
}

static bool is_listed(enum object_kind kind, const struct text_entry *entry)
{
	return kind == OBJECT_TIER || !entry->built_in;
}

size_t text_count(const struct policy_text *text, enum object_kind kind)
{
	size_t nr = 0;

	for (size_t i = 0; i < nr_in_model(text->policy, kind); i++) {
		const struct text_entry entry = entry_in_model(text->policy, kind, i);

		nr += is_listed(kind, &entry);
	}
	return nr;
}

/* Returns how many objects have this name. *index is one of them, in the model. */
static size_t find_entries(const struct policy *policy, enum object_kind kind, const char *name,
			   size_t *index)
{
	size_t nr = 0;

	for (size_t i = 0; name && i < nr_in_model(policy, kind); i++) {
		const struct text_entry entry = entry_in_model(policy, kind, i);

		if (is_listed(kind, &entry) &&
		    (kind == OBJECT_RULE ? rule_is_named(entry.rule, name)
					 : !strcmp(entry.name, name))) {
			*index = i;
			nr++;
		}
	}
	return nr;
}

struct text_member {
	const struct place *place;
	bool negated;
	const char *start, *end;
};

static int compare_text_members(const void *a, const void *b)
{
	const struct place *left = ((const struct text_member *)a)->place;
	const struct place *right = ((const struct text_member *)b)->place;

	if (left->line != right->line)
		return COMPARE(left->line, right->line);
	return COMPARE(left->column, right->column);
}

/* The pieces of a statement. A rule has no braces. */
struct statement {
	const char *start;
	const char *value, *value_end; /* a rule after its name, or a tier's applied-to */
	const char *open, *close;
	struct text_member *members; /* malloc'd */
	json_t *json;		     /* the value, or the array of members; NULL: none */
};

static void statement_free(struct statement *statement)
{
	free(statement->members);
	json_decref(statement->json);
}
#define _cleanup_statement_ _cleanup_(statement_free)

/* The model has the place of a member's name or value. Only keywords can stand before that. */
static void read_text_members(struct policy_text *text, enum object_kind kind,
			      const struct text_entry *entry, struct statement *statement)
{
	struct text_member *members = statement->members = calloc(entry->nr + 1, sizeof(*members));
	size_t nr = 0;

	if (!members)
		return;
	for (size_t i = 0; i < entry->nr; i++)
		members[i] = kind == OBJECT_SERVICE
				     ? (struct text_member){.place = &entry->service->items.items[i]
									      .place}
				     : (struct text_member){
					       &group_operand(entry->group, i)->place,
					       .negated = group_operand(entry->group, i)->negated};
	qsort(members, entry->nr, sizeof(*members), compare_text_members);
	for (size_t i = 0; i < entry->nr; i++) {
		const char *previous = nr ? members[nr - 1].start : statement->open;
		const char *place = locate_place(text, members[i].place), *at = place;

		while (at > previous + 1 && !strchr("\n,;", at[-1]))
			at--;
		at += strspn(at, BLANKS);
		/* A `not` may stand on an earlier line. */
		for (const char *word = previous; members[i].negated && word < place;
		     word = next_in_code(word))
			if (strncmp(word, "not", 3) == 0)
				at = word;
		if (at > previous)
			members[nr++].start = at;
	}
	statement->json = json_array();
	for (size_t i = 0; i < nr; i++)
		json_array_append_new(
			statement->json,
			words_between(members[i].start,
				      i + 1 < nr ? members[i + 1].start : statement->close,
				      &members[i].end));
}

static void read_statement(struct policy_text *text, enum object_kind kind,
			   const struct text_entry *entry, struct statement *statement)
{
	const char *name = locate_place(text, entry->place), *at = name;

	*statement = (struct statement){.start = name};
	if (kind == OBJECT_RULE) {
		at = strchr(name, ':') + 1;
		statement->value = at + strspn(at, BLANKS);
		statement->json =
			words_between(statement->value, locate_place(text, &entry->rule->end),
				      &statement->value_end);
		return;
	}
	if (entry->built_in)
		return;
	while (strchr(BLANKS, statement->start[-1]))
		statement->start--;
	statement->start -= strlen(keywords_of_kinds[kind]);
	statement->open = find_in_code(name, '{');
	statement->close = find_in_code(statement->open, '}');
	if (kind != OBJECT_TIER) {
		read_text_members(text, kind, entry, statement);
		return;
	}
	statement->value = *name == '"' ? next_in_code(name) : name + strlen(entry->name);
	at = statement->value + strspn(statement->value, BLANKS);
	if (at == statement->open)
		return;
	at += strlen("applied-to");
	statement->json =
		words_between(at + strspn(at, BLANKS), statement->open, &statement->value_end);
}

static json_t *object_in_model(struct policy_text *text, enum object_kind kind, size_t index)
{
	const struct text_entry entry = entry_in_model(text->policy, kind, index);
	_cleanup_statement_ struct statement statement = {};

	read_statement(text, kind, &entry, &statement);
	return json_pack("{s:s, s:s*, s:O*}", "name", entry.name, "tier",
			 kind == OBJECT_RULE ? entry.tier : NULL, values_of_kinds[kind],
			 statement.json);
}

json_t *text_object(struct policy_text *text, enum object_kind kind, size_t n)
{
	for (size_t i = kind == OBJECT_RULE ? n : 0; i < nr_in_model(text->policy, kind); i++) {
		const struct text_entry entry = entry_in_model(text->policy, kind, i);

		if (kind == OBJECT_RULE || (is_listed(kind, &entry) && n-- == 0))
			return object_in_model(text, kind, i);
	}
	return NULL;
}

json_t *object_id(enum object_kind kind, const json_t *object)
{
	if (kind == OBJECT_RULE)
		return json_pack("s++", json_text(object, "tier"), "/", json_text(object, "name"));
	return json_incref(json_object_get(object, "name"));
}

int text_find_object(struct policy_text *text, enum object_kind kind, const char *name,
		     json_t **object)
{
	size_t index;
	const size_t nr = find_entries(text->policy, kind, name, &index);

	if (nr > 1)
		return fail(-EEXIST, "%zu tiers have a rule \"%s\": name it as TIER/NAME", nr,
			    name);
	*object = nr ? object_in_model(text, kind, index) : NULL;
	if (nr && !*object)
		return -ENOMEM;
	return 0;
}

/* ---- Errors ---------------------------------------------------------------------------------- */

/* Moves an error from the new text's `line` to a value of the object, if that has caused it. */
static bool blame_value(const struct policy_text *text, struct policy_error *error,
			const char *line, const char *key, const json_t *value)
{
	const char *words = json_string_value(value), *end = strchrnul(line, '\n');
	const size_t column = error->column - 1, length = json_string_length(value);
	char *pointer;

	for (size_t at = column > length ? column - length : 0; length && at <= column; at++) {
		if (line + at >= end || strncmp(line + at, words, length) != 0 ||
		    asprintf(&pointer, "#%s/%s", text->pointer, key) < 0)
			continue;
		free(error->file);
		*error = (struct policy_error){pointer, 1, (unsigned int)(column - at + 1),
					       error->text};
		return true;
	}
	return false;
}

static void blame_object(const struct policy_text *text, struct policy_error *error,
			 const char *line, enum object_kind kind, const json_t *object)
{
	const json_t *values = json_object_get(object, values_of_kinds[kind]), *value;
	char key[48];
	size_t i;

	blame_value(text, error, line, values_of_kinds[kind], values);
	json_array_foreach (values, i, value) {
		snprintf(key, sizeof(key), "%s/%zu", values_of_kinds[kind], i);
		if (blame_value(text, error, line, key, value))
			return;
	}
}

static unsigned int count_lines(const char *from, const char *to)
{
	unsigned int nr = 0;

	for (; from < to; from++)
		if (*from == '\n')
			nr++;
	return nr;
}

/* ---- Changing -------------------------------------------------------------------------------- */

/* One object on its way into the text. */
struct text_edit {
	struct policy_text *text;
	enum object_kind kind;
	const json_t *change, *object;
	struct policy_errors *errors;
};

static int parse_again(struct policy_text *text, struct policy_errors *errors)
{
	policy_free(TAKE_PTR(text->policy));
	text->file = NULL;
	return bundle_parse_texts(text->bundle, &text->policy, errors);
}

/* Replaces bytes of text->content, and takes the reference of `with`. The client never sees the new
 * text, so errors point into its object or into the old text. */
static int replace_bytes(const struct text_edit *edit, const char *from, const char *to,
			 json_t *with)
{
	struct policy_text *text = edit->text;
	const char *words = json_string_value(with) ?: "";
	const unsigned int first = count_lines(json_string_value(text->content), from) + 1;
	const unsigned int old = count_lines(from, to), new = count_lines(words, strchr(words, 0));
	int r = splice_text(text->content, from, to, with);

	if (r == 0)
		r = parse_again(text, edit->errors);
	text->changed = true;
	for (size_t i = 0; i < edit->errors->nr; i++) {
		struct policy_error *error = &edit->errors->list[i];
		const struct place line = {.line = error->line, .column = 1};

		if (error->line < first ||
		    file_to_change(text->bundle, error->file) != text->content)
			continue;
		if (error->line <= first + new)
			blame_object(text, error, text_at(json_string_value(text->content), &line),
				     edit->kind, edit->object);
		if (*error->file != '#' && error->line >= first + new)
			error->line += old - new;
	}
	return r;
}

/* Writes members[from, to), each on a line; or within a line if `indent` is NULL. */
static void put_members(FILE *out, const json_t *members, size_t from, size_t to,
			const char *indent)
{
	for (size_t i = from; i < to; i++)
		fprintf(out, "%.*s%s%s", indent ? (int)strspn(indent, BLANKS) : 0, indent ?: "",
			json_string_value(json_array_get(members, i)), indent ? "\n" : ", ");
}

static void put_new_body(FILE *out, const json_t *members)
{
	const size_t nr = json_array_size(members);
	size_t bytes = 0;

	for (size_t i = 0; i < nr; i++)
		bytes += json_string_length(json_array_get(members, i)) + 2;
	fputc(bytes <= SHORT_BODY ? ' ' : '\n', out);
	if (bytes > SHORT_BODY) {
		put_members(out, members, 0, nr, "\t");
	} else if (nr) {
		put_members(out, members, 0, nr - 1, NULL);
		fprintf(out, "%s ", json_string_value(json_array_get(members, nr - 1)));
	}
}

/* Copies the text from *at up to `to`, unless that is done. */
static void copy_up_to(FILE *out, const char **at, const char *to)
{
	if (to > *at)
		fwrite(*at, 1, (size_t)(to - *at), out);
	if (to > *at)
		*at = to;
}

/* Writes a body of several lines again. It cuts out and inserts single members. */
static void put_changed_body(FILE *out, const struct policy_text *text, const struct statement *old,
			     const json_t *members)
{
	_cleanup_json_ json_t *positions = json_object();
	const char *at = old->open + 1, *indent = "\t", *line;
	const json_t *value;
	size_t i, next = 0;

	json_array_foreach (members, i, value)
		json_object_set_new(positions, json_string_value(value), json_integer(i + 1));
	json_array_foreach (old->json, i, value) {
		const size_t position = (size_t)json_number(positions, json_string_value(value));
		const char *start = old->members[i].start, *end = old->members[i].end;

		line = line_begun_by(text, start);
		indent = line ?: indent;
		if (position > next) {
			copy_up_to(out, &at, line ? comment_above(old->open, line) : start);
			put_members(out, members, next, position - 1, line);
			next = position;
			continue;
		}
		end += strspn(end, BLANKS ",;");
		copy_up_to(out, &at, line && line_after(end) ? line : start);
		at = line && line_after(end) ? line_after(end) : end;
	}
	line = line_begun_by(text, old->close);
	copy_up_to(out, &at, line ?: old->close);
	if (!line && next < json_array_size(members))
		fputc('\n', out);
	put_members(out, members, next, json_array_size(members), indent);
	copy_up_to(out, &at, old->close);
}

/* Returns the text between the braces. `old` may be NULL. */
static json_t *body_text(const struct text_edit *edit, const struct statement *old)
{
	const json_t *members = json_object_get(edit->object, values_of_kinds[edit->kind]);
	_cleanup_free_ char *body = NULL;
	size_t bytes;
	FILE *out = open_memstream(&body, &bytes);

	if (!out)
		return NULL;
	if (edit->kind == OBJECT_TIER)
		fputc('\n', out);
	else if (old && count_lines(old->open, old->close))
		put_changed_body(out, edit->text, old, members);
	else
		put_new_body(out, members);
	if (fclose(out) != 0)
		return NULL;
	return json_string(body);
}

/* Returns the part of a tier's head after its name. For other kinds, that is a blank. */
static json_t *head_text(const json_t *object)
{
	const char *applied_to = json_text(object, "applied_to");

	return applied_to ? json_sprintf(" applied-to %s ", applied_to) : json_string(" ");
}

static json_t *new_statement(const struct text_edit *edit)
{
	_cleanup_json_ json_t *head = head_text(edit->object), *body = body_text(edit, NULL);
	const char *name = json_text(edit->object, "name"), *quote = name_plain(name) ? "" : "\"";

	if (head && body)
		return json_sprintf("%s %s%s%s%s{%s}", keywords_of_kinds[edit->kind], quote, name,
				    quote, json_string_value(head), json_string_value(body));
	return NULL;
}

/* Finds the neighbour of a new statement: as the change says, else the last of its kind, else the
 * first tier. Returns its kind; OBJECT_POLICY if there is none; or fail(). */
static int find_neighbour(const struct text_edit *edit, struct text_entry *neighbour, bool *after)
{
	const struct policy *policy = edit->text->policy;
	const char *named = json_text(edit->change, "before") ?: json_text(edit->change, "after");
	size_t index = nr_in_model(policy, edit->kind);

	*after = json_text(edit->change, "after");
	if (named && !find_entries(policy, edit->kind, named, &index))
		return fail(-EINVAL, "there is no tier \"%s\"", named);
	if (named) {
		*neighbour = entry_in_model(policy, edit->kind, index);
		if (*after && neighbour->built_in)
			return fail(-EINVAL, "tier \"%s\" has no braces: name its successor",
				    named);
		return (int)edit->kind;
	}
	while (!json_is_true(json_object_get(edit->change, "first")) && index-- > 0) {
		*neighbour = entry_in_model(policy, edit->kind, index);
		*after = !neighbour->built_in;
		if (is_listed(edit->kind, neighbour))
			return *after ? (int)edit->kind : OBJECT_POLICY;
	}
	if (policy->tiers.nr)
		*neighbour = entry_in_model(policy, OBJECT_TIER, 0);
	return policy->tiers.nr ? OBJECT_TIER : OBJECT_POLICY;
}

static int insert_statement(const struct text_edit *edit, const char *words)
{
	struct policy_text *text = edit->text;
	_cleanup_statement_ struct statement beside = {};
	struct text_entry neighbour = {};
	const char *at, *begin;
	bool after;
	const int kind = words ? find_neighbour(edit, &neighbour, &after) : -ENOMEM;

	if (kind < 0)
		return kind;
	if (kind == OBJECT_POLICY) {
		text->content = file_to_change(text->bundle, json_text(text->bundle, "main"));
		at = strchr(json_string_value(text->content), '\0');
	} else {
		read_statement(text, (enum object_kind)kind, &neighbour, &beside);
		at = after ? line_after(beside.close + 1) : line_begun_by(text, beside.start);
	}
	begin = json_string_value(text->content);
	if (!at) {
		at = after ? beside.close + 1 : beside.start;
		return replace_bytes(edit, at, at,
				     after ? json_sprintf("; %s", words)
					   : json_sprintf("%s; ", words));
	}
	at = kind == OBJECT_POLICY || after ? at : comment_above(begin, at);
	return replace_bytes(
		edit, at, at,
		json_sprintf("%s%s\n", at > begin && at[-1] != '\n' ? "\n" : "", words));
}

static int cut_statement(const struct text_edit *edit, const struct statement *old)
{
	const char *line = line_begun_by(edit->text, old->start),
		   *next = line_after(old->close + 1);

	return replace_bytes(edit, line && next ? line : old->start,
			     line && next ? next : old->close + 1, json_string(""));
}

/* Adds the change's rule, or removes the rule `removed`. */
static int edit_one_rule(const struct text_edit *edit, const json_t *removed)
{
	const char *name = json_text(edit->object, "name");
	_cleanup_json_ json_t *line =
		removed ? object_id(OBJECT_RULE, removed)
			: json_pack("s++", name, ": ", json_text(edit->object, "text"));
	struct rule_edit rule = {.rule = json_string_value(line),
				 .tier = removed ? NULL : json_text(edit->object, "tier"),
				 .before = json_text(edit->change, "before"),
				 .after = json_text(edit->change, "after"),
				 .first = json_is_true(json_object_get(edit->change, "first"))};
	int r;

	if (!line)
		return -ENOMEM;
	if (removed)
		r = rule_edit_remove(edit->text->bundle, &rule, edit->errors);
	else
		r = rule_edit_add(edit->text->bundle, &rule, edit->errors);
	free(rule.name);
	free(rule.text);
	edit->text->changed = true;
	for (size_t i = 0; i < edit->errors->nr; i++)
		if (edit->errors->list[i].line == 1)
			blame_object(edit->text, &edit->errors->list[i], json_string_value(line),
				     OBJECT_RULE, edit->object);
	if (r != 0)
		return r;
	return parse_again(edit->text, edit->errors);
}

/* Whether the object at this index of the model is where the change wants it. */
static bool is_in_position(const struct text_edit *edit, size_t index)
{
	const struct policy *policy = edit->text->policy;
	const char *tier = entry_in_model(policy, edit->kind, index).tier;
	const char *before = json_text(edit->change, "before");
	const char *named = before ?: json_text(edit->change, "after");
	const size_t other = before ? index + 1 : index - 1;
	struct text_entry beside = {.tier = "/"};

	if (other < nr_in_model(policy, edit->kind))
		beside = entry_in_model(policy, edit->kind, other);
	if (strcmp(json_text_or(edit->object, "tier", ""), tier) != 0)
		return false;
	if (strcmp(beside.tier, tier) != 0)
		return !named;
	if (named)
		return beside.name && strcmp(beside.name, named) == 0;
	return !json_is_true(json_object_get(edit->change, "first"));
}

static int check_object_form(const struct text_edit *edit)
{
	const json_t *values = json_object_get(edit->object, values_of_kinds[edit->kind]), *value;
	const bool is_ordered = edit->kind == OBJECT_RULE || edit->kind == OBJECT_TIER;
	int positions = 0;
	size_t i;

	if (json_text(edit->change, "before"))
		positions++;
	if (json_text(edit->change, "after"))
		positions++;
	if (json_is_true(json_object_get(edit->change, "first")))
		positions++;
	if (positions > 1 || (positions && !is_ordered))
		return fail(-EINVAL, "a rule or a tier takes one of before, after and first");
	if (edit->object && !name_valid(json_text(edit->object, "name")))
		return fail(-EINVAL, "a name has up to %d letters, digits, '_', '.' and '-'",
			    MODEL_MAX_NAME);
	json_array_foreach (values, i, value)
		if (!json_is_string(value))
			return fail(-EINVAL, "%s[%zu] must be a text", values_of_kinds[edit->kind],
				    i);
	return 0;
}

/* Moves an object that is there. A tier takes its rules along. */
static int move_object(const struct text_edit *edit, const json_t *present,
		       const struct statement *old)
{
	_cleanup_free_ char *words = NULL;
	int r;

	if (edit->kind == OBJECT_RULE) {
		r = edit_one_rule(edit, present);
		if (r < 0)
			return r;
		return edit_one_rule(edit, NULL);
	}
	words = strndup(old->start, (size_t)(old->close + 1 - old->start));
	r = cut_statement(edit, old);
	if (r < 0)
		return r;
	return insert_statement(edit, words);
}

/* Returns 1 if it has only moved the object, whose values may still differ. */
static int change_present_object(const struct text_edit *edit, const json_t *present, bool may_move)
{
	_cleanup_json_ json_t *id = object_id(edit->kind, present);
	_cleanup_statement_ struct statement old = {};
	struct text_entry entry;
	size_t index = 0;
	bool stays;

	if (!find_entries(edit->text->policy, edit->kind, json_string_value(id), &index))
		return -ENOMEM;
	entry = entry_in_model(edit->text->policy, edit->kind, index);
	stays = !may_move || is_in_position(edit, index);
	if (stays && json_equal(present, edit->object))
		return 0;
	if (edit->kind == OBJECT_TIER && (entry.built_in || (entry.nr && !edit->object)))
		return fail(-ENOTSUP, "tier \"%s\" has rules%s", entry.name,
			    edit->object ? " outside of braces" : ": delete them first");
	read_statement(edit->text, edit->kind, &entry, &old);
	if (!edit->object) {
		if (edit->kind == OBJECT_RULE)
			return edit_one_rule(edit, present);
		return cut_statement(edit, &old);
	}
	if (!stays) {
		const int r = move_object(edit, present, &old);

		if (r == 0 && edit->kind == OBJECT_TIER)
			return 1;
		return r;
	}
	if (edit->kind == OBJECT_RULE)
		return replace_bytes(edit, old.value, old.value_end,
				     json_incref(json_object_get(edit->object, "text")));
	if (edit->kind == OBJECT_TIER)
		return replace_bytes(edit, old.value, old.open, head_text(edit->object));
	return replace_bytes(edit, old.open + 1, old.close, body_text(edit, &old));
}

int text_change_object(struct policy_text *text, enum object_kind kind, const json_t *present,
		       const json_t *change, struct policy_errors *errors)
{
	const struct text_edit edit = {text, kind, change, json_object_get(change, "object"),
				       errors};
	_cleanup_json_ json_t *words = NULL;
	int r = check_object_form(&edit);

	if (r < 0)
		return r;
	if (present) {
		r = change_present_object(&edit, present, true);
		if (r != 1)
			return r;
		return change_present_object(&edit, present, false);
	}
	if (kind == OBJECT_RULE)
		return edit_one_rule(&edit, NULL);
	words = new_statement(&edit);
	return insert_statement(&edit, json_string_value(words));
}

/* ---- Opening and closing --------------------------------------------------------------------- */

int text_open(const json_t *bundle, struct policy_text *text, struct policy_errors *errors)
{
	_cleanup_free_ char *converted = NULL;
	const json_t *file;
	size_t i;
	int r;

	text->bundle = json_deep_copy(bundle);
	r = parse_again(text, errors);
	json_array_foreach (json_object_get(bundle, "files"), i, file) {
		const char *begin = text_at(json_text_or(file, "text", ""),
					    &(struct place){.line = 1, .column = 1});

		text->converted |= begin[strspn(begin, BLANKS "\n")] == '{';
	}
	if (r < 0 || !text->converted || (r = policy_to_text(text->policy, &converted)) < 0)
		return r;
	json_decref(text->bundle);
	text->bundle = bundle_of_text(json_text(bundle, "main"), json_string(converted));
	return parse_again(text, errors);
}

void text_close(struct policy_text *text)
{
	policy_free(text->policy);
	json_decref(text->bundle);
}

int text_result(const struct policy_text *text, const json_t *before, json_t **after)
{
	_cleanup_free_ char *converted = NULL;

	if (!text->changed || !text->converted)
		*after = json_deep_copy(text->changed ? text->bundle : before);
	else if (json_array_size(json_object_get(before, "files")) > 1)
		return fail(-ENOTSUP,
			    "the policy includes a file in the JSON form: change its texts");
	else if (policy_to_json(text->policy, &converted) == 0)
		*after = bundle_of_text(json_text(before, "main"), json_string(converted));
	if (*after)
		return 0;
	return -ENOMEM;
}

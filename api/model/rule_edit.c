// SPDX-License-Identifier: GPL-2.0
/* Adds or removes one rule in a policy's texts, and keeps their comments and layout. */
#include "json.h"
#include "log.h"
#include "policy/language/model.h"
#include "policy/language/words.h"
#include "policy/followed.h"
#include "rule_edit.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* ---- Finding rules --------------------------------------------------------------------------- */

bool rule_is_named(const struct rule *rule, const char *name)
{
	const size_t length = strlen(rule->tier->name);

	if (strncmp(name, rule->tier->name, length) == 0 && name[length] == '/')
		name += length + 1;
	return strcmp(name, rule->name) == 0;
}

/* Whether the rule has this text, as policy_rule_text() gives it. */
static bool rule_has_text(const struct policy *policy, const struct rule *rule, const char *text)
{
	_cleanup_free_ char *own = NULL;

	return policy_rule_text(policy, rule->id, &own) == 0 && strcmp(own, text) == 0;
}

/* Counts the rules with this tier, name and text; NULL matches all. *found is one of them. */
static size_t match_rules(const struct policy *policy, const char *tier, const char *name,
			  const char *text, const struct rule **found)
{
	size_t nr = 0;

	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules_by_id[i];

		if ((tier && strcmp(rule->tier->name, tier) != 0) ||
		    (name && !rule_is_named(rule, name)) ||
		    (text && !rule_has_text(policy, rule, text)))
			continue;
		*found = rule;
		nr++;
	}
	return nr;
}

/* Like match_rules(), and returns fail() unless there is exactly one. */
static int match_one_rule(const struct policy *policy, const char *tier, const char *name,
			  const char *text, const struct rule **found)
{
	const size_t nr = match_rules(policy, tier, name, text, found);

	if (nr == 0)
		return fail(-EINVAL, "%s%s has no rule '%s'", tier ? "tier " : "the policy",
			    tier ?: "", text ?: name);
	if (nr != 1)
		return fail(-EINVAL, "%zu rules are '%s': name one, such as %s/%s", nr,
			    text ?: name, (*found)->tier->name, (*found)->name);
	return 0;
}

/* Whether the text of a rule begins with "NAME:". */
static bool has_label(const char *rule)
{
	return rule[strcspn(rule, BLANKS ":")] == ':';
}

/* Parses `label` and `rule` as the only rule of *alone, which has the groups and services of
 * `policy`. Errors point into `rule`. Returns as rule_edit_add(). */
static int parse_alone(struct policy *policy, const char *label, const char *rule,
		       struct policy **alone, struct policy_errors *errors)
{
	_cleanup_json_ json_t *bundle = NULL;
	_cleanup_free_ char *definitions = NULL;
	const size_t tiers = policy->tiers.nr, skipped = strlen(label);
	int r;

	policy->tiers.nr = 0;
	r = policy_to_text(policy, &definitions);
	policy->tiers.nr = tiers;
	if (r < 0)
		return r;
	bundle = bundle_of_text("rule", json_sprintf("%s\n%s%s", definitions, label, rule));
	r = bundle ? bundle_parse(bundle, alone, errors) : -ENOMEM;
	for (size_t i = 0; i < errors->nr; i++) {
		struct policy_error *error = &errors->list[i];

		error->line = 1;
		error->column = error->column > skipped ? error->column - (unsigned int)skipped : 1;
	}
	if (r == 0 && ((*alone)->nr_rules != 1 || strchr(rule, '\n') ||
		       (*alone)->rules_by_id[0]->end.column <= skipped + strlen(rule)))
		return fail(-EINVAL, "give one rule on one line; `policy edit` changes more");
	return r;
}

/* ---- Changing a file ------------------------------------------------------------------------- */

const char *text_at(const char *text, const struct place *place)
{
	text += strncmp(text, BYTE_ORDER_MARK, 3) == 0 ? 3 : 0;
	for (unsigned int line = 1; line < place->line; line++)
		text = strchr(text, '\n') + 1;
	return text + place->column - 1;
}

/* Returns the start of the place's line if only blanks stand before the place; else NULL. */
static const char *own_line(const char *text, const struct place *place)
{
	const char *line = text_at(text, place) - (place->column - 1);

	if (strspn(line, BLANKS) == place->column - 1)
		return line;
	return NULL;
}

const char *comment_above(const char *text, const char *line)
{
	const char *start = line;

	while (start > text) {
		const char *newline = memrchr(text, '\n', (size_t)(start - 1 - text));
		const char *previous = newline ? newline + 1 : text;

		if (previous[strspn(previous, BLANKS)] != '#')
			return start;
		start = previous;
	}
	return line;
}

int splice_text(json_t *file, const char *from, const char *to, json_t *with)
{
	const char *text = json_string_value(file);
	_cleanup_json_ json_t *middle = with;
	_cleanup_json_ json_t *whole =
		json_pack("s%++", text, (size_t)(from - text), json_string_value(middle), to);

	if (whole && json_string_set(file, json_string_value(whole)) == 0)
		return 0;
	return -ENOMEM;
}

/* Writes a rule before or after a neighbour: on a line of its own if the neighbour has one. */
static int insert_beside(json_t *file, const struct rule *neighbour, bool after, const char *rule)
{
	const char *text = json_string_value(file), *line = own_line(text, &neighbour->place);
	const char *at = text_at(text, after ? &neighbour->end : &neighbour->place);
	const char *newline = strstr(text, "\r\n") ? "\r\n" : "\n";
	const int indent = (int)neighbour->place.column - 1;

	if (!after && !line)
		return splice_text(file, at, at, json_sprintf("%s; ", rule));
	if (after && (*at == ';' || *at == '}'))
		return splice_text(file, at, at,
				   json_sprintf("; %s%s", rule, *at == '}' ? " " : ""));
	at = after ? at + (*at == '\n') : comment_above(text, line);
	return splice_text(file, at, at,
			   json_sprintf("%s%.*s%s%s", after && at[-1] != '\n' ? newline : "",
					indent, line ?: "\t", rule, newline));
}

const char *next_in_code(const char *at)
{
	if (*at != '"')
		return *at == '#' ? strchrnul(at, '\n') : at + 1;
	for (at++; *at != '"'; at++)
		if (*at == '\\')
			at++;
	return at + 1;
}

const char *find_in_code(const char *at, char wanted)
{
	while (*at != wanted)
		at = next_in_code(at);
	return at;
}

/* Writes the first rule of `tier`. If that is NULL, the policy has no tier: the rule goes to the
 * end of the file, in a new tier if `name` is set. */
static int insert_first(json_t *file, const struct tier *tier, const char *name, const char *rule)
{
	const char *text = json_string_value(file), *at = text + strlen(text), *rest;
	const char *newline = at > text && at[-1] != '\n' ? "\n" : "";

	if (!tier)
		return splice_text(
			file, at, at,
			name ? json_sprintf("%stier %s {\n\t%s\n}\n", newline, name, rule)
			     : json_sprintf("%s%s\n", newline, rule));
	at = find_in_code(text_at(text, &tier->place), '{') + 1;
	rest = at + strspn(at, BLANKS);
	if (*rest != '#' && *rest != '\n')
		return splice_text(file, at, rest, json_sprintf("\n\t%s\n", rule));
	at = strchr(rest, '\n') + 1;
	return splice_text(file, at, at, json_sprintf("\t%s\n", rule));
}

/* Cuts out a rule with the comment at its end, and its lines if nothing else is on them. */
static int cut_rule(json_t *file, const struct rule *rule)
{
	const char *text = json_string_value(file), *line = own_line(text, &rule->place);
	const char *end = text_at(text, &rule->end);
	bool whole;

	if (*end == ';')
		end += 1 + strspn(end + 1, BLANKS);
	whole = line && (*end == '\n' || !*end);
	return splice_text(file, whole ? line : text_at(text, &rule->place), end + (whole && *end),
			   json_string(""));
}

/* Returns the index of the element with this "name", or the size of the array. */
static size_t index_of_name(const json_t *array, const char *name)
{
	size_t i = 0;

	while (i < json_array_size(array) &&
	       strcmp(json_text(json_array_get(array, i), "name"), name) != 0)
		i++;
	return i;
}

/* Returns the array `key` of an object, which gets one if it has none. */
static json_t *array_member(json_t *object, const char *key)
{
	if (!json_object_get(object, key))
		json_object_set_new(object, key, json_array());
	return json_object_get(object, key);
}

/* Returns the JSON document of a file, or NULL if the file has the text form. */
static json_t *json_of_file(const json_t *file)
{
	return json_loads(text_at(json_string_value(file), &(struct place){.line = 1, .column = 1}),
			  0, NULL);
}

/* Inserts the only rule of `alone` beside `neighbour` (NULL: the tier is empty) in the document
 * `root` of a file, and writes the file again. Without `alone`, removes `neighbour`. */
static int change_json_file(json_t *file, json_t *root, const char *tier,
			    const struct rule *neighbour, bool after, const struct policy *alone)
{
	const char *text = json_string_value(file), *second = strchrnul(text, '\n');
	const size_t indent = *second ? strspn(second + 1, BLANKS) : 0;
	json_t *tiers = array_member(root, "tiers"), *rules;
	_cleanup_free_ char *model = NULL, *dumped = NULL;
	_cleanup_json_ json_t *parsed = NULL;
	size_t index = index_of_name(tiers, tier);
	int r;

	if (index == json_array_size(tiers))
		json_array_append_new(tiers, json_pack("{s:s}", "name", tier));
	rules = array_member(json_array_get(tiers, index), "rules");
	index = neighbour ? index_of_name(rules, neighbour->name) + after : 0;
	if (alone && policy_to_json(alone, &model) == 0)
		parsed = json_loads(model, 0, NULL);
	tiers = json_object_get(parsed, "tiers");
	if (alone)
		r = json_array_insert(
			rules, index,
			json_array_get(json_object_get(json_array_get(tiers, 0), "rules"), 0));
	else
		r = json_array_remove(rules, index);
	dumped = r == 0 ? json_dumps(root, JSON_INDENT(indent)) : NULL;
	return splice_text(file, text, text + strlen(text), json_pack("s+", dumped, "\n"));
}

/* ---- Adding and removing --------------------------------------------------------------------- */

json_t *file_to_change(json_t *bundle, const char *name)
{
	_cleanup_free_ char *path = bundle_resolve(NULL, name);

	if (!path)
		return NULL;
	return (json_t *)bundle_text(json_object_get(bundle, "files"), path);
}

/* Parses the changed bundle, which must have `nr_rules`. A line that is indented more than a rule
 * continues that rule, so an edit can change the meaning of the line below. */
static int check_edited(const json_t *bundle, size_t nr_rules, struct policy_errors *errors)
{
	_cleanup_policy_ struct policy *policy = NULL;
	int r = bundle_parse(bundle, &policy, errors);

	if (r == 0 && policy->nr_rules != nr_rules)
		return fail(-EINVAL, "this would change other rules, too: use `policy edit`");
	return r;
}

/* Finds the tier of a new rule and its neighbour. Either stays NULL if there is none yet. */
static int find_position(const struct policy *policy, const struct rule_edit *edit,
			 const struct tier **tier, const struct rule **neighbour)
{
	size_t own = 0;
	int r;

	if (!!edit->before + !!edit->after + edit->first > 1)
		return fail(-EINVAL, "give only one of before, after and first");
	if (edit->before || edit->after) {
		r = match_one_rule(policy, edit->tier, edit->before ?: edit->after, NULL,
				   neighbour);
		*tier = r == 0 ? (*neighbour)->tier : NULL;
		return r;
	}
	for (size_t i = 0; i < policy->tiers.nr; i++)
		if (edit->tier ? strcmp(policy->tiers.items[i]->name, edit->tier) == 0
			       : !policy->tiers.items[i]->applied_to.nr && !(edit->first && *tier))
			*tier = policy->tiers.items[i];
	for (size_t i = 0; i < policy->tiers.nr; i++)
		if (!file_is_followed(policy->tiers.items[i]->place.file))
			own++;
	if (!edit->tier && !*tier && own)
		return fail(-EINVAL, "every tier is confined to some vports: name one");
	if (edit->tier && !*tier && (own || !name_plain(edit->tier)))
		return fail(-EINVAL, "the policy has no tier '%s'; `policy edit` can add one",
			    edit->tier);
	if (*tier && (*tier)->rules.nr)
		*neighbour = (*tier)->rules.items[edit->first ? 0 : (*tier)->rules.nr - 1];
	return 0;
}

/* Sets edit->name. Returns 0 or -ENOMEM. */
static int name_edited(struct rule_edit *edit, const char *tier, const char *name)
{
	if (asprintf(&edit->name, "%s/%s", tier, name) < 0)
		return -ENOMEM;
	return 0;
}

int rule_edit_add(json_t *bundle, struct rule_edit *edit, struct policy_errors *errors)
{
	_cleanup_policy_ struct policy *policy = NULL, *alone = NULL;
	const char *rule = edit->rule + strspn(edit->rule, BLANKS), *tier_name, *name;
	const bool after = !edit->before && !edit->first;
	const struct rule *neighbour = NULL, *same;
	const struct tier *tier = NULL;
	_cleanup_free_ char *line = NULL;
	_cleanup_json_ json_t *root = NULL;
	char label[32] = "";
	json_t *file;
	int r = bundle_parse(bundle, &policy, errors);

	if (r < 0 || (r = find_position(policy, edit, &tier, &neighbour)) < 0)
		return r;
	if (!has_label(rule)) {
		do
			snprintf(label, sizeof(label), "rule-%u", edit->number++);
		while (match_rules(policy, NULL, label, NULL, &same));
		strcat(label, ": ");
	}
	r = parse_alone(policy, label, rule, &alone, errors);
	if (r < 0 || (r = policy_rule_text(alone, alone->rules_by_id[0]->id, &edit->text)) < 0)
		return r;
	name = alone->rules_by_id[0]->name;
	if (tier)
		tier_name = tier->name;
	else
		tier_name = edit->tier ?: "default";
	if (match_rules(policy, tier_name, label[0] ? NULL : name, edit->text, &same)) {
		if (rule_end(same) > policy->now)
			return name_edited(edit, tier_name, same->name);
		return fail(-EINVAL, "rule %s/%s is the same, but has ended: delete it first",
			    tier_name, same->name);
	}
	if (match_rules(policy, tier_name, name, NULL, &same))
		return fail(-EINVAL, "tier %s has another rule '%s': delete it first", tier_name,
			    name);
	file = file_to_change(bundle, neighbour ? neighbour->place.file
				      : tier	? tier->place.file
						: json_text(bundle, "main"));
	if (!file || asprintf(&line, "%s%s", label, rule) < 0)
		return -ENOMEM;
	root = json_of_file(file);
	if (root)
		r = change_json_file(file, root, tier_name, neighbour, after, alone);
	else if (neighbour)
		r = insert_beside(file, neighbour, after, line);
	else
		r = insert_first(file, tier, edit->tier, line);
	edit->changed = true;
	if (r == 0)
		r = check_edited(bundle, policy->nr_rules + 1, errors);
	if (r != 0)
		return r;
	return name_edited(edit, tier_name, name);
}

int rule_edit_remove(json_t *bundle, struct rule_edit *edit, struct policy_errors *errors)
{
	_cleanup_policy_ struct policy *policy = NULL, *alone = NULL;
	const char *name = edit->rule + strspn(edit->rule, BLANKS);
	_cleanup_json_ json_t *root = NULL;
	_cleanup_free_ char *text = NULL;
	const struct rule *rule;
	json_t *file;
	int r = bundle_parse(bundle, &policy, errors);

	/* An action alone is a whole rule, unless a rule has that name. */
	if (r == 0 &&
	    (name[strcspn(name, BLANKS)] || (word_value(action_words, name) >= 0 &&
					     !match_rules(policy, NULL, name, NULL, &rule)))) {
		r = parse_alone(policy, has_label(name) ? "" : "rule: ", name, &alone, errors);
		if (r < 0)
			return r;
		r = policy_rule_text(alone, alone->rules_by_id[0]->id, &text);
		name = has_label(name) ? alone->rules_by_id[0]->name : NULL;
	}
	if (r < 0 || (r = match_one_rule(policy, edit->tier, name, text, &rule)) < 0)
		return r;
	file = file_to_change(bundle, rule->place.file);
	if (!file)
		return -ENOMEM;
	root = json_of_file(file);
	if (root)
		r = change_json_file(file, root, rule->tier->name, rule, false, NULL);
	else
		r = cut_rule(file, rule);
	edit->changed = true;
	if (r == 0)
		r = check_edited(bundle, policy->nr_rules - 1, errors);
	if (r == 0)
		r = policy_rule_text(policy, rule->id, &edit->text);
	if (r != 0)
		return r;
	return name_edited(edit, rule->tier->name, rule->name);
}

// SPDX-License-Identifier: GPL-2.0
/*
 * Translates NSX's conditions on the tags and the names of VMs. NSX ignores case, so each becomes a
 * test with `nocase`, which also holds for later VMs.
 *
 * dfw spells some tags and names otherwise. So each pattern is also tried on the VMs of the files,
 * and corrected where it would select others than NSX does.
 */
#include <ctype.h>
#include <fnmatch.h>

#include "import/nsx/spelling.h"
#include "import/nsx/writer.h"
#include "libdfw/model/vports/vm.h"

#define OPERATORS	 "EQUALS NOTEQUALS CONTAINS STARTSWITH ENDSWITH"
#define CONDITION_FIELDS NSX_COMMON_FIELDS "key member_type operator scope_operator value"

/* ---- The VMs of the files -------------------------------------------------------------------- */

static void survey_tag(struct nsx_writer *writer, struct hash_table *seen, const json_t *json)
{
	struct arena *arena = &writer->firewall->arena;
	const char *scope = json_text_or(json, "scope", ""), *tag = json_text_or(json, "tag", "");
	char key[512];

	snprintf(key, sizeof(key), "%s\n%s", scope, tag);
	if (hash_table_find_name(seen, key))
		return;
	hash_table_add_name(arena, seen, arena_strdup(arena, key), writer);
	*list_push(arena, &writer->tags) =
		(struct nsx_known_tag){scope, tag, nsx_spell_tag(arena, scope, tag)};
	if (scope[0])
		hash_table_add_name(arena, &writer->scopes, arena_lower(arena, scope), writer);
	else
		hash_table_add_name(arena, &writer->bare_tags, arena_lower(arena, tag), writer);
}

static void survey_name(struct nsx_writer *writer, const struct nsx_vm *vm)
{
	struct arena *arena = &writer->firewall->arena;
	const char *name = vm->name, *lower = arena_lower(arena, nsx_spell_name(arena, name));
	const struct nsx_known_name known = {name, vm->spelt};
	struct nsx_known_names *alike = hash_table_add_name(
		arena, &writer->names_by_lower, lower, arena_new(arena, struct nsx_known_names, 1));

	*list_push(arena, alike) = known;
	*list_push(arena, &writer->names) = known;
	if (!streq(known.spelt, name) || strchr(name, '.'))
		*list_push(arena, &writer->odd_names) = known;
}

void nsx_survey_vms(struct nsx_writer *writer)
{
	struct arena *arena = &writer->firewall->arena;
	struct hash_table seen = {};
	const json_t *tag;
	size_t i;

	list_for_each (vm, &writer->export.vms) {
		survey_name(writer, *vm);
		json_array_foreach (json_object_get((*vm)->json, "tags"), i, tag)
			survey_tag(writer, &seen, tag);
		list_for_each (segment, &(*vm)->segments) {
			const char *project = nsx_project_of(arena, *segment);

			if (!project)
				continue;
			hash_table_add_name(arena, &writer->tenants, project, writer);
			hash_table_add_name(arena, &writer->tenants, nsx_tenant_of(arena, *segment),
					    writer);
		}
	}
}

/* ---- Comparisons ----------------------------------------------------------------------------- */

/* A condition's operator and text. NOTEQUALS is an EQUALS that the caller negates. */
struct comparison {
	const char *text;
	bool open_start, open_end;
	bool negated;
};

static struct comparison comparison_of(const json_t *condition, const char *text)
{
	const char *operator= json_text(condition, "operator");

	return (struct comparison){
		.text = text,
		.open_start = word_listed("CONTAINS ENDSWITH", operator),
		.open_end = word_listed("CONTAINS STARTSWITH", operator),
		.negated = streq(operator, "NOTEQUALS"),
	};
}

static bool is_whole(const struct comparison *comparison)
{
	return !comparison->open_start && !comparison->open_end;
}

static bool holds_in_nsx(const struct comparison *comparison, const char *text)
{
	const size_t wanted = strlen(comparison->text), length = strlen(text);

	if (comparison->open_start && comparison->open_end)
		return strcasestr(text, comparison->text) != NULL;
	if (comparison->open_start)
		return length >= wanted && !strcasecmp(text + length - wanted, comparison->text);
	return !strncasecmp(text, comparison->text, wanted) &&
	       (length == wanted || comparison->open_end);
}

static bool fits_pattern(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_CASEFOLD) == 0;
}

static const char *with_wildcards(struct arena *arena, const struct comparison *comparison,
				  const char *middle)
{
	return arena_printf(arena, "%s%s%s", comparison->open_start ? "*" : "", middle,
			    comparison->open_end ? "*" : "");
}

static bool is_about_vms(const json_t *condition, const char *keys)
{
	return nsx_text_is(condition, "member_type", "VirtualMachine") &&
	       word_listed(keys, json_text(condition, "key")) &&
	       word_listed(OPERATORS, json_text(condition, "operator")) &&
	       json_text_or(condition, "value", "")[0] &&
	       streq(json_text_or(condition, "scope_operator", "EQUALS"), "EQUALS") &&
	       !unknown_key(condition, CONDITION_FIELDS);
}

/* ---- Tags ------------------------------------------------------------------------------------ */

static json_t *tag_leaf(const char *key, const char *member, const char *text)
{
	json_t *leaf = json_pack("{s:s, s:b}", "key", key, "nocase", true);

	if (text)
		json_object_set_new(leaf, member, json_string(text));
	return leaf;
}

/* Takes the reference of `tests`. */
static json_t *any_of(json_t *tests)
{
	json_t *only;

	if (json_array_size(tests) != 1)
		return json_pack("{s:o}", "or", tests);
	only = json_incref(json_array_get(tests, 0));
	json_decref(tests);
	return only;
}

/* A pattern has fewer characters than a tag, so a wildcard stands for each of the others. */
static const char *tag_pattern(struct arena *arena, const struct comparison *comparison)
{
	char *middle = arena_printf(arena, "%.128s", comparison->text);

	for (char *at = middle; *at; at++)
		if (!isalnum((unsigned char)*at) && !strchr("._-:@/+", *at))
			*at = '*';
	return with_wildcards(arena, comparison, middle);
}

/* Whether the tests that add_pattern_tests() begins with select the tag. */
static bool pattern_selects(const char *key, const char *pattern, const struct string_entry *tag)
{
	if (key)
		return !strcasecmp(key, tag->key) && fits_pattern(pattern, tag->value);
	return fits_pattern(pattern, tag->value) ||
	       (streq(tag->value, NSX_TAG_PRESENT) && fits_pattern(pattern, tag->key));
}

static void add_pattern_tests(struct nsx_writer *writer, const char *scope,
			      const struct comparison *comparison, json_t *tests,
			      struct nsx_doubt *doubt)
{
	struct arena *arena = &writer->firewall->arena;
	const char *key = scope[0] ? nsx_spell_key(arena, scope) : NULL;
	const char *pattern = tag_pattern(arena, comparison);

	json_array_append_new(tests, tag_leaf(string_or(key, "*"), "pattern", pattern));
	if (!key)
		json_array_append_new(tests, tag_leaf(pattern, "value", NSX_TAG_PRESENT));
	list_for_each (known, &writer->tags) {
		const bool in_scope = !key || !strcasecmp(known->scope, scope);
		const bool is_wanted = in_scope && holds_in_nsx(comparison, known->tag);
		const bool is_selected = pattern_selects(key, pattern, &known->spelt);

		if (is_wanted && !is_selected)
			json_array_append_new(
				tests, tag_leaf(known->spelt.key, "value", known->spelt.value));
		if (is_selected && !is_wanted)
			doubt->more =
				arena_printf(arena, "the pattern %s also matches the tag %s=%s",
					     pattern, known->spelt.key, known->spelt.value);
	}
}

static bool is_listed(struct nsx_writer *writer, const struct hash_table *table, const char *text)
{
	return hash_table_find_name(table, arena_lower(&writer->firewall->arena, text));
}

/* A tag without a scope is a key of dfw, as a scope is. This finds where that confuses them. */
static bool confuses_scope_and_tag(struct nsx_writer *writer, const char *scope, const char *tag)
{
	const bool is_yes = !strcasecmp(tag, NSX_TAG_PRESENT);

	if (scope[0])
		return (is_yes || !tag[0]) && is_listed(writer, &writer->bare_tags, scope);
	if (is_yes)
		return writer->bare_tags.nr > 0;
	if (!is_listed(writer, &writer->scopes, tag))
		return false;
	list_for_each (known, &writer->tags)
		if (!strcasecmp(known->scope, tag) &&
		    !strcasecmp(known->spelt.value, NSX_TAG_PRESENT))
			return true;
	return false;
}

/* The value is "SCOPE|TAG". A missing scope means any scope, and a missing tag any tag. */
static json_t *test_of_tag(struct nsx_writer *writer, const json_t *condition,
			   struct nsx_doubt *doubt)
{
	struct arena *arena = &writer->firewall->arena;
	const char *value = json_text(condition, "value"), *bar = strchr(value, '|');
	const char *scope = bar ? arena_copy(arena, value, (size_t)(bar - value)) : "";
	const struct comparison comparison = comparison_of(condition, bar ? bar + 1 : value);
	const char *tag = comparison.text;
	json_t *tests;

	if (!scope[0] && !tag[0])
		return NULL;
	tests = json_array();
	if (!tag[0]) {
		json_array_append_new(tests, tag_leaf(nsx_spell_key(arena, scope), NULL, NULL));
	} else if (!is_whole(&comparison)) {
		add_pattern_tests(writer, scope, &comparison, tests, doubt);
	} else if (scope[0]) {
		json_array_append_new(tests, tag_leaf(nsx_spell_key(arena, scope), "value",
						      nsx_spell_value(arena, tag)));
	} else {
		json_array_append_new(
			tests, tag_leaf(nsx_spell_key(arena, tag), "value", NSX_TAG_PRESENT));
		json_array_append_new(tests, tag_leaf("*", "value", nsx_spell_value(arena, tag)));
	}
	if (confuses_scope_and_tag(writer, scope, tag))
		doubt->more = arena_printf(
			arena, "a scope and a tag without one are spelt alike, and both match %s",
			value);
	return any_of(tests);
}

static json_t *test_of_guest(struct nsx_writer *writer, const json_t *condition, const char *key)
{
	struct arena *arena = &writer->firewall->arena;
	const struct comparison comparison =
		comparison_of(condition, json_text(condition, "value"));
	const char *text =
		with_wildcards(arena, &comparison, nsx_spell_name(arena, comparison.text));

	return tag_leaf(key, is_whole(&comparison) ? "value" : "pattern", text);
}

json_t *nsx_tag_test(struct nsx_writer *writer, const json_t *condition, struct nsx_doubt *doubt)
{
	const bool negated = nsx_text_is(condition, "operator", "NOTEQUALS");
	struct nsx_doubt own = {};
	json_t *test = NULL;

	if (is_about_vms(condition, "Tag"))
		test = test_of_tag(writer, condition, &own);
	else if (is_about_vms(condition, "OSName"))
		test = test_of_guest(writer, condition, NSX_TAG_OS);
	else if (is_about_vms(condition, "ComputerName"))
		test = test_of_guest(writer, condition, NSX_TAG_COMPUTER);
	nsx_doubt_add(doubt, own, negated);
	if (test && negated)
		return json_pack("{s:o}", "not", test);
	return test;
}

void nsx_doubt_add(struct nsx_doubt *doubt, struct nsx_doubt further, bool negated)
{
	if (negated)
		further = (struct nsx_doubt){.fewer = further.more, .more = further.fewer};
	doubt->fewer = string_or(doubt->fewer, further.fewer);
	doubt->more = string_or(doubt->more, further.more);
}

/* ---- Names ----------------------------------------------------------------------------------- */

static void add_vm_operand(json_t *members, const char *pattern, bool nocase, bool negated)
{
	json_t *operand = operand_json("vm", pattern, negated);

	if (nocase)
		json_object_set_new(operand, "nocase", json_true());
	json_array_append_new(members, operand);
}

/* A vport that is made by hand has no dots in its name, and is a VM of that name. Returns that
 * name, or NULL if it is the same or another VM's. */
static const char *second_name(struct nsx_writer *writer, const char *spelt)
{
	struct arena *arena = &writer->firewall->arena;
	const char *name = vm_name_without_dots(arena, spelt);

	if (streq(name, spelt) || is_listed(writer, &writer->names_by_lower, name))
		return NULL;
	return name;
}

void nsx_add_vm(struct nsx_writer *writer, const char *spelt, json_t *members)
{
	const char *second = second_name(writer, spelt);

	add_vm_operand(members, spelt, false, false);
	if (second)
		add_vm_operand(members, second, false, false);
	writer->names_vms = true;
}

/* Returns the VMs on which the pattern and NSX could disagree. */
static const struct nsx_known_names *names_to_try(struct nsx_writer *writer,
						  const struct comparison *comparison,
						  const char *spelt)
{
	static const struct nsx_known_names none;
	const struct nsx_known_names *alike;

	if (!is_whole(comparison) && streq(spelt, comparison->text))
		return &writer->odd_names;
	if (!is_whole(comparison))
		return &writer->names;
	alike = hash_table_find_name(&writer->names_by_lower,
				     arena_lower(&writer->firewall->arena, spelt));
	if (alike)
		return alike;
	return &none;
}

bool nsx_add_name_test(struct nsx_writer *writer, const json_t *condition, json_t *members,
		       struct nsx_doubt *doubt)
{
	struct arena *arena = &writer->firewall->arena;
	struct comparison comparison;
	const char *spelt, *pattern;

	if (!is_about_vms(condition, "Name"))
		return false;
	comparison = comparison_of(condition, json_text(condition, "value"));
	spelt = nsx_spell_name(arena, comparison.text);
	pattern = with_wildcards(arena, &comparison, spelt);
	if (strlen(pattern) >= DFW_VPORT_NAME_LEN)
		return false;
	writer->names_vms = true;
	if (comparison.negated)
		add_vm_operand(members, "*", false, false);
	add_vm_operand(members, pattern, true, comparison.negated);
	list_for_each (known, names_to_try(writer, &comparison, spelt)) {
		const bool is_wanted = holds_in_nsx(&comparison, known->name);
		const char *names[] = {known->spelt, second_name(writer, known->spelt)};

		for (size_t i = 0; i < ARRAY_SIZE(names) && names[i]; i++) {
			if (is_wanted == fits_pattern(pattern, names[i]))
				continue;
			/* An exception cannot be undone by a member. */
			if (comparison.negated && !is_wanted)
				doubt->fewer = arena_printf(arena, "%s is spelt like %s",
							    known->name, comparison.text);
			else
				add_vm_operand(members, names[i], false,
					       is_wanted == comparison.negated);
		}
	}
	return true;
}

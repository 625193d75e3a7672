// SPDX-License-Identifier: GPL-2.0
/* Builds the imported policy in its JSON form, with valid and unique names. */
#include "import/document.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/addr.h"
#include "common/base/json.h"
#include "policy/language/words.h"
#include "common/base/util.h"

#define LONG_GROUP 10000 /* a group with this many ranges is written as text, not as JSON */
#define NAME_BYTES 48
#define HEAD_BYTES (256U << 10) /* kept free for the diagnostics at the head of a policy */

/* ---- Names ----------------------------------------------------------------------------------- */

/* Reserves a name, and returns false if it is taken. A rule's ID is a hash of its name, so the hash
 * must be unique too. */
static bool take_name(struct document *document, const char *scope, const char *name)
{
	char key[160], id[16];

	if ((size_t)snprintf(key, sizeof(key), "%s %s", scope, name) >= sizeof(key))
		return true;
	snprintf(id, sizeof(id), "%u", policy_rule_id(scope, name));
	if (dict_has(&document->names, key) || dict_has(&document->names, id))
		return false;
	string_set_add(&document->names, key);
	string_set_add(&document->names, id);
	return true;
}

static const char *unique_name(struct document *document, const char *scope, const char *wanted)
{
	char plain[NAME_BYTES + 1], *end = plain;
	const char *name;

	/* Names that begin with "dfw" are reserved. */
	if (strncmp(wanted, "dfw", 3) == 0)
		*end++ = '_';
	for (; *wanted && end < plain + NAME_BYTES; wanted++) {
		bool letter = (*wanted >= 'a' && *wanted <= 'z') ||
			      (*wanted >= 'A' && *wanted <= 'Z') ||
			      (*wanted >= '0' && *wanted <= '9') || *wanted == '_';

		if (letter)
			*end++ = *wanted;
		else if (end > plain && end[-1] != '-')
			*end++ = '-';
	}
	while (end > plain && end[-1] == '-')
		end--;
	*end = '\0';
	name = wanted = import_text(document->firewall, "%s", *plain ? plain : "unnamed");
	while (!take_name(document, scope, name)) {
		const char *counter = import_text(document->firewall, "%s+%s", scope, wanted);
		size_t *clashes = dict_ensure(&document->clashes, counter, free);

		++*clashes;
		name = import_text(document->firewall, "%s-%zu", wanted, *clashes + 1);
	}
	return name;
}

/* ---- Groups and services --------------------------------------------------------------------- */

static const char *json_key(struct document *document, const json_t *json)
{
	_cleanup_free_ char *text = must_have(json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS));

	return arena_strdup(&document->firewall->arena, text);
}

static const char *add_definition(struct document *document, const char *kind, const char *name,
				  const char *field, json_t *parts, bool shared)
{
	const char *key = json_key(document, parts);

	if (shared && json_text(document->shared, key)) {
		json_decref(parts);
		return json_text(document->shared, key);
	}
	name = unique_name(document, kind, name);
	if (shared)
		json_object_set_new(document->shared, key, json_string(name));
	json_array_append_new(json_object_get(document->root, kind),
			      json_pack("{s:s, s:o}", "name", name, field, parts));
	return name;
}

const char *document_group(struct document *document, const char *name, json_t *members,
			   bool shared)
{
	return add_definition(document, "groups", name, "members", members, shared);
}

const char *document_service(struct document *document, const char *name, json_t *items)
{
	return add_definition(document, "services", name, "items", items, true);
}

json_t *optional_flag(bool set)
{
	return set ? json_true() : NULL;
}

json_t *operand_json(const char *kind, const char *text, bool negated)
{
	return json_pack("{s:s, s:o*}", kind, text, "not", optional_flag(negated));
}

struct address_writer {
	json_t *operands;
	FILE *out; /* if set, addresses are printed here instead */
	bool negated;
};

static void write_address(struct address_writer *writer, const char *text)
{
	if (writer->out)
		fprintf(writer->out, "%s\n", text);
	else
		json_array_append_new(writer->operands,
				      operand_json("address", text, writer->negated));
}

static void write_address_range(struct address_writer *writer, struct number_range range, bool v6)
{
	const struct dfw_addr first = address_of_number(range.low, v6);
	const struct dfw_addr last = address_of_number(range.high, v6);
	char text[2 * ADDR_TEXT_LEN + PREFIX_TEXT_LEN], from[ADDR_TEXT_LEN], to[ADDR_TEXT_LEN];
	number hosts = range.high - range.low;
	uint32_t bits = DFW_ADDR_BITS;

	if ((hosts & (hosts + 1)) || (range.low & hosts)) {
		snprintf(text, sizeof(text), "%s-%s", addr_format(&first, from),
			 addr_format(&last, to));
	} else {
		for (; hosts; hosts >>= 1)
			bits--;
		prefix_format(&first, bits, text);
	}
	write_address(writer, text);
}

static void write_address_sets(struct address_writer *writer, const struct ranges sets[2])
{
	for (size_t v6 = 0; v6 < 2; v6++)
		for (size_t i = 0; i < sets[v6].nr; i++)
			write_address_range(writer, sets[v6].items[i], v6);
}

json_t *address_operands(const struct ranges sets[2], bool negated)
{
	struct address_writer writer = {.operands = json_array(), .negated = negated};

	write_address_sets(&writer, sets);
	return writer.operands;
}

const char *document_addresses(struct document *document, const char *name,
			       const struct ranges sets[2], bool shared)
{
	struct arena *arena = &document->firewall->arena;
	struct long_group *group;

	if (sets[0].nr + sets[1].nr < LONG_GROUP)
		return document_group(document, name, address_operands(sets, false), shared);
	for (size_t i = 0; i < document->long_groups.nr && shared; i++) {
		group = &document->long_groups.items[i];
		if (ranges_equal(&group->sets[0], &sets[0]) &&
		    ranges_equal(&group->sets[1], &sets[1]))
			return group->name;
	}
	group = list_push(arena, &document->long_groups);
	*group = (struct long_group){unique_name(document, "groups", name),
				     arena_copy(arena, sets, 2 * sizeof(*sets))};
	return group->name;
}

json_t *everywhere_json(struct document *document)
{
	json_t *members = json_pack("[{s:s}, {s:s}]", "address", "0.0.0.0/0", "address", "::/0");

	return operand_json("group", document_group(document, "everywhere", members, true), false);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

const char *document_tier_name(struct document *document, const char *wanted)
{
	return unique_name(document, "tiers", wanted);
}

static json_t *tier_rules(struct document *document, const char *name, bool early)
{
	json_t *tiers = json_object_get(document->root, "tiers"), *tier;
	size_t i, at = json_array_size(tiers);

	json_array_foreach (tiers, i, tier) {
		if (strcmp(json_text(tier, "name"), name) == 0)
			return json_object_get(tier, "rules");
		if (early && i < at && !strchr(json_text(tier, "name"), '-'))
			at = i;
	}
	tier = json_pack("{s:s, s:[]}", "name", name, "rules");
	json_array_insert_new(tiers, at, tier);
	return json_object_get(tier, "rules");
}

/* Returns the rule's applied-to list, or NULL unless it consists of literal vport names. */
static json_t *vports_of_rule(const json_t *rule)
{
	json_t *vports = json_object_get(rule, "applied_to"), *vport;
	size_t i;

	json_array_foreach (vports, i, vport)
		if (!json_text(vport, "vport") || strpbrk(json_text(vport, "vport"), "*?") ||
		    json_object_get(vport, "not"))
			return NULL;
	return vports;
}

static bool same_but_vports(const json_t *a, const json_t *b)
{
	const char *key;
	json_t *value;

	if (json_object_size(a) != json_object_size(b))
		return false;
	json_object_foreach ((json_t *)a, key, value)
		if (strcmp(key, "name") != 0 && strcmp(key, "applied_to") != 0 &&
		    !json_equal(value, json_object_get(b, key)))
			return false;
	return true;
}

/* Rules for different vports can be interleaved freely, so merging must preserve only each vport's
 * own order. */
void document_rules(struct document *document, const char *tier, json_t *rules, bool early)
{
	json_t *list = NULL, *rule;
	size_t i, next = 0;

	if (json_array_size(rules))
		list = tier_rules(document, tier, early);
	json_array_foreach (rules, i, rule) {
		json_t *vports = vports_of_rule(rule);
		size_t at = vports ? next : json_array_size(list);

		while (at < json_array_size(list) &&
		       !same_but_vports(rule, json_array_get(list, at)))
			at++;
		if (at < json_array_size(list)) {
			json_array_extend(vports_of_rule(json_array_get(list, at)), vports);
		} else {
			if (vports)
				at = next;
			json_object_set_new(
				rule, "name",
				json_string(unique_name(document, tier, json_text(rule, "name"))));
			json_array_insert(list, at, rule);
		}
		next = at + 1;
	}
	json_decref(rules);
}

/* Moves applied-to from the rules to their tier, if all rules have the same. */
static void hoist_applied_to(json_t *tier)
{
	json_t *rules = json_object_get(tier, "rules"), *rule;
	json_t *common = json_object_get(json_array_get(rules, 0), "applied_to");
	size_t i;

	/* dfw-follow imports for the vport "*", and assigns the rules to vports itself. */
	if (!common || streq(json_text_or(json_array_get(common, 0), "vport", ""), "*"))
		return;
	json_array_foreach (rules, i, rule)
		if (!json_equal(json_object_get(rule, "applied_to"), common))
			return;
	json_object_set(tier, "applied_to", common);
	json_array_foreach (rules, i, rule)
		json_object_del(rule, "applied_to");
}

/* Moves applied-to from a tier to its rules, so that rules for other vports can be added. Returns
 * false if a rule has an applied-to of its own as well. */
static bool distribute_applied_to(json_t *tier)
{
	json_t *common = json_object_get(tier, "applied_to"), *rule;
	size_t i;

	if (!common)
		return true;
	json_array_foreach (json_object_get(tier, "rules"), i, rule) {
		if (json_object_get(rule, "applied_to"))
			return false;
		json_object_set_new(rule, "applied_to", json_deep_copy(common));
	}
	json_object_del(tier, "applied_to");
	return true;
}

void document_default(struct document *document, const char *direction, const char *action,
		      bool log)
{
	json_object_set_new(json_object_get(document->root, "defaults"), direction,
			    json_pack("{s:s, s:o*}", "action", action, "log", optional_flag(log)));
}

/* ---- Text ------------------------------------------------------------------------------------ */

static int read_written_text(void *data, const char *from, const char *name, char **text,
			     size_t *bytes, char **resolved)
{
	const char *source = ((const char **)data)[from != NULL];

	if (!source)
		return -ENOENT;
	*text = must_have(strdup(source));
	*resolved = must_have(strdup(name));
	*bytes = strlen(source);
	return 0;
}

int document_parse(const char *texts[2], struct policy **policy, struct policy_errors *errors)
{
	return policy_parse(&(struct policy_reader){.read = read_written_text, .data = texts},
			    "import", policy, errors);
}

/* Parses a policy and prints it with `form`, as JSON or as text. Returns the malloc'd result, or
 * NULL with any parse error in *error. */
static char *convert_policy(const char *texts[2], int (*form)(const struct policy *, char **),
			    char **error)
{
	struct policy_errors errors = {};
	struct policy *policy = NULL;
	char *text = NULL;

	if (document_parse(texts, &policy, &errors) == 0 && form(policy, &text) < 0)
		text = NULL;
	if (!text && errors.nr)
		*error = strdup(errors.list[0].text);
	policy_errors_free(&errors);
	policy_free(policy);
	return text;
}

static void refuse_document(struct document *document, const char *place, const char *reason)
{
	document->firewall->refusal = import_text(document->firewall, "%s: %s", place, reason);
}

static bool hides_built_in(const char *name)
{
	for (const struct built_in_service *one = built_in_services; one->name; one++)
		if (strcmp(one->name, name) == 0)
			return true;
	return false;
}

static void take_earlier_rule(struct document *document, const char *tier, const json_t *rule)
{
	const char *own = document->firewall->vport;
	json_t *vport;
	size_t i;

	take_name(document, tier, json_text(rule, "name"));
	if (!vports_of_rule(rule))
		refuse_document(document, "--add-to",
				"each of its rules must be for vports by name");
	json_array_foreach (vports_of_rule(rule), i, vport)
		if (own && strcmp(json_text(vport, "vport"), own) == 0)
			refuse_document(document, "--add-to",
					"it has rules for this vport already");
}

static void take_earlier(struct document *document)
{
	static const char *const kinds[][2] = {{"groups", "members"}, {"services", "items"}};
	const char *texts[2] = {document->firewall->earlier}, *direction;
	_cleanup_free_ char *error = NULL;
	_cleanup_free_ char *text = convert_policy(texts, policy_to_json, &error);
	_cleanup_json_ json_t *root = json_loads(string_or(text, ""), 0, NULL);
	json_t *item, *rule;
	size_t i, j;

	if (!root) {
		refuse_document(document, "--add-to", string_or(error, "it cannot be read"));
		return;
	}
	json_object_update(document->root, root);
	for (size_t kind = 0; kind < ARRAY_SIZE(kinds); kind++)
		json_array_foreach (json_object_get(root, kinds[kind][0]), i, item) {
			const json_t *parts = json_object_get(item, kinds[kind][1]);

			take_name(document, kinds[kind][0], json_text(item, "name"));
			if (json_array_size(parts))
				json_object_set(document->shared, json_key(document, parts),
						json_object_get(item, "name"));
			if (kind == 1 && hides_built_in(json_text(item, "name")))
				refuse_document(document, "--add-to",
						"it redefines a built-in service");
		}
	json_array_foreach (json_object_get(root, "tiers"), i, item) {
		if (json_is_true(json_object_get(item, "delegated")))
			refuse_document(document, "--add-to", "it has a delegated tier");
		if (!distribute_applied_to(item))
			refuse_document(document, "--add-to",
					"both a tier and one of its rules have applied-to");
		json_array_foreach (json_object_get(item, "rules"), j, rule)
			take_earlier_rule(document, json_text(item, "name"), rule);
	}
	json_object_foreach (json_object_get(root, "defaults"), direction, item)
		if (strcmp(json_text_or(item, "action", "drop"), "drop") != 0)
			refuse_document(document, "--add-to", "its defaults must drop");
}

void document_begin(struct document *document, struct firewall *firewall)
{
	*document = (struct document){
		.firewall = firewall,
		.root = must_have(json_pack("{s:[], s:[], s:[], s:{}}", "groups", "services",
					    "tiers", "defaults")),
		.shared = json_object(),
	};
	document_default(document, "in", "drop", false);
	document_default(document, "out", "drop", false);
	if (firewall->earlier)
		take_earlier(document);
	for (const struct built_in_service *one = built_in_services; one->name; one++)
		take_name(document, "services", one->name);
}

void document_free(struct document *document)
{
	json_decref(document->root);
	dict_clear(&document->names);
	dict_clear(&document->clashes);
	json_decref(document->shared);
}

/* Writes the large address groups to `out`, within `room` bytes. A group that does not fit is left
 * empty, and its members go into a separate file for `dfwctl group add`. */
static void write_long_groups(struct document *document, size_t room, FILE *out)
{
	struct firewall *firewall = document->firewall;

	list_for_each (group, &document->long_groups) {
		const char *file = import_text(firewall, "%s.%s", string_or(firewall->output, ""),
					       group->name);
		_cleanup_free_ char *text = NULL;
		size_t bytes;
		struct address_writer writer = {.out = must_have(open_memstream(&text, &bytes))};

		write_address_sets(&writer, group->sets);
		if (fclose(writer.out) != 0)
			out_of_memory();
		bytes += group->sets[0].nr + group->sets[1].nr; /* the policy indents each line */
		fprintf(out, "group \"%s\" {\n%s}\n", group->name, bytes <= room ? text : "");
		if (bytes <= room) {
			room -= bytes;
		} else if (firewall->output) {
			*list_push(&firewall->arena, &firewall->lists) =
				(struct address_list){file, arena_strdup(&firewall->arena, text)};
			diagnose(firewall, RANK_WIDER, group->name,
				 "is too long for a policy, and empty until: dfwctl group add %s "
				 "--replace --file %s",
				 group->name, file);
		} else {
			refuse_document(document, group->name,
					"this set is too long for a policy; with --output it gets "
					"a file of its own");
		}
	}
}

char *document_text(struct document *document, char **error)
{
	_cleanup_free_ char *json = NULL, *head = NULL;
	const size_t room = POLICY_MAX_BYTES - HEAD_BYTES;
	size_t bytes, used, rules = 0, global_tiers = 0, i;
	FILE *out = must_have(open_memstream(&head, &bytes));
	json_t *tier;

	json_array_foreach (json_object_get(document->root, "tiers"), i, tier) {
		hoist_applied_to(tier);
		rules += json_array_size(json_object_get(tier, "rules"));
		if (!json_object_get(tier, "applied_to"))
			global_tiers++;
	}
	json = must_have(json_dumps(document->root, JSON_COMPACT));
	used = strlen(json);
	json_object_clear(document->root);

	fputs("include \"rules\"\n", out);
	write_long_groups(document, room - MIN(used, room), out);
	if (fclose(out) != 0)
		out_of_memory();
	if (global_tiers > DFW_MAX_TIERS)
		refuse_document(document, "the policy",
				"it would need more tiers than a policy has");
	if (used > room)
		refuse_document(document, "the policy", "it would be larger than 16 MiB");
	if (rules > DFW_MAX_RULES)
		diagnose(document->firewall, RANK_NOTE, "policy",
			 "it has %zu rules, and a vport takes %d in each direction", rules,
			 DFW_MAX_RULES);
	if (document->firewall->refusal)
		return NULL;
	return convert_policy((const char *[]){head, json}, policy_to_text, error);
}

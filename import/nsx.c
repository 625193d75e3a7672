// SPDX-License-Identifier: GPL-2.0
/*
 * Reads the distributed firewall of VMware NSX from answers of its Policy API: the whole tree of
 * /policy/api/v1/infra, lists of single kinds, or a file that nests such lists.
 *
 * NSX decides as dfw does: at each VM, by the first rule that matches. So there are no chains to
 * flatten. A category becomes a tier, and groups, services and rules keep their shape.
 */
#include <string.h>
#include <sys/param.h>

#include "import/document.h"
#include "common/base/json.h"
#include "policy/language/words.h"
#include "policy/policy.h"
#include "common/base/util.h"

#define MAX_NESTING 16
#define TAG_BYTES   56

/* The fields that each object of the API has. They change no verdict. */
#define COMMON_FIELDS                                                                           \
	"resource_type id display_name description path relative_path parent_path remote_path " \
	"unique_id realization_id owner_id origin_site_id marked_for_delete overridden tags "   \
	"children is_default "

/* NSX resource types, and the JSON keys of lists whose objects may omit their "resource_type". */
static const struct {
	const char *kind;
	const char *keys;
} kinds[] = {
	{"SecurityPolicy", "security_policies"},
	{"Rule", "rules"},
	{"Group", "groups"},
	{"Service", "services"},
	{"Segment", "segments"},
	{"VirtualMachine", "virtual_machines"},
	{"GatewayPolicy", "gateway_policies"},
	{"RedirectionPolicy", "redirection_policies"},
	{"PolicyExcludeList", "exclude_list"},
};

/* Flags for an imported group or rule that may match fewer or more VMs than in NSX. That happens if
 * the files do not list the VMs with their tags. */
enum { HAS_FEWER = 1, HAS_MORE = 2 };

/* A group or a service, once it is translated. */
struct nsx_object {
	const json_t *json;
	const char *name;	 /* its name in the imported policy */
	const char *unsupported; /* why it cannot be translated, or NULL */
	/* For a service that dfw passes regardless of rules, such as DHCP: the warning to give if a
	 * rule drops it. */
	const struct diagnostic *exempt;
	bool open;     /* translation has begun; detects cycles */
	bool machines; /* the group selects VMs, and not only IP addresses */
	uint8_t differs;
};

struct nsx_writer {
	struct firewall *firewall;
	struct document *document;
	struct hash_table objects;     /* groups and services, by their NSX path */
	struct hash_table multivalued; /* tag scopes that need a separate vport key for each tag */
	unsigned int depth;
	uint8_t differs; /* HAS_FEWER and HAS_MORE, for the current group or rule */
	bool names;	 /* at least one group selects VMs by their names */
};

static bool text_is(const json_t *object, const char *key, const char *wanted)
{
	return strcasecmp(json_text_or(object, key, ""), wanted) == 0;
}

/* The API also takes booleans and numbers as strings. */
static bool nsx_flag(const json_t *object, const char *key, bool wanted)
{
	const json_t *value = json_object_get(object, key);

	return text_is(object, key, wanted ? "true" : "false") ||
	       (json_is_boolean(value) && json_is_true(value) == wanted);
}

static json_int_t sequence_of(const json_t *object)
{
	const char *text = json_text(object, "sequence_number");

	if (text)
		return strtoll(text, NULL, 10);
	return json_number(object, "sequence_number");
}

static const char *nsx_name(const json_t *object)
{
	const char *id = json_text_or(object, "id", json_text_or(object, "path", "?"));

	return json_text_or(object, "display_name", id);
}

/* ---- Files ----------------------------------------------------------------------------------- */

/* Returns where the Policy API keeps the objects of this resource type, below /infra. */
static const char *folder_of_kind(const char *kind)
{
	if (word_listed("Group", kind))
		return "domains/default/groups";
	if (word_listed("Service", kind))
		return "services";
	return "segments";
}

/* Derives an object's path from its ID. A request that creates objects has no paths. */
static void complete_path(json_t *object, const char *kind)
{
	const char *folder = folder_of_kind(kind);

	if (word_listed("Group Service Segment", kind) && !json_text(object, "path") &&
	    json_text(object, "id"))
		json_object_set_new(object, "path",
				    json_sprintf("/infra/%s/%s", folder, json_text(object, "id")));
}

/* Recursively collects the NSX objects in `json`. `listed` is the type of those without a
 * "resource_type". */
static void collect_nsx(struct firewall *firewall, const char *file, json_t *json,
			const char *listed)
{
	const char *kind = string_or(json_text(json, "resource_type"), listed), *key;
	json_t *list = json_object_get(firewall->nsx, string_or(kind, "")), *value;
	size_t i;

	json_array_foreach (json, i, value)
		collect_nsx(firewall, file, value, listed);
	if (json_text(json, "cursor") &&
	    (json_int_t)json_array_size(json_object_get(json, "results")) <
		    json_number(json, "result_count"))
		diagnose(firewall, RANK_WIDER, file,
			 "has one page of a longer list: see that all are given");
	if (nsx_flag(json, "marked_for_delete", true))
		return;
	if (list && json_is_object(json)) {
		complete_path(json, kind);
		json_array_append(list, json);
		return;
	}
	json_object_foreach (json, key, value) {
		listed = NULL;
		for (i = 0; i < ARRAY_SIZE(kinds); i++) {
			if (word_listed(kinds[i].keys, key))
				listed = kinds[i].kind;
		}
		if (word_listed("virtual_machines", key))
			json_object_set_new(firewall->nsx, key, json_true());
		collect_nsx(firewall, file, value, listed);
	}
}

int read_nsx_json(struct firewall *firewall, const char *file, const json_t *root)
{
	if (!firewall->nsx) {
		firewall->nsx = must_have(json_object());
		for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
			json_object_set_new(firewall->nsx, kinds[i].kind, json_array());
	}
	collect_nsx(firewall, file, (json_t *)root, NULL);
	return 0;
}

/* Returns the array object[key], followed by the objects of type `kind` in its "children", where
 * the hierarchical API puts them. */
static json_t *parts_of(const json_t *object, const char *key, const char *kind)
{
	json_t *parts = json_array(), *child;
	size_t i;

	json_array_extend(parts, json_object_get(object, key));
	json_array_foreach (json_object_get(object, "children"), i, child)
		if (json_object_get(child, kind) && !nsx_flag(child, "marked_for_delete", true))
			json_array_append(parts, json_object_get(child, kind));
	return parts;
}

/* ---- Tags ------------------------------------------------------------------------------------ */

/* Turns an NSX scope or tag into a valid vport tag. A hash keeps altered texts distinct. */
static const char *tag_word(struct nsx_writer *writer, const char *text)
{
	char word[TAG_BYTES + 1];
	size_t nr = 0;
	bool changed = strncmp(text, "dfw", 3) == 0;

	for (; text[nr] && nr < TAG_BYTES - 9; nr++) {
		const bool plain = text[nr] > ' ' && text[nr] < 0x7f &&
				   !strchr(",=*?\"'\\$;&|<>()`", text[nr]);

		word[nr] = plain ? text[nr] : '_';
		changed |= !plain;
	}
	word[nr] = '\0';
	if (!changed && !text[nr])
		return import_text(writer->firewall, "%s", word);
	return import_text(writer->firewall, "%s-%08x", word, policy_rule_id("", text));
}

/* A tag with a scope becomes SCOPE=TAG, and one without becomes TAG=yes. If a VM has several tags
 * in one scope, each tag of that scope gets a key of its own. */
static json_t *tag_json(struct nsx_writer *writer, const char *scope, const char *tag)
{
	if (*scope && hash_table_find_name(&writer->multivalued, scope))
		return tag_json(writer, "", import_text(writer->firewall, "%s|%s", scope, tag));
	if (!*scope)
		return json_pack("{s:s, s:s}", "key", tag_word(writer, tag), "value", "yes");
	if (!*tag)
		return json_pack("{s:s}", "key", tag_word(writer, scope));
	return json_pack("{s:s, s:s*}", "key", tag_word(writer, scope), "value",
			 tag_word(writer, tag));
}

/* Finds the scopes that cannot be a vport's tag key, which has only one value: those in which a VM
 * has several tags, and those with the name of an unscoped tag. */
static void find_multivalued_scopes(struct nsx_writer *writer)
{
	struct arena *arena = &writer->firewall->arena;
	json_t *machine, *tag;
	size_t i, j;

	json_array_foreach (json_object_get(writer->firewall->nsx, "VirtualMachine"), i, machine) {
		struct hash_table own = {};

		json_array_foreach (json_object_get(machine, "tags"), j, tag) {
			const char *scope = json_text_or(tag, "scope", "");

			if (!*scope || hash_table_find_name(&own, scope))
				hash_table_add_name(arena, &writer->multivalued,
						    *scope ? scope : json_text_or(tag, "tag", ""),
						    tag);
			hash_table_add_name(arena, &own, scope, tag);
		}
	}
}

static bool machines_known(const struct nsx_writer *writer)
{
	return json_array_size(json_object_get(writer->firewall->nsx, "VirtualMachine")) ||
	       json_object_get(writer->firewall->nsx, "virtual_machines");
}

/* Joins tag expressions by `word`, "and" or "or". Takes over the reference to `parts`. */
static json_t *joined_tags(const char *word, json_t *parts)
{
	json_t *only;

	if (json_array_size(parts) != 1)
		return json_pack("{s:o}", word, parts);
	only = json_incref(json_array_get(parts, 0));
	json_decref(parts);
	return only;
}

static bool nsx_text_fits(const char *comparison, const char *text, const char *wanted)
{
	const size_t nr = strlen(wanted), length = strlen(text);

	if (word_listed("CONTAINS", comparison))
		return strcasestr(text, wanted);
	if (word_listed("ENDSWITH", comparison))
		return length >= nr && strcasecmp(text + length - nr, wanted) == 0;
	return strncasecmp(text, wanted, nr) == 0 &&
	       (length == nr || word_listed("STARTSWITH", comparison));
}

static void add_once(json_t *list, json_t *item)
{
	size_t i = 0;

	while (i < json_array_size(list) && !json_equal(json_array_get(list, i), item))
		i++;
	if (i == json_array_size(list))
		json_array_append(list, item);
	json_decref(item);
}

/* Returns the tag expression for a condition such as "env|prod" (scope|tag), or NULL. NSX compares
 * case-insensitively, and takes a missing scope as any scope. dfw compares exactly, so the
 * expression also lists each matching tag of the known VMs. */
static json_t *tag_condition(struct nsx_writer *writer, const json_t *condition, const char *place)
{
	const char *comparison = json_text_or(condition, "operator", "?");
	const char *value = json_text_or(condition, "value", ""), *bar = strchr(value, '|');
	const char *scope = "", *tag = value;
	const bool whole = word_listed("EQUALS NOTEQUALS", comparison);
	json_t *choices, *machine, *known;
	size_t i, j;

	if (bar) {
		scope = import_text(writer->firewall, "%.*s", (int)(bar - value), value);
		tag = bar + 1;
	}
	if (!text_is(condition, "key", "Tag") ||
	    !text_is(condition, "member_type", "VirtualMachine") ||
	    !word_listed("EQUALS NOTEQUALS CONTAINS STARTSWITH ENDSWITH", comparison) ||
	    (!*scope && !*tag) ||
	    !word_listed("EQUALS", json_text_or(condition, "scope_operator", "EQUALS")) ||
	    unknown_key(condition, COMMON_FIELDS "key member_type operator scope_operator value") ||
	    (!whole && !json_array_size(json_object_get(writer->firewall->nsx, "VirtualMachine"))))
		return NULL;
	choices = json_pack("[o]", tag_json(writer, scope, tag));
	json_array_foreach (json_object_get(writer->firewall->nsx, "VirtualMachine"), i, machine)
		json_array_foreach (json_object_get(machine, "tags"), j, known) {
			const char *known_scope = json_text_or(known, "scope", "");
			const char *known_tag = json_text_or(known, "tag", "");

			if (*scope && strcasecmp(known_scope, scope) != 0)
				continue;
			if (*tag && !nsx_text_fits(comparison, known_tag, tag))
				continue;
			if (!*tag && !hash_table_find_name(&writer->multivalued, known_scope))
				known_tag = "";
			add_once(choices, tag_json(writer, known_scope, known_tag));
		}
	if (!*scope && !machines_known(writer))
		writer->differs |= word_listed("NOTEQUALS", comparison) ? HAS_MORE : HAS_FEWER;
	if (!whole)
		diagnose(writer->firewall, RANK_APPROXIMATE, place,
			 "has the tags of today's VMs in place of: %s %s", comparison, value);
	choices = joined_tags("or", choices);
	if (word_listed("NOTEQUALS", comparison))
		return json_pack("{s:o}", "not", choices);
	return choices;
}

/* Returns the tag expression for entries `from` to `end` of a list, or NULL. AND binds more tightly
 * than OR. */
static json_t *tag_expression(struct nsx_writer *writer, const json_t *list, size_t from,
			      size_t end, const char *place)
{
	_cleanup_json_ json_t *any = json_array(), *all = json_array();

	for (size_t i = from; i < end; i += 2) {
		const json_t *item = json_array_get(list, i),
			     *inner = json_object_get(item, "expressions");
		const json_t *next = i + 1 < end ? json_array_get(list, i + 1) : NULL;
		json_t *tags = NULL;

		if (++writer->depth < MAX_NESTING) {
			if (inner)
				tags = tag_expression(writer, inner, 0, json_array_size(inner),
						      place);
			else
				tags = tag_condition(writer, item, place);
		}
		writer->depth--;
		if (json_array_append_new(all, tags) < 0 ||
		    (next && (i + 2 >= end ||
			      !word_listed("AND OR", json_text(next, "conjunction_operator")))))
			return NULL;
		if (next && text_is(next, "conjunction_operator", "AND"))
			continue;
		json_array_append_new(any, joined_tags("and", json_copy(all)));
		json_array_clear(all);
	}
	if (!json_array_size(any))
		return NULL;
	return joined_tags("or", json_incref(any));
}

/* Says which tags each VM's vport needs. */
static void diagnose_machines(struct nsx_writer *writer)
{
	struct firewall *firewall = writer->firewall;
	struct hash_table vports = {};
	json_t *machine, *tag;
	size_t i, j;

	if (!machines_known(writer))
		diagnose(firewall, RANK_APPROXIMATE, "VMs",
			 "are not listed: their names and tags must have the case of letters that "
			 "the groups have");
	json_array_foreach (json_object_get(firewall->nsx, "VirtualMachine"), i, machine) {
		const char *vport = vport_name_of(firewall, nsx_name(machine)), *tags = "";
		const json_t *first =
			hash_table_add_name(&firewall->arena, &vports, vport, machine);

		if (writer->names && !json_equal(first, machine))
			diagnose(firewall, RANK_WIDER, nsx_name(machine),
				 "another VM has the vport %s and its groups: rename one", vport);
		json_array_foreach (json_object_get(machine, "tags"), j, tag) {
			_cleanup_json_ json_t *own =
				tag_json(writer, json_text_or(tag, "scope", ""),
					 json_text_or(tag, "tag", ""));

			tags = import_text(firewall, "%.2000s --tag +%s=%s", tags,
					   json_text(own, "key"),
					   json_text_or(own, "value", "yes"));
		}
		if (*tags)
			diagnose(firewall, RANK_NOTE, nsx_name(machine),
				 "needs: dfwctl vport set %s%s", vport, tags);
	}
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static const struct nsx_object *nsx_group(struct nsx_writer *writer, const char *path);

static bool add_nsx_addresses(struct nsx_writer *writer, const char *text, bool negated,
			      json_t *members)
{
	struct ranges sets[2] = {};
	_cleanup_json_ json_t *operands = NULL;

	if (!text || !addresses_add(&writer->firewall->arena, sets, text))
		return false;
	operands = address_operands(sets, negated);
	return json_array_extend(members, operands) == 0;
}

static const json_t *find_nsx(struct nsx_writer *writer, const char *kind, const char *key,
			      const char *value)
{
	json_t *object;
	size_t i;

	json_array_foreach (json_object_get(writer->firewall->nsx, kind), i, object)
		if (value && strcmp(json_text_or(object, key, ""), value) == 0)
			return object;
	return NULL;
}

/* Adds the group or segment at `path` to `members`. A segment becomes its subnets, plus the vports
 * tagged segment=NAME. */
static bool add_nsx_path(struct nsx_writer *writer, struct nsx_object *group, const char *path,
			 json_t *members)
{
	const json_t *segment = find_nsx(writer, "Segment", "path", path);
	bool known = true;
	const char *name;
	json_t *subnet;
	size_t i;

	if (!segment) {
		const struct nsx_object *inner = nsx_group(writer, string_or(path, "?"));

		if (!inner)
			return false;
		group->machines |= inner->machines;
		writer->differs |= inner->differs;
		return inner->name &&
		       json_array_append_new(members, operand_json("group", inner->name, false)) ==
			       0;
	}
	group->machines = true;
	name = nsx_name(segment);
	if (find_nsx(writer, "Segment", "display_name", name) != segment)
		name = path;
	name = tag_word(writer, name);
	json_array_append_new(members,
			      json_pack("{s:{s:s, s:s}}", "tag", "key", "segment", "value", name));
	diagnose(writer->firewall, RANK_NOTE, nsx_name(segment),
		 "its vports need the tag segment=%s", name);
	json_array_foreach (json_object_get(segment, "subnets"), i, subnet)
		known &= add_nsx_addresses(
			writer,
			json_text_or(subnet, "network", json_text(subnet, "gateway_address")),
			false, members);
	return known;
}

static void add_machine(struct nsx_writer *writer, struct nsx_object *group, const char *before,
			const char *name, const char *after, json_t *members)
{
	add_once(members, operand_json("vport",
				       import_text(writer->firewall, "%s%s%s", before,
						   vport_name_of(writer->firewall, name), after),
				       false));
	group->machines = writer->names = true;
}

/* Adds a vport name pattern for a condition on VM names. Unlike NSX, patterns are case-sensitive,
 * so known VMs that differ only in case are added by name. */
static void add_named_machines(struct nsx_writer *writer, struct nsx_object *group,
			       const char *comparison, const char *value, json_t *members)
{
	const char *before = word_listed("CONTAINS ENDSWITH", comparison) ? "*" : "";
	const char *after = word_listed("CONTAINS STARTSWITH", comparison) ? "*" : "";
	json_t *machine;
	size_t i;

	add_machine(writer, group, before, value, after, members);
	json_array_foreach (json_object_get(writer->firewall->nsx, "VirtualMachine"), i, machine)
		if (nsx_text_fits(comparison, nsx_name(machine), value) &&
		    !strstr(nsx_name(machine), value))
			add_machine(writer, group, "", nsx_name(machine), "", members);
}

/* Adds the members that one entry of an expression selects by other means than tags. */
static bool add_nsx_criterion(struct nsx_writer *writer, struct nsx_object *group,
			      const json_t *item, json_t *members)
{
	const bool machines = text_is(item, "member_type", "VirtualMachine");
	const char *comparison = json_text(item, "operator");
	bool known = true;
	json_t *value;
	size_t i;

	if (text_is(item, "resource_type", "IPAddressExpression")) {
		json_array_foreach (json_object_get(item, "ip_addresses"), i, value)
			known &=
				add_nsx_addresses(writer, json_string_value(value), false, members);
	} else if (text_is(item, "resource_type", "PathExpression")) {
		json_array_foreach (json_object_get(item, "paths"), i, value)
			known &= add_nsx_path(writer, group, json_string_value(value), members);
	} else if (machines && text_is(item, "resource_type", "ExternalIDExpression")) {
		json_array_foreach (json_object_get(item, "external_ids"), i, value) {
			const json_t *machine = find_nsx(writer, "VirtualMachine", "external_id",
							 json_string_value(value));

			if (!machine)
				return false;
			add_machine(writer, group, "", nsx_name(machine), "", members);
		}
	} else if (machines && text_is(item, "key", "Name") && json_text(item, "value") &&
		   word_listed("EQUALS CONTAINS STARTSWITH ENDSWITH", comparison)) {
		add_named_machines(writer, group, comparison, json_text(item, "value"), members);
	} else {
		return false;
	}
	return known;
}

/* Adds the members that the group's expression selects. Returns an entry that no group can
 * express, or NULL. */
static const json_t *add_nsx_expression(struct nsx_writer *writer, struct nsx_object *group,
					const char *place, json_t *members)
{
	const json_t *list = json_object_get(group->json, "expression"), *unsupported = NULL;

	if (json_array_size(json_object_get(group->json, "extended_expression")))
		return json_object_get(group->json, "extended_expression");
	for (size_t from = 0, end; from < json_array_size(list); from = end + 1) {
		json_t *tags;

		for (end = from; end < json_array_size(list) &&
				 !text_is(json_array_get(list, end), "conjunction_operator", "OR");)
			end++;
		tags = tag_expression(writer, list, from, end, place);
		group->machines |= tags != NULL;
		if (tags)
			json_array_append_new(members, json_pack("{s:o}", "tag", tags));
		else if (end != from + 1 ||
			 !add_nsx_criterion(writer, group, json_array_get(list, from), members))
			unsupported = json_array_get(list, end > from ? end - 1 : from);
	}
	return unsupported;
}

/* Some exports list a group's effective members. Adds them `all`, or else only the VMs whose tags
 * are unknown. Returns whether there is a usable list. */
static bool add_listed_members(struct nsx_writer *writer, struct nsx_object *group, bool all,
			       json_t *members)
{
	const json_t *machines = json_object_get(group->json, "vm_members");
	const json_t *addresses = json_object_get(group->json, "ips_members");
	json_t *member;
	bool known;
	size_t i;

	if (!machines)
		machines = json_object_get(group->json, "members");
	known = json_is_array(machines) || json_is_array(addresses);
	json_array_foreach (machines, i, member) {
		const json_t *machine =
			find_nsx(writer, "VirtualMachine", "display_name", nsx_name(member));

		if (all || !json_array_size(json_object_get(machine, "tags")))
			add_machine(writer, group, "", nsx_name(member), "", members);
	}
	if (!all)
		return known;
	json_array_foreach (addresses, i, member)
		known &= add_nsx_addresses(writer, json_string_value(member), false, members);
	return known;
}

/* Returns the group with this path, or NULL. */
static const struct nsx_object *nsx_group(struct nsx_writer *writer, const char *path)
{
	struct firewall *firewall = writer->firewall;
	struct nsx_object *group =
		hash_table_find_name(&writer->objects, import_text(firewall, "Group %s", path));
	_cleanup_json_ json_t *members = json_array();
	const uint8_t outer = writer->differs;
	const json_t *unsupported;
	const char *place;

	if (!group || group->name || group->unsupported)
		return group;
	if (group->open || writer->depth >= MAX_NESTING)
		return NULL;
	place = import_text(firewall, "group %s", nsx_name(group->json));
	group->open = true;
	writer->depth++;
	writer->differs = 0;
	unsupported = add_nsx_expression(writer, group, place, members);
	group->differs = writer->differs;
	writer->differs = outer;
	writer->depth--;
	if (unsupported) {
		_cleanup_free_ char *text =
			must_have(json_dumps(unsupported, JSON_COMPACT | JSON_ENCODE_ANY));

		group->unsupported = import_text(firewall, "%s, by %.200s", place, text);
	}
	if (add_listed_members(writer, group, unsupported || !json_array_size(members), members) &&
	    unsupported) {
		diagnose(firewall, RANK_APPROXIMATE, place, "has only today's members of the %s",
			 group->unsupported);
		group->unsupported = NULL;
	}
	if (!group->unsupported)
		group->name = document_group(writer->document, nsx_name(group->json),
					     json_incref(members), false);
	return group;
}

/* ---- Services -------------------------------------------------------------------------------- */

/* Sets item[key] to a list such as ["80", "8000-8080"]. Returns false if that is malformed. */
static bool set_nsx_ports(struct nsx_writer *writer, const json_t *ports, json_t *item,
			  const char *key)
{
	json_t *port;
	size_t i;

	if (!json_array_size(ports))
		return !ports || json_is_null(ports) || json_is_array(ports);
	json_object_set_new(item, key, json_array());
	json_array_foreach (ports, i, port) {
		char *text = arena_strdup(&writer->firewall->arena,
					  string_or(json_string_value(port), "?"));
		const bool plain = !text[strspn(text, "0123456789-")] && *text != '-';
		const struct ranges *set;

		if (strchr(text, '-'))
			*strchr(text, '-') = ':';
		set = ports_parse(&writer->firewall->arena, text);
		if (!plain || !set)
			return false;
		json_array_append_new(json_object_get(item, key),
				      json_sprintf("%u-%u", (unsigned int)set->items[0].low,
						   (unsigned int)set->items[0].high));
	}
	return true;
}

static bool is_byte(const json_t *value)
{
	return json_is_integer(value) && !(json_integer_value(value) & ~(json_int_t)UINT8_MAX);
}

/* Fills in the service item for an ICMP entry. Returns false if the entry is malformed. */
static bool set_nsx_icmp(const json_t *entry, json_t *item)
{
	const char *protocol = json_text_or(entry, "protocol", "ICMPv4"); /* the API's default */
	json_t *type = json_object_get(entry, "icmp_type");
	const json_t *code = json_object_get(entry, "icmp_code");

	if (!word_listed("ICMPv4 ICMPv6", protocol))
		return false;
	json_object_set_new(item, "protocol",
			    json_string(streq(protocol, "ICMPv6") ? "icmp6" : "icmp"));
	if (!type)
		return !code;
	if (!is_byte(type) || (code && !is_byte(code)))
		return false;
	if (code)
		type = json_sprintf("%d/%d", (int)json_integer_value(type),
				    (int)json_integer_value(code));
	else
		json_incref(type);
	json_object_set_new(item, "types", json_pack("[o]", type));
	return true;
}

/* Fills in the item for an entry of a service. Returns false if no item can express it. */
static bool set_nsx_item(struct nsx_writer *writer, const json_t *entry, const char *place,
			 json_t *item)
{
	const json_t *ports = json_object_get(entry, "destination_ports");
	bool udp = text_is(entry, "l4_protocol", "UDP");
	const char *alg = NULL, *only_port = "";

	if (text_is(entry, "resource_type", "ALGTypeServiceEntry"))
		alg = json_text(entry, "alg");
	if (text_is(entry, "resource_type", "ICMPTypeServiceEntry"))
		return set_nsx_icmp(entry, item);
	if (text_is(entry, "resource_type", "IGMPTypeServiceEntry"))
		return json_object_set_new(item, "protocol", json_string("igmp")) == 0;
	if (text_is(entry, "resource_type", "IPProtocolServiceEntry"))
		return is_byte(json_object_get(entry, "protocol_number")) &&
		       json_object_set(item, "protocol",
				       json_object_get(entry, "protocol_number")) == 0;
	if (!alg && !(text_is(entry, "resource_type", "L4PortSetServiceEntry") &&
		      word_listed("TCP UDP", json_text(entry, "l4_protocol"))))
		return false;
	if (alg)
		udp = strstr(alg, "UDP") || word_listed("TFTP NBNS_BROADCAST NBDG_BROADCAST", alg);
	json_object_set_new(item, "protocol", json_string(udp ? "udp" : "tcp"));
	if (!set_nsx_ports(writer, ports, item, "ports") ||
	    !set_nsx_ports(writer, json_object_get(entry, "source_ports"), item, "source_ports"))
		return false;
	if (json_array_size(ports) == 1)
		only_port = json_string_value(json_array_get(ports, 0));
	if (word_listed("FTP", alg) && streq(only_port, "21"))
		json_object_set_new(item, "helper", json_string("ftp"));
	else if (word_listed("TFTP", alg) && streq(only_port, "69"))
		json_object_set_new(item, "helper", json_string("tftp"));
	else if (alg)
		diagnose(writer->firewall, RANK_NARROWER, place,
			 "the further ports of %s do not open by themselves", alg);
	return true;
}

/* The services of a rule. An item with source ports needs a rule of its own. */
struct nsx_traffic {
	json_t *items;
	json_t *apart;
	const char *unsupported;
	const struct diagnostic *exempt;
};

/* If dfw passes this service regardless of rules, as it does DHCP, returns the warning for a rule
 * that drops it. Otherwise returns NULL. */
static const struct diagnostic *exempt_item(struct firewall *firewall, const json_t *item)
{
	const json_t *protocol = json_object_get(item, "protocol"),
		     *ports = json_object_get(item, "ports");
	const json_t *type = json_array_get(json_object_get(item, "types"), 0);
	struct import_match match = MATCH_ALL;
	struct ranges *values = arena_alloc(&firewall->arena, sizeof(*values));
	unsigned int value = (unsigned int)json_integer_value(protocol);

	if (json_is_string(protocol) && protocol_number(json_string_value(protocol), &value) < 0)
		return NULL;
	match.fields[MATCH_PROTOCOL] = ranges_of(&firewall->arena, value, value);
	for (size_t i = 0; i < json_array_size(ports); i++) {
		char *end;
		const number low = strtoul(json_string_value(json_array_get(ports, i)), &end, 10);

		ranges_add(&firewall->arena, values, low, strtoul(end + 1, NULL, 10));
	}
	if (type) {
		number low = (number)json_integer_value(type);

		if (json_is_string(type))
			low = strtoul(json_string_value(type), NULL, 10);
		ranges_add(&firewall->arena, values, low << 8, low << 8 | UINT8_MAX);
	}
	ranges_tidy(values);
	if (values->nr && type)
		match.fields[value == 58 ? MATCH_ICMP6 : MATCH_ICMP] = values;
	else if (values->nr)
		match.fields[MATCH_DESTINATION_PORT] = values;
	return match_exempt(firewall, &match, PACKET_FIRST | HOOK_FORWARD, &match);
}

/* Keeps the most severe warning. `exempt` may be NULL. */
static void note_exempt(struct nsx_traffic *traffic, const struct diagnostic *exempt)
{
	if (exempt && (!traffic->exempt || exempt->rank < traffic->exempt->rank))
		traffic->exempt = exempt;
}

static void add_nsx_service(struct nsx_writer *writer, const char *path,
			    struct nsx_traffic *traffic);

static void add_nsx_entries(struct nsx_writer *writer, const json_t *owner, const char *place,
			    struct nsx_traffic *traffic)
{
	_cleanup_json_ json_t *entries = parts_of(owner, "service_entries", "ServiceEntry");
	json_t *entry;
	size_t i;

	json_array_foreach (entries, i, entry) {
		_cleanup_json_ json_t *item = json_object();

		if (json_text(entry, "nested_service_path")) {
			add_nsx_service(writer, json_text(entry, "nested_service_path"), traffic);
		} else if (set_nsx_item(writer, entry, place, item)) {
			add_once(json_object_get(item, "source_ports") ? traffic->apart
								       : traffic->items,
				 json_incref(item));
			note_exempt(traffic, exempt_item(writer->firewall, item));
		} else {
			traffic->unsupported =
				import_text(writer->firewall, "an entry of %s: %s", place,
					    json_text_or(entry, "resource_type", "?"));
		}
	}
}

static void add_nsx_service(struct nsx_writer *writer, const char *path,
			    struct nsx_traffic *traffic)
{
	struct firewall *firewall = writer->firewall;
	struct nsx_object *service =
		hash_table_find_name(&writer->objects, import_text(firewall, "Service %s", path));
	struct nsx_traffic own = {.apart = traffic->apart};
	const size_t apart = json_array_size(traffic->apart);

	if (!service) {
		traffic->unsupported = import_text(
			firewall, "the service %s (give /infra/services as a file, too)", path);
		return;
	}
	if (service->open || writer->depth >= MAX_NESTING) {
		traffic->unsupported =
			import_text(firewall, "the service %s, which nests too deeply", path);
		return;
	}
	if (!service->name) {
		own.items = json_array();
		service->open = true;
		writer->depth++;
		add_nsx_entries(writer, service->json,
				import_text(firewall, "service %s", nsx_name(service->json)), &own);
		writer->depth--;
		service->open = false;
		service->exempt = own.exempt;
		if (!own.unsupported && !json_array_size(own.items) && !json_array_size(own.apart))
			own.unsupported =
				import_text(firewall, "the service %s, which has no entries", path);
		if (own.unsupported)
			traffic->unsupported = own.unsupported;
		if (json_array_size(own.items) && !own.unsupported && !json_array_size(own.apart) &&
		    !apart)
			service->name = document_service(writer->document, nsx_name(service->json),
							 json_incref(own.items));
		else
			json_array_extend(traffic->items, own.items);
		json_decref(own.items);
	}
	note_exempt(traffic, service->exempt);
	if (service->name)
		add_once(traffic->items, json_pack("{s:s}", "service", service->name));
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static bool is_any(const json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (strcasecmp(string_or(json_string_value(json_array_get(list, i)), ""), "ANY") ==
		    0)
			return true;
	return !list || json_is_null(list) || (json_is_array(list) && !json_array_size(list));
}

/* Sets rule[key] to the groups and addresses in `list`. Returns NULL, or the reason for a failure.
 * For "applied_to", only groups that select VMs count, so the result may be empty. */
static const char *set_nsx_side(struct nsx_writer *writer, const json_t *list, bool negated,
				json_t *rule, const char *key)
{
	const bool scope = strcmp(key, "applied_to") == 0;
	_cleanup_json_ json_t *operands = json_array();
	json_t *item;
	size_t i;

	if (is_any(list))
		return NULL;
	if (!json_is_array(list))
		return "a side that is not a list";
	if (negated)
		json_array_append_new(operands, everywhere_json(writer->document));
	json_array_foreach (list, i, item) {
		const char *path = string_or(json_string_value(item), "?");
		const struct nsx_object *group = nsx_group(writer, path);

		if (group && group->unsupported)
			return group->unsupported;
		if (group && (group->differs & HAS_FEWER))
			writer->differs |= negated ? HAS_MORE : HAS_FEWER;
		if (group && (group->differs & HAS_MORE))
			writer->differs |= negated ? HAS_FEWER : HAS_MORE;
		if (group && (!scope || group->machines))
			json_array_append_new(operands,
					      operand_json("group", group->name, negated));
		else if (!group && (scope || !add_nsx_addresses(writer, path, negated, operands)))
			return import_text(writer->firewall, "%s, which is no group in the files",
					   path);
	}
	json_object_set(rule, key, operands);
	return NULL;
}

/* Returns a rule's scope ("Applied To"). That of its policy takes precedence. */
static const json_t *effective_scope(const json_t *policy, const json_t *rule)
{
	if (is_any(json_object_get(policy, "scope")))
		return json_object_get(rule, "scope");
	return json_object_get(policy, "scope");
}

/* Limits a rule to one IP version. `own` and `other` are the /0 prefixes of the two versions. */
static void limit_to_family(json_t *rule, const char *own, const char *other)
{
	json_t *list = json_object_get(rule, "to");

	if (list)
		json_array_append_new(list, operand_json("address", other, true));
	else
		json_object_set_new(rule, "to",
				    json_pack("[o]", operand_json("address", own, false)));
}

/* Sets the rule's source, destination and applied-to. Returns a description of what is unsupported,
 * or NULL. */
static const char *set_nsx_sides(struct nsx_writer *writer, const json_t *policy,
				 const json_t *json, json_t *rule)
{
	const json_t *scope = effective_scope(policy, json);
	const char *family = json_text_or(json, "ip_protocol", "IPV4_IPV6");
	const char *from = set_nsx_side(writer, json_object_get(json, "source_groups"),
					nsx_flag(json, "sources_excluded", true), rule, "from");
	const char *to = set_nsx_side(writer, json_object_get(json, "destination_groups"),
				      nsx_flag(json, "destinations_excluded", true), rule, "to");
	const char *unsupported = set_nsx_side(writer, scope, false, rule, "applied_to");

	if (streq(family, "IPV4"))
		limit_to_family(rule, "0.0.0.0/0", "::/0");
	else if (streq(family, "IPV6"))
		limit_to_family(rule, "::/0", "0.0.0.0/0");
	else if (!streq(family, "IPV4_IPV6"))
		return family;
	if (from)
		return from;
	if (to)
		return to;
	return unsupported;
}

/* Returns a field of the rule or its policy that narrows the rule in an unknown way, or NULL. */
static const char *unknown_nsx_field(const json_t *policy, const json_t *json)
{
	const char *key;

	if (!is_any(json_object_get(json, "profiles")))
		return "context profiles";
	if (strstr(json_text_or(policy, "path", ""), "/projects/") &&
	    is_any(json_object_get(policy, "scope")) && is_any(json_object_get(json, "scope")))
		return "the VMs of its project";
	if ((nsx_flag(json, "sources_excluded", true) &&
	     is_any(json_object_get(json, "source_groups"))) ||
	    (nsx_flag(json, "destinations_excluded", true) &&
	     is_any(json_object_get(json, "destination_groups"))))
		return "an excluded ANY";
	if (!word_listed("IN OUT IN_OUT", json_text_or(json, "direction", "IN_OUT")))
		return "its direction";
	key = unknown_key(json, COMMON_FIELDS
			  "action rule_id sequence_number source_groups destination_groups "
			  "sources_excluded destinations_excluded services service_entries "
			  "profiles scope "
			  "direction ip_protocol logged disabled notes tag firewall_rule");
	if (key)
		return key;
	return unknown_key(policy, COMMON_FIELDS "category rules scope sequence_number "
						 "internal_sequence_number stateful tcp_strict "
						 "locked lock_modified_by "
						 "lock_modified_time comments rule_count "
						 "default_rule default_rule_id "
						 "connectivity_preference connectivity_strategy "
						 "logging_enabled target_type");
}

/* Adds the rule once for its services, and once for each item with source ports. */
static void add_nsx_variants(json_t *rule, const struct nsx_traffic *traffic, json_t *rules)
{
	json_t *item;
	size_t i;

	json_array_foreach (traffic->apart, i, item) {
		json_t *copy = json_copy(rule);

		json_object_set_new(copy, "service", json_pack("[O]", item));
		json_array_append_new(rules, copy);
	}
	if (json_array_size(traffic->items))
		json_object_set(rule, "service", traffic->items);
	if (json_array_size(traffic->items) || !json_array_size(traffic->apart))
		json_array_append(rules, rule);
}

/* Returns dfw's action for a rule of NSX. An unknown action drops. */
static const char *action_of(const json_t *policy, const json_t *rule)
{
	if (text_is(rule, "action", "ALLOW"))
		return "allow";
	if (text_is(rule, "action", "REJECT"))
		return "reject";
	if (text_is(rule, "action", "JUMP_TO_APPLICATION") &&
	    text_is(policy, "category", "Environment"))
		return "pass";
	return "drop";
}

/* Returns dfw's direction for a rule of NSX, or NULL for both. */
static const char *direction_of(const json_t *rule)
{
	if (text_is(rule, "direction", "IN"))
		return "in";
	if (text_is(rule, "direction", "OUT"))
		return "out";
	return NULL;
}

/* Returns whether a rule may allow more or less than in NSX, given that its groups may have more
 * members (HAS_MORE) or fewer (HAS_FEWER). */
static enum rank rank_of_difference(const char *action, unsigned int differs)
{
	unsigned int widening = HAS_FEWER;

	if (streq(action, "allow"))
		widening = HAS_MORE;
	else if (streq(action, "pass"))
		widening = HAS_MORE | HAS_FEWER;
	if (differs & widening)
		return RANK_WIDER;
	return RANK_NARROWER;
}

static bool matches_all_endpoints(const json_t *rule)
{
	return !json_object_get(rule, "from") && !json_object_get(rule, "to") &&
	       !json_object_get(rule, "applied_to");
}

static void add_nsx_rule(struct nsx_writer *writer, const json_t *policy, const json_t *json,
			 json_t *rules)
{
	struct firewall *firewall = writer->firewall;
	const char *place = import_text(firewall, "%s, rule %s", nsx_name(policy), nsx_name(json));
	const char *action = action_of(policy, json);
	const char *comment = json_text_or(json, "description", ""), *unsupported;
	_cleanup_json_ json_t *rule = json_object(), *items = json_array(), *apart = json_array();
	struct nsx_traffic traffic = {.items = items, .apart = apart};
	const json_t *services = json_object_get(json, "services");

	if (nsx_flag(json, "disabled", true) || nsx_flag(json, "marked_for_delete", true)) {
		diagnose(firewall, RANK_UNUSED, place, "it is disabled");
		return;
	}
	writer->differs = 0;
	unsupported = set_nsx_sides(writer, policy, json, rule);
	if (json_object_get(rule, "applied_to") &&
	    !json_array_size(json_object_get(rule, "applied_to"))) {
		diagnose(firewall, RANK_UNUSED, place, "its scope has no VMs");
		return;
	}
	for (size_t i = 0; !is_any(services) && i < MAX(json_array_size(services), 1); i++)
		add_nsx_service(writer,
				string_or(json_string_value(json_array_get(services, i)), "?"),
				&traffic);
	add_nsx_entries(writer, json, place, &traffic);
	if (!unsupported)
		unsupported = traffic.unsupported;
	if (!unsupported)
		unsupported = unknown_nsx_field(policy, json);
	if (*action == 'd' && !text_is(json, "action", "DROP"))
		unsupported = import_text(firewall, "the action %s here",
					  json_text_or(json, "action", "?"));
	if (unsupported && !diagnose_unsupported(firewall, caveat_new(firewall, place, unsupported),
						 *action == 'a'))
		return;
	if (writer->differs)
		diagnose(firewall, rank_of_difference(action, writer->differs), place,
			 "a tag without a scope also means that tag in each scope, and these are "
			 "not known: give the list of VMs as a file, too");
	if (traffic.exempt && word_listed("drop reject", action))
		diagnose(firewall, traffic.exempt->rank, place, "%s", traffic.exempt->text);
	/* JUMP_TO_APPLICATION with an unsupported condition becomes a drop, since either taking or
	 * omitting the jump could bypass a drop rule. */
	if (unsupported && *action == 'p')
		action = "drop";
	if (traffic.unsupported) {
		json_array_clear(items);
		json_array_clear(apart);
	}
	if (unsupported && matches_all_endpoints(rule) && !json_array_size(items) &&
	    !json_array_size(apart))
		diagnose(firewall, RANK_BLOCKING, place, "drops all traffic, in place of: %s",
			 unsupported);
	else if (unsupported && !json_object_get(rule, "from"))
		diagnose(firewall, RANK_BLOCKING, place,
			 "drops a whole service: not translated: %s", unsupported);
	/* Spell out "all addresses". On the VM's side of a rule, dfw's `any` matches only the VM's
	 * own addresses, whereas NSX's ANY includes multicast. */
	if (*action != 'a' && !json_object_get(rule, "from"))
		json_object_set_new(rule, "from",
				    json_pack("[o]", everywhere_json(writer->document)));
	if (!json_object_get(rule, "to"))
		json_object_set_new(rule, "to",
				    json_pack("[o]", everywhere_json(writer->document)));
	if (!*comment)
		comment = json_text_or(json, "notes", "");
	comment = printable_text(firewall, import_text(firewall, "%.250s", comment));
	if (*comment)
		json_object_set_new(rule, "comment", json_string(comment));
	json_object_update_new(
		rule,
		json_pack("{s:s, s:s, s:s*, s:o*, s:o*}", "name", nsx_name(json), "action", action,
			  "direction", direction_of(json), "log",
			  optional_flag(nsx_flag(json, "logged", true) && *action != 'p'),
			  "stateless",
			  optional_flag(nsx_flag(policy, "stateful", false) && *action == 'a')));
	add_nsx_variants(rule, &traffic, rules);
}

/* Sorts by sequence number. Equal numbers keep the order of the file. */
static void sort_nsx(json_t *list)
{
	for (size_t i = 1; i < json_array_size(list); i++) {
		json_t *item = json_array_get(list, i);
		size_t at = i;

		while (at && sequence_of(json_array_get(list, at - 1)) > sequence_of(item))
			at--;
		if (at < i && json_array_insert(list, at, item) == 0)
			json_array_remove(list, i + 1);
	}
}

/* Returns the action of the last rule that a policy's connectivity strategy implies. */
static const char *default_action(const char *strategy)
{
	if (strncmp(strategy, "DENYLIST", 8) == 0 || strncmp(strategy, "BLACKLIST", 9) == 0)
		return "ALLOW";
	if (strncmp(strategy, "ALLOWLIST", 9) == 0 || strncmp(strategy, "WHITELIST", 9) == 0)
		return "DROP";
	return strategy;
}

/* Returns the policy's rules in order, followed by the default rule that its connectivity
 * preference implies. */
static json_t *rules_of_policy(struct nsx_writer *writer, const json_t *policy)
{
	const char *rest = json_text_or(policy, "connectivity_preference",
					json_text_or(policy, "connectivity_strategy", "NONE"));
	json_t *rules = parts_of(policy, "rules", "Rule"), *rule;
	size_t i;

	if (!json_array_size(rules))
		json_array_foreach (json_object_get(writer->firewall->nsx, "Rule"), i, rule)
			if (strcmp(json_text_or(rule, "parent_path", "?"),
				   json_text_or(policy, "path", "")) == 0)
				json_array_append(rules, rule);
	if ((json_int_t)json_array_size(rules) < json_number(policy, "rule_count"))
		diagnose(writer->firewall, RANK_WIDER, nsx_name(policy),
			 "the files have only %zu of its %lld rules, and the others may drop",
			 json_array_size(rules), (long long)json_number(policy, "rule_count"));
	/* The API's list of policies leaves their rules out. */
	if (!json_array_size(rules) && json_text(policy, "path") &&
	    !json_object_get(policy, "rule_count") && !json_object_get(policy, "rules") &&
	    !json_object_get(policy, "children"))
		diagnose(writer->firewall, RANK_WIDER, nsx_name(policy),
			 "the files do not list its rules, and these may drop");
	sort_nsx(rules);
	if (strcmp(rest, "NONE") != 0)
		json_array_append_new(
			rules,
			json_pack("{s:s, s:s, s:b}", "display_name",
				  import_text(writer->firewall, "%s rest", nsx_name(policy)),
				  "action", default_action(rest), "logged",
				  strstr(rest, "LOGGING") || json_is_true(json_object_get(
								     policy, "logging_enabled"))));
	return rules;
}

/* Reports the rules of a policy that is not imported, such as a gateway, redirection or Ethernet
 * policy. */
static void diagnose_other_policy(struct nsx_writer *writer, const json_t *policy, const char *kind)
{
	_cleanup_json_ json_t *rules = rules_of_policy(writer, policy);
	json_t *rule;
	size_t i;

	json_array_foreach (rules, i, rule) {
		const char *place = import_text(writer->firewall, "%s, rule %s", nsx_name(policy),
						nsx_name(rule));

		if (nsx_flag(rule, "disabled", true))
			diagnose(writer->firewall, RANK_UNUSED, place, "it is disabled");
		else if (strcmp(kind, "GatewayPolicy") == 0)
			diagnose(writer->firewall, RANK_NOTE, place,
				 "left out: it filters a gateway, not the VMs");
		else if (word_listed("ALLOW DO_NOT_REDIRECT", json_text(rule, "action")))
			diagnose(writer->firewall, RANK_NOTE, place,
				 "left out: it is no rule for IP, see ethertype in dfw-policy(5)");
		else
			diagnose(writer->firewall, RANK_WIDER, place,
				 "left out, though it may drop: a %s of the category %s", kind,
				 json_text_or(policy, "category", "?"));
	}
}

static void diagnose_rest_of_nsx(struct nsx_writer *writer)
{
	struct firewall *firewall = writer->firewall;
	json_t *object;
	size_t i;

	json_array_foreach (json_object_get(firewall->nsx, "GatewayPolicy"), i, object)
		diagnose_other_policy(writer, object, "GatewayPolicy");
	json_array_foreach (json_object_get(firewall->nsx, "RedirectionPolicy"), i, object)
		diagnose_other_policy(writer, object, "RedirectionPolicy");
	json_array_foreach (json_object_get(firewall->nsx, "Rule"), i, object)
		if (!find_nsx(writer, "SecurityPolicy", "path", json_text(object, "parent_path")))
			diagnose(firewall, RANK_WIDER, nsx_name(object),
				 "left out, though it may drop: its policy is not in the files");
	json_array_foreach (json_object_get(firewall->nsx, "PolicyExcludeList"), i, object)
		if (json_array_size(json_object_get(object, "members")))
			diagnose(firewall, RANK_NARROWER, "exclude list",
				 "NSX does not filter these VMs, but the policy does");
	json_array_foreach (json_object_get(firewall->nsx, "Group"), i, object) {
		const struct nsx_object *group = hash_table_find_name(
			&writer->objects,
			import_text(firewall, "Group %s", json_text_or(object, "path", "")));

		if (!group || !group->open)
			diagnose(firewall, RANK_UNUSED,
				 import_text(firewall, "group %s", nsx_name(object)),
				 "no rule uses it");
	}
	diagnose_machines(writer);
}

/* If the last rule is for all packets, it becomes the default. */
static void take_nsx_default(struct nsx_writer *writer, json_t *rules)
{
	const json_t *last = json_array_get(rules, json_array_size(rules) - 1);
	_cleanup_json_ json_t *all = json_pack("[o]", everywhere_json(writer->document));

	if (!last || unknown_key(last, "name action log comment from to") ||
	    text_is(last, "action", "pass") || !json_equal(json_object_get(last, "to"), all) ||
	    (json_object_get(last, "from") && !json_equal(json_object_get(last, "from"), all))) {
		diagnose(writer->firewall, RANK_NARROWER, "default",
			 "packets that match no rule are dropped, since the files end with no rule "
			 "for all");
		return;
	}
	document_default(writer->document, "in", json_text(last, "action"),
			 json_object_get(last, "log"));
	document_default(writer->document, "out", json_text(last, "action"),
			 json_object_get(last, "log"));
	json_array_remove(rules, json_array_size(rules) - 1);
}

/* Indexes the groups or services by path. Warns if two have the same path, but differ in the field
 * `content`. */
static void index_nsx(struct nsx_writer *writer, const char *kind, const char *content)
{
	struct firewall *firewall = writer->firewall;
	json_t *json;
	size_t i;

	json_array_foreach (json_object_get(firewall->nsx, kind), i, json) {
		const char *path = json_text(json, "path");
		const json_t *own = json_object_get(json, content), *other;
		const struct nsx_object *first;

		if (!path)
			continue;
		first = hash_table_add_name(&firewall->arena, &writer->objects,
					    import_text(firewall, "%s %s", kind, path),
					    arena_copy(&firewall->arena,
						       &(struct nsx_object){.json = json},
						       sizeof(*first)));
		other = json_object_get(first->json, content);
		if (own && other && !json_equal(own, other))
			diagnose(firewall, RANK_WIDER, path,
				 "is the path of two objects that differ, and the first stands for "
				 "both");
	}
}

bool write_nsx(struct firewall *firewall, struct document *document)
{
	/* A policy without a category comes last. */
	static const char *const categories[] = {"emergency", "infrastructure", "environment",
						 "application", ""};
	struct nsx_writer writer = {.firewall = firewall, .document = document};
	json_t *policies = json_object_get(firewall->nsx, "SecurityPolicy"), *object, *rule;
	json_t *tiers[ARRAY_SIZE(categories)];
	size_t i, j, last = 0, nr = 0;

	index_nsx(&writer, "Group", "expression");
	index_nsx(&writer, "Service", "service_entries");
	hash_table_add_name(&firewall->arena, &writer.multivalued, "segment", firewall);
	find_multivalued_scopes(&writer);
	sort_nsx(policies);
	for (i = 0; i < ARRAY_SIZE(tiers); i++)
		tiers[i] = json_array();
	json_array_foreach (policies, i, object) {
		_cleanup_json_ json_t *rules = NULL;
		size_t tier = 0;

		while (tier < ARRAY_SIZE(categories) &&
		       !text_is(object, "category", categories[tier]))
			tier++;
		if (tier == ARRAY_SIZE(categories)) {
			diagnose_other_policy(&writer, object, "SecurityPolicy");
			continue;
		}
		/* NSX's default policy must come last, even after the policies without a
		 * category. */
		if (nsx_flag(object, "is_default", true) && tier + 1 == last &&
		    text_is(object, "category", "application"))
			tier = last;
		rules = rules_of_policy(&writer, object);
		json_array_foreach (rules, j, rule)
			add_nsx_rule(&writer, object, rule, tiers[tier]);
		nr += json_array_size(rules);
		if (tier > last && json_array_size(tiers[tier]))
			last = tier;
	}
	take_nsx_default(&writer, tiers[last]);
	for (i = 0; i < ARRAY_SIZE(tiers); i++)
		document_rules(document, *categories[i] ? categories[i] : "uncategorised", tiers[i],
			       false);
	diagnose_rest_of_nsx(&writer);
	return nr;
}

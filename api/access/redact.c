// SPDX-License-Identifier: GPL-2.0
/* Takes out of a result all that a role must not see. */
#include <ctype.h>
#include <limits.h>

#include "scope.h"
#include "policy/language/model.h"

void redact_frames(json_t *value)
{
	const char *key;
	json_t *inner;
	size_t i;

	if (json_text(value, "frame"))
		json_object_set_new(value, "frame", json_string(""));
	json_array_foreach (value, i, inner)
		redact_frames(inner);
	json_object_foreach (value, key, inner)
		redact_frames(inner);
}

/* Writes the tier of "TIER/NAME" to `tier`, and returns it. */
static const char *tier_of_rule(const char *rule, char tier[MODEL_MAX_NAME + 1])
{
	snprintf(tier, MODEL_MAX_NAME + 1, "%.*s", (int)strcspn(rule, "/"), rule);
	return tier;
}

bool scope_has_rule(const struct scope *scope, const char *rule)
{
	char tier[MODEL_MAX_NAME + 1];

	return rule && strchr(rule, '/') && scope_owns(scope, SCOPE_TIER, tier_of_rule(rule, tier));
}

/* Whether the rule decides at all vports, as a default does, or is the editor's. */
static bool is_known_rule(const struct scope *scope, const char *rule)
{
	char name[MODEL_MAX_NAME + 1];
	const json_t *tier = scope_declaration(scope, SCOPE_TIER, tier_of_rule(rule, name));

	return !strchr(rule, '/') || strcmp(name, POLICY_FIRST_TIER) == 0 ||
	       scope_has_rule(scope, rule) || (tier && !json_object_get(tier, "applied_to"));
}

bool scope_may_see(const void *data, int kind, const char *name)
{
	const struct scope *scope = data;

	switch ((enum reference)kind) {
	case REF_VPORT:
		return scope_has_vport(scope, name);
	case REF_GROUP:
		return scope_sees(scope, SCOPE_GROUP, name);
	case REF_SERVICE:
		return !scope_declaration(scope, SCOPE_SERVICE, name) ||
		       scope_sees(scope, SCOPE_SERVICE, name);
	case REF_RULE:
		return is_known_rule(scope, name);
	case REF_OWN_RULE:
		return scope_has_rule(scope, name);
	}
	return false;
}

/* Whether the end of a remembered flow is one of the editor's vports. */
static bool is_own_end(const struct scope *scope, const json_t *end)
{
	return strcmp(json_text_or(end, "kind", ""), "vport") == 0 &&
	       !json_is_true(json_object_get(end, "gone")) &&
	       scope_has_vport(scope, json_text(end, "name"));
}

/* Whether an element of the array `key` stays. */
static bool element_stays(const struct scope *scope, const char *key, const json_t *element)
{
	const char *name = json_string_value(element);

	if (name && among_words("vports profiles", key))
		return scope_has_vport(scope, name);
	if (name && strcmp(key, "groups") == 0)
		return scope_sees(scope, SCOPE_GROUP, name);
	if (name && strcmp(key, "rules") == 0)
		return is_known_rule(scope, name);
	/* The times of the other gaps are those of somebody's traffic. */
	if (strcmp(key, "gaps") == 0)
		return among_words("young away off damaged silent removed",
				   json_text_or(element, "reason", "?"));
	if (json_is_object(json_object_get(element, "from")))
		return is_own_end(scope, json_object_get(element, "from")) ||
		       is_own_end(scope, json_object_get(element, "to"));
	return !json_text(element, "vport") || scope_has_vport(scope, json_text(element, "vport"));
}

/* Whether a member names a vport or a service that the editor does not see. */
static bool names_foreign(const struct scope *scope, const char *key, const char *name)
{
	if (name && strcmp(key, "service") == 0)
		return scope_declaration(scope, SCOPE_SERVICE, name) &&
		       !scope_sees(scope, SCOPE_SERVICE, name);
	return name && among_words("vport src_name dst_name peer_name from owner", key) &&
	       !scope_has_vport(scope, name);
}

/* Does redact_foreign() for the member `key`. */
static void redact_within(const struct scope *scope, const char *members, const char *key,
			  json_t *value)
{
	const char *inner_key;
	json_t *inner;
	void *next;

	for (size_t i = json_array_size(value); i--;) {
		bool stays = element_stays(scope, key, inner = json_array_get(value, i));

		redact_within(scope, members, key, inner);
		if (!stays || (json_is_array(json_object_get(inner, "vports")) &&
			       !json_array_size(json_object_get(inner, "vports"))))
			json_array_remove(value, i);
	}
	if (json_is_true(json_object_get(value, "inside")) && !is_own_end(scope, value)) {
		json_object_clear(value);
		json_object_update_new(value, json_pack("{s:s, s:s, s:b}", "kind", "outside",
							"name", "other vports", "inside", false));
	}
	json_object_foreach_safe (value, next, inner_key, inner)
		if (among_words(members, inner_key) ||
		    names_foreign(scope, inner_key, json_string_value(inner)))
			json_object_del(value, inner_key);
		else
			redact_within(scope, members, inner_key, inner);
}

void redact_foreign(const struct scope *scope, const char *members, json_t *value)
{
	redact_within(scope, members, "", value);
}

/* ---- Messages -------------------------------------------------------------------------------- */

#define ELSEWHERE "the reason lies outside your scope: ask an operator"

/* Whether the byte can be a part of a name. */
static bool is_name_byte(char byte)
{
	return isalnum((unsigned char)byte) || (byte && strchr("_-.:", byte));
}

/* Whether the editor's own `request` has the name, as a word of its own. */
static bool is_named_in(const char *request, const char *name)
{
	for (const char *at = request; at && (at = strstr(at, name)); at++)
		if ((at == request || !is_name_byte(at[-1])) &&
		    !is_name_byte(at[strlen(name) + (at[strlen(name)] == ':')]))
			return true;
	return false;
}

/* Whether these bytes are the name of a hidden vport, group, service or tenant's tier, and not the
 * beginning of the name of an editor's file. */
static bool is_hidden_name(const struct scope *scope, const char *request, const char *at,
			   size_t length)
{
	char name[MODEL_MAX_NAME + DFW_VPORT_NAME_LEN], file[NAME_MAX];

	snprintf(name, sizeof(name), "%.*s", (int)length, at);
	snprintf(file, sizeof(file), "%.*s", (int)strcspn(at, ":"), at);
	return ((scope_find_vport(scope, name) && !scope_has_vport(scope, name)) ||
		(scope_declaration(scope, SCOPE_GROUP, name) &&
		 !scope_sees(scope, SCOPE_GROUP, name)) ||
		(scope_declaration(scope, SCOPE_SERVICE, name) &&
		 !scope_sees(scope, SCOPE_SERVICE, name)) ||
		(json_object_get(scope_declaration(scope, SCOPE_TIER, name), "applied_to") &&
		 !scope_owns(scope, SCOPE_TIER, name))) &&
	       !is_named_in(request, name) && !is_named_in(request, file);
}

/* Whether a message has a hidden name. A vport may be called "policy", so a word of small letters
 * counts only in the place of a name: after its kind, in quotes or a path, or as a heading.
 * The names of hosts are no secret. */
static bool tells_hidden_name(const struct scope *scope, const char *request, const char *text)
{
	char before[sizeof("service ")] = "";

	for (const char *at = text, *end; at && *at; at = end + (*end != '\0')) {
		size_t length;

		for (end = at; is_name_byte(*end);)
			end++;
		for (length = (size_t)(end - at); length && strchr(".:", at[length - 1]);)
			length--;
		if (strcmp(before, "host") != 0 &&
		    (among_words("vport group service tier", before) ||
		     strspn(at, "abcdefghijklmnopqrstuvwxyz") < length || at[length] == ':' ||
		     *end == '/' || (at > text && strchr("'\"/", at[-1]))) &&
		    (is_hidden_name(scope, request, at, length) ||
		     is_hidden_name(scope, request, at, strcspn(at, ".: "))))
			return true;
		snprintf(before, sizeof(before), "%.*s", (int)(end - at), at);
	}
	return false;
}

void redact_messages(const struct scope *scope, const char *request, json_t *value)
{
	const char *key;
	json_t *inner;
	size_t i;

	json_array_foreach (json_object_get(value, "errors"), i, inner)
		if (tells_hidden_name(scope, request, json_string_value(inner)))
			json_array_set_new(json_object_get(value, "errors"), i,
					   json_string(ELSEWHERE));
	json_array_foreach (value, i, inner)
		redact_messages(scope, request, inner);
	json_object_foreach (value, key, inner)
		if (among_words("missing hosts obstacles", key))
			redact_messages(scope, request, inner);
		else if (among_words(json_text(value, "host") ? "error note text" : "error note",
				     key) &&
			 tells_hidden_name(scope, request, json_string_value(inner)))
			json_object_set_new(value, key, json_string(ELSEWHERE));
}

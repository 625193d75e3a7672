// SPDX-License-Identifier: GPL-2.0
/*
 * Joins the objects' policies to two texts, and keeps them in the active policy.
 *
 * All hosts of a cluster make the same texts, but not at the same moment. So the first line names
 * the host that has written them, and that host writes each change at once. Another host writes
 * only if its own texts have changed, and the active ones have not followed within PATIENCE_NS.
 * Hosts that disagree thus write once for each change of their own, and then warn.
 */
#include <dfw/ruleset.h>

#include "api/model/followed_files.h"
#include "api/ops/revisions.h"
#include "arena.h"
#include "clock.h"
#include "loop.h"

#define PATIENCE_NS (5 * SECOND_NS)
#define HEAD	    "# dfw-follow has written this file, on host "

/* ---- The wanted texts ------------------------------------------------------------------------ */

/* Rules are known by a hash of their names, so a rule whose hash is taken gets another name. */
static void join_rules(FILE *out, json_t *ids, const char *tier, const char *lines)
{
	while (*lines) {
		const char *rest = strchr(lines, ':'), *end = strchr(rest, '\n') + 1;
		const int bytes = (int)(rest - lines - 1);
		char name[DFW_RULE_NAME_LEN + 16];
		uint32_t id;

		snprintf(name, sizeof(name), "%.*s", bytes, lines + 1);
		for (unsigned int n = 2; id = policy_rule_id(tier, name),
				  json_object_getn(ids, (const char *)&id, sizeof(id));
		     n++)
			snprintf(name, sizeof(name), "%.*s_%u", bytes < 54 ? bytes : 54, lines + 1,
				 n);
		if (json_object_setn_nocheck(ids, (const char *)&id, sizeof(id), json_true()) < 0)
			abort();
		fprintf(out, "\t%s%.*s", name, (int)(end - rest), rest);
		lines = end;
	}
}

/* Adds an object's texts. The first definition of a name counts, and so does a tier's first head.
 * `tiers` is {name: {"first", "key" for sorting, "parts": [rules]}}. */
static void join_texts(json_t *definitions, json_t *tiers, const json_t *texts)
{
	int r = json_object_update_missing(definitions, json_object_get(texts, "definitions"));
	json_t *part;
	size_t i;

	json_array_foreach (json_object_get(texts, "tiers"), i, part) {
		const char *name = json_text(part, "name");
		const unsigned long long order = (unsigned long long)json_number(part, "order");

		if (!json_object_get(tiers, name))
			r |= json_object_set_new(
				tiers, name,
				json_pack("{s:O, s:o, s:[]}", "first", part, "key",
					  json_sprintf("%020llu %s", order + (1ULL << 63), name),
					  "parts"));
		r |= json_array_append(json_object_get(json_object_get(tiers, name), "parts"),
				       json_object_get(part, "rules"));
	}
	if (r < 0)
		abort(); /* without memory: a policy that lacks a rule must not be written */
}

/* Returns the definitions and the tiers before FOLLOW_LAST, or with `last` the other tiers. */
static char *joined_text(json_t *definitions, const json_t *tiers, bool last, json_t *ids)
{
	char *text = NULL;
	size_t bytes, i, k;
	FILE *out = must_have(open_memstream(&text, &bytes));
	json_t *one, *rules;
	const char *name;

	json_object_foreach (last ? NULL : definitions, name, one)
		fputs(json_string_value(one), out);
	json_array_foreach (tiers, i, one) {
		const json_t *first = json_object_get(one, "first");

		if ((json_number(first, "order") >= FOLLOW_LAST) != last)
			continue;
		fputs(json_text(first, "head"), out);
		json_array_foreach (json_object_get(one, "parts"), k, rules)
			join_rules(out, ids, json_text(first, "name"), json_string_value(rules));
		fputs("}\n\n", out);
	}
	if (ferror(out) || fclose(out) != 0)
		abort();
	return must_have(text);
}

/* Notes whether the policy gains or loses a definition. */
static void keep_definitions(struct follow *follow, json_t *definitions)
{
	const json_t *before = follow->tiers.definitions;
	const char *name;
	json_t *text;

	follow->tiers.redefined |= json_object_size(before) != json_object_size(definitions);
	json_object_foreach (definitions, name, text)
		follow->tiers.redefined |= !json_object_get(before, name);
	json_decref(follow->tiers.definitions);
	follow->tiers.definitions = json_incref(definitions);
}

static int make_tier_texts(struct follow *follow)
{
	_cleanup_json_ json_t *parts = must_have(json_array()), *tiers = must_have(json_array());
	_cleanup_json_ json_t *definitions = must_have(json_object());
	_cleanup_json_ json_t *by_name = must_have(json_object()), *ids = must_have(json_object());
	char **texts = follow->tiers.texts, *text, *last;
	const char *name;
	json_t *one;
	size_t i;

	follow->tiers.suspects = follow_share_limits(follow);
	json_object_foreach (follow->objects, name, one) {
		json_t *own =
			json_object_get(one, json_object_get(one, "denial") ? "closed" : "texts");

		if (json_is_object(own) &&
		    json_array_append_new(parts,
					  json_pack("{s:s, s:O}", "name", name, "texts", own)) < 0)
			return -ENOMEM;
	}
	if (json_sort_by(parts, "name") < 0)
		return -ENOMEM;
	json_array_foreach (parts, i, one)
		join_texts(definitions, by_name, json_object_get(one, "texts"));
	json_object_foreach (by_name, name, one)
		if (json_array_append(tiers, one) < 0)
			return -ENOMEM;
	if (json_sort_by(tiers, "key") < 0)
		return -ENOMEM;
	keep_definitions(follow, definitions);
	text = joined_text(definitions, tiers, false, ids);
	last = joined_text(definitions, tiers, true, ids);
	follow->tiers.owed |=
		!texts[0] || strcmp(texts[0], text) != 0 || strcmp(texts[1], last) != 0;
	free(texts[0]);
	free(texts[1]);
	texts[0] = text;
	texts[1] = last;
	follow->tiers.stale = false;
	return 0;
}

/* ---- The active texts ------------------------------------------------------------------------ */

static const char *active_text(const struct follow *follow, const json_t *base, bool last)
{
	char name[128];

	snprintf(name, sizeof(name), FOLLOWED_FOLDER "%s%s", follow->reader->name,
		 last ? FOLLOWED_LAST : "");
	return json_string_value(bundle_text(json_object_get(bundle_meant(base), "files"), name))
		       ?: "";
}

bool follow_tiers_present(const struct follow *follow)
{
	_cleanup_json_ json_t *base = NULL;

	return revisions_base(follow->instance, &base) == 0 && *active_text(follow, base, false);
}

/* Returns 0 if this host shall write now, or else fail(). `writer` has written the active texts. */
static int await_turn(struct follow *follow, const char *writer, const char *const active[2])
{
	json_t *seen = json_pack("[s, s]", active[0], active[1]);

	if (!json_equal(seen, follow->tiers.seen))
		follow->tiers.differ_since = monotonic_ns();
	json_decref(follow->tiers.seen);
	follow->tiers.seen = seen;
	if (!follow->host || !*writer || strcmp(writer, follow->host) == 0 || follow->once ||
	    (follow->tiers.owed && monotonic_ns() - follow->tiers.differ_since >= PATIENCE_NS))
		return 0;
	return fail(-EAGAIN, "host %s has written other tiers than this host would", writer);
}

/* Writes `more` and the texts onto tiers.generation, and advances that. Returns 0 or fail(). */
static int write_tier_texts(struct follow *follow, const char *more, const char *const *texts)
{
	json_int_t *generation = &follow->tiers.generation;
	_cleanup_json_ json_t *written = NULL;
	json_t *first = *texts[0] || *texts[1]
				? json_sprintf(HEAD "%s\n%s%s", follow->host ?: "-", more, texts[0])
				: json_string("");
	int r = follow_call(follow, "policy-follow",
			    json_pack("{s:s, s:o, s:s, s:I}", "name", follow->reader->name, "text",
				      first, "last_text", texts[1], "base", *generation),
			    &written);

	if (r < 0)
		return r;
	*generation = json_number(written, "generation");
	log_notice("generation %lld has the tiers", *generation);
	if (json_is_false(json_object_get(written, "realised")))
		return fail(-EAGAIN, "this host has not activated the tiers");
	return 0;
}

/* Returns 0 once the active policy has the texts, or fail(); -E2BIG: they are refused. */
static int offer_tier_texts(struct follow *follow)
{
	char **texts = follow->tiers.texts, writer[128] = "";
	_cleanup_json_ json_t *base = NULL, *groups = NULL;
	int r = revisions_base(follow->instance, &base);
	const char *active[2];

	/* The denials for a refusal hold only for the policy that has refused. */
	if (r == 0 && json_number(base, "generation") != follow->tiers.generation) {
		follow->tiers.generation = json_number(base, "generation");
		follow->tiers.stale |= follow->tiers.denials > 0;
		follow->tiers.denials = 0;
		follow->tiers.blameless = false;
	}
	if (r < 0 || (follow->tiers.stale && (r = make_tier_texts(follow)) < 0))
		return fail_errno(r, "cannot make the tiers");
	for (size_t i = 0; i < 2; i++)
		active[i] = active_text(follow, base, i);
	follow->tiers.present = *active[0] || (!*texts[0] && !*texts[1]);
	if (strncmp(active[0], HEAD, strlen(HEAD)) == 0 && strchr(active[0], '\n')) {
		sscanf(active[0] + strlen(HEAD), "%127[^\n]", writer);
		active[0] = strchr(active[0], '\n') + 1;
	}
	if (strcmp(active[0], texts[0]) == 0 && strcmp(active[1], texts[1]) == 0)
		return 0;
	r = await_turn(follow, writer, active);
	if (r < 0)
		return r;
	/* A rule with a group that is still empty would end flows, or miss a denial. */
	groups = follow_new_groups(follow, active[0], texts[0]);
	if (*active[0] && json_string_length(groups))
		r = write_tier_texts(follow, json_string_value(groups), active)
			    ?: follow_members(follow, true);
	return r ?: write_tier_texts(follow, "", (const char **)texts);
}

int follow_tiers(struct follow *follow)
{
	size_t *denials = &follow->tiers.denials;
	int r;

	follow->tiers.equal = follow->tiers.redefined = false;
	if (follow->tiers.stale) {
		*denials = 0;
		follow->tiers.blameless = false;
	}
	/* The operator's files may leave less than the budget. A refusal changes nothing, so only
	 * the denials that mend it take effect. If none do, the last try is without any. */
	while ((r = offer_tier_texts(follow)) == -E2BIG && !follow->tiers.blameless) {
		follow->tiers.blameless = *denials >= follow->tiers.suspects;
		*denials = follow->tiers.blameless ? 0 : *denials + 1 + *denials / 4;
		follow->tiers.stale = true;
	}
	if (r < 0)
		return r;
	json_decref(TAKE_PTR(follow->tiers.seen));
	follow->tiers.present = follow->tiers.equal = true;
	follow->tiers.owed = false;
	return 0;
}

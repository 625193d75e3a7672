// SPDX-License-Identifier: GPL-2.0
/*
 * Joins the objects' policies to two texts, and keeps them in the active policy.
 *
 * All hosts of a cluster make the same texts, but not at the same moment. So the first line names
 * the host that has written them, and that host writes each change at once. Another host writes
 * only if its own texts have changed, and the active ones have not followed within PATIENCE_NS.
 * Hosts that disagree thus write once for each change of their own, and then complain.
 */
#include "api/model/followed_files.h"
#include "api/ops/history.h"
#include "clock.h"
#include "loop.h"

#define PATIENCE_NS (5 * SECOND_NS)
#define HEAD	    "# dfw-follow has written this file, on host "

/* ---- The wanted texts ------------------------------------------------------------------------ */

struct joining {
	json_t *policy;
	json_t *known; /* "KIND NAME": the definition; the ids of rules */
};

/* Returns the definition of this kind and name. A new one is `given`. */
static json_t *join_definition(struct joining *all, const char *kind, json_t *given)
{
	char key[96];

	snprintf(key, sizeof(key), "%s %s", kind, json_text_or(given, "name", ""));
	if (!json_object_get(all->known, key)) {
		json_object_set(all->known, key, given);
		json_array_append(json_object_get(all->policy, kind), given);
	}
	return json_object_get(all->known, key);
}

/* Rules are known by a hash of their names, so a rule whose hash is taken gets another name. */
static void join_rule(struct joining *all, json_t *tier, json_t *rule)
{
	json_t *copy = json_copy(rule);
	char id[16];

	for (unsigned int n = 2; copy; n++) {
		snprintf(id, sizeof(id), "%u",
			 policy_rule_id(json_text(tier, "name"), json_text(copy, "name")));
		if (!json_object_get(all->known, id))
			break;
		json_object_set_new(copy, "name",
				    json_sprintf("%.54s_%u", json_text(rule, "name"), n));
	}
	if (json_array_append_new(json_object_get(tier, "rules"), copy) < 0 ||
	    json_object_set(all->known, id, json_true()) < 0)
		abort(); /* without memory: a policy that lacks a rule must not be written */
}

static void join_policy(struct joining *all, const json_t *policy)
{
	static const char *const kinds[] = {"groups", "services", "profiles"};
	json_t *one, *rule;
	size_t i, k;

	for (k = 0; k < ARRAY_SIZE(kinds); k++)
		json_array_foreach (json_object_get(policy, kinds[k]), i, one)
			join_definition(all, kinds[k], one);
	json_array_foreach (json_object_get(policy, "tiers"), i, one) {
		_cleanup_json_ json_t *empty = json_copy(one);
		json_t *tier;

		json_object_set_new(empty, "rules", json_array());
		tier = join_definition(all, "tiers", empty);
		json_array_foreach (json_object_get(one, "rules"), k, rule)
			join_rule(all, tier, rule);
	}
}

/* Sorts the tiers, and takes their orders away. Returns how many stand before FOLLOW_LAST. */
static size_t sort_joined_tiers(json_t *tiers)
{
	size_t i, first = 0;
	json_t *tier;

	json_array_foreach (tiers, i, tier) {
		const json_int_t order = json_number(tier, "order");

		first += order < FOLLOW_LAST;
		json_object_set_new(tier, "order",
				    json_sprintf("%020llu %s",
						 (unsigned long long)order + (1ULL << 63),
						 json_text(tier, "name")));
	}
	if (json_sort_by(tiers, "order") < 0)
		abort();
	json_array_foreach (tiers, i, tier)
		json_object_del(tier, "order");
	return first;
}

static int make_tier_texts(struct follow *follow)
{
	_cleanup_json_ json_t *parts = json_array(), *known = json_object();
	_cleanup_json_ json_t *policy =
		json_pack("{s:[], s:[], s:[], s:[]}", "groups", "services", "profiles", "tiers");
	_cleanup_free_ char *text = NULL, *last = NULL;
	struct joining all = {policy, known};
	char **texts = follow->tiers.texts, *cut;
	const char *name;
	json_t *record;
	size_t i, first;

	follow->tiers.suspects = follow_share_limits(follow);
	json_object_foreach (follow->objects, name, record) {
		json_t *own =
			json_object_get(record, "denial")
				? json_object_get(json_object_get(record, "given"), "fallback")
				: json_object_get(record, "policy");

		if (json_is_object(own) &&
		    json_array_append_new(parts,
					  json_pack("{s:s, s:O}", "name", name, "policy", own)) < 0)
			return -ENOMEM;
	}
	if (json_sort_by(parts, "name") < 0)
		return -ENOMEM;
	json_array_foreach (parts, i, record)
		join_policy(&all, json_object_get(record, "policy"));
	first = sort_joined_tiers(json_object_get(policy, "tiers"));
	cut = text = follow_policy_text(policy);
	if (!text)
		return -E2BIG;
	/* The tiers are the end of the text. */
	while (*cut && (strncmp(cut, "tier ", 5) != 0 || first--))
		cut = strchr(cut, '\n') + 1;
	last = strdup(cut);
	if (!last)
		return -ENOMEM;
	*cut = '\0';
	follow->tiers.owed |=
		!texts[0] || strcmp(texts[0], text) != 0 || strcmp(texts[1], last) != 0;
	free(texts[0]);
	free(texts[1]);
	texts[0] = TAKE_PTR(text);
	texts[1] = TAKE_PTR(last);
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

	return history_base(follow->instance, &base) == 0 && *active_text(follow, base, false);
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
	int r = history_base(follow->instance, &base);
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

	follow->tiers.equal = false;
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

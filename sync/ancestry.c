// SPDX-License-Identifier: GPL-2.0
/* Computes the policy's writer, the active policy and its ancestors from the cluster log.
 *
 * A host becomes the writer by a takeover entry, which begins a new term. An orphan stays available
 * under a new revision number. */
#include "sync/ancestry.h"
#include "common/base/util.h"

struct entry_list {
	LIST_OF(const struct log_entry *);
};

/* Orders entries about policies, the winner first: by the highest term, then by the highest number.
 * The time and the hash decide between two writers that have used the same term and number. */
static int compare_rank(const struct log_entry *left, const struct log_entry *right)
{
	const struct policy_content *a = &left->policy, *b = &right->policy;

	if (a->term != b->term)
		return COMPARE(b->term, a->term);
	if (a->generation.number != b->generation.number)
		return COMPARE(b->generation.number, a->generation.number);
	if (!streq(a->applied_at, b->applied_at))
		return strcmp(b->applied_at, a->applied_at);
	return memcmp(&b->generation.object, &a->generation.object, sizeof(struct digest));
}

/* Orders entries as compare_rank() does. If two writers have activated the same policy, the hashes
 * of their entries break the tie, so that all hosts choose the same entry. */
static int by_rank(const void *left, const void *right)
{
	const struct log_entry *a = *(const struct log_entry *const *)left;
	const struct log_entry *b = *(const struct log_entry *const *)right;
	const int order = compare_rank(a, b);

	if (order)
		return order;
	return strcmp(a->hex_name, b->hex_name);
}

/* Orders the entries that renumber orphans, the highest new number first. */
static int by_new_number(const void *left, const void *right)
{
	const struct generation *a = &(*(const struct log_entry *const *)left)->policy.generation;
	const struct generation *b = &(*(const struct log_entry *const *)right)->policy.generation;

	if (a->number != b->number)
		return COMPARE(b->number, a->number);
	return memcmp(&b->object, &a->object, sizeof(b->object));
}

static struct logged_policy *find_policy(const struct ancestry *ancestry,
					 const struct digest *object)
{
	return hash_table_find(&ancestry->by_object, object, sizeof(*object));
}

const struct logged_policy *ancestry_find(const struct ancestry *ancestry,
					  const struct digest *object)
{
	return find_policy(ancestry, object);
}

bool ancestry_has(const struct ancestry *ancestry, const struct digest *object)
{
	const struct logged_policy *policy = find_policy(ancestry, object);

	return policy && !policy->orphaned;
}

/* ---- The activated policies ------------------------------------------------------------------ */

/* Fills ancestry->policies from `activations`, which must be sorted by by_rank(). A policy that was
 * activated more than once is listed once, with its highest-ranking entry. */
static void list_policies(struct ancestry *ancestry, const struct entry_list *activations)
{
	struct arena *arena = &ancestry->arena;

	/* Allocate the whole list now: `by_object` points into it, so it must never move. */
	list_set_storage(&ancestry->policies,
			 arena_new(arena, struct logged_policy, activations->nr), activations->nr);
	list_for_each (entry, activations) {
		struct logged_policy *policy = &ancestry->policies.items[ancestry->policies.nr];
		const struct digest *object = &(*entry)->policy.generation.object;

		if (hash_table_add(arena, &ancestry->by_object, object, sizeof(*object), policy) !=
		    policy)
			continue;
		*policy = (struct logged_policy){.activation = *entry};
		ancestry->policies.nr++;
	}
}

/* Whether `policy` comes before `child` in the history. `child` names its predecessor by hash. If
 * the log lacks that predecessor, any policy with a lower number qualifies. */
static bool precedes(const struct ancestry *ancestry, const struct policy_content *policy,
		     const struct policy_content *child)
{
	if (digest_equal(&policy->generation.object, &child->previous))
		return true;
	return policy->generation.number < child->generation.number &&
	       !find_policy(ancestry, &child->previous);
}

/* Follows the predecessors from the active policy, and marks all other policies as orphaned. */
static void find_orphans(struct ancestry *ancestry)
{
	const struct policy_content *child = NULL;

	list_for_each (policy, &ancestry->policies) {
		const struct policy_content *content = &policy->activation->policy;

		policy->orphaned = child && !precedes(ancestry, content, child);
		if (policy->orphaned)
			continue;
		policy->number = content->generation.number;
		child = content;
	}
}

/* Gives each orphan its new number. The log may have several renumbering entries for one orphan;
 * the highest number that no other policy has is used. */
static void number_orphans(struct ancestry *ancestry, const struct entry_list *renumberings)
{
	struct arena *arena = &ancestry->arena;
	struct hash_table taken = {};

	list_for_each (policy, &ancestry->policies)
		if (policy->number)
			hash_table_add(arena, &taken, &policy->number, sizeof(policy->number),
				       policy);
	list_for_each (entry, renumberings) {
		const struct generation *generation = &(*entry)->policy.generation;
		struct logged_policy *policy = find_policy(ancestry, &generation->object);
		const uint32_t *number = &generation->number;

		if (!policy || policy->number)
			continue;
		if (hash_table_add(arena, &taken, number, sizeof(*number), policy) == policy)
			policy->number = *number;
	}
}

/* ---- The manifest ---------------------------------------------------------------------------- */

/* Whether `takeover` wins against the takeover `other`, which may be NULL. The higher term wins,
 * even against a later entry, since a writer that was restored from a backup may repeat an old
 * term. Within one term, the higher host id wins. */
static bool overrules(const struct log_entry *takeover, const struct log_entry *other)
{
	if (!other)
		return true;
	if (takeover->policy.term != other->policy.term)
		return takeover->policy.term > other->policy.term;
	return takeover->host >= other->host;
}

/* Makes the author of the highest-ranking policy entry the writer, if that entry has a later term
 * than the one found so far. Takeover entries alone are not enough: the cluster's first term has
 * none, and a damaged log may have lost one. */
static void raise_writer(struct manifest *manifest, const struct entry_list *ranked)
{
	if (!ranked->nr || ranked->items[0]->policy.term <= manifest->term)
		return;
	manifest->term = ranked->items[0]->policy.term;
	manifest->writer = ranked->items[0]->host;
}

/* Whether the policy is being rolled out: it would replace the active one, and the present writer
 * has either prepared it or taken it over. So no policy that an earlier writer has left half done
 * becomes active when that host returns. */
static bool is_pending(const struct ancestry *ancestry, const struct log_entry *preparation)
{
	const struct manifest *manifest = &ancestry->manifest;
	const struct policy_content *policy = &preparation->policy;
	const struct log_entry *takeover = ancestry->takeover;

	if (policy->generation.number <= manifest->active.number)
		return false;
	if (ancestry->activation && compare_rank(preparation, ancestry->activation) >= 0)
		return false;
	if (policy->term == manifest->term && preparation->host == manifest->writer)
		return true;
	return takeover && takeover->policy.term == manifest->term &&
	       generation_equal(&takeover->policy.generation, &policy->generation);
}

static void compute_manifest(struct ancestry *ancestry, const struct entry_list *activations,
			     const struct entry_list *preparations)
{
	struct manifest *manifest = &ancestry->manifest;

	if (ancestry->takeover) {
		manifest->term = ancestry->takeover->policy.term;
		manifest->writer = ancestry->takeover->host;
	}
	raise_writer(manifest, preparations);
	raise_writer(manifest, activations);
	if (activations->nr) {
		ancestry->activation = activations->items[0];
		manifest->active = ancestry->activation->policy.generation;
	}
	list_for_each (entry, preparations) {
		if (is_pending(ancestry, *entry)) {
			ancestry->preparation = *entry;
			manifest->prepared = (*entry)->policy.generation;
			return;
		}
	}
}

void ancestry_trace(struct ancestry *ancestry, const struct entries *set)
{
	struct entry_list activations = {}, preparations = {}, renumberings = {};
	_cleanup_arena_ struct arena arena = {};

	if (ancestry->traced_at == set->policy_changes)
		return;
	ancestry_free(ancestry);
	ancestry->traced_at = set->policy_changes;
	list_for_each (item, set) {
		const struct log_entry *entry = *item;

		if (entry->type == LOG_TAKEOVER && overrules(entry, ancestry->takeover))
			ancestry->takeover = entry;
		else if (entry->type == LOG_PREPARE)
			*list_push(&arena, &preparations) = entry;
		else if (entry->type == LOG_ACTIVATE)
			*list_push(&arena, &activations) = entry;
		else if (entry->type == LOG_RENUMBER)
			*list_push(&arena, &renumberings) = entry;
		ancestry->highest = MAX(ancestry->highest, entry->policy.generation.number);
	}
	list_sort(&preparations, by_rank);
	list_sort(&activations, by_rank);
	list_sort(&renumberings, by_new_number);
	compute_manifest(ancestry, &activations, &preparations);
	list_policies(ancestry, &activations);
	find_orphans(ancestry);
	number_orphans(ancestry, &renumberings);
}

void ancestry_free(struct ancestry *ancestry)
{
	arena_free(&ancestry->arena);
	*ancestry = (struct ancestry){};
}

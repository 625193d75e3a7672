// SPDX-License-Identifier: GPL-2.0
/* Resolves conflicts between the vports of a cluster that claim (have) the same name or address. An
 * address "counts for" the winner: it is a member of that vport's groups. A duplicate is a VM that
 * claims what a running VM had first. The cluster log, which all hosts share, records duplicates,
 * so that the hosts agree on the order.
 *
 * Also checks that a vport has a grant, an operator's recorded approval, for the names, tags and
 * addresses that the policy reserves. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "libdfw/model/vports/claims.h"
#include "common/base/hash.h"
#include "common/base/hash_table.h"
#include "common/base/json.h"
#include "common/base/util.h"
#include "libdfw/model/vports/machines.h"
#include "libdfw/model/vports/unannounced.h"
#include "libdfw/model/vports/vport.h"
#include "policy/identity_tags.h"
#include "policy/machine_tags.h"

/* the low bits of a vport's epoch (its ownership counter) are the owning host's id */
#define EPOCH_HOST_MASK 0xffffff
/* The most duplicates that one host records, so that no member can fill the cluster log. */
#define DUPLICATES_MAX 256
/* if a host has more duplicates, the host as a whole is recorded as over quota instead */
#define DUPLICATES_PER_HOST 128

static_assert(DFW_VPORT_ADDRESSES <= 32, "`lost_addresses` has a bit for each address");

ENUM_DEFINE(claim_loss, [LOSS_ADDRESS] = "address", [LOSS_AMBIGUOUS] = "ambiguous",
	    [LOSS_DUPLICATE] = "duplicate", [LOSS_NAME] = "name", [LOSS_RESERVED] = "reserved",
	    [LOSS_UNANNOUNCED] = "unannounced");
RECORD_DEFINE(vport_conflict, VPORT_CONFLICT_FIELDS);

/* Records that the vport has lost a conflict, unless it has already lost a more serious one. */
static void note_loss(struct candidate *loser, enum claim_loss loss,
		      const struct candidate *conflicting, const struct dfw_addr *address)
{
	if (loss <= loser->loss)
		return;
	loser->loss = loss;
	loser->conflicting = conflicting;
	loser->address = address;
}

/* ---- Ranks ----------------------------------------------------------------------------------- */

/* How strong a vport's claim to a name or an address is. The highest rank wins. */
enum rank {
	RANK_ENDED, /* the vport was removed */
	RANK_VM_STOPPED,
	RANK_DUPLICATE, /* the cluster log says that another VM had it first */
	RANK_STALE,	/* learned on a host that has died since */
	RANK_NO_DEVICE,
	RANK_RETIRED, /* a machine outside that keeps only its denials */
	RANK_MACHINE, /* the original has its address, unless a copy of it runs */
	RANK_FRESH,   /* only just claimed, by a VM on a non-operator host */
	/* its host has more duplicate claims than the cluster log records individually */
	RANK_OVER_QUOTA,
	/* A learned address must not outrank RANK_OVER_QUOTA, since any host of the cluster can
	 * both push another over its quota and fake a learned address. */
	RANK_LEARNED = RANK_OVER_QUOTA,
	RANK_ESTABLISHED,
};

/* Returns the rank of the vport's name and configured addresses, or of its learned addresses. */
static enum rank rank_of(const struct candidate *candidate, bool learned)
{
	if (vport_is_machine(candidate->vport))
		return vport_doubt(candidate->vport) ? RANK_RETIRED : RANK_MACHINE;
	if (candidate->liveness == LIVENESS_ENDED)
		return RANK_ENDED;
	if (candidate->liveness == LIVENESS_VM_STOPPED)
		return RANK_VM_STOPPED;
	if (candidate->entry && candidate->entry->duplicate_claim)
		return RANK_DUPLICATE;
	/* It may be a copy, which must take nothing from its original. */
	if (vport_doubt(candidate->vport))
		return RANK_DUPLICATE;
	if (learned && candidate->remote && candidate->remote->learned_stale)
		return RANK_STALE;
	if (candidate->liveness == LIVENESS_NO_DEVICE)
		return RANK_NO_DEVICE;
	if (!learned && candidate->remote && candidate->remote->fresh_ns)
		return RANK_FRESH;
	if (candidate->entry && candidate->entry->over_quota)
		return RANK_OVER_QUOTA;
	return learned ? RANK_LEARNED : RANK_ESTABLISHED;
}

/* Notes which of two conflicting vports the cluster log should record as the duplicate, so that the
 * VM that ran first keeps its address (invariant A7 in docs/dev/sync-design.md). The record lasts
 * while the winner's host is alive. */
static void note_conflicts(const struct candidate *winner, enum rank won,
			   const struct candidate *loser, enum rank lost)
{
	if (vport_is_machine(winner->vport) || vport_is_machine(loser->vport))
		return;
	if (winner->entry)
		winner->entry->seems_duplicate |= winner->entry->duplicate_claim;
	if (loser->entry && !(winner->remote && winner->remote->lost))
		loser->entry->seems_duplicate |=
			loser->entry->duplicate_claim || (lost >= RANK_FRESH && lost < won);
}

json_t *claims_duplicates(struct remote_vports *remote)
{
	_cleanup_arena_ struct arena arena = {};
	struct hash_table counts = {};
	json_t *duplicates = json_object();

	for (size_t i = 0; remote->any_duplicate && i < remote->nr; i++) {
		const struct remote_vport *vport = remote->list[i];
		const char *key = vport->host;
		char uuid[UUID_TEXT_LEN];
		size_t *nr_of_host;

		if (!vport->seems_duplicate)
			continue;
		nr_of_host = hash_table_add_name(&arena, &counts, vport->host,
						 arena_new(&arena, size_t, 1));
		++*nr_of_host;
		if (*nr_of_host <= DUPLICATES_PER_HOST &&
		    json_object_size(duplicates) < DUPLICATES_MAX)
			key = uuid_format(vport->uuid, uuid);
		json_object_set_new(duplicates, key, json_string(vport->host));
	}
	remote->any_duplicate = json_object_size(duplicates) > 0;
	return duplicates;
}

bool remote_overrules(const struct remote_vport *remote, const struct policy *policy)
{
	if (!remote->plain)
		return true;
	return remote->liveness == LIVENESS_DEVICE && !remote->fresh_ns &&
	       !remote->duplicate_claim && !remote->over_quota &&
	       !remote_lacks_grant(remote, policy);
}

/* ---- Reserved tags and addresses ------------------------------------------------------------- */

/* The members of a vport's JSON that its addresses come from. */
static const char *const address_keys[] = {"macs", "ips", "shared_ips", "learned"};

bool vport_is_reserved(const struct policy *policy, const struct policy_vport *vport)
{
	const struct group *group = policy ? policy_group(policy, POLICY_RESERVED) : NULL;
	struct policy_prefix prefixes[2 * DFW_VPORT_ADDRESSES];
	struct group_query query = {.vport = vport, .prefixes = prefixes};

	if (!group)
		return false;
	for (size_t i = 0; i < vport->nr_addresses; i++)
		prefixes[query.nr_prefixes++] =
			(struct policy_prefix){vport->addresses[i], DFW_ADDR_BITS, {}};
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		prefixes[query.nr_prefixes++] = vport->prefixes[i];
	return policy_group_holds(policy, group, &query);
}

json_t *vport_grant(const json_t *vport)
{
	_cleanup_json_ json_t *grant =
		json_pack("{s:O, s:O}", "name", json_object_get(vport, "name"), "tags",
			  json_object_get(vport, "tags"));

	for (size_t i = 0; i < ARRAY_SIZE(address_keys); i++)
		if (json_object_set(grant, address_keys[i],
				    json_object_get(vport, address_keys[i])))
			return NULL;
	if (json_array_size(json_object_get(vport, "networks")) &&
	    json_object_set(grant, "networks", json_object_get(vport, "networks")) < 0)
		return NULL;
	if (json_text_or(vport, "vm", "")[0] &&
	    json_object_set(grant, "vm", json_object_get(vport, "vm")) < 0)
		return NULL;
	return json_incref(grant);
}

/* Whether the array `whole` has each element of the array `part`. */
static bool is_subset(const json_t *part, const json_t *whole)
{
	const json_t *wanted, *entry;
	size_t i, k, found = 0;

	json_array_foreach (part, i, wanted)
		json_array_foreach (whole, k, entry)
			if (json_equal(wanted, entry)) {
				found++;
				break;
			}
	return found == json_array_size(part);
}

/* Returns whether the vport has more than its grant approves. Without a new grant, its
 * host may remove addresses, add tags and rename the VM, unless the new tags and that name would
 * make a vport reserved on their own. */
static bool exceeds_grant(const struct remote_vport *remote, const struct policy *policy)
{
	const json_t *json = remote->has_grant ? remote_vport_json(remote) : NULL;
	const json_t *grant = json_object_get(json, "grant");
	const json_t *tags = json_object_get(grant, "tags");
	struct policy_tag more[SPEC_TAGS];
	const json_t *networks = json_object_get(json, "networks");
	struct policy_vport rest = {
		.name = "", .tags = more, .networks = &(struct policy_network){}, .nr_networks = 1};

	/* Name and networks must match exactly: dropping a network would move the vport into
	 * another one. */
	if (strcmp(json_text_or(grant, "name", ""), remote->vport.name) != 0 ||
	    !is_subset(networks, json_object_get(grant, "networks")) ||
	    !is_subset(json_object_get(grant, "networks"), networks))
		return true;
	for (size_t i = 0; i < ARRAY_SIZE(address_keys); i++)
		if (!is_subset(json_object_get(json, address_keys[i]),
			       json_object_get(grant, address_keys[i])))
			return true;
	for (size_t i = 0; i < remote->vport.nr_tags && i < SPEC_TAGS; i++) {
		const struct policy_tag *tag = &remote->vport.tags[i];
		const char *granted = json_text(tags, tag->key);

		if (!granted || strcmp(granted, tag->value) != 0)
			more[rest.nr_tags++] = *tag;
	}
	if (!streq(json_text_or(grant, "vm", remote->vport.name), vport_vm_name(&remote->vport)))
		rest.vm = vport_vm_name(&remote->vport);
	if (!rest.nr_tags && !rest.vm)
		return false;
	return vport_is_reserved(policy, &rest);
}

bool remote_lacks_grant(const struct remote_vport *remote, const struct policy *policy)
{
	return remote->plain && vport_is_reserved(policy, &remote->vport) &&
	       exceeds_grant(remote, policy);
}

void candidate_check_grant(struct candidate *candidate, const struct policy *policy)
{
	if (!candidate->remote || !remote_lacks_grant(candidate->remote, policy))
		return;
	candidate->liveness = LIVENESS_ENDED;
	candidate->loss = LOSS_RESERVED;
	candidate->conflicting = candidate;
}

/* ---- Names ----------------------------------------------------------------------------------- */

/* Among equal names the better rank comes first, and then the host that was certified first. */
static int by_name_and_right(const void *a, const void *b)
{
	const struct candidate *left = *(struct candidate *const *)a;
	const struct candidate *right = *(struct candidate *const *)b;
	int order = strcmp(left->vport->name, right->vport->name);

	if (!order)
		order = COMPARE(rank_of(right, false), rank_of(left, false));
	if (!order)
		order = COMPARE(left->epoch & EPOCH_HOST_MASK, right->epoch & EPOCH_HOST_MASK);
	if (!order)
		order = memcmp(left->uuid, right->uuid, 16);
	return order;
}

/* Gives an alias to a vport whose name is taken, since the compiler needs unique names. */
static void give_alias(struct candidate *candidate)
{
	struct remote_vport *remote = candidate->remote;
	char uuid[UUID_TEXT_LEN];

	if (!remote)
		return;
	snprintf(remote->alias, sizeof(remote->alias), "%s%c%s", remote->vport.name, POLICY_ALIAS,
		 uuid_format(remote->uuid, uuid));
	candidate->vport->name = remote->alias;
}

/* `sorted` is in the order of by_name_and_right(). Returns the number of conflicting vports. */
static int resolve_names(struct candidate **sorted, size_t nr)
{
	int conflicts = 0;

	for (size_t first = 0, end; first < nr; first = end) {
		for (end = first + 1;
		     end < nr && strcmp(sorted[first]->vport->name, sorted[end]->vport->name) == 0;
		     end++) {
			sorted[end]->vport->ambiguous = true;
			note_loss(sorted[end], LOSS_NAME, sorted[first], NULL);
			note_conflicts(sorted[first], rank_of(sorted[first], false), sorted[end],
				       rank_of(sorted[end], false));
		}
		for (size_t i = first; end - first > 1 && i < end; i++, conflicts++)
			give_alias(sorted[i]);
	}
	return conflicts;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

struct address_claim {
	struct space_address key;
	struct candidate *candidate;
	uint32_t order; /* the vport's position when sorted by name */
	uint8_t rank;
	uint8_t index; /* among the vport's addresses, or among its prefixes if `shared` */
	bool shared;
	bool is_alike; /* a machine's claim, where no rule tells the address's machines apart */
};

/* Sorts claims by address, and the best first. */
static int by_key_and_rank(const void *a, const void *b)
{
	const struct address_claim *left = a, *right = b;
	int order = memcmp(&left->key, &right->key, sizeof(left->key));

	if (!order)
		order = COMPARE(right->rank, left->rank);
	if (!order)
		order = COMPARE(left->order, right->order);
	return order;
}

/* Writes the vport's claims in one address space to `next`, and returns their end. */
static struct address_claim *list_claims(struct candidate *candidate, uint64_t space,
					 uint32_t order, struct address_claim *next)
{
	const struct policy_vport *vport = candidate->vport;

	for (size_t i = 0; i < vport->nr_addresses; i++)
		*next++ = (struct address_claim){
			{vport->addresses[i], space},
			candidate,
			order,
			rank_of(candidate, i >= vport->nr_addresses - candidate->nr_learned),
			i,
			.shared = false};
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (vport->prefixes[i].bits == DFW_ADDR_BITS)
			*next++ = (struct address_claim){
				{vport->prefixes[i].address, space}, candidate, order,
				rank_of(candidate, false),	     i,		.shared = true};
	return next;
}

/* Whether the two may have the same address. */
static bool claims_agree(const struct address_claim *a, const struct address_claim *b)
{
	return a->candidate == b->candidate || (a->shared && b->shared) ||
	       (a->is_alike && b->is_alike) ||
	       (a->candidate->share[0] && strcmp(a->candidate->share, b->candidate->share) == 0);
}

/* Returns the address within the claim's vport. */
static const struct dfw_addr *claimed_address(const struct address_claim *claim)
{
	const struct policy_vport *vport = claim->candidate->vport;

	if (claim->shared)
		return &vport->prefixes[claim->index].address;
	return &vport->addresses[claim->index];
}

/* Whether the vport protects a host itself rather than a VM. It is then never blocked for a
 * conflict, since that would cut the host off from the cluster. */
static bool is_of_host(const struct policy_vport *vport)
{
	return tags_get(vport->tags, vport->nr_tags, POLICY_HOST);
}

static bool is_learned(const struct address_claim *claim)
{
	const struct candidate *candidate = claim->candidate;
	const size_t nr_configured = candidate->vport->nr_addresses - candidate->nr_learned;

	return !claim->shared && claim->index >= nr_configured;
}

/* Whether these claims to one address are those of an anycast gateway, which several hosts have on
 * their devices. */
static bool is_anycast_gateway(const struct address_claim *first, const struct address_claim *end)
{
	for (const struct address_claim *at = first; at < end; at++)
		if (!is_of_host(at->candidate->vport) || !(is_learned(at) || at->shared))
			return false;
	return true;
}

/* Whether the VM that has lost this claim must be blocked, because its packets would have the
 * winner's rights. A learned address is forgotten instead. */
static bool loss_blocks_vm(const struct address_claim *claim)
{
	if (is_learned(claim) || is_of_host(claim->candidate->vport))
		return false;
	return claim->rank == RANK_DUPLICATE || claim->rank == RANK_OVER_QUOTA;
}

/* Whether one of the two is a machine outside, and the other may well have its address, too: as the
 * VM that the machine has become, or as one that is not in use. Machines may have one
 * address, too, as on the heartbeat networks of two clusters. */
static bool is_copy_of_machine(const struct address_claim *claim, const struct address_claim *best)
{
	const struct policy_vport *loser = claim->candidate->vport;

	if (!vport_is_machine(loser))
		return vport_is_machine(best->candidate->vport);
	if (claim->rank == RANK_RETIRED || vport_is_machine(best->candidate->vport))
		return true;
	return streq(vport_machine_name(best->candidate->vport), machine_plain_name(loser->name));
}

/* Notes the conflict of a claim with the best one. `equal` is a conflicting claim that is as good
 * as the best, or NULL. */
static void note_address_loss(const struct address_claim *claim, const struct address_claim *best,
			      const struct address_claim *equal)
{
	struct candidate *candidate = claim->candidate;
	const bool agrees = claims_agree(best, claim);
	const struct candidate *other = agrees && equal ? equal->candidate : best->candidate;

	if (is_copy_of_machine(claim, best))
		return;
	if (!agrees)
		note_conflicts(best->candidate, best->rank, candidate, claim->rank);
	if (equal) {
		note_loss(candidate, LOSS_AMBIGUOUS, other, claimed_address(claim));
	} else if (!agrees && loss_blocks_vm(claim)) {
		candidate->blocked = true;
		note_loss(candidate, LOSS_DUPLICATE, other, claimed_address(claim));
	} else if (!agrees) {
		note_loss(candidate, LOSS_ADDRESS, other, claimed_address(claim));
	}
}

/* Resolves the claims to one address, which are sorted with the best first. If a conflicting claim
 * is as good as the best, the address counts for no vport. That holds for an anycast gateway, too,
 * but is no conflict. */
static void resolve_address(const struct address_claim *best, const struct address_claim *end)
{
	const bool is_conflict = !is_anycast_gateway(best, end);
	const struct address_claim *equal = NULL;

	for (const struct address_claim *at = best + 1; at < end && !equal; at++)
		if (at->rank == best->rank && !claims_agree(best, at))
			equal = at;
	for (const struct address_claim *at = equal ? best : best + 1; at < end; at++) {
		struct candidate *candidate = at->candidate;
		const bool agrees = claims_agree(best, at);

		if (is_conflict)
			note_address_loss(at, best, equal);
		/* A shared address stays in the groups of all VMs that may use it. */
		if (at->shared && (equal || !agrees || candidate->liveness < LIVENESS_NO_DEVICE))
			candidate->lost_prefixes |= 1U << at->index;
		else if (!at->shared)
			candidate->vport->lost_addresses |= 1U << at->index;
	}
}

/* ---- Unannounced guests ---------------------------------------------------------------------- */

/* It is blocked even while it is stopped, so that its first packet does not pass. */
static void block_unannounced(struct candidate *guest, const char *machine,
			      const struct dfw_addr *address)
{
	guest->blocked = true;
	guest->poses_as = string_or(guest->poses_as, machine);
	if (guest->liveness == LIVENESS_DEVICE)
		note_loss(guest, LOSS_UNANNOUNCED, NULL, address);
}

/* A DHCP server passes an address on to another station, whose MAC then shows that it is one. */
static bool may_be_machine(const struct address_claim *claim, const struct candidate *machine)
{
	const struct policy_vport *guest = claim->candidate->vport;

	if (claim->shared || claim->rank == RANK_ENDED || vport_is_machine(guest) ||
	    is_of_host(guest) || vport_machine_name(guest))
		return false;
	return !is_learned(claim) || !machine->remote->has_known_macs;
}

/* Leaves an address to a machine outside if a VM would escape its denials by taking it. The claims
 * to that address are sorted before and afterwards. */
static void guard_machine(const struct policy *policy, struct address_claim *first,
			  const struct address_claim *end)
{
	const struct address_claim *machines = first;

	while (machines < end && !vport_is_machine(machines->candidate->vport))
		machines++;
	if (machines == end)
		return;
	for (struct address_claim *at = first; at < end; at++) {
		struct candidate *guest = at->candidate;

		for (const struct address_claim *machine = machines;
		     machine < end && machine->rank == machines->rank && !guest->poses_as &&
		     may_be_machine(at, machine->candidate);
		     machine++) {
			const struct policy_vport *vport = machine->candidate->vport;

			if (guest_escapes_denial(policy, vport, guest->vport))
				block_unannounced(guest, machine_plain_name(vport->name),
						  claimed_address(at));
		}
		if (guest->poses_as)
			at->rank = MIN(at->rank, (uint8_t)RANK_VM_STOPPED);
	}
	qsort(first, (size_t)(end - first), sizeof(*first), by_key_and_rank);
}

/* A floating address of machines outside keeps its rights if it makes no difference whose it is. */
static void find_alike_machines(const struct policy *policy, struct address_claim *first,
				const struct address_claim *end)
{
	if (first->rank != RANK_MACHINE)
		return;
	first->is_alike = true;
	for (struct address_claim *at = first + 1; at < end && at->rank == RANK_MACHINE; at++) {
		at->is_alike =
			machines_are_alike(policy, first->candidate->vport, at->candidate->vport);
		if (!at->is_alike)
			return;
	}
}

/* Whether the address counts for the claim's vport. Valid once all address spaces are resolved. */
static bool is_claim_kept(const struct address_claim *claim)
{
	const struct candidate *candidate = claim->candidate;
	const uint32_t bit = 1U << claim->index;

	if (claim->shared)
		return !(candidate->lost_prefixes & bit);
	return !(candidate->vport->lost_addresses & bit);
}

/* Returns the end of the sorted claims that have the key of `first`. */
static const struct address_claim *end_of_key(const struct address_claim *first,
					      const struct address_claim *last)
{
	const struct address_claim *end = first + 1;

	while (end < last && memcmp(&first->key, &end->key, sizeof(end->key)) == 0)
		end++;
	return end;
}

/* ---- Resolving ------------------------------------------------------------------------------- */

/* Conflicts are rare, so only vports with a claim whose hash occurs twice are sorted. A collision
 * of hashes merely adds a vport to those. */
struct claim_filter {
	struct claim_filter_word {
		uint32_t seen;
		uint32_t repeated;
	} *words;
	size_t nr_words;
};

/* Returns whether the hash was added more than once. With `adds`, it is added first. */
static bool filter_hash(struct claim_filter *filter, uint64_t hash, bool adds)
{
	struct claim_filter_word *word = &filter->words[(hash >> 32) * filter->nr_words >> 32];
	const uint32_t bit = 1U << hash % 32;

	if (adds) {
		word->repeated |= word->seen & bit;
		word->seen |= bit;
	}
	return word->repeated & bit;
}

/* Like filter_hash(), for the vport's name and all its addresses. */
static bool filter_vport(struct claim_filter *filter, const struct policy_vport *vport, bool adds)
{
	bool repeated = filter_hash(filter, hash_bytes(0, vport->name, strlen(vport->name)), adds);
	const size_t bytes = sizeof(struct dfw_addr);

	for (size_t k = 0; k < vport_nr_spaces(vport); k++) {
		const uint64_t seed = vport_space(vport, k);

		for (size_t i = 0; i < vport->nr_addresses; i++)
			if (filter_hash(filter, hash_bytes(seed, &vport->addresses[i], bytes),
					adds))
				repeated = true;
		for (size_t i = 0; i < vport->nr_prefixes; i++)
			if (filter_hash(filter,
					hash_bytes(seed, &vport->prefixes[i].address, bytes), adds))
				repeated = true;
	}
	return repeated;
}

/* Like claims_resolve(), for the candidates that may conflict. Sorts the array. */
static int resolve_contested(const struct policy *policy, struct candidate **sorted, size_t nr,
			     struct space_address *ambiguous, size_t *nr_ambiguous)
{
	_cleanup_free_ struct address_claim *claims = NULL;
	struct address_claim *last;
	size_t capacity = 1;
	int conflicts;

	for (size_t i = 0; i < nr; i++)
		capacity += nr_claims(sorted[i]->vport) - 2;
	last = claims = calloc(capacity, sizeof(*claims));
	if (!claims)
		return -ENOMEM;
	qsort(sorted, nr, sizeof(struct candidate *), by_name_and_right);
	conflicts = resolve_names(sorted, nr);
	for (uint32_t i = 0; i < nr; i++)
		for (size_t k = 0; k < vport_nr_spaces(sorted[i]->vport); k++)
			last = list_claims(sorted[i], vport_space(sorted[i]->vport, k), i, last);
	qsort(claims, (size_t)(last - claims), sizeof(*claims), by_key_and_rank);
	for (const struct address_claim *first = claims, *end; first < last; first = end) {
		end = end_of_key(first, last);
		if (end - first == 1)
			continue;
		conflicts += (int)(end - first);
		guard_machine(policy, claims + (first - claims), end);
		find_alike_machines(policy, claims + (first - claims), end);
		resolve_address(first, end);
	}
	/* A trunk that loses an address in one address space loses it in all, even where there is
	 * no conflict. */
	for (const struct address_claim *first = claims, *end; first < last; first = end) {
		bool kept = false;

		end = end_of_key(first, last);
		for (const struct address_claim *at = first; at < end; at++)
			kept |= is_claim_kept(at);
		if (kept)
			continue;
		ambiguous[(*nr_ambiguous)++] = first->key;
		for (const struct address_claim *at = first; at < end; at++)
			if (!at->shared)
				at->candidate->disputed_addresses |= 1U << at->index;
	}
	return conflicts;
}

int claims_resolve(const struct policy *policy, struct candidate *candidates, size_t nr,
		   struct space_address *ambiguous, size_t *nr_ambiguous)
{
	_cleanup_free_ struct candidate **contested = calloc(nr + 1, sizeof(struct candidate *));
	struct claim_filter filter = {.nr_words = 1};
	size_t nr_contested = 0;

	if (!contested)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++)
		filter.nr_words += nr_claims(candidates[i].vport);
	filter.words = calloc(filter.nr_words, sizeof(*filter.words));
	if (!filter.words)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++) {
		const struct policy_vport *vport = candidates[i].vport;
		const char *machine = tags_get(vport->tags, vport->nr_tags, UNANNOUNCED_TAG);

		if (machine)
			block_unannounced(&candidates[i], machine, NULL);
		if (candidates[i].entry)
			candidates[i].entry->seems_duplicate = false;
		filter_vport(&filter, candidates[i].vport, true);
	}
	for (size_t i = 0; i < nr; i++)
		if (filter_vport(&filter, candidates[i].vport, false))
			contested[nr_contested++] = &candidates[i];
	free(filter.words);
	return resolve_contested(policy, contested, nr_contested, ambiguous, nr_ambiguous);
}

void candidate_yield_prefix(struct candidate *machine, const struct candidate *owner,
			    const struct policy_prefix *prefix)
{
	struct policy_vport *vport = machine->vport;

	for (size_t i = 0; i < vport->nr_addresses; i++) {
		if (!prefix_has(&prefix->address, prefix->bits, &vport->addresses[i]))
			continue;
		vport->lost_addresses |= 1U << i;
		note_loss(machine, LOSS_ADDRESS, owner, &vport->addresses[i]);
	}
}

/* ---- The outcome ----------------------------------------------------------------------------- */

struct vport_conflict candidate_conflict(const struct candidate *candidate)
{
	const struct candidate *other = candidate->conflicting;
	const bool is_revoked = candidate->remote && candidate->remote->revoked;
	struct vport_conflict conflict = {
		.loss = candidate->loss,
		.learned_stale = candidate->remote && candidate->remote->learned_stale,
		.ambiguous = candidate->vport->ambiguous,
		.lost_addresses = candidate->vport->lost_addresses,
		.disputed_addresses = candidate->disputed_addresses,
		.lost_prefixes = candidate->lost_prefixes,
	};

	/* The VMs of a revoked host are expected to start elsewhere, with the same addresses. */
	if (is_revoked)
		conflict.loss = LOSS_NONE;
	if (candidate->address)
		conflict.address = *candidate->address;
	if (candidate->loss == LOSS_UNANNOUNCED) {
		conflict.vport = candidate->poses_as;
	} else if (other && other->remote) {
		conflict.vport = other->remote->vport.name;
		conflict.host = other->remote->host;
	} else if (other) {
		conflict.vport = other->vport->name;
	}
	return conflict;
}

const char *conflict_text(const struct vport_conflict *conflict, const char *host,
			  struct arena *arena)
{
	char text[ADDR_TEXT_LEN];

	if (conflict->loss == LOSS_NONE)
		return NULL;
	if (conflict->loss == LOSS_RESERVED)
		return arena_printf(
			arena,
			"it has a name, a tag or an address of the group " POLICY_RESERVED
			" that no operator has granted, so its addresses get " AMBIGUOUS_TEXT
			"; check it, and run `dfwctl vport grant %s` on an operator host",
			conflict->vport);
	if (conflict->loss == LOSS_UNANNOUNCED)
		return arena_printf(
			arena,
			"it has a MAC or an address of machine %s, but came unannounced, "
			"so it is in quarantine; `dfwctl status` names the remedy",
			conflict->vport);
	if (conflict->loss == LOSS_NAME)
		return arena_printf(
			arena,
			"a vport of host %s has this name, so the addresses of this one "
			"get " AMBIGUOUS_TEXT "; remove one of the two",
			host);
	addr_format(&conflict->address, text);
	if (conflict->loss == LOSS_DUPLICATE)
		return arena_printf(
			arena,
			"the VM of vport %s on host %s had %s first and keeps it, so this "
			"VM is in quarantine; change or remove one of the two",
			conflict->vport, host, text);
	if (conflict->loss == LOSS_AMBIGUOUS)
		return arena_printf(
			arena,
			"vport %s of host %s has %s too, so the address gets " AMBIGUOUS_TEXT
			"; change or remove one of the two",
			conflict->vport, host, text);
	if (conflict->learned_stale)
		return arena_printf(arena,
				    "its host is down, and %s counts for vport %s of host %s now",
				    text, conflict->vport, host);
	return arena_printf(arena,
			    "%s counts for vport %s of host %s, and not for this one; change or "
			    "remove this vport",
			    text, conflict->vport, host);
}

const char *conflict_party(const char *name, struct arena *arena)
{
	if (name_is_machine(name))
		return arena_printf(arena, "machine %s", name + strlen(POLICY_MACHINE));
	return arena_printf(arena, "vport %s", name);
}

const char *conflict_text_of_machine(const struct vport_conflict *conflict, struct arena *arena)
{
	char text[ADDR_TEXT_LEN];

	return arena_printf(arena, "%s has %s too, so that address lacks this machine's tags",
			    conflict_party(conflict->vport, arena),
			    addr_format(&conflict->address, text));
}

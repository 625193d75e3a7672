// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "claims.h"
#include "json.h"
#include "util.h"
#include "vport.h"

#define EPOCH_HOST_MASK 0xffffff /* an epoch ends with its owner's id */
/* The most vports that one host records as late, so that no member fills the history. */
#define LATE_MAX  256
#define LATE_EACH 128 /* for one host's vports */

_Static_assert(DFW_VPORT_ADDRESSES <= 32, "`ceded` has a bit for each address");

/* Records a loss, unless the vport has a worse one. */
static void note_loss(struct claimant *loser, enum loss loss, const struct claimant *rival,
		      const struct dfw_addr *address)
{
	if (loss <= loser->loss)
		return;
	loser->loss = loss;
	loser->rival = rival;
	loser->address = address;
}

/* ---- Ranks ----------------------------------------------------------------------------------- */

enum rank {
	RANK_ENDED,
	RANK_VACANT,
	RANK_LATE,
	RANK_STALE, /* learned on a host that has died since */
	RANK_NO_DEVICE,
	RANK_FRESH,
	RANK_CROWD,
	/* Any member can make a host a crowd, and can feign a learned address. So neither wins. */
	RANK_LEARNED = RANK_CROWD,
	RANK_SETTLED,
};

/* Returns the rank of the vport's name and given addresses, or of its learned addresses. */
static enum rank rank_of(const struct claimant *claimant, bool learned)
{
	if (claimant->standing < STANDING_NO_DEVICE)
		return claimant->standing == STANDING_ENDED ? RANK_ENDED : RANK_VACANT;
	if (claimant->entry && claimant->entry->late)
		return RANK_LATE;
	if (learned && claimant->remote && claimant->remote->learned_stale)
		return RANK_STALE;
	if (claimant->standing == STANDING_NO_DEVICE)
		return RANK_NO_DEVICE;
	if (!learned && claimant->remote && claimant->remote->fresh_ns)
		return RANK_FRESH;
	if (claimant->entry && claimant->entry->crowd)
		return RANK_CROWD;
	return learned ? RANK_LEARNED : RANK_SETTLED;
}

/* Notes which of two rivals is late (A7). A vport stays late while a live host has its rival. */
static void note_rivals(const struct claimant *winner, enum rank won, const struct claimant *loser,
			enum rank lost)
{
	if (winner->entry)
		winner->entry->seems_late |= winner->entry->late;
	if (loser->entry && !(winner->remote && winner->remote->lost))
		loser->entry->seems_late |=
			loser->entry->late || (lost >= RANK_FRESH && lost < won);
}

json_t *claims_late(struct remote_vports *remote)
{
	_cleanup_json_ json_t *counts = json_object();
	json_t *late = json_object();

	for (size_t i = 0; remote->any_late && i < remote->nr; i++) {
		const struct remote_vport *vport = remote->list[i];
		const json_int_t nr = vport->seems_late ? json_number(counts, vport->host) + 1 : 0;

		if (!nr)
			continue;
		json_object_set_new(counts, vport->host, json_integer(nr));
		json_object_set_new(late,
				    nr <= LATE_EACH && json_object_size(late) < LATE_MAX
					    ? json_text(vport->json, "uuid")
					    : vport->host,
				    json_string(vport->host));
	}
	remote->any_late = json_object_size(late);
	return late;
}

bool remote_overrules(const struct remote_vport *remote, const struct policy *policy)
{
	return !json_is_true(json_object_get(remote->json, "plain")) ||
	       (remote->standing == STANDING_DEVICE && !remote->fresh_ns && !remote->late &&
		!remote->crowd && remote_lacks_grant(remote, policy) == 0);
}

/* ---- Reserved tags and addresses ------------------------------------------------------------- */

/* The members of a vport's JSON that its addresses come from. */
static const char *const address_keys[] = {"macs", "ips", "shared_ips", "learned"};

int vport_is_reserved(const struct policy *policy, const struct policy_vport *vport)
{
	const struct group *group = policy ? policy_group(policy, POLICY_RESERVED) : NULL;
	struct policy_prefix prefixes[2 * DFW_VPORT_ADDRESSES];
	struct group_query query = {.vport = vport, .prefixes = prefixes};

	if (!group)
		return 0;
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

/* Returns whether the vport exceeds its grant, or -ENOMEM. Its host may drop addresses, and set
 * tags that are not reserved by themselves. */
static int exceeds_grant(const struct remote_vport *remote, const struct policy *policy)
{
	const json_t *grant = json_object_get(remote->json, "grant");
	const json_t *tags = json_object_get(grant, "tags");
	struct policy_tag more[SPEC_TAGS];
	const json_t *networks = json_object_get(remote->json, "networks");
	struct policy_vport rest = {
		.name = "", .tags = more, .networks = &(struct policy_network){}, .nr_networks = 1};

	/* A vport that drops its network is in another one. */
	if (strcmp(json_text_or(grant, "name", ""), remote->vport.name) != 0 ||
	    !is_subset(networks, json_object_get(grant, "networks")) ||
	    !is_subset(json_object_get(grant, "networks"), networks))
		return true;
	for (size_t i = 0; i < ARRAY_SIZE(address_keys); i++)
		if (!is_subset(json_object_get(remote->json, address_keys[i]),
			       json_object_get(grant, address_keys[i])))
			return true;
	for (size_t i = 0; i < remote->vport.nr_tags && i < SPEC_TAGS; i++) {
		const struct policy_tag *tag = &remote->vport.tags[i];
		const char *granted = json_text(tags, tag->key);

		if (!granted || strcmp(granted, tag->value) != 0)
			more[rest.nr_tags++] = *tag;
	}
	return rest.nr_tags ? vport_is_reserved(policy, &rest) : 0;
}

int remote_lacks_grant(const struct remote_vport *remote, const struct policy *policy)
{
	const int r = json_is_true(json_object_get(remote->json, "plain"))
			      ? vport_is_reserved(policy, &remote->vport)
			      : 0;

	return r > 0 ? exceeds_grant(remote, policy) : r;
}

int claimant_check_grant(struct claimant *claimant, const struct policy *policy)
{
	const int r = claimant->remote ? remote_lacks_grant(claimant->remote, policy) : 0;

	if (r <= 0)
		return r;
	claimant->standing = STANDING_ENDED;
	claimant->loss = LOSS_RESERVED;
	claimant->rival = claimant;
	return 0;
}

/* ---- Names ----------------------------------------------------------------------------------- */

/* Among equal names the better rank comes first, and then the host that was certified first. */
static int by_name_and_right(const void *a, const void *b)
{
	const struct claimant *left = *(struct claimant *const *)a;
	const struct claimant *right = *(struct claimant *const *)b;
	const int order = strcmp(left->vport->name, right->vport->name)
				  ?: (int)rank_of(right, false) - (int)rank_of(left, false);

	if (order)
		return order;
	return (int)(left->epoch & EPOCH_HOST_MASK) - (int)(right->epoch & EPOCH_HOST_MASK)
		       ?: memcmp(left->uuid, right->uuid, 16);
}

/* The compiler needs unique names. */
static void give_alias(struct claimant *claimant)
{
	struct remote_vport *remote = claimant->remote;
	char uuid[UUID_TEXT_LEN];

	if (!remote)
		return;
	snprintf(remote->alias, sizeof(remote->alias), "%s%c%s", remote->vport.name, POLICY_ALIAS,
		 uuid_format(remote->uuid, uuid));
	claimant->vport->name = remote->alias;
}

/* `sorted` is in the order of by_name_and_right(). Returns the number of rivals. */
static int settle_names(struct claimant **sorted, size_t nr)
{
	int rivals = 0;

	for (size_t first = 0, end; first < nr; first = end) {
		for (end = first + 1;
		     end < nr && strcmp(sorted[first]->vport->name, sorted[end]->vport->name) == 0;
		     end++) {
			sorted[end]->vport->doubted = true;
			note_loss(sorted[end], LOSS_NAME, sorted[first], NULL);
			note_rivals(sorted[first], rank_of(sorted[first], false), sorted[end],
				    rank_of(sorted[end], false));
		}
		for (size_t i = first; end - first > 1 && i < end; i++, rivals++)
			give_alias(sorted[i]);
	}
	return rivals;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

struct address_claim {
	struct space_address key;
	struct claimant *claimant;
	uint32_t order; /* the claimant's, by name */
	uint8_t rank;
	uint8_t index; /* among the vport's addresses, or among its prefixes if `shared` */
	bool shared;
};

/* Sorts claims by address, and the best first. */
static int by_key_and_rank(const void *a, const void *b)
{
	const struct address_claim *left = a, *right = b;

	return memcmp(&left->key, &right->key, sizeof(left->key))
		       ?: right->rank - left->rank
		       ?: (int)left->order - (int)right->order;
}

/* Appends the vport's claims in one space, and returns their end. */
static struct address_claim *list_claims(struct claimant *claimant, uint64_t space, uint32_t order,
					 struct address_claim *next)
{
	const struct policy_vport *vport = claimant->vport;

	for (size_t i = 0; i < vport->nr_addresses; i++)
		*next++ = (struct address_claim){
			{vport->addresses[i], space},
			claimant,
			order,
			rank_of(claimant, i >= vport->nr_addresses - claimant->nr_learned),
			i,
			false};
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (vport->prefixes[i].bits == DFW_ADDR_BITS)
			*next++ = (struct address_claim){{vport->prefixes[i].address, space},
							 claimant,
							 order,
							 rank_of(claimant, false),
							 i,
							 true};
	return next;
}

/* Whether the two may have the same address. */
static bool claims_agree(const struct address_claim *a, const struct address_claim *b)
{
	return a->claimant == b->claimant || (a->shared && b->shared) ||
	       (a->claimant->share[0] && strcmp(a->claimant->share, b->claimant->share) == 0);
}

/* Returns the address within the claim's vport. */
static const struct dfw_addr *claimed_address(const struct address_claim *claim)
{
	const struct policy_vport *vport = claim->claimant->vport;

	return claim->shared ? &vport->prefixes[claim->index].address
			     : &vport->addresses[claim->index];
}

/* Whether the vport is a host's own. A quarantine would cut that host off from the cluster. */
static bool is_of_host(const struct policy_vport *vport)
{
	for (size_t i = 0; i < vport->nr_tags; i++)
		if (strcmp(vport->tags[i].key, POLICY_HOST) == 0)
			return true;
	return false;
}

/* Settles the claims to one address, the best first. */
static void settle_address(const struct address_claim *best, const struct address_claim *end)
{
	const struct address_claim *equal = NULL;

	for (const struct address_claim *at = best + 1; at < end && !equal; at++)
		if (at->rank == best->rank && !claims_agree(best, at))
			equal = at;
	for (const struct address_claim *at = equal ? best : best + 1; at < end; at++) {
		struct claimant *claimant = at->claimant;
		const bool agrees = claims_agree(best, at);
		const bool learned = !at->shared && at->index >= claimant->vport->nr_addresses -
									 claimant->nr_learned;
		/* Its packets would have the winner's rights. A learned address is forgotten. */
		const bool shut = !equal && !agrees && !learned &&
				  (at->rank == RANK_LATE || at->rank == RANK_CROWD) &&
				  !is_of_host(claimant->vport);

		claimant->shut |= shut;
		if (!agrees)
			note_rivals(best->claimant, best->rank, claimant, at->rank);
		if (equal || !agrees)
			note_loss(claimant,
				  equal	 ? LOSS_DOUBT
				  : shut ? LOSS_LATE
					 : LOSS_ADDRESS,
				  (agrees ? equal : best)->claimant, claimed_address(at));
		/* A shared address stays in the groups of all VMs that may use it. */
		if (at->shared && (equal || !agrees || claimant->standing < STANDING_NO_DEVICE))
			claimant->ceded_prefixes |= 1U << at->index;
		else if (!at->shared)
			claimant->vport->ceded |= 1U << at->index;
	}
}

/* Whether the address counts for the claimant, once all spaces are settled. */
static bool is_claim_kept(const struct address_claim *claim)
{
	const struct claimant *claimant = claim->claimant;

	return !((claim->shared ? claimant->ceded_prefixes : claimant->vport->ceded) >>
			 claim->index &
		 1);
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

int claims_settle(struct claimant *claimants, size_t nr, struct space_address *doubted,
		  size_t *nr_doubted)
{
	_cleanup_free_ struct claimant **sorted = calloc(nr + 1, sizeof(struct claimant *));
	_cleanup_free_ struct address_claim *claims = NULL;
	struct address_claim *last;
	size_t capacity = 1;
	int rivals;

	for (size_t i = 0; sorted && i < nr; i++) {
		sorted[i] = &claimants[i];
		if (claimants[i].entry)
			claimants[i].entry->seems_late = false;
		capacity += nr_claims(claimants[i].vport) - 2;
	}
	last = claims = calloc(capacity, sizeof(*claims));
	if (!sorted || !claims)
		return -ENOMEM;
	qsort(sorted, nr, sizeof(struct claimant *), by_name_and_right);
	rivals = settle_names(sorted, nr);
	for (uint32_t i = 0; i < nr; i++)
		for (size_t k = 0; k < vport_nr_spaces(sorted[i]->vport); k++)
			last = list_claims(sorted[i], vport_space(sorted[i]->vport, k), i, last);
	qsort(claims, (size_t)(last - claims), sizeof(*claims), by_key_and_rank);
	for (const struct address_claim *first = claims, *end; first < last; first = end) {
		end = end_of_key(first, last);
		if (end - first == 1)
			continue;
		rivals += (int)(end - first);
		settle_address(first, end);
	}
	/* A trunk cedes an address in all its spaces, also where it has no rival (N4). */
	for (const struct address_claim *first = claims, *end; first < last; first = end) {
		bool kept = false;

		end = end_of_key(first, last);
		for (const struct address_claim *at = first; at < end; at++)
			kept |= is_claim_kept(at);
		if (!kept)
			doubted[(*nr_doubted)++] = first->key;
	}
	return rivals;
}

/* ---- In words -------------------------------------------------------------------------------- */

json_t *claimant_loss_text(const struct claimant *claimant)
{
	const struct remote_vport *rival = claimant->loss ? claimant->rival->remote : NULL;
	char text[ADDR_TEXT_LEN];

	if (!rival)
		return NULL;
	if (claimant->loss == LOSS_RESERVED)
		return json_sprintf(
			"it has a name, a tag or an address of the group " POLICY_RESERVED
			" that no operator has granted, so its addresses get " DOUBT_TEXT
			"; check it, and give `dfwctl vport grant %s` on an operator's host",
			rival->vport.name);
	if (claimant->loss == LOSS_NAME)
		return json_sprintf(
			"a vport of host %s has this name, so the addresses of this one "
			"get " DOUBT_TEXT "; remove one of the two",
			rival->host);
	addr_format(claimant->address, text);
	if (claimant->loss == LOSS_LATE)
		return json_sprintf(
			"the VM of vport %s on host %s had %s first and keeps it, so this "
			"VM is in quarantine; change or remove one of the two",
			rival->vport.name, rival->host, text);
	if (claimant->loss == LOSS_DOUBT)
		return json_sprintf(
			"vport %s of host %s has %s too, so the address gets " DOUBT_TEXT
			"; change or remove one of the two",
			rival->vport.name, rival->host, text);
	if (claimant->remote && claimant->remote->learned_stale)
		return json_sprintf("its host is down, and %s counts for vport %s of host %s now",
				    text, rival->vport.name, rival->host);
	return json_sprintf("%s counts for vport %s of host %s, and not for this one; change or "
			    "remove this vport",
			    text, rival->vport.name, rival->host);
}

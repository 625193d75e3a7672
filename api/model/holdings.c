// SPDX-License-Identifier: GPL-2.0
#include "addr.h"
#include "claims.h"
#include "holdings.h"
#include "json.h"

enum holder { HOLDER_HERE, HOLDER_REMOTE, HOLDER_NONE /* an address or prefix in doubt */ };

/* How a change has reached a holding. A rival claims the very name or address of a changed vport.
 * It may win or lose by the change, and so begin or cease to reach into the prefixes of others. */
enum reach { REACH_NOT, REACH_FAR, REACH_RIVAL, REACH_CHANGED };

/* One block, with the keys and all that `vport` points to. */
struct holding {
	struct policy_vport vport;
	const char *name; /* without an alias */
	uint8_t uuid[16];
	enum holder holder;
	enum reach reach; /* REACH_NOT outside settle_change() */
	bool lost;	  /* it has lost a claim */
	size_t nr_keys;
	struct claim_key keys[];
};

/* ---- One holding ----------------------------------------------------------------------------- */

/* Copies the bytes to *end, moves *end behind them, and returns the copy. */
static void *pack_bytes(char **end, const void *data, size_t bytes)
{
	*end += bytes;
	return bytes ? memcpy(*end - bytes, data, bytes) : *end;
}

/* Like pack_bytes(), for a string. */
static const char *pack_text(char **end, const char *text)
{
	return pack_bytes(end, text, strlen(text) + 1);
}

/* Copies the settled vport, and takes the keys from `claimed`. NULL: no memory. */
static struct holding *holding_new(const struct policy_vport *vport,
				   const struct policy_vport *claimed, const uint8_t uuid[16])
{
	const size_t address_bytes = vport->nr_addresses * sizeof(*vport->addresses);
	const size_t prefix_bytes = vport->nr_prefixes * sizeof(*vport->prefixes);
	const size_t space_bytes = vport->nr_spaces * sizeof(*vport->spaces);
	const size_t network_bytes = vport->nr_networks * sizeof(*vport->networks);
	size_t bytes = sizeof(struct holding) + space_bytes + network_bytes +
		       nr_claims(claimed) * sizeof(struct claim_key) +
		       vport->nr_tags * sizeof(*vport->tags) + address_bytes + prefix_bytes +
		       strlen(vport->name) + strlen(claimed->name) + 2;
	struct policy_tag *tags;
	struct holding *new;
	char *end;

	for (size_t i = 0; i < vport->nr_tags; i++)
		bytes += strlen(vport->tags[i].key) + strlen(vport->tags[i].value) + 2;
	new = calloc(1, bytes);
	if (!new)
		return NULL;
	memcpy(new->uuid, uuid, sizeof(new->uuid));
	new->nr_keys = claims_of_vport(claimed, new->uuid, new, new->keys);
	tags = (struct policy_tag *)(new->keys + new->nr_keys);
	end = (char *)(tags + vport->nr_tags);
	new->vport = *vport;
	new->vport.profile = NULL;
	new->vport.tags = tags;
	new->vport.addresses = pack_bytes(&end, vport->addresses, address_bytes);
	new->vport.prefixes = pack_bytes(&end, vport->prefixes, prefix_bytes);
	new->vport.spaces = pack_bytes(&end, vport->spaces, space_bytes);
	new->vport.networks = pack_bytes(&end, vport->networks, network_bytes);
	new->vport.name = pack_text(&end, vport->name);
	new->name = pack_text(&end, claimed->name);
	for (size_t i = 0; i < vport->nr_tags; i++) {
		tags[i].key = pack_text(&end, vport->tags[i].key);
		tags[i].value = pack_text(&end, vport->tags[i].value);
	}
	return new;
}

/* The pointers may be NULL if there are no bytes. */
static bool same_bytes(const void *a, const void *b, size_t bytes)
{
	return bytes == 0 || memcmp(a, b, bytes) == 0;
}

/* Whether both put the same addresses into the same groups. */
static bool same_holding(const struct policy_vport *a, const struct policy_vport *b)
{
	if (strcmp(a->name, b->name) != 0 || a->doubted != b->doubted || a->ceded != b->ceded ||
	    a->nr_tags != b->nr_tags || a->nr_addresses != b->nr_addresses ||
	    a->nr_prefixes != b->nr_prefixes || a->nr_spaces != b->nr_spaces ||
	    a->nr_networks != b->nr_networks ||
	    !same_bytes(a->spaces, b->spaces, a->nr_spaces * sizeof(*a->spaces)) ||
	    !same_bytes(a->networks, b->networks, a->nr_networks * sizeof(*a->networks)))
		return false;
	for (size_t i = 0; i < a->nr_tags; i++)
		if (strcmp(a->tags[i].key, b->tags[i].key) != 0 ||
		    strcmp(a->tags[i].value, b->tags[i].value) != 0)
			return false;
	return same_bytes(a->addresses, b->addresses, a->nr_addresses * sizeof(*a->addresses)) &&
	       same_bytes(a->prefixes, b->prefixes, a->nr_prefixes * sizeof(*a->prefixes));
}

/* ---- The holdings of a listing --------------------------------------------------------------- */

/* Each claimant has a holding, and then each address or prefix in doubt. */
static size_t nr_holdings(const struct listing *listing)
{
	return listing->nr - (listing->nr > listing->nr_claimants &&
			      listing->vports[listing->nr - 1].spaces[0] == DFW_SPACE_ALL);
}

/* Returns the only key of a vport that stands for an address or a prefix in doubt. */
static struct claim_key claim_of_doubt(const struct policy_vport *vport)
{
	return vport->nr_addresses
		       ? claim_of_prefix(vport->spaces[0], vport->addresses, DFW_ADDR_BITS)
		       : claim_of_prefix(vport->spaces[0], &vport->prefixes->address,
					 vport->prefixes->bits);
}

/* NULL: no memory. */
static struct holding *make_holding(const struct settlement *settlement, size_t n)
{
	const struct listing *now = &settlement->now;
	const struct claimant *claimant = n < now->nr_claimants ? &now->claimants[n] : NULL;
	const struct policy_vport vport = now->vports[n];
	struct policy_vport claimed = vport;
	struct claim_key key = {};
	struct holding *new;

	if (claimant)
		claimed = claimant->remote ? claimant->remote->vport
					   : vport_of_spec(settlement->specs.items[n]);
	else
		key = claim_of_doubt(&vport);
	new = holding_new(&vport, &claimed, claimant ? claimant->uuid : key.value.bytes);
	if (!new)
		return NULL;
	new->holder = !claimant ? HOLDER_NONE : claimant->remote ? HOLDER_REMOTE : HOLDER_HERE;
	new->lost = claimant && claimant->loss != LOSS_NONE;
	/* Only its address leads to an address in doubt. */
	if (!claimant) {
		new->keys[0] = new->keys[new->nr_keys - 1];
		new->nr_keys = 1;
	}
	return new;
}

/* Takes the holding out of the index, and frees it. */
static void remove_holding(struct holdings *holdings, struct holding *holding)
{
	claim_index_remove(&holdings->index, holding->keys, holding->nr_keys);
	holdings->nr--;
	holdings->nr_lost -= holding->lost;
	free(holding);
}

int holdings_take(struct holdings *holdings, struct settlement *settlement)
{
	while (settlement->was.nr)
		remove_holding(holdings, settlement->was.items[--settlement->was.nr]);
	for (size_t i = 0; i < nr_holdings(&settlement->now); i++) {
		struct holding *new = make_holding(settlement, i);

		if (!new || claim_index_add(&holdings->index, new->keys, new->nr_keys) < 0) {
			free(new);
			return -ENOMEM;
		}
		holdings->nr++;
		holdings->nr_lost += new->lost;
	}
	holdings->nr_reserved = settlement->nr_reserved;
	return 0;
}

void holdings_free(struct holdings *holdings)
{
	const struct claim_key *key;

	while ((key = claim_index_any(&holdings->index)))
		remove_holding(holdings, key->owner);
	*holdings = (struct holdings){};
}

bool holdings_match(const struct holdings *holdings, const struct settlement *settlement)
{
	const struct listing *now = &settlement->now;

	for (size_t i = 0; i < nr_holdings(now); i++) {
		const struct policy_vport vport = now->vports[i];
		struct claim_search search = {.key = i < now->nr_claimants
							     ? claim_of_uuid(now->claimants[i].uuid)
							     : claim_of_doubt(&vport)};
		const struct holding *holding;

		do
			holding = claim_index_next(&holdings->index, &search);
		while (holding && !same_holding(&holding->vport, &vport));
		if (!holding)
			return false;
	}
	return holdings->nr == nr_holdings(now) && holdings->nr_reserved == settlement->nr_reserved;
}

/* ---- The reach of a change ------------------------------------------------------------------- */

/* The functions that take a walk may call out_of_memory(). */
struct walk {
	struct settlement *settlement;
	const struct holdings *holdings;
	const struct vport_change *change;
};

/* A prefix counts only if no other vport reaches into it. One such vport proves that, so the others
 * within the prefix stay out of the change. The change must not affect the witness itself. */
static bool is_witness(const struct holding *other, const struct claim_search *search)
{
	const struct claim_key *key = &search->key, *found = search->found;

	return key->bits < DFW_ADDR_BITS && other != key->owner && !other->lost &&
	       !other->vport.doubted && other->reach == REACH_FAR &&
	       (prefix_has(&key->value, key->bits, &found->value) ||
		(found->bits < DFW_ADDR_BITS &&
		 prefix_has(&found->value, found->bits, &key->value)));
}

/* Adds the holdings that overlap one of the keys. Those with an equal key get `reach`. Unless
 * `all`, the search within a prefix ends at a witness. */
static void reach_keys(const struct walk *walk, const struct claim_key *keys, size_t nr,
		       enum reach reach, bool all)
{
	for (size_t i = 0; i < nr; i++) {
		struct claim_search search = {.key = keys[i]};
		struct holding *holding;

		while ((holding = claim_index_next(&walk->holdings->index, &search))) {
			if (holding->reach == REACH_NOT) {
				*list_push(NULL, &walk->settlement->was) = holding;
				holding->reach = REACH_FAR;
			}
			if (holding->reach < reach && keys[i].bits == DFW_ADDR_BITS &&
			    search.found->bits == DFW_ADDR_BITS)
				holding->reach = reach;
			if (!all && is_witness(holding, &search))
				break;
		}
	}
}

/* Adds this host's vport to the settlement's sources, and returns it. NULL: there is none. */
static const struct vport_spec *add_local(const struct walk *walk, const char *name)
{
	const struct vport_spec *spec = walk->change->find_local(walk->change->data, name);

	if (spec)
		*list_push(NULL, &walk->settlement->specs) = spec;
	return spec;
}

/* Like add_local(), for another host's vport. */
static const struct remote_vport *add_remote(const struct walk *walk, const uint8_t uuid[16])
{
	struct remote_vport *vport = remote_vports_find(walk->change->remote, uuid);
	struct remote_vports *some = &walk->settlement->remote;

	if (!vport)
		return NULL;
	if (ARRAY_GROW(&some->list, some->nr, &some->capacity, 8) < 0)
		out_of_memory();
	return some->list[some->nr++] = vport;
}

/* A vport of this host hides the remote one of its uuid, so a change of either concerns both. */
static void reach_from_uuid(const struct walk *walk, const uint8_t uuid[16])
{
	const struct claim_key key = claim_of_uuid(uuid);
	const struct remote_vport *remote = add_remote(walk, uuid);

	reach_keys(walk, &key, 1, REACH_CHANGED, true);
	if (remote)
		reach_keys(walk, remote->keys, nr_claims(&remote->vport), REACH_RIVAL, true);
}

/* Adds the holding of a changed vport of this host, and the rivals of its new claims. */
static void reach_from_local(const struct walk *walk, const struct vport_spec *changed)
{
	const struct vport_spec *spec = add_local(walk, changed->name);
	const struct policy_vport vport = vport_of_spec(spec ?: changed);
	struct claim_key keys[CLAIM_KEYS_MAX];

	reach_from_uuid(walk, changed->uuid);
	reach_keys(walk, keys, claims_of_vport(&vport, changed->uuid, NULL, keys), REACH_RIVAL,
		   true);
}

/* Collects the holdings that the change concerns, and their vports, some of them twice. */
static int walk_change(void *data)
{
	const struct walk *walk = data;
	const struct settlement *settlement = walk->settlement;
	const char *text;
	uint8_t uuid[16];
	json_t *value;

	for (size_t i = 0; i < walk->change->nr_changed; i++)
		reach_from_local(walk, walk->change->changed[i]);
	json_object_foreach (walk->change->remote->unsettled, text, value)
		if (uuid_parse(text, uuid) == 0)
			reach_from_uuid(walk, uuid);
	/* All rivals of the changed vports are known before any witness is chosen. */
	for (size_t i = 0; i < settlement->was.nr; i++) {
		const struct holding *holding = settlement->was.items[i];

		if (holding->reach == REACH_CHANGED)
			reach_keys(walk, holding->keys, holding->nr_keys, REACH_RIVAL, true);
	}
	for (size_t i = 0; i < settlement->was.nr; i++) {
		const struct holding *holding = settlement->was.items[i];

		if (holding->reach != REACH_CHANGED)
			reach_keys(walk, holding->keys, holding->nr_keys, REACH_FAR,
				   holding->reach == REACH_RIVAL);
		if (holding->holder == HOLDER_HERE)
			add_local(walk, holding->name);
		if (holding->holder != HOLDER_NONE)
			add_remote(walk, holding->uuid);
	}
	return 0;
}

/* ---- Settling -------------------------------------------------------------------------------- */

void settlement_free(struct settlement *settlement)
{
	free(settlement->was.items);
	free(settlement->before);
	free(settlement->specs.items);
	free(settlement->remote.list);
	listing_free(&settlement->now);
	*settlement = (struct settlement){};
}

/* Compares pointers to specs. */
static int by_spec_name(const void *a, const void *b)
{
	return strcmp((*(const struct vport_spec *const *)a)->name,
		      (*(const struct vport_spec *const *)b)->name);
}

/* Compares pointers to remote vports. */
static int by_remote_uuid(const void *a, const void *b)
{
	return memcmp((*(struct remote_vport *const *)a)->uuid,
		      (*(struct remote_vport *const *)b)->uuid, 16);
}

/* Sorts an array of pointers, and removes repetitions. Returns the new number. */
static size_t sort_once(void *array, size_t nr, int (*compare)(const void *, const void *))
{
	char(*pointers)[sizeof(void *)] = array;
	size_t kept = nr > 0;

	if (nr)
		qsort(array, nr, sizeof(*pointers), compare);
	for (size_t i = 1; i < nr; i++)
		if (compare(pointers[kept - 1], pointers[i]) != 0)
			memmove(pointers[kept++], pointers[i], sizeof(*pointers));
	return kept;
}

/* Settles the claims of the settlement's specs and of `remote`. */
static int list_now(struct settlement *settlement, const struct vport_change *change,
		    struct remote_vports *remote)
{
	int r = inventory_list(&settlement->now, change->policy, settlement->specs.items,
			       settlement->specs.nr, remote);

	for (size_t i = 0; r == 0 && i < settlement->now.nr_claimants; i++) {
		const struct claimant *claimant = &settlement->now.claimants[i];

		settlement->nr_reserved += vport_has_reserved(claimant->vport);
		change->remote->any_late |= claimant->entry && claimant->entry->seems_late;
	}
	return r;
}

int settle_change(struct settlement *settlement, struct holdings *holdings,
		  const struct vport_change *change)
{
	struct remote_vports *remote = &settlement->remote;
	int r = arena_try(walk_change, &(struct walk){settlement, holdings, change});

	for (size_t i = 0; i < settlement->was.nr; i++)
		settlement->was.items[i]->reach = REACH_NOT;
	settlement->before = calloc(settlement->was.nr + 1, sizeof(*settlement->before));
	if (r < 0 || !settlement->before)
		return -ENOMEM;
	settlement->nr_reserved = holdings->nr_reserved;
	for (size_t i = 0; i < settlement->was.nr; i++) {
		const struct holding *holding = settlement->was.items[i];

		settlement->before[i] = holding->vport;
		settlement->nr_reserved -=
			holding->holder != HOLDER_NONE && vport_has_reserved(&holding->vport);
	}
	settlement->specs.nr =
		sort_once(settlement->specs.items, settlement->specs.nr, by_spec_name);
	remote->nr = sort_once(remote->list, remote->nr, by_remote_uuid);
	return list_now(settlement, change, remote);
}

int settle_all(struct settlement *settlement, const struct vport_change *change)
{
	settlement->specs.items = calloc(change->nr_changed + 1, sizeof(struct vport_spec *));
	if (!settlement->specs.items)
		return -ENOMEM;
	for (size_t i = 0; i < change->nr_changed; i++)
		settlement->specs.items[settlement->specs.nr++] = change->changed[i];
	return list_now(settlement, change, change->remote);
}

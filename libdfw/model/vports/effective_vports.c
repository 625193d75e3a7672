// SPDX-License-Identifier: GPL-2.0
/* Remembers what each vport contributes to the compiled tables (its effective vport), and finds the
 * few vports that a change can affect, so that dfwd need not compile all of them again.
 *
 * A vport claims its uuid, name, addresses and prefixes, and each claim is a key in an index. If
 * vports claim the same, one wins and the others lose it. An address that nobody wins is ambiguous,
 * and gets a placeholder vport. */
#include "common/base/addr.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/effective_vports.h"
#include "libdfw/model/vports/machines.h"

enum holder { HOLDER_HERE, HOLDER_REMOTE, HOLDER_NONE /* an ambiguous address or prefix */ };

/* How closely a change concerns a vport. */
enum reach {
	REACH_NOT,
	REACH_FAR, /* affected indirectly: it overlaps an affected vport */
	/* It claims the same name or address as a changed vport. The change may make it win or lose
	 * that claim, and so alter which prefixes of others it overlaps. */
	REACH_CONFLICTING,
	REACH_CHANGED,
};

/* Allocated as one block, together with its keys and all that `vport` points to. */
struct effective_vport {
	struct policy_vport vport;
	const char *name; /* the real name; vport.name may be an alias after a name conflict */
	uint8_t uuid[16];
	enum holder holder;
	enum reach reach; /* scratch state of resolve_change(); REACH_NOT at other times */
	bool lost;	  /* it has lost a name or an address in a conflict */
	size_t nr_keys;
	struct claim_key keys[];
};

/* ---- One effective vport --------------------------------------------------------------------- */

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

/* Copies `vport`, whose conflicts are resolved. The index keys come from `claimed`, the same vport
 * before it lost anything. NULL: no memory. */
static struct effective_vport *effective_vport_new(const struct policy_vport *vport,
						   const struct policy_vport *claimed,
						   const uint8_t uuid[16])
{
	const size_t address_bytes = vport->nr_addresses * sizeof(*vport->addresses);
	const size_t prefix_bytes = vport->nr_prefixes * sizeof(*vport->prefixes);
	const size_t space_bytes = vport->nr_spaces * sizeof(*vport->spaces);
	const size_t network_bytes = vport->nr_networks * sizeof(*vport->networks);
	size_t bytes = sizeof(struct effective_vport) + space_bytes + network_bytes +
		       nr_claims(claimed) * sizeof(struct claim_key) +
		       vport->nr_tags * sizeof(*vport->tags) + address_bytes + prefix_bytes +
		       strlen(vport->name) + strlen(vport_vm_name(vport)) + strlen(claimed->name) +
		       3;
	struct policy_tag *tags;
	struct effective_vport *new;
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
	new->vport.vm = pack_text(&end, vport_vm_name(vport));
	new->name = pack_text(&end, claimed->name);
	for (size_t i = 0; i < vport->nr_tags; i++) {
		tags[i].key = pack_text(&end, vport->tags[i].key);
		tags[i].value = pack_text(&end, vport->tags[i].value);
	}
	return new;
}

/* Compares like memcmp(), but the pointers may be NULL if `bytes` is 0. */
static bool same_bytes(const void *a, const void *b, size_t bytes)
{
	return bytes == 0 || memcmp(a, b, bytes) == 0;
}

/* Whether both put the same addresses into the same groups. */
static bool same_effective_vport(const struct policy_vport *a, const struct policy_vport *b)
{
	if (!streq(a->name, b->name) || !streq(vport_vm_name(a), vport_vm_name(b)) ||
	    a->ambiguous != b->ambiguous || a->lost_addresses != b->lost_addresses ||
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

/* ---- The effective vports of a listing ------------------------------------------------------- */

/* Counts the listing's vports, without the final catch-all entry that is added if remote vports are
 * unknown. */
static size_t nr_effective_vports(const struct listing *listing)
{
	if (listing->nr > listing->nr_candidates &&
	    listing->vports[listing->nr - 1].spaces[0] == DFW_SPACE_ALL)
		return listing->nr - 1;
	return listing->nr;
}

/* Returns the only key of a vport that stands for an ambiguous address or prefix. */
static struct claim_key claim_of_ambiguity(const struct policy_vport *vport)
{
	if (vport->nr_addresses)
		return claim_of_prefix(vport->spaces[0], vport->addresses, DFW_ADDR_BITS);
	return claim_of_prefix(vport->spaces[0], &vport->prefixes->address, vport->prefixes->bits);
}

/* Makes the entry for an ambiguous address or prefix. NULL: no memory. */
static struct effective_vport *make_ambiguous(const struct policy_vport *vport)
{
	const struct claim_key key = claim_of_ambiguity(vport);
	struct effective_vport *new = effective_vport_new(vport, vport, key.value.bytes);

	if (!new)
		return NULL;
	new->holder = HOLDER_NONE;
	/* It has no uuid and no name, so the index finds it by its address alone. */
	new->keys[0] = new->keys[new->nr_keys - 1];
	new->nr_keys = 1;
	return new;
}

/* Makes the entry for the n-th vport after the change. NULL: no memory. */
static struct effective_vport *make_effective_vport(const struct resolution *resolution, size_t n)
{
	const struct listing *now = &resolution->now;
	const struct candidate *candidate;
	struct policy_vport claimed;
	struct effective_vport *new;

	if (n >= now->nr_candidates)
		return make_ambiguous(&now->vports[n]);
	candidate = &now->candidates[n];
	if (candidate->remote)
		claimed = candidate->remote->vport;
	else
		claimed = vport_of_spec(resolution->specs.items[n]);
	new = effective_vport_new(&now->vports[n], &claimed, candidate->uuid);
	if (!new)
		return NULL;
	new->holder = candidate->remote ? HOLDER_REMOTE : HOLDER_HERE;
	new->lost = candidate->loss != LOSS_NONE;
	return new;
}

/* Takes the effective vport out of the index, and frees it. */
static void remove_effective_vport(struct effective_vports *installed,
				   struct effective_vport *effective)
{
	claim_index_remove(&installed->index, effective->keys, effective->nr_keys);
	installed->nr--;
	free(effective);
}

int effective_vports_take(struct effective_vports *installed, struct resolution *resolution)
{
	while (resolution->was.nr)
		remove_effective_vport(installed, resolution->was.items[--resolution->was.nr]);
	for (size_t i = 0; i < nr_effective_vports(&resolution->now); i++) {
		struct effective_vport *new = make_effective_vport(resolution, i);

		if (!new)
			return -ENOMEM;
		claim_index_add(&installed->index, new->keys, new->nr_keys);
		installed->nr++;
	}
	installed->nr_reserved = resolution->nr_reserved;
	return 0;
}

static void list_owner(const struct claim_key *key, void *data)
{
	const struct effective_vport *owner = key->owner;
	struct policy_vport **next = data;

	if (key == &owner->keys[0])
		*(*next)++ = owner->vport;
}

struct policy_vport *effective_vports_list(const struct effective_vports *installed)
{
	struct policy_vport *vports = calloc(installed->nr + 1, sizeof(*vports)), *next = vports;

	if (vports)
		claim_index_each(&installed->index, list_owner, &next);
	return vports;
}

bool vport_holds(const struct policy_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (vport_keeps(vport, i) &&
		    memcmp(&vport->addresses[i], address, sizeof(*address)) == 0)
			return true;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits, address))
			return true;
	return false;
}

const struct policy_vport *effective_vports_ambiguous(const struct effective_vports *installed,
						      uint64_t space,
						      const struct dfw_addr *address)
{
	struct claim_search search = {.key = claim_of_prefix(space, address, DFW_ADDR_BITS)};
	const struct effective_vport *effective;

	while ((effective = claim_index_next(&installed->index, &search)))
		if (effective->vport.ambiguous && vport_holds(&effective->vport, address))
			return &effective->vport;
	return NULL;
}

void effective_vports_free(struct effective_vports *installed)
{
	const struct claim_key *key;

	while ((key = claim_index_any(&installed->index)))
		remove_effective_vport(installed, key->owner);
	*installed = (struct effective_vports){};
}

bool effective_vports_match(const struct effective_vports *installed,
			    const struct resolution *resolution)
{
	const struct listing *now = &resolution->now;

	for (size_t i = 0; i < nr_effective_vports(now); i++) {
		const struct policy_vport vport = now->vports[i];
		struct claim_search search = {
			.key = i < now->nr_candidates ? claim_of_uuid(now->candidates[i].uuid)
						      : claim_of_ambiguity(&vport)};
		const struct effective_vport *effective;

		do
			effective = claim_index_next(&installed->index, &search);
		while (effective && !same_effective_vport(&effective->vport, &vport));
		if (!effective)
			return false;
	}
	return installed->nr == nr_effective_vports(now) &&
	       installed->nr_reserved == resolution->nr_reserved;
}

/* ---- The reach of a change ------------------------------------------------------------------- */

/* A search for the vports that a change affects. Its functions may call out_of_memory(). */
struct walk {
	struct resolution *resolution;
	const struct effective_vports *installed;
	const struct vport_change *change;
};

/* Whether `other`, an overlapping vport that the change leaves as it is, settles the search within
 * a prefix. A vport keeps a prefix only if no other vport overlaps it, so a single such overlap
 * proves that the prefix is lost. */
static bool is_witness(const struct effective_vport *other, const struct claim_search *search)
{
	const struct claim_key *key = &search->key, *found = search->found;

	return key->bits < DFW_ADDR_BITS && other != key->owner && !other->lost &&
	       !other->vport.ambiguous && !vport_is_machine(&other->vport) &&
	       other->reach == REACH_FAR &&
	       (prefix_has(&key->value, key->bits, &found->value) ||
		(found->bits < DFW_ADDR_BITS &&
		 prefix_has(&found->value, found->bits, &key->value)));
}

/* Adds the vports that overlap one of the keys; exact matches are marked with `reach`. Unless `all`
 * is set, the search within a prefix stops at the first unaffected vport. */
static void reach_keys(const struct walk *walk, const struct claim_key *keys, size_t nr,
		       enum reach reach, bool all)
{
	for (size_t i = 0; i < nr; i++) {
		struct claim_search search = {.key = keys[i]};
		struct effective_vport *effective;

		while ((effective = claim_index_next(&walk->installed->index, &search))) {
			if (effective->reach == REACH_NOT) {
				*list_push(NULL, &walk->resolution->was) = effective;
				effective->reach = REACH_FAR;
			}
			if (effective->reach < reach && keys[i].bits == DFW_ADDR_BITS &&
			    search.found->bits == DFW_ADDR_BITS)
				effective->reach = reach;
			if (!all && is_witness(effective, &search))
				break;
		}
	}
}

/* Adds a local vport to those that are resolved again, and returns it. NULL: there is none. */
static const struct vport_spec *add_local(const struct walk *walk, const char *name)
{
	const struct vport_spec *spec = walk->change->find_local(walk->change->data, name);

	if (spec)
		*list_push(NULL, &walk->resolution->specs) = spec;
	return spec;
}

/* Like add_local(), for another host's vport or a machine outside. */
static const struct remote_vport *add_remote(const struct walk *walk, const uint8_t uuid[16])
{
	struct remote_vport *vport = remote_vports_find(walk->change->remote, uuid);
	struct remote_vports *some = &walk->resolution->remote;

	if (!vport)
		vport = machine_set_find(walk->change->remote->machines, uuid);
	if (!vport)
		return NULL;
	if (ARRAY_GROW(&some->list, some->nr, &some->capacity, 8) < 0)
		out_of_memory();
	return some->list[some->nr++] = vport;
}

/* Adds the vports with this uuid. A migrating vport is both local and remote, and the local one
 * hides the other, so a change of either concerns both. */
static void reach_from_uuid(const struct walk *walk, const uint8_t uuid[16])
{
	const struct claim_key key = claim_of_uuid(uuid);
	const struct remote_vport *remote = add_remote(walk, uuid);

	reach_keys(walk, &key, 1, REACH_CHANGED, true);
	if (remote)
		reach_keys(walk, remote->keys, nr_claims(&remote->vport), REACH_CONFLICTING, true);
}

/* Adds a changed vport of this host, and the vports that conflict with its new claims. */
static void reach_from_local(const struct walk *walk, const struct vport_spec *changed)
{
	const struct vport_spec *spec = add_local(walk, changed->name);
	const struct policy_vport vport = vport_of_spec(spec ?: changed);
	struct claim_key keys[CLAIM_KEYS_MAX];

	reach_from_uuid(walk, changed->uuid);
	reach_keys(walk, keys, claims_of_vport(&vport, changed->uuid, NULL, keys),
		   REACH_CONFLICTING, true);
}

/* Collects the vports that the change concerns, as they were and as they are; some come twice. */
static int walk_change(void *data)
{
	const struct walk *walk = data;
	const struct resolution *resolution = walk->resolution;
	uint8_t uuid[16];

	for (size_t i = 0; i < walk->change->nr_changed; i++)
		reach_from_local(walk, walk->change->changed[i]);
	dict_for_each_key (text, &walk->change->remote->unresolved)
		if (uuid_parse(text, uuid) == 0)
			reach_from_uuid(walk, uuid);
	/* Only now are all directly conflicting vports known, so none of them is mistaken for
	 * unaffected. */
	for (size_t i = 0; i < resolution->was.nr; i++) {
		const struct effective_vport *effective = resolution->was.items[i];

		if (effective->reach == REACH_CHANGED)
			reach_keys(walk, effective->keys, effective->nr_keys, REACH_CONFLICTING,
				   true);
	}
	for (size_t i = 0; i < resolution->was.nr; i++) {
		const struct effective_vport *effective = resolution->was.items[i];

		if (effective->reach != REACH_CHANGED)
			reach_keys(walk, effective->keys, effective->nr_keys, REACH_FAR,
				   effective->reach == REACH_CONFLICTING);
		if (effective->holder == HOLDER_HERE)
			add_local(walk, effective->name);
		if (effective->holder != HOLDER_NONE)
			add_remote(walk, effective->uuid);
	}
	return 0;
}

/* ---- Resolving ------------------------------------------------------------------------------- */

void resolution_free(struct resolution *resolution)
{
	free(resolution->was.items);
	free(resolution->before);
	free(resolution->specs.items);
	free(resolution->remote.list);
	listing_free(&resolution->now);
	*resolution = (struct resolution){};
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

/* Resolves the claims of the resolution's specs and of `remote`. */
static int list_now(struct resolution *resolution, const struct vport_change *change,
		    struct remote_vports *remote)
{
	int r = inventory_list(&resolution->now, change->policy, resolution->specs.items,
			       resolution->specs.nr, remote);

	for (size_t i = 0; r == 0 && i < resolution->now.nr_candidates; i++) {
		const struct candidate *candidate = &resolution->now.candidates[i];

		if (vport_has_reserved(candidate->vport))
			resolution->nr_reserved++;
		change->remote->any_duplicate |=
			candidate->entry && candidate->entry->seems_duplicate;
	}
	return r;
}

int resolve_change(struct resolution *resolution, struct effective_vports *installed,
		   const struct vport_change *change)
{
	struct remote_vports *remote = &resolution->remote;
	int r = arena_try(walk_change, &(struct walk){resolution, installed, change});

	for (size_t i = 0; i < resolution->was.nr; i++)
		resolution->was.items[i]->reach = REACH_NOT;
	resolution->before = calloc(resolution->was.nr + 1, sizeof(*resolution->before));
	if (r < 0 || !resolution->before)
		return -ENOMEM;
	resolution->nr_reserved = installed->nr_reserved;
	for (size_t i = 0; i < resolution->was.nr; i++) {
		const struct effective_vport *effective = resolution->was.items[i];

		resolution->before[i] = effective->vport;
		if (effective->holder != HOLDER_NONE && vport_has_reserved(&effective->vport))
			resolution->nr_reserved--;
	}
	resolution->specs.nr =
		sort_once(resolution->specs.items, resolution->specs.nr, by_spec_name);
	remote->nr = sort_once(remote->list, remote->nr, by_remote_uuid);
	return list_now(resolution, change, remote);
}

int resolve_all(struct resolution *resolution, const struct vport_change *change)
{
	const size_t capacity = change->nr_changed + 1;

	list_set_storage(&resolution->specs, calloc(capacity, sizeof(struct vport_spec *)),
			 capacity);
	if (!resolution->specs.items)
		return -ENOMEM;
	for (size_t i = 0; i < change->nr_changed; i++)
		resolution->specs.items[resolution->specs.nr++] = change->changed[i];
	return list_now(resolution, change, change->remote);
}

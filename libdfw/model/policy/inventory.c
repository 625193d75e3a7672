// SPDX-License-Identifier: GPL-2.0
/* Lists the vports of all hosts for the policy compiler, each with the addresses and prefixes that
 * count for it: those that it has not lost in a conflict with another vport. An address that counts
 * for no running VM is ambiguous: it matches every group in rules that deny, and none in rules that
 * allow. Vports conflict only within one address space ("space"). */
#include "common/base/addr.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/machines.h"
#include "common/encoding/codec_text.h"
#include "common/base/dict.h"
#include "libdfw/model/policy/inventory.h"
#include "common/base/json.h"
#include "libdfw/model/vports/unannounced.h"
#include "policy/compile/tables_codec.h"
#include "policy/identity_tags.h"
#include "policy/language/model.h"

#define MAX_UNPACKED_BYTES (1UL << 30)

/* ---- The list of vports ---------------------------------------------------------------------- */

/* Whether the address is in 240.0.0.0/4. */
static bool is_reserved(const struct dfw_addr *address)
{
	return addr_is_v4(address) && address->bytes[12] >= 240;
}

bool vport_has_reserved(const struct policy_vport *vport)
{
	bool reserved = false;

	for (size_t i = 0; i < vport->nr_addresses; i++)
		reserved |= is_reserved(&vport->addresses[i]);
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		reserved |= is_reserved(&vport->prefixes[i].address);
	return reserved;
}

/* Whether an address or prefix of `other` overlaps this prefix. If the owner is `living`, the
 * prefixes of stopped VMs are ignored. */
static bool reaches_into(const struct candidate *other, const struct policy_prefix *prefix,
			 bool living)
{
	const struct policy_vport *vport = other->vport;

	if (other->liveness == LIVENESS_ENDED || other->blocked || vport_is_machine(vport))
		return false;
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (prefix_has(&prefix->address, prefix->bits, &vport->addresses[i]))
			return true;
	if (living && other->liveness < LIVENESS_NO_DEVICE)
		return false;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (prefix_has(&prefix->address, prefix->bits, &vport->prefixes[i].address) ||
		    prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits,
			       &prefix->address))
			return true;
	return false;
}

/* Whether another vport of this space reaches into the owner's prefix. */
static bool is_overlapped(const struct listing *listing, const struct candidate *owner,
			  const struct policy_prefix *prefix, uint64_t space)
{
	for (size_t i = 0; i < listing->nr_candidates; i++) {
		const struct candidate *other = &listing->candidates[i];

		if (other != owner && vport_in_space(other->vport, space) &&
		    reaches_into(other, prefix, owner->liveness >= LIVENESS_NO_DEVICE))
			return true;
	}
	return false;
}

/* Returns whether the vport's prefix k counts for it. An address that several VMs may share counts
 * unless it was lost in a conflict, and a prefix counts unless another vport overlaps it. A trunk
 * that loses a prefix in one address space loses it in all (N4 in docs/dev/design.md). In its other
 * spaces, a placeholder vport then makes the prefix ambiguous. */
static bool resolve_prefix(struct listing *listing, const struct candidate *owner, size_t k)
{
	const struct policy_vport *vport = owner->vport;
	const struct policy_prefix *prefix = &vport->prefixes[k];
	uint32_t lost = 0;

	static_assert(VPORT_SPACES <= 32, "`lost` has a bit for each space");
	if (prefix->bits == DFW_ADDR_BITS)
		return !(owner->lost_prefixes >> k & 1);
	for (size_t i = 0; i < vport_nr_spaces(vport); i++)
		if (is_overlapped(listing, owner, prefix, vport_space(vport, i)))
			lost |= 1U << i;
	for (size_t i = 0; lost && i < vport->nr_spaces; i++)
		if (!(lost >> i & 1))
			listing->vports[listing->nr++] =
				(struct policy_vport){.name = POLICY_AMBIGUOUS_NAME,
						      .prefixes = prefix,
						      .nr_prefixes = 1,
						      .ambiguous = true,
						      .spaces = &vport->spaces[i],
						      .nr_spaces = 1};
	return !lost;
}

/* Removes the prefixes that do not count. `kept` must have space for all prefixes. */
static int resolve_prefixes(struct listing *listing, struct policy_prefix *kept)
{
	struct candidate *all = listing->candidates;
	const size_t nr = listing->nr_candidates;
	_cleanup_free_ size_t *counts = calloc(nr + 1, sizeof(*counts));
	struct policy_prefix *next = kept;

	if (!counts)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++)
		for (size_t k = 0; k < all[i].vport->nr_prefixes; k++)
			if (resolve_prefix(listing, &all[i], k)) {
				*next++ = all[i].vport->prefixes[k];
				counts[i]++;
			} else {
				all[i].lost_prefixes |= 1U << k;
			}
	for (size_t i = 0; i < nr; kept += counts[i++]) {
		all[i].vport->prefixes = kept;
		all[i].vport->nr_prefixes = counts[i];
	}
	return 0;
}

/* Takes from the machines outside those addresses that lie in a prefix which counts for a vport. */
static void yield_prefix(struct listing *listing, const struct candidate *owner,
			 const struct policy_prefix *prefix)
{
	for (size_t i = 0; i < listing->nr_candidates; i++) {
		struct candidate *other = &listing->candidates[i];

		if (vport_is_machine(other->vport) && vports_meet(other->vport, owner->vport))
			candidate_yield_prefix(other, owner, prefix);
	}
}

static void yield_prefixes(struct listing *listing)
{
	for (size_t i = 0; i < listing->nr_candidates; i++) {
		const struct candidate *owner = &listing->candidates[i];

		if (owner->liveness == LIVENESS_ENDED || owner->poses_as)
			continue;
		for (size_t k = 0; k < owner->vport->nr_prefixes; k++)
			if (owner->vport->prefixes[k].bits < DFW_ADDR_BITS)
				yield_prefix(listing, owner, &owner->vport->prefixes[k]);
	}
}

static struct candidate remote_candidate(struct remote_vport *vport)
{
	return (struct candidate){.remote = vport,
				  .entry = vport_is_machine(&vport->vport) ? NULL : vport,
				  .uuid = vport->uuid,
				  .share = vport->share,
				  .vm = vport->vport.vm,
				  .epoch = vport->epoch,
				  .nr_learned = vport->vport.nr_learned,
				  .liveness = vport->liveness};
}

/* Prepares a local vport for conflict resolution. A migrating vport is also in the remote list, as
 * `twin`. It counts as having a device if either host has one. */
static struct candidate local_candidate(const struct vport_spec *spec, struct remote_vport *twin)
{
	struct candidate candidate = {.entry = twin,
				      .uuid = spec->uuid,
				      .share = spec->share,
				      .vm = spec->vm,
				      .vm_id = spec->vm_id,
				      .epoch = twin ? twin->epoch : spec->epoch,
				      .nr_learned = spec->nr_learned,
				      .liveness = spec->vm_stopped ? LIVENESS_VM_STOPPED
								   : LIVENESS_NO_DEVICE};

	if (spec->no_carrier)
		candidate.liveness = LIVENESS_VM_STOPPED;
	else if (spec->attached)
		candidate.liveness = LIVENESS_DEVICE;
	else if (twin && twin->liveness != LIVENESS_ENDED)
		candidate.liveness = twin->liveness;
	return candidate;
}

/* Lists the vports with their conflicts unresolved. Returns 0 or -ENOMEM. */
static int list_candidates(struct listing *listing, const struct vport_spec *const *specs,
			   size_t nr_specs, const struct remote_vports *remote)
{
	const size_t nr_machines = machine_set_size(remote->machines);
	const size_t capacity = nr_specs + remote->nr + nr_machines + 1;
	_cleanup_free_ bool *moves = calloc(remote->nr + 1, sizeof(*moves));
	struct policy_vport *vports = calloc(capacity, sizeof(*vports));
	struct candidate *candidates = calloc(capacity, sizeof(*candidates));
	size_t nr;

	*listing = (struct listing){.vports = vports, .candidates = candidates};
	if (!moves || !vports || !candidates)
		return -ENOMEM;
	for (nr = 0; nr < nr_specs; nr++) {
		struct remote_vport *twin = remote_vports_find(remote, specs[nr]->uuid);

		if (twin)
			moves[remote_vports_lower_bound(remote, twin->uuid)] = true;
		vports[nr] = vport_of_spec(specs[nr]);
		candidates[nr] = local_candidate(specs[nr], twin);
	}
	for (size_t i = 0; i < remote->nr; i++) {
		struct remote_vport *vport = remote->list[i];

		if (moves[i])
			continue;
		vports[nr] = vport->vport;
		candidates[nr++] = remote_candidate(vport);
	}
	for (size_t i = 0; i < nr_machines; i++) {
		vports[nr] = remote->machines->vports.items[i]->vport;
		candidates[nr++] = remote_candidate(remote->machines->vports.items[i]);
	}
	listing->nr = listing->nr_candidates = nr;
	return 0;
}

void listing_free(struct listing *listing)
{
	free(listing->vports);
	free(listing->candidates);
}

/* Appends a nameless vport for each address that counts for no vport. */
static void add_ambiguous(struct listing *listing, const struct space_address *ambiguous, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		listing->vports[listing->nr++] = (struct policy_vport){
			.name = POLICY_AMBIGUOUS_NAME,
			.addresses = &ambiguous[i].address,
			.nr_addresses = 1,
			.ambiguous = true,
			.spaces = &ambiguous[i].space,
			.nr_spaces = 1,
		};
}

/* Makes every address in every space ambiguous, for when the other hosts' vports are unknown. */
static void add_all_as_ambiguous(struct listing *listing)
{
	static const struct policy_prefix everything[] = {
		{.bits = 0}, {.address.bytes = {[10] = 0xff, 0xff}, .bits = DFW_V4_PREFIX_BITS}};
	static const uint64_t everywhere = DFW_SPACE_ALL;

	listing->vports[listing->nr++] = (struct policy_vport){
		.name = POLICY_AMBIGUOUS_NAME,
		.prefixes = everything,
		.nr_prefixes = ARRAY_SIZE(everything),
		.ambiguous = true,
		.spaces = &everywhere,
		.nr_spaces = 1,
	};
}

/* A doubtful VM may also be a stranger. Its borrowed tags must not exempt it from a denial. */
static bool doubt_closes(const struct policy *policy, const struct policy_vport *vport)
{
	struct policy_tag tags[SPEC_TAGS];
	struct policy_vport stranger = *vport;

	if (streq(vport_doubt(vport), DOUBT_CLOSED))
		return true;
	stranger.tags = tags;
	stranger.nr_tags = 0;
	for (size_t i = 0; i < MIN(vport->nr_tags, SPEC_TAGS); i++)
		if (begins_with(vport->tags[i].key, OWN_PREFIX) &&
		    !streq(vport->tags[i].key, ORIGINAL_TAG))
			tags[stranger.nr_tags++] = vport->tags[i];
	return guest_escapes_denial(policy, &stranger, vport);
}

/* Gives the vport the rules of a quarantine, without the operator's exceptions. */
static void close_vport(struct policy_vport *vport)
{
	static const struct policy_tag closed = {POLICY_QUARANTINE, "closed"};
	static const struct policy_tag strict = {POLICY_QUARANTINE, QUARANTINE_STRICT};
	const char *own = tags_get(vport->tags, vport->nr_tags, POLICY_QUARANTINE);

	vport->tags = begins_with(own, QUARANTINE_STRICT) ? &strict : &closed;
	vport->nr_tags = 1;
}

/* Resolves the conflicts in a list of candidates. All addresses of a vport are ambiguous if its
 * liveness is below `least`, which thus decides whether stopped VMs keep theirs. */
static int resolve_listing(struct listing *listing, const struct policy *policy,
			   enum liveness least)
{
	size_t nr_prefixes = 0, nr_ambiguous = 0, most_ambiguous = 0, capacity;
	struct policy_prefix *prefixes;
	struct space_address *ambiguous;
	struct policy_vport *grown;
	int r;

	for (size_t i = 0; i < listing->nr; i++) {
		const struct policy_vport *vport = &listing->vports[i];

		nr_prefixes += vport->nr_prefixes;
		/* Upper bound: it takes two vports, or one trunk, to make an address ambiguous. */
		most_ambiguous += (nr_claims(vport) - 2) * (vport_nr_spaces(vport) > 1 ? 2 : 1);
	}
	most_ambiguous = most_ambiguous / 2 + 1;
	capacity = listing->nr + most_ambiguous;
	grown = realloc(listing->vports, capacity * sizeof(*grown) +
						 nr_prefixes * sizeof(*prefixes) +
						 most_ambiguous * sizeof(*ambiguous));
	if (!grown)
		return -ENOMEM;
	listing->vports = grown;
	prefixes = (struct policy_prefix *)(listing->vports + capacity);
	ambiguous = (struct space_address *)(prefixes + nr_prefixes);
	for (size_t i = 0; i < listing->nr; i++) {
		listing->candidates[i].vport = &listing->vports[i];
		candidate_check_grant(&listing->candidates[i], policy);
		listing->vports[i].ambiguous = listing->candidates[i].liveness < least;
		if (!vport_doubt(&listing->vports[i]))
			continue;
		listing->vports[i].ambiguous = true;
		if (!listing->candidates[i].remote)
			listing->candidates[i].blocked = doubt_closes(policy, &listing->vports[i]);
	}
	r = claims_resolve(policy, listing->candidates, listing->nr, ambiguous, &nr_ambiguous);
	for (size_t i = 0; i < listing->nr; i++)
		if (listing->candidates[i].blocked && !listing->candidates[i].remote)
			close_vport(&listing->vports[i]);
	if (r >= 0 && nr_prefixes)
		r = resolve_prefixes(listing, prefixes);
	if (r >= 0)
		yield_prefixes(listing);
	add_ambiguous(listing, ambiguous, nr_ambiguous);
	if (r < 0)
		return r;
	return 0;
}

int inventory_list(struct listing *listing, const struct policy *policy,
		   const struct vport_spec *const *specs, size_t nr_specs,
		   struct remote_vports *remote)
{
	int r = list_candidates(listing, specs, nr_specs, remote);

	if (r == 0)
		r = resolve_listing(listing, policy, LIVENESS_NO_DEVICE);
	if (r == 0 && remote->unknown)
		add_all_as_ambiguous(listing);
	return r;
}

/* ---- Outside dfwd ---------------------------------------------------------------------------- */

/* Encodes or decodes the parts of a remote vport that the analysis needs: its host, and the flags
 * by which conflicts are resolved. Its full JSON is included only if it has a grant (an operator's
 * approval of reserved names, tags or addresses) to be compared with. */
static void code_cluster_entry(struct codec *codec, struct remote_vport *entry)
{
	codec_string(codec, &entry->host);
	codec_bool(codec, entry->learned_stale);
	codec_bool(codec, entry->plain);
	codec_bool(codec, entry->duplicate_claim);
	codec_bool(codec, entry->over_quota);
	codec_bool(codec, entry->has_grant);
	if (!entry->has_grant)
		return;
	codec_string(codec, &entry->text);
	codec_set(codec, entry->decoded,
		  arena_take_json(codec->arena, json_loads(entry->text, 0, NULL)));
	codec_require(codec, entry->decoded);
}

static void code_candidate(struct codec *codec, struct candidate *candidate,
			   const struct policy_vport *vport)
{
	bool is_remote = candidate->remote;

	codec_require(codec, vport->nr_addresses <= DFW_VPORT_ADDRESSES &&
				     vport->nr_prefixes <= DFW_VPORT_ADDRESSES &&
				     vport->nr_spaces <= VPORT_SPACES);
	codec_new(codec, candidate->uuid, sizeof(candidate->entry->uuid));
	codec_bytes(codec, candidate->uuid, sizeof(candidate->entry->uuid));
	codec_string(codec, &candidate->share);
	codec_optional_string(codec, &candidate->vm);
	codec_optional_string(codec, &candidate->vm_id);
	codec_number(codec, candidate->epoch, UINT64_MAX);
	codec_number(codec, candidate->nr_learned, vport->nr_addresses);
	codec_number(codec, candidate->liveness, LIVENESS_DEVICE);
	if (!codec_optional(codec, candidate->entry))
		return;
	code_cluster_entry(codec, candidate->entry);
	codec_bool(codec, is_remote);
	if (codec->decoding && is_remote) {
		candidate->remote = candidate->entry;
		candidate->remote->vport = *vport;
		memcpy(candidate->remote->uuid, candidate->uuid, sizeof(candidate->remote->uuid));
	}
}

static void code_candidates(struct codec *codec, void *data)
{
	struct listing *listing = data;
	const struct policy_vport *vports = listing->vports;

	codec_vports(codec, &vports, &listing->nr);
	codec_set(codec, listing->vports, (struct policy_vport *)vports);
	codec_new(codec, listing->candidates, listing->nr);
	for (size_t i = 0; i < listing->nr; i++)
		code_candidate(codec, &listing->candidates[i], &vports[i]);
}

const char *inventory_pack(struct arena *arena, const struct vport_spec *const *specs,
			   size_t nr_specs, const struct remote_vports *remote)
{
	_cleanup_(listing_free) struct listing listing = {};
	_cleanup_(encoded_free) struct encoded message = {};

	if (list_candidates(&listing, specs, nr_specs, remote) < 0 ||
	    codec_encode(code_candidates, &listing, &message) < 0)
		out_of_memory();
	return json_string_value(arena_take_json(arena, encoded_to_text(&message)));
}

static int unpack_candidates(struct inventory *inventory, const char *text)
{
	_cleanup_(encoded_free) struct encoded message = {};

	if (!encoded_from_text(text, strlen(text), &message))
		return -EBADMSG;
	return codec_decode(code_candidates, &inventory->unresolved, &message, &inventory->arena,
			    MAX_UNPACKED_BYTES);
}

/* Returns a malloc'd copy of an array, which may be empty. */
static void *copy_of_array(const void *items, size_t nr, size_t item_bytes)
{
	void *copy = must_have(malloc(nr * item_bytes + 1));

	return nr ? memcpy(copy, items, nr * item_bytes) : copy;
}

/* Like inventory_for(), but always resolves the conflicts. `policy` may be NULL. */
static int resolve_inventory(const struct inventory *inventory, const struct policy *policy,
			     struct policy_vport **vports, size_t *nr)
{
	const struct listing *given = &inventory->unresolved;
	_cleanup_(listing_free) struct listing listing = {
		.vports = copy_of_array(given->vports, given->nr, sizeof(*given->vports)),
		.candidates =
			copy_of_array(given->candidates, given->nr, sizeof(*given->candidates)),
		.nr_candidates = given->nr,
		.nr = given->nr,
	};
	const enum liveness least = inventory->as_is ? LIVENESS_NO_DEVICE : LIVENESS_VM_STOPPED;
	const int r = resolve_listing(&listing, policy, least);

	for (size_t i = 0; i < listing.nr_candidates; i++)
		listing.vports[i].here = !vport_is_machine(&listing.vports[i]);
	*vports = TAKE_PTR(listing.vports);
	*nr = listing.nr;
	return r;
}

int inventory_read(struct inventory *inventory, const json_t *answer)
{
	int r;

	*inventory = (struct inventory){.management =
						json_incref(json_object_get(answer, "management"))};
	r = unpack_candidates(inventory, json_text_or(answer, "vports", ""));
	if (r == 0)
		r = record_decode(string_map, json_object_get(answer, "modes"), &inventory->arena,
				  &inventory->modes);
	if (r < 0)
		return r;
	return inventory_complete(inventory);
}

void inventory_reserve(struct inventory *inventory, size_t nr)
{
	*inventory = (struct inventory){};
	inventory->unresolved.vports = arena_new(&inventory->arena, struct policy_vport, nr);
	inventory->unresolved.candidates = arena_new(&inventory->arena, struct candidate, nr);
}

static void add_copy(struct inventory *inventory, struct policy_vport vport,
		     struct candidate candidate)
{
	struct listing *all = &inventory->unresolved;
	struct listing given = {.vports = &vport, .candidates = &candidate, .nr = 1}, copy = {};
	_cleanup_(encoded_free) struct encoded message = {};

	if (codec_encode(code_candidates, &given, &message) < 0 ||
	    codec_decode(code_candidates, &copy, &message, &inventory->arena, SIZE_MAX) < 0)
		out_of_memory();
	all->vports[all->nr] = copy.vports[0];
	all->candidates[all->nr++] = copy.candidates[0];
}

void inventory_add(struct inventory *inventory, const struct vport_spec *spec)
{
	add_copy(inventory, vport_of_spec(spec), local_candidate(spec, NULL));
}

void inventory_add_machine(struct inventory *inventory, const struct machine *machine)
{
	_cleanup_free_ struct remote_vport *member = machine_as_remote(machine);

	add_copy(inventory, member->vport, remote_candidate(member));
}

int inventory_complete(struct inventory *inventory)
{
	inventory->nr = inventory->unresolved.nr;
	for (size_t i = 0; i < inventory->nr; i++)
		if (inventory->unresolved.candidates[i].liveness == LIVENESS_VM_STOPPED)
			inventory->any_stopped = true;
	return resolve_inventory(inventory, NULL, &inventory->vports,
				 &inventory->nr_with_ambiguous);
}

void inventory_free(struct inventory *inventory)
{
	free(inventory->vports);
	arena_free(&inventory->arena);
	json_decref(inventory->management);
	group_members_close(&inventory->members);
}

struct vm_nic inventory_nic(struct arena *arena, const struct inventory *inventory, size_t i)
{
	const struct listing *listing = &inventory->unresolved;
	const struct vm_nic nic = {.vport = listing->vports[i].name,
				   .vm = listing->candidates[i].vm,
				   .vm_id = listing->candidates[i].vm_id};

	if (name_is_machine(nic.vport)) {
		const char *name = arena_strdup(arena, nic.vport);

		return (struct vm_nic){name, name, name, .vm_id = name};
	}
	return vm_nic_complete(arena, nic);
}

int inventory_for(const struct inventory *inventory, const struct policy *policy,
		  struct policy_vport **vports, size_t *nr)
{
	if (inventory->as_is || policy_group(policy, POLICY_RESERVED))
		return resolve_inventory(inventory, policy, vports, nr);
	*nr = inventory->nr_with_ambiguous;
	*vports = copy_of_array(inventory->vports, *nr, sizeof(**vports));
	return 0;
}

void inventory_change_tags(struct arena *arena, struct policy_vport *vport,
			   const struct string_map *changes)
{
	_cleanup_dict_ struct string_set changed = {};
	LIST_OF(struct policy_tag) tags = {};

	for (size_t i = changes->nr; i-- > 0;) {
		const struct string_entry *change = &changes->items[i];

		if (string_set_add(&changed, change->key) && change->value)
			*list_push(arena, &tags) = (struct policy_tag){change->key, change->value};
	}
	for (size_t i = 0; i < vport->nr_tags; i++)
		if (!dict_has(&changed, vport->tags[i].key))
			*list_push(arena, &tags) = vport->tags[i];
	vport->tags = tags.items;
	vport->nr_tags = tags.nr;
}

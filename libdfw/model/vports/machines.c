// SPDX-License-Identifier: GPL-2.0
/* Checks the records of machines outside, and turns them into input for the compiler. */
#include "libdfw/model/vports/machines.h"
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/sorted.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/vports/vport.h"
#include "policy/language/model.h"

#define LETTERS_AND_DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

RECORD_DEFINE(machine, MACHINE_FIELDS);
RECORD_DEFINE(machine_change, MACHINE_CHANGE_FIELDS);

/* ---- One machine ----------------------------------------------------------------------------- */

static int check_machine_name(const char *name)
{
	const size_t length = strlen(name);

	if (length && length <= MACHINE_NAME_MAX && strchr(LETTERS_AND_DIGITS, name[0]) &&
	    strspn(name, LETTERS_AND_DIGITS "._-:") == length)
		return 0;
	return fail_invalid("a name begins with a letter or a digit, and has at most %zu letters, "
			    "digits, '.', '_', '-' and ':'",
			    MACHINE_NAME_MAX);
}

static int check_machine_addresses(const struct string_list *ips)
{
	struct dfw_addr addresses[DFW_VPORT_ADDRESSES];

	if (!ips->nr || ips->nr > DFW_VPORT_ADDRESSES)
		return fail_invalid("it needs 1 to %d IP addresses", DFW_VPORT_ADDRESSES);
	for (size_t i = 0; i < ips->nr; i++) {
		if (addr_parse(ips->items[i], &addresses[i]) < 0 || !addr_is_unicast(&addresses[i]))
			return fail_invalid("\"%.64s\" is not a single unicast address",
					    ips->items[i]);
		if (addr_listed(addresses, i, &addresses[i]))
			return fail_invalid("address %s is given twice", ips->items[i]);
	}
	return 0;
}

static int check_machine_network(const char *network)
{
	if (!network)
		return 0;
	if (!policy_network_valid(network))
		return fail_invalid("\"%.80s\" is not the name of a network", network);
	if (network_is_in(network, NETWORK_LOCAL))
		return fail_invalid("network %s exists only within a host", network);
	return 0;
}

/* Tags have the same syntax as those of a vport. */
static int check_machine_tags(const struct string_map *tags)
{
	_cleanup_spec_ struct vport_spec *spec = must_have(calloc(1, sizeof(*spec)));

	list_for_each (tag, tags) {
		const int r = spec_add_tag(spec, tag->key, tag->value);

		if (r < 0)
			return r;
		if (begins_with(tag->key, OWN_PREFIX))
			return fail_invalid("tag %s: keys that begin with " OWN_PREFIX
					    " belong to dfw itself",
					    tag->key);
	}
	return 0;
}

static int check_machine_size(const struct machine *machine)
{
	_cleanup_json_ json_t *json = record_encode(machine, machine);

	if (json_dumpb(json, NULL, 0, JSON_COMPACT) > MACHINE_MAX_BYTES)
		return fail_invalid("its tags and addresses take more than %d bytes",
				    MACHINE_MAX_BYTES);
	return 0;
}

int machine_check(const struct machine *machine)
{
	int r = check_machine_name(machine->name);

	if (r == 0)
		r = check_machine_addresses(&machine->ips);
	if (r == 0)
		r = check_machine_network(machine->network);
	if (r == 0)
		r = check_machine_tags(&machine->tags);
	if (r == 0)
		r = check_machine_size(machine);
	if (r < 0)
		return fail_invalid("machine \"%.80s\": %s", machine->name, failure_text(r));
	return 0;
}

const char *machine_plain_name(const char *name)
{
	if (name_is_machine(name))
		return name + strlen(POLICY_MACHINE);
	return name;
}

const char *machine_spell_address(struct arena *arena, const char *text)
{
	struct dfw_addr address;

	if (addr_parse(text, &address) < 0)
		return text;
	return addr_format(&address, arena_alloc(arena, ADDR_TEXT_LEN));
}

void machine_uuid(const char *name, uint8_t uuid[16])
{
	uint64_t hashes[2] = {1, 2};

	hash_bytes_both(hashes, name, strlen(name));
	memcpy(uuid, hashes, sizeof(hashes));
	/* Clear the version of RFC 9562, which is 4 for a vport. */
	uuid[6] &= 0x0f;
}

struct policy_vport machine_as_vport(struct arena *arena, const struct machine *machine)
{
	struct dfw_addr *addresses = arena_new(arena, struct dfw_addr, machine->ips.nr);
	struct policy_tag *tags = arena_new(arena, struct policy_tag, machine->tags.nr);
	struct policy_vport vport = {
		.name = arena_printf(arena, POLICY_MACHINE "%s", machine->name),
		.tags = tags,
		.addresses = addresses,
	};

	list_for_each (ip, &machine->ips)
		addr_parse(*ip, &addresses[vport.nr_addresses++]);
	list_for_each (tag, &machine->tags)
		tags[vport.nr_tags++] = (struct policy_tag){tag->key, tag->value};
	if (machine->network) {
		const uint64_t space = network_space(machine->network, NULL);
		struct policy_network network = {};

		snprintf(network.name, sizeof(network.name), "%s", machine->network);
		vport.networks = arena_copy(arena, &network, sizeof(network));
		vport.nr_networks = 1;
		if (space != DFW_SPACE_DEFAULT) {
			vport.spaces = arena_copy(arena, &space, sizeof(space));
			vport.nr_spaces = 1;
		}
	}
	return vport;
}

/* ---- Lists ----------------------------------------------------------------------------------- */

const struct machine *machine_list_find(const struct machine_list *list, const char *name)
{
	const size_t at = LOWER_BOUND(i, 0, list->nr, strcmp(list->items[i].name, name) < 0);

	if (at == list->nr || !streq(list->items[at].name, name))
		return NULL;
	return &list->items[at];
}

static int compare_machine_names(const void *a, const void *b)
{
	const struct machine *left = a, *right = b;

	return strcmp(left->name, right->name);
}

struct machine_list machine_list_after(struct arena *arena, const struct machine_list *list,
				       const struct machine_change_list *changes)
{
	_cleanup_dict_ struct string_set changed = {};
	struct machine_list after = {};

	list_for_each (change, changes)
		if (string_set_add(&changed, change->name) && change->after)
			*list_push(arena, &after) = *change->after;
	list_for_each (machine, list)
		if (!dict_has(&changed, machine->name))
			*list_push(arena, &after) = *machine;
	list_sort(&after, compare_machine_names);
	return after;
}

struct machine_change_list machine_list_compare(struct arena *arena,
						const struct machine_list *before,
						const struct machine_list *after)
{
	struct machine_change_list changes = {};

	list_for_each (old, before)
		if (!machine_list_find(after, old->name))
			*list_push(arena, &changes) = (struct machine_change){old->name, old, NULL};
	list_for_each (new, after) {
		struct machine *old = (struct machine *)machine_list_find(before, new->name);

		if (!old || !record_equal(machine, old, new))
			*list_push(arena, &changes) = (struct machine_change){new->name, old, new};
	}
	return changes;
}

/* ---- The set --------------------------------------------------------------------------------- */

static void add_to_machine_set(struct machine_set *set, const struct machine *machine)
{
	const struct policy_vport vport = machine_as_vport(&set->arena, machine);
	struct remote_vport *new =
		arena_alloc(&set->arena, sizeof(*new) + nr_claims(&vport) * sizeof(*new->keys));

	new->host = "";
	new->share = "";
	new->liveness = LIVENESS_DEVICE;
	new->vport = vport;
	machine_uuid(machine->name, new->uuid);
	claim_index_add(&set->index, new->keys, claims_of_vport(&vport, new->uuid, new, new->keys));
	*list_push(&set->arena, &set->vports) = new;
}

struct machine_set *machine_set_new(const struct machine_list *list)
{
	struct machine_set *set = must_have(calloc(1, sizeof(*set)));

	record_copy(machine_list, &set->arena, &set->records, list);
	list_for_each (machine, &set->records)
		add_to_machine_set(set, machine);
	return set;
}

void machine_set_free(struct machine_set *set)
{
	if (!set)
		return;
	list_for_each (one, &set->vports)
		claim_index_remove(&set->index, (*one)->keys, nr_claims(&(*one)->vport));
	arena_free(&set->arena);
	free(set);
}

size_t machine_set_size(const struct machine_set *set)
{
	return set ? set->vports.nr : 0;
}

struct remote_vport *machine_set_find(const struct machine_set *set, const uint8_t uuid[16])
{
	struct claim_search search = {.key = claim_of_uuid(uuid)};

	if (!set)
		return NULL;
	return claim_index_next(&set->index, &search);
}

const struct remote_vport *machine_set_owner(const struct machine_set *set, uint64_t space,
					     const struct dfw_addr *address)
{
	struct claim_search search = {.key = claim_of_prefix(space, address, DFW_ADDR_BITS)};

	if (!set)
		return NULL;
	return claim_index_next(&set->index, &search);
}

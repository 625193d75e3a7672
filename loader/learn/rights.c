// SPDX-License-Identifier: GPL-2.0
/* Keeps the rights to privileged addresses in the records of VMs, and weighs claims by them. */
#include <time.h>

#include "common/base/json.h"
#include "libdfw/model/vports/packed_tags.h"
#include "libdfw/store/vm_facts.h"
#include "loader/learn/failover.h"
#include "loader/learn/holdings.h"
#include "loader/learn/questions.h"
#include "loader/learn/rights.h"
#include "loader/learn/standby.h"
#include "loader/learn/vouchers.h"
#include "loader/realise/save.h"
#include "loader/vms/originals.h"
#include "loader/vms/vm_records.h"

/* The values of `held`. The first four say how the VM has got the address. */
#define HELD_LEASED  "leased"
#define HELD_VOUCHED "vouched"
#define HELD_ALLOWED "allowed"
#define HELD_USED    "used"
#define HELD_STANDBY "standby"
#define HELD_UNTIL   "standby until " /* and a time: nobody has the address */

constexpr long long UNUSED_SECONDS = 86400; /* how long a service may be down altogether */
constexpr size_t REVIEWS_PER_SECOND = 64;

/* A vport of any host that has learned addresses. */
struct address_holder {
	struct policy_vport vport;
	const struct vport *local;	   /* either this */
	const struct remote_vport *remote; /* or this */
};

struct address_holders {
	LIST_OF(struct address_holder);
};

/* One address at one vport. */
struct right_case {
	const struct learn *learn;
	struct arena *arena;
	const struct vport *vport;
	struct policy_vport own;
	struct dfw_addr address;
	const char *key;
	const char *recorded; /* its value in the record, or nullptr */

	/* What the other vports that have learned the address are to this one: */
	bool has_own_holder, has_running_own_holder; /* a vport of the same VM */
	bool has_master, has_vouched_master;	     /* one from which it may fail over */
	bool has_stranger, has_running_stranger;
};

static const char *held_value(const json_t *record, const char *key)
{
	return json_text(json_object_get(record, "held"), key);
}

static bool is_of_standby(const char *value)
{
	return value && begins_with(value, HELD_STANDBY);
}

/* ---- Other holders --------------------------------------------------------------------------- */

static bool holder_runs(const struct address_holder *holder)
{
	if (holder->local)
		return holder->local->ifindex && !holder->local->spec->no_carrier;
	return holder->remote->liveness == LIVENESS_DEVICE && !holder->remote->lost;
}

/* All NICs of a VM must come to the same result, or they would change its record by turns. */
static bool is_master_of_vm(const struct right_case *one, const struct policy_vport *holder)
{
	const struct realised *realised = one->learn->realised;

	EACH_SIBLING (one->learn->vports, one->vport, sibling) {
		const struct policy_vport standby = vport_of_spec(sibling->spec);

		if (failover_allows(realised, holder, &standby, &one->address))
			return true;
	}
	return failover_allows(realised, holder, &one->own, &one->address);
}

static void weigh_holder(struct right_case *one, const struct address_holder *holder)
{
	const struct vport_spec *spec = one->vport->spec;
	const json_t *record;
	struct vm_nic nic;
	const char *value;

	if (holder->local) {
		nic = vm_nic_of_spec(one->arena, holder->local->spec);
		record = holder->local->spec->record;
	} else {
		nic = remote_vport_nic(one->arena, holder->remote);
		record = json_object_get(remote_vport_json(holder->remote), "record");
	}
	value = held_value(record, one->key);
	if (streq(nic.vm_id, vm_nic_of_spec(one->arena, spec).vm_id)) {
		one->has_own_holder = true;
		one->has_running_own_holder |= holder_runs(holder);
	} else if (!streq(value, HELD_LEASED) && is_master_of_vm(one, &holder->vport)) {
		one->has_master = true;
		one->has_vouched_master |= streq(value, HELD_VOUCHED) || streq(value, HELD_ALLOWED);
	} else {
		one->has_stranger = true;
		one->has_running_stranger |= holder_runs(holder);
	}
}

static bool may_hold(const struct remote_vport *remote)
{
	return remote->vport.nr_learned && !remote->is_host && !remote->revoked &&
	       remote->liveness != LIVENESS_ENDED;
}

static void weigh_remote_holders(struct right_case *one, uint64_t space)
{
	struct claim_search search = {.key = claim_of_prefix(space, &one->address, DFW_ADDR_BITS)};
	const struct remote_vport *other;

	while ((other = claim_index_next(&one->learn->realised->remote.index, &search)))
		if (search.found->bits == DFW_ADDR_BITS && may_hold(other) &&
		    memcmp(other->uuid, one->vport->spec->uuid, sizeof(other->uuid)) != 0)
			weigh_holder(one, &(struct address_holder){other->vport, .remote = other});
}

static struct right_case open_case(const struct learn *learn, struct arena *arena,
				   const struct vport *vport, const struct dfw_addr *address)
{
	struct right_case one = {.learn = learn,
				 .arena = arena,
				 .vport = vport,
				 .own = vport_of_spec(vport->spec),
				 .address = *address};

	one.key = vm_held_key(arena, vport->spec, address);
	one.recorded = held_value(vport->spec->record, one.key);
	for (size_t i = 0; i < learn->vports->nr; i++) {
		const struct vport *other = learn->vports->list[i];

		if (other != vport && vm_has_learned(other->spec, address) &&
		    specs_meet(other->spec, vport->spec))
			weigh_holder(&one, &(struct address_holder){vport_of_spec(other->spec),
								    .local = other});
	}
	for (size_t i = 0; i < vport_nr_spaces(&one.own); i++)
		weigh_remote_holders(&one, vport_space(&one.own, i));
	return one;
}

/* ---- Addresses that the vport lacks ---------------------------------------------------------- */

/* An address that its application has given up must not stay at its disposal for good. */
static const char *await_service(const struct right_case *one)
{
	const long long now = time(nullptr);

	if (!begins_with(one->recorded, HELD_UNTIL))
		return arena_printf(one->arena, HELD_UNTIL "%lld", now + UNUSED_SECONDS);
	if (now < strtoll(one->recorded + strlen(HELD_UNTIL), nullptr, 10))
		return one->recorded;
	return nullptr;
}

/* Returns the value that the record is to have, or nullptr if the VM has no right. */
static const char *remaining_right(const struct right_case *one)
{
	if (one->has_own_holder)
		return one->recorded;
	if (one->has_running_stranger)
		return nullptr;
	if (one->has_master)
		return HELD_STANDBY;
	if (is_of_standby(one->recorded) && one->has_stranger)
		return nullptr;
	if (is_of_standby(one->recorded))
		return await_service(one);
	if (!one->recorded || !holdings_have_ended(one->vport, &one->address))
		return one->recorded;
	if (!streq(one->recorded, HELD_LEASED) &&
	    standby_is_service_address(&one->own, &one->address))
		return await_service(one);
	return nullptr;
}

enum right rights_of_claim(const struct learn *learn, const struct claim *claim)
{
	_cleanup_arena_ struct arena arena = {};
	const struct vport *vport = claimant(learn, claim);
	const struct right_case one = open_case(learn, &arena, vport, &claim->address);
	const char *value = remaining_right(&one);

	if (!value || one.has_running_own_holder ||
	    (is_of_standby(value) && spec_is_quarantined(vport->spec)))
		return RIGHT_NONE;
	if (one.has_vouched_master || streq(value, HELD_VOUCHED) || streq(value, HELD_LEASED))
		return RIGHT_VOUCHED;
	return RIGHT_UNVOUCHED;
}

/* ---- Learned addresses ----------------------------------------------------------------------- */

/* Returns the value of `held` for a learned address. */
static const char *held_as(struct vport *vport, const struct dfw_addr *address)
{
	_cleanup_arena_ struct arena arena = {};
	const struct vport_spec *spec = vport->spec;
	const char *recorded = held_value(spec->record, vm_held_key(&arena, spec, address));

	if (!spec_is_vouched(spec, address))
		return spec_is_allowed(spec, address) ? HELD_ALLOWED : HELD_USED;
	if (holdings_find(vport, address)->has_lease || streq(recorded, HELD_LEASED))
		return HELD_LEASED;
	return HELD_VOUCHED;
}

static bool is_privileged(const struct learn *learn, struct vport *vport,
			  const struct dfw_addr *address)
{
	return privileges_on_link(learn->privileges, vport, holdings_find(vport, address)->vlan,
				  address, nullptr);
}

bool rights_lack_standby(const struct learn *learn, struct vport *vport,
			 const struct dfw_addr *address)
{
	const struct policy_vport own = vport_of_spec(vport->spec);

	if (!vport->ifindex || spec_is_quarantined(vport->spec) ||
	    dfw_vport_monitors(&vport->config, monotonic_ns()))
		return false;
	if (!standby_is_service_address(&own, address) ||
	    vouchers_derive_from_mac(vport->spec, address) ||
	    streq(held_as(vport, address), HELD_LEASED))
		return false;
	return is_privileged(learn, vport, address) &&
	       !failover_has_standby(learn->realised, vport, address);
}

/* ---- Reviews --------------------------------------------------------------------------------- */

struct rights_review {
	struct learn *learn;
	struct arena *arena;
	struct address_holders masters; /* see find_masters() */
	bool has_masters;
};

static void add_if_master(struct rights_review *review, struct address_holder holder)
{
	const struct policy_vport *vport = &holder.vport;
	bool has_service = false;

	for (size_t i = vport->nr_addresses - vport->nr_learned; i < vport->nr_addresses; i++)
		has_service |= standby_is_service_address(vport, &vport->addresses[i]);
	if (has_service && failover_application(vport))
		*list_push(review->arena, &review->masters) = holder;
}

/* Lists the vports of all hosts that have an application, and may have a service address. */
static const struct address_holders *find_masters(struct rights_review *review)
{
	const struct remote_vports *remote = &review->learn->realised->remote;
	const struct vports *vports = review->learn->vports;

	if (review->has_masters)
		return &review->masters;
	review->has_masters = true;
	for (size_t i = 0; i < vports->nr; i++)
		add_if_master(review, (struct address_holder){vport_of_spec(vports->list[i]->spec),
							      .local = vports->list[i]});
	for (size_t i = 0; i < remote->nr; i++)
		if (may_hold(remote->list[i]))
			add_if_master(review, (struct address_holder){remote->list[i]->vport,
								      .remote = remote->list[i]});
	return &review->masters;
}

static void put_right(struct arena *arena, struct string_map *held, const char *key,
		      const char *value)
{
	if (held->nr < DFW_VPORT_ADDRESSES || string_map_get(held, key))
		settings_put(arena, held, key, value);
}

static void review_lacking(struct rights_review *review, struct rights_change *change,
			   const struct dfw_addr *address)
{
	const struct right_case one =
		open_case(review->learn, review->arena, change->vport, address);

	put_right(review->arena, &change->held, one.key, remaining_right(&one));
}

static void review_recorded(struct rights_review *review, struct rights_change *change,
			    const char *key)
{
	const struct vport_spec *spec = change->vport->spec;
	struct dfw_addr address;

	/* Another NIC of the VM may be in another network. */
	if (vm_held_address(key, &address) < 0 ||
	    !streq(vm_held_key(review->arena, spec, &address), key))
		return;
	if (!spec_has(spec, &address))
		review_lacking(review, change, &address);
	else if (!spec_has_learned(spec, &address))
		put_right(review->arena, &change->held, key, nullptr);
}

static void review_learned(struct rights_review *review, struct rights_change *change,
			   const struct dfw_addr *address)
{
	struct vport *vport = change->vport;

	if (holdings_are_recorded(vport->spec, address) || spec_is_allowed(vport->spec, address) ||
	    is_privileged(review->learn, vport, address))
		put_right(review->arena, &change->held,
			  vm_held_key(review->arena, vport->spec, address),
			  held_as(vport, address));
}

static void review_as_standby(struct rights_review *review, struct rights_change *change,
			      const struct policy_vport *master)
{
	const struct vport *vport = change->vport;

	for (size_t i = master->nr_addresses - master->nr_learned; i < master->nr_addresses; i++) {
		const struct dfw_addr *address = &master->addresses[i];

		if (!spec_has(vport->spec, address) &&
		    standby_is_service_address(master, address) &&
		    privileges_find(review->learn->privileges, vport, address) &&
		    !holdings_are_recorded(vport->spec, address))
			review_lacking(review, change, address);
	}
}

/* Returns whether change->held differs from the record. */
static bool review_vport(struct rights_review *review, struct rights_change *change)
{
	const struct vport_spec *spec = change->vport->spec;
	const struct policy_vport own = vport_of_spec(spec);
	const char *application = failover_application(&own);
	struct string_map before;

	if (record_decode(string_map, json_object_get(spec->record, "held"), review->arena,
			  &before) < 0)
		return false;
	list_for_each (entry, &before)
		*list_push(review->arena, &change->held) = *entry;
	list_for_each (entry, &before)
		review_recorded(review, change, entry->key);
	for (size_t i = 0; i < spec->nr_learned; i++)
		review_learned(review, change, &spec->learned[i]);
	if (application && spec->nr_learned) {
		const struct address_holders *masters = find_masters(review);

		list_for_each (master, masters)
			if (streq(failover_application(&master->vport), application))
				review_as_standby(review, change, &master->vport);
	}
	return !record_equal(string_map, &before, &change->held);
}

/* The vport of a VM that runs elsewhere, or migrates, knows nothing about its addresses. A
 * quarantined one leaves them to others, but is to get them back. One that borrows another's
 * settings has no rights of its own. */
static bool may_record(const struct vport *vport)
{
	return vport && vport->ifindex && vport_speaks_for_vm(vport) && !vport->spec->leaving &&
	       !(vport->config.flags & DFW_VPORT_HELD) && !spec_is_quarantined(vport->spec) &&
	       spec_has_vm_facts(vport->spec) && !original_may_change(vport->spec);
}

struct rights_changes rights_review(struct learn *learn, struct arena *arena)
{
	const uint32_t revision = learn->realised->revision.revision;
	struct rights_review review = {.learn = learn, .arena = arena};
	struct rights_changes changes = {};
	size_t nr_reviewed = 0;

	if (!learn->rights.slots_left &&
	    (learn->rights.is_due || learn->rights.revision != revision)) {
		learn->rights.revision = revision;
		learn->rights.is_due = false;
		learn->rights.slots_left = DFW_MAX_VPORTS;
	}
	while (learn->rights.slots_left && nr_reviewed < REVIEWS_PER_SECOND) {
		struct rights_change change = {
			.vport = learn->vports->slots[--learn->rights.slots_left]};

		if (!may_record(change.vport))
			continue;
		nr_reviewed++;
		if (review_vport(&review, &change))
			*list_push(arena, &changes) = change;
	}
	return changes;
}

/* ---- Changes --------------------------------------------------------------------------------- */

/* Returns the spec with this record of its VM, or nullptr if it has no room for that. */
static struct vport_spec *derive_with(const struct learn *learn, const struct vport_spec *old,
				      const struct vm_record *vm)
{
	_cleanup_spec_ struct vport_spec *spec = spec_copy(old);
	_cleanup_arena_ struct arena arena = {};
	struct vm_record record = vm_record_of(&arena, spec);

	vm_record_join(&arena, &record, vm);
	if (vm_record_derive(&record, nullptr, vm_record_derivation(spec), spec) < 0 ||
	    !spec_has_settings_of(spec, old))
		return nullptr;
	if (*learn->cluster_member && !spec_entry_fits(spec))
		return nullptr;
	return TAKE_PTR(spec);
}

static struct vm_vports find_nics(const struct learn *learn, struct arena *arena, const char *vm_id)
{
	struct vm_vports nics = {};

	for (size_t i = 0; i < learn->vports->nr; i++) {
		struct vport *vport = learn->vports->list[i];

		if (spec_has_vm_facts(vport->spec) && vport_speaks_for_vm(vport) &&
		    streq(vm_nic_of_spec(arena, vport->spec).vm_id, vm_id))
			*list_push(arena, &nics) = vport;
	}
	return nics;
}

bool rights_apply(struct learn *learn, struct wanted *wanted, const struct rights_change *change)
{
	_cleanup_arena_ struct arena arena = {};
	struct db *db = learn->realised->instance->db;
	const char *vm_id = vm_nic_of_spec(&arena, change->vport->spec).vm_id;
	const struct vm_vports nics = find_nics(learn, &arena, vm_id);
	struct vm_record vm = vm_record_of_vports(&arena, &nics);
	bool has_changed = false;

	/* Tenants can make guests at will, and must leave room for the operator's records. */
	if (!vm.version && saved_facts_count(db) > INVENTORY_RECORDS_MAX / 2)
		return false;
	vm.held = change->held;
	vm_record_advance(&vm, vm_facts_last_since(db, vm_id));
	list_for_each (nic, &nics) {
		struct wanted_vport *next = wanted_find(wanted, (*nic)->spec->name);
		_cleanup_spec_ struct vport_spec *spec = derive_with(learn, (*nic)->spec, &vm);

		if (!next || !spec)
			continue;
		spec_take_record(wanted_change(next), spec);
		has_changed = true;
	}
	/* The changes of two NICs replace each other, so the next round repeats the earlier one. */
	learn->rights.is_due |= has_changed;
	return has_changed;
}

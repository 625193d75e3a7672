// SPDX-License-Identifier: GPL-2.0
/* Learns a vport's IP addresses from its traffic, after probing for other owners.
 *
 * A claim is a VM's use of an address, or its probe for one, that awaits this decision. A trunk,
 * which is a vport with several VLANs, may be in several address spaces. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "loader/realise/save.h"
#include "common/base/addr.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/packed_tags.h"
#include "libdfw/pins/view_pins.h"
#include "libdfw/model/vports/machines.h"
#include "loader/learn/learn.h"
#include "loader/kernel/ask.h"
#include "loader/kernel/maps.h"
#include "loader/realise/realise.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "common/base/clock.h"

#define WAIT_NS	    (10 * SECOND_NS) /* pause after a failure, since each try compiles the policy */
#define ANSWER_NS   (SECOND_NS / 4)  /* time for an address's owner to answer */
#define CLAIMS_EACH 64		     /* pending claims per vport, so that no VM crowds out others */
/* How long a client may probe for duplicates of its new address (RFC 5227 1.1). */
#define PROBING_NS (15 * SECOND_NS)
/* Time that a VM gets to confirm that it still uses a learned address. */
#define UNCONFIRMED_NS (2 * SECOND_NS)
/* The same if another host's vport has learned it, too: until then no allowance matches it. */
#define FAILOVER_NS (SECOND_NS * 6 / 10)
#define REVIEW_NS   (SECOND_NS / 5) /* the interval of reviews while an address is unsettled */
#define PENDING_NS  SECOND_NS	    /* time for a learned address to reach the other hosts */
#define RETRY_NS    (SECOND_NS / 2) /* time for the previous master to give an address up */
/* When an IPv6 address is ready after its probe: one second (RFC 4862 5.4), and a margin. */
#define TENTATIVE_NS (SECOND_NS * 5 / 4)
/* How long a VM may be silent about an address that another host's vport has, too. */
#define CONTESTED_NS (8 * SECOND_NS)
#define MOVES_MAX    5 /* moves of an address per MOVES_NS, as for MACs in RFC 7432 15.1 */
#define MOVES_NS     (180 * SECOND_NS)
#define HOLD_NS	     (SECOND_NS * 5 / 2) /* the least time between further moves */
#define SEARCHES     2	/* rounds over a trunk's VLANs: without probes, then with them */
#define SEARCH_VLANS 64 /* VLANs searched per second */

struct claim_decision {
	enum claim_outcome outcome;
	char owner[DFW_VPORT_NAME_LEN]; /* the other vport that has or had the address */
	bool is_reserved;
	bool owner_is_sibling;
};

static bool same_address(const struct dfw_addr *a, const struct dfw_addr *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

static bool guards_addresses(const struct vport *vport)
{
	return vport->config.profile.flags & DFW_PROFILE_GUARD_ADDRESS;
}

/* Pairs the address with the address space of this VLAN of the vport. */
static struct space_address address_on(const struct vport *vport, uint16_t vlan,
				       const struct dfw_addr *address)
{
	return (struct space_address){*address, dfw_space_of(&vport->config.spaces, vlan)};
}

/* ---- Probes ---------------------------------------------------------------------------------- */

static void set_probe(const struct object *object, uint32_t slot, const struct dfw_addr *address,
		      uint32_t which, uint64_t state)
{
	const struct dfw_probe_key key = {.address = *address, .slot = slot, .kind = which};
	int r = map_put(object->probes, &key, &state);

	if (r < 0)
		log_errno(r, "cannot record a probe for an address");
}

/* Returns the DFW_PROBE_* state of the probe for the claimed address, or 0 if there is no probe. */
static uint64_t read_probe(const struct object *object, const struct claim *claim)
{
	const struct dfw_probe_key key = {
		.address = claim->address, .slot = claim->slot, .kind = DFW_PROBE_OF_VM};
	uint64_t state;

	if (map_get(object->probes, &key, &state) == 0)
		return state;
	return 0;
}

/* Finds or creates the record of the address. */
static struct recent_address *recent_address(struct learn *learn, struct space_address address)
{
	char key[2 * sizeof(address) + 1];

	return dict_ensure(&learn->recent,
			   hex_format((const uint8_t *)&address, sizeof(address), key), free);
}

static void sweep_recent_addresses(struct learn *learn)
{
	const uint64_t now = monotonic_ns();

	dict_for_each (recent, &learn->recent) {
		const bool was_asked =
			now - MAX(recent->probed_ns, recent->answered_ns) < PROBING_NS;
		const bool has_moved = recent->nr_moves && now - recent->first_move_ns <= MOVES_NS;

		if (!was_asked && !has_moved)
			dict_remove(&learn->recent, dict_key(recent));
	}
}

/* Rate-limits the probes for an address. A host that is still doing duplicate address detection
 * could take a second probe for a conflict, and give its address up. */
static bool may_probe(struct learn *learn, struct space_address address)
{
	struct recent_address *asked = recent_address(learn, address);
	uint64_t now = monotonic_ns();

	if (asked->probed_ns && now - asked->probed_ns < PROBING_NS)
		return false;
	asked->probed_ns = now;
	return true;
}

/* Describes an ARP or ND query. `mac` is the VM's, or NULL if the query goes to the VM itself. */
static struct address_probe probe_of(const struct vport *vport, const struct dfw_addr *address,
				     uint16_t vlan, const uint8_t *mac)
{
	struct address_probe probe = {.reversed = vport->config.flags & DFW_VPORT_REVERSED,
				      .ifindex = vport->ifindex,
				      .vlan = vlan,
				      .address = *address};

	if (mac)
		memcpy(probe.mac, mac, sizeof(probe.mac));
	return probe;
}

/* Asks a vport's VM about one of its addresses, or about an address that it sends from. */
static void ask_vport(struct learn *learn, const struct vport *vport,
		      const struct dfw_addr *address, uint16_t vlan)
{
	struct address_probe probe = probe_of(vport, address, vlan, NULL);

	if (!vport->ifindex)
		return;
	probe.probes = may_probe(learn, address_on(vport, vlan, address));
	set_probe(learn->object, vport->slot, address, DFW_PROBE_TO_VM, DFW_PROBE_OPEN);
	if (ask_vm(&probe) < 0)
		log_debug("vport %s: cannot ask its VM for an address", vport->spec->name);
}

void learn_ask(struct learn *learn, const struct vport *vport, const struct dfw_addr *address)
{
	if (!spec_has(vport->spec, address))
		ask_vport(learn, vport, address, vlans_next(&vport->spec->vlans, 0));
}

/* ---- Learned addresses ----------------------------------------------------------------------- */

/* Finds or creates the state of a learned address. Those of former addresses stay for as long as
 * possible, since they tell `vport readiness` that the VM was entitled to them. */
static struct kept_address *find_kept_address(struct vport *vport, const struct dfw_addr *address)
{
	struct kept_address *unused = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++)
		if (same_address(&vport->kept[i].address, address))
			return &vport->kept[i];
	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++) {
		struct kept_address *kept = &vport->kept[i];

		if (!spec_has_learned(vport->spec, &kept->address) &&
		    (!unused || kept->kept_ns < unused->kept_ns))
			unused = kept;
	}
	/* A free entry exists: the array is as large as the limit of learned addresses. */
	*unused = (struct kept_address){.address = *address, .kept_ns = monotonic_ns()};
	return unused;
}

/* Whether the VM may still be probing its new address. A probe now would look like a conflict
 * (RFC 5227 2.1.1). */
static bool is_probing(const struct kept_address *kept)
{
	return kept->given_ns && monotonic_ns() - kept->given_ns < PROBING_NS;
}

/* A restart or a move loses the VLAN of a trunk's address. This asks the VM on the next few VLANs.
 * False: the VLAN is known, or the search is over. */
static bool search_vlans(struct learn *learn, const struct vport *vport, struct kept_address *kept)
{
	struct address_probe probe = probe_of(vport, &kept->address, 0, NULL);

	if (!vport->config.nr_vlans || !vport->ifindex || kept->searches == SEARCHES)
		return false;
	set_probe(learn->object, vport->slot, &kept->address, DFW_PROBE_TO_VM, DFW_PROBE_OPEN);
	probe.probes = kept->searches > 0;
	/* Most addresses are untagged, and an answer there ends the search at once. */
	if (!kept->vlan && ask_vm(&probe) < 0)
		log_debug("vport %s: cannot ask its VM for an address", vport->spec->name);
	for (int i = 0; i < SEARCH_VLANS; i++) {
		probe.vlan = kept->vlan = vlans_next(&vport->spec->vlans, kept->vlan);
		if (ask_vm(&probe) < 0)
			log_debug("vport %s: cannot ask its VM for an address", vport->spec->name);
		if (!kept->vlan) {
			kept->searches++;
			break;
		}
	}
	return true;
}

static void unconfirm(struct kept_address *kept)
{
	if (!kept->unconfirmed_ns && !is_probing(kept))
		kept->unconfirmed_ns = monotonic_ns();
}

/* Without guard-address, no other host contests a running VM's address: see decide(). So the
 * datapath must report when another station announces it, as after a failover of VRRP. */
static void listen_for_rivals(const struct learn *learn, const struct vport *vport,
			      const struct dfw_addr *address)
{
	if (!guards_addresses(vport))
		set_probe(learn->object, vport->slot, address, DFW_PROBE_OF_VM, DFW_PROBE_OPEN);
}

/* Returns whether a vport of another host has the address in this address space. Sets
 * kept->overruled if the address is configured there, and takes precedence over our learned one. A
 * migrating vport is in the remote list too, but does not conflict with itself. A removed one
 * claims nothing. */
static bool find_remote_claims(const struct realised *realised, const struct vport *vport,
			       uint64_t space, struct kept_address *kept)
{
	struct claim_search search = {.key = claim_of_prefix(space, &kept->address, DFW_ADDR_BITS)};
	const struct remote_vport *other;
	bool contested = false;

	while ((other = claim_index_next(&realised->remote.index, &search))) {
		if (other->liveness == LIVENESS_ENDED ||
		    memcmp(other->uuid, vport->spec->uuid, sizeof(other->uuid)) == 0)
			continue;
		for (size_t i = 0; i < other->vport.nr_addresses; i++) {
			const bool given = i < other->vport.nr_addresses - other->vport.nr_learned;

			if (!same_address(&other->vport.addresses[i], &kept->address))
				continue;
			kept->overruled |= given && remote_overrules(other, realised->policy);
			contested = true;
		}
	}
	return contested;
}

/* Handles a learned address that a vport of another host has, too. The local vport loses it if it
 * is configured on the other vport and takes precedence there. Otherwise the local VM must confirm
 * that it still uses the address. */
static void compare_with_remote(const struct realised *realised, const struct vport *vport,
				struct kept_address *kept)
{
	const struct policy_vport own = vport_of_spec(vport->spec);
	bool contested = false;

	kept->overruled = false;
	for (size_t i = 0; i < vport_nr_spaces(&own); i++)
		contested |= find_remote_claims(realised, vport, vport_space(&own, i), kept);
	if (contested && !kept->contested)
		unconfirm(kept);
	kept->contested = contested;
}

/* ---- Noting ---------------------------------------------------------------------------------- */

static struct claim *find_claim(struct learn *learn, uint32_t slot, const struct dfw_addr *address)
{
	for (size_t i = 0; i < learn->nr; i++)
		if (learn->claims[i].slot == slot &&
		    same_address(&learn->claims[i].address, address))
			return &learn->claims[i];
	return NULL;
}

static size_t count_claims(const struct learn *learn, uint32_t slot)
{
	size_t nr = 0;

	for (size_t i = 0; i < learn->nr; i++)
		if (learn->claims[i].slot == slot)
			nr++;
	return nr;
}

static void note_kept(struct learn *learn, struct vport *vport, const struct dfw_addr *address,
		      uint16_t vlan)
{
	if (spec_has_learned(vport->spec, address)) {
		struct kept_address *kept = find_kept_address(vport, address);

		kept->kept_ns = monotonic_ns();
		kept->unconfirmed_ns = kept->given_ns = 0;
		kept->vlan = vlan;
		kept->searches = SEARCHES;
		listen_for_rivals(learn, vport, address);
	}
	for (size_t i = 0; i < learn->nr; i++) {
		const struct vport *other = learn->vports->slots[learn->claims[i].slot];

		if (other && other != vport && same_address(&learn->claims[i].address, address) &&
		    specs_meet(other->spec, vport->spec))
			learn->claims[i].kept = true;
	}
}

static void ask_learner(struct learn *learn, struct vport *learner, struct claim *claim)
{
	const struct kept_address *kept = find_kept_address(learner, &claim->address);
	const bool searched = !learner->config.nr_vlans || kept->searches == SEARCHES;

	claim->has_learner = true;
	claim->leased |= is_probing(kept);
	claim->kept |= claim->leased;
	if (!claim->kept)
		ask_vport(learn, learner, &claim->address, searched ? kept->vlan : claim->vlan);
}

/* Checks whether another machine has the address. Probes the network, unless the VM has done so
 * itself. A vport that has learned the address is asked directly, since the probe may not reach
 * it. */
static void ask_others(struct learn *learn, const struct vport *vport, struct claim *claim)
{
	struct address_probe probe = probe_of(vport, &claim->address, claim->vlan, claim->mac);

	for (size_t i = 0; i < learn->vports->nr; i++) {
		struct vport *learner = learn->vports->list[i];

		if (learner != vport && spec_has_learned(learner->spec, &claim->address) &&
		    specs_meet(learner->spec, vport->spec) && !spec_is_host(learner->spec))
			ask_learner(learn, learner, claim);
	}
	if (claim->what == DFW_CLAIM_ASKED)
		return;
	probe.probes = may_probe(learn, address_on(vport, claim->vlan, &claim->address));
	if (ask_network(&probe) < 0)
		log_debug("vport %s: cannot ask the network for an address", vport->spec->name);
}

static void note_station(struct claim *claim, const uint8_t mac[6])
{
	for (size_t i = 0; i < claim->nr_stations; i++)
		if (memcmp(claim->stations[i], mac, sizeof(claim->stations[i])) == 0)
			return;
	if (claim->checking || claim->nr_stations == LEARN_STATIONS)
		claim->taken = true;
	else
		memcpy(claim->stations[claim->nr_stations++], mac, sizeof(claim->stations[0]));
}

/* Whether this is a second try, see retry_claim(), to which the owner has answered again. It must
 * not absorb a new announcement: the owner may have given the address up since. */
static bool is_failing_retry(struct learn *learn, const struct vport *vport,
			     const struct claim *claim)
{
	const struct recent_address *recent =
		recent_address(learn, address_on(vport, claim->vlan, &claim->address));

	return claim->kept && recent->retried_ns &&
	       monotonic_ns() - recent->retried_ns < RETRY_NS + 3 * ANSWER_NS;
}

static void note_claim(struct learn *learn, const struct vport *vport,
		       const struct dfw_event *event)
{
	struct claim *claim = find_claim(learn, event->slot, &event->key.local);
	const struct recent_address *asked;
	uint64_t now = monotonic_ns();

	if (claim && (claim->what == DFW_CLAIM_SENT || is_failing_retry(learn, vport, claim))) {
		*claim = learn->claims[--learn->nr];
	} else if (claim) {
		/* The VM had only probed for the address, and now uses it. */
		if (claim->what == DFW_CLAIM_ASKED)
			claim->what = event->reason;
		return;
	}
	if (learn->nr == LEARN_CLAIMS || count_claims(learn, event->slot) >= CLAIMS_EACH)
		return;
	/* The last quarter is reserved for vports that have no claim pending. */
	if (learn->nr >= LEARN_CLAIMS / 4 * 3 && count_claims(learn, event->slot) > 0)
		return;
	claim = &learn->claims[learn->nr++];
	*claim = (struct claim){
		.slot = event->slot,
		.vlan = event->key.vlan,
		.address = event->key.local,
		.what = event->reason,
		.due_ns = event->reason == DFW_CLAIM_FREE ? now : now + ANSWER_NS,
	};
	memcpy(claim->mac, event->mac, sizeof(claim->mac));
	/* Reuse a recent answer: some hosts answer only probes, and those are rate-limited. */
	asked = recent_address(learn, address_on(vport, claim->vlan, &claim->address));
	if (asked->answered_ns && now - asked->answered_ns < PROBING_NS)
		note_station(claim, asked->station);
	if (event->reason != DFW_CLAIM_FREE)
		ask_others(learn, vport, claim);
}

/* During a migration, the vport also hears its own VM on the other host. */
static bool is_from_rival(const struct vport *vport, const struct dfw_event *event)
{
	if (guards_addresses(vport) || vport->config.flags & DFW_VPORT_HELD)
		return false;
	for (uint32_t i = 0; i < vport->config.nr_macs; i++)
		if (memcmp(vport->config.macs[i].bytes, event->mac, sizeof(event->mac)) == 0)
			return false;
	return spec_has_learned(vport->spec, &event->key.local);
}

/* Whether the MAC is that of another NIC of the vport's VM. Linux answers ARP for each of its
 * addresses on all NICs, so such an answer does not come from another owner. */
static bool is_sibling_mac(const struct learn *learn, const struct vport *vport,
			   const uint8_t mac[6])
{
	const struct vport *other = vport;

	for (int i = 0; i < DFW_MAX_SIBLINGS && other->config.next_sibling; i++) {
		other = learn->vports->slots[other->config.next_sibling - 1];
		if (!other || other == vport)
			return false;
		if (other->spec->nr_macs && spec_takes_mac(other->spec, mac))
			return true;
	}
	return false;
}

static void note_sent(struct learn *learn, const struct vport *vport, const struct dfw_event *event)
{
	struct recent_address *recent =
		recent_address(learn, address_on(vport, event->key.vlan, &event->key.local));

	if (event->direction == DFW_OUT) {
		recent->sent_ns = monotonic_ns();
		recent->sent_slot = vport->slot;
	}
	/* Ask before learning: a router sends from many addresses, but answers only for its own. */
	ask_vport(learn, vport, &event->key.local, event->key.vlan);
}

static void note_probe_answer(struct learn *learn, struct vport *vport,
			      const struct dfw_event *event)
{
	struct claim *claim = find_claim(learn, event->slot, &event->key.local);
	struct recent_address *asked =
		recent_address(learn, address_on(vport, event->key.vlan, &event->key.local));

	if (event->reason == DFW_CLAIM_ANSWERED && is_sibling_mac(learn, vport, event->mac)) {
		if (claim)
			claim->sibling_answered = true;
		return;
	}
	if (claim && event->reason == DFW_CLAIM_TAKEN) {
		claim->taken = true;
		memcpy(claim->stations[0], event->mac, sizeof(event->mac));
	} else if (claim) {
		note_station(claim, event->mac);
	} else if (is_from_rival(vport, event)) {
		unconfirm(find_kept_address(vport, &event->key.local));
		return;
	}
	asked->answered_ns = monotonic_ns();
	memcpy(asked->station, event->mac, sizeof(asked->station));
}

void learn_note(struct learn *learn, const struct dfw_event *event)
{
	struct vport *vport = learn->vports->slots[event->slot];

	/* Ignore events of an earlier vport in this slot. */
	if (!vport || event->time_ns < vport->made_ns)
		return;
	switch (event->reason) {
	case DFW_CLAIM_KEPT:
		note_kept(learn, vport, &event->key.local, event->key.vlan);
		break;
	case DFW_CLAIM_SENT:
		note_sent(learn, vport, event);
		break;
	case DFW_CLAIM_ANSWERED:
	case DFW_CLAIM_TAKEN:
		note_probe_answer(learn, vport, event);
		break;
	default:
		note_claim(learn, vport, event);
	}
}

struct probe_search {
	uint32_t slot;
	LIST_OF(struct dfw_probe_key) found;
};

static int collect_probe(const void *key, const void *value, void *data)
{
	const struct dfw_probe_key *probe = key;
	struct probe_search *search = data;

	(void)value;
	if (probe->slot == search->slot)
		*list_push(NULL, &search->found) = *probe;
	return 0;
}

void learn_forget(struct learn *learn, uint32_t slot)
{
	struct probe_search search = {.slot = slot};
	int r = map_each(learn->object->probes, collect_probe, &search);
	size_t nr_kept = 0;

	for (size_t i = 0; i < search.found.nr && r == 0; i++)
		r = map_remove(learn->object->probes, &search.found.items[i]);
	free(search.found.items);
	if (r < 0)
		log_errno(r, "cannot remove the address probes of a removed vport");
	for (size_t i = 0; i < learn->nr; i++)
		if (learn->claims[i].slot != slot)
			learn->claims[nr_kept++] = learn->claims[i];
	learn->nr = nr_kept;
}

/* ---- Moves ----------------------------------------------------------------------------------- */

/* Damps an address that flaps between two VMs: each move costs both their connections. It is
 * not frozen, since it would stay with a VM that does not answer for it. */
static bool moves_too_often(struct learn *learn, struct space_address address)
{
	uint64_t now = monotonic_ns();
	struct recent_address *recent = recent_address(learn, address);

	if (!recent->nr_moves || now - recent->first_move_ns > MOVES_NS) {
		recent->first_move_ns = now;
		recent->nr_moves = 0;
	}
	if (now < recent->held_until_ns)
		return true;
	recent->nr_moves++;
	if (recent->nr_moves >= MOVES_MAX)
		recent->held_until_ns = now + HOLD_NS;
	return false;
}

/* ---- Deciding -------------------------------------------------------------------------------- */

/* Whether the address lies in a prefix that is configured for this vport alone, or is one that the
 * vport is configured to share with other vports, such as a keepalived address. */
static bool has_by_prefix(const struct vport *vport, const struct dfw_addr *address)
{
	for (uint32_t i = 0; vport && i < vport->config.nr_addresses; i++) {
		const uint8_t bits = vport->config.address_bits[i];
		struct dfw_addr masked = *address;

		addr_mask(&masked, bits);
		if (bits && !(vport->config.address_flags[i] & DFW_ADDRESS_ONCE_USED) &&
		    same_address(&masked, &vport->config.addresses[i]))
			return true;
	}
	return false;
}

/* Finds another vport that has the address. For a trunk there may be one in each address space;
 * then an owner that cannot lose the address is preferred. */
static struct wanted_vport *find_address_owner(const struct wanted *wanted,
					       const struct wanted_vport *candidate,
					       const struct dfw_addr *address)
{
	struct wanted_vport *owner = NULL;

	for (struct wanted_vport *one = wanted->list; one < wanted->list + wanted->nr; one++)
		if (one != candidate &&
		    (spec_has(one->spec, address) || has_by_prefix(one->vport, address)) &&
		    specs_meet(one->spec, candidate->spec) &&
		    (!owner ||
		     (candidate->spec->nr_spaces > 1 &&
		      (spec_is_host(one->spec) || !spec_has_learned(one->spec, address)))))
			owner = one;
	return owner;
}

/* Whether the vport may learn this address. */
static bool may_learn(const struct vport *vport, const struct dfw_addr *address)
{
	return vport->config.profile.flags & DFW_PROFILE_LEARN ||
	       (vport->config.flags & DFW_VPORT_LINK_LOCAL && addr_is_link_local6(address)) ||
	       spec_has_within(vport->spec, address);
}

/* Whether the owner of a learned address keeps it against the claim. Of one VM's NICs, which may
 * all answer for it, it goes to the one that has its lease or sends from it. */
static bool owner_keeps(struct learn *learn, const struct claim *claim,
			const struct vport_spec *owner)
{
	const struct vport *vport = learn->vports->slots[claim->slot];
	const struct recent_address *recent =
		recent_address(learn, address_on(vport, claim->vlan, &claim->address));
	const bool has_sent =
		recent->sent_slot == claim->slot && monotonic_ns() - recent->sent_ns < SECOND_NS;

	if (owner->nr_macs && is_sibling_mac(learn, vport, owner->macs[0].bytes) &&
	    (has_sent || claim->what == DFW_CLAIM_GIVEN))
		return false;
	/* An owner that has come since the claim was made has not been asked. */
	return claim->kept || (!claim->has_learner && claim->what != DFW_CLAIM_FREE);
}

/* Decides whether the claiming vport takes the address from `owner`, and from vports that have
 * learned it in a trunk's other address spaces. `taken`: some machine has answered for it. */
static void decide_move(struct learn *learn, const struct wanted *wanted, const struct claim *claim,
			bool taken, const struct wanted_vport *owner,
			struct claim_decision *decision)
{
	const struct vport *candidate = learn->vports->slots[claim->slot];

	strcpy(decision->owner, owner->spec->name);
	decision->outcome = OUTCOME_TAKEN;
	decision->owner_is_sibling = owner->spec->nr_macs &&
				     is_sibling_mac(learn, candidate, owner->spec->macs[0].bytes);
	if (taken || !spec_has_learned(owner->spec, &claim->address) ||
	    owner_keeps(learn, claim, owner->spec))
		return;
	decision->outcome = OUTCOME_UNSTEADY;
	if (moves_too_often(learn, address_on(candidate, claim->vlan, &claim->address)))
		return;
	for (struct wanted_vport *one = wanted->list; one < wanted->list + wanted->nr; one++) {
		if (spec_is_host(one->spec) || !spec_has_learned(one->spec, &claim->address) ||
		    !specs_meet(one->spec, candidate->spec))
			continue;
		spec_forget(wanted_change(one), &claim->address);
	}
	decision->outcome = OUTCOME_MOVED;
}

/* Makes the VM confirm all its learned addresses, so that those that it no longer uses are
 * freed. */
static void unconfirm_all(struct vport *vport)
{
	for (size_t i = 0; i < vport->spec->nr_learned; i++)
		unconfirm(find_kept_address(vport, &vport->spec->learned[i]));
}

/* Whether another machine has answered for the address, even if that answer was not verified. */
static bool is_answered_for(const struct learn *learn, const struct claim *claim)
{
	const uint64_t state = read_probe(learn->object, claim);

	if (claim->taken)
		return true;
	if (claim->checking)
		return state != DFW_PROBE_CHECKING;
	/* An answer of any other station would have been checked. */
	return state == DFW_PROBE_TAKEN ||
	       (state == DFW_PROBE_ANSWERED && !claim->sibling_answered);
}

/* Returns another host's vport that has the claimed address while its VM runs, or NULL. */
static const struct remote_vport *find_running_holder(const struct realised *realised,
						      const struct vport *vport,
						      const struct claim *claim)
{
	const uint64_t space = dfw_space_of(&vport->config.spaces, claim->vlan);
	struct claim_search search = {
		.key = claim_of_prefix(space, &claim->address, DFW_ADDR_BITS)};
	const struct remote_vport *other;

	while ((other = claim_index_next(&realised->remote.index, &search)))
		if (search.found->bits == DFW_ADDR_BITS && other->liveness == LIVENESS_DEVICE &&
		    memcmp(other->uuid, vport->spec->uuid, sizeof(other->uuid)) != 0)
			return other;
	return NULL;
}

/* Whether no other vport has an address within this prefix of another host's vport. */
static bool has_prefix_alone(const struct realised *realised, const struct claim_key *prefix)
{
	struct claim_search search = {
		.key = claim_of_prefix(prefix->space, &prefix->value, prefix->bits)};
	const struct remote_vport *other;

	while ((other = claim_index_next(&realised->remote.index, &search)))
		if (other != prefix->owner)
			return false;
	return true;
}

/* Returns another host's vport that was given the claimed address, or a prefix with it; or NULL. */
static const struct remote_vport *find_remote_owner(const struct realised *realised,
						    const struct vport *vport,
						    const struct claim *claim)
{
	const uint64_t space = dfw_space_of(&vport->config.spaces, claim->vlan);
	struct claim_search search = {
		.key = claim_of_prefix(space, &claim->address, DFW_ADDR_BITS)};
	const struct remote_vport *other =
		remote_vports_owner(&realised->remote, &claim->address, vport->spec);

	if (other || spec_has_within(vport->spec, &claim->address))
		return other;
	while ((other = claim_index_next(&realised->remote.index, &search))) {
		const struct claim_key *found = search.found;

		if (found->bits < DFW_ADDR_BITS && other->liveness != LIVENESS_ENDED &&
		    prefix_has(&found->value, found->bits, &claim->address) &&
		    remote_overrules(other, realised->policy) && has_prefix_alone(realised, found))
			return other;
	}
	return NULL;
}

/* Returns the machine outside that has the claimed address, or NULL. A VM must not take its tags
 * away merely by using the address, but a DHCP server or an operator may pass the address on. */
static const struct remote_vport *find_machine_owner(const struct realised *realised,
						     const struct vport *vport,
						     const struct claim *claim)
{
	if (claim->what == DFW_CLAIM_GIVEN || spec_has_within(vport->spec, &claim->address))
		return NULL;
	return machine_set_owner(realised->remote.machines,
				 dfw_space_of(&vport->config.spaces, claim->vlan), &claim->address);
}

/* Whether only an operator can assign the address, and has not done so by a prefix of the vport. */
static bool is_reserved(const struct policy *policy, const struct vport *vport,
			const struct dfw_addr *address)
{
	return policy && policy_reserves_address(policy, address) &&
	       !spec_has_within(vport->spec, address);
}

/* In a cluster the address must also fit what other hosts are told, or denials would miss it. */
static bool has_space(const struct learn *learn, const struct vport *vport,
		      const struct vport_spec *spec)
{
	if (spec->nr_learned >= vport->config.profile.max_learned ||
	    spec->nr_addresses + spec->nr_prefixes >= DFW_VPORT_ADDRESSES)
		return false;
	return !*learn->cluster_member || spec_entry_takes_address(spec);
}

static void decide(struct learn *learn, const struct wanted *wanted, const struct claim *claim,
		   struct claim_decision *decision)
{
	struct vport *vport = learn->vports->slots[claim->slot];
	struct wanted_vport *candidate = vport ? wanted_find(wanted, vport->spec->name) : NULL,
			    *owner;
	const struct remote_vport *elsewhere;
	bool taken;

	*decision = (struct claim_decision){};
	if (!candidate || spec_has(candidate->spec, &claim->address) ||
	    !may_learn(vport, &claim->address))
		return;
	if (is_reserved(learn->realised->policy, vport, &claim->address)) {
		decision->outcome = OUTCOME_TAKEN;
		decision->is_reserved = true;
		return;
	}
	taken = is_answered_for(learn, claim);
	owner = find_address_owner(wanted, candidate, &claim->address);
	if (owner && spec_is_host(owner->spec)) {
		strcpy(decision->owner, owner->spec->name);
		decision->outcome = OUTCOME_TAKEN;
		return;
	}
	if (taken && !owner) {
		decision->outcome = OUTCOME_IN_USE;
		return;
	}
	elsewhere = find_remote_owner(learn->realised, vport, claim);
	/* A VM that works without the address is not worth a conflict, which would last if both
	 * VMs use it on separate bridges. */
	if (!elsewhere && !guards_addresses(vport))
		elsewhere = find_running_holder(learn->realised, vport, claim);
	if (!elsewhere)
		elsewhere = find_machine_owner(learn->realised, vport, claim);
	if (elsewhere) {
		strcpy(decision->owner, elsewhere->vport.name);
		decision->outcome = OUTCOME_TAKEN;
		return;
	}
	/* Check for space before taking the address from its present owner, which would otherwise
	 * lose it for nothing. */
	if (!has_space(learn, vport, candidate->spec)) {
		decision->outcome = OUTCOME_LIMIT;
		unconfirm_all(vport);
		return;
	}
	if (owner) {
		decide_move(learn, wanted, claim, taken, owner, decision);
		if (decision->outcome != OUTCOME_MOVED)
			return;
	}
	if (spec_learn(wanted_change(candidate), &claim->address) < 0)
		return;
	if (!owner)
		decision->outcome = OUTCOME_LEARNED;
	if (*learn->cluster_member && vport->config.flags & DFW_VPORT_LEARNS_FIRST)
		wanted_change(candidate)->pending |= 1U << (candidate->spec->nr_learned - 1);
	/* Make room in time, so that the next temporary address need not wait for it. */
	if (!has_space(learn, vport, candidate->spec))
		unconfirm_all(vport);
}

/* ---- Reporting ------------------------------------------------------------------------------- */

/* A VM can make claims at any rate, so log at most one line per second and vport. */
static void log_refusal(struct vport *vport, const char *address, const char *why)
{
	uint64_t now = monotonic_ns();
	char suppressed[48] = "";

	if (vport->refused_ns && now - vport->refused_ns < SECOND_NS) {
		vport->refusals_suppressed++;
		return;
	}
	if (vport->refusals_suppressed)
		snprintf(suppressed, sizeof(suppressed),
			 " (%" PRIu32 " refusals before were left out)",
			 vport->refusals_suppressed);
	log_notice("vport %s: address %s is not learned: %s%s", vport->spec->name, address, why,
		   suppressed);
	vport->refused_ns = now;
	vport->refusals_suppressed = 0;
}

static void tell_refusal(struct vport *vport, const struct claim *claim,
			 const struct claim_decision *decision, struct event_record *event,
			 char used_by[MAC_TEXT_LEN])
{
	char why[DFW_VPORT_NAME_LEN + 96];

	if (decision->is_reserved) {
		log_refusal(vport, event->address, "it is in the group " POLICY_RESERVED);
		return;
	}
	switch (decision->outcome) {
	case OUTCOME_LIMIT:
		snprintf(why, sizeof(why), "it has %zu learned ones and %zu in all",
			 vport->spec->nr_learned, vport->spec->nr_addresses);
		break;
	case OUTCOME_IN_USE:
		event->used_by = mac_format(claim->stations[0], used_by);
		snprintf(why, sizeof(why), "%s has it", used_by);
		break;
	case OUTCOME_UNSTEADY:
		event->owner = decision->owner;
		snprintf(why, sizeof(why),
			 "it went from vport to vport %d times within %llu s, and stays with %s "
			 "for a moment",
			 MOVES_MAX, MOVES_NS / SECOND_NS, decision->owner);
		break;
	default:
		event->owner = decision->owner;
		snprintf(why, sizeof(why), "it belongs to %s%s",
			 name_is_machine(decision->owner) ? "" : "vport ", decision->owner);
	}
	log_refusal(vport, event->address, why);
}

static void report_claim(struct events *events, const struct claim *claim,
			 const struct claim_decision *decision)
{
	struct vport *vport = events->vports->slots[claim->slot];
	char address[ADDR_TEXT_LEN], mac[MAC_TEXT_LEN], used_by[MAC_TEXT_LEN];
	struct event_record event = {.outcome = decision->outcome};

	if (decision->outcome == OUTCOME_NONE)
		return;
	/* Linux answers each ARP request on all its NICs, which is no conflict. */
	if (decision->outcome == OUTCOME_TAKEN && decision->owner_is_sibling)
		return;
	event.head.vport = vport->spec->name;
	event.address = addr_format(&claim->address, address);
	event.packet.mac = mac_format(claim->mac, mac);
	switch (decision->outcome) {
	case OUTCOME_LEARNED:
		log_notice("vport %s: learned address %s of %s", vport->spec->name, address, mac);
		break;
	case OUTCOME_MOVED:
		event.from = decision->owner;
		log_notice("vport %s: learned address %s of %s, which vport %s does not have any "
			   "more",
			   vport->spec->name, address, mac, decision->owner);
		break;
	default:
		tell_refusal(vport, claim, decision, &event, used_by);
	}
	events_publish(events, EVENT_KIND_ADDRESS, event);
}

/* ---- Applying -------------------------------------------------------------------------------- */

/* Activates the vports with their newly learned addresses. Takes ownership of `wanted`. */
static int realise_learned(struct realised *realised, struct wanted *wanted)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct policy_errors errors = {};
	int r = vports_begin(realised, &transaction);

	if (r == 0)
		r = revision_prepare_vports(realised, wanted, &revision, &errors);
	log_policy_errors(&errors);
	if (r == 0)
		r = revision_commit(revision);
	if (r < 0)
		return r;
	return vports_commit(realised, &transaction, NULL);
}

static void wait_after(struct learn *learn, int r)
{
	if (r == 0)
		return;
	learn->wait_ns = monotonic_ns() + WAIT_NS;
	log_errno(r, "cannot learn or forget addresses; the next try is in %llu s",
		  WAIT_NS / SECOND_NS);
}

/* ---- Claims that are due --------------------------------------------------------------------- */

/* No host has answered the VM's own probe. So the VM may use the address from its first packet
 * on, unless an operator has given it to another vport. */
static void set_free(struct realised *realised, const struct claim *claim)
{
	const struct vport *vport = realised->vports->slots[claim->slot];

	if (!vport || claim->kept || read_probe(realised->object, claim) != DFW_PROBE_OPEN)
		return;
	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct vport *other = realised->vports->list[i];

		if (other != vport && specs_meet(other->spec, vport->spec) &&
		    (has_by_prefix(other, &claim->address) ||
		     (spec_has(other->spec, &claim->address) &&
		      !spec_has_learned(other->spec, &claim->address))))
			return;
	}
	if (find_remote_owner(realised, vport, claim) ||
	    is_reserved(realised->policy, vport, &claim->address))
		return;
	set_probe(realised->object, claim->slot, &claim->address, DFW_PROBE_OF_VM, DFW_PROBE_FREE);
}

/* Marks a refused address as taken, or announces a learned one to the network. */
static void settle_claim(const struct vports *vports, const struct claim *claim,
			 const struct claim_decision *decision)
{
	struct vport *vport = vports->slots[claim->slot];
	struct address_probe probe;

	if (decision->outcome == OUTCOME_NONE || !vport)
		return;
	if (decision->outcome != OUTCOME_LEARNED && decision->outcome != OUTCOME_MOVED) {
		set_probe(vports->object, claim->slot, &claim->address, DFW_PROBE_OF_VM,
			  DFW_PROBE_TAKEN);
		return;
	}
	*find_kept_address(vport, &claim->address) = (struct kept_address){
		.address = claim->address,
		.learned_ns = monotonic_ns(),
		.kept_ns = monotonic_ns(),
		.given_ns = claim->what == DFW_CLAIM_GIVEN ? monotonic_ns() : 0,
		.vlan = claim->vlan,
		.searches = SEARCHES,
	};
	/* Hear of the lease's first use, after which the VM may be asked: see is_probing(). */
	if (claim->what == DFW_CLAIM_GIVEN)
		set_probe(vports->object, claim->slot, &claim->address, DFW_PROBE_TO_VM,
			  DFW_PROBE_OPEN);
	probe = probe_of(vport, &claim->address, claim->vlan, claim->mac);
	/* The guard has dropped the VM's own announcement. */
	if (claim->what == DFW_CLAIM_USED && guards_addresses(vport) && ask_announce(&probe) < 0)
		log_debug("vport %s: cannot announce an address", vport->spec->name);
}

static int decide_all(struct learn *learn, const struct claim *claims, size_t nr_claims,
		      struct claim_decision *decisions)
{
	_cleanup_wanted_ struct wanted wanted = {};
	bool learned = false;
	int r = wanted_extend(&wanted, learn->vports, NULL);

	for (size_t i = 0; i < nr_claims && r == 0; i++) {
		decide(learn, &wanted, &claims[i], &decisions[i]);
		learned |= decisions[i].outcome == OUTCOME_LEARNED ||
			   decisions[i].outcome == OUTCOME_MOVED;
	}
	if (r == 0 && learned)
		return realise_learned(learn->realised, &wanted);
	return r;
}

/* Verifies the replies by a unicast query to each MAC that they name, since a proxy's reply may be
 * stale or invented. Returns false if there is nothing to verify. */
static bool check_stations(struct learn *learn, struct claim *claim)
{
	const struct vport *vport = learn->vports->slots[claim->slot];
	struct address_probe probe;

	if (!vport || claim->checking || claim->taken || !claim->nr_stations ||
	    read_probe(learn->object, claim) == DFW_PROBE_TAKEN)
		return false;
	probe = probe_of(vport, &claim->address, claim->vlan, claim->mac);
	set_probe(learn->object, claim->slot, &claim->address, DFW_PROBE_OF_VM, DFW_PROBE_CHECKING);
	for (size_t i = 0; i < claim->nr_stations; i++)
		claim->taken |= ask_station(&probe, claim->stations[i]) < 0;
	claim->checking = true;
	claim->due_ns = monotonic_ns() + ANSWER_NS;
	return true;
}

/* Returns a claim that only asks the VM for the address, after the delay. */
static struct claim question_after(const struct claim *claim, uint64_t delay_ns)
{
	return (struct claim){.slot = claim->slot,
			      .vlan = claim->vlan,
			      .address = claim->address,
			      .what = DFW_CLAIM_SENT,
			      .due_ns = monotonic_ns() + delay_ns};
}

/* A new master of VRRP announces its address while the previous one may still answer for it, and
 * repeats that only after seconds. So a claim to another VM's address gets a second try, and
 * so does one that has been damped. */
static void retry_claim(struct learn *learn, const struct claim *claim,
			const struct claim_decision *decision)
{
	const struct vport *vport = learn->vports->slots[claim->slot];
	const uint64_t now = monotonic_ns();
	struct recent_address *recent;

	if (decision->outcome == OUTCOME_UNSTEADY && learn->nr < LEARN_CLAIMS)
		learn->claims[learn->nr++] = question_after(claim, ANSWER_NS);
	if (decision->outcome != OUTCOME_TAKEN && decision->outcome != OUTCOME_IN_USE)
		return;
	if (claim->leased || (!claim->kept && !find_running_holder(learn->realised, vport, claim)))
		return;
	recent = recent_address(learn, address_on(vport, claim->vlan, &claim->address));
	if (learn->nr == LEARN_CLAIMS ||
	    (recent->retried_ns && now - recent->retried_ns < PROBING_NS))
		return;
	recent->retried_ns = now;
	learn->claims[learn->nr++] = question_after(claim, RETRY_NS);
}

/* Moves the address claims whose waiting time is over to `due`. */
static size_t take_due(struct learn *learn, struct claim *due)
{
	size_t nr = 0, kept = 0;
	uint64_t now = monotonic_ns();

	for (size_t i = 0; i < learn->nr; i++) {
		struct claim *claim = &learn->claims[i];
		const struct vport *vport = learn->vports->slots[claim->slot];

		if (!vport)
			continue;
		if (claim->due_ns > now) {
			learn->claims[kept++] = *claim;
		} else if (claim->what == DFW_CLAIM_SENT) {
			ask_vport(learn, vport, &claim->address, claim->vlan);
		} else if (claim->what == DFW_CLAIM_ASKED) {
			set_free(learn->realised, claim);
			/* Learn it before its first connection, which would have to wait. */
			if (vport->config.flags & DFW_VPORT_LEARNS_FIRST &&
			    !addr_is_v4(&claim->address))
				learn->claims[kept++] =
					question_after(claim, TENTATIVE_NS - ANSWER_NS);
		} else if (check_stations(learn, claim)) {
			learn->claims[kept++] = *claim;
		} else {
			due[nr++] = *claim;
		}
	}
	learn->nr = kept;
	return nr;
}

static void decide_due(struct learn *learn)
{
	static struct claim due[LEARN_CLAIMS];
	static struct claim_decision decisions[LEARN_CLAIMS];
	size_t nr = learn->nr ? take_due(learn, due) : 0;
	int r;

	if (nr == 0 || monotonic_ns() < learn->wait_ns)
		return;
	memset(decisions, 0, nr * sizeof(*decisions));
	r = decide_all(learn, due, nr, decisions);
	wait_after(learn, r);
	for (size_t i = 0; i < nr && r == 0; i++) {
		settle_claim(learn->vports, &due[i], &decisions[i]);
		retry_claim(learn, &due[i], &decisions[i]);
		report_claim(learn->realised->events, &due[i], &decisions[i]);
	}
}

/* ---- Expiry ---------------------------------------------------------------------------------- */

/* Queries the VM for a learned address when due. Returns true if it has been silent for too
 * long. */
static bool has_ended(struct learn *learn, struct vport *vport, const struct dfw_addr *address)
{
	struct kept_address *kept = find_kept_address(vport, address);
	const uint64_t lifetime =
		kept->contested ? CONTESTED_NS : vport->config.profile.learned_seconds * SECOND_NS;
	const uint64_t now = monotonic_ns(), silent = now - kept->kept_ns;

	if (kept->overruled)
		return true;
	if (!kept->asked_ns) {
		kept->asked_ns = now;
		listen_for_rivals(learn, vport, address);
	}
	if (is_probing(kept) || search_vlans(learn, vport, kept)) {
		kept->kept_ns = now;
		if (kept->unconfirmed_ns)
			kept->unconfirmed_ns = now;
		return false;
	}
	if (kept->unconfirmed_ns) {
		if (now - kept->unconfirmed_ns >= (kept->contested ? FAILOVER_NS : UNCONFIRMED_NS))
			return true;
	} else if (!lifetime || silent < lifetime / 4 || now - kept->asked_ns < lifetime / 16) {
		return false;
	} else if (silent >= lifetime) {
		return true;
	}
	kept->asked_ns = now;
	ask_vport(learn, vport, address, kept->vlan);
	return false;
}

static void tell_end(struct events *events, const struct vport *vport,
		     const struct dfw_addr *address)
{
	char text[ADDR_TEXT_LEN];

	addr_format(address, text);
	log_notice("vport %s: address %s has ended: its VM does not answer for it",
		   vport->spec->name, text);
	events_publish(events, EVENT_KIND_ADDRESS,
		       (struct event_record){.head.vport = vport->spec->name,
					     .address = text,
					     .outcome = OUTCOME_ENDED});
}

/* Returns the bits of spec->pending whose time is over. */
static uint32_t find_matured(struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;
	uint32_t matured = 0;

	for (size_t i = 0; i < spec->nr_learned; i++)
		if (spec->pending & 1U << i &&
		    monotonic_ns() - find_kept_address(vport, &spec->learned[i])->learned_ns >=
			    PENDING_NS)
			matured |= 1U << i;
	return matured;
}

/* Marks the vport's addresses that have ended, and asks about the others when due. Unless `all`,
 * it does so only for contested ones. Returns whether the vport must change. */
static bool review_vport(struct learn *learn, struct vport *vport, bool all)
{
	bool changes = find_matured(vport) != 0;

	if (spec_is_host(vport->spec))
		return false;
	for (size_t i = 0; i < vport->spec->nr_learned; i++) {
		const struct dfw_addr *address = &vport->spec->learned[i];
		struct kept_address *kept = find_kept_address(vport, address);

		compare_with_remote(learn->realised, vport, kept);
		kept->ended = (all || kept->contested) && has_ended(learn, vport, address);
		changes |= kept->ended;
		learn->is_unsettled |= kept->contested && kept->unconfirmed_ns;
	}
	learn->is_unsettled |= vport->spec->pending != 0;
	return changes;
}

static void apply_review(struct events *events, struct wanted_vport *wanted)
{
	struct vport *vport = wanted->vport;
	const uint32_t matured = find_matured(vport);

	if (spec_is_host(vport->spec))
		return;
	if (matured)
		wanted_change(wanted)->pending &= ~matured;
	for (size_t i = 0; i < vport->spec->nr_learned; i++) {
		const struct dfw_addr *address = &vport->spec->learned[i];

		if (!find_kept_address(vport, address)->ended)
			continue;
		spec_forget(wanted_change(wanted), address);
		tell_end(events, vport, address);
	}
}

static void review_addresses(struct learn *learn, bool all)
{
	_cleanup_wanted_ struct wanted wanted = {};
	bool any = false;
	int r;

	learn->review_ns = monotonic_ns();
	learn->is_unsettled = false;
	for (size_t i = 0; i < learn->vports->nr; i++)
		any |= review_vport(learn, learn->vports->list[i], all);
	if (!any)
		return;
	r = wanted_extend(&wanted, learn->vports, NULL);
	for (size_t i = 0; i < wanted.nr && r == 0; i++)
		apply_review(learn->realised->events, &wanted.list[i]);
	if (r == 0)
		r = realise_learned(learn->realised, &wanted);
	wait_after(learn, r);
}

bool learn_tick(struct learn *learn)
{
	uint64_t now = monotonic_ns();

	decide_due(learn);
	if (now < learn->wait_ns)
		return false;
	/* Another host's vport may have learned one of the addresses. */
	learn->is_unsettled |= learn->revision != learn->realised->revision.revision;
	learn->revision = learn->realised->revision.revision;
	if (now < learn->tick_ns) {
		if (learn->is_unsettled && now - learn->review_ns >= REVIEW_NS)
			review_addresses(learn, false);
		return false;
	}
	learn->tick_ns = now + SECOND_NS;
	sweep_recent_addresses(learn);
	review_addresses(learn, true);
	return true;
}

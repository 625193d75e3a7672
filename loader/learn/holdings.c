// SPDX-License-Identifier: GPL-2.0
/* Keeps the evidence about learned addresses, and finds those that must end. */
#include "common/base/addr.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/vm_record.h"
#include "loader/learn/carrier.h"
#include "loader/learn/denied_addresses.h"
#include "loader/learn/holdings.h"
#include "loader/learn/questions.h"
#include "loader/learn/standby.h"
#include "loader/state/events.h"

#define DOUBT_NS (2 * QUESTION_NS) /* the least time between two rounds */
#define HINT_NS	 SECOND_NS	   /* the same, if there is only a hint */
#define FRESH_NS (3 * SECOND_NS)   /* how long the evidence of another station counts */
/* How long a VM must hold other addresses without this one, to have given it up. */
#define GIVEN_UP_NS (2 * SECOND_NS)
#define BOOT_NS	    (60 * SECOND_NS) /* time for a VM to start, and to get all its addresses */
/* How long a VM may be silent about an address that it has defended against another host. */
#define SHARED_NS    (8 * SECOND_NS)
#define COMPARE_NS   (SECOND_NS / 5) /* the least time between comparisons with other hosts */
#define PENDING_NS   SECOND_NS	     /* time for a learned address to reach the other hosts */
#define SEARCHES     2	/* rounds over a trunk's VLANs: without probes, then with them */
#define SEARCH_VLANS 64 /* VLANs searched per second */

/* Finds or creates the evidence about one of the vport's addresses. That of former addresses stays
 * for as long as possible, since it tells `vport readiness` that the VM was entitled to them. */
static struct kept_address *find_kept(struct vport *vport, const struct dfw_addr *address)
{
	struct kept_address *unused = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++)
		if (same_address(&vport->kept[i].address, address))
			return &vport->kept[i];
	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++) {
		struct kept_address *kept = &vport->kept[i];

		if (!spec_has(vport->spec, &kept->address) &&
		    (!unused || kept->kept_ns < unused->kept_ns))
			unused = kept;
	}
	/* A free entry exists: the array is as large as the limit of addresses. */
	*unused = (struct kept_address){.address = *address, .kept_ns = monotonic_ns()};
	return unused;
}

struct kept_address *holdings_find(struct vport *vport, const struct dfw_addr *address)
{
	return find_kept(vport, address);
}

bool holdings_are_recorded(const struct vport_spec *spec, const struct dfw_addr *address)
{
	_cleanup_arena_ struct arena arena = {};

	return json_text(json_object_get(spec->record, "held"), vm_held_key(&arena, spec, address));
}

bool holdings_have_ended(const struct vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++)
		if (same_address(&vport->kept[i].address, address))
			return !spec_has(vport->spec, address);
	return false;
}

/* Whether the VM may still be probing its new lease, and so need not answer for it. */
static bool is_leased(const struct kept_address *kept)
{
	return is_within(kept->leased_ns, PROBING_NS);
}

/* Whether only answers from the virtual MAC kept->mac count. */
static bool is_contested_by_router(const struct kept_address *kept)
{
	return is_within(kept->contested_ns, FRESH_NS);
}

/* A restart or a move loses the VLAN of a trunk's address. */
static bool is_located(const struct vport *vport, const struct kept_address *kept)
{
	return !vport->config.nr_vlans || !vport->ifindex || kept->searches == SEARCHES;
}

/* Returns the MAC from which the VM has the address, or NULL if none is known. */
static const uint8_t *mac_of(const struct vport *vport, const struct kept_address *kept)
{
	static const uint8_t none[6];

	if (memcmp(kept->mac, none, sizeof(none)) != 0)
		return kept->mac;
	if (vport->spec->nr_macs)
		return vport->spec->macs[0].bytes;
	return NULL;
}

/* Whether dfwd may ask the network from the VM's MAC. If the VM runs elsewhere, that would mislead
 * the switches. */
static bool may_ask_network(const struct vport *vport, const struct kept_address *kept)
{
	return vport->ifindex && !(vport->config.flags & DFW_VPORT_HELD) && !vport->spec->leaving &&
	       mac_of(vport, kept);
}

/* Whether the sibling may use the vport's addresses, as in sibling_owned(), and reports that. */
static bool shares_addresses(const struct vport *vport, const struct vport *sibling)
{
	const struct dfw_vport_spaces *own = &vport->config.spaces, *its = &sibling->config.spaces;

	return sibling->config.profile.flags & DFW_PROFILE_LEARN && own->other == its->other &&
	       !own->vlans[0] && !its->vlans[0];
}

/* ---- Evidence -------------------------------------------------------------------------------- */

/* Plans a round of questions, at least `pause_ns` after the last question. */
static void doubt(struct vport *vport, struct kept_address *kept, uint64_t pause_ns)
{
	const uint64_t due_ns = MAX(monotonic_ns(), kept->asked_ns + pause_ns);

	if (!kept->due_ns || due_ns < kept->due_ns)
		kept->due_ns = due_ns;
	vport->is_unsettled = true;
}

static void confirm(struct kept_address *kept)
{
	kept->kept_ns = monotonic_ns();
	if (kept->silent_ns)
		kept->back_ns = kept->kept_ns;
	kept->silent_ns = kept->leased_ns = kept->due_ns = 0;
	kept->questions = 0;
}

void holdings_begin(struct learn *learn, struct vport *vport, const struct claim *claim)
{
	struct kept_address *kept = find_kept(vport, &claim->address);
	const uint64_t now = monotonic_ns();

	*kept = (struct kept_address){.address = claim->address,
				      .learned_ns = now,
				      .kept_ns = now,
				      .has_lease = claim_is_leased(learn, claim),
				      .vlan = claim->vlan,
				      .searches = SEARCHES};
	memcpy(kept->mac, claim->mac, sizeof(kept->mac));
	vport->is_unsettled = true;
	if (claim->what != DFW_CLAIM_GIVEN || claim->is_used)
		return;
	/* The first use of the lease answers this. */
	kept->leased_ns = now;
	question_set(learn, vport->slot, &claim->address, DFW_PROBE_TO_VM, DFW_PROBE_OPEN);
}

bool holdings_confirm(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	const struct dfw_addr *address = &event->key.local;

	if (spec_has(vport->spec, address)) {
		struct kept_address *kept = find_kept(vport, address);

		if (is_contested_by_router(kept) &&
		    memcmp(kept->mac, event->mac, sizeof(kept->mac)) != 0)
			return true;
		confirm(kept);
		memcpy(kept->mac, event->mac, sizeof(kept->mac));
		kept->vlan = event->key.vlan;
		kept->searches = SEARCHES;
		return true;
	}
	EACH_SIBLING (learn->vports, vport, sibling)
		if (shares_addresses(sibling, vport) && spec_has_learned(sibling->spec, address)) {
			confirm(find_kept(sibling, address));
			return true;
		}
	return false;
}

static void ask_rival(const struct vport *vport, const struct kept_address *kept,
		      const uint8_t rival[6])
{
	const struct address_probe probe =
		question_probe(vport, &kept->address, kept->vlan, mac_of(vport, kept));

	if (may_ask_network(vport, kept) && ask_station(&probe, rival) < 0)
		log_debug("vport %s: cannot ask a station for an address", vport->spec->name);
}

static void note_rival(struct vport *vport, struct kept_address *kept, const uint8_t rival[6])
{
	if (!is_within(kept->rival_ns, FRESH_NS))
		kept->rival_since_ns = monotonic_ns();
	kept->rival_ns = monotonic_ns();
	memcpy(kept->rival, rival, sizeof(kept->rival));
	doubt(vport, kept, DOUBT_NS);
}

/* A bridge that answers for the VM names its MAC, and so do the frames of a migrating VM. */
static bool is_own_mac(const struct learn *learn, const struct vport *vport,
		       const struct kept_address *kept, const uint8_t mac[6])
{
	return memcmp(kept->mac, mac, sizeof(kept->mac)) == 0 ||
	       (vport->spec->nr_macs && spec_takes_mac(vport->spec, mac)) ||
	       question_is_sibling_mac(learn, vport, mac);
}

void holdings_hint(struct vport *vport, const struct dfw_addr *address)
{
	struct kept_address *kept = find_kept(vport, address);

	if (!is_leased(kept) && is_located(vport, kept))
		doubt(vport, kept, HINT_NS);
}

void holdings_hear(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	struct kept_address *kept = find_kept(vport, &event->key.local);
	const struct space_address heard = address_on(vport, event->key.vlan, &kept->address);

	if (event->reason == DFW_CLAIM_USED || event->reason == DFW_CLAIM_ASKED)
		holdings_contest(vport, &kept->address, event->mac);
	if (is_own_mac(learn, vport, kept, event->mac))
		return;
	/* On a trunk, the same address in another network is another station's business. */
	if (!is_located(vport, kept) ||
	    heard.space != address_on(vport, kept->vlan, &kept->address).space)
		return;
	switch (event->reason) {
	case DFW_CLAIM_USED:
		note_rival(vport, kept, event->mac);
		if (standby_overrules(vport, &kept->address))
			kept->ending = "its VM is quarantined, and another machine has it";
		break;
	case DFW_CLAIM_ANSWERED:
		ask_rival(vport, kept, event->mac);
		break;
	case DFW_CLAIM_ASKED:
		holdings_challenge(vport, &kept->address, kept->vlan, monotonic_ns());
		break;
	default:
		holdings_hint(vport, &kept->address);
	}
}

void holdings_contest(struct vport *vport, const struct dfw_addr *address, const uint8_t mac[6])
{
	struct kept_address *kept = find_kept(vport, address);

	if (!standby_needs_virtual_mac(vport, address, mac))
		return;
	/* A round that is under way has asked at the wrong MAC. */
	if (!is_contested_by_router(kept))
		kept->questions = 0;
	kept->contested_ns = monotonic_ns();
	memcpy(kept->mac, mac, sizeof(kept->mac));
	doubt(vport, kept, DOUBT_NS);
}

enum holding_state holdings_challenge(struct vport *vport, const struct dfw_addr *address,
				      uint16_t vlan, uint64_t since_ns)
{
	struct kept_address *kept = find_kept(vport, address);

	kept->wanted_ns = monotonic_ns();
	if (standby_overrules(vport, address))
		return HOLDING_SILENT;
	if (is_leased(kept) && vport->ifindex)
		return HOLDING_LEASED;
	if (kept->asked_ns && kept->kept_ns > since_ns)
		return HOLDING_ANSWERED;
	if (kept->concluded_ns > since_ns)
		return HOLDING_SILENT;
	if (!is_located(vport, kept))
		kept->vlan = vlan;
	doubt(vport, kept, DOUBT_NS);
	return vport->ifindex ? HOLDING_ASKED : HOLDING_SILENT;
}

void holdings_make_room(struct vport *vport)
{
	vport->crowded_ns = monotonic_ns();
	for (size_t i = 0; i < vport->spec->nr_learned; i++)
		holdings_hint(vport, &vport->spec->learned[i]);
}

const uint8_t *holdings_rival(const struct vport *vport, const struct dfw_addr *address,
			      uint64_t least_ns)
{
	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++) {
		const struct kept_address *kept = &vport->kept[i];

		if (same_address(&kept->address, address) && is_within(kept->rival_ns, FRESH_NS) &&
		    kept->rival_ns - kept->rival_since_ns >= least_ns)
			return kept->rival;
	}
	return NULL;
}

/* ---- Silence --------------------------------------------------------------------------------- */

/* Whether the VM's answers for `other` show that it runs without the silent address. After a reboot
 * they do so only when the VM has had time to get all its addresses. */
static bool shows_given_up(const struct kept_address *other, const struct kept_address *silent)
{
	if (!addresses_are_alike(&other->address, &silent->address) || other->silent_ns ||
	    !other->asked_ns || other->kept_ns < silent->silent_ns + GIVEN_UP_NS)
		return false;
	return other->back_ns < silent->kept_ns || !is_within(other->back_ns, BOOT_NS);
}

/* Whether the VM has no device or no carrier. */
static bool is_absent(const struct vport *vport)
{
	return !vport->ifindex || vport->spec->no_carrier;
}

static bool runs_without(struct vport *vport, const struct kept_address *kept)
{
	for (size_t i = 0; i < vport->spec->nr_addresses; i++)
		if (shows_given_up(find_kept(vport, &vport->spec->addresses[i]), kept))
			return true;
	return false;
}

static bool is_given_up(struct vport *vport, const struct kept_address *kept)
{
	if (is_absent(vport))
		return !is_within(kept->silent_ns, BOOT_NS);
	return runs_without(vport, kept);
}

static bool has_long_lacked_carrier(const struct vport *vport)
{
	return vport->ifindex && vport->spec->no_carrier && vport->carrier.lost_ns &&
	       !is_within(vport->carrier.lost_ns, BOOT_NS);
}

/* Whether the address must outlast its VM's absence, since its use would not bring it back. */
static bool is_irreplaceable(struct learn *learn, struct vport *vport,
			     const struct kept_address *kept)
{
	if (kept->remote_ns || runs_without(vport, kept))
		return false;
	return holdings_are_recorded(vport->spec, &kept->address) ||
	       privileges_find(learn->privileges, vport, &kept->address);
}

static uint64_t lifetime_ns(const struct vport *vport, const struct kept_address *kept)
{
	if (kept->remote_ns)
		return SHARED_NS;
	return vport->config.profile.learned_seconds * SECOND_NS;
}

/* Returns why a silent address ends, or NULL if it stays. */
static const char *find_ending(struct learn *learn, struct vport *vport,
			       const struct kept_address *kept)
{
	const uint64_t lifetime = lifetime_ns(vport, kept);

	if (is_within(kept->rival_ns, FRESH_NS))
		return "its VM does not answer for it, and another machine does";
	if (kept->remote_ns > kept->kept_ns)
		return "its VM does not answer for it, and a vport of another host has it";
	if (is_contested_by_router(kept) && !is_absent(vport))
		return "its VM is not the master of the virtual router any more";
	if (is_irreplaceable(learn, vport, kept))
		return NULL;
	if (is_within(kept->wanted_ns, FRESH_NS) && is_given_up(vport, kept))
		return "its VM has given it up, and another machine wants it";
	if (vport->crowded_ns + FRESH_NS > kept->silent_ns &&
	    is_within(vport->crowded_ns, 2 * FRESH_NS) && !is_within(kept->silent_ns, GIVEN_UP_NS))
		return "its VM does not answer for it, and needs its room";
	/* A VM must not get rid of a denial by keeping silent. */
	if (!runs_without(vport, kept) &&
	    denied_address_is_singled_out(learn->realised, vport, &kept->address))
		return NULL;
	if (has_long_lacked_carrier(vport))
		return "its device has had no carrier for a minute";
	if (lifetime && !is_within(kept->kept_ns, lifetime))
		return "its VM does not answer for it";
	return NULL;
}

/* Asks again for the silent address, and for those that can show whether the VM runs. */
static void doubt_alike(struct vport *vport, const struct kept_address *silent)
{
	for (size_t i = 0; i < vport->spec->nr_addresses; i++) {
		struct kept_address *other = find_kept(vport, &vport->spec->addresses[i]);

		if (!addresses_are_alike(&other->address, &silent->address))
			continue;
		if (!is_located(vport, other))
			other->vlan = silent->vlan;
		doubt(vport, other, DOUBT_NS);
	}
}

static void conclude_silence(struct learn *learn, struct vport *vport, struct kept_address *kept)
{
	const struct address_probe probe =
		question_probe(vport, &kept->address, kept->vlan, mac_of(vport, kept));

	kept->questions = 0;
	kept->due_ns = 0;
	kept->concluded_ns = monotonic_ns();
	if (!kept->silent_ns)
		kept->silent_ns = kept->concluded_ns;
	if (!spec_has_learned(vport->spec, &kept->address))
		return;
	kept->ending = find_ending(learn, vport, kept);
	if (kept->ending)
		return;
	if (is_within(kept->wanted_ns, FRESH_NS))
		doubt_alike(vport, kept);
	else if (is_within(vport->crowded_ns, FRESH_NS))
		doubt(vport, kept, DOUBT_NS);
	else if (may_ask_network(vport, kept))
		question_ask_network(vport, &probe);
}

/* ---- Rounds of questions --------------------------------------------------------------------- */

/* The first question of a round is a plain one. The others also go to the siblings. */
static void ask(struct learn *learn, const struct vport *vport, struct kept_address *kept)
{
	kept->asked_ns = monotonic_ns();
	kept->questions++;
	if (is_contested_by_router(kept)) {
		question_ask_router(learn, vport, &kept->address, kept->vlan, kept->mac);
		return;
	}
	if (kept->questions == 1) {
		question_ask_plainly(learn, vport, &kept->address, kept->vlan);
		return;
	}
	question_ask_vm(learn, vport, &kept->address, kept->vlan, mac_of(vport, kept));
	if (!spec_has_learned(vport->spec, &kept->address) || !carrier_lets_siblings_answer(vport))
		return;
	EACH_SIBLING (learn->vports, vport, sibling)
		if (shares_addresses(vport, sibling))
			question_ask_vm(learn, sibling, &kept->address, kept->vlan, NULL);
}

/* Returns the state of the last question as the datapath has it, whose event may be lost. */
static uint64_t read_answer(const struct learn *learn, const struct vport *vport,
			    const struct kept_address *kept)
{
	/* The map does not say from which MAC an answer has come. */
	if (is_contested_by_router(kept))
		return DFW_PROBE_OPEN;
	if (kept->questions > 1)
		EACH_SIBLING (learn->vports, vport, sibling)
			if (shares_addresses(vport, sibling) &&
			    question_state(learn, sibling->slot, &kept->address, DFW_PROBE_TO_VM) ==
				    DFW_PROBE_ANSWERED)
				return DFW_PROBE_ANSWERED;
	return question_state(learn, vport->slot, &kept->address, DFW_PROBE_TO_VM);
}

static void continue_round(struct learn *learn, struct vport *vport, struct kept_address *kept)
{
	uint64_t state;

	if (is_within(kept->asked_ns, QUESTION_NS))
		return;
	state = read_answer(learn, vport, kept);
	if (state == DFW_PROBE_ANSWERED) {
		confirm(kept);
		return;
	}
	/* The map has evicted the question, so the datapath could not note an answer. */
	if (!state)
		kept->questions--;
	if (kept->questions < QUESTIONS)
		ask(learn, vport, kept);
	else
		conclude_silence(learn, vport, kept);
}

static void search_vlan(struct learn *learn, const struct vport *vport,
			const struct kept_address *kept, uint16_t vlan)
{
	if (kept->searches)
		question_ask_vm(learn, vport, &kept->address, vlan, NULL);
	else
		question_ask_plainly(learn, vport, &kept->address, vlan);
}

/* Asks the VM on the next few VLANs of its trunk. */
static void search_vlans(struct learn *learn, const struct vport *vport, struct kept_address *kept)
{
	for (int i = 0; i < SEARCH_VLANS; i++) {
		search_vlan(learn, vport, kept, kept->search_vlan);
		kept->search_vlan = vlans_next(&vport->spec->vlans, kept->search_vlan);
		if (!kept->search_vlan) {
			kept->searches++;
			return;
		}
	}
}

/* Plans the questions that only time makes due. */
static void watch(struct learn *learn, struct vport *vport, struct kept_address *kept)
{
	const uint64_t lifetime = lifetime_ns(vport, kept);

	if (is_leased(kept))
		return;
	if (!is_located(vport, kept)) {
		search_vlans(learn, vport, kept);
		return;
	}
	if (is_within(kept->rival_ns, FRESH_NS)) {
		ask_rival(vport, kept, kept->rival);
		doubt(vport, kept, DOUBT_NS);
	}
	if (has_long_lacked_carrier(vport) && !is_within(kept->asked_ns, BOOT_NS))
		doubt(vport, kept, 0);
	if (lifetime && !is_within(kept->kept_ns, lifetime / 4) &&
	    !is_within(kept->asked_ns, lifetime / 16))
		doubt(vport, kept, 0);
}

/* ---- Other hosts ----------------------------------------------------------------------------- */

/* Returns whether a vport of another host has the address in this address space. Ends the address
 * if it is given there, and that takes precedence. A migrating vport is in the remote list too, but
 * does not conflict with itself. A removed one claims nothing. */
static bool find_remote_claims(const struct realised *realised, const struct vport *vport,
			       uint64_t space, struct kept_address *kept)
{
	struct claim_search search = {.key = claim_of_prefix(space, &kept->address, DFW_ADDR_BITS)};
	const struct remote_vport *other;
	bool is_claimed = false;

	while ((other = claim_index_next(&realised->remote.index, &search))) {
		if (other->liveness == LIVENESS_ENDED ||
		    memcmp(other->uuid, vport->spec->uuid, sizeof(other->uuid)) == 0)
			continue;
		for (size_t i = 0; i < other->vport.nr_addresses; i++) {
			const bool given = i < other->vport.nr_addresses - other->vport.nr_learned;

			if (!same_address(&other->vport.addresses[i], &kept->address))
				continue;
			if (given && remote_overrules(other, realised->policy))
				kept->ending = "it is given to a vport of another host";
			is_claimed = true;
		}
	}
	return is_claimed;
}

static void compare_with_remote(const struct realised *realised, struct vport *vport,
				struct kept_address *kept)
{
	const struct policy_vport own = vport_of_spec(vport->spec);
	bool is_claimed = false;

	for (size_t i = 0; i < vport_nr_spaces(&own); i++)
		is_claimed |= find_remote_claims(realised, vport, vport_space(&own, i), kept);
	if (is_claimed && standby_overrules(vport, &kept->address))
		kept->ending = "its VM is quarantined, and a vport of another host has it";
	vport->is_unsettled |= kept->ending != NULL;
	if (!is_claimed) {
		kept->remote_ns = 0;
	} else if (!kept->remote_ns && !is_leased(kept) && is_located(vport, kept)) {
		kept->remote_ns = monotonic_ns();
		doubt(vport, kept, 0);
	}
}

/* ---- Reviews --------------------------------------------------------------------------------- */

/* Returns the bits of spec->pending whose time is over. */
static uint32_t find_matured(const struct learn *learn, struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;
	uint32_t matured = 0;

	if (monotonic_ns() < learn->starting_ns)
		return 0;
	for (size_t i = 0; i < spec->nr_learned; i++)
		if (spec->pending & 1U << i &&
		    !is_within(find_kept(vport, &spec->learned[i])->learned_ns, PENDING_NS))
			matured |= 1U << i;
	return matured;
}

/* Runs the vport's rounds of questions. Returns whether the vport must change. */
static bool settle(struct learn *learn, struct vport *vport)
{
	bool changes = find_matured(learn, vport) != 0;

	vport->is_unsettled = vport->spec->pending != 0;
	for (size_t i = 0; i < vport->spec->nr_addresses; i++) {
		struct kept_address *kept = find_kept(vport, &vport->spec->addresses[i]);

		if (kept->questions)
			continue_round(learn, vport, kept);
		else if (kept->due_ns && kept->due_ns <= monotonic_ns())
			ask(learn, vport, kept);
		vport->is_unsettled |= kept->questions || kept->due_ns;
		changes |= kept->ending && spec_has_learned(vport->spec, &kept->address);
	}
	return changes;
}

bool holdings_review(struct learn *learn, bool all)
{
	const uint32_t revision = learn->realised->revision.revision;
	const bool compares =
		all || (learn->revision != revision && !is_within(learn->compared_ns, COMPARE_NS));
	bool changes = false;

	if (compares) {
		learn->revision = revision;
		learn->compared_ns = monotonic_ns();
	}
	for (size_t i = 0; i < learn->vports->nr; i++) {
		struct vport *vport = learn->vports->list[i];

		if ((!compares && !vport->is_unsettled) || spec_is_host(vport->spec))
			continue;
		for (size_t k = 0; compares && k < vport->spec->nr_learned; k++) {
			struct kept_address *kept = find_kept(vport, &vport->spec->learned[k]);

			compare_with_remote(learn->realised, vport, kept);
			if (all)
				watch(learn, vport, kept);
		}
		if (vport->is_unsettled || vport->spec->pending)
			changes |= settle(learn, vport);
	}
	return changes;
}

static void tell_end(struct events *events, const struct vport *vport,
		     const struct kept_address *kept)
{
	char text[ADDR_TEXT_LEN];

	addr_format(&kept->address, text);
	log_notice("vport %s: address %s has ended: %s", vport->spec->name, text, kept->ending);
	events_publish(events, EVENT_KIND_ADDRESS,
		       (struct event_record){.head.vport = vport->spec->name,
					     .address = text,
					     .outcome = OUTCOME_ENDED});
}

void holdings_apply(struct learn *learn, struct wanted_vport *wanted)
{
	struct vport *vport = wanted->vport;
	uint32_t matured;

	if (spec_is_host(vport->spec))
		return;
	matured = find_matured(learn, vport);
	if (matured)
		wanted_change(wanted)->pending &= ~matured;
	for (size_t i = 0; i < vport->spec->nr_learned; i++) {
		struct kept_address *kept = find_kept(vport, &vport->spec->learned[i]);

		if (!kept->ending)
			continue;
		spec_forget(wanted_change(wanted), &kept->address);
		tell_end(learn->realised->events, vport, kept);
		kept->ending = NULL;
	}
}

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
#include "loader/learn/holdings.h"
#include "loader/learn/learn.h"
#include "loader/learn/questions.h"
#include "loader/learn/refusals.h"
#include "loader/learn/seek.h"
#include "loader/realise/realise.h"
#include "loader/state/vports.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/clock.h"

#define WAIT_NS	    (10 * SECOND_NS) /* pause after a failure, since each try compiles the policy */
#define ANSWER_NS   (SECOND_NS / 4)  /* time for an address's owner to answer */
#define CLAIMS_EACH 64		     /* pending claims per vport, so that no VM crowds out others */
/* When an IPv6 address is ready after its probe: one second (RFC 4862 5.4), and a margin. */
#define TENTATIVE_NS (SECOND_NS * 5 / 4)
#define MOVES_MAX    5 /* moves of an address per MOVES_NS, as for MACs in RFC 7432 15.1 */
#define HOLD_NS	     (SECOND_NS * 5 / 2) /* the least time between further moves */

static bool guards_addresses(const struct vport *vport)
{
	return vport->config.profile.flags & DFW_PROFILE_GUARD_ADDRESS;
}

/* Returns the DFW_PROBE_* state of the probe for the claimed address, or 0 if there is no probe. */
static uint64_t read_probe(const struct learn *learn, const struct claim *claim)
{
	return question_state(learn, claim->slot, &claim->address, DFW_PROBE_OF_VM);
}

static void set_probe(const struct learn *learn, const struct claim *claim, uint64_t state)
{
	question_set(learn, claim->slot, &claim->address, DFW_PROBE_OF_VM, state);
}

void learn_ask(struct learn *learn, const struct vport *vport, const struct dfw_addr *address)
{
	if (!spec_has(vport->spec, address))
		question_ask_vm(learn, vport, address, vlans_next(&vport->spec->vlans, 0), NULL);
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

/* Sets claim->learner. A vport that has learned the address is asked directly, since a question to
 * the network may not reach it. */
static void ask_learners(struct learn *learn, const struct vport *vport, struct claim *claim)
{
	claim->learner = HOLDING_NONE;
	for (size_t i = 0; i < learn->vports->nr; i++) {
		struct vport *learner = learn->vports->list[i];
		enum holding_state state;

		if (learner == vport || !spec_has_learned(learner->spec, &claim->address) ||
		    !specs_meet(learner->spec, vport->spec) || spec_is_host(learner->spec))
			continue;
		state = holdings_challenge(learner, &claim->address, claim->vlan, claim->begun_ns);
		claim->learner = MAX(claim->learner, state);
	}
}

/* Asks the network whether another machine has the address. Probes are rare, and a retry has none:
 * the holder may be rebooting, and would take it for a conflict. */
static void ask_others(struct learn *learn, const struct vport *vport, struct claim *claim)
{
	struct address_probe probe =
		question_probe(vport, &claim->address, claim->vlan, claim->mac);
	struct recent_address *recent =
		question_recent(learn, address_on(vport, claim->vlan, &claim->address));
	const uint64_t now = monotonic_ns();

	probe.probes =
		!claim->is_retry && (!recent->probed_ns || now - recent->probed_ns >= PROBING_NS);
	if (probe.probes)
		recent->probed_ns = now;
	claim->questions++;
	set_probe(learn, claim, DFW_PROBE_OPEN);
	question_ask_network(vport, &probe);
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

static void begin_claim(struct learn *learn, const struct vport *vport, struct claim *claim)
{
	const struct recent_address *asked =
		question_recent(learn, address_on(vport, claim->vlan, &claim->address));
	const uint64_t now = monotonic_ns();

	if (claim->what == DFW_CLAIM_USED && read_probe(learn, claim) == DFW_PROBE_FREE)
		claim->what = DFW_CLAIM_FREE;
	claim->begun_ns = now;
	claim->due_ns = claim->what == DFW_CLAIM_FREE ? now : now + ANSWER_NS;
	/* Reuse a recent answer: some hosts answer only probes, and those are rate-limited. */
	if (asked->answered_ns && now - asked->answered_ns < PROBING_NS)
		note_station(claim, asked->station);
	ask_learners(learn, vport, claim);
	if (claim->what != DFW_CLAIM_FREE && claim->what != DFW_CLAIM_ASKED)
		ask_others(learn, vport, claim);
}

static void note_claim(struct learn *learn, const struct vport *vport,
		       const struct dfw_event *event)
{
	const bool is_answer = event->reason == DFW_CLAIM_KEPT;
	const uint8_t what = is_answer ? DFW_CLAIM_USED : event->reason;
	struct claim *claim = find_claim(learn, event->slot, &event->key.local);

	if (refusals_uphold(learn, vport, event))
		return;
	if (claim && claim->what != DFW_CLAIM_SENT) {
		/* The VM had only probed for the address, and now uses it. */
		if (claim->what == DFW_CLAIM_ASKED)
			claim->what = what;
		/* A lease is the stronger claim. */
		if (claim->what == DFW_CLAIM_USED && what == DFW_CLAIM_GIVEN)
			claim->what = what;
		if (event->reason == DFW_CLAIM_USED)
			claim->is_retry = false;
		claim->is_used |= what == DFW_CLAIM_USED;
		return;
	}
	if (claim)
		*claim = learn->claims[--learn->nr];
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
		.what = what,
		.is_used = what == DFW_CLAIM_USED,
		.is_retry = is_answer && refusals_have(learn, event->slot, &event->key.local),
	};
	memcpy(claim->mac, event->mac, sizeof(claim->mac));
	begin_claim(learn, vport, claim);
}

/* A router sends from many addresses, and a proxy answers for many. So the VM is asked, unless that
 * happens anyway. */
static void note_hint(struct learn *learn, const struct vport *vport, const struct dfw_event *event)
{
	const struct dfw_addr *address = &event->key.local;
	const struct claim *claim = find_claim(learn, event->slot, address);
	const bool is_claimed =
		claim && claim->what != DFW_CLAIM_SENT && claim->what != DFW_CLAIM_ASKED;

	if (is_claimed || refusals_have(learn, event->slot, address))
		return;
	question_ask_vm(learn, vport, address, event->key.vlan,
			event->direction == DFW_OUT ? event->mac : NULL);
}

static void note_probe_answer(struct learn *learn, struct vport *vport,
			      const struct dfw_event *event)
{
	struct claim *claim = find_claim(learn, event->slot, &event->key.local);
	struct recent_address *asked =
		question_recent(learn, address_on(vport, event->key.vlan, &event->key.local));

	if (event->reason == DFW_CLAIM_ANSWERED &&
	    question_is_sibling_mac(learn, vport, event->mac)) {
		if (claim)
			claim->sibling_answered = true;
		return;
	}
	if (claim && event->reason == DFW_CLAIM_TAKEN) {
		claim->taken = true;
		memcpy(claim->stations[0], event->mac, sizeof(event->mac));
	} else if (claim) {
		note_station(claim, event->mac);
	}
	asked->answered_ns = monotonic_ns();
	memcpy(asked->station, event->mac, sizeof(asked->station));
}

/* Takes evidence that the VM itself has given. */
static void note_own(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	switch (event->reason) {
	case DFW_CLAIM_SENT:
		note_hint(learn, vport, event);
		break;
	case DFW_CLAIM_ANSWERED:
		question_ask_for_proof(learn, vport, event);
		break;
	case DFW_CLAIM_KEPT:
		if (holdings_confirm(learn, vport, event))
			refusals_drop(learn, vport->slot, &event->key.local);
		else
			note_claim(learn, vport, event);
		break;
	default:
		note_claim(learn, vport, event);
	}
}

/* Takes evidence that another station has given. */
static void note_foreign(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	if (event->reason == DFW_CLAIM_GIVEN || event->reason == DFW_CLAIM_FREE)
		note_claim(learn, vport, event);
	else if (spec_has_learned(vport->spec, &event->key.local))
		holdings_hear(learn, vport, event);
	else if (event->reason == DFW_CLAIM_SENT)
		note_hint(learn, vport, event);
	else if (event->reason == DFW_CLAIM_ANSWERED || event->reason == DFW_CLAIM_TAKEN)
		note_probe_answer(learn, vport, event);
}

static void note_drop(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	const bool is_denied = event->reason == DFW_REASON_DEFAULT ||
			       event->reason == DFW_REASON_RULE ||
			       event->reason == DFW_REASON_REJECTED;

	if (event->direction == DFW_OUT && is_denied)
		seek_destination(learn, vport, event);
	/* This may answer another machine that sends from the address. */
	if (event->direction == DFW_IN && event->reason == DFW_REASON_TCP_NO_FLOW &&
	    !spec_is_host(vport->spec) && spec_has_learned(vport->spec, &event->key.local))
		holdings_hint(vport, &event->key.local);
}

void learn_note(struct learn *learn, const struct dfw_event *event)
{
	struct vport *vport = learn->vports->slots[event->slot];

	/* Ignore events of an earlier vport in this slot. */
	if (!vport || event->time_ns < vport->made_ns)
		return;
	if (event->type != DFW_EVENT_ADDRESS)
		note_drop(learn, vport, event);
	else if (event->direction == DFW_OUT)
		note_own(learn, vport, event);
	else
		note_foreign(learn, vport, event);
}

void learn_forget(struct learn *learn, uint32_t slot)
{
	size_t nr_kept = 0;

	question_forget_all(learn, slot);
	refusals_drop(learn, slot, NULL);
	for (size_t i = 0; i < learn->nr; i++)
		if (learn->claims[i].slot != slot)
			learn->claims[nr_kept++] = learn->claims[i];
	learn->nr = nr_kept;
}

void learn_close(struct learn *learn)
{
	dict_clear(&learn->recent);
	free(TAKE_PTR(learn->refusals.items));
	free(TAKE_PTR(learn->seek.unsent.items));
	learn->refusals.nr = learn->seek.unsent.nr = 0;
}

/* ---- Moves ----------------------------------------------------------------------------------- */

/* Damps an address that flaps between two VMs: each move costs both their connections. It is
 * not frozen, since it would stay with a VM that does not answer for it. */
static bool moves_too_often(struct learn *learn, struct space_address address)
{
	uint64_t now = monotonic_ns();
	struct recent_address *recent = question_recent(learn, address);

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

/* Whether the owner of a learned address loses it to the claim. */
static bool owner_yields(const struct claim *claim, const struct wanted_vport *owner,
			 const struct claim_decision *decision)
{
	if (decision->owner_is_sibling && claim->what == DFW_CLAIM_GIVEN)
		return true;
	/* An owner that has got the address in this very update has not been asked. */
	return claim->learner == HOLDING_SILENT &&
	       spec_has_learned(owner->vport->spec, &claim->address);
}

static bool are_siblings(const struct learn *learn, const struct vport *vport,
			 const struct vport *other)
{
	EACH_SIBLING (learn->vports, vport, sibling)
		if (sibling == other)
			return true;
	return false;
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
	decision->owner_has_learned = spec_has_learned(owner->spec, &claim->address);
	decision->owner_is_sibling = are_siblings(learn, candidate, owner->vport);
	if (taken || !decision->owner_has_learned || !owner_yields(claim, owner, decision))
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

/* Whether another machine has answered for the address, even if that answer was not verified. */
static bool is_answered_for(const struct learn *learn, const struct claim *claim)
{
	const uint64_t state = read_probe(learn, claim);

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

static void name_remote_owner(const struct remote_vport *owner, const struct claim *claim,
			      struct claim_decision *decision)
{
	const struct policy_vport *vport = &owner->vport;
	const size_t nr_given = vport->nr_addresses - vport->nr_learned;

	snprintf(decision->owner, sizeof(decision->owner), "%s",
		 json_text_or(owner->json, "name", vport->name));
	decision->owner_has_learned =
		!owner->is_host &&
		addr_listed(vport->addresses + nr_given, vport->nr_learned, &claim->address);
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
	decision->is_defended = taken || claim->learner == HOLDING_ANSWERED;
	owner = find_address_owner(wanted, candidate, &claim->address);
	if (owner && spec_is_host(owner->spec)) {
		strcpy(decision->owner, owner->spec->name);
		decision->outcome = OUTCOME_TAKEN;
		return;
	}
	if (taken && !owner) {
		elsewhere = find_running_holder(learn->realised, vport, claim);
		if (elsewhere)
			name_remote_owner(elsewhere, claim, decision);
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
		name_remote_owner(elsewhere, claim, decision);
		decision->outcome = OUTCOME_TAKEN;
		return;
	}
	/* Check for space before taking the address from its present owner, which would otherwise
	 * lose it for nothing. */
	if (!has_space(learn, vport, candidate->spec)) {
		decision->outcome = OUTCOME_LIMIT;
		holdings_make_room(vport);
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
		holdings_make_room(vport);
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
static void set_free(struct learn *learn, const struct claim *claim)
{
	const struct realised *realised = learn->realised;
	const struct vport *vport = realised->vports->slots[claim->slot];

	if (claim->learner > HOLDING_SILENT || read_probe(learn, claim) != DFW_PROBE_OPEN)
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
	set_probe(learn, claim, DFW_PROBE_FREE);
}

/* Begins to watch a learned address, and announces it to the network. */
static void settle_learned(struct learn *learn, const struct claim *claim)
{
	struct vport *vport = learn->vports->slots[claim->slot];
	const struct address_probe probe =
		question_probe(vport, &claim->address, claim->vlan, claim->mac);

	holdings_begin(learn, vport, claim);
	/* Should the vport lose the address, it must not count as free any more. */
	set_probe(learn, claim, DFW_PROBE_OPEN);
	/* The guard has dropped the VM's own announcement. */
	if (claim->is_used && claim->what != DFW_CLAIM_FREE && guards_addresses(vport) &&
	    ask_announce(&probe) < 0)
		log_debug("vport %s: cannot announce an address", vport->spec->name);
}

/* Records the outcome of a claim. Returns whether it is worth a report. */
static bool settle_claim(struct learn *learn, const struct claim *claim,
			 const struct claim_decision *decision)
{
	switch (decision->outcome) {
	case OUTCOME_NONE:
		refusals_drop(learn, claim->slot, &claim->address);
		return false;
	case OUTCOME_LEARNED:
	case OUTCOME_MOVED:
		settle_learned(learn, claim);
		return true;
	default:
		set_probe(learn, claim, DFW_PROBE_TAKEN);
		/* Linux answers each ARP request on all its NICs, which is no conflict. */
		return !decision->owner_is_sibling && refusals_add(learn, claim, decision);
	}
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
	    read_probe(learn, claim) == DFW_PROBE_TAKEN)
		return false;
	probe = question_probe(vport, &claim->address, claim->vlan, claim->mac);
	set_probe(learn, claim, DFW_PROBE_CHECKING);
	for (size_t i = 0; i < claim->nr_stations; i++)
		claim->taken |= ask_station(&probe, claim->stations[i]) < 0;
	claim->checking = true;
	claim->due_ns = monotonic_ns() + ANSWER_NS;
	return true;
}

/* A guest with rp_filter answers only probes, and the network may have got none. */
static void probe_holder(const struct vport *vport, const struct claim *claim,
			 const struct remote_vport *holder)
{
	const struct address_probe probe =
		question_probe(vport, &claim->address, claim->vlan, claim->mac);
	const json_t *text;
	uint8_t mac[6];
	size_t i;

	json_array_foreach (json_object_get(holder->json, "macs"), i, text)
		if (json_is_string(text) && mac_parse(json_string_value(text), mac) == 0 &&
		    ask_station(&probe, mac) < 0)
			log_debug("vport %s: cannot ask a station for an address",
				  vport->spec->name);
}

/* Asks again for an address that a running VM of another host has, since one answer may be lost.
 * Returns false if there is no need. */
static bool asks_again(struct learn *learn, const struct vport *vport, struct claim *claim)
{
	const struct remote_vport *holder = find_running_holder(learn->realised, vport, claim);

	if (!holder || !claim->questions || claim->questions == QUESTIONS ||
	    read_probe(learn, claim) != DFW_PROBE_OPEN)
		return false;
	ask_others(learn, vport, claim);
	if (!claim->is_retry)
		probe_holder(vport, claim, holder);
	claim->due_ns = monotonic_ns() + QUESTION_NS;
	return true;
}

/* Whether the evidence about the claim is incomplete. */
static bool must_wait(struct learn *learn, const struct vport *vport, struct claim *claim)
{
	if (claim->due_ns > monotonic_ns())
		return true;
	if (claim->what == DFW_CLAIM_SENT)
		return false;
	if (claim->what != DFW_CLAIM_ASKED &&
	    (check_stations(learn, claim) || asks_again(learn, vport, claim)))
		return true;
	ask_learners(learn, vport, claim);
	return claim->learner == HOLDING_ASKED;
}

/* Moves the address claims whose waiting time is over to `due`. */
static size_t take_due(struct learn *learn, struct claim *due)
{
	size_t nr = 0, kept = 0;

	for (size_t i = 0; i < learn->nr; i++) {
		struct claim *claim = &learn->claims[i];
		const struct vport *vport = learn->vports->slots[claim->slot];

		if (!vport)
			continue;
		if (must_wait(learn, vport, claim)) {
			learn->claims[kept++] = *claim;
		} else if (claim->what == DFW_CLAIM_SENT) {
			question_ask_vm(learn, vport, &claim->address, claim->vlan, claim->mac);
		} else if (claim->what == DFW_CLAIM_ASKED) {
			set_free(learn, claim);
			/* IPv6 announces no address after its probe, so the VM is asked then. */
			claim->what = DFW_CLAIM_SENT;
			claim->due_ns = claim->begun_ns + TENTATIVE_NS;
			if (vport->config.profile.flags & DFW_PROFILE_LEARN &&
			    !addr_is_v4(&claim->address))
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
	for (size_t i = 0; i < nr && r == 0; i++)
		if (settle_claim(learn, &due[i], &decisions[i]))
			report_claim(learn->realised->events, &due[i], &decisions[i]);
}

static void review_addresses(struct learn *learn, bool all)
{
	_cleanup_wanted_ struct wanted wanted = {};
	int r;

	if (!holdings_review(learn, all))
		return;
	r = wanted_extend(&wanted, learn->vports, NULL);
	for (size_t i = 0; i < wanted.nr && r == 0; i++)
		holdings_apply(learn, &wanted.list[i]);
	if (r == 0)
		r = realise_learned(learn->realised, &wanted);
	wait_after(learn, r);
}

bool learn_tick(struct learn *learn)
{
	const uint64_t now = monotonic_ns();
	const bool is_new_second = now >= learn->tick_ns;

	if (now >= learn->wait_ns)
		review_addresses(learn, is_new_second);
	decide_due(learn);
	refusals_tick(learn);
	if (!is_new_second)
		return false;
	learn->tick_ns = now + SECOND_NS;
	question_sweep_recent(learn);
	return true;
}

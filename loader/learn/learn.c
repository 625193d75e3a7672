// SPDX-License-Identifier: GPL-2.0
/* Learns a vport's IP addresses from its traffic: hands each piece of evidence to the state that
 * its address is in, and makes the changes that follow. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/addr.h"
#include "common/base/log.h"
#include "libdfw/model/state_file.h"
#include "libdfw/model/vports/machines.h"
#include "libdfw/pins/view_pins.h"
#include "loader/learn/carrier.h"
#include "loader/learn/claims.h"
#include "loader/learn/holdings.h"
#include "loader/learn/owners.h"
#include "loader/learn/questions.h"
#include "loader/learn/refusals.h"
#include "loader/learn/rights.h"
#include "loader/learn/seek.h"
#include "loader/learn/standby.h"
#include "loader/learn/vouchers.h"
#include "loader/realise/save.h"

#define STARTING_NS (3 * SECOND_NS)
#define WAIT_NS	    (10 * SECOND_NS) /* pause after a failure, since each try compiles the policy */

void learn_open(struct learn *learn)
{
	learn->privileges = privileges_new(learn->realised);
}

void learn_ask(struct learn *learn, const struct vport *vport, const struct dfw_addr *address)
{
	if (!spec_has(vport->spec, address))
		question_ask_vm(learn, vport, address, vlans_next(&vport->spec->vlans, 0), NULL);
}

/* ---- Evidence -------------------------------------------------------------------------------- */

/* Takes evidence that the VM itself has given. */
static void note_own(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	if (event->reason == DFW_CLAIM_KEPT || event->reason == DFW_CLAIM_USED)
		vouchers_note_held(learn, event);
	switch (event->reason) {
	case DFW_CLAIM_SENT:
		claims_note_hint(learn, vport, event);
		break;
	case DFW_CLAIM_ANSWERED:
		question_ask_for_proof(
			learn, vport, event,
			standby_shared_mac(learn, vport, &event->key.local, event->key.vlan));
		break;
	case DFW_CLAIM_KEPT:
		if (holdings_confirm(learn, vport, event))
			refusals_drop(learn, vport->slot, &event->key.local);
		else
			claims_note(learn, vport, event);
		break;
	default:
		claims_note(learn, vport, event);
	}
}

/* Takes evidence that another station has given. */
static void note_foreign(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	const bool is_lease = event->reason == DFW_CLAIM_GIVEN;

	if (is_lease && spec_has_learned(vport->spec, &event->key.local))
		vouchers_note_renewal(learn, vport, &event->key.local);
	else if (is_lease || event->reason == DFW_CLAIM_FREE)
		claims_note(learn, vport, event);
	else if (spec_has_learned(vport->spec, &event->key.local))
		holdings_hear(learn, vport, event);
	else if (event->reason == DFW_CLAIM_SENT)
		claims_note_hint(learn, vport, event);
	else if (event->reason == DFW_CLAIM_ANSWERED || event->reason == DFW_CLAIM_TAKEN)
		claims_note_answer(learn, vport, event);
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
	    vm_has_learned(vport->spec, &event->key.local))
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
	else if (event->reason == DFW_CLAIM_SOLICITED)
		refusals_note_solicitation(learn, event);
	else if (event->direction == DFW_OUT)
		note_own(learn, vport, event);
	else
		note_foreign(learn, vport, event);
}

void learn_forget(struct learn *learn, uint32_t slot)
{
	size_t nr_kept = 0;

	question_forget_all(learn, slot);
	refusals_forget(learn, slot);
	vouchers_forget(learn, slot);
	for (size_t i = 0; i < learn->nr; i++)
		if (learn->claims[i].slot != slot)
			learn->claims[nr_kept++] = learn->claims[i];
	learn->nr = nr_kept;
}

void learn_close(struct learn *learn)
{
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		vouchers_forget(learn, slot);
	privileges_free(TAKE_PTR(learn->privileges));
	dict_clear(&learn->recent);
	free(TAKE_PTR(learn->refusals.items));
	free(TAKE_PTR(learn->seek.unsent.items));
	free(TAKE_PTR(learn->free_addresses.items));
	learn->free_addresses.nr = learn->refusals.nr = learn->seek.unsent.nr = 0;
}

/* The map `probes` outlasts dfwd. A refused VM may stay quiet until the holder reboots. */
static int renew_refusal(const void *key, const void *value, void *data)
{
	const struct dfw_probe_key *probe = key;
	const uint64_t *state = value;
	struct learn *learn = data;
	const struct vport *vport = learn->vports->slots[probe->slot];

	if (probe->kind == DFW_PROBE_OF_VM && *state == DFW_PROBE_FREE)
		*list_push(NULL, &learn->free_addresses) =
			(struct free_address){probe->slot, probe->address, monotonic_ns()};
	if (!vport || probe->kind != DFW_PROBE_USE)
		return 0;
	if (*state == DFW_USE_CONTESTED)
		claims_renew(learn, vport, &probe->address);
	else if (*state == DFW_USE_REFUSED)
		learn_ask(learn, vport, &probe->address);
	return 0;
}

static void renew_refusals(struct learn *learn)
{
	int r = map_each(learn->object->probes, renew_refusal, learn);

	if (r < 0)
		log_errno(r, "cannot read which addresses were refused before dfwd's start");
}

static void begin_learning(struct learn *learn)
{
	char path[PATH_MAX];

	renew_refusals(learn);
	state_dir_path(learn->realised->instance, CONTROL_CLUSTER_FILE, path);
	if (access(path, F_OK) == 0)
		learn->starting_ns = monotonic_ns() + STARTING_NS;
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
	char why[sizeof(decision->owner) + 96];

	if (decision->is_reserved) {
		log_refusal(vport, event->address, "it is in the group " POLICY_RESERVED);
		return;
	}
	if (decision->privilege) {
		snprintf(why, sizeof(why), "it is %s", privilege_text(decision->privilege));
		log_refusal(vport, event->address, why);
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

/* ---- Changes --------------------------------------------------------------------------------- */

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

/* Begins to watch a learned address, and announces it to the network. */
static void settle_learned(struct learn *learn, const struct claim *claim)
{
	struct vport *vport = claimant(learn, claim);
	const struct address_probe probe = claim_probe(learn, claim);

	holdings_begin(learn, vport, claim);
	/* Should the vport lose the address, it must not count as free any more. */
	question_set(learn, claim->slot, &claim->address, DFW_PROBE_OF_VM, DFW_PROBE_OPEN);
	question_forget(learn, claim->slot, &claim->address, DFW_PROBE_USE);
	question_forget(learn, claim->slot, &claim->address, DFW_PROBE_LEASE);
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
		question_set(learn, claim->slot, &claim->address, DFW_PROBE_OF_VM, DFW_PROBE_TAKEN);
		/* Linux answers each ARP request on all its NICs, which is no conflict. */
		if (decision->owner_is_sibling || vouchers_only_surveyed(learn, claim))
			return false;
		return refusals_add(learn, claim, decision);
	}
}

static int decide_all(struct learn *learn, const struct claim *claims, size_t nr_claims,
		      struct claim_decision *decisions)
{
	_cleanup_wanted_ struct wanted wanted = {};
	bool learned = false;
	int r = wanted_extend(&wanted, learn->vports, NULL);

	for (size_t i = 0; i < nr_claims && r == 0; i++) {
		decisions[i] = owners_decide(learn, &wanted, &claims[i]);
		learned |= outcome_gains(decisions[i].outcome);
	}
	if (r == 0 && learned)
		return realise_learned(learn->realised, &wanted);
	return r;
}

static void decide_due(struct learn *learn)
{
	static struct claim due[LEARN_CLAIMS];
	static struct claim_decision decisions[LEARN_CLAIMS];
	size_t nr = claims_take_due(learn, due);
	bool has_passed = false;
	int r;

	if (nr == 0 || monotonic_ns() < learn->wait_ns)
		return;
	r = decide_all(learn, due, nr, decisions);
	wait_after(learn, r);
	for (size_t i = 0; i < nr && r == 0; i++) {
		if (settle_claim(learn, &due[i], &decisions[i]))
			report_claim(learn->realised->events, &due[i], &decisions[i]);
		has_passed |= due[i].what == DFW_CLAIM_FREE && decisions[i].outcome &&
			      !outcome_gains(decisions[i].outcome);
	}
	/* The address was free when the VM probed for it, so flows may have begun from it. */
	if (has_passed)
		wait_after(learn, revision_bump(learn->realised));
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

static void review_rights(struct learn *learn)
{
	_cleanup_wanted_ struct wanted wanted = {};
	_cleanup_arena_ struct arena arena = {};
	const struct rights_changes changes = rights_review(learn, &arena);
	bool has_changed = false;
	int r;

	if (!changes.nr)
		return;
	r = wanted_extend(&wanted, learn->vports, NULL);
	for (size_t i = 0; i < changes.nr && r == 0; i++)
		has_changed |= rights_apply(learn, &wanted, &changes.items[i]);
	if (has_changed)
		r = realise_learned(learn->realised, &wanted);
	wait_after(learn, r);
}

bool learn_tick(struct learn *learn)
{
	const uint64_t now = monotonic_ns();
	const bool is_new_second = now >= learn->tick_ns;

	if (!learn->tick_ns)
		begin_learning(learn);
	carrier_tick(learn);
	vouchers_tick(learn, is_new_second);
	if (now >= learn->wait_ns)
		review_addresses(learn, is_new_second);
	decide_due(learn);
	refusals_tick(learn);
	if (!is_new_second)
		return false;
	learn->tick_ns = now + SECOND_NS;
	if (now >= learn->wait_ns)
		review_rights(learn);
	question_sweep_recent(learn);
	claims_expire_free(learn);
	return true;
}

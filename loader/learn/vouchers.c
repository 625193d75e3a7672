// SPDX-License-Identifier: GPL-2.0
/* Tells whether more than a VM's own word vouches for the address that it claims. */
#include "common/base/addr.h"
#include "loader/hooks/attach.h"
#include "loader/learn/holdings.h"
#include "loader/learn/questions.h"
#include "loader/learn/vouchers.h"

#define SURVEY_ADDRESSES 256		   /* the most that one VM is asked for */
#define TICK_QUESTIONS	 1024		   /* no further survey begins in a tick after so many */
#define ANSWERS_NS	 (SECOND_NS / 2)   /* time for the VM to answer */
#define SURVEY_NS	 (600 * SECOND_NS) /* how long the result counts */

struct survey {
	uint64_t begun_ns;
	uint32_t devices; /* vport.devices at that time; a restarted VM has another device */
	struct dfw_addr_list asked;
	struct dfw_addr_list held; /* those that the VM has shown in time, asked for or not */
	bool has_address;	   /* since then the vport has had one that is not link-local */
};

static bool list_has(const struct dfw_addr_list *list, const struct dfw_addr *address)
{
	return addr_listed(list->items, list->nr, address);
}

/* ---- Claims ---------------------------------------------------------------------------------- */

bool vouchers_derive_from_mac(const struct vport_spec *spec, const struct dfw_addr *address)
{
	for (size_t i = 0; i < spec->nr_macs; i++) {
		const struct dfw_addr derived = addr_of_mac(spec->macs[i].bytes);

		if (!addr_is_v4(address) && memcmp(derived.bytes + 8, address->bytes + 8, 8) == 0)
			return true;
	}
	return false;
}

static bool was_held_before(const struct learn *learn, const struct claim *claim)
{
	const struct survey *survey = learn->surveys[claim->slot];

	if (!survey)
		return claimant(learn, claim)->awaits_survey;
	if (list_has(&survey->held, &claim->address))
		return true;
	return !survey->has_address && !list_has(&survey->asked, &claim->address);
}

bool vouchers_cover(const struct learn *learn, const struct claim *claim)
{
	return claim_is_leased(learn, claim) || was_held_before(learn, claim) ||
	       vouchers_derive_from_mac(claimant(learn, claim)->spec, &claim->address);
}

bool vouchers_only_surveyed(const struct learn *learn, const struct claim *claim)
{
	const struct survey *survey = learn->surveys[claim->slot];

	return survey && !claim->is_announced && list_has(&survey->asked, &claim->address) &&
	       claim->begun_ns < survey->begun_ns + 2 * ANSWERS_NS;
}

void vouchers_note_held(struct learn *learn, const struct dfw_event *event)
{
	struct survey *survey = learn->surveys[event->slot];

	if (survey && event->time_ns < survey->begun_ns + ANSWERS_NS &&
	    survey->held.nr < DFW_VPORT_ADDRESSES && !list_has(&survey->held, &event->key.local))
		*list_push(NULL, &survey->held) = event->key.local;
}

void vouchers_note_renewal(struct learn *learn, struct vport *vport, const struct dfw_addr *address)
{
	question_forget(learn, vport->slot, address, DFW_PROBE_LEASE);
	holdings_find(vport, address)->has_lease = true;
	learn->rights.is_due = true;
	if (spec_is_vouched(vport->spec, address))
		return;
	spec_vouch(vport->spec, address);
	vports_touch(learn->vports, vport, true);
}

/* ---- Surveys --------------------------------------------------------------------------------- */

/* Returns the number of questions. A trunk's VM is not asked, since it may answer on any VLAN. */
static size_t begin_survey(struct learn *learn, struct vport *vport)
{
	struct survey *survey;

	vport->awaits_survey = false;
	if (!(vport->config.profile.flags & DFW_PROFILE_LEARN))
		return 0;
	survey = learn->surveys[vport->slot] = must_have(calloc(1, sizeof(*survey)));
	survey->devices = vport->devices;
	if (!vport->config.nr_vlans)
		survey->asked = privileges_list(learn->privileges, vport, SURVEY_ADDRESSES);
	list_for_each (address, &survey->asked)
		if (!spec_has(vport->spec, address))
			question_ask_vm(learn, vport, address, 0, NULL);
	survey->begun_ns = monotonic_ns();
	return survey->asked.nr;
}

/* A VM that arrives from a host without dfw has its device long before it runs. */
static bool can_be_surveyed(const struct vport *vport, bool is_new_second)
{
	if (!vport->ifindex || !(vport->config.flags & DFW_VPORT_READY) ||
	    vport->config.flags & DFW_VPORT_HELD)
		return false;
	return vport->late || (is_new_second && attach_is_late(vport->ifindex));
}

static void continue_survey(struct learn *learn, const struct vport *vport, struct survey *survey)
{
	for (size_t i = 0; i < vport->spec->nr_addresses; i++)
		survey->has_address |= !addr_is_link_local6(&vport->spec->addresses[i]);
	if (survey->devices != vport->devices || !is_within(survey->begun_ns, SURVEY_NS))
		vouchers_forget(learn, vport->slot);
}

void vouchers_tick(struct learn *learn, bool is_new_second)
{
	size_t nr_questions = 0;

	for (size_t i = 0; i < learn->vports->nr; i++) {
		struct vport *vport = learn->vports->list[i];

		if (learn->surveys[vport->slot])
			continue_survey(learn, vport, learn->surveys[vport->slot]);
		else if (vport->devices > 1)
			vport->awaits_survey = false;
		else if (vport->awaits_survey && nr_questions < TICK_QUESTIONS &&
			 can_be_surveyed(vport, is_new_second))
			nr_questions += begin_survey(learn, vport);
	}
}

void vouchers_forget(struct learn *learn, uint32_t slot)
{
	struct survey *survey = TAKE_PTR(learn->surveys[slot]);

	if (!survey)
		return;
	free(survey->asked.items);
	free(survey->held.items);
	free(survey);
}

// SPDX-License-Identifier: GPL-2.0
/* Writes other hosts' flows into the kernel's flow tables, and ends flows there. */
#include "sync/daemon/flows/datapath_parts.h"

/* Removes the flow from both tables, confirmed and half-open. */
static void end_flow(struct syncd *d, uint32_t slot, const struct dfw_flow_key *key,
		     uint32_t incarnation)
{
	struct flow_exchange *exchange = &d->datapath.exchange;
	struct flow_record end = {.key = *key, .incarnation = incarnation, .flags = FLOW_GONE};

	if (exchange->nr + 2 > DFW_EXCHANGE_MAX)
		datapath_flush(d);
	flow_exchange_put(exchange, slot, &end, 0);
	end.flags |= FLOW_HALF_OPEN;
	flow_exchange_put(exchange, slot, &end, 0);
}

void datapath_end_unended(struct syncd *d, struct datapath_vport *vport)
{
	size_t nr = vport->unended.end - vport->unended.begin;

	if (nr == 0 || !d->datapath.open || vport->slot >= DFW_MAX_VPORTS)
		return;
	datapath_flush(d);
	for (size_t i = 0; i < nr; i++) {
		uint32_t incarnation;
		struct dfw_flow_key key = key_queue_first(&vport->unended, &incarnation);

		key_queue_drop(&vport->unended, 1);
		end_flow(d, vport->slot, &key, incarnation);
	}
	datapath_flush(d);
}

static void change_flow(struct syncd *d, struct uuid id, const struct flow_record *record,
			int (*put)(struct flow_exchange *exchange, uint32_t slot,
				   const struct flow_record *record, uint64_t now_ns))
{
	struct datapath_vport *vport = datapath_find(d, id);
	struct flow_exchange *exchange = &d->datapath.exchange;

	if (!vport)
		return;
	if (record->version > vport->version)
		vport->version = record->version;
	if (!d->datapath.open || vport->slot >= DFW_MAX_VPORTS) {
		vport->failed++;
		return;
	}
	if (exchange->nr == DFW_EXCHANGE_MAX || (exchange->nr && exchange->slot != vport->slot))
		datapath_flush(d);
	if (put(exchange, vport->slot, record, (uint64_t)d->loop.now_ms * 1000000) < 0)
		vport->refused++;
}

void datapath_flow_apply(void *data, struct uuid id, const struct flow_record *record)
{
	change_flow(data, id, record, flow_exchange_put);
}

void datapath_flow_share(void *data, struct uuid id, const struct flow_record *record,
			 enum share_how how)
{
	struct flow_record end = *record;
	bool gone = record->flags & FLOW_GONE;

	/* Remove the flow from both tables: it may be confirmed here and half-open at the sender. A
	 * new flow also removes any with a lower incarnation, even one that the core does not know
	 * yet. */
	if (gone || (how != SHARE_JOIN && record->incarnation)) {
		if (!gone)
			end.incarnation--;
		end.flags = FLOW_GONE | (record->flags & FLOW_KILLED);
		change_flow(data, id, &end, flow_exchange_put);
		end.flags |= FLOW_HALF_OPEN;
		change_flow(data, id, &end, flow_exchange_put);
	}
	if (!gone)
		change_flow(data, id, record,
			    how == SHARE_JOIN ? flow_exchange_join : flow_exchange_put);
}

/* Whether this exact address is configured on the vport. A prefix that merely contains it does not
 * count: several vports may have the same prefix, and an address in it belongs to whichever VM uses
 * it. */
static bool lists_address(const struct vport_spec *spec, const struct dfw_addr *address)
{
	return spec_has(spec, address) || prefixes_list(spec->prefixes, spec->nr_prefixes, address);
}

/*
 * The kernel refuses a flow whose address the vport does not own. The VM cannot send from such an
 * address, so the move goes on without the flow. But if the owner's final description lists the
 * address, a valid flow has arrived before its address did. Returns -EPERM then, unless this
 * host has removed the address itself, because the VM has another one here.
 */
static int check_foreign(const struct syncd *d, const struct datapath_vport *vport)
{
	_cleanup_spec_ struct vport_spec *final = NULL, *first = NULL, *own = NULL;
	const struct local_vport *local = find_local_vport(d, vport->id);
	int r;

	if (!vport->nr_foreign || !vport->final)
		return 0;
	r = spec_from_json(vport->final, &final);
	if (r == 0 && vport->first && local)
		r = spec_from_json(vport->first, &first);
	if (r == 0 && first)
		r = spec_from_json(local->json, &own);
	if (r < 0)
		return r;
	for (size_t i = 0; i < vport->nr_foreign; i++) {
		const struct dfw_addr *address = &vport->foreign[i];
		const bool is_removed =
			own && lists_address(first, address) && !lists_address(own, address);

		if (lists_address(final, address) && !is_removed)
			return fail(-EPERM,
				    "vport %s: flows arrived for an address that it lacked on this "
				    "host",
				    datapath_vport_name(d, vport->id));
	}
	return 0;
}

int datapath_flows_held(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_vport *vport = datapath_find(d, id);

	if (!vport)
		return -ENOENT;
	datapath_flush(d);
	if (vport->full || vport->refused || vport->failed)
		log_error("vport %s: %llu flows found no space, %llu were refused or "
			  "malformed, %llu could not be written",
			  datapath_vport_name(d, id), (unsigned long long)vport->full,
			  (unsigned long long)vport->refused, (unsigned long long)vport->failed);
	if (vport->full)
		return -ENOSPC;
	if (vport->refused)
		return -EPERM;
	if (vport->failed)
		return -EIO;
	return check_foreign(d, vport);
}

uint64_t datapath_flows(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);
	struct dfw_vport_state state;

	if (!vport || datapath_read_state(vport, &state) < 0)
		return 0;
	return confirmed_count(&state);
}

bool datapath_missed_packets(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return !vport || !vport->attached || vport->missed_packets;
}

bool datapath_stranded(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return vport && vport->held && vport->attached && vport->missed_packets;
}

uint64_t datapath_epoch(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return vport && vport->here ? vport->was_active : 0;
}

bool datapath_active(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return vport && vport->here && !vport->held;
}

bool datapath_gone(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return !vport || !vport->here || !vport->attached;
}

bool datapath_silent(void *data)
{
	return !dfwd_connected(data) || dfwd_is_silent(data);
}

bool datapath_seen(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);
	struct dfw_vport_state state;

	if (datapath_gone(data, id))
		return false;
	/* If the vport has been active here, the kernel's mark may be from an earlier stay. */
	if (vport->seen || vport->was_active > 1)
		return vport->seen;
	return datapath_read_state(vport, &state) == 0 && state.seen_ns;
}

bool datapath_expected(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);

	return vport && vport->arriving && (!vport->released || vport->migrates_live);
}

bool datapath_unwatched(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);

	return !vport || vport->watch != WATCH_ON;
}

const char *datapath_refusal(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);

	return vport ? vport->refusal : NULL;
}

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_EXCHANGE_NOTES_H
#define DFW_BPF_EXCHANGE_NOTES_H

#include <dfw/name.h>
#include <dfw/server_name.h>

#include "flow.h"

/*
 * Merges another host's auxiliary entry (a note, such as a DNS name) into a table that packets are
 * using: that of a share group's member, or of a VM that runs here before its move is complete.
 *
 * Invariants:
 *   - An address gets the names of both hosts. Each host numbers an address's entries by itself, so
 *     they are compared by name and not by key.
 *   - Of two other notes with the same key, the later one stays.
 *   - Only an added note and a longer life are reported to the other hosts. So echoes die out.
 */

/* How another host's note compares with this host's. */
enum note_comparison {
	NOTE_ABSENT, /* this host has none */
	NOTE_SAME,
	NOTE_EARLIER, /* older, or expired */
	NOTE_LATER,
};

static __always_inline bool note_same(const struct dfw_flow_entry *note,
				      const struct dfw_flow *here)
{
	const dfw_name_word *ours = (const dfw_name_word *)here->legs;
	const dfw_name_word *theirs = (const dfw_name_word *)note->flow.legs;

	/* Compare only the name. The entry's other words cache a match against its host's
	 * policy. */
	if (dfw_key_is_resolved(&note->key))
		return note->flow.legs[0].bytes == here->legs[0].bytes &&
		       note->flow.legs[1].bytes == here->legs[1].bytes;
	for (__u32 i = 0; i < DFW_NOTE_BYTES / sizeof(*ours); i++)
		if (ours[i] != theirs[i])
			return false;
	return note->flow.rule == here->rule && note->flow.initiator == here->initiator &&
	       note->flow.incarnation == here->incarnation;
}

static __always_inline bool note_is_later(const struct dfw_flow *note, const struct dfw_flow *here)
{
	/* The saved state of a ClientHello changes too fast to be ordered by two hosts' clocks, so
	 * compare its progress. */
	if (note->rule == here->rule && note->incarnation != here->incarnation)
		return note->incarnation > here->incarnation;
	return (__s32)(note->created_cs - here->created_cs) > 0;
}

/* Compares a note with this host's note of the same key, which gets the later of the two expiry
 * times. Returns an enum note_comparison. */
DFW_STEP int note_compare(const struct dfw_vport_config *config, const struct dfw_flow_entry *note,
			  __u64 now_ns)
{
	struct dfw_flow_entry *here;

	if (!config || !note)
		return NOTE_SAME;
	here = flow_search(config->slot, &note->key, flow_hash(&note->key), true);
	if (!here || flow_expired(config, &here->flow, now_ns))
		return NOTE_ABSENT;
	note_prolong(config, here, note->flow.last_seen_ns);
	if (note_same(note, &here->flow))
		return NOTE_SAME;
	if (!note_is_later(&note->flow, &here->flow))
		return NOTE_EARLIER;
	return NOTE_LATER;
}

/* Like note_compare, but may change the note's key. A resolved address has a numbered entry for
 * each of its DNS names. Such a note gets the number under which this host has the same name, or a
 * free one. If all are taken, it keeps its number. */
DFW_STEP int note_locate(const struct dfw_vport_config *config, struct dfw_flow_entry *note,
			 __u64 now_ns)
{
	__u32 sent_slot;

	if (!config || !note || flow_expired(config, &note->flow, now_ns))
		return NOTE_EARLIER;
	if (!dfw_key_is_resolved(&note->key))
		return note_compare(config, note, now_ns);
	sent_slot = note->key.remote_port;
	note->key.remote_port -= sent_slot % DFW_NAME_SLOTS;
	for (int i = 0; i < DFW_NAME_SLOTS; i++) {
		const int comparison = note_compare(config, note, now_ns);

		if (comparison == NOTE_ABSENT || comparison == NOTE_SAME)
			return comparison;
		note->key.remote_port++;
	}
	note->key.remote_port = sent_slot;
	return note_compare(config, note, now_ns);
}

#endif

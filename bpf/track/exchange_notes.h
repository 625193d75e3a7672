/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_EXCHANGE_NOTES_H
#define DFW_BPF_EXCHANGE_NOTES_H

#include "bpf/track/note.h"

/*
 * Merges another host's note into a table that packets are using: that of a share group's member,
 * or of a VM that runs here before its move is complete.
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

static __always_inline bool note_same(const struct dfw_note_entry *entry,
				      const struct dfw_note *here)
{
	const struct dfw_note *note = &entry->note;

	/* Compare only the name. The rest caches a match against its host's policy. */
	if (dfw_key_is_resolved(&entry->key))
		return addr_equal(&note->resolved.asked, &here->resolved.asked);
	for (__u32 i = 0; i < DFW_NOTE_BYTES / 8; i++)
		if (note->part.words[i] != here->part.words[i])
			return false;
	return note->stamp == here->stamp && note->kind == here->kind &&
	       note->progress == here->progress;
}

static __always_inline bool note_is_later(const struct dfw_note *note, const struct dfw_note *here)
{
	/* The saved state of a ClientHello changes too fast to be ordered by two hosts' clocks, so
	 * compare its progress. */
	if (note->stamp == here->stamp && note->progress != here->progress)
		return note->progress > here->progress;
	return note->created_cs > here->created_cs;
}

/* Compares a note with this host's note of the same key, which gets the later of the two expiry
 * times. */
DFW_STEP enum note_comparison note_compare(const struct dfw_vport_config *config,
					   const struct dfw_note_entry *entry, __u64 now_ns)
{
	struct dfw_flow_key key;
	struct dfw_note *here;

	if (!config || !entry)
		return NOTE_SAME;
	key = entry->key;
	here = note_find(config->slot, &key);
	if (!here || note_expired(config, here, now_ns))
		return NOTE_ABSENT;
	note_prolong(config, &key, here, entry->note.last_seen_ns);
	if (note_same(entry, here))
		return NOTE_SAME;
	return note_is_later(&entry->note, here) ? NOTE_LATER : NOTE_EARLIER;
}

/* Like note_compare, but may change the note's key. A resolved address has a numbered entry for
 * each of its DNS names. Such a note gets the number under which this host has the same name, or a
 * free one. If all are taken, it keeps its number. */
DFW_STEP enum note_comparison note_locate(const struct dfw_vport_config *config,
					  struct dfw_note_entry *note, __u64 now_ns)
{
	__u32 sent_slot;

	if (!config || !note || note_expired(config, &note->note, now_ns))
		return NOTE_EARLIER;
	if (!dfw_key_is_resolved(&note->key))
		return note_compare(config, note, now_ns);
	sent_slot = note->key.remote_port;
	note->key.remote_port -= sent_slot % DFW_NAME_SLOTS;
	for (int i = 0; i < DFW_NAME_SLOTS; i++) {
		const enum note_comparison comparison = note_compare(config, note, now_ns);

		if (comparison == NOTE_ABSENT || comparison == NOTE_SAME)
			return comparison;
		note->key.remote_port++;
	}
	note->key.remote_port = sent_slot;
	return note_compare(config, note, now_ns);
}

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_NOTE_H
#define DFW_BPF_NOTE_H

#include <dfw/note.h>

#include "bpf/track/change.h"
#include "bpf/track/queue.h"

/* A vport's table of notes, see <dfw/note.h>. Each write, removal and eviction is reported for
 * replication. */

static __always_inline struct dfw_note *note_find(__u32 slot, const struct dfw_flow_key *key)
{
	return table_find(&notes, slot, key);
}

/* Returns the locked note of a key, or NULL. */
static __always_inline struct dfw_note *note_hold(__u32 slot, const struct dfw_flow_key *key)
{
	struct dfw_note *note = note_find(slot, key);

	if (!note || lock_take(&note->lock, key_fingerprint(key)) != LOCK_TAKEN)
		return NULL;
	return note;
}

static __always_inline bool note_expired(const struct dfw_vport_config *config,
					 const struct dfw_note *note, __u64 now_ns)
{
	return timeout_passed(config, note->timeout, note->last_seen_ns, now_ns);
}

/* Deletes a locked note. `key` is as for table_delete. */
static __always_inline void note_delete(__u32 slot, const struct dfw_flow_key *key,
					struct dfw_note *note)
{
	queue_leave(slot, note->kind, note->queue_position);
	note->kind = DFW_KIND_NONE;
	note->timeout = DFW_FLOW_DEAD;
	table_delete(&notes, slot, key, &note->lock);
}

/* Counts the loss of a note about a host name. Pending DNS queries are not counted. */
static __always_inline void note_count_loss(__u32 slot, const struct dfw_flow_key *key)
{
	struct dfw_vport_state *state;

	if (key->protocol != DFW_NAME_PROTOCOL || key->local_port)
		return;
	state = vport_state(slot);
	if (state)
		__sync_fetch_and_add(&state->names_evicted, 1);
}

/* Like flow_take_cell, for a note. */
DFW_STEP __u32 note_take_cell(const struct dfw_vport_config *config, __u32 kind,
			      const struct dfw_flow_key *key)
{
	struct dfw_queue_cell *cell;
	struct dfw_flow_key old_key;
	struct dfw_note *old = NULL;
	__u32 position = 0;

	if (!config || !key)
		return DFW_NO_POSITION;
	cell = queue_advance(queue_of(config->slot, kind), config->slot, kind, &position);
	if (!cell)
		return DFW_NO_POSITION;
	old_key = cell->key;
	if (cell->used)
		old = note_find(config->slot, &old_key);
	if (old && !lock_try(&old->lock, key_fingerprint(&old_key)))
		return DFW_NO_POSITION;
	if (old && (old->kind != kind || old->queue_position != position)) {
		lock_free(&old->lock);
	} else if (old) {
		if (!note_expired(config, old, context_now_ns()))
			note_count_loss(config->slot, &old_key);
		note_delete(config->slot, &old_key, old);
		change_tell_auxiliary(config, &old_key);
	}
	cell->key = *key;
	cell->used = true;
	return position;
}

/* Counts a note in its kind, and gives it a cell. */
static __always_inline void note_enqueue(const struct dfw_vport_config *config,
					 struct dfw_note_entry *entry)
{
	__u32 position = DFW_NO_POSITION;

	for (int i = 0; i < QUEUE_TRIES && position == DFW_NO_POSITION; i++)
		position = note_take_cell(config, entry->note.kind, &entry->key);
	entry->note.queue_position = position;
	queue_count(config->slot, entry->note.kind, 1);
}

/* Creates or overwrites a note, without a report. `entry` is as for table_insert. Returns 0 or a
 * negative errno. */
static __always_inline int note_put(const struct dfw_vport_config *config,
				    struct dfw_note_entry *entry)
{
	struct dfw_note *old = note_hold(config->slot, &entry->key), *note = &entry->note;
	int r;

	if (old && old->kind == note->kind) {
		note->queue_position = old->queue_position;
	} else {
		if (old)
			queue_leave(config->slot, old->kind, old->queue_position);
		note_enqueue(config, entry);
	}
	if (old) {
		COPY_BEHIND_LOCK(old, note);
		lock_free(&old->lock);
		return 0;
	}
	note->lock = key_fingerprint(&entry->key);
	r = table_insert(&notes, config->slot, &entry->key, note);
	if (r < 0)
		queue_leave(config->slot, note->kind, note->queue_position);
	return r;
}

/* Begins a note with this key in the scratch space, or returns NULL. It has the timeout of flows in
 * `state`. */
static __always_inline struct dfw_note_entry *note_begin(const struct packet *p, __u8 state)
{
	struct dfw_note_entry *entry = scratch_space();

	if (!entry)
		return NULL;
	entry->key = p->key;
	__builtin_memset(&entry->note, 0, sizeof(entry->note));
	entry->note.timeout = state;
	entry->note.last_seen_ns = p->now_ns;
	entry->note.created_cs = p->now_ns / DFW_NS_PER_CS;
	return entry;
}

/* Stores and reports the note in the scratch space. Returns false if that fails. */
DFW_STEP bool note_store(const struct packet *p)
{
	struct dfw_note_entry *entry = scratch_space();
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;

	if (!entry || !config)
		return false;
	entry->note.kind = dfw_note_kind(&entry->key, false);
	if (note_put(config, entry) < 0)
		return false;
	change_tell_auxiliary(config, &entry->key);
	return true;
}

/* Fills the scratch space with the note whose key is there already. Returns false if there is
 * none. */
DFW_STEP bool note_load(__u32 slot)
{
	struct dfw_note_entry *entry = scratch_space();
	struct dfw_note *note = entry ? note_hold(slot, &entry->key) : NULL;

	if (!note)
		return false;
	entry->note = *note;
	lock_free(&note->lock);
	return true;
}

/* A note that stays in use is replicated this many times per timeout. So its copy on another host
 * expires at most an eighth of the timeout too early. */
#define NOTE_REPORTS_PER_TIMEOUT 8

/* Extends the life of a note: its timeout begins no sooner than `until_ns`. The lock is only tried,
 * since whoever holds it is using the note, too. */
DFW_STEP int note_prolong(const struct dfw_vport_config *config, const struct dfw_flow_key *key,
			  struct dfw_note *note, __u64 until_ns)
{
	__u64 before_ns, period_ns;
	__u32 state;

	if (!config || !key || !note)
		return 0;
	before_ns = note->last_seen_ns;
	if ((__s64)(until_ns - before_ns) <= 0 || !lock_try(&note->lock, key_fingerprint(key)))
		return 0;
	note->last_seen_ns = until_ns;
	state = note->timeout % DFW_FLOW_STATE_CAPACITY;
	lock_free(&note->lock);
	period_ns = config->profile.timeouts_ns[state] / NOTE_REPORTS_PER_TIMEOUT + 1;
	if (until_ns / period_ns != before_ns / period_ns)
		change_tell_auxiliary(config, key);
	return 0;
}

#endif

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_NAMES_H
#define DFW_BPF_NAMES_H

#include <dfw/name.h>
#include <dfw/server_name.h>

#include "bpf/classify.h"
#include "bpf/names/dns_stream.h"
#include "bpf/track/sweep.h"
#include "bpf/track/track.h"

/*
 * A VM's resolved names (dns.h), and the rules with names (`fqdn "*.example.org"`). <dfw/name.h>
 * describes the entries, which are notes.
 *
 * The policy's names are patterns. They are hashed into the classifier's address tables, where each
 * has a row: a bitmap of the rules that it may match. A resolved address has numbered slots, one
 * entry for each of its names; a rule's slot is its index. A referral records that a name leads to
 * a target, as by CNAME. The sweep is the periodic garbage collection.
 *
 * Invariants:
 *   - An address is stored with the name that the VM asked for, under any policy. The policy's
 *     names follow from the name's text, so a later policy finds its own.
 *   - Only the patterns of a vport's own rules match, so other tenants' patterns take neither
 *     its steps nor its matches.
 *   - A name is wanted if the vport's active or staged rules cover it. An unwanted name never
 *     evicts a wanted one (queue.h). The sweep stores a name anew when it has become wanted.
 *   - An entry expires no sooner than the entries of later slots. So a search ends at a free slot.
 *   - An address expires ten minutes (`other-replied`) after its time to live, or after the last
 *     sweep that found a live flow to it.
 *   - A packet is decided by the first rule that accepts its address or one of its names. Only a
 *     rule with names accepts a name.
 *   - An answer counts only in its address space. The key of an address or a referral has the
 *     vport's first VLAN of that space.
 *   - A public name opens a private address only under a rule with `private-addresses`.
 */

#define NAME_CAPACITY 256
#define NAME_SLACK    64	/* the verifier wants room for a label or a part at any position */
#define NAME_STEPS    (1 << 20) /* a loop bound that matching a name never reaches */
#define NO_TABLES     0xffffffffU
#define NO_RULESET    0xffffffffU

/* limit on the steps spent on wildcards; one wildcard in a 63-byte label takes 2,200 */
#define NAME_WILDCARD_STEPS (1 << 16)

/* The state of hashing a name from its end. Positions count the bytes of the text that are left. */
struct name_pass {
	struct dfw_name hash;
	__u32 at;
	__u32 skip; /* in a suspended pass: its wildcard covers the bytes from here up to `at` */
	__u8 in_marked_label, in_wildcard_label;
};

/* A host name, and the policy's names that cover it. */
struct host_name {
	struct dfw_addr whole;
	/* hashes of the matching patterns: a ring, with longer ones later */
	struct dfw_addr matches[DFW_NAME_MATCHES];
	__u32 nr_matches;
	__u32 found; /* the number of matches, including those overwritten in the ring */
	__u32 tables;
	__u32 users[DFW_DIRECTIONS]; /* only the patterns of these rule sets match */
	/* The state of name_step. A pass waits in `outer` while a wildcard is tried at its
	 * position. */
	__u32 wildcards, wildcard_steps;
	struct name_pass pass, outer[DFW_NAME_WILDCARDS];

	struct dfw_addr none; /* always zero */
	__u8 wanted;
	__u8 changed;	/* `entry` has changed and must be replicated */
	__u8 own;	/* dns_guard.h: the VM asks from an address of its own */
	__u8 masked;	/* dns_guard.h: a refused name in the packet has been overwritten */
	__u32 read;	/* dns_guard.h: so many bytes after the IP header are read */
	__u32 query_at; /* dns_guard.h: `read` before the current query */
	__u32 rulesets[DFW_DIRECTIONS]; /* dns_guard.h: the rule sets of the policy being checked */
	__s32 staged_result;		/* dns_guard.h: the verdict under the staged policy */
	/* The state of referrer_next. */
	struct dfw_addr target;
	__u64 referral_until_ns; /* the end of the last referral's time to live */
	__u32 referral_slot;

	__u32 labels; /* server_name.h: the number of labels in an unqualified name */
	__u32 bytes;
	__u32 slot, slot_rank;	     /* the best slot to evict that name_try_slot has seen */
	__u64 until_ns;		     /* last_seen_ns of the entries to store */
	struct dfw_note_entry entry; /* the key of a lookup, or the entry to store */
	struct dfw_note_entry swept;
	struct dfw_asked_name refused; /* dns_guard.h: the refused name, for the drop event */
	/* The name, in lower case, with a dot before each label. */
	__u8 text[NAME_CAPACITY + NAME_SLACK] __attribute__((aligned(8)));
};

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, PACKET_INDICES);
	__type(key, __u32);
	__type(value, struct host_name);
} host_names SEC(".maps");

static __always_inline struct host_name *host_name_of(const struct packet *p)
{
	__u32 index = p->process_runs ? PACKET_INDEX_SWEEP : PACKET_INDEX_TRAFFIC;

	return bpf_map_lookup_elem(&host_names, &index);
}

static __always_inline __u32 tables_of(__u32 ruleset)
{
	const struct dfw_ruleset *header = bpf_map_lookup_elem(&rulesets, &ruleset);

	return header ? header->tables : NO_TABLES;
}

/* ---- From a text to the policy's names ------------------------------------------------------- */

/* Does a rule of the rule set use this name pattern? `class` is the pattern's number in the address
 * tables. An unused pattern has the same rule bitmap as an unknown address (class 0). This is
 * inlined, since BPF calls may nest only 8 deep. `key` is scratch space on the stack. */
static __always_inline bool ruleset_has_pattern(__u32 ruleset, __u32 class, __u32 *key)
{
	const struct dfw_ruleset *header;
	const __u64 *unknown, *row;
	void *refs;

	*key = ruleset;
	header = bpf_map_lookup_elem(&rulesets, key);
	if (!header)
		return false;
	refs = bpf_map_lookup_elem(&row_refs, key);
	if (!refs)
		return false;
	*key = row_index(refs, header, DFW_DIM_REMOTE, 0, key);
	unknown = bpf_map_lookup_elem(refs, key);
	*key = row_index(refs, header, DFW_DIM_REMOTE, class, key);
	row = bpf_map_lookup_elem(refs, key);
	return unknown && row && ((row[0] ^ unknown[0]) | (row[1] ^ unknown[1]));
}

/* Looks up the suffix hashed so far among the names of the vport's rules, and records a match. */
DFW_STEP bool name_look_up(struct host_name *name, const struct dfw_name *hash, __u32 kind)
{
	struct dfw_addr address;
	__u32 index, *class;
	void *exact;

	if (!name || !hash)
		return false;
	index = name->tables; /* Linux 6.1 needs the map key on the stack */
	exact = bpf_map_lookup_elem(&addr_exact, &index);
	if (!exact)
		return false;
	dfw_name_address(hash, kind, &address);
	class = bpf_map_lookup_elem(exact, &address);
	if (!class)
		return false;
	if (!ruleset_has_pattern(name->users[0], *class, &index) &&
	    !ruleset_has_pattern(name->users[1], *class, &index))
		return false;
	if (kind == DFW_NAME_MARK)
		return true;
	index = name->found++;
	barrier_var(index);
	name->matches[index & (DFW_NAME_MATCHES - 1)] = address;
	return true;
}

static __always_inline __u8 name_byte(const struct host_name *name, __u32 at)
{
	barrier_var(at);
	return name->text[at & (NAME_CAPACITY - 1)];
}

/* Returns the pass that was suspended to try the innermost wildcard. */
static __always_inline struct name_pass *name_outer(struct host_name *name)
{
	__u32 index = name->wildcards - 1;

	barrier_var(index);
	return &name->outer[index & (DFW_NAME_WILDCARDS - 1)];
}

/* Makes the pass go on after a wildcard, which stands for the bytes from `skip` up to `at`. */
static __always_inline void name_wildcard(struct name_pass *pass)
{
	dfw_name_take(&pass->hash, '*');
	pass->at = pass->skip;
	pass->in_marked_label = false;
	pass->in_wildcard_label = true;
}

/* Hashes one more byte, from the end of the text, and looks for matching patterns. Where the tables
 * say that a pattern has a wildcard, it backtracks over each number of bytes that the wildcard can
 * stand for. Returns 1 at the end. */
DFW_STEP int name_step(struct host_name *name)
{
	struct name_pass *pass;
	bool marked;
	__u8 byte;

	if (!name)
		return 1;
	pass = &name->pass;
	if (name->wildcards && (++name->wildcard_steps > NAME_WILDCARD_STEPS || !pass->at)) {
		struct name_pass *outer = name_outer(name);

		byte = name_byte(name, --outer->skip);
		*pass = *outer;
		if (byte == '.' || name->wildcard_steps > NAME_WILDCARD_STEPS)
			name->wildcards--;
		else
			name_wildcard(pass);
		return 0;
	}
	if (!pass->at)
		return 1;
	byte = name_byte(name, --pass->at);
	/* Hash a literal asterisk as a letter that no pattern contains, or wildcard patterns would
	 * match twice. */
	dfw_name_take(&pass->hash, byte == '*' ? 'X' : byte);
	if (byte != '.' && !pass->in_marked_label)
		return 0;
	marked = name_look_up(name, &pass->hash, DFW_NAME_MARK);
	if (byte == '.') {
		if (pass->in_wildcard_label && !marked)
			pass->at = 0;
		else
			name_look_up(name, &pass->hash, pass->at ? DFW_NAME_BELOW : DFW_NAME_WHOLE);
		pass->in_wildcard_label = false;
		pass->in_marked_label = marked;
	}
	if (marked && pass->at && name->wildcards < DFW_NAME_WILDCARDS) {
		pass->skip = pass->at;
		name->wildcards++;
		*name_outer(name) = *pass;
		name_wildcard(pass);
	}
	return 0;
}

struct name_walk {
	struct host_name *name;
};

static long name_each_step(__u64 index __attribute__((unused)), void *data)
{
	const struct name_walk *walk = data;
	int over = name_step(walk->name);

	barrier_var(over); /* the verifier requires a result of 0 or 1 */
	return over & 1;
}

/* Hashes name->text into `whole`, and finds the matching patterns of two rule sets, which may be
 * NO_RULESET. Returns their number. A
 * name that takes too many steps matches nothing, and gets a hash that no rule has: an incomplete
 * list of matches could allow a packet that the rest forbids. */
DFW_STEP int name_match(struct host_name *name, __u32 ruleset, __u32 other)
{
	struct name_walk walk = {.name = name};
	enum dfw_name_kind kind = DFW_NAME_WHOLE;

	if (!name)
		return 0;
	__builtin_memset(name, 0, offsetof(struct host_name, wanted));
	name->users[0] = ruleset;
	name->users[1] = other;
	name->tables = tables_of(ruleset);
	name->pass.at = name->bytes;
	dfw_name_begin(&name->pass.hash);
	bpf_loop(NAME_STEPS, name_each_step, &walk, 0);
	if (name->wildcard_steps > NAME_WILDCARD_STEPS) {
		__builtin_memset(name->matches, 0, sizeof(name->matches));
		name->found = 0;
		kind = DFW_NAME_UNMATCHED;
	}
	dfw_name_address(&name->pass.hash, kind, &name->whole);
	name->nr_matches = name->found < DFW_NAME_MATCHES ? name->found : DFW_NAME_MATCHES;
	return name->nr_matches;
}

/* Returns the hash of the longest matching pattern if `rank` is 0, or of the second longest if it
 * is 1. The hash is zero if there is no such match. */
static __always_inline const struct dfw_addr *name_longest(const struct host_name *name, __u32 rank)
{
	__u32 index = name->found - 1 - rank;

	barrier_var(index);
	return &name->matches[index & (DFW_NAME_MATCHES - 1)];
}

/* Like name_match with the vport's active policy. Also sets `wanted` if the active or the staged
 * policy covers the name. */
DFW_STEP int name_weigh(const struct packet *p, const struct dfw_vport_config *config,
			struct host_name *name)
{
	const struct dfw_staged_policy *staged = NULL;

	if (!p || !config || !name)
		return 0;
	if (config->flags & DFW_VPORT_STAGED_POLICY)
		staged = bpf_map_lookup_elem(&staged_rulesets, &(__u32){p->slot});
	name->wanted = staged && staged->flags & DFW_VPORT_NAMES &&
		       name_match(name, staged->ruleset[DFW_OUT], staged->ruleset[DFW_IN]);
	if (name_match(name,
		       config->flags & DFW_VPORT_NAMES ? config->ruleset[DFW_OUT] : NO_RULESET,
		       config->ruleset[DFW_IN]))
		name->wanted = true;
	return 0;
}

/* ---- The entries ----------------------------------------------------------------------------- */

/* Returns the vport's first VLAN in the packet's address space; 0 is the very first. */
static __always_inline __u16 names_vlan(const struct packet *p,
					const struct dfw_vport_spaces *spaces)
{
	const __u64 space = dfw_space_of(spaces, p->key.vlan);

	if (space == (spaces->other ?: DFW_SPACE_DEFAULT))
		return 0;
	for (int i = 0; i < DFW_VPORT_NETWORKS; i++)
		if (spaces->of_vlans[i] == space)
			return spaces->vlans[i];
	return 0;
}

/* Copies the note about a name or an address to name->entry, and extends the stored note's life to
 * name->until_ns. If there is no live one, initialises name->entry as a blank one and returns
 * false. */
DFW_STEP bool known_load(const struct packet *p, const struct dfw_addr *about, __u32 port,
			 __u32 number)
{
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;
	struct host_name *name = p ? host_name_of(p) : NULL;
	struct dfw_note *note;

	if (!config || !name || !about)
		return false;
	name->entry.key.local = (struct dfw_addr){};
	name->entry.key.remote = *about;
	key_end(&name->entry.key, port, number, DFW_KEY_EXPECTED, DFW_NAME_PROTOCOL);
	if (unlikely(config->spaces.vlans[0]) && dfw_key_is_resolved(&name->entry.key))
		name->entry.key.vlan |= names_vlan(p, &config->spaces);
	note = note_find(p->slot, &name->entry.key);
	if (note && !note_expired(config, note, p->now_ns)) {
		note_prolong(config, &name->entry.key, note, name->until_ns);
		name->changed = false;
		name->entry.note = *note;
		/* Another CPU may have reused the element meanwhile. */
		barrier();
		if ((note->lock & ~DFW_LOCK_HELD) == key_fingerprint(&name->entry.key))
			return true;
	}
	__builtin_memset(&name->entry.note, 0, sizeof(name->entry.note));
	name->entry.note.kind = DFW_KIND_NAME;
	name->entry.note.timeout = port ? DFW_FLOW_OTHER_NEW : DFW_FLOW_OTHER_REPLIED;
	name->entry.note.last_seen_ns = name->until_ns;
	name->changed = true;
	return false;
}

/* Stores name->entry. A note that was once wanted stays so. A failure is counted as an
 * eviction. */
DFW_STEP int known_put(const struct packet *p)
{
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;
	struct host_name *name = p ? host_name_of(p) : NULL;

	if (!config || !name)
		return 0;
	if (name->wanted && name->entry.note.kind != DFW_KIND_WANTED_NAME)
		name->changed = true;
	if (name->wanted || name->entry.note.kind == DFW_KIND_WANTED_NAME)
		name->entry.note.kind = DFW_KIND_WANTED_NAME;
	else
		name->entry.note.kind = DFW_KIND_NAME;
	name->entry.note.created_cs = p->now_ns / DFW_NS_PER_CS;
	if (note_put(config, &name->entry) < 0)
		note_count_loss(p->slot, &name->entry.key);
	else if (name->changed)
		change_tell_auxiliary(config, &name->entry.key);
	return 0;
}

/* Both places are aligned to 8 bytes. */
static __always_inline void copy_name_part(__u8 *to, const __u8 *from)
{
	for (int i = 0; i < DFW_NAME_PART / 8; i++)
		((dfw_word *)to)[i] = ((const dfw_word *)from)[i];
}

/* Loads the text of the name whose hash is name->whole. Returns false if it has expired or was
 * evicted. */
DFW_STEP bool name_text_read(const struct packet *p, struct host_name *name)
{
	if (!name)
		return false;
	name->bytes = 1;
	for (__u32 part = 0; part < DFW_NAME_PARTS && part * DFW_NAME_PART < name->bytes; part++) {
		if (!known_load(p, &name->whole, 0, DFW_NAME_TEXT + part))
			return false;
		copy_name_part(name->text + part * DFW_NAME_PART, name->entry.note.text.part);
		name->bytes = (__u16)name->entry.note.text.bytes;
	}
	return name->bytes - 1 < DFW_NAME_MAX;
}

/* Fills name->entry with one part of the name's text. Returns false if the text has no such
 * part. */
DFW_STEP bool name_text_fill(const struct packet *p, struct host_name *name, __u32 part)
{
	__u32 at;

	if (!name || part * DFW_NAME_PART >= name->bytes)
		return false;
	known_load(p, &name->whole, 0, DFW_NAME_TEXT + part);
	/* Clear the rest of the last part, which may hold bytes of another VM's name. */
	at = name->bytes;
	barrier_var(at);
	__builtin_memset(name->text + (at & (NAME_CAPACITY - 1)), 0, DFW_NAME_PART);
	at = part * DFW_NAME_PART;
	barrier_var(at);
	copy_name_part(name->entry.note.text.part, name->text + (at & (NAME_CAPACITY - 8)));
	name->entry.note.text.bytes = name->bytes;
	return true;
}

/* Stores the name's text. It is inlined, since BPF calls may nest only 8 deep. */
static __always_inline void name_text_write(const struct packet *p, struct host_name *name)
{
	for (int part = 0; part < DFW_NAME_PARTS && name_text_fill(p, name, part); part++)
		known_put(p);
}

/* Returns true if this name slot of the address is free or has the name already. Otherwise ranks it
 * for eviction: entries that match the same pattern of the policy go first, and then the oldest. */
DFW_STEP bool name_try_slot(const struct packet *p, struct host_name *name,
			    const struct dfw_addr *address, __u32 slot)
{
	__u64 age_cs;
	__u32 rank;

	if (!p || !name || !known_load(p, address, 0, slot) ||
	    addr_equal(&name->entry.note.resolved.asked, &name->whole))
		return true;
	age_cs = dfw_centiseconds(p->now_ns) - name->entry.note.created_cs;
	rank = age_cs >> 32 ? ~0U >> 1 : age_cs >> 1;
	if (addr_equal(&name->entry.note.resolved.patterns[0], name_longest(name, 0)))
		rank |= 1U << 31;
	if (rank >= name->slot_rank) {
		name->slot_rank = rank;
		name->slot = slot;
	}
	return false;
}

/* Prepares name->entry to record that the name resolves to the address, and chooses its slot. Call
 * name_weigh first. */
DFW_STEP int name_slot_fill(const struct packet *p, struct host_name *name,
			    const struct dfw_addr *address)
{
	struct dfw_resolved *resolved;
	int i = 0;

	if (!p || !name)
		return 0;
	name->slot_rank = 0;
	while (i < DFW_NAME_SLOTS &&
	       !name_try_slot(p, name, address, name->wanted ? i : i + DFW_NAME_SLOTS))
		i++;
	if (i == DFW_NAME_SLOTS && known_load(p, address, 0, name->slot)) {
		note_count_loss(p->slot, &name->entry.key);
		name->changed = true;
	}
	resolved = &name->entry.note.resolved;
	resolved->asked = name->whole;
	resolved->patterns[0] = *name_longest(name, 0);
	resolved->patterns[1] = *name_longest(name, 1);
	resolved->generation = p->generation;
	resolved->revision = p->revision;
	resolved->tables = name->found <= 2 ? name->tables : DFW_NO_TABLES;
	return 0;
}

static __always_inline void name_keep(const struct packet *p, struct host_name *name,
				      const struct dfw_addr *address)
{
	name_slot_fill(p, name, address);
	known_put(p);
}

/* The entry of a resolved address caches the patterns that match its name. Is that cache complete,
 * and was it made with the active policy and these address tables? */
static __always_inline bool known_matched(const struct packet *p,
					  const struct dfw_resolved *resolved, __u32 tables)
{
	return resolved->generation == p->generation && resolved->revision == p->revision &&
	       resolved->tables == tables;
}

/* Returns the next name slot to search. The first half of an address's slots holds the names that
 * the policy covers, and the second half the others. A free slot ends the search of its half. */
static __always_inline __u32 slot_after(__u32 slot, bool used)
{
	return used ? slot + 1 : (slot | (DFW_NAME_SLOTS - 1)) + 1;
}

enum slot_content { SLOT_FREE, SLOT_USED, SLOT_OF_NAME };

/* Refreshes an address's entry. Returns an enum slot_content. */
static __always_inline int name_use_slot(const struct packet *p, struct host_name *name,
					 const struct dfw_addr *address, __u32 slot)
{
	if (!name || !known_load(p, address, 0, slot))
		return SLOT_FREE;
	if (addr_equal(&name->entry.note.resolved.asked, &name->whole))
		return SLOT_OF_NAME;
	return SLOT_USED;
}

/* Refreshes all name entries of the address. Returns true if one of them has this name. The loop's
 * position is in map memory, or the verifier would follow each sequence of slots. */
DFW_STEP bool name_use_slots(const struct packet *p, struct host_name *name,
			     const struct dfw_addr *address)
{
	if (!name)
		return false;
	name->slot = name->slot_rank = 0;
	for (int i = 0; i < DFW_NAME_ALL_SLOTS && name->slot < DFW_NAME_ALL_SLOTS; i++) {
		const __u32 content = name_use_slot(p, name, address, name->slot);

		name->slot_rank |= content;
		name->slot = slot_after(name->slot, content);
	}
	return name->slot_rank & SLOT_OF_NAME;
}

/* Has DNS given the VM the packet's remote address for this very name? Call name_match first. */
static __always_inline bool name_resolved(const struct packet *p, struct host_name *name)
{
	name->until_ns = p->now_ns;
	return name_use_slots(p, name, &p->key.remote);
}

/* ---- Referrals ------------------------------------------------------------------------------- */

/* Returns a value for `until_ns` so far in the past that a lookup extends no entry's life. */
static __always_inline __u64 name_long_ago(const struct packet *p)
{
	return p->now_ns - (1ULL << 62);
}

/* Begins a walk over the names that lead to `target`, which may also be an address. */
static __always_inline void referrers_begin(struct host_name *name, const struct dfw_addr *target)
{
	name->target = *target;
	name->referral_slot = 0;
}

/* Sets `whole`, `text` and `bytes` to the walk's next name. Returns false at the end. Using a
 * referral does not extend its life, or a former CNAME target could stay allowed for ever. */
DFW_STEP bool referrer_next(const struct packet *p, struct host_name *name)
{
	if (!p || !name)
		return false;
	name->until_ns = name_long_ago(p);
	for (int i = 0; i < DFW_NAME_ALL_SLOTS && name->referral_slot < DFW_NAME_ALL_SLOTS; i++) {
		const bool used = known_load(p, &name->target, 0, name->referral_slot);

		name->referral_slot = slot_after(name->referral_slot, used);
		if (!used)
			continue;
		name->referral_until_ns = name->entry.note.last_seen_ns;
		name->whole = name->entry.note.resolved.asked;
		if (name_text_read(p, name))
			return true;
	}
	return false;
}

/* ---- The sweep ------------------------------------------------------------------------------- */

/* For the resolved address whose key is in name->swept, refreshes the notes with its name's text
 * and the route to its resolver. Matches the name again if the policy has changed. Counts the note
 * in p->scratch.swept. */
DFW_STEP int name_sweep_note(struct packet *p, const struct dfw_vport_config *config,
			     struct dfw_note *note)
{
	struct host_name *name = p ? host_name_of(p) : NULL;
	struct dfw_note_entry *entry;
	bool was_wanted;

	if (!name || !config || !note)
		return 0;
	entry = &name->swept;
	if (!dfw_key_is_resolved(&entry->key) ||
	    !lock_try(&note->lock, key_fingerprint(&entry->key)))
		return 0;
	entry->note = *note;
	lock_free(&note->lock);
	if (note_expired(config, &entry->note, p->now_ns))
		return 0;
	p->scratch.swept++;
	was_wanted = entry->key.remote_port < DFW_NAME_SLOTS;
	name->whole = entry->note.resolved.asked;
	name->until_ns = p->now_ns;
	if (!known_load(p, &name->whole, 0, DFW_NAME_ROUTE))
		known_load(p, &name->none, 0, DFW_NAME_ROUTE);
	if (!name_text_read(p, name) ||
	    !(config->flags & (DFW_VPORT_NAMES | DFW_VPORT_STAGED_POLICY)) ||
	    (known_matched(p, &entry->note.resolved, tables_of(config->ruleset[DFW_OUT])) &&
	     (was_wanted || !(config->flags & DFW_VPORT_STAGED_POLICY))))
		return 0;
	name_weigh(p, config, name);
	name->until_ns = entry->note.last_seen_ns;
	if (name->wanted && !was_wanted) {
		name_text_write(p, name);
		name_keep(p, name, &entry->key.remote);
	}
	name->wanted = was_wanted;
	name_keep(p, name, &entry->key.remote);
	return 0;
}

/* Keeps the notes with a flow's server name alive. Even an ended flow needs them, for its last
 * event. */
DFW_STEP int server_name_live(const struct packet *p, const struct dfw_flow_key *flow_key,
			      __u32 tag)
{
	if (!p || !flow_key || !tag)
		return 0;
	for (__u32 part = 0; part < sizeof(struct dfw_server_name) / DFW_NOTE_BYTES; part++) {
		struct dfw_flow_key key = *flow_key;
		struct dfw_note *note;

		dfw_note_key(&key, tag, part);
		note = note_find(p->slot, &key);
		if (!note)
			break;
		note_prolong(vport_config(p->slot, p->bank), &key, note, p->now_ns);
	}
	return 0;
}

/* For the flow whose key is in name->swept, keeps the names of its remote address alive: a name may
 * allow the flow, now or later. */
DFW_STEP int name_sweep_flow(const struct packet *p, const struct dfw_flow *flow)
{
	struct host_name *name = p ? host_name_of(p) : NULL;

	if (!name || !flow || flow->state == DFW_FLOW_DEAD || dfw_flow_is_half_open(flow))
		return 0;
	server_name_live(p, &name->swept.key, dfw_hello_tag(dfw_flow_hello(flow)));
	dns_stream_prolong(p, &name->swept.key, flow);
	name->until_ns = flow->kind == DFW_KIND_ENDED ? flow->last_seen_ns : p->now_ns;
	return name_use_slots(p, name, &name->swept.key.remote);
}

/* Copies the key of an element to name->swept, and its VLAN to the packet. Call it with preemption
 * disabled. */
static __always_inline void name_sweep_key(struct packet *p, const struct dfw_flow_key *key)
{
	struct host_name *name = host_name_of(p);

	p->key.vlan = key->vlan & ~(DFW_KEY_EXPECTED | DFW_KEY_REOPENING);
	if (name)
		name->swept.key = *key;
}

static long name_each_note(void *map __attribute__((unused)), const void *key, void *note,
			   void *data)
{
	const struct sweep_walk *sweep = data;

	preemption_disable();
	name_sweep_key(sweep->packet, key);
	name_sweep_note(sweep->packet, sweep->config, note);
	preemption_enable();
	return 0;
}

static long name_each_flow(void *map __attribute__((unused)), const void *key, void *flow,
			   void *data)
{
	const struct sweep_walk *sweep = data;

	preemption_disable();
	name_sweep_key(sweep->packet, key);
	name_sweep_flow(sweep->packet, flow);
	preemption_enable();
	return 0;
}

/* Sweeps the addresses that the vport has learned from DNS. Live flows keep their addresses from
 * expiring. It is inlined, since BPF calls may nest only 8 deep. */
static __always_inline void names_sweep(struct packet *p, const struct dfw_vport_config *config)
{
	struct sweep_walk sweep = {.packet = p, .config = config};
	void *table = vport_map(&notes, p);

	p->scratch.swept = 0;
	if (table)
		bpf_for_each_map_elem(table, name_each_note, &sweep, 0);
	table = vport_map(&flows, p);
	if (table && (p->scratch.swept || config->flags & DFW_VPORT_NAMES))
		bpf_for_each_map_elem(table, name_each_flow, &sweep, 0);
}

/* ---- Deciding by names ----------------------------------------------------------------------- */

/* Adds a name's hash to the current rule lookup (struct query), if the rule set has that name. */
DFW_STEP int names_add(const struct dfw_addr *address, __u32 ruleset)
{
	__u32 index = tables_of(ruleset), *class;
	struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});
	void *exact = bpf_map_lookup_elem(&addr_exact, &index);
	struct dfw_addr key;
	__u32 nr;

	if (!address || !query || !exact || !address->bytes[1])
		return 0;
	key = *address;
	class = bpf_map_lookup_elem(exact, &key);
	if (!class || !ruleset_has_pattern(ruleset, *class, &index))
		return 0;
	for (__u32 i = 0; i < QUERY_NAMES && i < query->nr_names; i++)
		if (addr_equal(&query->names[i], &key))
			return 0;
	nr = query->nr_names;
	if (nr >= QUERY_NAMES)
		return 0;
	query->nr_names++;
	barrier_var(nr); /* the verifier must see the bound on the register that is used */
	query->names[nr & (QUERY_NAMES - 1)] = key;
	return 0;
}

/* Adds all patterns that match the name to the current rule lookup. */
DFW_STEP int names_add_matches(const struct host_name *name)
{
	for (__u32 i = 0; name && i < DFW_NAME_MATCHES && i < name->nr_matches; i++)
		names_add(&name->matches[i], name->users[0]);
	return 0;
}

/* Adds the patterns cached in the remote address's slot name->slot to the rule lookup, and advances
 * to the next slot. Returns true if that cache may be incomplete, so that the name must be matched
 * again. */
DFW_STEP bool names_add_slot(const struct packet *p, struct host_name *name, __u32 ruleset)
{
	bool used;

	if (!p || !name)
		return false;
	name->until_ns = p->now_ns;
	used = known_load(p, &p->key.remote, 0, name->slot);
	name->slot = slot_after(name->slot, used);
	if (!used)
		return false;
	names_add(&name->entry.note.resolved.patterns[0], ruleset);
	names_add(&name->entry.note.resolved.patterns[1], ruleset);
	if (known_matched(p, &name->entry.note.resolved, tables_of(ruleset)))
		return false;
	name->whole = name->entry.note.resolved.asked;
	names_add(&name->whole, ruleset);
	return true;
}

/* Collects, for the rule lookup, the patterns that cover a name of the packet's remote address.
 * Returns their number. */
DFW_STEP int names_gather(const struct packet *p, __u32 ruleset)
{
	struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});
	struct host_name *name = p ? host_name_of(p) : NULL;

	if (!name || !query)
		return 0;
	query->nr_names = name->slot = 0;
	for (int i = 0; i < DFW_NAME_ALL_SLOTS && name->slot < DFW_NAME_ALL_SLOTS; i++)
		if (names_add_slot(p, name, ruleset) && name_text_read(p, name) &&
		    name_match(name, ruleset, NO_RULESET))
			names_add_matches(name);
	return query->nr_names;
}

/* Replaces the packet's remote address by the query's name number `i`, and saves the address in
 * p->scratch.named. Returns false if there is no such name. */
DFW_STEP bool names_put_on(struct packet *p, __u32 i)
{
	const struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});

	if (!p || !query || i >= query->nr_names)
		return false;
	barrier_var(i);
	p->scratch.named = p->key.remote;
	p->key.remote = query->names[i & (QUERY_NAMES - 1)];
	return true;
}

/* The rule at `slot` matches the name in p->key.remote. May it also match that name's address,
 * p->scratch.named? Whoever controls a public name must not open internal networks (DNS
 * rebinding). */
DFW_STEP bool rule_accepts_name(const struct packet *p, __u32 ruleset, __u32 slot)
{
	const struct dfw_rule_info *info = rule_info(ruleset, slot);
	const __u32 tables = tables_of(ruleset);
	struct dfw_addr mark;
	void *exact;

	if (!p || !info || !(info->flags & DFW_RULE_NAMES))
		return false;
	if (!info->public_only || !dfw_address_is_private(&p->scratch.named))
		return true;
	exact = bpf_map_lookup_elem(&addr_exact, &tables);
	dfw_name_internal_mark(&p->key.remote, &mark);
	return exact && bpf_map_lookup_elem(exact, &mark);
}

/* Records the first rule whose bit is set for the name in p->key.remote. */
static __always_inline int names_note_rule(const struct packet *p, __u32 ruleset, __u32 slot)
{
	struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});

	if (!query || slot > query->named_slot)
		return 0;
	query->named_slot = slot;
	if (rule_accepts_name(p, ruleset, slot))
		query->accepting_slot = slot;
	return 0;
}

/* The limit of names_walk: one step for each tier, and one for each rule that excludes the address
 * by `not`. */
#define NAMES_STEPS 128

/* Finds the first rule from `first` on that may match the address or one of its names. Returns its
 * slot if it decides the packet, -1 after an error, or -2 - n to continue at slot n. */
DFW_STEP int names_step(struct packet *p, __u32 ruleset, __u32 own, __u32 first)
{
	const struct dfw_ruleset *header = bpf_map_lookup_elem(&rulesets, &ruleset);
	struct query *query = bpf_map_lookup_elem(&queries, &(__u32){0});
	const struct dfw_rule_info *info;
	__u32 slot, by_address;

	if (!p || !header || !query)
		return -1;
	query->named_slot = query->accepting_slot = header->nr_rules;
	for (__u32 i = 0; i < QUERY_NAMES && names_put_on(p, i); i++) {
		if (find_classes(p, ruleset, own) == VERDICT_UNDECIDED && collect_rows(ruleset))
			names_note_rule(p, ruleset, first_match(ruleset, first, header->nr_rules));
		p->key.remote = p->scratch.named;
	}
	by_address = find_classes(p, ruleset, own);
	if ((int)by_address == CLASSES_UNKNOWN)
		return -1;
	by_address = (int)by_address == VERDICT_UNDECIDED && collect_rows(ruleset)
			     ? first_match(ruleset, first, header->nr_rules)
			     : header->nr_rules;
	slot = by_address < query->named_slot ? by_address : query->named_slot;
	info = rule_info(ruleset, slot);
	if (!info)
		return -1;
	if (slot != by_address && slot != query->accepting_slot)
		return -3 - slot;
	return rule_passes(info, query) ? -2 - info->next_tier : (int)slot;
}

/* Evaluates the rules in order from the slot `first`, for the address and all its names together.
 * Returns the deciding slot, or -1 after an error or too many steps, which drops the packet. */
DFW_STEP int names_walk(struct packet *p, __u32 ruleset, __u32 own, __u32 first)
{
	int result = -2 - first;

	for (int step = 0; step < NAMES_STEPS && result < -1; step++)
		result = names_step(p, ruleset, own, -2 - result);
	return result < 0 ? -1 : result;
}

#define CACHED_NAMES 2 /* up to this many names are looked up one by one in the decision cache */

/* Returns the slot of the rule that decides the packet by its remote address and that address's
 * names. `slot` is the result for the address alone. Usually each name is classified separately,
 * and the earliest rule wins. names_walk is needed if there are many names, if the action `pass`
 * skips rules, or if a name hits a rule that may not match by name. */
static __always_inline int classify_names(struct packet *p, __u32 ruleset, __u32 own, int slot)
{
	if (unlikely(slot == NO_RULE_SLOT))
		return slot;
	if (names_gather(p, ruleset) > CACHED_NAMES)
		return names_walk(p, ruleset, own, 0);
	for (__u32 i = 0; i < CACHED_NAMES && names_put_on(p, i); i++) {
		const int named = classify(p, ruleset, own);
		const struct dfw_ruleset *header = bpf_map_lookup_elem(&rulesets, &ruleset);
		const bool accepted = rule_accepts_name(p, ruleset, named);

		p->key.remote = p->scratch.named;
		if (!header || header->nr_passes || (named < slot && !accepted))
			return names_walk(p, ruleset, own, 0);
		if (named < slot)
			slot = named;
	}
	return slot;
}

/* Like classify, but also uses the names that the VM has resolved. */
static __always_inline int classify_named(struct packet *p, const struct dfw_vport_config *config,
					  __u32 own)
{
	__u32 ruleset = config->ruleset[p->direction & 1];
	int slot = classify(p, ruleset, own);

	return likely(!(config->flags & DFW_VPORT_NAMES)) ? slot
							  : classify_names(p, ruleset, own, slot);
}

#endif

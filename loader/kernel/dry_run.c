// SPDX-License-Identifier: GPL-2.0
/* Runs a frame through a private copy of the datapath, the twin, without side effects. The twin
 * shares the maps that packets only read, and has copies of those that packets change. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <bpf/bpf.h>
#include <bpf/btf.h>
#include <bpf/libbpf.h>

#include <dfw/dry_run.h>
#include <dfw/flow_hash.h>
#include <dfw/tombstone.h>
#include <dfw/reason.h>

#include "bpf/dfw_dry.skel.h"
#include "loader/kernel/dry_run.h"
#include "loader/kernel/flow_copy.h"
#include "libdfw/pins/flow_table.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/outer_batch.h"
#include "policy/policy.h"
#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"

#define LOOPBACK 1 /* the device that BPF_PROG_RUN gives a frame */

/* The maps of a vport that packets change. `pin` is the file name in the vport's bpffs
 * directory. */
enum dry_part { FLOWS, NOTES, QUEUES, FRAGMENTS, LIMITS, COUNTERS, STATE, HITS, PARTS };
static const struct {
	const char *pin;
	const char *outer;
	size_t offset; /* offset of the outer map in struct object */
} parts[PARTS] = {
#define PART(pin, outer) {pin, #outer, offsetof(struct object, outer)}
	[FLOWS] = PART("flows", flows),	   [NOTES] = PART("notes", notes),
	[QUEUES] = PART("queues", queues), [FRAGMENTS] = PART("fragments", fragments),
	[LIMITS] = PART("limits", limits), [COUNTERS] = PART("counters", counters),
	[STATE] = PART("state", states),   [HITS] = PART("hits", hits),
};

/* The flows before the next frame. */
struct snapshot {
	struct dfw_flow_entry *entries;
	size_t nr, capacity;
};

struct dry_run {
	const struct object *object;
	pthread_t loader;
	bool loading; /* the thread `loader` has not been joined yet */
	atomic_bool loaded;
	int error; /* the loader's result */
	struct bpf_object *twin;
	struct dfw_dry *shaper; /* the program that feeds frames to the copy of the datapath */
	int packets;		/* the per-CPU map of struct packet */
	uint32_t packet_bytes;
	uint32_t key_offset;
	uint32_t now_offset;
	uint32_t rule_offset;
	int cpus;

	const struct vport *vport; /* the vport given to dry_run_begin() */
	uint32_t vport_maps;	   /* the serial number of its maps at that time */
	uint32_t slot;		   /* the vport that the copies are for; DFW_MAX_VPORTS: none */
	int maps[PARTS];
	uint32_t entries[PARTS];
	struct snapshot before;
};

static int twin_map(const struct dry_run *dry, const char *name)
{
	return bpf_object__find_map_fd_by_name(dry->twin, name);
}

/* ---- The programs a second time -------------------------------------------------------------- */

/* Whether packets only read this map, so that the copy of the datapath can share it with the live
 * one. */
static bool is_only_read(const char *name)
{
	static const char *const names[] = {
		"active",      "secrets",	"rulesets",	  "staged_rulesets", "configs",
		"rule_infos",  "row_refs",	"row_chunks",	  "addr_exact",	     "addr_prefix4",
		"addr_prefix", "addr_spaces",	"addr_list",	  "l4_classes",	     "class_parts",
		"overrides",   "next_deadline", "rule_deadlines", "member_deadlines"};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return false;
}

/* Saves memory by shrinking the twin's maps that a dry run does not need, such as the ring
 * buffers. */
static int shrink_maps(const struct dry_run *dry)
{
	static const struct {
		const char *name;
		uint32_t entries;

	} small[] = {
		{"events", 4096},
		{"changes", 4096},
		{"exchange", 1},
		{"paths", 128},
		{"bypass_ports", 1},
		{"uplink_list", 1},
		{"port_probes", 128},
		{"steered_rules", 1},
		{"inspection_windows", 128},
		{"inspected_segments", 128},
		{"inspected_sessions", 1},
	};

	for (size_t i = 0; i < ARRAY_SIZE(small); i++) {
		struct bpf_map *map = bpf_object__find_map_by_name(dry->twin, small[i].name);
		int r = map ? bpf_map__set_max_entries(map, small[i].entries) : -ENOENT;

		if (r < 0)
			return r;
	}
	return 0;
}

static int prepare_twin(const struct dry_run *dry)
{
	struct bpf_program *program;
	int r = shrink_maps(dry);

	if (r == 0)
		r = object_share_maps(dry->object, dry->twin, is_only_read);
	bpf_object__for_each_program(program, dry->twin)
	{
		const char *name = bpf_program__name(program);

		bpf_program__set_autoload(program, strcmp(name, "dfw_in") == 0 ||
							   strcmp(name, "dfw_out") == 0);
	}
	programs_choose(dry->twin, object_preemption(dry->object));
	return r;
}

static int find_packets(struct dry_run *dry)
{
	const struct bpf_map *map = bpf_object__find_map_by_name(dry->twin, "packets");
	const struct btf *btf = bpf_object__btf(dry->twin);
	const int packet = btf__find_by_name_kind(btf, "packet", BTF_KIND_STRUCT);
	const struct btf_member *key = btf_find_member(btf, packet, "key");
	const struct btf_member *now = btf_find_member(btf, packet, "now_ns");
	const struct btf_member *decision = btf_find_member(btf, packet, "decision");
	const struct btf_member *rule;

	if (!map || !key || !now || !decision)
		return -ENOENT;
	rule = btf_find_member(btf, (int)decision->type, "rule");
	if (!rule)
		return -ENOENT;
	dry->packets = bpf_map__fd(map);
	dry->packet_bytes = (bpf_map__value_size(map) + 7) & ~7U;
	dry->cpus = libbpf_num_possible_cpus();
	dry->key_offset = key->offset / 8;
	dry->now_offset = now->offset / 8;
	dry->rule_offset = (decision->offset + rule->offset) / 8;
	return 0;
}

/* A program's tag is a hash of its instructions, so equal tags mean equal behaviour. */
static int check_program(int ours, int current)
{
	struct bpf_prog_info mine = {}, theirs = {};
	uint32_t bytes = sizeof(mine);
	int r = bpf_obj_get_info_by_fd(ours, &mine, &bytes);

	bytes = sizeof(theirs);
	if (r == 0)
		r = bpf_obj_get_info_by_fd(current, &theirs, &bytes);
	if (r == 0 && memcmp(mine.tag, theirs.tag, sizeof(mine.tag)) != 0)
		return -ESTALE;
	return r;
}

/* Registers a program of the copied datapath as a tail call target of bpf/dfw_dry.bpf.c. */
static int enter_program(const struct dry_run *dry, const char *name, uint32_t direction,
			 int current)
{
	int program = bpf_program__fd(bpf_object__find_program_by_name(dry->twin, name));
	int r = check_program(program, current);

	if (r < 0)
		return r;
	return map_put(bpf_map__fd(dry->shaper->maps.programs), &direction, &program);
}

static int load_twin(struct dry_run *dry)
{
	int r = object_open_twin(dry->object, &dry->twin);

	if (r == 0)
		r = prepare_twin(dry);
	if (r == 0)
		r = bpf_object__load(dry->twin);
	if (r == 0) {
		dry->shaper = dfw_dry__open_and_load();
		r = dry->shaper ? 0 : -errno;
	}
	if (r == 0)
		r = find_packets(dry);
	if (r == 0)
		r = programs_link(dry->twin);
	if (r < 0)
		return r;
	r = enter_program(dry, "dfw_in", DFW_IN, dry->object->programs.in);
	if (r < 0)
		return r;
	return enter_program(dry, "dfw_out", DFW_OUT, dry->object->programs.out);
}

/* ---- The vport's maps ------------------------------------------------------------------------ */

static void drop_maps(struct dry_run *dry)
{
	free(dry->before.entries);
	dry->before = (struct snapshot){};
	for (size_t i = 0; i < PARTS; i++)
		cleanup_close(&dry->maps[i]);
	dry->slot = DFW_MAX_VPORTS;
}

/* Puts the map into an outer map of the copied datapath. dry->maps keeps its own descriptor. */
static int install(struct dry_run *dry, struct outer_batch *batch, const struct vport *vport,
		   size_t part)
{
	int outer = twin_map(dry, parts[part].outer), map = dry->maps[part], r = 0;

	if (part != HITS)
		return outer_batch_add(batch, outer, vport->slot, fcntl(map, F_DUPFD_CLOEXEC, 0));
	for (uint32_t bank = 0; bank < DFW_BANKS && r == 0; bank++)
		r = outer_batch_add(batch, outer, bank_index(vport->slot, bank),
				    fcntl(map, F_DUPFD_CLOEXEC, 0));
	return r;
}

static int make_maps(struct dry_run *dry, const struct vport *vport)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	const uint32_t loopback = LOOPBACK, index = vport->slot + 1;
	int r = 0;

	drop_maps(dry);
	for (size_t i = 0; i < PARTS && r == 0; i++) {
		const struct outer_map *outer =
			(const void *)((const char *)dry->object + parts[i].offset);

		dry->maps[i] =
			object_make_map(dry->object, &outer->inner, parts[i].pin, dry->entries[i]);
		r = dry->maps[i] < 0 ? dry->maps[i] : install(dry, &batch, vport, i);
	}
	if (r == 0)
		r = outer_batch_put(&batch);
	if (r == 0)
		r = map_put(twin_map(dry, "near_slots"), &loopback, &index);
	if (r == 0)
		dry->slot = vport->slot;
	return r;
}

/* ---- Copies ---------------------------------------------------------------------------------- */

static int remove_entry(const void *key, const void *value, void *map)
{
	(void)value;
	return map_remove(*(const int *)map, key);
}

static int clear_hash(int map)
{
	return map_each(map, remove_entry, &map);
}

struct map_copying {
	int to;
	const struct vport *vport;
	bool (*wanted)(const struct vport *vport, const void *key);
};

static int copy_map_entry(const void *key, const void *value, void *data)
{
	const struct map_copying *copying = data;

	if (copying->wanted && !copying->wanted(copying->vport, key))
		return 0;
	return map_put(copying->to, key, value);
}

/* Replaces the contents of the hash map `to` with the wanted elements of `from`. */
static int copy_hash(int to, int from, const struct vport *vport,
		     bool (*wanted)(const struct vport *vport, const void *key))
{
	struct map_copying copying = {.to = to, .vport = vport, .wanted = wanted};
	int r = clear_hash(to);

	if (r < 0)
		return r;
	return map_each(from, copy_map_entry, &copying);
}

static bool is_probe_of(const struct vport *vport, const void *key)
{
	return ((const struct dfw_probe_key *)key)->slot == vport->slot;
}

static bool is_tombstone_of(const struct vport *vport, const void *key)
{
	const struct dfw_tombstone_key *tombstone = key;

	return memcmp(tombstone->vport, vport->config.uuid, sizeof(tombstone->vport)) == 0;
}

/* Packets keep changing the originals meanwhile, so a copied flow may be inconsistent. */
static int copy_flows(const struct dry_run *dry, const int from[PARTS],
		      struct dfw_vport_state *state)
{
	const struct flow_maps originals = {from[FLOWS], from[NOTES], from[QUEUES]};
	const struct flow_maps copies = {dry->maps[FLOWS], dry->maps[NOTES], dry->maps[QUEUES]};
	int r = map_get(from[STATE], ONLY_KEY, state);

	for (size_t i = FLOWS; i <= QUEUES && r == 0; i++)
		r = clear_hash(dry->maps[i]);
	if (r == 0)
		r = flow_maps_copy(&originals, &copies, state);
	if (r < 0)
		return r;
	return map_put(dry->maps[STATE], ONLY_KEY, state);
}

static int copy_maps(struct dry_run *dry, const struct vport *vport, const int from[PARTS])
{
	const struct object *object = dry->object;
	struct dfw_vport_state state;
	int r = copy_flows(dry, from, &state);

	if (r == 0)
		r = copy_hash(dry->maps[FRAGMENTS], from[FRAGMENTS], vport, NULL);
	if (r == 0)
		r = copy_hash(twin_map(dry, "probes"), object->probes, vport, is_probe_of);
	if (r == 0)
		r = copy_hash(dry->maps[LIMITS], from[LIMITS], vport, NULL);
	if (r == 0)
		r = copy_hash(twin_map(dry, "tombstones"), object->tombstones, vport,
			      is_tombstone_of);
	/* `proven` has the senders that have passed a SYN challenge. It matters only in a SYN
	 * flood. */
	if (r == 0 && state.bucket_syn_ns > monotonic_ns())
		r = map_each(object->proven, copy_map_entry,
			     &(struct map_copying){.to = twin_map(dry, "proven")});
	return r;
}

static int snapshot_add(const struct dfw_flow_entry *entry, void *data)
{
	struct snapshot *snapshot = data;

	if (ARRAY_GROW(&snapshot->entries, snapshot->nr, &snapshot->capacity, 64) < 0)
		return -ENOMEM;
	snapshot->entries[snapshot->nr++] = *entry;
	return 0;
}

static int take_snapshot(struct dry_run *dry)
{
	dry->before.nr = 0;
	return flow_table_each(dry->maps[FLOWS], snapshot_add, &dry->before);
}

static int take_copies(struct dry_run *dry, const struct vport *vport)
{
	int from[PARTS] = {-1, -1, -1, -1, -1, -1, -1, -1}, r = 0;
	bool same = dry->slot == vport->slot;

	for (size_t i = 0; i < PARTS && r == 0; i++) {
		struct bpf_map_info info;

		from[i] = vport_open_map(dry->object, vport, parts[i].pin);
		r = from[i] < 0 ? from[i] : map_info(from[i], &info);
		same &= r == 0 && info.max_entries == dry->entries[i];
		dry->entries[i] = r == 0 ? info.max_entries : 0;
	}
	if (r == 0 && !same)
		r = make_maps(dry, vport);
	if (r == 0)
		r = copy_maps(dry, vport, from);
	if (r == 0)
		r = take_snapshot(dry);
	for (size_t i = 0; i < PARTS; i++)
		cleanup_close(&from[i]);
	if (r < 0)
		return fail_errno(r, "vport %s: cannot copy its maps for the trace",
				  vport->spec->name);
	return 0;
}

static void *load_dry_run(void *data)
{
	struct dry_run *dry = data;

	/* At dfwd's priority, the verifier would hold up the VMs and dfwd's own requests. On Linux,
	 * this changes only the calling thread. */
	setpriority(PRIO_PROCESS, 0, 0);
	dry->error = load_twin(dry);
	atomic_store(&dry->loaded, true);
	return NULL;
}

/* Loads in a thread, since the verifier is slow and dfwd must stay responsive. */
static int begin_loading(const struct object *object, struct dry_run **dry)
{
	struct dry_run *new = must_have(calloc(1, sizeof(*new)));

	new->object = object;
	new->slot = DFW_MAX_VPORTS;
	for (size_t i = 0; i < PARTS; i++)
		new->maps[i] = -1;
	if (pthread_create(&new->loader, NULL, load_dry_run, new) != 0) {
		free(new);
		return fail_errno(-EAGAIN, "trace: no thread");
	}
	new->loading = true;
	*dry = new;
	return 1;
}

static int end_loading(struct dry_run **dry)
{
	int r;

	if (!atomic_load(&(*dry)->loaded))
		return 1;
	pthread_join((*dry)->loader, NULL);
	(*dry)->loading = false;
	r = (*dry)->error;
	if (r == 0)
		return 0;
	dry_run_free(TAKE_PTR(*dry));
	if (r == -ESTALE)
		return fail(r, "the active datapath is of another build of dfw: restart dfwd");
	return fail_errno(r, "cannot load the programs a second time");
}

int dry_run_begin(const struct object *object, const struct vport *vport, struct dry_run **dry)
{
	int r = 0;

	if (!*dry)
		r = begin_loading(object, dry);
	else if ((*dry)->loading)
		r = end_loading(dry);
	if (r != 0)
		return r;
	(*dry)->vport = vport;
	(*dry)->vport_maps = vport->maps;
	return take_copies(*dry, vport);
}

bool dry_run_go_on(struct dry_run *dry, const struct vport *vport)
{
	if (!dry || dry->loading || dry->slot != vport->slot || dry->vport_maps != vport->maps)
		return false;
	dry->vport = vport;
	return true;
}

void dry_run_free(struct dry_run *dry)
{
	if (!dry)
		return;
	if (dry->loading)
		pthread_join(dry->loader, NULL);
	drop_maps(dry);
	dfw_dry__destroy(dry->shaper);
	bpf_object__close(dry->twin);
	free(dry);
}

/* ---- A frame --------------------------------------------------------------------------------- */

/* The counters are cleared after each frame, so the nonzero one is this frame's reason. */
static int read_reason(const struct dry_run *dry, uint32_t direction, uint32_t *reason)
{
	_cleanup_free_ struct dfw_direction_counters *each =
		calloc((size_t)dry->cpus, sizeof(*each));
	int r = each ? map_get(dry->maps[COUNTERS], &direction, each) : -ENOMEM;

	*reason = DFW_REASON_NO_VPORT;
	for (int cpu = 0; cpu < dry->cpus && r == 0; cpu++)
		for (uint32_t i = 0; i < DFW_REASON_COUNT; i++)
			if (((const struct dfw_reason_counter *)&each[cpu])[i].packets)
				*reason = i;
	if (r < 0)
		return r;
	return map_clear_percpu(dry->maps[COUNTERS], &direction, sizeof(*each));
}

/* In monitor mode, replaces the reason by the one for which the frame would drop. */
static int read_would_drop(const struct dry_run *dry, uint32_t direction, struct dry_result *result)
{
	const uint32_t key = dry->slot * DFW_DIRECTIONS + direction;
	const int map = twin_map(dry, "would_drops");
	struct dfw_reason_counter each[DFW_REASON_CAPACITY];
	int r = map_get(map, &key, each);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	for (uint32_t i = 0; i < DFW_REASON_COUNT; i++)
		if (each[i].packets)
			result->reason = i;
	result->would_drop = true;
	return map_remove(map, &key);
}

static int read_matched_rule(const struct dry_run *dry, struct dry_result *result)
{
	static const struct dfw_rule_hits none;
	_cleanup_free_ struct dfw_rule_hits *hits = NULL;
	uint32_t rules = dry->vport->config.hits_count;
	int r = map_read_array(dry->maps[HITS], dry->entries[HITS], sizeof(*hits), (void **)&hits);

	for (uint32_t i = 0; i < dry->entries[HITS] && r == 0; i++) {
		if (!hits[i].packets || rules == 0)
			continue;
		result->rule = dry->vport->rules[i % rules];
		r = map_put(dry->maps[HITS], &i, &none);
	}
	return r;
}

/* Reads the flow key from the scratch data of the CPU that ran the program. Also reads the rule
 * from there, if one has dropped the frame without counting a hit. */
static int read_packet(const struct dry_run *dry, struct dry_result *result)
{
	_cleanup_free_ uint8_t *packets = calloc((size_t)dry->cpus, dry->packet_bytes);
	int r = packets ? map_get(dry->packets, ONLY_KEY, packets) : -ENOMEM;

	for (int cpu = 0; cpu < dry->cpus && r == 0; cpu++) {
		const uint8_t *packet = packets + (size_t)cpu * dry->packet_bytes;
		uint64_t now;

		memcpy(&now, packet + dry->now_offset, sizeof(now));
		if (!now)
			continue;
		memcpy(&result->key, packet + dry->key_offset, sizeof(result->key));
		if (result->reason == DFW_REASON_RULE && !result->rule.rule)
			memcpy(&result->rule.rule, packet + dry->rule_offset,
			       sizeof(result->rule.rule));
	}
	return r;
}

static void look_up(const struct dry_run *dry, const struct dfw_flow_key *key,
		    struct dry_flow *found)
{
	for (size_t i = 0; i < dry->before.nr && key->protocol; i++) {
		const struct dfw_flow_entry *entry = &dry->before.entries[i];

		if (memcmp(&entry->key, key, sizeof(*key)) != 0)
			continue;
		*found = (struct dry_flow){.known = true,
					   .half_open = dfw_flow_is_half_open(&entry->flow),
					   .flow = entry->flow};
		return;
	}
}

int dry_run_resolved(const struct dry_run *dry, struct resolved_list *list)
{
	return resolved_read(dry->maps[NOTES], SIZE_MAX, &dry->vport->config.profile, list);
}

/* Stores a note about a DNS name, see <dfw/name.h>. It is not counted, and in no queue. */
static int put_name_note(const struct dry_run *dry, const struct dfw_addr *about, uint32_t number,
			 uint16_t vlan, struct dfw_note *note)
{
	const struct dfw_flow_key key = {.remote = *about,
					 .remote_port = (uint16_t)number,
					 .vlan = DFW_KEY_EXPECTED | vlan,
					 .protocol = DFW_NAME_PROTOCOL};

	note->lock = dfw_lock_fingerprint(dfw_flow_hash(dry->object->secret_words.flows, &key));
	note->queue_position = DFW_NO_POSITION;
	note->last_seen_ns = monotonic_ns();
	note->timeout = DFW_FLOW_OTHER_REPLIED;
	note->kind = DFW_KIND_WANTED_NAME;
	return map_put(dry->maps[NOTES], &key, note);
}

int dry_run_learn(struct dry_run *dry, const char *name, const struct dfw_addr *address)
{
	uint8_t text[DFW_NAME_PARTS * DFW_NAME_PART] = ".";
	const struct dfw_addr whole = policy_name_address(name, false);
	struct dfw_note note = {.resolved = {.asked = whole, .tables = DFW_NO_TABLES}};
	uint32_t bytes = 1;
	const uint16_t *vlans = dry->vport->config.spaces.vlans;
	int r = put_name_note(dry, address, 0, 0, &note);

	for (int i = 0; r == 0 && i < DFW_VPORT_NETWORKS && vlans[i]; i++)
		r = put_name_note(dry, address, 0, vlans[i], &note);
	for (; *name && bytes < DFW_NAME_MAX; name++)
		text[bytes++] = (uint8_t)tolower((unsigned char)*name);
	for (uint32_t part = 0; r == 0 && part * DFW_NAME_PART < bytes; part++) {
		note = (struct dfw_note){.text.bytes = bytes};
		memcpy(note.text.part, text + part * DFW_NAME_PART, DFW_NAME_PART);
		r = put_name_note(dry, &whole, DFW_NAME_TEXT + part, 0, &note);
	}
	return r;
}

int dry_run_frame(struct dry_run *dry, enum dfw_direction direction, const uint8_t *frame,
		  size_t bytes, struct dry_result *result)
{
	struct dfw_dry_frame shape = {.bytes = (uint32_t)bytes, .direction = direction};
	uint32_t verdict;
	int r;

	memcpy(shape.frame, frame, bytes);
	*result = (struct dry_result){};
	r = map_clear_percpu(dry->packets, ONLY_KEY, dry->packet_bytes);
	if (r == 0)
		r = map_put(bpf_map__fd(dry->shaper->maps.frames), ONLY_KEY, &shape);
	if (r == 0)
		r = program_run(bpf_program__fd(dry->shaper->progs.dfw_dry), "", 0, &verdict);
	if (r == 0 && verdict == DFW_DRY_FAILED)
		r = -EINVAL;
	if (r == 0)
		r = read_reason(dry, direction, &result->reason);
	if (r == 0)
		r = read_would_drop(dry, direction, result);
	if (r == 0)
		r = read_matched_rule(dry, result);
	if (r == 0)
		r = read_packet(dry, result);
	if (r < 0)
		return fail_errno(r, "cannot run the program on a frame of %zu bytes", bytes);
	look_up(dry, &result->key, &result->before);
	r = take_snapshot(dry);
	if (r < 0)
		return fail_errno(r, "cannot read the flows of the trace");
	look_up(dry, &result->key, &result->after);
	return 0;
}

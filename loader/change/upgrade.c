// SPDX-License-Identifier: GPL-2.0
/* Upgrades under traffic from a build with another map layout. The new datapath ("ours") runs
 * beside the previous one ("theirs") until the flows are copied, and then takes over. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include <dfw/exchange.h>
#include <dfw/tombstone.h>

#include "loader/hooks/attach.h"
#include "loader/hooks/uplink.h"
#include "loader/kernel/previous.h"
#include "loader/kernel/maps.h"
#include "loader/realise/hits.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "loader/host/host_devices.h"
#include "loader/change/upgrade.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_pins.h"

/* ---- Begin ----------------------------------------------------------------------------------- */

struct copy {
	int to;
	size_t zeros; /* size of a value if all-zero values need no copying; else 0 */
};

static bool is_zero(const uint8_t *value, size_t bytes)
{
	return bytes && value[0] == 0 && memcmp(value, value + 1, bytes - 1) == 0;
}

static int copy_element(const void *key, const void *value, void *data)
{
	const struct copy *copy = data;

	if (is_zero(value, copy->zeros))
		return 0;
	return map_put(copy->to, key, value);
}

/* Copies the previous datapath's map that is pinned as `pin` into the map `to`. This serves for the
 * maps that remember ended flows, and senders that have passed a SYN challenge. If the format has
 * changed, the new map stays empty. */
static void copy_memory(struct upgrade *upgrade, const char *pin, int to)
{
	char path[PATH_MAX];
	_cleanup_close_ int from = pin_open(pin_path(upgrade->previous.instance, pin, path));
	struct copy copy = {.to = to};
	struct bpf_map_info old, new;
	int r = from < 0 ? from : map_info(from, &old);

	if (r == 0)
		r = map_info(to, &new);
	if (r == 0 && (old.key_size != new.key_size || old.value_size != new.value_size))
		r = -ESTALE;
	if (r == 0 && new.type == BPF_MAP_TYPE_ARRAY)
		copy.zeros = new.value_size;
	if (r == 0)
		r = map_each(from, copy_element, &copy);
	if (r < 0)
		log_errno(r, "%s is not taken over", path);
}

int upgrade_begin(struct upgrade *upgrade)
{
	int r = previous_open(&upgrade->previous, upgrade->hooks);

	if (r == -ENOENT)
		return 0;
	if (r < 0 || !upgrade->object->joins)
		return r;
	/* The next start may choose another kind of hook. */
	previous_choose_hook(&upgrade->previous, upgrade->hooks);
	upgrade->previous.hooks.hook = upgrade->hooks->hook;
	copy_memory(upgrade, "tombstones", upgrade->object->tombstones);
	copy_memory(upgrade, "proven", upgrade->object->proven);
	r = uplinks_end_all(upgrade->previous.instance, upgrade->hooks->run_dir);
	if (r < 0)
		return r;
	return object_packets_end(upgrade->object);
}

int upgrade_hold(struct upgrade *upgrade)
{
	int r = 0;

	for (size_t i = 0; upgrade->object->joins && i < upgrade->vports->nr && r == 0; i++) {
		const struct vport *theirs =
			previous_find(&upgrade->previous, upgrade->vports->list[i]->spec->name);

		if (theirs && theirs->config.flags & DFW_VPORT_HELD)
			r = switches_set(upgrade->object, upgrade->vports->list[i], DFW_VPORT_HELD,
					 0);
		upgrade->vports->list[i]->held_ns = 0;
	}
	return r;
}

int upgrade_meet(const struct vports *vports, struct vport *vport, uint32_t ifindex)
{
	bool joins = vports->object->joins && previous_find_device(vports->previous, ifindex);

	return switches_set(vports->object, vport, joins ? DFW_VPORT_JOINING : 0,
			    joins ? 0 : DFW_VPORT_JOINING);
}

/* The time in the unit of struct dfw_flow's created_cs. */
static int64_t now_cs(void)
{
	return dfw_centiseconds(monotonic_ns());
}

/* ---- Flows ----------------------------------------------------------------------------------- */

struct known {
	struct dfw_flow_key key;
	struct dfw_flow flow;
	bool half_open;
	bool ours; /* the new datapath has tracked the flow from its first packet */
};

struct flow_list {
	struct known *flows;
	size_t nr;
	size_t capacity;
	int64_t before_cs; /* the new datapath has tracked all flows since this time */
};

/* A batch of flows in the map `exchange`, which a BPF program writes into a vport's flow table. */
struct carrying {
	const struct object *object;
	struct dfw_exchange *cells;
	uint32_t slot;
	uint32_t nr;
	size_t lost; /* confirmed flows for which there was no space */
};

static int list_previous_flow(const struct dfw_flow_entry *entry, void *data)
{
	struct flow_list *list = data;
	struct dfw_flow flow = entry->flow;

	/* A suspended flow would lose its mark, and pass again. */
	if (dfw_flow_is_suspended(&flow))
		return 0;
	if (ARRAY_GROW(&list->flows, list->nr, &list->capacity, 1024) < 0)
		return -ENOMEM;
	/* Clear the fields that only the previous datapath understands. The new one decides the
	 * flow again. */
	flow.lock = flow.generation = flow.rule_slot = flow.revision = 0;
	flow.flags &= DFW_FLOW_HELPER | DFW_FLOW_PROBED;
	list->flows[list->nr++] = (struct known){.key = entry->key,
						 .flow = flow,
						 .half_open = dfw_flow_is_half_open(&flow),
						 .ours = flow.created_cs >= list->before_cs};
	return 0;
}

static int compare_known(const void *a, const void *b)
{
	const struct known *x = a, *y = b;
	int r = memcmp(&x->key, &y->key, sizeof(x->key));

	if (r)
		return r;
	return (int)x->half_open - (int)y->half_open;
}

/* Sorts the list, and keeps one flow for each key: the confirmed one, if there are two. */
static void sort_known(struct flow_list *list)
{
	size_t nr = 1;

	if (!list->nr)
		return;
	qsort(list->flows, list->nr, sizeof(*list->flows), compare_known);
	for (size_t i = 1; i < list->nr; i++) {
		const struct dfw_flow_key *last = &list->flows[nr - 1].key;

		if (memcmp(&list->flows[i].key, last, sizeof(*last)) != 0)
			list->flows[nr++] = list->flows[i];
	}
	list->nr = nr;
}

#define CARRY_TRIES 10

/* Keeps for a retry the entries whose flow was locked or that lacked memory. */
static uint32_t keep_busy(struct carrying *carrying)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < carrying->nr; i++) {
		const struct dfw_exchange cell = carrying->cells[i];

		if (cell.result == DFW_EXCHANGE_BUSY || cell.result == DFW_EXCHANGE_NO_MEMORY)
			carrying->cells[kept++] = cell;
		/* Half-open flows do not count: a full table evicts them anyway. */
		if (cell.result == DFW_EXCHANGE_FULL && !cell.half_open)
			carrying->lost++;
	}
	return kept;
}

static int carry(struct carrying *carrying)
{
	for (int try = 0; carrying->nr && try < CARRY_TRIES; try++) {
		const struct dfw_exchange_request request = {.slot = carrying->slot,
							     .nr = carrying->nr};
		uint32_t result;
		int r;

		if (try)
			usleep(200U << try);
		r = program_run(carrying->object->programs.exchange, &request, sizeof(request),
				&result);
		if (r < 0 && r != -EINTR && r != -EAGAIN)
			return r;
		if (r == 0)
			carrying->nr = keep_busy(carrying);
	}
	carrying->lost += carrying->nr;
	carrying->nr = 0;
	return 0;
}

static int add_index(struct carrying *carrying, enum dfw_exchange_op op, const struct known *flow)
{
	carrying->cells[carrying->nr++] = (struct dfw_exchange){
		.key = flow->key, .op = op, .half_open = flow->half_open, .flow = flow->flow};
	if (carrying->nr == DFW_EXCHANGE_MAX)
		return carry(carrying);
	return 0;
}

/* Copies the flows that are new since `old`, merges those that both datapaths have, and removes
 * those that have gone. *put counts the new ones. The merge is needed since ours may have missed a
 * packet while another CPU held the flow. A copy replaces any flow that ours has made from a packet
 * in mid-stream. */
static int carry_changes(struct carrying *carrying, const struct flow_list *old,
			 const struct flow_list *new, size_t *put)
{
	size_t i = 0, k = 0;
	int r = 0;

	*put = 0;
	while (r >= 0 && (i < old->nr || k < new->nr)) {
		int order;

		if (i == old->nr)
			order = 1;
		else if (k == new->nr)
			order = -1;
		else
			order = compare_known(&old->flows[i], &new->flows[k]);

		if (order < 0 && old->flows[i].ours)
			r = 0; /* the new datapath has removed the flow already */
		else if (order < 0)
			r = add_index(carrying, DFW_EXCHANGE_REMOVE, &old->flows[i]);
		else if (order > 0 && !new->flows[k].ours)
			r = add_index(carrying, DFW_EXCHANGE_PUT, &new->flows[k]);
		else
			r = add_index(carrying, DFW_EXCHANGE_JOIN, &new->flows[k]);
		if (order > 0 && !new->flows[k].ours)
			(*put)++;
		if (order <= 0)
			i++;
		if (order >= 0)
			k++;
	}
	if (r < 0)
		return r;
	return carry(carrying);
}

#define PASSES_MAX 10

/*
 * The first pass copies the flows while packets change them. Once those packets are done, both
 * datapaths track each flow alike, and a second pass adds the updates that the first missed. The
 * passes end when one finds no new flow.
 */
static int carry_passes(struct upgrade *upgrade, struct carrying *carrying,
			const struct vport *theirs, struct flow_list *old, struct flow_list *new)
{
	size_t put = 1;
	int r = 0;

	for (int pass = 0; r == 0 && put && pass < PASSES_MAX; pass++) {
		const struct flow_list swap = *old;

		*old = *new;
		*new = swap;
		new->nr = 0;
		r = previous_flows(&upgrade->previous, theirs, list_previous_flow, new);
		sort_known(new);
		if (r == 0)
			r = carry_changes(carrying, old, new, &put);
		if (r == 0)
			r = object_packets_end(upgrade->object);
		if (pass == 0)
			put++;
	}
	return r;
}

static int carry_vport(struct upgrade *upgrade, struct carrying *carrying,
		       const struct vport *vport, const struct vport *theirs, int64_t before_cs)
{
	struct flow_list old = {.before_cs = before_cs}, new = old;
	int r;

	carrying->slot = vport->slot;
	carrying->lost = 0;
	r = carry_passes(upgrade, carrying, theirs, &old, &new);
	free(old.flows);
	free(new.flows);
	if (r < 0)
		return fail_errno(r, "vport %s: cannot take its flows over", vport->spec->name);
	if (!carrying->lost)
		return 0;
	return fail(-ENOSPC,
		    "vport %s: %zu of its flows do not fit into the new maps; the previous ones "
		    "remain in use",
		    vport->spec->name, carrying->lost);
}

/* Adds the previous datapath's rule hits to the vport's rule_totals. Hits between now and the
 * switchover are lost. */
static void carry_hits(struct upgrade *upgrade, const struct vport *vport,
		       const struct vport *theirs)
{
	const char *instance = upgrade->previous.instance, *name = theirs->spec->name;
	char path[PATH_MAX];
	_cleanup_close_ int totals = pin_open(pin_vport_path(instance, name, "rule_totals", path));
	_cleanup_close_ int hits = pin_open(pin_vport_path(instance, name, "hits", path));
	_cleanup_free_ struct dfw_rule_total_key *rules = NULL;
	int r = hits < 0 ? hits : previous_rules(&upgrade->previous, theirs, &rules);

	if (totals >= 0)
		hits_fold_totals(upgrade->object, vport, totals);
	if (r == 0)
		hits_fold(upgrade->object, vport, hits, rules, theirs->config.hits_count);
	else if (theirs->config.hits_count)
		log_errno(r, "vport %s: the hits of its rules start from 0 again", name);
}

/* How long to wait for the remaining fragments of datagrams whose first fragment passed before the
 * new datapath had their flow. */
#define FRAGMENTS_UNDER_WAY_US 20000

static int carry_all(struct upgrade *upgrade)
{
	const size_t bytes = DFW_EXCHANGE_MAX * sizeof(struct dfw_exchange);
	struct carrying carrying = {.object = upgrade->object};
	int64_t before_cs;
	int r = object_packets_end(upgrade->object);

	if (r < 0)
		return r;
	before_cs = now_cs() + 1;
	carrying.cells = map_mmap(upgrade->object->exchange, bytes);
	if (!carrying.cells)
		return fail_errno(-errno, "cannot map the tables of flows");
	for (size_t i = 0; i < upgrade->vports->nr && r == 0; i++) {
		const struct vport *theirs =
			previous_find(&upgrade->previous, upgrade->vports->list[i]->spec->name);

		if (!theirs)
			continue;
		r = carry_vport(upgrade, &carrying, upgrade->vports->list[i], theirs, before_cs);
		if (r == 0)
			carry_hits(upgrade, upgrade->vports->list[i], theirs);
	}
	munmap(carrying.cells, bytes);
	usleep(FRAGMENTS_UNDER_WAY_US);
	return r;
}

/* ---- Lead ------------------------------------------------------------------------------------ */

/* The counters continue from the previous datapath's values. */
static void take_counters(struct upgrade *upgrade, const struct vport *vport,
			  const struct vport *theirs)
{
	const int cpus = libbpf_num_possible_cpus();
	_cleanup_free_ struct dfw_direction_counters *counters =
		cpus > 0 ? calloc((size_t)cpus, sizeof(*counters)) : NULL;
	_cleanup_close_ int map = vport_open_map(upgrade->object, vport, "counters");
	int r = counters ? MIN(map, 0) : -ENOMEM;

	for (uint32_t direction = 0; r == 0 && direction < DFW_DIRECTIONS; direction++) {
		r = previous_counters(&upgrade->previous, theirs, direction, counters, cpus);
		if (r == 0)
			r = map_put(map, &direction, counters);
	}
	if (r < 0)
		log_errno(r, "vport %s: its counters start from 0 again", vport->spec->name);
}

static int unmark(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport *vport = vports->list[i];
		const struct hook_owner owner = attach_owner(vport);
		int r = vport->ifindex && vport->config.flags & DFW_VPORT_UPGRADING
				? hooks_unmark(vports->hooks, &owner, vport->ifindex)
				: 0;

		if (r < 0)
			return fail_errno(r, "vport %s: cannot attach behind the previous programs",
					  vport->spec->name);
	}
	return 0;
}

static int lead_vport(struct upgrade *upgrade, struct vport *vport)
{
	const struct vport *theirs = previous_find_device(&upgrade->previous, vport->ifindex);
	struct dfw_vport_config next = vport->config;

	if (!(vport->config.flags & DFW_VPORT_JOINING))
		return 0;
	if (theirs)
		take_counters(upgrade, vport, theirs);
	next.flags = (next.flags | DFW_VPORT_LEADING) & ~DFW_VPORT_JOINING;
	next.led_since_cs = now_cs();
	return switches_write(upgrade->object, vport, &next);
}

/* Switches over the vport that protects the host on all its devices. Unlike other vports, it has
 * not run beside the previous datapath, and is attached only now. As on any new device, it picks up
 * in mid-stream the connections that have begun since the flows were copied. */
static int lead_on_all_devices(struct upgrade *upgrade)
{
	struct vport *vport = host_vport_of_all(upgrade->vports);
	const struct vport *theirs;
	struct dfw_vport_config next;
	int r;

	if (!vport)
		return 0;
	theirs = previous_find(&upgrade->previous, vport->spec->name);
	if (theirs)
		take_counters(upgrade, vport, theirs);
	next = vport->config;
	next.led_since_cs = now_cs();
	r = switches_write(upgrade->object, vport, &next);
	if (r == 0)
		host_devices_update(upgrade->host_devices);
	return r;
}

static int run_alone(void *object, struct vport *vport)
{
	return switches_set(object, vport, 0, DFW_VPORT_UPGRADING);
}

/* Switches enforcement to the new datapath. The next start can repeat each step after a crash. */
static int lead(struct upgrade *upgrade)
{
	int r = unmark(upgrade->vports);

	if (r == 0)
		r = previous_mark_led(upgrade->instance->name);
	if (r < 0)
		return r;
	upgrade->object->joins = false;
	upgrade->object->took_over = true;
	for (size_t i = 0; i < upgrade->vports->nr && r == 0; i++)
		r = lead_vport(upgrade, upgrade->vports->list[i]);
	if (r == 0)
		r = lead_on_all_devices(upgrade);
	if (r < 0)
		return r;
	return previous_retire(upgrade->object, &upgrade->previous, upgrade->hooks,
			       upgrade->vports->list, upgrade->vports->nr, run_alone,
			       upgrade->object);
}

int upgrade_finish(struct upgrade *upgrade)
{
	uint64_t since = monotonic_ns();
	int r = 0;

	if (!upgrade->previous.object.instance)
		return 0;
	if (upgrade->object->joins)
		r = carry_all(upgrade);
	if (r == 0)
		r = lead(upgrade);
	previous_close(&upgrade->previous);
	if (r == 0)
		log_notice("the upgrade took %llu ms; its flows and vports are in the new maps",
			   (unsigned long long)(monotonic_ns() - since) / 1000000);
	return r;
}

void upgrade_end(struct upgrade *upgrade)
{
	previous_close(&upgrade->previous);
	if (upgrade->object->joins)
		previous_recover(upgrade->instance->name, upgrade->instance->run_dir);
}

// SPDX-License-Identifier: GPL-2.0
/* Scans the vports' flow tables a part at a time, and adds new flows, byte deltas and denied
 * packets to the flow log's batch.
 *
 * The batch holds, in memory, one sum (aggregate) for the flows with the same vport, peer, service,
 * rule and verdict. */
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <dfw/midstream.h>
#include <dfw/reason.h>

#include "libdfw/control/lost_records.h"
#include "libdfw/pins/wire.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/pins/resolved.h"
#include "libdfw/pins/view_pins.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "loader/flowlog/scan.h"
#include "loader/state/listener.h"

/* The most batches of flows that are read when a vport is removed, unless exporters need them.
 * Further flows count as missed. */
#define LAST_PARTS     128
#define MAX_NAME_PARTS 8192

/* A vport with so many logged flows remembers no ended ones, to leave room for the open ones. */
#define CROWDED_FLOWS (LOGGED_FLOWS_MAX / 3)

/* The state of a vport between two scans. */
struct scanned_vport {
	const struct vport *vport;
	uint64_t made_ns;
	uint64_t since_ns; /* flows that began before this time are logged already */
	bool has_counters;
	bool rests;		/* it had no device at the last scan, and no new packets */
	uint32_t devices;	/* vport->devices at the last scan, to notice a new device */
	uint64_t passed, begun; /* the datapath's counts of packets and flows */
	/* flows that began after the last scan's cutoff, left for the next */
	int64_t early;
	int64_t told;	    /* new flows that no scan will find, but an event has told of */
	uint64_t untold_ns; /* that of the vport's state at the last scan */
	struct logged_flows flows;
	bool has_copies; /* flows have come from another host since the last scan */
	struct aggregate *nameless;
};

/* What the listeners hear of a vport's flows. */
enum telling { TELLS_NOTHING, TELLS_ROUND, TELLS_LEAVING };

struct vport_scan {
	struct scan *scan;
	bool logs; /* the flow log may lack some of the flows */
	enum telling tells;
	struct scanned_vport *scanned;
	uint64_t until_ns, now_ns;
	int64_t now_s;
	bool has_flows, has_names; /* by the vport's counts, when the scan began */
	struct flow_walk walk;
	int64_t due; /* new flows that the scan should find */
	int64_t counted, early;
	int64_t unremembered; /* flows whose further bytes will be missed, for lack of room */
};

/* ---- Flows ----------------------------------------------------------------------------------- */

/* Whether a flow that is not logged yet began at this vport since the last scan.
 *
 * A flow from another host is logged by the event of its copy. But that event may be lost, and the
 * copy's creation time may be that of its arrival. It is then recognised by the flag
 * DFW_LEG_RESYNC, which an adopted flow has too, by the lack of a verdict, or because the scan has
 * found as many new flows as the datapath has counted. */
static bool has_begun_here(const struct vport_scan *vport_scan, const struct dfw_flow *flow)
{
	const struct scanned_vport *scanned = vport_scan->scanned;
	const struct vport *vport = scanned->vport;
	const int64_t created_ns = flow->created_cs * (int64_t)DFW_NS_PER_CS;
	const bool resyncs = flow->leg_flags[DFW_ORIG] & DFW_LEG_RESYNC;

	if (created_ns < (int64_t)scanned->since_ns ||
	    created_ns + (int64_t)CLOCK_LAG_NS < (int64_t)vport->made_ns)
		return false;
	if (resyncs && flow->start == DFW_START_SEEN)
		return false;
	if (created_ns > (int64_t)vport->arrived_ns)
		return true;
	return !resyncs && dfw_flow_has_verdict(flow) && vport_scan->counted < vport_scan->due;
}

/* Whether the record is about this flow, and not about an earlier one with its key. */
static bool is_same_flow(const struct logged_flow *logged, int64_t created_cs, uint64_t bytes)
{
	if (logged->state == LOGGED_COPIED && bytes >= logged->bytes)
		return true;
	return (int32_t)((uint32_t)created_cs - logged->created_cs) <= 0;
}

static bool is_remembered(const struct scanned_vport *scanned, const struct dfw_flow *flow)
{
	return flow->kind != DFW_KIND_ENDED || scanned->flows.nr < CROWDED_FLOWS;
}

struct flow_news {
	bool is_new;
	uint64_t bytes;
};

/* Finds what the log lacks of a flow, and notes that as logged. Returns false if the flow is left
 * for the next scan. */
static bool take_flow_news(struct vport_scan *vport_scan, const struct dfw_flow_entry *entry,
			   struct flow_news *news)
{
	struct scanned_vport *scanned = vport_scan->scanned;
	const struct dfw_flow *flow = &entry->flow;
	struct logged_flow now = {.id = logged_flow_id(vport_scan->scan->salt, &entry->key),
				  .bytes = flow->legs[DFW_ORIG].bytes + flow->legs[DFW_REPLY].bytes,
				  .created_cs = (uint32_t)flow->created_cs,
				  .state = LOGGED_READ,
				  .is_seen = is_remembered(scanned, flow)};
	struct logged_flow *before = logged_flows_find(&scanned->flows, now.id);

	if (before && !is_same_flow(before, flow->created_cs, now.bytes))
		before = NULL;
	if (!before || before->state == LOGGED_UNREAD) {
		if (flow->created_cs >= dfw_centiseconds(vport_scan->until_ns)) {
			if (before)
				before->is_seen = true;
			return false;
		}
		news->is_new = has_begun_here(vport_scan, flow);
	}
	if (before) {
		/* The record is ahead if the event of a merge has overtaken this reading. */
		now.bytes = MAX(now.bytes, before->bytes);
		/* A copy without a verdict has had no packet here: it has grown by a later copy. */
		if (!before->is_copy || dfw_flow_has_verdict(flow))
			news->bytes = now.bytes - before->bytes;
		if (before->state == LOGGED_COPIED && !news->bytes)
			now.state = LOGGED_COPIED;
	} else if (news->is_new) {
		news->bytes = now.bytes;
	}
	if ((before || now.is_seen) && !logged_flows_put(&scanned->flows, &now))
		vport_scan->unremembered++;
	return true;
}

static int32_t service_port(const struct dfw_flow_key *key, uint8_t direction)
{
	if (key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6)
		return key->remote_port & 0xff;
	return direction == DFW_OUT ? key->remote_port : key->local_port;
}

static int64_t wall_seconds(const struct vport_scan *vport_scan, uint64_t time_ns)
{
	return vport_scan->now_s - (int64_t)(vport_scan->now_ns - time_ns) / (int64_t)SECOND_NS;
}

/* Sets `start` for a connection that was picked up in mid-stream. Also corrects its direction: with
 * `strict off`, the datapath takes the first sender for the client. */
static void find_server(const struct dfw_flow_key *flow, struct aggregate_key *key)
{
	const bool vm_serves = dfw_port_serves(flow->local_port, flow->remote_port);

	if (vm_serves == dfw_port_serves(flow->remote_port, flow->local_port)) {
		key->start = DFW_START_GUESSED;
		return;
	}
	key->start = DFW_START_MISSED;
	key->direction = vm_serves ? DFW_IN : DFW_OUT;
}

/* Until its server name is read, a connection may still be refused. */
static bool is_answered(const struct dfw_flow_key *key, bool is_half_open, uint64_t replies,
			uint16_t hello)
{
	const bool is_stream = key->protocol == IPPROTO_TCP || key->protocol == IPPROTO_SCTP;

	return (is_stream ? !is_half_open : replies > 0) && !dfw_hello_undecided(hello);
}

static void see_flow(struct vport_scan *vport_scan, const struct dfw_flow_entry *entry)
{
	const struct dfw_flow *flow = &entry->flow;
	const struct vport *vport = vport_scan->scanned->vport;
	const uint64_t created_ns = (uint64_t)flow->created_cs * DFW_NS_PER_CS;
	const int64_t since_ns = (int64_t)vport_scan->scanned->since_ns;
	const bool adopted = flow->start != DFW_START_SEEN;
	const unsigned int helper = flow->flags >> DFW_FLOW_HELPER_SHIFT;
	struct sighting seen = {
		.vport = vport,
		.flow = &entry->key,
		.key = {.rule = flow->rule,
			.hello = dfw_flow_hello(flow),
			.direction = flow->initiator & 1,
			.protocol = entry->key.protocol,
			.verdict = flow->on_change == DFW_ON_CHANGE_MONITORED ? TRAFFIC_MONITORED
									      : TRAFFIC_ALLOWED,
			.answered =
				is_answered(&entry->key, dfw_flow_is_half_open(flow),
					    flow->legs[DFW_REPLY].packets, dfw_flow_hello(flow))},
		.fields = dfw_flow_fields(flow),
		.last = wall_seconds(vport_scan, flow->last_seen_ns),
		.nameless = &vport_scan->scanned->nameless,
	};
	struct flow_news news = {};

	if (!take_flow_news(vport_scan, entry, &news)) {
		vport_scan->early++;
		return;
	}
	if (!news.is_new && !news.bytes && (int64_t)flow->last_seen_ns < since_ns)
		return;
	if (news.is_new)
		vport_scan->counted++;
	seen.first = wall_seconds(vport_scan, news.is_new ? created_ns : flow->last_seen_ns);
	seen.flows = news.is_new;
	seen.bytes = (int64_t)news.bytes;
	if (adopted && !helper)
		find_server(&entry->key, &seen.key);
	seen.key.port = service_port(&entry->key, seen.key.direction);
	/* A related flow that a protocol helper has admitted, such as FTP data, is logged under the
	 * service of its control connection. */
	if (helper) {
		seen.key.direction ^=
			helper == DFW_HELPER_FTP_BACK || helper == DFW_HELPER_SIP_BACK;
		seen.key.protocol = dfw_asked_protocol(&entry->key, flow);
		seen.key.port = dfw_asked_port(flow);
	}
	batch_add(vport_scan->scan->batch, vport_scan->scan->realised, &seen);
}

/* Whether a scan can skip the flow. That is true of most entries in a large table of queries or
 * short connections. */
static bool is_logged_in_full(const struct scanned_vport *scanned, const struct dfw_flow *flow)
{
	return !is_remembered(scanned, flow) &&
	       (int64_t)(flow->last_seen_ns + CLOCK_LAG_NS) < (int64_t)scanned->since_ns;
}

static int see_part(void *data)
{
	struct vport_scan *vport_scan = data;

	vport_scan->now_ns = monotonic_ns();
	vport_scan->now_s = event_time_us(vport_scan->now_ns) / 1000000;
	for (uint32_t i = 0; i < vport_scan->walk.nr; i++) {
		const struct dfw_flow_entry *entry = &vport_scan->walk.entries[i];

		if (!dfw_key_is_auxiliary(&entry->key) &&
		    !is_logged_in_full(vport_scan->scanned, &entry->flow))
			see_flow(vport_scan, entry);
	}
	return 0;
}

static void tell_part(const struct vport_scan *vport_scan)
{
	struct events *events = vport_scan->scan->realised->events;
	const uint32_t slot = vport_scan->scanned->vport->slot;

	for (uint32_t i = 0; i < vport_scan->walk.nr; i++) {
		const struct dfw_flow_entry *entry = &vport_scan->walk.entries[i];

		if (dfw_key_is_auxiliary(&entry->key))
			continue;
		if (vport_scan->tells == TELLS_ROUND)
			flow_round_tell(events, &vport_scan->scan->round, slot, entry);
		else
			flow_round_tell_leaving(events, slot, entry);
	}
}

/* ---- Host names ------------------------------------------------------------------------------ */

struct name_search {
	struct vport_scan *vport_scan;
	struct resolved_list list;
};

static int compare_with_resolved(const void *address, const void *resolved)
{
	return memcmp(address, &((const struct resolved *)resolved)->address,
		      sizeof(struct dfw_addr));
}

/* Keeps for each address only the name that DNS has given last. A guest may have thousands. */
static void keep_newest_names(struct resolved_list *list)
{
	size_t nr = 0;

	for (const struct resolved *at = list->items; at < list->items + list->nr; at++) {
		if (!is_peer_name(at->name))
			continue;
		if (!nr || compare_with_resolved(&at->address, &list->items[nr - 1]) != 0)
			nr++;
		else if (at->left_ms <= list->items[nr - 1].left_ms)
			continue;
		memmove(&list->items[nr - 1], at, sizeof(*at));
	}
	list->nr = nr;
}

/* Gives each new aggregate the name of its address. */
static int name_aggregates(void *data)
{
	struct name_search *search = data;

	keep_newest_names(&search->list);
	for (struct aggregate *aggregate = search->vport_scan->scanned->nameless; aggregate;
	     aggregate = aggregate->next_nameless) {
		const struct resolved *best =
			bsearch(&aggregate->key.remote, search->list.items, search->list.nr,
				sizeof(*best), compare_with_resolved);

		if (best)
			aggregate->name =
				arena_strdup(&search->vport_scan->scan->batch->arena, best->name);
	}
	return 0;
}

static void find_names(struct vport_scan *vport_scan)
{
	const struct vport *vport = vport_scan->scanned->vport;
	_cleanup_close_ int map =
		vport_open_map(vport_scan->scan->realised->object, vport, "notes");
	struct name_search search = {.vport_scan = vport_scan};

	if (map < 0 || resolved_read(map, MAX_NAME_PARTS, &vport->config.profile, &search.list) < 0)
		return;
	if (search.list.nr)
		arena_try(name_aggregates, &search);
	free(search.list.items);
}

/* ---- Scans of vports ------------------------------------------------------------------------- */

static void forget_scanned(struct scan *scan, uint32_t slot)
{
	if (scan->vports[slot])
		logged_flows_clear(&scan->vports[slot]->flows);
	free(TAKE_PTR(scan->vports[slot]));
}

/* Returns the state of the slot's vport. NULL: there is no vport, or no memory. */
static struct scanned_vport *scanned_of(struct scan *scan, uint32_t slot)
{
	const struct vport *vport = scan->realised->vports->slots[slot];
	struct scan_mark *mark = scan->marks ? &scan->marks->slots[slot] : NULL;
	struct scanned_vport *scanned = scan->vports[slot];

	if (scanned && vport && scanned->vport == vport && scanned->made_ns == vport->made_ns)
		return scanned;
	forget_scanned(scan, slot);
	if (!vport)
		return NULL;
	scanned = scan->vports[slot] = malloc(sizeof(*scanned));
	if (!scanned)
		return NULL;
	/* A new vport's counters begin at 0, and its tables are empty. */
	*scanned = (struct scanned_vport){.vport = vport,
					  .made_ns = vport->made_ns,
					  .since_ns = scan->since_ns,
					  .has_counters = vport->made_ns > scan->since_ns || mark};
	if (!mark || memcmp(mark->uuid, vport->spec->uuid, sizeof(mark->uuid)) != 0)
		return scanned;
	if (!vport->made_ns)
		scanned->begun = mark->begun;
	scanned->flows = mark->flows;
	mark->flows = (struct logged_flows){};
	return scanned;
}

/* Opens the vport's table, and reads its first part. Returns as flow_walk_next(). */
static int read_first_part(struct vport_scan *vport_scan)
{
	const struct object *object = vport_scan->scan->realised->object;
	const struct vport *vport = vport_scan->scanned->vport;
	_cleanup_close_ int queues = vport_open_map(object, vport, "queues");
	const int map = vport_open_map(object, vport, "flows");
	int r;

	if (map < 0)
		return map;
	r = flow_walk_begin(&vport_scan->walk, map);
	if (r < 0)
		return r;
	if (queues < 0 || !flow_walk_sparse(&vport_scan->walk, queues, vport->state))
		return flow_walk_next(&vport_scan->walk);
	vport_scan->scan->nr_sparse++;
	return 0;
}

/* Reads the vport's counters. Returns the number of flows that have begun since the last call, or
 * -1 if no packet has passed. */
static int64_t read_new_flows(const struct object *object, struct scanned_vport *scanned)
{
	_cleanup_close_ int map = vport_open_map(object, scanned->vport, "counters");
	const struct scanned_vport before = *scanned;
	struct dfw_direction_counters counters;

	scanned->passed = scanned->begun = 0;
	scanned->has_counters = false;
	for (uint32_t direction = 0; direction < DFW_DIRECTIONS; direction++) {
		if (map < 0 || percpu_sum(map, direction, &counters, sizeof(counters)) != 0)
			return 0;
		scanned->passed += counters.passed.packets;
		scanned->begun += counters.begun.flows;
	}
	scanned->has_counters = true;
	if (!before.has_counters || scanned->begun < before.begun)
		return 0;
	if (scanned->passed == before.passed && scanned->begun == before.begun)
		return -1;
	return (int64_t)(scanned->begun - before.begun);
}

/* Returns the number of flows that have begun since the last scan, or -1 if the flow log needs no
 * reading of the vport's flows. */
static int64_t count_new_flows(const struct scan *scan, struct scanned_vport *scanned,
			       uint64_t until_ns)
{
	int64_t begun;

	if (!scan->logs || scanned->vport->spec->arriving || until_ns <= scanned->since_ns)
		return -1;
	begun = read_new_flows(scan->realised->object, scanned);
	scanned->devices = scanned->vport->devices;
	scanned->rests = false;
	if (begun < 0 && !scanned->early && !scanned->nameless && !scanned->has_copies) {
		scanned->rests = !vport_has_device(scanned->vport);
		scanned->since_ns = until_ns;
		return -1;
	}
	return MAX(begun, 0);
}

/* Begins to scan one vport. Returns NULL if nobody needs that, or without memory. */
static struct vport_scan *begin_vport_scan(struct scan *scan, uint32_t slot, uint64_t until_ns,
					   enum telling tells)
{
	struct scanned_vport *scanned = scanned_of(scan, slot);
	const int64_t begun = scanned ? count_new_flows(scan, scanned, until_ns) : -1;
	struct dfw_vport_state state = {};
	struct vport_scan *vport_scan;
	bool has_flows;

	if (!scanned || (begun < 0 && tells == TELLS_NOTHING))
		return NULL;
	/* Without its counts, only the table itself can tell. */
	has_flows = map_get(scanned->vport->state, ONLY_KEY, &state) < 0 ||
		    confirmed_count(&state) || half_open_count(&state);
	vport_scan = malloc(sizeof(*vport_scan));
	if (!vport_scan) {
		scan->batch->losses[LOSS_UNSEEN] += MAX(begun, 0);
		return NULL;
	}
	*vport_scan = (struct vport_scan){.scan = scan,
					  .logs = begun >= 0,
					  .tells = tells,
					  .scanned = scanned,
					  .until_ns = until_ns,
					  .has_flows = has_flows,
					  .has_names = name_count(&state),
					  .walk.map = -1,
					  .due = begun + scanned->early};
	return vport_scan;
}

/* Reads the next part of the vport's flows. Returns false at the end. */
static bool scan_part(struct vport_scan *vport_scan)
{
	int r = 0;

	if (!vport_scan->has_flows)
		return false;
	if (!vport_scan->walk.entries)
		r = read_first_part(vport_scan);
	else
		r = flow_walk_next(&vport_scan->walk);
	if (r >= 0 && vport_scan->tells != TELLS_NOTHING)
		tell_part(vport_scan);
	if (r >= 0 && vport_scan->logs && arena_try(see_part, vport_scan) < 0)
		r = -ENOMEM;
	if (r < 0)
		log_errno(r, "vport %s: cannot read its flows",
			  vport_scan->scanned->vport->spec->name);
	return r > 0;
}

/* Returns how many new flows are neither read nor told of. */
static int64_t count_unseen(const struct vport_scan *vport_scan)
{
	return vport_scan->due - vport_scan->counted - vport_scan->early -
	       vport_scan->scanned->told;
}

/* Whether a flow may have had packets since the last scan, and then lapsed without an event. */
static bool take_untold(struct scanned_vport *scanned)
{
	const uint64_t known_ns = MAX(scanned->since_ns, scanned->untold_ns);
	struct dfw_vport_state state;
	const int r = map_get(scanned->vport->state, ONLY_KEY, &state);

	if (r < 0) {
		log_errno(r, "vport %s: cannot read whether the flow history lacks bytes",
			  scanned->vport->spec->name);
		return true;
	}
	scanned->untold_ns = state.untold_ns;
	return state.untold_ns > known_ns;
}

static void end_logging(struct vport_scan *vport_scan)
{
	struct scanned_vport *scanned = vport_scan->scanned;
	const int64_t open = vport_scan->due - vport_scan->counted;
	const int64_t unseen = count_unseen(vport_scan);

	/* A flow that is missing as a whole has its own gap. */
	if (take_untold(scanned) && unseen <= 0) {
		vport_scan->scan->batch->losses[LOSS_EVENTS]++;
		vport_scan->scan->nr_untold++;
	}
	if (scanned->nameless && vport_scan->has_names)
		find_names(vport_scan);
	logged_flows_end_scan(&scanned->flows);
	scanned->has_copies = false;
	scanned->nameless = NULL;
	scanned->since_ns = vport_scan->until_ns;
	/* Carry the flows that began after this scan's cutoff over to the next scan. Leave out
	 * those that began after the counters were read, since the next reading includes them. */
	scanned->early = sooner_of(MAX(open, 0), vport_scan->early);
	/* The next scan skips a vport whose packet count is unchanged. Make the saved count differ,
	 * so that it picks up the flows that were carried over. */
	if (vport_scan->early)
		scanned->passed--;
	vport_scan->scan->batch->losses[LOSS_UNSEEN] += MAX(unseen, 0);
	/* A flow that is carried over may have ended since it was read. */
	scanned->told = sooner_of(sooner_of(MAX(-unseen, 0), scanned->told), scanned->early);
	if (!vport_scan->unremembered)
		return;
	vport_scan->scan->batch->losses[LOSS_EVENTS] += vport_scan->unremembered;
	lost_records_note(vport_scan->scan->realised->instance->name, SCAN_LOSS_SOURCE,
			  (uint64_t)vport_scan->unremembered,
			  "a vport has too many open flows to count the bytes of all");
}

static void end_vport_scan(struct vport_scan *vport_scan)
{
	cleanup_close(&vport_scan->walk.map);
	flow_walk_end(&vport_scan->walk);
	if (vport_scan->logs)
		end_logging(vport_scan);
	free(vport_scan);
}

/* ---- Scans ----------------------------------------------------------------------------------- */

void scan_begin(struct scan *scan)
{
	scan->until_ns = (monotonic_ns() - CLOCK_LAG_NS) / DFW_NS_PER_CS * DFW_NS_PER_CS;
	scan->slot = 0;
	scan->nr_sparse = 0;
	scan->is_round = flow_round_is_due(scan->realised->events, &scan->round);
	if (scan->is_round)
		scan->round.begin_ns = monotonic_ns();
}

/* A vport without a device gets no packet. But a device may come and go between two scans. */
static bool skips_slot(const struct scan *scan)
{
	const struct vport *vport = scan->realised->vports->slots[scan->slot];
	const struct scanned_vport *scanned = scan->vports[scan->slot];

	if (!vport || !scanned)
		return !vport && !scanned;
	return !scan->vport_scan && !scan->is_round && scanned->rests && !vport_has_device(vport) &&
	       scanned->devices == vport->devices && scanned->made_ns == vport->made_ns;
}

/* The events of flows that have ended during the scan may still wait in the ring. */
static void conclude_vport_scan(struct scan *scan)
{
	if (scan->vport_scan->logs)
		events_consume_waiting(scan->realised->events);
	/* An event may have removed the vport. */
	if (scan->vport_scan)
		end_vport_scan(TAKE_PTR(scan->vport_scan));
}

bool scan_step(struct scan *scan, uint64_t end_ns)
{
	const enum telling tells = scan->is_round ? TELLS_ROUND : TELLS_NOTHING;
	struct events *events = scan->realised->events;

	while (scan->slot < DFW_MAX_VPORTS) {
		if (skips_slot(scan)) {
			scan->slot++;
			continue;
		}
		if (scan->is_round)
			flow_round_drain(events, &scan->round);
		if (!scan->vport_scan)
			scan->vport_scan =
				begin_vport_scan(scan, scan->slot, scan->until_ns, tells);
		if (scan->vport_scan && !scan_part(scan->vport_scan))
			conclude_vport_scan(scan);
		if (!scan->vport_scan)
			scan->slot++;
		if (monotonic_ns() >= end_ns)
			break;
	}
	server_names_close(&events->names);
	if (scan->slot < DFW_MAX_VPORTS)
		return false;
	if (scan->is_round)
		events_round_ends(events);
	scan->done_ns = scan->until_ns;
	return true;
}

static void finish_vport_scan(struct vport_scan *vport_scan)
{
	if (!vport_scan)
		return;
	for (int part = 0; part < LAST_PARTS || vport_scan->tells == TELLS_LEAVING; part++)
		if (!scan_part(vport_scan))
			break;
	end_vport_scan(vport_scan);
}

void scan_leaving_vport(struct scan *scan, const struct vport *vport)
{
	struct events *events = scan->realised->events;
	const bool is_exported = events->heard & HEARS(DFW_EVENT_FLOW_READ);

	if (scan->vport_scan && scan->vport_scan->scanned->vport == vport) {
		scan->vport_scan->tells = TELLS_NOTHING;
		finish_vport_scan(TAKE_PTR(scan->vport_scan));
	}
	finish_vport_scan(begin_vport_scan(scan, vport->slot,
					   (monotonic_ns() / DFW_NS_PER_CS + 1) * DFW_NS_PER_CS,
					   is_exported ? TELLS_LEAVING : TELLS_NOTHING));
	server_names_close(&events->names);
}

/* ---- Events ---------------------------------------------------------------------------------- */

/* Such a flow is removed, and counts as a drop. */
static bool is_refused_for_name(const struct dfw_event *event)
{
	return event->reason == DFW_REASON_NO_SERVER_NAME ||
	       event->reason == DFW_REASON_OTHER_SERVER_NAME;
}

/* Whether the event reports a flow's first packet that the rules have denied. In monitor mode such
 * a packet creates a flow, which the scan finds. */
static bool denies_start(const struct dfw_event *event)
{
	if (event->would_drop)
		return false;
	switch (event->reason) {
	case DFW_REASON_RULE:
	case DFW_REASON_DEFAULT:
	case DFW_REASON_REJECTED:
	case DFW_REASON_REJECT_LIMIT:
	case DFW_REASON_REJECT_SILENT:
		return event->key.protocol != IPPROTO_TCP || event->server_name ||
		       (event->tcp_flags & (TH_SYN | TH_ACK)) == TH_SYN;
	default:
		return is_refused_for_name(event);
	}
}

/* An ICMP error or reply may be the packet that finds its flow denied by a new policy. It has the
 * key of that flow, but is no attempt to begin one. */
static bool is_icmp_response(const struct dfw_packet_event *packet)
{
	const struct wire_ip key = wire_ip_of_key(&packet->event.key, packet->event.direction);
	const struct wire_ip ip = wire_packet_read(packet).ip;

	return wire_ip_is_icmp(&ip) &&
	       (ip.protocol != key.protocol || ip.icmp_type != key.icmp_type);
}

struct seen_event {
	struct scan *scan;
	struct sighting seen;
};

static int add_seen_event(void *data)
{
	const struct seen_event *event = data;

	batch_add(event->scan->batch, event->scan->realised, &event->seen);
	return 0;
}

bool scan_take_drop(struct scan *scan, const struct event_view *view)
{
	const struct dfw_event *event = view->event;
	struct scanned_vport *scanned = denies_start(event) ? scanned_of(scan, event->slot) : NULL;
	const uint8_t direction = event->initiator & 1;
	struct seen_event drop = {.scan = scan};

	scan->batch->losses[LOSS_UNSAMPLED] += event->suppressed;
	if (!scanned || (view->packet && is_icmp_response(view->packet)))
		return false;
	if (is_refused_for_name(event))
		scanned->told++;
	drop.seen = (struct sighting){.vport = scanned->vport,
				      .flow = &event->key,
				      .key = {.rule = event->rule,
					      .port = service_port(&event->key, direction),
					      .hello = event->server_name,
					      .direction = direction,
					      .protocol = event->key.protocol,
					      .verdict = TRAFFIC_DENIED},
				      .name = view->name,
				      .first = view->time_us / 1000000,
				      .last = view->time_us / 1000000,
				      .flows = 1,
				      .nameless = &scanned->nameless};
	if (arena_try(add_seen_event, &drop) < 0)
		scan->batch->losses[LOSS_UNWRITTEN]++;
	return true;
}

static int64_t created_cs_of(const struct dfw_event *event)
{
	const int64_t age_cs = (int64_t)event->age_cs_high << 32 | event->age_cs;

	return (int64_t)dfw_centiseconds(event->time_ns) - age_cs;
}

/* Returns the record of an ended flow. That of an earlier flow with its key does not count. */
static struct logged_flow *record_of(const struct scan *scan, const struct scanned_vport *scanned,
				     const struct dfw_event *event)
{
	struct logged_flow *logged =
		logged_flows_find(&scanned->flows, logged_flow_id(scan->salt, &event->key));
	const uint64_t bytes = event->bytes[DFW_ORIG] + event->bytes[DFW_REPLY];

	return logged && is_same_flow(logged, created_cs_of(event), bytes) ? logged : NULL;
}

/* Whether an ended flow without a record has begun here since the last scan. A scan that is under
 * way may have counted it all the same, if the vport is too crowded for a record. */
static bool has_missed_all_scans(const struct scan *scan, const struct scanned_vport *scanned,
				 const struct dfw_event *event)
{
	const int64_t created_ns = created_cs_of(event) * (int64_t)DFW_NS_PER_CS;

	if (scan->vport_scan && scan->vport_scan->scanned == scanned &&
	    scanned->flows.nr >= CROWDED_FLOWS)
		return false;
	return created_ns >= (int64_t)scanned->since_ns &&
	       created_ns > (int64_t)scanned->vport->arrived_ns && !is_refused_for_name(event);
}

bool scan_take_end(struct scan *scan, const struct event_view *view)
{
	const struct dfw_event *event = view->event;
	struct scanned_vport *scanned = scanned_of(scan, event->slot);
	const uint64_t bytes = event->bytes[DFW_ORIG] + event->bytes[DFW_REPLY];
	const uint8_t direction = event->initiator & 1;
	struct seen_event end = {.scan = scan};
	struct logged_flow *logged;
	bool is_new;

	if (!scanned || (event->reason == DFW_REASON_PASSED && !event->lapsed))
		return false;
	logged = record_of(scan, scanned, event);
	is_new = !logged && has_missed_all_scans(scan, scanned, event);
	if (!is_new && (!logged || logged->state == LOGGED_UNREAD || bytes <= logged->bytes))
		return logged && scan->batch->first;
	end.seen = (struct sighting){
		.vport = scanned->vport,
		.flow = &event->key,
		.key = {.rule = event->rule,
			.port = service_port(&event->key, direction),
			.hello = event->server_name,
			.direction = direction,
			.protocol = event->key.protocol,
			.verdict = event->would_drop ? TRAFFIC_MONITORED : TRAFFIC_ALLOWED,
			.answered = is_answered(&event->key, event->half_open,
						event->packets[DFW_REPLY], event->server_name)},
		.first = view->time_us / 1000000,
		.last = view->time_us / 1000000,
		.flows = is_new,
		.bytes = (int64_t)(bytes - (is_new ? 0 : logged->bytes)),
		.nameless = &scanned->nameless};
	if (is_new)
		scanned->told++;
	else
		logged->bytes = bytes;
	if (arena_try(add_seen_event, &end) < 0)
		scan->batch->losses[LOSS_UNWRITTEN]++;
	return true;
}

/* ---- Copies and marks ------------------------------------------------------------------------ */

void scan_take_copy(struct scan *scan, const struct dfw_event *event)
{
	struct scanned_vport *scanned = scanned_of(scan, event->slot);

	if (!scanned)
		return;
	scanned->has_copies = true;
	logged_flows_take_copy(&scanned->flows, logged_flow_id(scan->salt, &event->key), event);
}

void scan_leave_batch(struct scan *scan)
{
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		if (scan->vports[slot])
			scan->vports[slot]->nameless = NULL;
}

struct scan_marks *scan_mark(struct scan *scan)
{
	struct scan_marks *marks = calloc(1, sizeof(*marks));

	if (!marks)
		return NULL;
	marks->until_ns = scan->done_ns;
	marks->salt = scan->salt;
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++) {
		const struct scanned_vport *scanned = scanned_of(scan, slot);
		struct scan_mark *mark = &marks->slots[slot];

		if (!scanned)
			continue;
		memcpy(mark->uuid, scanned->vport->spec->uuid, sizeof(mark->uuid));
		if (scanned->begun)
			mark->begun = scanned->begun - (uint64_t)scanned->early;
		if (!logged_flows_copy(&mark->flows, &scanned->flows)) {
			scan_marks_free(marks);
			return NULL;
		}
	}
	return marks;
}

void scan_close(struct scan *scan)
{
	scan_marks_free(TAKE_PTR(scan->marks));
	if (scan->vport_scan)
		end_vport_scan(TAKE_PTR(scan->vport_scan));
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		forget_scanned(scan, slot);
	scan->slot = DFW_MAX_VPORTS;
}

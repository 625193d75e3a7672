// SPDX-License-Identifier: GPL-2.0
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <dfw/reason.h>

#include "api/pins/event_text.h"
#include "api/pins/resolved.h"
#include "api/pins/view_pins.h"
#include "hash.h"
#include "loader/kernel/maps.h"
#include "log.h"
#include "tour.h"

#define CLOCK_LAG_NS   30000000ULL /* the datapath's clock is coarse */
#define LAST_PARTS     128	   /* that a last visit reads; the other flows count as unseen */
#define MAX_COUNTED    (1U << 18)  /* places for the bytes of a vport's open flows */
#define MAX_NAME_PARTS 8192

/* The bytes that open flows had at a visit, by a hash of key and start. */
struct byte_counts {
	struct byte_count {
		uint64_t id; /* 0: free */
		uint64_t bytes;
	} *places;
	uint32_t capacity; /* a power of two */
	uint32_t nr;
};

/* The state of a vport between two visits. */
struct toured {
	const struct vport *vport;
	uint64_t made_ns;
	uint64_t since_ns; /* earlier flows are counted */
	bool has_counters;
	bool rests;		/* it had no device at the last tour, and no news */
	uint32_t devices;	/* the vport's, at that tour */
	uint64_t passed, begun; /* the datapath's counts of packets and flows */
	int64_t early;		/* flows that were seen, and count in the next visit */
	int64_t refused; /* flows that were removed for their server name; they count as drops */
	struct byte_counts counts;
	struct talk *nameless;
};

struct visit {
	struct tour *tour;
	struct toured *toured;
	uint64_t until_ns, now_ns;
	int64_t now_s;
	bool confirmed; /* the walk has come to the second table */
	struct flow_walk walk;
	int64_t due; /* new flows that the visit should find */
	int64_t counted, early;
	struct byte_counts counts;
	LIST_OF(struct dfw_flow_entry) names;
};

/* ---- Flows ----------------------------------------------------------------------------------- */

/* Returns the place of the id, or the free one for it. NULL: there is no table. */
static struct byte_count *find_byte_count(const struct byte_counts *counts, uint64_t id)
{
	uint32_t at = (uint32_t)(id >> 32);

	while (counts->places && counts->places[at &= counts->capacity - 1].id &&
	       counts->places[at].id != id)
		at++;
	return counts->places ? &counts->places[at] : NULL;
}

/* Returns the flow's bytes since the last visit, or -1 if this visit has seen it already. */
static int64_t new_bytes(struct visit *visit, const struct dfw_flow_entry *entry, bool is_new)
{
	const struct dfw_flow *flow = &entry->flow;
	const uint64_t bytes = flow->legs[DFW_ORIG].bytes + flow->legs[DFW_REPLY].bytes;
	const uint64_t id = hash_bytes(visit->tour->batch->salt + flow->created_cs, &entry->key,
				       sizeof(entry->key)) |
			    1;
	struct byte_count *now = find_byte_count(&visit->counts, id);
	const struct byte_count *before = find_byte_count(&visit->toured->counts, id);

	if (now && now->id)
		return -1;
	if (now && !(flow->flags & DFW_FLOW_OVER) &&
	    visit->counts.nr < visit->counts.capacity / 2) {
		*now = (struct byte_count){id, bytes};
		visit->counts.nr++;
	}
	return (int64_t)(is_new						 ? bytes
			 : before && before->id && before->bytes < bytes ? bytes - before->bytes
									 : 0);
}

static int32_t service_port(const struct dfw_flow_key *key, uint8_t direction)
{
	if (key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6)
		return key->remote_port & 0xff;
	return direction == DFW_OUT ? key->remote_port : key->local_port;
}

static int64_t wall_seconds(const struct visit *visit, uint64_t time_ns)
{
	return visit->now_s - (int64_t)(visit->now_ns - time_ns) / (int64_t)SECOND_NS;
}

static void see_flow(struct visit *visit, const struct dfw_flow_entry *entry)
{
	const struct dfw_flow *flow = &entry->flow;
	const struct vport *vport = visit->toured->vport;
	const uint64_t now_cs = visit->now_ns / DFW_NS_PER_CS;
	const uint64_t created_ns =
		(now_cs - (uint64_t)(int32_t)((uint32_t)now_cs - flow->created_cs)) * DFW_NS_PER_CS;
	const int64_t since_ns = (int64_t)visit->toured->since_ns;
	/* The previous host has counted the flows that a migration has brought. Their age may
	 * restart just before the arrival, so there the mark and the datapath's count decide. */
	const uint64_t here_ns = vport->arrived_ns ?: vport->made_ns;
	const bool brought =
		vport->arrived_ns && created_ns <= vport->arrived_ns &&
		(flow->leg_flags[DFW_ORIG] & DFW_LEG_RESYNC || visit->counted >= visit->due);
	const bool is_new = (int64_t)created_ns >= since_ns && !brought &&
			    (int64_t)(created_ns + CLOCK_LAG_NS) >= (int64_t)here_ns;
	const unsigned int helper = flow->flags >> DFW_FLOW_HELPER_SHIFT;
	const bool stream =
		entry->key.protocol == IPPROTO_TCP || entry->key.protocol == IPPROTO_SCTP;
	struct sighting seen = {
		.vport = vport,
		.flow = &entry->key,
		.key = {.rule = flow->rule,
			.hello = dfw_flow_hello(flow),
			.direction = flow->initiator & 1,
			.protocol = entry->key.protocol,
			.verdict = flow->on_change == DFW_ON_CHANGE_MONITORED ? TALK_MONITORED
									      : TALK_ALLOWED,
			.answered = stream ? visit->confirmed : flow->legs[DFW_REPLY].packets > 0},
		.fields = dfw_flow_fields(flow),
		.first = wall_seconds(visit, is_new ? created_ns : flow->last_seen_ns),
		.last = wall_seconds(visit, flow->last_seen_ns),
		.flows = is_new,
		.nameless = &visit->toured->nameless,
	};

	if ((int64_t)created_ns >= (int64_t)visit->until_ns) {
		visit->early++;
		return;
	}
	seen.bytes = new_bytes(visit, entry, is_new);
	if (seen.bytes < 0 || (!is_new && !seen.bytes && (int64_t)flow->last_seen_ns < since_ns))
		return;
	visit->counted += is_new;
	/* Until its server name is read, a connection may still be refused. */
	seen.key.answered &= !dfw_hello_undecided(seen.key.hello);
	seen.key.port = service_port(&entry->key, seen.key.direction);
	/* A flow that a helper has expected counts for the service of its control flow. */
	if (helper) {
		seen.key.direction ^=
			helper == DFW_HELPER_FTP_BACK || helper == DFW_HELPER_SIP_BACK;
		seen.key.protocol = dfw_asked_protocol(&entry->key, flow);
		seen.key.port = dfw_asked_port(flow);
	}
	batch_add(visit->tour->batch, visit->tour->realised, &seen);
}

static int see_part(void *data)
{
	struct visit *visit = data;

	visit->now_ns = monotonic_ns();
	visit->now_s = event_time_us(visit->now_ns) / 1000000;
	for (uint32_t i = 0; i < visit->walk.nr; i++) {
		const struct dfw_flow_entry *entry = visit->walk.entries[i];

		if (entry->flow.state == DFW_FLOW_DEAD)
			continue;
		if (!(entry->key.vlan & DFW_KEY_EXPECTED))
			see_flow(visit, entry);
		else if (entry->key.protocol == DFW_NAME_PROTOCOL &&
			 visit->names.nr < MAX_NAME_PARTS)
			*list_push(NULL, &visit->names) = *entry;
	}
	return 0;
}

/* ---- Host names ------------------------------------------------------------------------------ */

struct name_search {
	struct visit *visit;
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

/* Gives each new sum the name of its address. */
static int name_talks(void *data)
{
	struct name_search *search = data;

	keep_newest_names(&search->list);
	for (struct talk *talk = search->visit->toured->nameless; talk;
	     talk = talk->next_nameless) {
		const struct resolved *best =
			bsearch(&talk->key.remote, search->list.items, search->list.nr,
				sizeof(*best), compare_with_resolved);

		if (best)
			talk->name = arena_strdup(&search->visit->tour->batch->arena, best->name);
	}
	return 0;
}

/* ---- Visits ---------------------------------------------------------------------------------- */

static void forget_toured(struct tour *tour, uint32_t slot)
{
	if (tour->vports[slot])
		free(tour->vports[slot]->counts.places);
	free(TAKE_PTR(tour->vports[slot]));
}

/* Returns the state of the slot's vport. NULL: there is no vport, or no memory. */
static struct toured *toured_of(struct tour *tour, uint32_t slot)
{
	const struct vport *vport = tour->realised->vports->slots[slot];
	const struct tour_marks *marks = tour->marks;
	struct toured *toured = tour->vports[slot];

	if (toured && vport && toured->vport == vport && toured->made_ns == vport->made_ns)
		return toured;
	forget_toured(tour, slot);
	toured = tour->vports[slot] = vport ? malloc(sizeof(*toured)) : NULL;
	if (!toured)
		return NULL;
	/* A new vport's counters begin at 0, and its tables are empty. */
	*toured = (struct toured){.vport = vport,
				  .made_ns = vport->made_ns,
				  .since_ns = tour->since_ns,
				  .has_counters = vport->made_ns > tour->since_ns || marks};
	if (marks && !vport->made_ns && slot < marks->nr &&
	    memcmp(marks->slots[slot].uuid, vport->spec->uuid, sizeof(vport->spec->uuid)) == 0)
		toured->begun = marks->slots[slot].begun;
	return toured;
}

static void close_visited_table(struct visit *visit)
{
	cleanup_close(&visit->walk.maps[0]);
	cleanup_close(&visit->walk.maps[1]);
	flow_walk_end(&visit->walk);
}

static int open_visited_table(struct visit *visit, const char *pin)
{
	const struct object *object = visit->tour->realised->object;
	_cleanup_close_ int table = vport_open_map(object, visit->toured->vport, pin);
	_cleanup_close_ int more = vport_open_map(object, visit->toured->vport, "more_flows");
	int r = table < 0 ? table : flow_walk_begin(&visit->walk, table, more);

	visit->walk.maps[0] = r < 0 ? -1 : TAKE_FD(table);
	visit->walk.maps[1] = r < 0 ? -1 : TAKE_FD(more);
	return r;
}

/* Reads the vport's counters. Returns the number of flows that have begun since the last call, or
 * -1 if no packet has passed. */
static int64_t read_new_flows(const struct object *object, struct toured *toured)
{
	_cleanup_close_ int map = vport_open_map(object, toured->vport, "counters");
	const struct toured before = *toured;
	struct dfw_direction_counters counters;

	toured->passed = toured->begun = 0;
	toured->has_counters = map >= 0;
	for (uint32_t direction = 0; direction < DFW_DIRECTIONS; direction++) {
		toured->has_counters = toured->has_counters &&
				       percpu_sum(map, direction, &counters, sizeof(counters)) == 0;
		toured->passed += toured->has_counters ? counters.passed.packets : 0;
		toured->begun += toured->has_counters ? counters.begun.flows : 0;
	}
	if (!before.has_counters || !toured->has_counters || toured->begun < before.begun)
		return 0;
	return toured->passed == before.passed && toured->begun == before.begun
		       ? -1
		       : (int64_t)(toured->begun - before.begun);
}

/* Returns NULL if the slot has nothing new. */
static struct visit *begin_visit(struct tour *tour, uint32_t slot, uint64_t until_ns)
{
	struct toured *toured = toured_of(tour, slot);
	struct dfw_vport_state state = {};
	struct visit *visit;
	uint32_t capacity = 64;
	int64_t begun;

	if (!toured || toured->vport->spec->arriving || until_ns <= toured->since_ns)
		return NULL;
	begun = read_new_flows(tour->realised->object, toured);
	toured->devices = toured->vport->devices;
	toured->rests = false;
	if (begun < 0 && !toured->early && !toured->nameless) {
		toured->rests = !toured->vport->ifindex;
		toured->since_ns = until_ns;
		return NULL;
	}
	begun = begun < 0 ? 0 : begun;
	map_get(toured->vport->state, ONLY_KEY, &state);
	while (capacity < MAX_COUNTED &&
	       capacity / 2 < state.flows - state.over + begun + toured->counts.nr + 16)
		capacity *= 2;
	visit = malloc(sizeof(*visit));
	if (!visit) {
		tour->batch->losses[LOSS_UNSEEN] += begun;
		return NULL;
	}
	*visit = (struct visit){.tour = tour,
				.toured = toured,
				.until_ns = until_ns,
				.walk.maps = {-1, -1},
				.due = begun + toured->early,
				.counts = {calloc(capacity, sizeof(struct byte_count)), capacity}};
	return visit;
}

/* Reads a part of the vport's flows. A flow that is confirmed meanwhile moves to the table that is
 * read last. Returns false at the end. */
static bool visit_part(struct visit *visit)
{
	int r = visit->walk.pages
			? 0
			: open_visited_table(visit, visit->confirmed ? "flows" : "half_open");

	if (r == 0)
		r = flow_walk_next(&visit->walk);
	if (r >= 0)
		r = arena_try(see_part, visit) ?: r;
	if (r < 0)
		log_errno(r, "vport %s: cannot read its flows for their history",
			  visit->toured->vport->spec->name);
	if (r > 0)
		return true;
	close_visited_table(visit);
	visit->confirmed = !visit->confirmed;
	return r == 0 && visit->confirmed;
}

static void end_visit(struct visit *visit)
{
	struct toured *toured = visit->toured;
	const int64_t open = visit->due - visit->counted;
	struct name_search search = {.visit = visit};

	close_visited_table(visit);
	if (toured->nameless && visit->names.nr &&
	    resolved_collect(visit->names.items, visit->names.nr,
			     toured->vport->config.profile.timeouts_ns[DFW_FLOW_OTHER_REPLIED],
			     &search.list) == 0)
		arena_try(name_talks, &search);
	free(search.list.items);
	free(visit->names.items);
	free(toured->counts.places);
	toured->nameless = NULL;
	toured->counts = visit->counts;
	toured->since_ns = visit->until_ns;
	/* Early flows that began after the counters were read are due in the next visit anyway. */
	toured->early = open < 0 ? 0 : sooner_of(open, visit->early);
	toured->passed -= visit->early > 0; /* so that the next tour does not skip the vport */
	if (open > visit->early + toured->refused)
		visit->tour->batch->losses[LOSS_UNSEEN] += open - visit->early - toured->refused;
	toured->refused = 0;
	free(visit);
}

/* ---- Tours ----------------------------------------------------------------------------------- */

void tour_begin(struct tour *tour)
{
	tour->until_ns = (monotonic_ns() - CLOCK_LAG_NS) / DFW_NS_PER_CS * DFW_NS_PER_CS;
	tour->slot = 0;
}

/* A vport without a device gets no packet. But a device may come and go between two tours. */
static bool skips_slot(const struct tour *tour)
{
	const struct vport *vport = tour->realised->vports->slots[tour->slot];
	const struct toured *toured = tour->vports[tour->slot];

	if (!vport || !toured)
		return !vport && !toured;
	return !tour->visit && toured->rests && !vport->ifindex &&
	       toured->devices == vport->devices && toured->made_ns == vport->made_ns;
}

bool tour_step(struct tour *tour, uint64_t end_ns)
{
	while (tour->slot < DFW_MAX_VPORTS) {
		if (skips_slot(tour)) {
			tour->slot++;
			continue;
		}
		tour->visit = tour->visit ?: begin_visit(tour, tour->slot, tour->until_ns);
		if (tour->visit && !visit_part(tour->visit))
			end_visit(TAKE_PTR(tour->visit));
		tour->slot += !tour->visit;
		if (monotonic_ns() >= end_ns)
			break;
	}
	server_names_close(&tour->realised->events->names);
	return tour->slot == DFW_MAX_VPORTS;
}

static void finish_visit(struct visit *visit)
{
	for (int part = 0; visit && part < LAST_PARTS && visit_part(visit); part++)
		;
	if (visit)
		end_visit(visit);
}

void tour_last_visit(struct tour *tour, const struct vport *vport)
{
	if (tour->visit && tour->visit->toured->vport == vport)
		finish_visit(TAKE_PTR(tour->visit));
	finish_visit(begin_visit(tour, vport->slot,
				 (monotonic_ns() / DFW_NS_PER_CS + 1) * DFW_NS_PER_CS));
	server_names_close(&tour->realised->events->names);
}

/* ---- Drops ----------------------------------------------------------------------------------- */

/* Whether the rules have denied the start of a flow. Monitor mode makes a flow instead. */
static bool denies_start(const struct dfw_event *event)
{
	switch (event->would_drop ? DFW_REASON_PASSED : event->reason) {
	case DFW_REASON_RULE:
	case DFW_REASON_DEFAULT:
	case DFW_REASON_REJECTED:
	case DFW_REASON_REJECT_LIMIT:
	case DFW_REASON_REJECT_SILENT:
		return event->key.protocol != IPPROTO_TCP || event->server_name ||
		       (event->tcp_flags & (TH_SYN | TH_ACK)) == TH_SYN;
	case DFW_REASON_NO_SERVER_NAME:
	case DFW_REASON_OTHER_SERVER_NAME:
		return true;
	default:
		return false;
	}
}

struct seen_drop {
	struct tour *tour;
	struct sighting seen;
};

static int add_seen_drop(void *data)
{
	const struct seen_drop *drop = data;

	batch_add(drop->tour->batch, drop->tour->realised, &drop->seen);
	return 0;
}

void tour_take_drop(struct tour *tour, const struct event_view *view)
{
	const struct dfw_event *event = view->event;
	struct toured *toured = denies_start(event) ? toured_of(tour, event->slot) : NULL;
	const uint8_t direction = event->initiator & 1;
	struct seen_drop drop = {.tour = tour};

	tour->batch->losses[LOSS_UNSAMPLED] += event->suppressed;
	if (!toured || event->time_ns + CLOCK_LAG_NS < toured->made_ns)
		return;
	toured->refused += event->reason == DFW_REASON_NO_SERVER_NAME ||
			   event->reason == DFW_REASON_OTHER_SERVER_NAME;
	drop.seen = (struct sighting){.vport = toured->vport,
				      .flow = &event->key,
				      .key = {.rule = event->rule,
					      .port = service_port(&event->key, direction),
					      .hello = event->server_name,
					      .direction = direction,
					      .protocol = event->key.protocol,
					      .verdict = TALK_DENIED},
				      .name = view->name,
				      .first = view->time_us / 1000000,
				      .last = view->time_us / 1000000,
				      .flows = 1,
				      .nameless = &toured->nameless};
	if (arena_try(add_seen_drop, &drop) < 0)
		tour->batch->losses[LOSS_UNWRITTEN]++;
}

void tour_leave_batch(struct tour *tour)
{
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		if (tour->vports[slot])
			tour->vports[slot]->nameless = NULL;
}

struct tour_marks *tour_mark(const struct tour *tour)
{
	struct tour_marks *marks;
	uint32_t nr = DFW_MAX_VPORTS;

	while (nr && !(tour->vports[nr - 1] && tour->vports[nr - 1]->begun))
		nr--;
	marks = calloc(1, TOUR_MARKS_BYTES(nr));
	if (!marks)
		return NULL;
	marks->until_ns = tour->until_ns;
	marks->nr = nr;
	for (uint32_t slot = 0; slot < nr; slot++) {
		const struct vport *vport = tour->realised->vports->slots[slot];
		const struct toured *toured = tour->vports[slot];

		if (!toured || !toured->begun || !vport || toured->made_ns != vport->made_ns)
			continue;
		memcpy(marks->slots[slot].uuid, vport->spec->uuid, sizeof(vport->spec->uuid));
		marks->slots[slot].begun = toured->begun - (uint64_t)toured->early;
	}
	return marks;
}

void tour_close(struct tour *tour)
{
	free(TAKE_PTR(tour->marks));
	if (tour->visit)
		end_visit(TAKE_PTR(tour->visit));
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		forget_toured(tour, slot);
	tour->slot = DFW_MAX_VPORTS;
}

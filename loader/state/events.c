// SPDX-License-Identifier: GPL-2.0
/* Reads the datapath's ring buffer of events, adds names, and hands each event to the listeners. */
#include <ctype.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

#include <bpf/libbpf.h>

#include <dfw/name.h>

#include "libdfw/model/vports/guest_identity.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/control/lost_records.h"
#include "loader/state/events.h"
#include "loader/state/listener.h"
#include "loader/kernel/maps.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "loader/state/vports.h"
#include "libdfw/pins/view_pins.h"
#include "common/base/util.h"

#define CONSUME_AT_ONCE 8192 /* events per iteration of the event loop */

constexpr int64_t REPLY_PAUSE_US = 150'000'000; /* above TCP's longest retransmission timeout */

/* ---- Names of rules -------------------------------------------------------------------------- */

static int compare_rule_ids(const void *a, const void *b)
{
	const struct rule_name *left = a, *right = b;

	return COMPARE(left->id, right->id);
}

/* Takes ownership of `rules`. Many rule sets hold the same rules: one name of each is kept. */
static void take_rule_names(struct events *events, struct rule_name *rules, size_t capacity)
{
	struct rule_name *smaller;
	size_t nr = 0;

	qsort(rules, capacity, sizeof(*rules), compare_rule_ids);
	for (size_t i = 0; i < capacity; i++)
		if (nr == 0 || rules[nr - 1].id != rules[i].id)
			rules[nr++] = rules[i];
	smaller = realloc(rules, (nr + 1) * sizeof(*rules));
	free(events->previous_rules);
	events->previous_rules = events->rules;
	events->nr_previous_rules = events->nr_rules;
	events->rules = smaller ? smaller : rules;
	events->nr_rules = nr;
}

void events_set_rules(struct events *events, const struct compiled *compiled)
{
	size_t capacity = 0, nr = 0;
	struct rule_name *rules;

	for (size_t i = 0; i < compiled->nr_rulesets; i++)
		capacity += compiled->rulesets[i].header.nr_rules + 1;
	rules = calloc(capacity + 1, sizeof(*rules));
	if (!rules) {
		log_warning("no memory for the names of rules: events show their numbers");
		return;
	}
	for (size_t i = 0; i < compiled->nr_rulesets; i++)
		for (uint32_t k = 0; k <= compiled->rulesets[i].header.nr_rules; k++, nr++) {
			rules[nr].id = compiled->rulesets[i].rules[k].id;
			memcpy(rules[nr].name, compiled->rulesets[i].rules[k].name,
			       DFW_RULE_NAME_LEN);
		}
	take_rule_names(events, rules, nr);
}

void events_set_policy(struct events *events, const struct policy *policy)
{
	_cleanup_free_ struct dfw_rule_text *texts = NULL;
	struct rule_name *rules = NULL;
	size_t nr;

	if (policy_rule_texts(policy, 0, NULL, &texts, &nr) == 0)
		rules = calloc(nr + 1, sizeof(*rules));
	if (!rules)
		return;
	for (size_t i = 0; i < nr; i++) {
		rules[i].id = texts[i].id;
		memcpy(rules[i].name, texts[i].name, DFW_RULE_NAME_LEN);
	}
	take_rule_names(events, rules, nr);
}

static const char *find_rule_name(const struct rule_name *rules, size_t nr, uint32_t id)
{
	const struct rule_name key = {.id = id};
	const struct rule_name *found =
		nr ? bsearch(&key, rules, nr, sizeof(key), compare_rule_ids) : NULL;

	if (!found)
		return NULL;
	return found->name;
}

const char *events_rule_name(const struct events *events, uint32_t id)
{
	return string_or(find_rule_name(events->rules, events->nr_rules, id), "");
}

const char *events_recent_rule_name(const struct events *events, uint32_t id)
{
	const char *name = find_rule_name(events->rules, events->nr_rules, id);

	if (!name)
		name = find_rule_name(events->previous_rules, events->nr_previous_rules, id);
	return string_or(name, "");
}

uint32_t events_rule_id(const struct events *events, const char *name)
{
	for (size_t i = 0; name && i < events->nr_rules; i++)
		if (streq(events->rules[i].name, name))
			return events->rules[i].id;
	return 0;
}

/* ---- To the listeners ------------------------------------------------------------------------ */

#define FLOW_EVENTS                                                    \
	(HEARS(DFW_EVENT_FLOW_NEW) | HEARS(DFW_EVENT_FLOW_CONFIRMED) | \
	 HEARS(DFW_EVENT_FLOW_ACTIVE) | HEARS(DFW_EVENT_FLOW_CLOSED) | \
	 HEARS(DFW_EVENT_FLOW_COPIED) | HEARS(DFW_EVENT_FLOW_READ))

/* There are no listeners before events_open(). */
#define EACH_LISTENER(events, at) \
	for (const struct listening *at = (events)->listeners; at && at->listener; at++)

/* Returns the name of a refused DNS query as `text`. A VM may ask for any bytes, so those that no
 * host name has become a '?'. */
static const char *refused_name(const struct dfw_asked_name *name, char text[DFW_NAME_MAX])
{
	size_t nr = 0;

	for (size_t i = 1; i < name->bytes && i < DFW_NAME_MAX; i++)
		text[nr++] = (char)(isalnum(name->text[i]) || memchr("-_.", name->text[i], 3)
					    ? name->text[i]
					    : '?');
	text[nr] = '\0';
	return text;
}

/* A flow that the policy denies ends with its first dropped packet. The datapath therefore takes
 * its further replies for first packets. */
static void recall_initiator(struct events *events, struct dfw_event *event, int64_t time_us)
{
	const uint64_t hash = hash_bytes((uint64_t)event->slot << 1 | event->direction, &event->key,
					 sizeof(event->key));
	struct dropped_reply *known = &events->replies[hash % RECENT_REPLIES];
	const bool is_syn = (event->tcp_flags & (TH_SYN | TH_ACK)) == TH_SYN;

	if (known->hash == hash && time_us < known->time_us + REPLY_PAUSE_US && !is_syn)
		event->initiator = !event->direction;
	if (event->initiator != event->direction)
		*known = (struct dropped_reply){hash, time_us};
}

void events_tell(struct events *events, const struct dfw_event *event, size_t bytes)
{
	const struct vport *vport = events->vports->slots[event->slot];
	struct dfw_packet_event drop;
	char text[DFW_NAME_MAX];
	struct event_view view = {
		.event = event,
		.time_us = event_time_us(event->time_ns),
		.vport = "",
		.rule = events_rule_name(events, event->rule),
	};

	/* A previous dfwd may have removed the event's vport, and ended before reading it. */
	if (vport && event->time_ns + CLOCK_LAG_NS < vport->made_ns) {
		log_info("an event of a removed vport is left out");
		return;
	}
	if (vport) {
		view.vport = vport->spec->name;
		view.identity = guest_identity_of_spec(vport->spec);
		view.ifindex = vport->ifindex;
		view.network = network_of_vlan(vport->spec->networks, vport->spec->nr_networks,
					       event->key.vlan);
	}
	if (bytes >= sizeof(struct dfw_packet_event))
		view.packet = (const struct dfw_packet_event *)event;
	if (bytes == sizeof(drop) && event->reason != DFW_REASON_PASSED) {
		drop = *view.packet;
		recall_initiator(events, &drop.event, view.time_us);
		view.packet = &drop;
		view.event = &drop.event;
	}
	if (bytes >= sizeof(struct dfw_query_event)) {
		view.asked = &((const struct dfw_query_event *)event)->name;
		view.name = refused_name(view.asked, text);
	} else {
		view.name = server_names_get(&events->names, events->object->instance, view.vport,
					     &event->key, event->server_name);
	}
	EACH_LISTENER(events, at)
	if (at->listener->types & HEARS(event->type))
		at->listener->take(at->part, &view);
}

void events_publish(struct events *events, enum event_kind kind, struct event_record event)
{
	const char topic = kind == EVENT_KIND_ADDRESS ? EVENT_TOPIC_ADDRESS : EVENT_TOPIC_DAEMON;
	const struct vport *vport = vports_find(events->vports, string_or(event.head.vport, ""));
	char time[EVENT_TIME_LEN], identity[GUEST_IDENTITY_LEN];

	if (vport)
		event.head.identity =
			guest_identity_format(guest_identity_of_spec(vport->spec), identity);
	event.head.time = event_time(event_time_us(monotonic_ns()), time);
	event.head.kind = kind;
	EACH_LISTENER(events, at)
	if (at->listener->take_own)
		at->listener->take_own(at->part, topic, &event);
}

/* ---- From the datapath ----------------------------------------------------------------------- */

static int consume_one(void *data, void *record, size_t bytes)
{
	const struct dfw_event *event = record;
	struct events *events = data;

	if (bytes < sizeof(*event) || event->slot >= DFW_MAX_VPORTS || event->type >= 32)
		return 0;
	events_tell(events, event, bytes);
	/* Returning an error stops libbpf's loop. This event still counts as consumed. */
	if (--events->left)
		return 0;
	return -EAGAIN;
}

static uint32_t heard_of_flows(const struct events *events)
{
	uint32_t types = 0;

	EACH_LISTENER(events, at)
	types |= at->listener->wants ? at->listener->wants() : at->listener->types;
	return types & FLOW_EVENTS;
}

/* Tells the datapath which flow events are wanted, since an event costs more than creating the
 * flow. */
static void tell_datapath_heard(struct events *events)
{
	const uint32_t heard = heard_of_flows(events);
	int r;

	if (events->heard == heard && events->heard_reported)
		return;
	r = map_put(events->object->listeners, ONLY_KEY, &heard);
	events->heard = heard;
	events->heard_reported = r == 0;
	if (r < 0)
		log_errno(r, "cannot tell the datapath whether anybody reads its events");
}

static void consume_up_to(struct events *events, unsigned int nr)
{
	events->left = nr;
	ring_buffer__consume(events->ring);
	server_names_close(&events->names);
}

void events_consume(struct events *events)
{
	tell_datapath_heard(events);
	consume_up_to(events, CONSUME_AT_ONCE);
}

void events_consume_waiting(struct events *events)
{
	if (events->ring)
		consume_up_to(events, DFW_EVENTS_BYTES / sizeof(struct dfw_event));
}

void events_vport_arrives(struct events *events, const struct vport *vport)
{
	EACH_LISTENER(events, at)
	if (at->listener->vport_arrives)
		at->listener->vport_arrives(at->part, vport);
}

void events_round_ends(struct events *events)
{
	EACH_LISTENER(events, at)
	if (at->listener->round_ends)
		at->listener->round_ends(at->part);
}

void events_vport_leaves(struct events *events, const struct vport *vport)
{
	if (events->ring)
		tell_datapath_heard(events);
	events_consume_waiting(events);
	EACH_LISTENER(events, at)
	if (at->listener->vport_leaves)
		at->listener->vport_leaves(at->part, vport);
}

void events_slot_freed(struct events *events, uint32_t slot)
{
	events_consume_waiting(events);
	EACH_LISTENER(events, at)
	if (at->listener->slot_freed)
		at->listener->slot_freed(at->part, slot);
}

static uint64_t read_losses(const struct object *object)
{
	uint64_t sum;

	if (percpu_sum(object->event_losses, 0, &sum, sizeof(sum)) < 0)
		return 0;
	return sum;
}

void events_tick(struct events *events)
{
	uint64_t losses = read_losses(events->object), lost = losses - events->losses;

	if (losses > events->losses) {
		log_warning("%llu events of the datapath were lost: they came faster than they "
			    "were read",
			    (unsigned long long)lost);
		lost_records_note(events->instance->name, "datapath", lost,
				  "events came faster than dfwd read them");
		events_publish(events, EVENT_KIND_LOST,
			       (struct event_record){.lost = lost, .total = losses});
	}
	events->losses = losses;
	EACH_LISTENER(events, at)
	if (at->listener->tick)
		at->listener->tick(at->part);
}

int events_fd(const struct events *events)
{
	return ring_buffer__epoll_fd(events->ring);
}

int events_open(struct events *events, const struct listening *listeners)
{
	int r = 0;

	events->listeners = listeners;
	events->ring = ring_buffer__new(events->object->events, consume_one, events, NULL);
	if (!events->ring)
		return fail_errno(-errno, "cannot read the datapath's events");
	events->losses = read_losses(events->object);
	EACH_LISTENER(events, at)
	if (r == 0 && at->listener->open)
		r = at->listener->open(at->part);
	return r;
}

void events_close(struct events *events)
{
	if (!events->ring)
		return;
	ring_buffer__free(TAKE_PTR(events->ring));
	EACH_LISTENER(events, at)
	if (at->listener->close)
		at->listener->close(at->part);
	free(TAKE_PTR(events->rules));
	events->listeners = NULL;
	free(TAKE_PTR(events->previous_rules));
	events->nr_rules = events->nr_previous_rules = 0;
}

// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <bpf/libbpf.h>

#include "dfwd.h"
#include "event_text.h"
#include "listener.h"
#include "loader/kernel/maps.h"
#include "log.h"
#include "policy/sort.h"
#include "view_pins.h"

#define CONSUME_AT_ONCE 8192 /* events, before other things have their turn */

/* ---- Names of rules -------------------------------------------------------------------------- */

static int compare_rule_ids(const void *a, const void *b)
{
	const struct rule_name *left = a, *right = b;

	return (left->id > right->id) - (left->id < right->id);
}

static size_t count_rules(const struct compiled *compiled)
{
	size_t nr = 0;

	for (size_t i = 0; i < compiled->nr_rulesets; i++)
		nr += compiled->rulesets[i].header.nr_rules + 1;
	return nr;
}

/* Many rule sets hold the same rules: one name of each is kept. */
void events_set_rules(struct events *events, const struct compiled *compiled)
{
	size_t room = count_rules(compiled), nr = 0;
	_cleanup_free_ const struct dfw_rule_info **infos = calloc(room + 1, sizeof(*infos));
	_cleanup_free_ uint64_t *keys = calloc(2 * room + 1, sizeof(*keys));
	struct rule_name *rules = calloc(room + 1, sizeof(*rules)), *smaller;

	if (!infos || !keys || !rules) {
		log_warning("no memory for the names of rules: events show their numbers");
		free(rules);
		return;
	}
	for (size_t i = 0; i < compiled->nr_rulesets; i++)
		for (uint32_t k = 0; k <= compiled->rulesets[i].header.nr_rules; k++, nr++) {
			infos[nr] = &compiled->rulesets[i].rules[k];
			keys[nr] = (uint64_t)infos[nr]->id << 32 | nr;
		}
	sort_keys(keys, keys + room, room);
	nr = 0;
	for (size_t i = 0; i < room; i++) {
		const struct dfw_rule_info *info = infos[(uint32_t)keys[i]];

		if (nr > 0 && rules[nr - 1].id == info->id)
			continue;
		rules[nr].id = info->id;
		memcpy(rules[nr++].name, info->name, DFW_RULE_NAME_LEN);
	}
	smaller = realloc(rules, (nr + 1) * sizeof(*rules));
	free(events->rules);
	events->rules = smaller ? smaller : rules;
	events->nr_rules = nr;
}

const char *events_rule_name(const struct events *events, uint32_t id)
{
	const struct rule_name key = {.id = id};
	const struct rule_name *found = events->nr_rules
						? bsearch(&key, events->rules, events->nr_rules,
							  sizeof(key), compare_rule_ids)
						: NULL;

	return found ? found->name : "";
}

/* ---- To the listeners ------------------------------------------------------------------------ */

#define FLOW_EVENTS                                                    \
	(HEARS(DFW_EVENT_FLOW_NEW) | HEARS(DFW_EVENT_FLOW_CONFIRMED) | \
	 HEARS(DFW_EVENT_FLOW_ACTIVE) | HEARS(DFW_EVENT_FLOW_CLOSED))

/* There are no listeners before events_open(). */
#define EACH_LISTENER(d, listener)                                                \
	for (const struct listener *const *at = (d)->events.listeners, *listener; \
	     at && (listener = *at); at++)

static bool listener_is_there(const struct dfwd *d, const struct listener *listener)
{
	return !listener->is_there || listener->is_there(d);
}

void events_tell(struct dfwd *d, const struct dfw_event *event, size_t bytes)
{
	const struct port *port = d->slots[event->slot];
	const struct event_view view = {
		.event = event,
		.packet = bytes < sizeof(struct dfw_packet_event)
				  ? NULL
				  : (const struct dfw_packet_event *)event,
		.time_us = event_time_us(event->time_ns),
		.vport = port ? port->spec->name : "",
		.rule = events_rule_name(&d->events, event->rule),
	};

	EACH_LISTENER(d, listener)
	if (listener->types & HEARS(event->type) && listener_is_there(d, listener))
		listener->take(d, &view);
}

void events_publish(struct dfwd *d, char topic, const char *name, json_t *json)
{
	char time[EVENT_TIME_LEN];

	event_time(event_time_us(monotonic_ns()), time);
	json_object_set_new(json, "time", json_string(time));
	json_object_set_new(json, "event", json_string(name));
	EACH_LISTENER(d, listener)
	if (listener->take_own && listener_is_there(d, listener))
		listener->take_own(d, topic, json);
	json_decref(json);
}

/* ---- From the datapath ----------------------------------------------------------------------- */

static struct consumer {
	struct dfwd *d;
	unsigned int left;
} consumer; /* libbpf fixes the callback's context when the ring is opened */

static int consume_one(void *data, void *record, size_t bytes)
{
	const struct dfw_event *event = record;

	(void)data;
	if (bytes < sizeof(*event) || event->slot >= DFW_MAX_PORTS || event->type >= 32)
		return 0;
	events_tell(consumer.d, event, bytes);
	/* An error ends the round; this event counts as taken. */
	return --consumer.left ? 0 : -EAGAIN;
}

static uint32_t heard_of_flows(const struct dfwd *d)
{
	uint32_t types = 0;

	EACH_LISTENER(d, listener)
	if (listener->types & FLOW_EVENTS && listener_is_there(d, listener))
		types |= listener->types & FLOW_EVENTS;
	return types;
}

/* Tells the datapath which flow events are wanted: each costs more than the flow itself. */
static void tell_datapath_heard(struct dfwd *d)
{
	const uint32_t zero = 0, heard = heard_of_flows(d);
	int r;

	if (d->events.heard == heard && d->events.heard_told)
		return;
	r = map_put(d->object.listeners, &zero, &heard);
	d->events.heard = heard;
	d->events.heard_told = r == 0;
	if (r < 0)
		log_errno(r, "cannot tell the datapath whether anybody reads its events");
}

void events_consume(struct dfwd *d)
{
	consumer.left = CONSUME_AT_ONCE;
	tell_datapath_heard(d);
	ring_buffer__consume(d->events.ring);
}

static uint64_t read_losses(const struct dfwd *d)
{
	int cpus = libbpf_num_possible_cpus();
	uint64_t sum = 0, *parts = cpus > 0 ? calloc((size_t)cpus, sizeof(*parts)) : NULL;
	const uint32_t zero = 0;

	if (parts && map_get(d->object.event_losses, &zero, parts) == 0)
		for (int i = 0; i < cpus; i++)
			sum += parts[i];
	free(parts);
	return sum;
}

void events_tick(struct dfwd *d)
{
	struct events *events = &d->events;
	uint64_t losses = read_losses(d), lost = losses - events->losses;

	if (losses > events->losses) {
		log_warning("%llu events of the datapath were lost: they came faster than they "
			    "were read",
			    (unsigned long long)lost);
		events_publish(d, EVENT_TOPIC_DAEMON, "events-lost",
			       json_pack("{s:I, s:I}", "lost", (json_int_t)lost, "total",
					 (json_int_t)losses));
	}
	events->losses = losses;
	EACH_LISTENER(d, listener)
	if (listener->tick)
		listener->tick(d);
}

int events_fd(const struct dfwd *d)
{
	return ring_buffer__epoll_fd(d->events.ring);
}

int events_open(struct dfwd *d, const struct listener *const *listeners)
{
	int r = 0;

	d->events.listeners = listeners;
	consumer.d = d;
	d->events.ring = ring_buffer__new(d->object.events, consume_one, NULL, NULL);
	if (!d->events.ring)
		return fail_errno(-errno, "cannot read the datapath's events");
	d->events.losses = d->events.losses_first = read_losses(d);
	EACH_LISTENER(d, listener)
	if (r == 0 && listener->open)
		r = listener->open(d);
	return r;
}

void events_close(struct dfwd *d)
{
	if (!d->events.ring)
		return;
	ring_buffer__free(d->events.ring);
	EACH_LISTENER(d, listener)
	if (listener->close)
		listener->close(d);
	free(d->events.rules);
	d->events = (struct events){};
}

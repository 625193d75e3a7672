/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_EVENTS_H
#define DFW_LOADER_EVENTS_H

#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "libdfw/pins/event_records.h"
#include "libdfw/pins/server_names.h"
#include "policy/policy.h"

/* Delivers the events of the datapath and of dfwd itself to the listeners of listener.h. */

struct dfw_event;
struct listening;
struct vport;

/* Topics of dfwd's own events. */
#define EVENT_TOPIC_ADDRESS 'a'
#define EVENT_TOPIC_DAEMON  's'

#define CLOCK_LAG_NS 30000000ULL /* how far the datapath's coarse clock may be behind ours */

struct rule_name {
	uint32_t id;
	char name[DFW_RULE_NAME_LEN];
};

constexpr size_t RECENT_REPLIES = 1024;

struct dropped_reply {
	uint64_t hash; /* of its vport, direction and key */
	int64_t time_us;
};

struct events {
	const struct instance *instance;
	const struct object *object;
	const struct vports *vports;

	struct ring_buffer *ring;
	const struct listening *listeners; /* ends with an empty entry */
	struct rule_name *rules;	   /* the names of the active rules, sorted by id */
	size_t nr_rules;
	struct rule_name *previous_rules; /* the names before the last change of rules */
	size_t nr_previous_rules;
	/* Looks up the server names of flows. It is closed after each batch of events. */
	struct server_names names;
	uint64_t losses;     /* the datapath's count of lost events at the last tick */
	unsigned int left;   /* events that this call of events_consume() may still take */
	uint32_t heard;	     /* a bit for each type of flow event that some listener wants */
	bool heard_reported; /* the datapath has the current `heard` */
	struct dropped_reply replies[RECENT_REPLIES];
};

int events_open(struct events *events, const struct listening *listeners);
void events_close(struct events *events);
int events_fd(const struct events *events);

/* Delivers a bounded number of events from the ring buffer. The next call continues. */
void events_consume(struct events *events);
/* Called each second. Reports lost events and ticks the listeners. */
void events_tick(struct events *events);
/* Delivers an event to the listeners of its type. `bytes` is the record's size; a record with a
 * frame is a struct dfw_packet_event. */
void events_tell(struct events *events, const struct dfw_event *event, size_t bytes);

/* Delivers all events that are in the ring now. It ends even if more keep coming. */
void events_consume_waiting(struct events *events);
/* Tells the listeners that the vport has taken over from another host. */
void events_vport_arrives(struct events *events, const struct vport *vport);
/* Tells the listeners that a round has read all flows; see loader/flowlog/rounds.h. */
void events_round_ends(struct events *events);
/* Delivers waiting events, and tells the listeners that the vport is about to lose its flows. */
void events_vport_leaves(struct events *events, const struct vport *vport);
/* Call this once a vport has left the kernel, and before another one gets its slot. Events name
 * their vport only by that number, so this delivers the last ones, without a name. */
void events_slot_freed(struct events *events, uint32_t slot);

/* Sets the names by which events report rule ids, from a compiled policy. */
void events_set_rules(struct events *events, const struct compiled *compiled);
/* Like events_set_rules(), for an uncompiled policy. Without memory the previous names stay. */
void events_set_policy(struct events *events, const struct policy *policy);
/* Returns "" if the active policy has no such rule. */
const char *events_rule_name(const struct events *events, uint32_t id);
/* Like events_rule_name(), but also finds a rule that the last change has removed. */
const char *events_recent_rule_name(const struct events *events, uint32_t id);
/* Returns the id of the active rule with this whole name, or 0. `name` may be NULL. */
uint32_t events_rule_id(const struct events *events, const char *name);

/* Publishes one of dfwd's own events, and gives it its kind and its time. */
void events_publish(struct events *events, enum event_kind kind, struct event_record event);

#endif

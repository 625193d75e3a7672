/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LISTENER_H
#define DFW_LOADER_LISTENER_H

#include <stdint.h>

#include "libdfw/pins/event_records.h"

#include "libdfw/pins/event_text.h"

/*
 * A listener receives the stream of events. To add one, write a file with a struct listener, and
 * name it in the table of loader/daemon.c.
 *
 * Listeners run in dfwd's main thread and must not block. Slow work and network I/O belong in a
 * separate process that subscribes to events.sock.
 */

struct vport;

#define HEARS(type) (1U << (type)) /* the mask bit of an enum dfw_event_type */

/* Callbacks that are NULL are skipped. `part` is the listener's context, from loader/daemon.c. */
struct listener {
	uint32_t types;		 /* the event types that take() receives: HEARS(..) | .. */
	int (*open)(void *part); /* at the start; an error from fail() ends dfwd */
	/* Returns the event types that the listener needs at present; if NULL, all of `types`. The
	 * datapath reports the start and end of flows only while a listener needs them. */
	uint32_t (*wants)(void);
	void (*take)(void *part,
		     const struct event_view *view); /* `view` is valid only during the call. */
	/* Receives dfwd's own events, which have no sequence number yet. events.h has the
	 * topics. */
	void (*take_own)(void *part, char topic, const struct event_record *event);
	/* Called when a vport has taken over from another host, and has all copies of its flows. */
	void (*vport_arrives)(void *part, const struct vport *vport);
	/* Called when a vport is deleted or has migrated away, while its flows still exist. */
	void (*vport_leaves)(void *part, const struct vport *vport);
	/* Called after the last event of a removed vport. Its slot may go to another tenant's next,
	 * so the listener must forget what it knows by that number. */
	void (*slot_freed)(void *part, uint32_t slot);
	void (*round_ends)(void *part); /* after a round's last DFW_EVENT_FLOW_READ */
	void (*tick)(void *part);	/* each second */
	void (*close)(void *part);
};

struct listening {
	const struct listener *listener;
	void *part;
};

struct vport;

struct drop_recorder {
	const struct vports *vports;
	const struct remote_vports *remote;
	/* returns the name to record instead of the deciding rule's, or NULL */
	const char *(*blame)(const void *context, const struct vport *vport,
			     const struct dfw_event *event);
	const void *context;
};

struct vport_spec;

/* Whether the frame is one that the pod around a VM of KubeVirt sends by itself: its bridge starts
 * IPv6, joins multicast groups and answers the guest's DHCP, from MACs that change with each pod.
 * No station outside the pod needs these frames. */
bool drop_is_launchers(const struct dfw_packet_event *packet, const struct vport_spec *spec);

/* Records dropped packets for `dfwctl drops`. Its context is a struct drop_recorder. */
extern const struct listener listener_drop_log;

/* Its context is the struct instance. */
extern const struct listener listener_verdict_log;
/* Its context is the struct events. */
extern const struct listener listener_subscribers;
/* Notices answers that are dropped because their flows were evicted. Its context is the struct
 * vports. */
extern const struct listener listener_evictions;

/* Returns when such an answer was last dropped at the vport, by CLOCK_MONOTONIC, or 0. */
uint64_t evictions_answer_lost_ns(const struct vport *vport);

/* Notices drops as inspector-busy. It has no context. */
extern const struct listener listener_busy_drops;

/* Returns when the vport in `slot` last had such a drop, by CLOCK_MONOTONIC, or 0. */
uint64_t busy_drops_last_ns(uint32_t slot);

/* Logged verdicts that were left out, since they came faster than `log-limit`. */
uint64_t verdict_log_suppressed(void);

/* Returns the events since another host's previous poll, or since a subscriber's last one. Events
 * are kept only while somebody polls or subscribes. */
struct event_backlog subscribers_backlog(struct arena *arena, const struct event_poll *poll);

#endif

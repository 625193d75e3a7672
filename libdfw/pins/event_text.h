/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EVENT_TEXT_H
#define DFW_EVENT_TEXT_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/event.h>

#define EVENT_TEXT_LEN	  2048
#define EVENT_TIME_LEN	  40
#define EVENT_TOPIC_BYTES 2 /* a letter and a space, such as "d " for drops */

struct flow_delta;

/* A datapath event, with the names of its vport, rule and network looked up. */
struct event_view {
	const struct dfw_event *event;
	const struct dfw_packet_event *packet; /* the event with its frame, or NULL */
	const struct dfw_asked_name *asked;    /* the name of a refused DNS query, or NULL */
	int64_t time_us;		       /* since 1970, UTC */
	const char *vport;
	uint64_t identity; /* of its guest, see guest_identity.h; 0: unknown */
	const char *rule;  /* "": none, or unknown */
	const char *name;  /* the host name that the VM has asked for, in ASCII; NULL or "": none */
	uint64_t sequence;
	const char *network;		/* NULL: none */
	uint32_t ifindex;		/* of the vport's device; 0: none, or unknown */
	const struct flow_delta *delta; /* only for a flow on exports.sock; otherwise NULL */
};

/* Converts CLOCK_MONOTONIC to wall-clock time in microseconds since 1970. */
int64_t event_time_us(uint64_t time_ns);
/* Formats a time by RFC 3339, in UTC with microseconds. */
const char *event_time(int64_t time_us, char text[EVENT_TIME_LEN]);

/* Writes the event as subscribers get it: a topic prefix, then a JSON object. Returns the length.
 * dfwd(8) documents the members. */
size_t event_json(const struct event_view *view, char text[EVENT_TEXT_LEN]);

/* A logged verdict as "vport=web-1 direction=in action=drop ...". */
void event_log_line(const struct event_view *view, char text[EVENT_TEXT_LEN]);

#endif
